{{- /*
helm rollback restores the manifest of an earlier revision, so keys in it would bring a replaced token back.
A hook creates the Secret instead, and Helm leaves it alone afterwards.

With --no-hooks, which a template cannot detect, the pods read new keys from a fallback Secret in the manifest.
A rollback restores the fallback. That changes the pods' keys only if the hook's Secret is missing, because it takes precedence.
*/}}
{{- $v := .Values }}
{{- $name := include "drossel.keys" . }}
{{- $stored := lookup "v1" "Secret" .Release.Namespace $name }}
{{- $fallback := (lookup "v1" "Secret" .Release.Namespace (printf "%s-fallback" $name)).data | default dict }}
{{- $kept := $stored.data | default dict }}
{{- $isIncomplete := or (not (or $v.clusterSecret.existingSecret $kept.secret)) (not (or $v.adminToken.existingSecret (get $kept "admin-token"))) }}
{{- if and $fallback (not $stored) }}
{{- $kept = $fallback }}
{{- $isIncomplete = true }}
{{- end }}
{{- $kept = merge $kept (pick $fallback "secret") }}
{{- $disk := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" (include "drossel.name" .)) }}
{{- if and $disk (include "drossel.hasDisk" .) (not $kept.secret) (not $v.clusterSecret.existingSecret) }}
{{- fail (printf "the Secret %s is missing, and a new one cannot read the existing disks. Restore it from your backup or from the first revision (helm get all), set clusterSecret.existingSecret, or delete the disks" $name) }}
{{- end }}
{{- $isInManifest := include "drossel.keysInManifest" . }}
{{- $token := get $kept "admin-token" | b64dec }}
{{- $prefix := $v.adminToken.existingSecret | empty | ternary "drossel_" "drossel_unused_" }}
{{- $writes := or $isInManifest $isIncomplete }}
{{- $hook := "pre-install,pre-upgrade" }}

{{- /* After a move to another token, a rollback would mount the former one again, so replace it. */}}
{{- $ownName := $v.adminToken.existingSecret }}
{{- if and $token $ownName (ne $ownName $name) (not $isInManifest) }}
{{- $own := dig "data" $v.adminToken.key "" (lookup "v1" "Secret" .Release.Namespace $ownName) | b64dec | trim }}
{{- $isMounted := eq (include "drossel.mountedTokenSecret" .) $name }}
{{- if and (ne $own (trim $token)) (or $isMounted (not (hasPrefix $prefix $token))) }}
{{- /* The name of a missing Secret may be mistyped, so keep the working token until the upgrade has succeeded. */}}
{{- if not (or $own $writes) }}
{{- $hook = "post-install,post-upgrade" }}
{{- end }}
{{- $token = "" }}
{{- $writes = true }}
{{- end }}
{{- end }}

{{- $generated := dict "secret" (randAlphaNum 43 | b64enc) }}
{{- $data := merge (dict "admin-token" ($token | default (print $prefix (randAlphaNum 43)) | b64enc)) $kept $generated }}
{{- if $writes }}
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
    helm.sh/hook-weight: "10" # after the policies have been validated
    {{- end }}
type: Opaque
data:
  {{- toYaml $data | nindent 2 }}
{{- end }}

{{- /* Later revisions have an empty fallback: Helm before 4.2 cannot roll back to a kept object that the current revision omits. */}}
{{- if and (or $stored $isIncomplete) (not $isInManifest) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-fallback
  labels:
    {{- include "drossel.labels" . | nindent 4 }}
{{- if $isIncomplete }}
  annotations:
    helm.sh/resource-policy: keep
data:
  secret: {{ $data.secret | quote }}
  {{- /* Not the hook's new token, which may have leaked by the time a rollback restores this one. */}}
  admin-token: {{ get $fallback "admin-token" | default (print $prefix (randAlphaNum 43) | b64enc) | quote }}
{{- end }}

{{- /* If hooks run, delete the fallback. Otherwise its keys would return after an operator has deleted the hook's Secret. */}}
{{- if or $isIncomplete $fallback }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-fallback
  labels:
    {{- include "drossel.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
{{- end }}
