{{- /*
These templates compare the rendered objects with those in the cluster, before Helm changes any.
Without a cluster, as in `helm template`, lookup finds nothing and they refuse nothing.

A change that Kubernetes would reject is an error. A change that is harmful unless the user has
prepared for it is a risk: its template prints one line, and the user can confirm the lines.
*/ -}}

{{- define "strake.checkCluster" }}
  {{- $root := .root }}
  {{- include "strake.checkPodSecurity" $root }}
  {{- $text := include "strake.serverRisks" $root }}
  {{- $text = print $text (include "strake.driverRisks" $root) }}
  {{- range .objects }}
    {{- $check := get (dict "StatefulSet" "checkClaim" "StorageClass" "checkStorageClass" "ConfigMap" "addressRisks") .kind }}
    {{- if eq .metadata.name "strake-csi-launcher" }}
      {{- $check = "launcherRisks" }}
    {{- else if eq .metadata.name "strake-agent" }}
      {{- $check = "bufferRisks" }}
    {{- end }}
    {{- if $check }}
      {{- $live := lookup .apiVersion .kind (.metadata.namespace | default "") .metadata.name }}
      {{- if $live }}
        {{- $text = print $text (include (print "strake." $check) (dict "root" $root "object" . "live" $live)) }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- /* The code depends on the revision, so one that stays in a values file confirms nothing later. */}}
  {{- $code := print "yes-" (print $root.Release.Revision $text | sha256sum | trunc 8) }}
  {{- if and $text (ne $code ($root.Values.confirm | default "")) }}
    {{- fail (printf "Nothing was changed, because these values would do the following:%s\nCheck that you passed your values file. If you intend all of this, run the command again with --set confirm=%s" $text $code) }}
  {{- end }}
{{- end }}

{{- define "strake.checkPodSecurity" }}
  {{- if .Values.csi.enabled }}
    {{- $label := "pod-security.kubernetes.io/enforce" }}
    {{- $level := lookup "v1" "Namespace" "" .Release.Namespace | dig "metadata" "labels" $label "privileged" }}
    {{- if ne $level "privileged" }}
      {{- fail (printf "The namespace enforces the Pod Security level %s, under which the CSI driver's pods cannot start. Run: kubectl label --overwrite namespace %s %s=privileged" $level .Release.Namespace $label) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- define "strake.checkClaim" }}
  {{- $old := (first .live.spec.volumeClaimTemplates).spec }}
  {{- $new := (first .object.spec.volumeClaimTemplates).spec }}
  {{- $oldClass := $old.storageClassName | default "" }}
  {{- $sameSize := eq (include "strake.bytes" $old.resources.requests.storage) (include "strake.bytes" $new.resources.requests.storage) }}
  {{- if not (and $sameSize (eq $oldClass ($new.storageClassName | default ""))) }}
    {{- $name := .object.metadata.name }}
    {{- fail (printf "Nothing was changed, because Kubernetes cannot change the claims of a StatefulSet. Check that you passed your values file, or set %s.storage to {className: %q, size: %s}. To use the new values for servers that you add later, first run: kubectl delete statefulset %s -n %s --cascade=orphan" (trimPrefix "strake-" $name) $oldClass $old.resources.requests.storage $name .root.Release.Namespace) }}
  {{- end }}
{{- end }}

{{- define "strake.checkStorageClass" }}
  {{- range $field, $default := dict "parameters" dict "reclaimPolicy" "Delete" "volumeBindingMode" "Immediate" }}
    {{- $old := get $.live $field | default $default | toJson }}
    {{- if ne $old (get $.object $field | default $default | toJson) }}
      {{- fail (printf "Nothing was changed, because Kubernetes cannot change a StorageClass. Check that you passed your values file, or set storageClass.%s to %s. To replace the class, which leaves its volumes as they are, first run: kubectl delete storageclass %s" $field $old $.object.metadata.name) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* After an uninstall there is no StatefulSet, and the claims show how many servers the cell has. */ -}}
{{- define "strake.serverRisks" }}
  {{- range $key, $claim := dict "meta" "data" "chunkd" "device" }}
    {{- $name := print "strake-" $key }}
    {{- $live := lookup "apps/v1" "StatefulSet" $.Release.Namespace $name }}
    {{- $old := dig "spec" "replicas" 0 $live | int }}
    {{- $new := (get $.Values $key).replicas | int }}
    {{- if not $.Values.cell.enabled }}
      {{- if include "strake.owns" (list $ $live) }}
        {{- printf "\n- Stop all servers of %s, because cell.enabled is false." $name }}
      {{- end }}
    {{- else if lt $new $old }}
      {{- printf "\n- Stop servers that may hold data, because %s.replicas falls from %d to %d. docs/guides/helm.md says how to remove a server." $key $old $new }}
    {{- else if not $live }}
      {{- $prefix := printf "%s-%s-" $claim $name }}
      {{- range (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace "").items }}
        {{- if and (hasPrefix $prefix .metadata.name) (ge (trimPrefix $prefix .metadata.name | atoi) $new) }}
          {{- printf "\n- Start no server for the claim %s, which may hold data, because %s.replicas is %d." .metadata.name $key $new }}
        {{- end }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}

{{- define "strake.driverRisks" }}
  {{- if not .Values.csi.enabled }}
    {{- if include "strake.owns" (list . (lookup "apps/v1" "Deployment" .Release.Namespace "strake-csi-controller")) }}
      {{- "\n- Remove the CSI controller, because csi.enabled is false. No volume could then be created, attached or detached." }}
    {{- end }}
  {{- end }}
{{- end }}

{{- define "strake.addressRisks" }}
  {{- $old := dig "data" "STRAKE_CELL" "" .live }}
  {{- if ne $old .object.data.STRAKE_CELL }}
    {{- printf "\n- Change cell.address from %s to %s." $old .object.data.STRAKE_CELL }}
  {{- end }}
{{- end }}

{{- /* Even with OnDelete, Kubernetes deletes a DaemonSet's pod from a node that no longer suits it. */ -}}
{{- define "strake.launcherRisks" }}
  {{- $old := .live.spec.template.spec }}
  {{- $new := .object.spec.template.spec }}
  {{- $narrower := list }}
  {{- range $label, $value := $new.nodeSelector }}
    {{- if ne (toJson $value) (index ($old.nodeSelector | default dict) $label | toJson) }}
      {{- $narrower = append $narrower "nodeSelector" }}
    {{- end }}
  {{- end }}
  {{- $required := dig "affinity" "nodeAffinity" "requiredDuringSchedulingIgnoredDuringExecution" dict $new }}
  {{- if and $required (ne (toJson $required) (dig "affinity" "nodeAffinity" "requiredDuringSchedulingIgnoredDuringExecution" dict $old | toJson)) }}
    {{- $narrower = append $narrower "affinity" }}
  {{- end }}
  {{- $tolerated := list }}
  {{- range $new.tolerations }}
    {{- $tolerated = append $tolerated (include "strake.toleration" .) }}
  {{- end }}
  {{- range $old.tolerations }}
    {{- if not (or (has (include "strake.toleration" .) $tolerated) (has (dict "operator" "Exists") ($new.tolerations | default list))) }}
      {{- $narrower = append $narrower "tolerations" }}
    {{- end }}
  {{- end }}
  {{- range uniq $narrower }}
    {{- printf "\n- Stop the launcher on the nodes that the new nodes.%s excludes, which breaks the volumes in use there. Drain those nodes first." . }}
  {{- end }}

  {{- $oldDir := include "strake.hostPath" (list .live "kubelet") }}
  {{- $newDir := include "strake.hostPath" (list .object "kubelet") }}
  {{- if ne $oldDir $newDir }}
    {{- printf "\n- Change csi.kubeletDir from %s to %s." $oldDir $newDir }}
  {{- end }}
{{- end }}

{{- define "strake.bufferRisks" }}
  {{- $old := include "strake.hostPath" (list .live "buffer") }}
  {{- if and $old (ne $old (include "strake.hostPath" (list .object "buffer"))) }}
    {{- printf "\n- Abandon the checkpoints in the burst buffer %s that have not reached the cell, because agent.buffer changes." $old }}
  {{- end }}
{{- end }}

{{- /* strake.owns ROOT OBJECT prints "true" if an object in the cluster belongs to this release. */ -}}
{{- define "strake.owns" }}
  {{- if eq (index . 0).Release.Name (index . 1 | dig "metadata" "annotations" "meta.helm.sh/release-name" "") }}true{{ end }}
{{- end }}

{{- /* strake.hostPath WORKLOAD NAME prints the host's directory behind a volume. */ -}}
{{- define "strake.hostPath" }}
  {{- range (index . 0).spec.template.spec.volumes }}
    {{- if eq .name (index $ 1) }}
      {{- dig "hostPath" "path" "" . }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* strake.toleration prints a toleration in a form that does not depend on which empty fields it has. */ -}}
{{- define "strake.toleration" }}
  {{- list (.key | default "") (.operator | default "Equal") (.value | default "") (.effect | default "") .tolerationSeconds | toJson }}
{{- end }}
