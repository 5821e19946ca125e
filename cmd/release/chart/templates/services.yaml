{{- $v := .Values }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "drossel.name" . }}
  labels:
    {{- include "drossel.labels" . | nindent 4 }}
  {{- with $v.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $v.service.type }}
  {{- with $v.service.spec }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  selector:
    {{- include "drossel.selector" . | nindent 4 }}
  ports:
    - {name: grpc, port: {{ int $v.service.grpcPort }}, targetPort: grpc{{ if not $v.tls.existingSecret }}, appProtocol: kubernetes.io/h2c{{ end }}}
    - {name: http, port: {{ int $v.service.httpPort }}, targetPort: http}
    {{- with $v.service.redisPort }}
    - {name: redis, port: {{ int . }}, targetPort: redis}
    {{- end }}
---
# The headless Service through which nodes discover each other, even while none is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "drossel.name" . }}-nodes
  labels:
    {{- include "drossel.labels" . | nindent 4 }}
  {{- if not (include "drossel.keysInManifest" .) }}
  annotations:
    drossel.dev/token-source: {{ include "drossel.tokenSource" . | quote }} # for the next upgrade
  {{- end }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "drossel.selector" . | nindent 4 }}
  ports:
    - {name: gossip, port: 7946, targetPort: gossip}
    - {name: gossip-udp, port: 7946, targetPort: gossip-udp, protocol: UDP}
    - {name: peer, port: 7947, targetPort: peer}
{{- with include "drossel.llmProxy" . | fromYaml }}
---
# The LLM proxy has its own Service, so that publishing it does not publish the other APIs.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "drossel.name" $ }}-llm
  labels:
    {{- include "drossel.labels" $ | nindent 4 }}
  {{- with .service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .service.type }}
  {{- with .service.spec }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  selector:
    {{- include "drossel.selector" $ | nindent 4 }}
  ports:
    - {name: llm, port: {{ int .service.port }}, targetPort: llm}
{{- end }}
