{{- /* strake.checkValues refuses the values that values.schema.json cannot refuse, or cannot explain. */ -}}
{{- define "strake.checkValues" }}
  {{- $v := .Values }}
  {{- if not (or $v.cell.enabled $v.csi.enabled) }}
    {{- fail "cell.enabled and csi.enabled are both false, so there is nothing to install." }}
  {{- end }}
  {{- if and $v.cell.enabled (not (regexMatch "^etcd://[^/?]+/[a-z0-9][a-z0-9._-]*/?([?].*)?$" $v.cell.address)) }}
    {{- fail (printf "cell.address is %q, but the servers need etcd://HOST:PORT/CELL to find each other, with the cell's name in lower case. For a cell that runs elsewhere, set cell.enabled to false." $v.cell.address) }}
  {{- end }}
  {{- if hasKey ($v.config | default dict) "STRAKE_CELL" }}
    {{- fail "Set cell.address instead of config.STRAKE_CELL." }}
  {{- end }}

  {{- if and ($v.agent.peers).enabled (not $v.agent.cache.enabled) }}
    {{- fail "agent.peers needs agent.cache, because an agent serves its peers from its cache." }}
  {{- end }}

  {{- $sizes := dict "meta.storage" $v.meta.storage "chunkd.storage" $v.chunkd.storage "agent.cache" $v.agent.cache "agent.buffer" $v.agent.buffer }}
  {{- range $key, $values := $sizes }}
    {{- $size := include "strake.string" $values.size }}
    {{- if or (not (regexMatch "^[0-9]+([.][0-9]+)?[MGTP]i?B?$" $size)) (regexMatch "^[0.]+[MGTP]" $size) }}
      {{- fail (printf "%s.size is %s. Write a positive number and a unit, such as 512Mi, 20Gi, 20GiB or 1.5TB." $key $size) }}
    {{- end }}
  {{- end }}

  {{- $repositories := dict "image" $v.image.repository "csiImage" $v.csiImage.repository }}
  {{- range $name, $sidecar := $v.sidecars }}
    {{- $_ := set $repositories (printf "sidecars.%s.image" $name) $sidecar.image.repository }}
  {{- end }}
  {{- range $key, $repository := $repositories }}
    {{- if regexMatch "[:@][^/]*$" ($repository | default "") }}
      {{- fail (printf "%s.repository is %s. Put the tag or digest into %s.tag." $key $repository $key) }}
    {{- end }}
  {{- end }}

  {{- if and $v.csi.enabled (contains "@" $v.image.tag) (not $v.csiImage.tag) }}
    {{- fail "image.tag has a digest, which the image strake-csi cannot share. Set csiImage.tag too." }}
  {{- end }}
  {{- if and $v.cell.enabled (lt (int $v.chunkd.replicas) 2) }}
    {{- fail "chunkd.replicas must be at least 2, because a volume needs two chunk servers." }}
  {{- end }}
  {{- if regexMatch "[$][^(]" $v.chunkd.failureDomain }}
    {{- fail (printf "chunkd.failureDomain is %s, but Kubernetes replaces only variables in round brackets, such as $(POD_NAME)." $v.chunkd.failureDomain) }}
  {{- end }}
  {{- $defined := list "$(POD_NAME)" "$(POD_NAMESPACE)" "$(NODE_NAME)" }}
  {{- range $v.chunkd.extraEnv }}
    {{- $defined = append $defined (printf "$(%s)" .name) }}
  {{- end }}
  {{- range keys ($v.config | default dict) }}
    {{- $defined = append $defined (printf "$(%s)" .) }}
  {{- end }}
  {{- range regexFindAll "[$][(][^)]*[)]?" $v.chunkd.failureDomain -1 }}
    {{- if not (has . $defined) }}
      {{- fail (printf "chunkd.failureDomain uses %s, which is not defined. Add it to chunkd.extraEnv, or write the words zone and rack, which the node's labels replace." .) }}
    {{- end }}
  {{- end }}

  {{- if and $v.cell.enabled $v.csi.enabled $v.storageClass.create }}
    {{- range $key, $server := pick $v "meta" "chunkd" }}
      {{- $class := $server.storage.className | default "" }}
      {{- if or (eq $class $v.storageClass.name) (and (not $class) $v.storageClass.default) }}
        {{- fail (printf "The cell cannot store its own servers' data. Set %s.storage.className to a StorageClass other than %s." $key $v.storageClass.name) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
