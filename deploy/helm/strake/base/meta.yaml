# Three metadata servers. The first three to register in etcd form the cell.
# The ConfigMap strake has etcd's address, and secrets.sh makes the Secrets.
apiVersion: v1
kind: Service
metadata:
  name: strake-meta
  labels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: meta}
spec:
  # Each server needs its DNS name before it is ready, so that they can find each other.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: strake, app.kubernetes.io/component: meta}
  ports:
    - {name: meta, port: 7400, targetPort: meta}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: strake-meta
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: meta}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: strake-meta
  labels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: meta}
spec:
  serviceName: strake-meta
  replicas: 3
  # All at once: the cell forms when all three answer.
  podManagementPolicy: Parallel
  # A rolling update of parallel pods can stop one while another is down: use rollout.sh.
  updateStrategy: {type: OnDelete}
  minReadySeconds: 10
  selector:
    matchLabels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: meta}
  template:
    metadata:
      labels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: meta}
    spec:
      terminationGracePeriodSeconds: 30
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: meta}
      # The spread is not required, so that a server also starts on a node without a zone, or on the one that has its volume.
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: strake, app.kubernetes.io/component: meta}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, fsGroupChangePolicy: OnRootMismatch, seccompProfile: {type: RuntimeDefault}}
      automountServiceAccountToken: false
      containers:
        - name: meta
          image: strake:latest
          args: [meta, serve, --dir, /var/lib/strake/meta, --listen, "0.0.0.0:7400", --bootstrap, "3", --metrics, "0.0.0.0:9400"]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: STRAKE_META_ADVERTISE, value: "$(POD_NAME).strake-meta.$(POD_NAMESPACE).svc:7400"}
          envFrom:
            - configMapRef: {name: strake}
          ports:
            - {name: meta, containerPort: 7400}
            - {name: metrics, containerPort: 9400}
          # A server that is waiting for its peers passes this probe: killing
          # it would keep the cell from forming.
          livenessProbe:
            exec: {command: [/strake, health, "127.0.0.1:7400"]}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            exec: {command: [/strake, health, --ready, "127.0.0.1:7400"]}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 4Gi}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/strake}
            - {name: credentials, mountPath: /etc/strake/credentials/meta, readOnly: true}
            # For `kubectl exec`. This pod has the CA's key, so it gains nothing.
            - {name: admin, mountPath: /etc/strake/credentials/admin, readOnly: true}
      volumes:
        - {name: credentials, secret: {secretName: strake-meta, defaultMode: 0400}}
        - {name: admin, secret: {secretName: strake-admin, defaultMode: 0400}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 20Gi}}
