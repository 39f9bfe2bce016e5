{{- /* These templates apply the values to an object of the base. They change .object in place, and print nothing. */ -}}

{{- define "strake.object" }}
  {{- $object := .object }}
  {{- $release := .root.Release }}
  {{- $labels := dict "app.kubernetes.io/instance" $release.Name "app.kubernetes.io/managed-by" $release.Service }}
  {{- $_ := merge $object.metadata (dict "labels" $labels) }}
  {{- if not (has $object.kind (list "CSIDriver" "StorageClass" "ClusterRole" "ClusterRoleBinding")) }}
    {{- $_ = set $object.metadata "namespace" $release.Namespace }}
  {{- end }}
  {{- range $object.subjects }}
    {{- $_ = set . "namespace" $release.Namespace }}
  {{- end }}
  {{- /* A cluster can have a cell in each namespace. */}}
  {{- if and (hasPrefix "ClusterRole" $object.kind) (eq $object.metadata.name "strake-chunkd") (ne $release.Namespace "strake") }}
    {{- range compact (list $object.metadata $object.roleRef) }}
      {{- $_ = set . "name" (print "strake-chunkd-" $release.Namespace) }}
    {{- end }}
  {{- end }}

  {{- /* Running pods need these to keep their mounts, and to unmount them, after an uninstall. */}}
  {{- if or (has $object.kind (list "DaemonSet" "CSIDriver")) (and (has $object.kind (list "ConfigMap" "ResourceQuota")) .root.Values.csi.enabled) }}
    {{- $_ = merge $object.metadata (dict "annotations" (dict "helm.sh/resource-policy" "keep")) }}
  {{- end }}

  {{- if eq $object.kind "ConfigMap" }}
    {{- $_ = mergeOverwrite $object.data (include "strake.config" .root | fromJson) }}
  {{- else if eq $object.kind "StorageClass" }}
    {{- include "strake.storageClass" . }}
  {{- else if has $object.kind (list "StatefulSet" "Deployment" "DaemonSet") }}
    {{- include "strake.workload" . }}
  {{- end }}
  {{- if eq $object.metadata.name "strake-csi-launcher" }}
    {{- include "strake.launcherHook" . }}
  {{- end }}
{{- end }}

{{- define "strake.storageClass" }}
  {{- $values := .root.Values.storageClass }}
  {{- $_ := set .object.metadata "name" $values.name }}
  {{- if $values.default }}
    {{- $_ = merge .object.metadata (dict "annotations" (dict "storageclass.kubernetes.io/is-default-class" "true")) }}
  {{- end }}
  {{- if ne $values.reclaimPolicy "Delete" }}
    {{- $_ = set .object "reclaimPolicy" $values.reclaimPolicy }}
  {{- end }}
  {{- if ne $values.volumeBindingMode "Immediate" }}
    {{- $_ = set .object "volumeBindingMode" $values.volumeBindingMode }}
  {{- end }}
  {{- include "strake.put" (list .object "parameters" (include "strake.strings" $values.parameters | fromJson)) }}
  {{- include "strake.put" (list .object "mountOptions" $values.mountOptions) }}
{{- end }}

{{- define "strake.workload" }}
  {{- $all := .root.Values }}
  {{- $spec := .object.spec }}
  {{- $component := get .object.metadata.labels "app.kubernetes.io/component" }}
  {{- $key := get (dict "csi-controller" "controller" "csi-node" "nodePlugin" "csi-launcher" "launcher") $component | default $component }}
  {{- $values := get $all $key }}
  {{- $placement := ternary $all.nodes $values (eq .object.kind "DaemonSet") }}
  {{- include "strake.pod" (dict "root" .root "template" $spec.template "values" $values "placement" $placement) }}
  {{- if hasKey $spec "replicas" }}
    {{- $_ := set $spec "replicas" (int $values.replicas) }}
  {{- end }}
  {{- if dig "updateStrategy" "rollingUpdate" "" $spec }}
    {{- $live := lookup "apps/v1" "DaemonSet" .root.Release.Namespace .object.metadata.name }}
    {{- include "strake.rollingUpdate" (dict "update" $spec.updateStrategy.rollingUpdate "values" $all.nodes "live" $live) }}
  {{- end }}
  {{- range $spec.volumeClaimTemplates }}
    {{- $_ := set .spec.resources.requests "storage" (trimSuffix "B" $values.storage.size) }}
    {{- include "strake.put" (list .spec "storageClassName" $values.storage.className) }}
  {{- end }}

  {{- $pod := $spec.template.spec }}
  {{- $main := first $pod.containers }}
  {{- if eq $key "meta" }}
    {{- include "strake.setFlag" (list $main "--bootstrap" (toString (int $values.replicas))) }}
  {{- else if eq $key "chunkd" }}
    {{- include "strake.setEnv" (list $main "STRAKE_CHUNKD_DOMAIN" $values.failureDomain) }}
    {{- include "strake.nodeLabels" (dict "root" .root "pod" $pod) }}
  {{- else if eq $key "agent" }}
    {{- include "strake.agent" (dict "root" .root "pod" $pod "values" $values) }}
  {{- else if has $key (list "controller" "nodePlugin") }}
    {{- include "strake.tenants" (dict "container" $main "values" $all.tenants) }}
  {{- end }}
  {{- include "strake.containers" (dict "root" .root "pod" $pod "values" $values) }}
  {{- if eq .object.kind "StatefulSet" }}
    {{- include "strake.spread" (dict "root" .root "pod" $pod) }}
    {{- /* Kubernetes expands only the variables that come earlier. */}}
    {{- include "strake.moveLast" (list $main "env" "STRAKE_CHUNKD_DOMAIN") }}
  {{- end }}
{{- end }}

{{- /* In a small cluster, a percentage comes to one pod, which a single dead node would use up. It is then raised to two. */ -}}
{{- define "strake.rollingUpdate" }}
  {{- $most := .values.maxUnavailable | default .update.maxUnavailable }}
  {{- if and (kindIs "string" $most) (dig "status" "numberUnavailable" 0 .live) }}
    {{- if le (mul (trimSuffix "%" $most | atoi) .live.status.desiredNumberScheduled) 100 }}
      {{- $most = 2 }}
    {{- end }}
  {{- end }}
  {{- $_ := set .update "maxUnavailable" $most }}
{{- end }}

{{- define "strake.tenants" }}
  {{- $args := .container.args }}
  {{- range $namespace, $tenant := include "strake.strings" .values.byNamespace | fromJson }}
    {{- $args = append $args (printf "--namespace-tenant=%s=%s" $namespace $tenant) }}
  {{- end }}
  {{- range .values.shared }}
    {{- $args = append $args (print "--shared-tenant=" .) }}
  {{- end }}
  {{- range .values.backup }}
    {{- $args = append $args (print "--backup-tenant=" .) }}
  {{- end }}
  {{- $_ := set .container "args" $args }}
{{- end }}

{{- define "strake.agent" }}
  {{- $agent := first .pod.containers }}
  {{- if not .values.cache.enabled }}
    {{- /* The agent's own probe asks for the cache, so it gets that of the node plugin. */}}
    {{- $plugin := first (.root.Files.Get "base/csi/node.yaml" | fromYaml).spec.template.spec.containers }}
    {{- $_ := unset $agent "readinessProbe" }}
    {{- $_ = set $agent "startupProbe" $plugin.startupProbe }}
  {{- end }}
  {{- if (.values.peers).enabled }}
    {{- $port := int .values.peers.port }}
    {{- include "strake.extend" (list $agent "env" (list (dict "name" "POD_IP" "valueFrom" (dict "fieldRef" (dict "fieldPath" "status.podIP"))))) }}
    {{- /* The brackets suit both IPv4 and IPv6. */}}
    {{- include "strake.extend" (list $agent "args" (list (printf "--peer-listen=[$(POD_IP)]:%d" $port))) }}
    {{- include "strake.extend" (list $agent "ports" (list (dict "name" "peers" "containerPort" $port))) }}
  {{- end }}
  {{- range $name, $values := pick .values "cache" "buffer" }}
    {{- $prefix := print "STRAKE_AGENT_" (upper $name) }}
    {{- if $values.enabled }}
      {{- include "strake.setEnv" (list $agent (print $prefix "_SIZE") $values.size) }}
      {{- range $.pod.volumes }}
        {{- if eq .name $name }}
          {{- $_ := set .hostPath "path" (clean $values.hostPath) }}
        {{- end }}
      {{- end }}
    {{- else }}
      {{- include "strake.setFlag" (list $agent (printf "--%s-dir" $name) "") }}
      {{- include "strake.remove" (list $agent "env" (print $prefix "_DIR")) }}
      {{- include "strake.remove" (list $agent "env" (print $prefix "_SIZE")) }}
      {{- include "strake.remove" (list $agent "volumeMounts" $name) }}
      {{- include "strake.remove" (list $.pod "volumes" $name) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* strake.config prints the ConfigMap's data as JSON. */ -}}
{{- define "strake.config" }}
  {{- set (include "strake.strings" .Values.config | fromJson) "STRAKE_CELL" .Values.cell.address | toJson }}
{{- end }}
