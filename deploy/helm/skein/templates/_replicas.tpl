{{/*
These templates decide the number of edges of a group. Their arguments are the contexts of
skein.groups, and the name of the group's Deployment.
*/}}

{{/*
The field replicas of the Deployment, or nothing. With autoscaling, the chart never adds this field:
a rollback would restore an old number, and removing the field again leaves one edge.

If an earlier manifest has set the field, the chart must repeat it for the same reason. Removing it
is safe only if Helm applies on the server, and the autoscaler has written the field.
*/}}
{{- define "skein.edge.replicas" -}}
{{- $contexts := first . }}{{ $name := last . }}{{ $group := get $contexts $name }}
{{- $given := $group.Values.edge.groupReplicas }}
{{- if not $group.Values.autoscaling.enabled }}
  {{- $given | default $group.Values.edge.replicas }}
{{- else }}{{ with lookup "apps/v1" "Deployment" $group.Release.Namespace $name }}
  {{- $removed := dig "annotations" "skein-mesh.io/replicas" "" .metadata }}
  {{- $applied := false }}{{ $scaled := false }}
  {{- range .metadata.managedFields }}
    {{- $applied = or $applied (and (eq .operation "Apply") (hasKey (dig "fieldsV1" "f:spec" dict .) "f:selector")) }}
    {{- $scaled = or $scaled (eq (get . "subresource") "scale") }}
  {{- end }}
  {{- if not (or $removed (and $applied $scaled)) }}
    {{- max .spec.replicas (and (gt (len $contexts) 1) $given | default 0) }}
  {{- end }}
{{- end }}{{ end }}
{{- end }}

{{/*
The fields minReplicas and maxReplicas of the autoscaler. Beside another group, the minimum holds the
number of edges, because the autoscaler would otherwise shrink the group that is about to receive all
clients. That number is no upper limit: the group may have grown since the chart or the user counted it.
*/}}
{{- define "skein.edge.range" -}}
{{- $contexts := first . }}{{ $name := last . }}{{ $group := get $contexts $name }}
{{- $min := $group.Values.autoscaling.minReplicas }}{{ $max := $group.Values.autoscaling.maxReplicas }}
{{- if gt (len $contexts) 1 }}
  {{- $min = include "skein.edge.held" . | int }}
  {{- $max = max $min $max }}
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

  {{- $held = $held | default (get $contexts $otherName).Values.edge.groupReplicas }}
  {{- required "the chart cannot count the running edges: set replicas of the new group in edgeGroups" $held }}
{{- end }}
{{- end }}
