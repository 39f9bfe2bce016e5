apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata: {name: strake}
driver: strake
deletionPolicy: Delete
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshot
metadata: {name: epoch-10}
spec:
  volumeSnapshotClassName: strake
  source: {persistentVolumeClaimName: checkpoints}
