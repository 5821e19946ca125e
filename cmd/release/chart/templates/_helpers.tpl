{{/* The name of all objects. A label has at most 63 characters, and Kubernetes adds 11 to a StatefulSet's name. */}}
{{- define "drossel.name" -}}
{{- $chart := .Values.nameOverride | default .Chart.Name }}
{{- $name := contains $chart .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $chart) }}
{{- .Values.fullnameOverride | default $name | trunc 52 | trimSuffix "-" }}
{{- end }}

{{/* The labels that select this release's pods. They are immutable. */}}
{{- define "drossel.selector" -}}
app.kubernetes.io/name: {{ .Values.nameOverride | default .Chart.Name | trunc 63 | trimSuffix "-" }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "drossel.labels" -}}
{{- $own := dict "helm.sh/chart" (printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63) "app.kubernetes.io/version" .Chart.AppVersion "app.kubernetes.io/managed-by" .Release.Service }}
{{- toYaml (merge (include "drossel.selector" . | fromYaml) $own .Values.labels) }}
{{- end }}

{{- define "drossel.keys" -}}
{{ include "drossel.name" . }}-keys
{{- end }}

{{- define "drossel.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (.Values.serviceAccount.create | ternary (include "drossel.name" .) "default") }}
{{- end }}

{{/* The ConfigMap with the policies, or nothing. */}}
{{- define "drossel.policies" -}}
{{ .Values.policiesFrom.configMap | default (.Values.policies | empty | ternary "" (printf "%s-policies" (include "drossel.name" .))) }}
{{- end }}

{{- define "drossel.policyText" -}}
{{ kindIs "string" .Values.policies | ternary .Values.policies (toYaml .Values.policies) }}
{{- end }}

{{- define "drossel.image" -}}
{{- with .Values.image }}
{{- .digest | empty | ternary (printf "%s:%s" .repository (.tag | default $.Chart.AppVersion)) (printf "%s@%s" .repository .digest) }}
{{- end }}
{{- end }}

{{/*
The resources, with defaults for memory that never contradict the given values. Without tableBytes the
node sizes its table by the limit, so there must be one. With it, the request has room for a full table.
*/}}
{{- define "drossel.resources" -}}
{{- $r := deepCopy (.Values.resources | default dict) }}
{{- $default := "1Gi" }}
{{- with .Values.tableBytes }}
{{- $default = printf "%dMi" (add1 (div (mul (add (mul 4 (div (int64 .) 1048576)) 64) 10) 9)) }}
{{- end }}
{{- $memory := ($r.requests).memory | default ($r.limits).memory | default $default }}
{{- $_ := set $r "requests" (merge ($r.requests | default dict) (dict "memory" $memory)) }}
{{- if not .Values.tableBytes }}
{{- $_ := set $r "limits" (merge ($r.limits | default dict) (dict "memory" $memory)) }}
{{- end }}
{{- toYaml $r }}
{{- end }}

{{- define "drossel.hasDisk" -}}
{{ and .Values.persistence.enabled (eq .Values.kind "StatefulSet") | ternary "yes" "" }}
{{- end }}

{{/* The spec of the claim for a node's disk. */}}
{{- define "drossel.claim" -}}
accessModes:
  {{- toYaml .Values.persistence.accessModes | nindent 2 }}
{{- with .Values.persistence.storageClass }}
storageClassName: {{ . | quote }}
{{- end }}
resources:
  requests:
    storage: {{ .Values.persistence.size | quote }}
{{- end }}

{{/* The values of the LLM proxy, or nothing if it is off. With --reuse-values from an older chart they are missing. */}}
{{- define "drossel.llmProxy" -}}
{{- if (.Values.llmProxy).upstreams }}{{ toYaml .Values.llmProxy }}{{ end }}
{{- end }}

{{/* Checks that the schema cannot express with a clear message. */}}
{{- define "drossel.check" -}}
{{- $v := .Values }}
{{- if and $v.autoscaling.enabled (eq $v.kind "DaemonSet") }}
{{- fail "autoscaling.enabled: a DaemonSet has one node on each machine. Use the kind StatefulSet or Deployment" }}
{{- end }}
{{- if and $v.autoscaling.enabled (gt (int $v.autoscaling.minReplicas) (int $v.autoscaling.maxReplicas)) }}
{{- fail "autoscaling: minReplicas is more than maxReplicas" }}
{{- end }}
{{- if and $v.policies $v.policiesFrom.configMap }}
{{- fail "policies and policiesFrom.configMap are both set: want one of them" }}
{{- end }}
{{- if not (has "read" $v.noTokenFor) }}
{{- if $v.metrics.annotations }}
{{- fail "metrics.annotations: such a scrape has no token, and metrics need one. Set noTokenFor to [read], which lets anybody who can reach the port see metrics, members and policies, or use metrics.serviceMonitor" }}
{{- end }}
{{- if and $v.metrics.serviceMonitor.enabled (not $v.metrics.serviceMonitor.tokenSecret.name) }}
{{- fail "metrics.serviceMonitor: metrics need a token. Name a Secret with one in metrics.serviceMonitor.tokenSecret.name; the Kubernetes guide shows how to create it" }}
{{- end }}
{{- end }}
{{- end }}
