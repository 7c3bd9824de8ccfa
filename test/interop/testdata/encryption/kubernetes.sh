command chancery kms-plugin --key cluster --socket "$PWD/kms.sock" --server "$ADMIN" --roots root.pem --client-cert kms.pem --client-key kms.key \
	> plugin.log 2>&1 &
await $! test -S kms.sock
etcd --data-dir etcd > etcd.log 2>&1 &
await $! etcdctl endpoint health
openssl ecparam -name prime256v1 -genkey -noout -out accounts.key
echo 'token,admin,1,system:masters' > tokens.csv
sed "s|/run/chancery-kms|$PWD|; s/timeout: 3s/timeout: 60s/" doc.kubernetes > encryption.yaml
secrets=https://127.0.0.1:6443/api/v1/namespaces/default/secrets
api() { curl -fsSk -H 'Authorization: Bearer token' -H 'Content-Type: application/json' "$@"; }
start() {
	kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certs --bind-address 127.0.0.1 --advertise-address 127.0.0.1 \
		--endpoint-reconciler-type none --token-auth-file tokens.csv --service-account-issuer https://localhost --watch-cache=false \
		--service-account-key-file accounts.key --service-account-signing-key-file accounts.key "$@" > apiserver.log 2>&1 &
	await $! api https://127.0.0.1:6443/api/v1/namespaces/default
}
stop() { kill -KILL $!; wait $! || true; }
stored() { etcdctl --command-timeout 60s get /registry/secrets/default/one > stored; }

start
api $secrets -d '{"metadata": {"name": "one"}, "stringData": {"text": "'$text'"}}' > one.json
stored; grep -aq $text stored
stop
start --encryption-provider-config encryption.yaml
await $! api -X PUT $secrets/one -d @one.json
stored; grep -aq k8s:enc:kms:v2:chancery stored
if grep -aq $text stored; then fail "etcd has the secret in the clear"; fi
stop
start --encryption-provider-config encryption.yaml
await $! api -o read.json $secrets/one
jq -r .data.text read.json | base64 -d | cmp - secret
chancery audit list --ciphertext stored | grep 'decrypt  *done  *cp1 '

# The checks that the manual names for probes and balancers do not depend on the plugin.
await $! api https://127.0.0.1:6443/readyz/kms-providers
await $! api -o ready 'https://127.0.0.1:6443/readyz?exclude=kms-providers&verbose'
grep 'kms-providers excluded' ready
await $! api -o live 'https://127.0.0.1:6443/livez?verbose'
if grep kms-provider live; then fail "/livez depends on the plugin"; fi
