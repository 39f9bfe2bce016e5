# Chunk servers, one to a node. A device is the claim of a server; drives of the nodes
# come as local volumes.
apiVersion: v1
kind: Service
metadata:
  name: strake-chunkd
  labels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: chunkd}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: strake, app.kubernetes.io/component: chunkd}
  ports:
    - {name: data, port: 7410, targetPort: data}
    - {name: control, port: 8410, targetPort: control}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: strake-chunkd
spec:
  # A 4+2 volume bears two servers less; one stays in hand for what was not planned.
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: chunkd}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: strake-chunkd
  labels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: chunkd}
spec:
  serviceName: strake-chunkd
  replicas: 8
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  minReadySeconds: 10
  selector:
    matchLabels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: chunkd}
  template:
    metadata:
      labels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: chunkd}
    spec:
      # A clean stop answers what it received and syncs.
      terminationGracePeriodSeconds: 60
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: chunkd}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, fsGroupChangePolicy: OnRootMismatch, seccompProfile: {type: RuntimeDefault}}
      automountServiceAccountToken: false
      containers:
        - name: chunkd
          image: strake:latest
          args: [chunkd, serve, --device, /var/lib/strake/device, --listen, "0.0.0.0:7410", --metrics, "0.0.0.0:9410", --insecure-anyone-can-read-and-destroy-data]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: STRAKE_CHUNKD_ADVERTISE, value: "$(POD_NAME).strake-chunkd:7410"}
            - {name: STRAKE_CHUNKD_ADVERTISE_CONTROL, value: "$(POD_NAME).strake-chunkd:8410"}
            - {name: STRAKE_CHUNKD_DOMAIN, value: "zone/rack/$(NODE_NAME)"}
          envFrom:
            - configMapRef: {name: strake}
          ports:
            - {name: data, containerPort: 7410}
            - {name: control, containerPort: 8410}
            - {name: metrics, containerPort: 9410}
          # No liveness probe: a chunk server answers once it is registered, and one that
          # waits for the metadata service must not be ended for it. It ends by itself
          # when it can't go on.
          readinessProbe:
            exec: {command: [/strake, health, --ready, "127.0.0.1:8410"]}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: "1", memory: 2Gi}
            limits: {memory: 8Gi}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: device, mountPath: /var/lib/strake/device}
  volumeClaimTemplates:
    - metadata: {name: device}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Ti}}
