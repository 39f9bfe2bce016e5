{{- /*
The chart defines no object itself. It reads the manifests that base/kustomization.yaml lists,
applies the values to them, and compares the result with the cluster before it prints anything.

The Namespace is left out, because uninstalling it would delete the servers' claims.
*/ -}}
{{- if not (.Files.Get "base/kustomization.yaml") }}
  {{- fail "The chart's directory base is missing. `make chart` copies it from deploy/kubernetes." }}
{{- end }}
{{- include "strake.checkValues" . }}
{{- $objects := list }}
{{- range $file := without (.Files.Get "base/kustomization.yaml" | fromYaml).resources "csi/namespace.yaml" }}
  {{- $part := ternary $.Values.csi $.Values.cell (hasPrefix "csi/" $file) }}
  {{- $wanted := or $part.enabled (eq $file "config.yaml") }}
  {{- if eq $file "csi/quota.yaml" }}
    {{- $critical := contains "system-" (print $.Values.meta.priorityClassName $.Values.chunkd.priorityClassName) }}
    {{- /* After --reuse-values from an earlier chart, the value is missing. */}}
    {{- $wanted = and (or $wanted $critical) (ne (toJson $.Values.priorityQuota) "false") }}
  {{- end }}
  {{- if eq $file "zones.yaml" }}
    {{- $wanted = and $wanted (include "strake.topology" $ | fromJson) }}
  {{- end }}
  {{- if $wanted }}
    {{- $text := $.Files.Get (print "base/" $file) | replace "/var/lib/kubelet" (clean $.Values.csi.kubeletDir) }}
    {{- range splitList "\n---\n" $text }}
      {{- $object := fromYaml . }}
      {{- if or (ne $object.kind "StorageClass") $.Values.storageClass.create }}
        {{- include "strake.object" (dict "root" $ "object" $object) }}
        {{- $objects = append $objects $object }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- include "strake.checkCluster" (dict "root" . "objects" $objects) }}
{{- range $objects }}
---
{{ toYaml . }}
{{- end }}
