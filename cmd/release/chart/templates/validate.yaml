{{- /*
Validates the policies, and their edit, before an upgrade changes anything. It is skipped if the policies
and the image are known to be those that run already, or if the user's ConfigMap may not exist yet.
*/}}
{{- $v := .Values }}
{{- $policies := include "drossel.policies" . }}
{{- $validates := ne (toString $v.validatePolicies) "false" }}
{{- $running := dig "spec" "template" "spec" "containers" (list dict) (lookup "apps/v1" $v.kind .Release.Namespace (include "drossel.name" .)) | first }}
{{- /* These mistakes depend on the flags, which the Job does not have. envFrom and --config may hide any flag. */}}
{{- $flags := list $v.extraArgs $v.env | toJson | lower }}
{{- if and $validates (not $v.envFrom) (not (regexMatch "(--|drossel_)config" $flags)) }}
{{- $hadPolicies := has "--policy=/etc/drossel/policies/policies.yaml" (get $running "args" | default list) }}
{{- if and $hadPolicies (not $policies) (not (regexMatch "(--|drossel_)policy" $flags)) }}
{{- fail "this upgrade has no policies, and would turn off the limits of the running nodes. Repeat --set-file policies=FILE, or set validatePolicies=false to remove them" }}
{{- end }}
{{- $isStrict := include "drossel.policyText" . | fromYaml | toJson | contains `"consistency":"strict"` }}
{{- if and $isStrict (not (regexMatch "(--|drossel_)redis" $flags)) }}
{{- fail "policies: consistency: strict needs Redis. Add --redis=URL to extraArgs, or DROSSEL_REDIS to env" }}
{{- end }}
{{- end }}
{{- if and $policies $validates }}
{{- $name := printf "%s-validate" (include "drossel.name" .) }}
{{- $image := include "drossel.image" . }}
{{- $text := include "drossel.policyText" . }}
{{- $stored := lookup "v1" "ConfigMap" .Release.Namespace $policies }}
{{- $previous := dig "data" "policies.yaml" "" $stored }}
{{- $isEdit := and $v.policies $previous (ne $previous $text) }}
{{- $unchanged := and (eq $previous $text) (eq (get $running "image") $image) }}
{{- if or (and $v.policies (not $unchanged)) (and $v.policiesFrom.configMap $stored) }}
{{- if $v.policies }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels:
    {{- include "drossel.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
data:
  policies.yaml: {{ toJson $text }}
---
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels:
    {{- include "drossel.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels: # with another name, so that no Service selects this pod
        {{- toYaml (merge (dict "app.kubernetes.io/name" $name "sidecar.istio.io/inject" "false") $v.podLabels $v.labels) | nindent 8 }}
      annotations:
        linkerd.io/inject: disabled # a sidecar would keep the Job from finishing
    spec:
      restartPolicy: Never
      {{- if not $v.serviceAccount.create }}{{/* the chart's own may not exist yet */}}
      serviceAccountName: {{ include "drossel.serviceAccount" . }}
      {{- end }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- range $field, $value := dict "imagePullSecrets" $v.imagePullSecrets "securityContext" $v.podSecurityContext "nodeSelector" $v.nodeSelector "tolerations" $v.tolerations "affinity" (pick ($v.affinity | default dict) "nodeAffinity") }}
      {{- with $value }}
      {{ $field }}:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      containers:
        - name: validate
          image: {{ quote $image }}
          imagePullPolicy: {{ $v.image.pullPolicy }}
          args: [policy, validate, /etc/drossel/policies/policies.yaml{{ if $isEdit }}, --previous, /etc/drossel/previous/policies.yaml{{ end }}]
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            requests: {cpu: 10m, memory: 32Mi} # so that it fits into a full cluster
            {{- with (include "drossel.resources" . | fromYaml).limits }}
            limits:
              {{- pick . "cpu" "memory" | toYaml | nindent 14 }}
            {{- end }}
          {{- with $v.securityContext }}
          securityContext:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - {name: policies, mountPath: /etc/drossel/policies, readOnly: true}
            {{- if $isEdit }}
            - {name: previous, mountPath: /etc/drossel/previous, readOnly: true}
            {{- end }}
      volumes:
        - name: policies
          configMap:
            name: {{ $v.policiesFrom.configMap | default $name }}
            items: [{key: {{ $v.policiesFrom.configMap | empty | ternary "policies.yaml" $v.policiesFrom.key | quote }}, path: policies.yaml}]
        {{- if $isEdit }}
        - {name: previous, configMap: {name: {{ $policies }}}}
        {{- end }}
{{- end }}
{{- end }}
