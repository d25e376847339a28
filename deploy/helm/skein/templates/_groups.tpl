{{/*
Lists the groups of edges. The arguments are the root context, and a dictionary that receives a
context for each group, by the name of its Deployment. Other templates take such a context in place
of the root context: its values below edge are those of the group.

Blue is the Deployment that every fleet has, so starting green replaces no pod.
*/}}
{{- define "skein.groups" -}}
{{- $root := first . }}{{ $contexts := last . }}
{{- $groups := $root.Values.edgeGroups | default dict }}{{/* --reuse-values omits new values */}}
{{- if not $groups }}
  {{- $_ := set $contexts "skein-edge" $root }}
{{- else }}
  {{- range $group, $suffix := dict "blue" "" "green" "-green" }}
    {{- $own := get $groups $group }}
    {{- $exists := or (eq $group "blue") (kindIs "map" $own) }}
    {{- $own = $own | default dict }}
    {{- if and $exists (dig "enabled" true $own) }}
      {{- $settings := dict }}
      {{- range list $root.Values.edge.settings $own.settings (dict "group" $group) }}
        {{- range $option, $value := . }}{{ $_ := set $settings (replace "_" "-" $option) $value }}{{ end }}
      {{- end }}

      {{- $edge := omit $root.Values.edge "settings" }}
      {{- $_ := set $edge "settings" $settings }}
      {{- $_ := set $edge "suffix" $suffix }}
      {{- $_ := set $edge "groupReplicas" $own.replicas }}
      {{- if dig "image" "tag" "" $own }}{{ $_ := set $edge "image" $own.image }}{{ end }}

      {{- $values := set (omit $root.Values "edge") "edge" $edge }}
      {{- $context := dict "Values" $values "Chart" $root.Chart "Files" $root.Files "Release" $root.Release }}
      {{- $_ := set $contexts (print "skein-edge" $suffix) $context }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The name of a service, with the suffix of its group. The arguments are a context and the service. */}}
{{- define "skein.groupName" -}}
{{ last . }}{{ get (index (first .).Values (last .)) "suffix" }}
{{- end }}

{{/* Fails unless the groups can serve the clients. The arguments are those of skein.groups. */}}
{{- define "skein.checkGroups" -}}
{{- $root := first . }}{{ $contexts := last . }}
{{- $groups := $root.Values.edgeGroups | default dict }}
{{- if not $contexts }}
  {{- fail "edgeGroups leaves no edges: enable blue or green" }}
{{- end }}

{{- range $root.Values.edge.env }}
  {{- if and $groups (eq .name "SKEIN_GROUP") }}
    {{- fail "edgeGroups names the groups blue and green: remove SKEIN_GROUP from edge.env" }}
  {{- end }}
{{- end }}
{{- range $group, $own := $groups }}
  {{- range $option, $_ := get ($own | default dict) "settings" | default dict }}
    {{- if has (replace "_" "-" $option) (list "group" "proxy-protocol" "public-tls-cert") }}
      {{- fail (printf "remove %s from edgeGroups.%s.settings: a group cannot choose this option" $option $group) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- $blue := lookup "apps/v1" "Deployment" $root.Release.Namespace "skein-edge" }}
{{- $green := lookup "apps/v1" "Deployment" $root.Release.Namespace "skein-edge-green" }}
{{- $greenRuns := dig "spec" "selector" "matchLabels" "skein-mesh.io/group" "" $green }}
{{- if and $greenRuns (not (kindIs "map" $groups.green)) }}
  {{- fail "green edges are running, but the values lack edgeGroups.green: restore it, or set its enabled to false" }}
{{- end }}
{{- $oneStays := or (and $blue (hasKey $contexts "skein-edge")) (and $green (hasKey $contexts "skein-edge-green")) }}
{{- if and (or $blue $greenRuns) (not $oneStays) }}
  {{- fail "edgeGroups would stop all running edges at once: first enable both groups, and move the clients" }}
{{- end }}
{{- end }}

{{/*
The number of edges of a group while the autoscaler is suspended: its current one, or that of the
other group. The argument is the context of the group.
*/}}
{{- define "skein.heldReplicas" -}}
{{- $replicas := .Values.edge.groupReplicas }}
{{- range list (include "skein.groupName" (list . "edge")) "edge" "edge-green" }}
  {{- $running := lookup "apps/v1" "Deployment" $.Release.Namespace (print "skein-" .) }}
  {{- $replicas = $replicas | default (dig "spec" "replicas" "" $running) }}
{{- end }}
{{- required "autoscaling pauses while both groups run: set replicas of edgeGroups.blue and edgeGroups.green" $replicas }}
{{- end }}
