{{- $services := list (list $ "router") (list $ "presence") }}
{{- $groups := dict }}{{ include "skein.groups" (list $ $groups) }}
{{- range $groups }}{{ $services = append $services (list . "edge") }}{{ end }}
{{- range $service := $services }}
{{- $name := include "skein.groupName" $service }}
{{- if and (include "skein.reloads" $service) (dig "check" true ($.Values.reload | default dict)) }}
{{- $placement := include "skein.placement" $service | fromJson }}
---
# The new settings of skein-{{ $name }}, with those that no program has, so that a misspelled name fails the check.
apiVersion: v1
kind: ConfigMap
metadata:
  name: skein-check-{{ $name }}
  labels: {{ include "skein.labels" "check" }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
data:
  {{- include "skein.file" (merge $placement.file $placement.unknown) | nindent 2 }}
---
# Fails an upgrade with invalid settings before it changes anything. Running pods would only reject them.
apiVersion: batch/v1
kind: Job
metadata:
  name: skein-check-{{ $name }}
  labels: {{ include "skein.labels" "check" }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240   # for a pod that cannot start; Helm waits for 5 minutes
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      # The proxy of a service mesh would keep the Job running.
      labels: {app.kubernetes.io/name: skein-check, app.kubernetes.io/part-of: skein, sidecar.istio.io/inject: "false"}
      annotations: {linkerd.io/inject: disabled}
    spec:
      {{- /* The upgrade itself may create the account and the certificates. */}}
      {{- $pod := omit (include "skein.pod" $service | fromYaml) "topologySpreadConstraints" "readinessGates" }}
      {{- if eq $pod.serviceAccountName (print "skein-" (last $service)) }}{{ $pod = omit $pod "serviceAccountName" }}{{ end }}
      {{- range $pod.volumes }}
        {{- if eq .name "skein-settings" }}{{ $_ := set .configMap "name" (print "skein-check-" $name) }}{{ end }}
        {{- if and (eq .name "tls") .secret }}{{ $_ := set .secret "optional" true }}{{ end }}
      {{- end }}
      {{- $_ := set $pod "automountServiceAccountToken" false }}{{ $_ := set $pod "restartPolicy" "Never" }}
      {{- toYaml $pod | nindent 6 }}
      containers:
        - name: check
          image: {{ include "skein.image" $service }}
          args: [check]
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            requests: {cpu: 100m, memory: 64Mi}
            limits: {cpu: 1, memory: 256Mi}
          {{- include "skein.process" $service | nindent 10 }}
{{- end }}
{{- end }}
