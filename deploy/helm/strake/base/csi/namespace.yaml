apiVersion: v1
kind: Namespace
metadata:
  name: strake
  # The node plugin and the launcher create devices and mounts.
  labels: {pod-security.kubernetes.io/enforce: privileged}
