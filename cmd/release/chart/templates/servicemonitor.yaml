{{- with .Values.metrics.serviceMonitor }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "drossel.name" $ }}
  labels:
    {{- toYaml (merge (include "drossel.labels" $ | fromYaml) .labels) | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "drossel.selector" $ | nindent 6 }}
  endpoints:
    - port: http # only the client Service has this port
      path: /metrics
      interval: {{ .interval }}
      {{- if $.Values.tls.existingSecret }}
      scheme: https
      {{- end }}
      {{- with .tlsConfig }}
      tlsConfig:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if .tokenSecret.name }}
      authorization:
        credentials:
          {{- toYaml .tokenSecret | nindent 10 }}
      {{- end }}
{{- end }}
{{- end }}
