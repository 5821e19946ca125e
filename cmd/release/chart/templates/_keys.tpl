{{/* Where the pods read the admin token: SECRET/KEY, or "default" if the values name no Secret. */}}
{{- define "drossel.tokenSource" -}}
{{- with .Values.adminToken }}{{ .existingSecret | empty | ternary "default" (print .existingSecret "/" .key) }}{{ end }}
{{- end }}

{{/* The tokenSource of the running revision. It is "manifest" if that may contain the keys, and empty if none runs. */}}
{{- define "drossel.runningTokenSource" -}}
{{- with lookup "v1" "Service" .Release.Namespace (printf "%s-nodes" (include "drossel.name" .)) }}
{{- dig "metadata" "annotations" "drossel.dev/token-source" "manifest" . }}
{{- end }}
{{- end }}

{{/* The token at a tokenSource, or nothing. The argument is a list of the root context and the source. */}}
{{- define "drossel.tokenAt" -}}
{{- $root := first . }}
{{- $path := eq (last .) "default" | ternary (list (include "drossel.keys" $root) "admin-token") (splitList "/" (last .)) }}
{{- lookup "v1" "Secret" $root.Release.Namespace (first $path) | dig "data" (last $path) "" | b64dec | trim }}
{{- end }}

{{/* Not empty if the chart manages the Secret with the keys, and so each revision contains them. */}}
{{- define "drossel.keysInManifest" -}}
{{- if not (and .Values.clusterSecret.existingSecret .Values.adminToken.existingSecret) }}
{{- $stored := lookup "v1" "Secret" .Release.Namespace (include "drossel.keys" .) }}
{{- $annotations := dig "metadata" "annotations" dict $stored }}
{{- /* A managed Secret that was replaced by hand has no annotations, so ask the running revision too. */}}
{{- $wasManaged := or (get $annotations "meta.helm.sh/release-name") (eq (include "drossel.runningTokenSource" .) "manifest") }}
{{- /* Without the resource policy, Helm deletes a Secret that leaves the manifest. */}}
{{- $isTakenOut := and (eq (get $annotations "drossel.dev/unmanaged") "true") (eq (get $annotations "helm.sh/resource-policy") "keep") }}
{{- if or (not $stored) (and $wasManaged (not $isTakenOut)) }}true{{ end }}
{{- end }}
{{- end }}

{{/* A switch from or to the user's default Secret must keep the token. Otherwise it, or its rollback, may restore a leaked one. */}}
{{- define "drossel.checkTokenSwitch" -}}
{{- $from := include "drossel.runningTokenSource" . }}
{{- $to := include "drossel.tokenSource" . }}
{{- if and (has "default" (list $from $to)) (not (has $from (list "" "manifest"))) }}
{{- $current := include "drossel.tokenAt" (list . $from) }}
{{- if and $current (ne $current (include "drossel.tokenAt" (list . $to))) }}
{{- fail (printf "adminToken.existingSecret has changed, and %s and %s do not have the same admin token, so a replaced one could become valid again. Keep the former value, or put the new token into both" (include "drossel.keys" .) (eq $from "default" | ternary $to $from)) }}
{{- end }}
{{- end }}
{{- end }}
