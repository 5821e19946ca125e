{{- $v := .Values }}
{{- $name := include "drossel.name" . }}
{{- /* Helm would delete the former workload without waiting for the new pods. */}}
{{- if and .Release.IsUpgrade (not (lookup "apps/v1" $v.kind .Release.Namespace $name)) }}
{{- range $kind := without (list "StatefulSet" "Deployment" "DaemonSet") $v.kind }}
{{- if eq (dig "metadata" "labels" "app.kubernetes.io/instance" "" (lookup "apps/v1" $kind $.Release.Namespace $name)) $.Release.Name }}
{{- fail (printf "kind: this upgrade would replace the %s %s with a %s, and lose its state. Repeat --set kind=%s. To change the kind, take a backup, uninstall, and restore it" $kind $name $v.kind $kind) }}
{{- end }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: {{ $v.kind }}
metadata:
  name: {{ $name }}
  labels:
    {{- include "drossel.labels" . | nindent 4 }}
  {{- with $v.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "drossel.selector" . | nindent 6 }}
  {{- if eq $v.kind "DaemonSet" }}
  {{- else if or $v.autoscaling.enabled (kindIs "invalid" $v.replicas) }}
  {{- with lookup "apps/v1" $v.kind .Release.Namespace (include "drossel.name" .) }}
  replicas: {{ int .spec.replicas }} # the current number: if an upgrade drops this field, Kubernetes resets it to 1
  {{- end }}
  {{- else }}
  replicas: {{ int $v.replicas }}
  {{- end }}
  {{- if eq $v.kind "Deployment" }}
  minReadySeconds: 5 # an old pod hands off before the next one is replaced
  strategy:
    {{- $v.updateStrategy | default (dict "type" "RollingUpdate" "rollingUpdate" (dict "maxSurge" 1 "maxUnavailable" 0)) | toYaml | nindent 4 }}
  {{- else if $v.updateStrategy }}
  updateStrategy:
    {{- toYaml $v.updateStrategy | nindent 4 }}
  {{- end }}
  {{- if eq $v.kind "StatefulSet" }}
  serviceName: {{ include "drossel.name" . }}-nodes
  podManagementPolicy: Parallel # after all pods were lost, none is ready until a quorum is back
  {{- if include "drossel.hasDisk" . }}
  {{- with $v.persistence.retentionPolicy }}
  persistentVolumeClaimRetentionPolicy:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels: # without the version, because they are immutable
          {{- include "drossel.selector" . | nindent 10 }}
      spec:
        {{- include "drossel.claim" . | nindent 8 }}
  {{- end }}
  {{- end }}
  template:
    {{- include "drossel.pod" . | nindent 4 }}
