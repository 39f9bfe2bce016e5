{{- /* These templates apply the values that all workloads have to a pod template, in place. */ -}}

{{- define "strake.pod" }}
  {{- $pod := .template.spec }}
  {{- /* The checksum makes a pod outdated when the ConfigMap changes. */}}
  {{- $annotations := dict "checksum/config" (include "strake.config" .root | sha256sum) }}
  {{- $_ := merge .template.metadata (dict "annotations" $annotations) }}
  {{- $_ = merge .template.metadata.annotations (include "strake.strings" .values.podAnnotations | fromJson) }}
  {{- $_ = merge .template.metadata.labels (include "strake.strings" .values.podLabels | fromJson) }}

  {{- include "strake.put" (list $pod "nodeSelector" (include "strake.strings" .placement.nodeSelector | fromJson)) }}
  {{- include "strake.put" (list $pod "tolerations" .placement.tolerations) }}
  {{- include "strake.put" (list $pod "priorityClassName" .placement.priorityClassName) }}
  {{- include "strake.put" (list $pod "securityContext" (.values.podSecurityContext | default $pod.securityContext)) }}
  {{- $affinity := deepCopy (.placement.affinity | default dict) }}
  {{- if .values.antiAffinity }}
    {{- $required := "requiredDuringSchedulingIgnoredDuringExecution" }}
    {{- $apart := $affinity.podAntiAffinity | default dict }}
    {{- $_ = set $apart $required (concat (get $pod.affinity.podAntiAffinity $required) (get $apart $required | default list)) }}
    {{- $_ = set $affinity "podAntiAffinity" $apart }}
  {{- end }}
  {{- include "strake.put" (list $pod "affinity" $affinity) }}

  {{- $secrets := list }}
  {{- range .root.Values.imagePullSecrets }}
    {{- $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) }}
  {{- end }}
  {{- include "strake.put" (list $pod "imagePullSecrets" $secrets) }}
  {{- include "strake.extend" (list $pod "volumes" .root.Values.extraVolumes) }}
{{- end }}

{{- /* A pod's first container takes the workload's values, and a sidecar those under its name in sidecars. */ -}}
{{- define "strake.containers" }}
  {{- $all := .root.Values }}
  {{- $tag := .values.imageTag | default $all.image.tag }}
  {{- $csiRepository := $all.csiImage.repository | default (print $all.image.repository "-csi") }}
  {{- $images := dict "strake:latest" (print $all.image.repository ":" $tag) }}
  {{- $_ := set $images "strake-csi:latest" (print $csiRepository ":" ($all.csiImage.tag | default $tag)) }}
  {{- range concat .pod.containers (.pod.initContainers | default list) }}
    {{- $sidecar := get $all.sidecars .name }}
    {{- if $sidecar }}
      {{- $_ = set . "image" (print $sidecar.image.repository ":" $sidecar.image.tag) }}
      {{- include "strake.container" (dict "container" . "values" $sidecar) }}
    {{- else }}
      {{- $_ = set . "image" (get $images .image | default .image) }}
    {{- end }}
    {{- include "strake.put" (list . "imagePullPolicy" $all.image.pullPolicy) }}
  {{- end }}
  {{- $main := first .pod.containers }}
  {{- include "strake.container" (dict "container" $main "values" .values) }}
  {{- include "strake.extend" (list $main "volumeMounts" $all.extraVolumeMounts) }}
{{- end }}

{{- define "strake.container" }}
  {{- $container := .container }}
  {{- include "strake.put" (list $container "resources" .values.resources) }}
  {{- include "strake.put" (list $container "securityContext" (.values.securityContext | default $container.securityContext)) }}
  {{- range .values.extraArgs }}
    {{- include "strake.extend" (list $container "args" (list (include "strake.string" .))) }}
  {{- end }}
  {{- range .values.extraEnv }}
    {{- $variable := deepCopy . }}
    {{- if hasKey . "value" }}
      {{- $_ := set $variable "value" (include "strake.string" .value) }}
    {{- end }}
    {{- /* Server-side apply refuses two variables of one name. */}}
    {{- include "strake.remove" (list $container "env" .name) }}
    {{- include "strake.extend" (list $container "env" (list $variable)) }}
  {{- end }}
{{- end }}
