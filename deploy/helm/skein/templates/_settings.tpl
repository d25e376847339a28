{{/* The first arguments of these templates are the root context and the name of a service. */}}

{{/* The options of a service as JSON. The function merge would ignore false and 0. */}}
{{- define "skein.settings" -}}
{{- $root := first . }}{{ $all := dict }}
{{- range list $root.Values.settings (index $root.Values (index . 1)).settings }}
  {{- range $option, $value := . }}
    {{- $_ := set $all (replace "_" "-" $option) (kindIs "invalid" $value | ternary "" $value) }}
  {{- end }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{/* All options as variables. Settings replace the variables of the chart, and env replaces both. */}}
{{- define "skein.variables" -}}
{{- $root := first . }}{{ $name := last . }}
{{- $all := concat (include (printf "skein.%s.env" $name) $root | fromYamlArray) (include "skein.identity" $root | fromYamlArray) }}
{{- if eq $name "edge" }}{{/* Edges belong to the cluster of the routers. They lack the variables in $(NAME). */}}
  {{- range include "skein.variables" (list $root "router") | fromYamlArray }}
    {{- if and (eq .name "SKEIN_CLUSTER") (not (contains "$(" (get . "value" | toString))) }}{{ $all = append $all . }}{{ end }}
  {{- end }}
{{- end }}
{{- range $option, $value := include "skein.settings" . | fromJson }}
  {{- $variable := dict "name" (print "SKEIN_" $option | replace "-" "_" | upper) }}
  {{- if kindIs "map" $value }}
    {{- $_ := set $variable "valueFrom" $value }}
  {{- else }}
    {{- $_ := set $variable "value" (kindIs "string" $value | ternary $value (toJson $value)) }}
  {{- end }}
  {{- $all = append $all $variable }}
{{- end }}
{{- /* A text can use $(NAME) only after NAME, so the texts come last. */}}
{{- $seen := dict }}{{ $references := list }}{{ $texts := list }}
{{- range concat $all ((index $root.Values $name).env | default list) | reverse }}
  {{- if not (hasKey $seen .name) }}
    {{- $_ := set $seen .name true }}
    {{- if .valueFrom }}{{ $references = prepend $references . }}{{ else }}{{ $texts = prepend $texts . }}{{ end }}
  {{- end }}
{{- end }}
{{- concat $references $texts | toYaml }}
{{- end }}

{{/* The environment: the options that need a restart. Kubernetes replaces the pods when it changes. */}}
{{- define "skein.env" -}}
{{- $moved := (include "skein.placement" . | fromJson).moved }}{{ $env := list }}
{{- range include "skein.variables" . | fromYamlArray }}
  {{- if not (has .name $moved) }}{{ $env = append $env . }}{{ end }}
{{- end }}
{{- if include "skein.reloads" . }}{{ $env = append $env (dict "name" "SKEIN_CONFIG" "value" "/etc/skein/settings/skein.yaml") }}{{ end }}
{{- toYaml $env }}
{{- end }}

{{/* The text of the option in the third argument, or nothing if the chart does not know it. */}}
{{- define "skein.option" -}}
{{- $variable := print "SKEIN_" (index . 2) | replace "-" "_" | upper }}
{{- range include "skein.variables" (slice . 0 2) | fromYamlArray }}
  {{- if eq .name $variable }}{{ get . "value" }}{{ end }}
{{- end }}
{{- end }}

{{/* The port of the option in the third argument. The fourth one is its default. */}}
{{- define "skein.port" -}}
{{ include "skein.option" . | regexFind ":[0-9]+$" | trimPrefix ":" | default (last .) }}
{{- end }}

{{/* The same for a port that other pods rely on. */}}
{{- define "skein.fixedPort" -}}
{{- if ne (include "skein.port" . | int) (last .) }}
  {{- fail (printf "the option %s of %s must keep the port %d, because other pods connect to it" (index . 2) (index . 1) (last .)) }}
{{- end }}
{{- last . }}
{{- end }}

{{/* The longest time from the first to the last disconnect of a drain in seconds, rounded up. The argument is the root context. */}}
{{- define "skein.disconnects" -}}
{{- $deadline := include "skein.seconds" (list . (dict "drain-deadline" 0)) | int }}
{{- if include "skein.option" (list . "edge" "drain-spread") }}
  {{- max $deadline (include "skein.seconds" (list . (dict "drain-spread" 0))) }}
{{- else }}
  {{- $deadline | default 45 }}
{{- end }}
{{- end }}

{{/* The longest drain of an edge in seconds, rounded up. The argument is the root context. */}}
{{- define "skein.drain" -}}
{{- add (include "skein.seconds" (list . (dict "drain-delay" .Values.edge.drainDelay "drain-wait" 5))) (include "skein.disconnects" .) }}
{{- end }}

{{/* The seconds between the stops of two edges in an update. The argument is the root context. */}}
{{- define "skein.turn" -}}
{{- $usual := include "skein.seconds" (list . (dict "drain-delay" .Values.edge.drainDelay "drain-spread" 20 "drain-wait" 5)) }}
{{- max (add $usual 12) (include "skein.disconnects" .) }}
{{- end }}

{{/* The longest stop of an edge in seconds: the drain, the last calls of handlers, and a reserve. The argument is the root context. */}}
{{- define "skein.stop" -}}
{{- add (include "skein.drain" .) (include "skein.seconds" (list . (dict "drain-calls" 20))) 12 }}
{{- end }}

{{/* The sum of options of edges in seconds, rounded up. The arguments are the root context, and the options with their defaults. */}}
{{- define "skein.seconds" -}}
{{- $root := first . }}
{{- $end := toDate "2006-01-02Z07" "1970-01-01Z" | dateModify "999ms" }}
{{- range $option, $default := last . }}
  {{- $time := include "skein.option" (list $root "edge" $option) | default (print $default "s") }}
  {{- if not (regexMatch "^(0|([0-9.]+(h|m|s|ms))+)$" $time) }}
    {{- fail (printf "the option %s is %q; write it like 45s or 1m30s, because the chart calculates with it" $option $time) }}
  {{- end }}
  {{- $end = mustDateModify $time $end }}
{{- end }}
{{- unixEpoch $end }}
{{- end }}
