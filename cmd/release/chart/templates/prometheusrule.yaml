{{- with .Values.metrics.prometheusRule }}
{{- if .enabled }}
{{- $rules := $.Files.Get "monitoring/alerts.yaml" | fromYaml }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "drossel.name" $ }}
  labels:
    {{- toYaml (merge (include "drossel.labels" $ | fromYaml) (.labels | default dict)) | nindent 4 }}
spec:
  groups:
    {{- required "monitoring/alerts.yaml is missing: use the chart's archive, or a checkout with symbolic links" $rules.groups | toYaml | nindent 4 }}
{{- end }}
{{- end }}
