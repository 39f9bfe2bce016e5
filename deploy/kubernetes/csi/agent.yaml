# The node agent, whose cache all dataset mounts of a node share. Mounts wait for it while it
# restarts. It acts for every tenant, so do not give its socket to pods.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: strake-agent
  labels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: agent}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: agent}
  template:
    metadata:
      labels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: agent}
    spec:
      priorityClassName: system-node-critical
      tolerations:
        - operator: Exists
      automountServiceAccountToken: false
      containers:
        - name: agent
          image: strake:latest
          args: [agent, serve, --cache-dir, /var/cache/strake, --credentials, /etc/strake/credentials]
          env:
            - {name: STRAKE_AGENT_CACHE_SIZE, value: 100GiB}
          envFrom:
            - configMapRef: {name: strake}
          resources:
            requests: {cpu: 500m, memory: 1Gi}
          securityContext: {runAsUser: 0, runAsGroup: 0, allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: socket, mountPath: /run/strake-agent}
            - {name: cache, mountPath: /var/cache/strake}
            - {name: credentials, mountPath: /etc/strake/credentials, readOnly: true}
      volumes:
        - {name: socket, hostPath: {path: /run/strake-agent, type: DirectoryOrCreate}}
        # Put this on a local NVMe drive.
        - {name: cache, hostPath: {path: /var/cache/strake, type: DirectoryOrCreate}}
        - {name: credentials, secret: {secretName: strake-node, defaultMode: 0400}}
