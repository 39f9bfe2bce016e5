{{- /* These templates convert values, and edit maps in place. One with several arguments takes them as a list. */ -}}

{{- /* strake.string prints a string, number or boolean as it was typed. toString would give 1e+06 for 1000000. */ -}}
{{- define "strake.string" }}
  {{- ternary . (toJson .) (kindIs "string" .) }}
{{- end }}

{{- /* strake.strings prints a map as JSON, with its values as strings and without the null ones. */ -}}
{{- define "strake.strings" }}
  {{- $strings := dict }}
  {{- range $key, $value := . }}
    {{- if not (kindIs "invalid" $value) }}
      {{- $_ := set $strings $key (include "strake.string" $value) }}
    {{- end }}
  {{- end }}
  {{- toJson $strings }}
{{- end }}

{{- /* strake.bytes prints the number of bytes in a Kubernetes quantity, so that 1024Gi equals 1Ti. */ -}}
{{- define "strake.bytes" }}
  {{- $unit := regexFind "[A-Za-z]*$" . }}
  {{- $bytes := trimSuffix $unit . | float64 }}
  {{- $power := get (dict "K" 1 "k" 1 "M" 2 "G" 3 "T" 4 "P" 5) (trimSuffix "i" $unit) | default 0 }}
  {{- range until $power }}
    {{- $bytes = mulf $bytes (ternary 1024 1000 (hasSuffix "i" $unit)) }}
  {{- end }}
  {{- if eq $unit "m" }}
    {{- $bytes = divf $bytes 1000 }}
  {{- end }}
  {{- printf "%.0f" $bytes }}
{{- end }}

{{- /* strake.put MAP KEY VALUE sets a key, or removes it if the value is empty. */ -}}
{{- define "strake.put" }}
  {{- $_ := unset (index . 0) (index . 1) }}
  {{- if index . 2 }}
    {{- $_ = set (index . 0) (index . 1) (index . 2) }}
  {{- end }}
{{- end }}

{{- /* strake.extend MAP KEY ITEMS appends to the list under a key. */ -}}
{{- define "strake.extend" }}
  {{- $items := concat (get (index . 0) (index . 1) | default list) (index . 2 | default list) }}
  {{- include "strake.put" (list (index . 0) (index . 1) $items) }}
{{- end }}

{{- /* strake.remove MAP KEY NAME removes the item with that name from the list under a key. */ -}}
{{- define "strake.remove" }}
  {{- $items := list }}
  {{- range get (index . 0) (index . 1) | default list }}
    {{- if ne .name (index $ 2) }}
      {{- $items = append $items . }}
    {{- end }}
  {{- end }}
  {{- include "strake.put" (list (index . 0) (index . 1) $items) }}
{{- end }}

{{- /* strake.moveLast MAP KEY NAME moves the item with that name, if there is one, to the end of the list under a key. */ -}}
{{- define "strake.moveLast" }}
  {{- range get (index . 0) (index . 1) }}
    {{- if eq .name (index $ 2) }}
      {{- include "strake.remove" $ }}
      {{- include "strake.extend" (list (index $ 0) (index $ 1) (list .)) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* strake.setEnv CONTAINER NAME VALUE changes a variable that the container has. */ -}}
{{- define "strake.setEnv" }}
  {{- range (index . 0).env }}
    {{- if eq .name (index $ 1) }}
      {{- $_ := set . "value" (index $ 2) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* strake.setFlag CONTAINER FLAG VALUE changes the argument after a flag. An empty value removes both. */ -}}
{{- define "strake.setFlag" }}
  {{- $container := index . 0 }}
  {{- $args := $container.args }}
  {{- range $i, $arg := $args }}
    {{- if eq $arg (index $ 1) }}
      {{- $flag := ternary list (rest $) (empty (index $ 2)) }}
      {{- $_ := set $container "args" (concat (slice $args 0 $i) $flag (slice $args (add $i 2))) }}
    {{- end }}
  {{- end }}
{{- end }}
