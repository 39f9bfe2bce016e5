# The CSI controller. There are two, so that a volume can be fenced when the node that died ran one.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: strake-csi-controller
  labels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: csi-controller}
spec:
  replicas: 2
  # A controller that cannot reach the cell exits sooner, and so replaces none that works.
  minReadySeconds: 30
  selector:
    matchLabels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: csi-controller}
  template:
    metadata:
      labels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: csi-controller}
    spec:
      serviceAccountName: strake-csi-controller
      priorityClassName: system-cluster-critical
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          # A tainted node must not count as one without a controller, or a rolling update could never place its extra pod.
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: csi-controller}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: driver
          image: strake:latest
          args: [csi, serve, --controller, --credentials, /etc/strake/credentials]
          envFrom:
            - configMapRef: {name: strake}
          resources:
            requests: {cpu: 100m, memory: 128Mi}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: credentials, mountPath: /etc/strake/credentials, readOnly: true}
        - name: provisioner
          image: registry.k8s.io/sig-storage/csi-provisioner:v6.4.1
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
            - --default-fstype=ext4
            - --extra-create-metadata # passes the claim's namespace, which selects the tenant
            - --kube-api-qps=100
            - --kube-api-burst=200
          resources:
            requests: {cpu: 10m, memory: 64Mi}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: attacher
          image: registry.k8s.io/sig-storage/csi-attacher:v4.13.1
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
            - --kube-api-qps=100
            - --kube-api-burst=200
          resources:
            requests: {cpu: 10m, memory: 64Mi}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: resizer
          image: registry.k8s.io/sig-storage/csi-resizer:v2.3.1
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
            - --handle-volume-inuse-error=false
          resources:
            requests: {cpu: 10m, memory: 64Mi}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: snapshotter
          image: registry.k8s.io/sig-storage/csi-snapshotter:v8.7.1
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
            - --feature-gates=CSIVolumeGroupSnapshot=false # the driver has none, and the role does not allow them
          resources:
            requests: {cpu: 10m, memory: 64Mi}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: socket, mountPath: /csi}
      volumes:
        - {name: socket, emptyDir: {}}
        - {name: credentials, secret: {secretName: strake-admin, defaultMode: 0400}}
