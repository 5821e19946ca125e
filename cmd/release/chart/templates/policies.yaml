{{- with .Values.policies }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "drossel.name" $ }}-policies
  labels:
    {{- include "drossel.labels" $ | nindent 4 }}
data:
  policies.yaml: {{ include "drossel.policyText" $ | toJson }}
{{- end }}
