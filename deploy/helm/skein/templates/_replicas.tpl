{{/*
These templates decide the number of edges of a group. Their arguments are the contexts of
skein.groups, and the name of the group's Deployment.
*/}}

{{/*
The field replicas of the Deployment, or nothing. With autoscaling, the chart avoids this field:
a rollback would restore an old number, and removing the field again leaves one edge.

If an earlier manifest has set the field, the chart must repeat it for the same reason. Removing it
is safe only if Helm applies on the server, and the autoscaler has written the field. Without
access to the cluster, the only sign of such a manifest is the value replicas of a group.
*/}}
{{- define "skein.edge.replicas" -}}
{{- $contexts := first . }}{{ $name := last . }}{{ $group := get $contexts $name }}
{{- $given := $group.Values.edge.groupReplicas }}
{{- if not $group.Values.autoscaling.enabled }}
  {{- $given | default $group.Values.edge.replicas }}
{{- else if and $given (include "skein.onlyRendered" $group) }}
  {{- include "skein.edge.checkRendered" . }}
  {{- $given }}
{{- else }}{{ with lookup "apps/v1" "Deployment" $group.Release.Namespace $name }}
  {{- $removed := dig "annotations" "skein-mesh.io/replicas" "" .metadata }}
  {{- $applied := false }}{{ $scaled := false }}
  {{- range .metadata.managedFields }}
    {{- $applied = or $applied (and (eq .operation "Apply") (hasKey (dig "fieldsV1" "f:spec" dict .) "f:selector")) }}
    {{- $scaled = or $scaled (eq (get . "subresource") "scale") }}
  {{- end }}
  {{- if not (or $removed (and $applied $scaled)) }}
    {{- and (gt (len $contexts) 1) $given | default .spec.replicas }}
  {{- end }}
{{- end }}{{ end }}
{{- end }}

{{/* Is empty if the chart can read the cluster, where even an empty list has fields. The argument is a context. */}}
{{- define "skein.onlyRendered" -}}
{{- if not (lookup "apps/v1" "Deployment" .Release.Namespace "") }}true{{ end }}
{{- end }}

{{/*
Fails if a rendered chart would return a group from its exact number to the autoscaler. No manifest can
do that: one without the field leaves one edge, and one with it undoes the autoscaler's work at each apply.
*/}}
{{- define "skein.edge.checkRendered" -}}
{{- $contexts := first . }}{{ $exact := 0 }}
{{- range $contexts }}
  {{- if .Values.edge.groupReplicas }}{{ $exact = add1 $exact }}{{ end }}
{{- end }}

{{- if lt $exact 2 }}
  {{- $problem := "with autoscaling, replicas for only one group in edgeGroups can leave a group with one edge" }}
  {{- $section := "'Hand the number of edges to the autoscaler' in docs/kubernetes.md" }}
  {{- $remedy := printf "first run the command of %s for %s" $section (keys $contexts | sortAlpha | join " and ") }}
  {{- fail (printf "%s: %s, and only then rename replicas to minReplicas" $problem $remedy) }}
{{- end }}
{{- end }}

{{/*
The fields minReplicas and maxReplicas of the autoscaler. Beside another group, the minimum holds the
number of edges, because the autoscaler would otherwise shrink the group that is about to receive all
clients. Only a group's replicas is also an upper limit, because the group may have grown since it was counted.
*/}}
{{- define "skein.edge.range" -}}
{{- $contexts := first . }}{{ $name := last . }}{{ $group := get $contexts $name }}
{{- $min := $group.Values.autoscaling.minReplicas }}{{ $max := $group.Values.autoscaling.maxReplicas }}
{{- if gt (len $contexts) 1 }}
  {{- $min = include "skein.edge.held" . | int }}
  {{- $max = $group.Values.edge.groupReplicas | default (max $min $max) }}
{{- end -}}
minReplicas: {{ $min }}
maxReplicas: {{ $max }}
{{- end }}

{{/* The number that a group holds beside another one: the user's, its current one, or that of the other group. */}}
{{- define "skein.edge.held" -}}
{{- $contexts := first . }}{{ $name := last . }}{{ $group := get $contexts $name }}
{{- $otherName := without (keys $contexts) $name | first }}
{{- $own := lookup "apps/v1" "Deployment" $group.Release.Namespace $name }}
{{- $other := lookup "apps/v1" "Deployment" $group.Release.Namespace $otherName }}
{{- $running := dig "spec" "replicas" 0 $own }}
{{- $given := $group.Values.edge.groupReplicas | int }}

{{- if $given }}
  {{- if and (not $other) (lt $given $running) }}
    {{- $color := $group.Values.edge.settings.group }}
    {{- fail (printf "edgeGroups.%s.replicas would reduce the only running group from %d to %d edges: remove it" $color $running $given) }}
  {{- end }}
  {{- $given }}
{{- else }}
  {{- /* A new Deployment has one edge until its autoscaler acts, and an interrupted upgrade may not have created that. */}}
  {{- $scaler := lookup "autoscaling/v2" "HorizontalPodAutoscaler" $group.Release.Namespace $name }}
  {{- $hasScaler := and $own (eq (dig "spec" "scaleTargetRef" "name" "" $scaler) $name) }}
  {{- $hasField := and $own (not (dig "metadata" "annotations" "skein-mesh.io/replicas" "" $own)) }}
  {{- $held := $running }}
  {{- if $hasScaler }}{{ $held = max $running $scaler.spec.minReplicas }}
  {{- else if not $hasField }}{{ $held = max $running (dig "spec" "replicas" 0 $other) }}
  {{- end }}

  {{- $otherEdge := (get $contexts $otherName).Values.edge }}
  {{- $held = max $held $group.Values.edge.groupMinReplicas }}
  {{- with coalesce $otherEdge.groupReplicas $otherEdge.groupMinReplicas }}
    {{- $held = $held | default (max . $group.Values.autoscaling.minReplicas) }}{{/* the other may be a canary */}}
  {{- end }}
  {{- $held = $held | default nil }}
  {{- required "the chart cannot count the running edges: set minReplicas of the new group in edgeGroups" $held }}
{{- end }}
{{- end }}
