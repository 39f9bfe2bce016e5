{{- /*
Helm 4's --wait waits until every pod of a DaemonSet is up to date, even with OnDelete. It would time
out, because launchers are replaced only on drained nodes. Helm does not wait for a DaemonSet that is a
hook, and with server-side apply it updates an existing hook in place. So strake.launcherHook turns the
launcher into a hook once Helm 4 has applied it on the server side. It does not while another program
manages a part of the pod's spec, because --force-conflicts has no effect on hooks.

Helm deletes a hook first unless it has some delete policy. "never" is none of the policies that Helm
acts on. Test this again before allowing another major version of Helm.

Helm 3 needs no hook, because its --wait skips a DaemonSet with OnDelete. Tools that only render the
chart, such as Argo CD, have no lookup and so get none either.
*/ -}}
{{- define "strake.launcherHook" }}
  {{- $release := .root.Release }}
  {{- $live := lookup "apps/v1" "DaemonSet" $release.Namespace .object.metadata.name }}
  {{- $applied := false }}
  {{- $edited := false }}
  {{- range dig "metadata" "managedFields" list $live }}
    {{- if and (hasPrefix "helm" .manager) (eq .operation "Apply") }}
      {{- $applied = true }}
    {{- else if dig "fieldsV1" "f:spec" "f:template" "f:spec" "" . }}
      {{- $edited = true }}
    {{- end }}
  {{- end }}
  {{- if and $applied (not $edited) (include "strake.owns" (list .root $live)) (hasPrefix "v4." .root.Capabilities.HelmVersion.Version) }}
    {{- $annotations := .object.metadata.annotations }}
    {{- $_ := set $annotations "helm.sh/hook" "pre-install,pre-upgrade,pre-rollback" }}
    {{- $_ = set $annotations "helm.sh/hook-delete-policy" "never" }}
    {{- /* Helm marks the objects that it owns, except hooks. */}}
    {{- $_ = set $annotations "meta.helm.sh/release-name" $release.Name }}
    {{- $_ = set $annotations "meta.helm.sh/release-namespace" $release.Namespace }}
  {{- end }}
{{- end }}
