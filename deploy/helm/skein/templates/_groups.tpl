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
      {{- $_ := set $edge "groupMinReplicas" $own.minReplicas }}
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

{{- $stays := dict }}{{ $goes := dict }}
{{- range list $blue (empty $greenRuns | ternary dict $green) }}
  {{- if not . }}
  {{- else if hasKey $contexts .metadata.name }}{{ $stays = . }}
  {{- else }}{{ $goes = . }}
  {{- end }}
{{- end }}
{{- if $goes }}
  {{- $lastReady := and (dig "status" "readyReplicas" 0 $goes) (not (dig "status" "readyReplicas" 0 $stays)) }}
  {{- if or (not $stays) $lastReady }}
    {{- fail "edgeGroups would stop all running edges at once: first start both groups, and move the clients" }}
  {{- end }}
  {{- include "skein.checkRemoval" (list $root $goes) }}
{{- end }}
{{- end }}

{{/*
Fails if Helm would leave a disabled group running. It deletes only the objects of the last successful
revision, and so none that a later, failed one has created. The arguments are the root context, and
the running Deployment of the group.
*/}}
{{- define "skein.checkRemoval" -}}
{{- $release := (first .).Release }}{{ $deployment := last . }}
{{- $deployed := false }}{{ $failedSince := "" }}
{{- range untilStep (sub $release.Revision 1 | int) 0 -1 }}
  {{- if not $deployed }}
    {{- with lookup "v1" "Secret" $release.Namespace (printf "sh.helm.release.v1.%s.v%d" $release.Name .) }}
      {{- $deployed = eq .metadata.labels.status "deployed" }}
      {{- if not $deployed }}{{ $failedSince = .metadata.creationTimestamp }}{{ end }}
    {{- end }}
  {{- end }}
{{- end }}

{{- if and $deployed $failedSince (ge $deployment.metadata.creationTimestamp $failedSince) }}
  {{- $name := $deployment.metadata.name }}
  {{- $objects := printf "deployment/%s hpa/skein-edge-green" $name }}{{/* either group adds this autoscaler */}}
  {{- range $deployment.spec.template.spec.volumes }}
    {{- if eq .name "skein-settings" }}{{ $objects = print $objects " configmap/" .configMap.name }}{{ end }}
  {{- end }}
  {{- $group := eq $name "skein-edge" | ternary "blue" "green" }}
  {{- $command := printf "kubectl -n %s delete --ignore-not-found %s" $release.Namespace $objects }}
  {{- fail (printf "Helm cannot remove %s, because a failed upgrade created it: run '%s', and upgrade again" $group $command) }}
{{- end }}
{{- end }}
