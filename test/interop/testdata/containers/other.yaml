# The values that the manual's example leaves alone.
image: registry.example.internal/chancery:1
imagePullSecrets: [{name: registry}]
secret: ca-secrets
config:
  public_url: https://ca.example.internal
  public_http_url: http://crl.example.internal
  hsm:
    members: [{name: alpha, module: /usr/local/lib/libvendor.so, token: ca-alpha, pin: "credential:alpha-pin"}]
serviceNameInCertificate: false
listeners: {admin: true, programs: true, metrics: true}
service: {type: LoadBalancer, annotations: {example.internal/pool: pki}}
crlService: {type: NodePort}
journal: {storageClassName: local}
extraEnv: [{name: TZ, value: UTC}]
extraVolumes: [{name: socket, emptyDir: {}}]
extraVolumeMounts: [{name: socket, mountPath: /run/vendor}]
initContainers:
  - {name: prepare, image: vendor, securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}}
sidecars:
  - {name: daemon, image: vendor, securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}}
supplementalGroups: [1001]
serviceAccountName: default
podAnnotations: {example.internal/team: pki}
nodeSelector: {example.internal/hsm: "yes"}
tolerations: [{key: hsm, operator: Exists}]
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [{matchExpressions: [{key: zone, operator: Exists}]}]
