# A training job in the namespace of its tenant: kubectl apply -n vision -f training.yaml
# Starting it reserves bandwidth, creates a volume for checkpoints, and mounts and prefetches
# the tenant's dataset imagenet@v1. What the volume leaves unused of its reservation goes to
# the tenant's other I/O in the class, which includes the reads of the dataset.
apiVersion: storage.k8s.io/v1
kind: VolumeAttributesClass
metadata:
  name: training-2g
driverName: strake
parameters: {class: training, bandwidth: 2GiB/s}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: checkpoints
spec:
  storageClassName: strake
  volumeAttributesClassName: training-2g
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 20Gi}}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: train
spec:
  template:
    spec:
      restartPolicy: OnFailure
      securityContext: {runAsNonRoot: true, runAsUser: 1000, fsGroup: 1000, fsGroupChangePolicy: OnRootMismatch}
      containers:
        - name: train
          image: registry.example.com/vision/train:v1
          args:
            - --data=/data
            - --checkpoints=/checkpoints
          env:
            - {name: STRAKE_AGENT, value: /run/strake-agent/agent.sock}
          resources:
            limits: {nvidia.com/gpu: 8}
          volumeMounts:
            - {name: data, mountPath: /data, readOnly: true}
            - {name: checkpoints, mountPath: /checkpoints}
            - {name: agent, mountPath: /run/strake-agent}
      volumes:
        - name: data
          csi:
            driver: strake
            readOnly: true
            volumeAttributes: {dataset: imagenet@v1, class: training, prefetch: "true"}
        - name: agent # for strake's Python and C libraries
          csi: {driver: strake, readOnly: true, volumeAttributes: {agent: "true"}}
        - name: checkpoints
          persistentVolumeClaim: {claimName: checkpoints}
