apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: strake
spec:
  # Attaching and detaching is what reserves bandwidth and fences a dead node.
  attachRequired: true
  # Inline volumes depend on this: it makes kubelet set the pod's namespace, which selects the tenant.
  podInfoOnMount: true
  volumeLifecycleModes: [Persistent, Ephemeral]
  # Leaves datasets and other read-only volumes alone.
  fsGroupPolicy: ReadWriteOnceWithFSType
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: strake
provisioner: strake
allowVolumeExpansion: true
