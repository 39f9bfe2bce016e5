# Takes kubelet's directory from the key "path" of the overlay's ConfigMap kubelet-dir.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
replacements:
  - source: {kind: ConfigMap, name: kubelet-dir, fieldPath: data.path}
    targets:
      - select: {kind: DaemonSet, name: strake-csi-launcher}
        fieldPaths:
          - spec.template.spec.volumes.[name=kubelet].hostPath.path
          - spec.template.spec.containers.[name=launcher].volumeMounts.[name=kubelet].mountPath
      - select: {kind: DaemonSet, name: strake-csi-node}
        fieldPaths:
          - spec.template.spec.volumes.[name=kubelet].hostPath.path
          - spec.template.spec.containers.[name=driver].volumeMounts.[name=kubelet].mountPath
          - spec.template.spec.containers.[name=registrar].env.[name=KUBELET_DIR].value
      - select: {kind: DaemonSet, name: strake-csi-node}
        fieldPaths:
          - spec.template.spec.volumes.[name=socket].hostPath.path
          - spec.template.spec.volumes.[name=registration].hostPath.path
        options: {delimiter: /plugins, index: 0}
