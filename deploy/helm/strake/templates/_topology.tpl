{{- /* These templates apply the value topology to the servers. */ -}}

{{- /* strake.topology prints the labels that are set as JSON, under the keys ZONE and RACK. */ -}}
{{- define "strake.topology" }}
  {{- /* After --reuse-values from an earlier chart, the value is missing. */}}
  {{- $values := .Values.topology | default (dict "zoneLabel" "topology.kubernetes.io/zone") }}
  {{- $labels := dict }}
  {{- include "strake.put" (list $labels "ZONE" $values.zoneLabel) }}
  {{- include "strake.put" (list $labels "RACK" $values.rackLabel) }}
  {{- toJson $labels }}
{{- end }}

{{- /* strake.spread gives a pod a copy of the base's constraint for each label. */ -}}
{{- define "strake.spread" }}
  {{- $labels := include "strake.topology" .root | fromJson }}
  {{- $constraints := list }}
  {{- range list $labels.ZONE $labels.RACK | compact | uniq }}
    {{- $constraints = append $constraints (set (first $.pod.topologySpreadConstraints | deepCopy) "topologyKey" .) }}
  {{- end }}
  {{- include "strake.put" (list .pod "topologySpreadConstraints" $constraints) }}
{{- end }}

{{- /* strake.nodeLabels tells a chunk server which labels to read. */ -}}
{{- define "strake.nodeLabels" }}
  {{- $labels := include "strake.topology" .root | fromJson }}
  {{- $main := first .pod.containers }}
  {{- if $labels.ZONE }}
    {{- include "strake.setEnv" (list $main "STRAKE_CHUNKD_ZONE_LABEL" $labels.ZONE) }}
  {{- else }}
    {{- include "strake.remove" (list $main "env" "STRAKE_CHUNKD_ZONE_LABEL") }}
  {{- end }}
  {{- if $labels.RACK }}
    {{- include "strake.extend" (list $main "env" (list (dict "name" "STRAKE_CHUNKD_RACK_LABEL" "value" $labels.RACK))) }}
  {{- end }}
  {{- if not $labels }}
    {{- $_ := unset .pod "serviceAccountName" }}
    {{- $_ = set .pod "automountServiceAccountToken" false }}
  {{- end }}
{{- end }}

{{- /* strake.labelsChange prints "true" if the chunk servers in the cluster read other labels than the values name. */ -}}
{{- define "strake.labelsChange" }}
  {{- $old := dict }}
  {{- with lookup "apps/v1" "StatefulSet" .Release.Namespace "strake-chunkd" }}
    {{- range (first .spec.template.spec.containers).env }}
      {{- if regexMatch "^STRAKE_CHUNKD_(ZONE|RACK)_LABEL$" .name }}
        {{- include "strake.put" (list $old (index (splitList "_" .name) 2) .value) }}
      {{- end }}
    {{- end }}
    {{- if ne (toJson $old) (include "strake.topology" $) }}true{{ end }}
  {{- end }}
{{- end }}
