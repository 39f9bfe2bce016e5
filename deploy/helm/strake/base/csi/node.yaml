# The CSI node plugin. It serves no I/O, so it can be replaced while pods use their volumes.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: strake-csi-node
  labels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: csi-node}
spec:
  # The pods of dead nodes count as unavailable. If they use this up, rollout.sh finishes the update.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 10%}}
  # A release that fails soon after its start must not reach the other nodes.
  minReadySeconds: 30
  selector:
    matchLabels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: csi-node}
  template:
    metadata:
      labels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: csi-node}
    spec:
      priorityClassName: system-node-critical
      tolerations:
        - operator: Exists
      automountServiceAccountToken: false
      # The nbd driver's netlink interface exists only in the host's network namespace.
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      containers:
        - name: driver
          image: strake-csi:latest
          args: [csi, serve, --node, "$(NODE_NAME)", --launcher, /run/strake/launcher.sock, --credentials, /etc/strake/credentials]
          env:
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          envFrom:
            - configMapRef: {name: strake}
          # An update goes on only once this pod has reached the cell. The plugin must be able to unmount
          # during an outage, so the probe never gives up.
          startupProbe:
            exec: {command: [/strake, class, ls, --credentials, /etc/strake/credentials]}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 1000000
          resources:
            requests: {cpu: 50m, memory: 64Mi}
          securityContext: {privileged: true}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: kubelet, mountPath: /var/lib/kubelet, mountPropagation: Bidirectional}
            - {name: dev, mountPath: /dev}
            - {name: run, mountPath: /run/strake}
            - {name: agent, mountPath: /run/strake-agent}
            - {name: credentials, mountPath: /etc/strake/credentials, readOnly: true}
        - name: registrar
          image: registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.15.0
          args:
            - --csi-address=/csi/csi.sock
            - --kubelet-registration-path=$(KUBELET_DIR)/plugins/strake/csi.sock
          env:
            - {name: KUBELET_DIR, value: /var/lib/kubelet}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          # SELinux keeps an ordinary container from the socket of a privileged one.
          securityContext: {runAsUser: 0, allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}, seLinuxOptions: {type: spc_t}}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: registration, mountPath: /registration}
      volumes:
        - {name: socket, hostPath: {path: /var/lib/kubelet/plugins/strake, type: DirectoryOrCreate}}
        - {name: registration, hostPath: {path: /var/lib/kubelet/plugins_registry, type: Directory}}
        - {name: kubelet, hostPath: {path: /var/lib/kubelet, type: Directory}}
        - {name: dev, hostPath: {path: /dev, type: Directory}}
        - {name: run, hostPath: {path: /run/strake-csi, type: DirectoryOrCreate}}
        - {name: agent, hostPath: {path: /run/strake-agent, type: DirectoryOrCreate}}
        # Without it, the plugin can still unmount.
        - {name: credentials, secret: {secretName: strake-node, optional: true, defaultMode: 0400}}
