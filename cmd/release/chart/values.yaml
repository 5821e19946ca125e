# How the nodes run:
#   StatefulSet  with a disk each, on which long limits survive the loss of all nodes
#   Deployment   without disks
#   DaemonSet    one on each machine, without disks
kind: StatefulSet

# How many nodes there are. Two are one too few: if one is lost, the other has no majority. null leaves the number to an
# autoscaler of your own. A DaemonSet ignores it.
replicas: 3

image:
  repository: drossel
  tag: "" # default: the appVersion of the chart
  digest: "" # sha256:..., goes before the tag
  pullPolicy: IfNotPresent
imagePullSecrets: [] # [{name: registry}]

nameOverride: ""
fullnameOverride: ""

# Limits, as in `drossel policy init`: a text (--set-file policies=limits.yaml) or the same as values. A change reaches the
# nodes within a minute or two, without a restart.
policies: null
# Or a ConfigMap that you have.
policiesFrom:
  configMap: ""
  key: policies.yaml
# Run `drossel policy validate` in a Job before an upgrade, which then fails without any change if the policies are invalid.
validatePolicies: true

# Replicas of a node's keys are kept in another availability zone. With zoneFromNode, a pod's zone is its label
# topology.kubernetes.io/zone, which Kubernetes 1.35 and later copy from its machine. A fixed zone takes precedence.
zone: ""
zoneFromNode: true

# What all nodes of the cluster know, and what whoever administers them needs. Name a Secret of yours for each. For what you
# do not name, the chart makes the Secret NAME-keys at the first installation, and keeps it. It cannot do so without asking the
# Kubernetes API: if you use `helm template` or Argo CD, name Secrets of yours.
clusterSecret:
  existingSecret: ""
  key: secret
adminToken:
  existingSecret: ""
  key: admin-token

# Roles for which callers need no token: check, or check and read. Whoever reaches the port then has them.
noTokenFor: []

# A Secret of type kubernetes.io/tls: the ports for callers then use TLS.
tls:
  existingSecret: ""

# Memory for the buckets of keys, in bytes. A node needs up to four times as much. null derives it from the memory limit.
tableBytes: null

# The disk of each node of a StatefulSet. Kubernetes lets nobody change this later, but for retentionPolicy.
persistence:
  enabled: true
  size: 1Gi
  storageClass: "" # default: that of the cluster
  accessModes: [ReadWriteOnce]
  retentionPolicy: {} # {whenDeleted: Delete, whenScaled: Retain}; default: disks are never deleted

# How a node ends: it waits until nobody sends it anything new, then gets SIGTERM, and hands its keys over.
preStopSeconds: 5
drainSeconds: 10

# Where callers ask.
service:
  type: ClusterIP
  grpcPort: 7070
  httpPort: 7080
  redisPort: 0 # such as 6380, for limiter libraries that speak to Redis; 0: that door is closed
  annotations: {}
  spec: {} # more fields, such as {internalTrafficPolicy: Local}, with which callers ask the DaemonSet's node on their machine

# The proxy for language model APIs. It runs if there are upstreams. Its other flags go into extraArgs.
llmProxy:
  upstreams: [] # [{name: openai, url: "https://api.openai.com", credentialSecret: {name: providers, key: openai}}]
  allow: [] # routes that are refused by default, such as /openai/v1/files
  drainSeconds: 600 # how long calls may continue when a pod ends; adds to its grace period
  service: # NAME-llm
    type: ClusterIP
    port: 7090
    annotations: {}
    spec: {} # more fields, such as {externalTrafficPolicy: Local}, which preserves customers' addresses
  callers: [] # who may connect, as in `from` of a NetworkPolicy; default: everybody

networkPolicy:
  enabled: true # only nodes reach the ports between nodes
  callers: [] # who may ask, as in `from` of a NetworkPolicy; default: everybody

# Metrics are at /metrics of the port http, for callers with a token of the role read.
metrics:
  annotations: false # prometheus.io/scrape and so on. Such a scrape has no token, so this needs noTokenFor: [read]
  serviceMonitor:
    enabled: false
    labels: {} # by which your Prometheus finds it
    interval: 30s
    tokenSecret: {name: "", key: token} # the README has the commands that make it
    tlsConfig: {}

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow # a pod that is not ready never blocks draining a machine

autoscaling: # not for a DaemonSet
  enabled: false
  minReplicas: 3
  maxReplicas: 9
  targetCPUUtilizationPercentage: 70
  metrics: [] # more of them, as in autoscaling/v2
  behavior: {}

# The memory request and limit are both 1Gi. If you set one, the other follows. With tableBytes, there is no limit by default,
# and the request has room for a full table. Set no CPU limit that a node may reach.
resources:
  requests: {cpu: 250m}

# Both pass the Pod Security Standard "restricted".
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

serviceAccount:
  create: true
  name: "" # default: that of the release
  annotations: {}

nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
# A node's counts have a copy at another node, so the two should not fail together. Without a labelSelector it is that of the nodes.
topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway}
  - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway}
updateStrategy: {}

startupProbe: {periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 60}
livenessProbe: {periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
readinessProbe: {periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 2}

labels: {} # of all objects
annotations: {} # of the StatefulSet, Deployment or DaemonSet
podLabels: {}
podAnnotations: {}

extraArgs: [] # flags of `drossel serve`, such as --log-json or --redis=redis://redis:6379
env: [] # [{name: DROSSEL_LOG_LEVEL, value: debug}]
envFrom: []
extraVolumes: []
extraVolumeMounts: []
