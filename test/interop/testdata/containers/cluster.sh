# Types the manual's commands, the files doc.NAME, against an API server, and keeps what it stored after each as NAME.json.
. "$SCRIPTS/apiserver.sh"

. ./doc.chart-install
keep waiting
. ./doc.chart-serve
keep serving
kubectl -n pki create serviceaccount default
create_pod waiting.json
create_pod serving.json
refused 'violates PodSecurity' create_pod serving.json 'del(.spec.containers[0].securityContext)'

# The Secret gets a wrong PIN, and then the right one under a new name.
kubectl -n pki patch secret ca-pins -p '{"stringData": {"alpha-pin": "4712"}}'
keep wrong
kubectl -n pki patch secret ca-pins -p "{\"stringData\": {\"alpha-pin-2\": \"$(cat alpha-pin)\"}}"
sed -i 's/credential:alpha-pin/&-2/' values.yaml
. ./doc.chart-serve
keep corrected

sed '/database:/d; /replicas:/d' values.yaml > small.yaml
helm -n pki install small deploy/chart -f small.yaml --set waiting=true
keep sqlite-waiting
helm -n pki upgrade small deploy/chart -f small.yaml
keep sqlite-serving

# Values from before the signer and the database secret: one image with the module, and one Secret with the PIN.
sed '/^signer:/d; /^  extraVolumeMounts:/d; /^  image:/d; /^  secret:/d; s/chancery:1/chancery-vendor:1/; s/ca-secrets/ca-pins/' \
	small.yaml | grep -v database-secret > alone.yaml
refused 'signer.secret is required' helm -n pki install alone deploy/chart -f alone.yaml -f mounts.yaml
helm -n pki install alone deploy/chart -f alone.yaml -f mounts.yaml --set config.hsm.signer=child --set waiting=true
keep alone-waiting
helm -n pki upgrade alone deploy/chart -f alone.yaml -f mounts.yaml --set config.hsm.signer=child
keep alone-serving

# With the other branch of each value, no field is unknown to the API server and the pod is still admitted.
helm -n pki template other deploy/chart -f "$SCRIPTS/other.yaml" | kubectl -n pki create --validate=strict -f -
kubectl -n pki get statefulset -l app.kubernetes.io/instance=other -o json > other.json
create_pod other.json

render() { helm template ca deploy/chart -f values.yaml "$@"; }
refused 'replicaCount' render --set replicaCount=2
refused 'image is required' render --set image=
refused 'public_http_url is required' render --set config.public_http_url=
refused 'remove them from config' render --set config.node_id=ca
refused 'give the value signer.secret' render --set config.hsm.signer=/run/socket
refused 'give the value signer.secret' render --set config.hsm.signer=child
refused 'signer.secret is required' render --set signer.secret=
refused 'a Secret of its own' render --set signer.secret=ca-secrets
refused 'could read the PIN of alpha' render --set 'config.hsm.members[0].pin=env:PIN'
refused 'leave it out for SQLite' render --set config.database=sqlite:/tmp/ca.db
refused 'has a password' render --set config.database=postgres://ca:secret@db/ca
refused 'need PostgreSQL' helm template ca deploy/chart -f "$SCRIPTS/other.yaml" --set replicas=2
refused 'must not be able to read an SO PIN' render --set 'config.hsm.members[0].so_pin=credential:so'
refused 'must not be able to read an SO PIN' render --set 'config.hsm.members[0].so_pin=file:/run/chancery-credentials/so'
refused 'members.0.pin would go into a ConfigMap' render --set 'config.hsm.members[0].pin=4711'
refused 'has a PIN' render --set 'config.hsm.members[0].uri=pkcs11:token=ca?pin-value=4711'
refused 'secret_key would go into a ConfigMap' render --set config.archive.s3.secret_key=secret
refused 'archive.folder is on no lasting volume' render --set config.archive.folder=/tmp
refused 'that all pods share' render --set config.archive.folder=/var/lib/chancery-journal/archive
for folder in /run/vendor/archive /srv/archive-2; do
	refused 'no lasting volume' helm template ca deploy/chart -f "$SCRIPTS/other.yaml" --set config.archive.folder=$folder
done
refused 'no lasting volume' helm template ca deploy/chart -f "$SCRIPTS/other.yaml" --set 'extraVolumeMounts[1].name=journal'
refused 'server_names' render --set config.server_names=ca.internal
render --set config.database=null --set replicas=1 | grep -q 'name: sqlite'
helm lint deploy/chart
