# Chunk servers, one per node. Each has one volume claim as its device; use local volumes
# with ext4 or XFS.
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
  # A 4+2 volume tolerates the loss of two servers; one is kept for unplanned failures.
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
  # A rolling update of parallel pods can stop one while another is down: use rollout.sh.
  updateStrategy: {type: OnDelete}
  minReadySeconds: 10
  selector:
    matchLabels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: chunkd}
  template:
    metadata:
      labels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: chunkd}
    spec:
      # A clean stop completes the requests in flight and syncs.
      terminationGracePeriodSeconds: 60
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: chunkd}
      # The spread is not required, so that a server also starts on a node without a zone, or on the one that has its volume.
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: chunkd}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, fsGroupChangePolicy: OnRootMismatch, seccompProfile: {type: RuntimeDefault}}
      serviceAccountName: strake-chunkd
      containers:
        - name: chunkd
          image: strake:latest
          args: [chunkd, serve, --device, /var/lib/strake/device, --listen, "0.0.0.0:7410", --metrics, "0.0.0.0:9410"]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: STRAKE_CHUNKD_ADVERTISE, value: "$(POD_NAME).strake-chunkd.$(POD_NAMESPACE).svc:7410"}
            - {name: STRAKE_CHUNKD_ADVERTISE_CONTROL, value: "$(POD_NAME).strake-chunkd.$(POD_NAMESPACE).svc:8410"}
            # The values of the node's labels replace the words zone and rack in the domain. A word stays if
            # the node lacks the label. To name racks, add STRAKE_CHUNKD_RACK_LABEL.
            - {name: STRAKE_CHUNKD_KUBERNETES_NODE, value: "$(NODE_NAME)"}
            - {name: STRAKE_CHUNKD_ZONE_LABEL, value: topology.kubernetes.io/zone}
            - {name: STRAKE_CHUNKD_DOMAIN_FILE, value: /run/strake-domain/domain}
            - {name: STRAKE_CHUNKD_DOMAIN, value: "zone/rack/$(NODE_NAME)"}
          envFrom:
            - configMapRef: {name: strake}
          ports:
            - {name: data, containerPort: 7410}
            - {name: control, containerPort: 8410}
            - {name: metrics, containerPort: 9410}
          # No liveness probe: a chunk server that is waiting for the metadata service must
          # not be killed.
          readinessProbe:
            exec: {command: [/strake, health, --ready, "127.0.0.1:8410"]}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            # The caches take an eighth of the node's memory, or half of a limit set here; see --memory.
            requests: {cpu: "1", memory: 2Gi}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: device, mountPath: /var/lib/strake/device}
            - {name: domain, mountPath: /run/strake-domain}
            - {name: credentials, mountPath: /etc/strake/credentials/chunk, readOnly: true}
            - {name: s3, mountPath: /etc/strake/s3, readOnly: true}
      volumes:
        - {name: domain, emptyDir: {}}
        - {name: credentials, secret: {secretName: strake-chunk, defaultMode: 0400}}
        # The keys that policies use. It can be created or changed while the servers run.
        - {name: s3, secret: {secretName: strake-s3, optional: true, defaultMode: 0400}}
  volumeClaimTemplates:
    - metadata: {name: device}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Ti}}
