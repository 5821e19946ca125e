# The kind of workload:
#   StatefulSet  each node has a disk, so long limits survive the loss of all nodes
#   Deployment   without disks
#   DaemonSet    one on each machine, without disks
kind: StatefulSet

# The number of nodes. Avoid two: if one is lost, the other has no quorum. Set null if your own autoscaler manages
# the number. A DaemonSet ignores it.
replicas: 3

image:
  repository: drossel
  tag: "" # default: the appVersion of the chart
  digest: "" # sha256:...; takes precedence over the tag
  pullPolicy: IfNotPresent
imagePullSecrets: [] # [{name: registry}]

nameOverride: ""
fullnameOverride: ""

# The policies (see `drossel policy init`), as text: --set-file policies=limits.yaml, or "policies: |". In nested values,
# quote all that a condition matches, because Helm changes NO, 0123 and 1.10. A change
# reaches the nodes within a minute or two, without a restart.
policies: null
# Alternatively, an existing ConfigMap with the policies.
policiesFrom:
  configMap: ""
  key: policies.yaml
# Run `drossel policy validate` in a Job before an upgrade, which then fails without any change if the policies are invalid,
# or if their edit could detach state.
# Also refuse an upgrade that omits the policies, and strict policies without Redis.
validatePolicies: true

# Replicas of a node's keys are kept in another availability zone. With zoneFromNode, a pod's zone is its label
# topology.kubernetes.io/zone, which Kubernetes 1.35 and later copy from its machine. A fixed zone takes precedence.
zone: ""
zoneFromNode: true

# The cluster secret and the admin token. By default, both come from the Secret NAME-keys. Create it before you install:
# otherwise the chart generates it, and a rollback undoes your changes to it. With `helm template` or Argo CD, the
# chart cannot see it, so you must name your Secrets here.
clusterSecret:
  existingSecret: ""
  key: secret
adminToken:
  existingSecret: ""
  key: admin-token

# Roles granted to callers without an access token: check, or check and read. Anybody who can reach the port has them.
noTokenFor: []

# A Secret of type kubernetes.io/tls, which enables TLS on the client ports.
tls:
  existingSecret: ""

# Memory for the buckets of keys, in bytes. A node needs up to four times as much. null derives it from the memory limit.
tableBytes: null

# The disk of each node of a StatefulSet. Only retentionPolicy can be changed after the installation.
persistence:
  enabled: true
  size: 1Gi
  storageClass: "" # default: the cluster's default class
  accessModes: [ReadWriteOnce]
  retentionPolicy: {} # {whenDeleted: Delete, whenScaled: Retain}; default: disks are never deleted

# The numbers of stopped nodes, such as [0, 1, 2]. The disk of each is created if necessary, and mounted in a pod
# NAME-disk-NUMBER, in which you can import a backup or export usage events.
maintenance: []

# Deletes the usage files of billed policies at this age, such as 14d. By default they are kept, because they may be
# the only copy of your bills. 100 customers who are always active fill 1Gi in about 24 days.
usageRetention: ""

# On shutdown, a pod waits preStopSeconds for new traffic to stop. Then it gets SIGTERM, and has handoffSeconds to hand
# its keys off. drainSeconds is how long that may stall, and how long requests may take to finish afterwards.
preStopSeconds: 5
handoffSeconds: 120
drainSeconds: 10

# The Service that clients call.
service:
  type: ClusterIP
  grpcPort: 7070
  httpPort: 7080
  redisPort: 0 # such as 6380, for rate limiting libraries written for Redis; 0 disables the listener
  annotations: {}
  spec: {} # more fields, such as {internalTrafficPolicy: Local}, which keeps a DaemonSet's callers on their machine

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
  enabled: true # only nodes can reach the gossip and peer ports
  callers: [] # who may connect, as in `from` of a NetworkPolicy; default: everybody

# Metrics are served at /metrics on the http port, and need an access token with the role read.
metrics:
  annotations: false # prometheus.io/scrape and so on. Such a scrape has no token, so this needs noTokenFor: [read]
  serviceMonitor:
    enabled: false
    labels: {} # the labels by which your Prometheus selects it
    interval: 30s
    tokenSecret: {name: "", key: token} # the Kubernetes guide shows how to create it
    tlsConfig: {}
  # The alert rules and the dashboards cover all clusters that a Prometheus scrapes, so enable them in one release.
  prometheusRule:
    enabled: false
    labels: {} # the labels by which your Prometheus selects it
  dashboards: # a ConfigMap for Grafana's sidecar
    enabled: false
    labels: {} # the labels by which the sidecar selects it. Default: grafana_dashboard: "1"

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow # a pod that is not ready never blocks draining a machine

autoscaling: # not for a DaemonSet
  enabled: false
  minReplicas: 3
  maxReplicas: 9
  targetCPUUtilizationPercentage: 70
  metrics: [] # further metrics, as in autoscaling/v2
  behavior: {}

# The memory request and limit are both 1Gi. If you set one, the other follows. With tableBytes, there is no limit by
# default, and the request has room for a full table. Do not set a CPU limit that a node may reach.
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
  name: "" # default: the name of the release
  annotations: {}

nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
# A node's counts are replicated to another node, so the two should not fail together. labelSelector defaults to the
# chart's pods.
topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway}
  - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway}
updateStrategy: {}

startupProbe: {periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 60}
livenessProbe: {periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
readinessProbe: {periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 2}

labels: {} # added to all objects
annotations: {} # added to the StatefulSet, Deployment or DaemonSet
podLabels: {}
podAnnotations: {} # the chart adds 7946 and 7947 to the ports that bypass Istio and Linkerd

extraArgs: [] # flags of `drossel serve`, such as --log-json or --redis=redis://redis:6379
env: [] # [{name: DROSSEL_LOG_LEVEL, value: debug}]
envFrom: []
extraVolumes: []
extraVolumeMounts: []
