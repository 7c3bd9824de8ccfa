# The values that the manual's example leaves alone.
image: registry.example.internal/chancery:1
imagePullSecrets: [{name: registry}]
imagePullPolicy: Never
secret: ca-secrets
config:
  public_url: https://ca.example.internal
  public_http_url: http://crl.example.internal
  archive: {after: 90d, folder: /srv/archive}
  hsm:
    signer: child
    members: [{name: alpha, module: /usr/local/lib/libvendor.so, token: ca-alpha, pin: "credential:alpha-pin"}]
serviceNameInCertificate: false
listeners: {admin: true, programs: true, metrics: true}
service: {type: LoadBalancer, loadBalancerSourceRanges: [10.0.0.0/8], annotations: {example.internal/pool: pki}}
crlService: {type: NodePort}
journal: {storageClassName: local}
extraEnv: [{name: TZ, value: UTC}]
extraVolumes: [{name: socket, emptyDir: {}}, {name: archive, persistentVolumeClaim: {claimName: archive}}]
extraVolumeMounts: [{name: socket, mountPath: /run/vendor}, {name: archive, mountPath: /srv/archive}]
initContainers:
  - {name: prepare, image: vendor, securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}}
sidecars:
  - {name: daemon, image: vendor, securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}}
supplementalGroups: [1001]
serviceAccountName: default
user: null
podLabels: {team: pki}
podAnnotations: {example.internal/team: pki}
nodeSelector: {example.internal/hsm: "yes"}
tolerations: [{key: hsm, operator: Exists}]
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [{matchExpressions: [{key: zone, operator: Exists}]}]
