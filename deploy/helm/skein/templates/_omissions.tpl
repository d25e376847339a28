{{/*
The programs exit if their settings leave out a decision about access. A first installation has no Job that checks
them, so these templates find the omissions that the values show. Each prints one line for each omission.

The chart cannot read a file of the user, a reference or a variable, and leaves them to the programs.
*/}}

{{/* Fails with all omissions of the fleet. The arguments are those of skein.groups. */}}
{{- define "skein.checkOmissions" -}}
{{- $services := list }}
{{- range last . }}{{ $services = append $services (list . "edge") }}{{ end }}
{{- $services = append $services (list (first .) "router") }}
{{- $services = append $services (list (first .) "presence") }}

{{- $lines := list }}{{ $owners := dict }}
{{- range $service := $services }}
  {{- $options := include "skein.stated" $service | fromJson }}
  {{- $kind := eq (last $service) "edge" | ternary "edge" "member" }}
  {{- $found := include (printf "skein.%s.omissions" $kind) $options }}
  {{- if ne (last $service) "presence" }}{{ $found = print $found (include "skein.common.omissions" $options) }}{{ end }}
  {{- range splitList "\n" $found | compact | uniq }}
    {{- $lines = append $lines . }}
    {{- $_ := set $owners . (append (get $owners . | default list) (include "skein.groupName" $service)) }}
  {{- end }}
{{- end }}

{{- if $lines }}
  {{- $text := "the pods could not start, because the values do not say who has access. Change their settings:" }}
  {{- range uniq $lines }}{{ $text = printf "%s\n- %s: %s" $text (get $owners . | join ", ") . }}{{ end }}
  {{- fail $text }}
{{- end }}
{{- end }}

{{/* The options that a service gets, as JSON with the names of their variables. An unknown value is "?". */}}
{{- define "skein.stated" -}}
{{- $options := dict }}
{{- $shared := lookup "v1" "ConfigMap" (first .).Release.Namespace "skein-cluster" }}{{/* pods read all its keys */}}
{{- range $name, $_ := $shared.data }}{{ $_ := set $options $name "?" }}{{ end }}
{{- range include "skein.variables" . | fromYamlArray }}
  {{- $value := kindIs "invalid" .value | ternary "" (toString .value) | trim }}
  {{- if or .valueFrom (contains "$(" $value) }}{{ $value = "?" }}{{ end }}
  {{- if $value }}{{ $_ := set $options .name $value }}{{ end }}
{{- end }}
{{- toJson $options }}
{{- end }}

{{/* The argument of the remaining templates is the result of skein.stated. */}}
{{- define "skein.edge.omissions" -}}
{{- if not .SKEIN_CONFIG }}
  {{- if not .SKEIN_NAMESPACES }}
namespaces is missing. To close it, add the topics of your application, such as `settings: {namespaces:
    {{- ` [{topics: "user:{sub}", push: deny}]}` }}`. If every client may read and write all topics, add `settings:
    {{- ` {namespaces: [{topics: "*", join: open, push: relay}, {topics: "presence:*", join: open, push: relay,` }}
    {{- ` presence: {key: params.user_id, meta: ["meta.*", online_at]}}]}` }}`
  {{- end }}

  {{- $hasSecrets := ne (.SKEIN_TOKEN_SECRETS | default "[]") "[]" }}
  {{- $hasKeys := or $hasSecrets .SKEIN_TOKEN_JWKS (ne (.SKEIN_TOKEN_KEYS | default "[]") "[]") }}
  {{- if and (or $hasKeys .SKEIN_CONNECT_HANDLER) (not .SKEIN_CONNECT) (not (include "skein.mountsConnect" .)) }}
connect is missing. To close it, add `connect: {{ empty .SKEIN_CONNECT_HANDLER | ternary "token" "handler" }}`.
    {{- " If guests may connect without a login, add `connect: open`" }}
  {{- end }}

  {{- if and .SKEIN_TOKEN_JWKS (eq (.SKEIN_TOKEN_AUDIENCE | default "[]") "[]") }}
token_audience is missing. To close it, add `token_audience: AUDIENCE`, with the claim aud of your tokens.
    {{- " If tokens for other applications are valid here too, add `token_audience: \"*\"`" }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Any text if no mount is known to inherit connect. /socket does, unless the list has a mount in its place. */}}
{{- define "skein.mountsConnect" -}}
{{- $mounts := .SKEIN_MOUNTS | default "[]" }}{{ $replaced := eq $mounts "?" }}{{ $inherits := false }}
{{- range fromYamlArray $mounts }}
  {{- if not (kindIs "map" .) }}
  {{- else if not .connect }}{{ $inherits = true }}
  {{- else if eq (toString .path) "/socket" }}{{ $replaced = true }}
  {{- end }}
{{- end }}
{{- if and $replaced (not $inherits) }}true{{ end }}
{{- end }}

{{- define "skein.member.omissions" -}}
{{- if not (or .SKEIN_TLS_CERT .SKEIN_CONFIG) }}
  {{- if not .SKEIN_FLEET_AUTH }}
fleet_auth is missing, which a fleet without TLS needs. To close it, add `settings: {fleet_auth: required}`.
    {{- " A running fleet first needs an upgrade with `optional`, which leaves it open to every pod that reaches it" }}
  {{- end }}

  {{- if not .SKEIN_API_KEYS }}
api_keys is missing, which a fleet without TLS needs. To close it, add
    {{- " `api_keys: [{name: app, sha256: HASH, scopes: [publish]}]`, as `skein keys api app --scopes publish`" }}
    {{- " prints it. If every pod that reaches the fleet may read and publish all messages, add `api_keys: []`" }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "skein.common.omissions" -}}
{{- $coversSupabase := false }}
{{- range $namespace := .SKEIN_NAMESPACES | default "[]" | fromYamlArray }}
  {{- if not (kindIs "map" $namespace) }}{{/* It is the error of a text that is no list. */}}
    {{- $coversSupabase = true }}
    {{- continue }}
  {{- end }}

  {{- range kindIs "slice" $namespace.topics | ternary $namespace.topics (list $namespace.topics) | toStrings }}
    {{- if not (or $namespace.join (contains "{" .)) }}
namespace {{ quote . }}: join is missing. To close it, add `join: token` or `join: handler`.
      {{- " If every client that can connect may read these topics, add `join: open`" }}
    {{- end }}
    {{- if not $namespace.push }}
namespace {{ quote . }}: push is missing. To close it, add `push: deny` or `push: handler`.
      {{- " If every client that can join may broadcast to these topics, add `push: relay`" }}
    {{- end }}

    {{- $wider := and (hasSuffix "*" .) (hasPrefix (trimSuffix "*" .) "realtime:") }}
    {{- if or $wider (hasPrefix "realtime:" .) $namespace.dialect }}{{ $coversSupabase = true }}{{ end }}
  {{- end }}
{{- end }}

{{- $supabase := has (.SKEIN_SUPABASE | default "" | lower) (list "true" "t" "1" "yes" "y" "on") }}
{{- if and $supabase .SKEIN_NAMESPACES (not $coversSupabase) }}
supabase has no namespace. To close it, add `{topics: "realtime:*", join: token, push: deny}` to namespaces.
  {{- " If every client may read and write all public channels, add" }}
  {{- " `{topics: \"realtime:*\", join: open, push: relay}`" }}
{{- end }}
{{- end }}
