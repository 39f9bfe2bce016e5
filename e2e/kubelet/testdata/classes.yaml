apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: xfs}
provisioner: strake
allowVolumeExpansion: true
parameters: {csi.storage.k8s.io/fstype: xfs}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: strakefs}
provisioner: strake
parameters: {csi.storage.k8s.io/fstype: strakefs}
