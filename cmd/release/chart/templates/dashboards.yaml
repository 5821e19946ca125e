{{- with .Values.metrics.dashboards }}
{{- if .enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "drossel.name" $ }}-dashboards
  labels:
    {{- toYaml (merge (include "drossel.labels" $ | fromYaml) (.labels | default (dict "grafana_dashboard" "1"))) | nindent 4 }}
data:
  {{- range $path, $_ := $.Files.Glob "monitoring/dashboards/*.json" }}
  drossel-{{ base $path }}: {{ $.Files.Get $path | toJson }}
  {{- else }}
  {{- fail "monitoring/dashboards is missing: use the chart's archive, or a checkout with symbolic links" }}
  {{- end }}
{{- end }}
{{- end }}
