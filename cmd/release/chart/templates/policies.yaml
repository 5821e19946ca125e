{{- with .Values.policies }}
{{- if and (kindIs "map" .) (regexMatch `[:,\[]\d{17,}[,\]}]|\de\+\d+[,\]}]` (toJson .)) }}
{{- fail "policies: Helm has rounded a long number, which would then match nothing. Quote it, or write the policies as text: policies: |" }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "drossel.name" $ }}-policies
  labels:
    {{- include "drossel.labels" $ | nindent 4 }}
data:
  policies.yaml: {{ include "drossel.policyText" $ | toJson }}
{{- end }}
