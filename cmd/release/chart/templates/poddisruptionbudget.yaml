{{- if and .Values.podDisruptionBudget.enabled (ne .Values.kind "DaemonSet") }}{{/* a DaemonSet's pods are not evicted */}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "drossel.name" . }}
  labels:
    {{- include "drossel.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  unhealthyPodEvictionPolicy: {{ .Values.podDisruptionBudget.unhealthyPodEvictionPolicy | default "AlwaysAllow" }}
  selector:
    matchLabels:
      {{- include "drossel.selector" . | nindent 6 }}
{{- end }}
