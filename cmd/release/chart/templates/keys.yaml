{{- /*
helm rollback restores the manifest of an earlier revision, so keys in it would bring a replaced token back.
A hook creates the Secret instead, and Helm leaves it alone afterwards.
*/}}
{{- $v := .Values }}
{{- $name := include "drossel.keys" . }}
{{- $stored := lookup "v1" "Secret" .Release.Namespace $name }}
{{- $kept := $stored.data | default dict }}
{{- $disk := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" (include "drossel.name" .)) }}
{{- if and $disk (include "drossel.hasDisk" .) (not $kept.secret) (not $v.clusterSecret.existingSecret) }}
{{- fail (printf "the Secret %s is missing, and a new one cannot read the existing disks. Restore it from your backup or from the first revision (helm get all), set clusterSecret.existingSecret, or delete the disks" $name) }}
{{- end }}
{{- $isUsed := not (and $v.clusterSecret.existingSecret $v.adminToken.existingSecret) }}
{{- $token := get $kept "admin-token" | b64dec }}
{{- $prefix := "drossel_" }}
{{- $hook := "" }}
{{- if or (not (or $v.clusterSecret.existingSecret $kept.secret)) (not (or $v.adminToken.existingSecret $token)) }}
{{- $hook = "pre-install,pre-upgrade" }}
{{- end }}

{{- /* After a move to another token, a rollback would mount the former one again. Replace it once the upgrade has succeeded. */}}
{{- with $v.adminToken.existingSecret }}
{{- $prefix = "drossel_unused_" }}
{{- if and $token (not $hook) (ne . $name) (not (hasPrefix $prefix $token)) }}
{{- $own := dig "data" $v.adminToken.key "" (lookup "v1" "Secret" $.Release.Namespace .) | b64dec | trim }}
{{- if and $own (ne $own (trim $token)) }}
{{- $hook = "post-upgrade" }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Without the API, as in Argo CD, a hook would replace the keys at each sync, even where their changes are ignored. */}}
{{- $isOffline := and $isUsed (not $stored) (not (lookup "v1" "Secret" .Release.Namespace "")) }}
{{- /* Earlier charts had the Secret in their manifest. Helm before 4.2 cannot roll back to such a revision from one without it. */}}
{{- $annotations := dig "metadata" "annotations" dict $stored }}
{{- $wasInManifest := and (hasKey $annotations "meta.helm.sh/release-name") (not (hasKey $annotations "helm.sh/hook")) }}
{{- $isOldHelm := semverCompare "<4.2.0-0" .Capabilities.HelmVersion.Version }}
{{- $isInManifest := or $isOffline (and $isUsed $wasInManifest $isOldHelm .Release.IsUpgrade) }}
{{- if or $hook $isInManifest }}
{{- if and (eq $hook "post-upgrade") (not $isInManifest) }}
{{- $token = "" }}
{{- end }}
{{- $generated := dict "secret" (randAlphaNum 43 | b64enc) }}
{{- $data := merge (dict "admin-token" ($token | default (print $prefix (randAlphaNum 43)) | b64enc)) $kept $generated }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "drossel.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep # like the disks, whose data is useless without it
    {{- if not $isInManifest }}
    helm.sh/hook: {{ $hook }}
    {{- end }}
type: Opaque
data:
  {{- toYaml $data | nindent 2 }}
{{- end }}
