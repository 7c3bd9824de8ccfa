# The steps are in docs/operating/kubernetes.md. A key that is not listed here is refused.

# Required: your image with the HSM's module, such as registry.example.internal/chancery-luna:1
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

# The server's settings (docs/reference/chancery.yaml). public_url, public_http_url and hsm.members are required.
# The chart sets listen, node_id and ledger.journal.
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
# Both Services also take loadBalancerIP, loadBalancerClass and loadBalancerSourceRanges.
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
journal:
  size: 10Gi
  storageClassName: ""

# A second volume, only without config.database.
sqlite:
  size: 10Gi
  storageClassName: ""

resources:
  requests: {cpu: 100m, memory: 256Mi}

# What an HSM's module needs. Sidecars must meet the namespace's pod security level themselves.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
initContainers: []
sidecars: []
supplementalGroups: []
serviceAccountName: ""

# The pods' user and group. With null the platform chooses them, as OpenShift requires.
user: 65532

podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
# Without it, the pods prefer different machines.
affinity: {}
