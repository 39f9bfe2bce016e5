# The cell, the CSI driver and the node agent. docs/guides/kubernetes.md shows an overlay that sets
# the images and etcd's address.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: strake
resources:
  - csi/namespace.yaml
  - csi/quota.yaml
  - config.yaml
  - meta.yaml
  - zones.yaml
  - chunkd.yaml
  - csi/driver.yaml
  - csi/rbac.yaml
  - csi/controller.yaml
  - csi/node.yaml
  - csi/launcher.yaml
  - csi/agent.yaml
