# The steps are in docs/operating/kubernetes.md. A key that is not listed here is refused.
#
# Notes for particular clusters:
# - A drain evicts one ready pod at a time, and any pod that is not ready. Those still serve CRLs during an outage; to keep them, set
#   podDisruptionBudget.unhealthyPodEvictionPolicy to IfHealthyBudget.
# - With podManagementPolicy OrderedReady, you must delete each pod that is not ready yourself, also for a wrong PIN or a recovery.
# - A storage driver that sets group permissions at every mount makes file: secrets on its volumes unusable. Keep them in the Secret.
# - An archive in a directory needs a ReadWriteMany volume in extraVolumes and extraVolumeMounts.
# - SoftHSM is for trials with one replica: mount a volume at /var/lib/softhsm/tokens with signer.extraVolumeMounts.
# - Timestamps need the kernel's clock status, which a sandboxed runtime such as gVisor may not provide.

# Below a parent chart: enabled is there for its condition. Of global, this chart reads commonLabels, imagePullSecrets and
# priorityClassName.
enabled: true

# The name of the objects instead of RELEASE, their namespace, and the label app.kubernetes.io/name. Choose them before you install:
# other names get other volumes. fullnameOverride has at most 52 characters. Two aliases of this chart in one release each need one.
fullnameOverride: ""
namespaceOverride: ""
nameOverride: ""

# The values of all labels and annotations are texts, so put true and numbers in quotes.
# On all objects and pods, but not on the volumes. statefulSet and podsService (RELEASE-pods) take labels and annotations of their own.
commonLabels: {}
commonAnnotations: {}
statefulSet: {}
podsService: {}

# Required: the server's image. Unless signer has its own, it needs the HSM's module, such as registry.example.internal/chancery-luna:1
# It may also be a map of registry, repository, tag, digest and pullPolicy.
image: ""
imagePullPolicy: ""
imagePullSecrets: []

# More than one needs PostgreSQL in config.database.
replicas: 1

# The pods run no server and get no traffic, so that you can run chancery init or a recovery in them.
waiting: false

# Required: the name of a Secret that you have created. Its key NAME is credential:NAME in config, and its key pgpass is
# PostgreSQL's password file. It must hold no SO PIN.
secret: ""

# Required: a second container that keeps the PINs from the server (docs/operating/signer.md). To do without it, set config.hsm.signer to
# child. The server then reads the PINs from secret, and chancery status warns of that.
#   secret             required: the name of another Secret, whose key NAME is the user PIN credential:NAME
#   image              with the HSM's module, and of the same version of Chancery as image, which is the default
#   extraVolumeMounts  what the module needs, of extraVolumes. The server gets only the extraVolumeMounts below
#   extraEnv           variables and secrets for the module, which the server does not get. If you set neither of these two, not
#   extraEnvFrom       even to [], the signer shares the server's extraEnv and extraEnvFrom
#   volume             for its journals, written like journal, which has the defaults
#   resources
signer: {}

# The server's settings (docs/reference/settings.md). public_url, public_http_url and hsm.members are required.
# The chart sets listen, node_id, ledger.journal and hsm.signer.
config: {}

# Add RELEASE.NAMESPACE.svc to the server's certificate. Turn it off if name constraints forbid that name.
serviceNameInCertificate: true

# listen.admin on port 9443, listen.programs on 8200 and listen.est on 8444, all of the Service RELEASE; metrics on 9190, of RELEASE-pods.
listeners:
  admin: false
  est: false
  programs: false
  metrics: false

# RELEASE: ACME, the API and the console, from pods that are ready.
# Both Services also take labels, nodePort, and these fields of a Service: clusterIP, externalIPs, ipFamilies, ipFamilyPolicy,
# loadBalancerIP, loadBalancerClass, loadBalancerSourceRanges, allocateLoadBalancerNodePorts, healthCheckNodePort,
# externalTrafficPolicy (default: Local), internalTrafficPolicy, trafficDistribution, sessionAffinity and sessionAffinityConfig.
# This one has the affinity ClientIP unless it is a LoadBalancer, and takes nodePorts for the listeners, such as {admin: 30943}.
service:
  type: ClusterIP
  port: 443
  annotations: {}

# RELEASE-crl: CRLs, OCSP and CA certificates, also from pods that have lost their HSMs or their database.
crlService:
  type: ClusterIP
  port: 80
  annotations: {}

# A volume for each pod. Best on other storage than the database, and never restored together with it.
# Both volumes also take accessModes, labels and annotations.
journal:
  size: 10Gi
  storageClassName: ""

# A second volume, only without config.database.
sqlite:
  size: 10Gi
  storageClassName: ""

resources:
  requests: {cpu: 100m, memory: 256Mi}

# For AWS CloudHSM: a sidecar finds the cluster's HSMs when the pod starts, and again every refreshSeconds (300). It needs clusterID
# and region, and also takes resources, and extraArgs for configure-pkcs11. See docs/operating/containers.md#add-your-hsms-module.
cloudHSM: {}

# With create, the chart makes an account of that name, or RELEASE. It takes labels, and annotations such as eks.amazonaws.com/role-arn.
serviceAccount:
  create: false
  name: ""
# The same as serviceAccount.name.
serviceAccountName: ""
# A role on AWS does not need it.
automountServiceAccountToken: false

# Flags for chancery serve.
extraArgs: []

# Manifests to install as they are, such as a NetworkPolicy or a ServiceMonitor.
extraObjects: []

# What the server needs, and with config.hsm.signer: child also the HSM's module. Otherwise put its secrets into signer.extraEnvFrom.
# Sidecars must meet the namespace's pod security level themselves.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
initContainers: []
sidecars: []
supplementalGroups: []

# The pods' user and group. With null the platform chooses them, as OpenShift requires.
user: 65532
# These override single fields of the pod's and the containers' restricted settings.
podSecurityContext: {}
securityContext: {}

podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
# Without it, the pods prefer different machines.
affinity: {}
# A constraint without a labelSelector gets that of these pods.
topologySpreadConstraints: []
priorityClassName: ""
# The pod also takes runtimeClassName, schedulerName, hostAliases, dnsPolicy, dnsConfig, hostUsers and terminationGracePeriodSeconds.

# Only their times and thresholds can be changed.
startupProbe: {}
livenessProbe: {}
readinessProbe: {}
# How long a pod keeps serving when it is told to stop, so that load balancers can turn away from it. It counts towards
# terminationGracePeriodSeconds (30), which must leave 15 seconds more.
preStopSleepSeconds: 5

# See "Upgrade" in docs/operating/kubernetes.md. The StatefulSet also takes minReadySeconds and revisionHistoryLimit.
updateStrategy: {type: RollingUpdate}
podManagementPolicy: Parallel

# There is one if there are several replicas. It takes enabled, maxUnavailable (1) or minAvailable, and
# unhealthyPodEvictionPolicy (AlwaysAllow).
podDisruptionBudget: {}
