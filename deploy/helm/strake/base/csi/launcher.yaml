# The launcher. The daemons that serve a node's devices and datasets run in its container.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: strake-csi-launcher
  labels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: csi-launcher}
spec:
  # Replacing this pod ends those daemons: drain the node, then delete the pod. An upgrade does not
  # need that, because the daemons get their program from the node plugin.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: csi-launcher}
  template:
    metadata:
      labels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: csi-launcher}
    spec:
      priorityClassName: system-node-critical
      tolerations:
        - operator: Exists
      automountServiceAccountToken: false
      # The nbd driver's netlink interface exists only in the host's network namespace.
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      # The host's init reaps the daemons, and a daemon can see which process has its device open.
      hostPID: true
      containers:
        - name: launcher
          image: strake-csi:latest
          args: [csi, launcher, --socket, /run/strake/launcher.sock, --program, /var/lib/strake/strake, --credentials, /etc/strake/credentials]
          env:
            - {name: XDG_CACHE_HOME, value: /run} # puts mount.log into /run/strake
          envFrom:
            - configMapRef: {name: strake}
          resources:
            # No limits: they would apply to the I/O of all the node's volumes together.
            requests: {cpu: 500m, memory: 1Gi}
          securityContext: {privileged: true}
          volumeMounts:
            - {name: kubelet, mountPath: /var/lib/kubelet, mountPropagation: Bidirectional}
            - {name: dev, mountPath: /dev}
            - {name: run, mountPath: /run/strake}
            - {name: agent, mountPath: /run/strake-agent}
            - {name: program, mountPath: /var/lib/strake}
            - {name: credentials, mountPath: /etc/strake/credentials, readOnly: true}
      volumes:
        - {name: kubelet, hostPath: {path: /var/lib/kubelet, type: Directory}}
        - {name: dev, hostPath: {path: /dev, type: Directory}}
        - {name: run, hostPath: {path: /run/strake-csi, type: DirectoryOrCreate}}
        - {name: agent, hostPath: {path: /run/strake-agent, type: DirectoryOrCreate}}
        - {name: program, emptyDir: {}}
        - {name: credentials, secret: {secretName: strake-node, defaultMode: 0400}}
