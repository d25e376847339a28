{{/* The arguments of these templates are the root context and the name of a service. */}}

{{/* Any text if the service reads a ConfigMap of the chart. A service can have its own file instead. */}}
{{- define "skein.reloads" -}}
{{- $enabled := dig "enabled" true ((first .).Values.reload | default dict) }}{{/* --reuse-values omits new values */}}
{{- if and $enabled (ne (last .) "outbox") (not (include "skein.option" (append . "config"))) }}true{{ end }}
{{- end }}

{{/*
Decides how each setting reaches the service, and returns JSON:

  file        reloadable settings, by their keys in the ConfigMap
  references  keys of Secrets that become files, for options with an alternative such as handler_secret_file
  moved       variables that the pods do not have: those above, and the common settings that only other services reload
  unknown     settings that no program has
  name        of the ConfigMap

The name is fixed, unless a reloadable option becomes a variable. That replaces the pods anyway,
and the old ones must not reload a file without this option, because they would use its default.
*/}}
{{- define "skein.placement" -}}
{{- $root := first . }}{{ $name := last . }}
{{- $programs := $root.Files.Get "files/options.yaml" | fromYaml }}{{ $own := get $programs $name }}
{{- $reloads := include "skein.reloads" . }}{{ $variables := include "skein.variables" . }}
{{- $charts := list }}{{ range include (printf "skein.%s.env" $name) $root | fromYamlArray }}{{ $charts = append $charts .name }}{{ end }}
{{- $env := list }}{{ range (index $root.Values $name).env }}{{ $env = append $env .name }}{{ end }}
{{- $given := include "skein.settings" . | fromJson }}
{{- $file := dict "watch_config" true }}{{ $references := dict }}{{ $unknown := dict }}{{ $moved := list }}
{{- range $option, $value := $given }}
  {{- $key := replace "-" "_" $option }}{{ $variable := print "SKEIN_" $key | upper }}
  {{- $known := eq $key "config" }}{{ $reloadable := false }}
  {{- range $programs }}{{ $known = or $known (hasKey . $key) }}{{ $reloadable = or $reloadable (get . $key) }}{{ end }}
  {{- if or (has $variable $env) (has $variable $charts) (contains (printf "$(%s)" $variable) $variables) }}{{/* It must stay a variable. */}}
  {{- else if not $known }}
    {{- if toString $value }}{{ $_ := set $unknown $key $value }}{{ end }}
  {{- else if not (hasKey $own $key) }}
    {{- /* One that was meant for this very service stays a variable, so that skein doctor can report the mistake. */}}
    {{- $meant := (index $root.Values $name).settings | default dict }}
    {{- /* An upgrade changes fleet_auth in steps, which must not replace the edges each time. */}}
    {{- $changesAlone := or $reloadable (eq $key "fleet_auth") }}
    {{- if and $changesAlone (not (hasKey $meant $key)) (not (hasKey $meant $option)) }}{{ $moved = append $moved $variable }}{{ end }}
  {{- else if not (and $reloads (get $own $key)) }}
  {{- else if kindIs "map" $value }}
    {{- $secret := $value.secretKeyRef | default dict }}
    {{- $unused := not (or (get $given (print $option "-file")) (has (print $variable "_FILE") $env)) }}
    {{- if and $secret (not $secret.optional) (get $own (print $key "_file")) $unused }}
      {{- $_ := set $references $key (dict "secret" (dict "name" $secret.name "items" (list (dict "key" $secret.key "path" $key)))) }}
      {{- $_ := set $file (print $key "_file") (print "/etc/skein/values/" $key) }}
      {{- $moved = append $moved $variable }}
    {{- end }}
  {{- else if not (contains "$(" (toJson $value)) }}{{/* Only Kubernetes can replace $(VARIABLE). */}}
    {{- if toString $value }}{{ $_ := set $file $key $value }}{{ end }}
    {{- $moved = append $moved $variable }}
  {{- end }}
{{- end }}
{{- $pinned := list }}
{{- range $key, $reloadable := $own }}
  {{- $variable := print "SKEIN_" $key | upper }}
  {{- if and $reloadable (or (has $variable $env) (hasKey $given (replace "_" "-" $key))) (not (has $variable (concat $moved $charts))) }}{{ $pinned = append $pinned $key }}{{ end }}
{{- end }}
{{- $configMap := printf "skein-%s-settings" (include "skein.groupName" .) }}
{{- with $pinned }}{{ $configMap = print $configMap "-" (toJson . | sha256sum | trunc 8) }}{{ end }}
{{- dict "name" $configMap "file" $file "references" $references "moved" $moved "unknown" $unknown | toJson }}
{{- end }}

{{/* The data of a ConfigMap with the settings in the argument. They mean the same as in variables.
Without the end marker, a process would take a file that has lost a rule for an incomplete one. */}}
{{- define "skein.file" -}}
skein.yaml: |
  {{- range $key, $value := . }}
    {{- $entry := dict $key $value | toYaml }}
    {{- if kindIs "string" $value }}{{/* A variable can contain a list of mappings as text, but a file cannot. */}}
      {{- if or (eq (trim $value) "[]") (fromYamlArray $value | first | kindIs "map") }}{{ $entry = print $key ":" (trimSuffix "\n" $value | nindent 2) }}{{ end }}
    {{- end }}
    {{- replace "$$" "$" $entry | nindent 2 }}
  {{- end }}
  ...
{{- end }}

{{- define "skein.configMap" -}}
{{- if include "skein.reloads" . }}{{ $placement := include "skein.placement" . | fromJson }}
---
# The options that the pods reload without a restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $placement.name }}
  labels: {{ include "skein.labels" (last .) }}
data:
  {{- include "skein.file" $placement.file | nindent 2 }}
{{- end }}
{{- end }}

{{/* The annotations of a pod. Of some lists, such as mounts, only some keys are reloadable. A checksum of the others replaces the pod. */}}
{{- define "skein.annotations" -}}
{{- $own := get ((first .).Files.Get "files/options.yaml" | fromYaml) (last .) }}{{ $fixed := list }}
{{- range $key, $rows := (include "skein.placement" . | fromJson).file }}
  {{- $reloadable := get $own $key }}
  {{- if kindIs "slice" $reloadable }}
    {{- if kindIs "string" $rows }}{{ $rows = fromYamlArray $rows }}{{ end }}
    {{- range $row := $rows }}
      {{- range $reloadable }}{{ if kindIs "map" $row }}{{ $row = omit $row . (replace "_" "-" .) }}{{ end }}{{ end }}
      {{- $fixed = append $fixed $row }}
    {{- end }}
  {{- end }}
{{- end }}
{{- with $fixed }}annotations: {skein-mesh.io/checksum: {{ toJson . | sha256sum | quote }}}{{ end }}
{{- end }}

{{/* The mounts of the settings. Kubernetes would not update a mount with a subPath. */}}
{{- define "skein.settingsMounts" -}}
{{- if include "skein.reloads" . }}
- {name: skein-settings, mountPath: /etc/skein/settings, readOnly: true}
{{- if (include "skein.placement" . | fromJson).references }}
- {name: skein-values, mountPath: /etc/skein/values, readOnly: true}
{{- end }}
{{- end }}
{{- end }}

{{- define "skein.settingsVolumes" -}}
{{- if include "skein.reloads" . }}{{ $placement := include "skein.placement" . | fromJson }}
- {name: skein-settings, configMap: {name: {{ $placement.name }}}}
{{- with $placement.references }}
- name: skein-values
  projected:
    sources:
      {{- range . }}{{/* in the order of the keys */}}
      - {{ toJson . }}
      {{- end }}
{{- end }}
{{- end }}
{{- end }}
