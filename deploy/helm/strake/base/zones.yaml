# Each chunk server reads the labels of its node when its pod starts. It cannot list or watch anything.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: strake-chunkd
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: strake-chunkd
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: strake-chunkd
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: strake-chunkd}
subjects:
  # kustomize and Helm set the namespace. Without them, write the cell's namespace here.
  # A second cell in the cluster needs a binding of another name, which only Helm gives it by itself.
  - {kind: ServiceAccount, name: strake-chunkd, namespace: default}
