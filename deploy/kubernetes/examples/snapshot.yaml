# A snapshot of the claim in training.yaml, and a claim with which any number of nodes read it.
# The cluster needs the snapshot CRDs and controller of kubernetes-csi/external-snapshotter.
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: strake
driver: strake
deletionPolicy: Delete
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshot
metadata:
  name: epoch-10
spec:
  volumeSnapshotClassName: strake
  source: {persistentVolumeClaimName: checkpoints}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: epoch-10
spec:
  storageClassName: strake
  accessModes: [ReadOnlyMany]
  resources: {requests: {storage: 20Gi}}
  dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: epoch-10}
