# Every value of the chart, each another than its default.
kind: StatefulSet
replicas: 5
image: {repository: registry.test/drossel, tag: 1.2.3, digest: "", pullPolicy: Always}
imagePullSecrets: [{name: registry}]
nameOverride: limiter
fullnameOverride: limits
policies: {version: 1, policies: {api: {key: [user], limits: [{rate: 10/min}, {quota: 1000000/day}]}}}
policiesFrom: {configMap: "", key: limits.yaml}
clusterSecret: {existingSecret: ours, key: cluster}
adminToken: {existingSecret: ours, key: admin}
zone: eu-1a
noTokenFor: [check, read]
tls: {existingSecret: certificate}
tableBytes: 1073741824
persistence: {enabled: true, size: 2Gi, storageClass: fast, accessModes: [ReadWriteOncePod], retentionPolicy: {whenDeleted: Delete}}
usageRetention: 14d
preStopSeconds: 7
handoffSeconds: 60
drainSeconds: 20
service: {type: LoadBalancer, grpcPort: 81, httpPort: 80, redisPort: 6379, annotations: {a: b}, spec: {loadBalancerClass: inner, internalTrafficPolicy: Local}}
llmProxy:
  upstreams: [{name: openai, url: "https://provider.test", credentialSecret: {name: providers, key: first}}, {name: local, url: "http://models.test:8000"}]
  allow: [GET /openai/v1/files]
  drainSeconds: 120
  service: {type: LoadBalancer, port: 443, annotations: {c: d}, spec: {externalTrafficPolicy: Local}}
  callers: [{ipBlock: {cidr: 192.0.2.0/24}}]
networkPolicy: {enabled: true, callers: [{namespaceSelector: {matchLabels: {team: shop}}}]}
metrics:
  annotations: true
  serviceMonitor: {enabled: true, labels: {release: prometheus}, interval: 1m, tokenSecret: {name: scrape, key: text}, tlsConfig: {insecureSkipVerify: true}}
podDisruptionBudget: {enabled: true, maxUnavailable: 20%, unhealthyPodEvictionPolicy: IfHealthyBudget}
autoscaling:
  enabled: true
  minReplicas: 4
  maxReplicas: 8
  targetCPUUtilizationPercentage: 50
  metrics: [{type: Resource, resource: {name: memory, target: {type: Utilization, averageUtilization: 80}}}]
  behavior: {scaleDown: {stabilizationWindowSeconds: 600}}
resources: {requests: {cpu: "1", memory: 2Gi}, limits: {memory: 4Gi}}
podSecurityContext: {runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000, fsGroupChangePolicy: Always, seccompProfile: {type: Localhost, localhostProfile: a.json}}
securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: false, capabilities: {drop: [ALL], add: [NET_BIND_SERVICE]}}
serviceAccount: {create: true, name: limits-of-ours, annotations: {role: limits}}
nodeSelector: {disk: ssd}
tolerations: [{key: limits, operator: Exists}]
affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {a: b}}}]}}
priorityClassName: high
topologySpreadConstraints: [{maxSkew: 2, topologyKey: rack, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {a: b}}}]
updateStrategy: {type: OnDelete}
startupProbe: {periodSeconds: 3, timeoutSeconds: 3, failureThreshold: 61, initialDelaySeconds: 1}
livenessProbe: {periodSeconds: 11, timeoutSeconds: 6, failureThreshold: 7}
readinessProbe: {periodSeconds: 4, timeoutSeconds: 3, failureThreshold: 3, successThreshold: 2}
labels: {team: limits}
annotations: {note: ours}
podLabels: {tier: front}
podAnnotations: {sidecar.istio.io/inject: "false"}
extraArgs: [--log-json, --redis=redis://redis:6379]
env: [{name: DROSSEL_LOG_LEVEL, value: debug}]
envFrom: [{secretRef: {name: redis}}]
extraVolumes: [{name: authority, configMap: {name: authority}}]
extraVolumeMounts: [{name: authority, mountPath: /etc/authority}]
