{{- $v := .Values }}
{{- if not (and $v.clusterSecret.existingSecret $v.adminToken.existingSecret) }}
{{- $name := include "drossel.keys" . }}
{{- $kept := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- $disk := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" (include "drossel.name" .)) }}
{{- if and $disk (include "drossel.hasDisk" .) (not $kept.secret) (not $v.clusterSecret.existingSecret) }}
{{- fail (printf "the Secret %s is missing, and a new one cannot read the existing disks. Restore it from your backup or from helm get manifest, set clusterSecret.existingSecret, or delete the disks" $name) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "drossel.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep # like the disks, whose data is useless without it
type: Opaque
data:
  secret: {{ get $kept "secret" | default (randAlphaNum 43 | b64enc) | quote }}
  admin-token: {{ get $kept "admin-token" | default (randAlphaNum 43 | printf "drossel_%s" | b64enc) | quote }}
{{- end }}
