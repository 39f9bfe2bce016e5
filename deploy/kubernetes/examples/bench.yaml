# Measures the cell from four nodes at once: kubectl create -n strake -f bench.yaml
# The pod with index 0 prints the report. See docs/guides/benchmark.md.
apiVersion: batch/v1
kind: Job
metadata:
  name: strake-bench
spec:
  completionMode: Indexed
  # Keep these two and --nodes equal.
  completions: 4
  parallelism: 4
  # A restarted pod cannot join again. Unlike backoffLimit, this keeps the other pods and their logs.
  backoffLimitPerIndex: 0
  template:
    metadata:
      labels: {app.kubernetes.io/name: strake-bench}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: strake-bench}
      containers:
        - name: bench
          image: strake:latest
          args: [bench, cluster, --nodes=4, --host=$(NODE_NAME), --run-id=$(JOB_UID), --credentials=/credentials]
          envFrom:
            - configMapRef: {name: strake}
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: JOB_UID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['batch.kubernetes.io/controller-uid']"}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: credentials, mountPath: /credentials, readOnly: true}
      volumes:
        # A tenant's certificate works too, but the report then lacks devices and failure domains.
        - name: credentials
          secret: {secretName: strake-node, defaultMode: 0400}
