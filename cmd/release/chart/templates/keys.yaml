{{- /*
helm rollback restores the manifest of an earlier revision, so a Secret that the user has created stays out of it.
Generated keys have to be in it: a hook would not create them with --no-hooks, which a template cannot detect.
*/}}
{{- $v := .Values }}
{{- $name := include "drossel.keys" . }}
{{- /* Look up only what is needed: the deployer's role may not cover it. */}}
{{- $kept := dict }}
{{- if not (and $v.clusterSecret.existingSecret $v.adminToken.existingSecret) }}
{{- $kept = (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- end }}
{{- if and .Release.IsUpgrade (include "drossel.hasDisk" .) (not $kept.secret) (not $v.clusterSecret.existingSecret) }}
{{- if lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" (include "drossel.name" .)) }}
{{- fail (printf "the Secret %s is missing, and a new one cannot read the existing disks. Restore it from your backup (generated keys are also in helm get manifest), set clusterSecret.existingSecret, or delete the disks" $name) }}
{{- end }}
{{- end }}
{{- if include "drossel.keysInManifest" . }}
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
{{- else }}
{{- include "drossel.checkTokenSwitch" . }}
{{- range $key, $source := dict "secret" $v.clusterSecret "admin-token" $v.adminToken }}
{{- if not (or $source.existingSecret (get $kept $key)) }}
{{- fail (printf "the Secret %s has no %s, so no pod could start. Add that key, with a value from openssl rand -hex 32" $name $key) }}
{{- end }}
{{- end }}
{{- end }}
