# The node agent, whose cache all dataset mounts of a node share. Mounts wait for it while it
# restarts. Its main socket acts for every tenant: pods get their tenant's from the CSI driver.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: strake-agent
  labels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: agent}
spec:
  # The pods of dead nodes count as unavailable. If they use this up, rollout.sh finishes the update.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 10%}}
  # A release that fails soon after its start must not reach the other nodes.
  minReadySeconds: 30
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
            - {name: STRAKE_AGENT_BUFFER_DIR, value: /var/lib/strake-buffer}
            - {name: STRAKE_AGENT_BUFFER_SIZE, value: 20GiB}
            - {name: STRAKE_AGENT_TENANT_SOCKETS, value: /run/strake-agent/tenants}
          envFrom:
            - configMapRef: {name: strake}
          # The socket answers once the agent has reached the cell. An upgrade applies this file before it changes
          # the image, so earlier releases must know the command. Without a cache, use the node plugin's probe.
          readinessProbe:
            exec: {command: [/strake, cache, show, --socket, /run/strake-agent/agent.sock]}
            periodSeconds: 10
            timeoutSeconds: 10
          resources:
            requests: {cpu: 500m, memory: 1Gi}
          # SELinux keeps an ordinary container out of the host's directories.
          securityContext: {runAsUser: 0, runAsGroup: 0, allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}, seLinuxOptions: {type: spc_t}}
          volumeMounts:
            - {name: socket, mountPath: /run/strake-agent}
            - {name: cache, mountPath: /var/cache/strake}
            - {name: buffer, mountPath: /var/lib/strake-buffer}
            - {name: credentials, mountPath: /etc/strake/credentials, readOnly: true}
      volumes:
        - {name: socket, hostPath: {path: /run/strake-agent, type: DirectoryOrCreate}}
        # Put these two on a local NVMe drive other than kubelet's, which evicts pods when it fills.
        - {name: buffer, hostPath: {path: /var/lib/strake-buffer, type: DirectoryOrCreate}}
        - {name: cache, hostPath: {path: /var/cache/strake, type: DirectoryOrCreate}}
        - {name: credentials, secret: {secretName: strake-node, defaultMode: 0400}}
