etcd --data-dir etcd > etcd.log 2>&1 &
await $! etcdctl endpoint health
openssl genrsa -out accounts.key 2048
printf '%s\n' admin,admin,1,system:masters controller,system:serviceaccount:cert-manager:cert-manager,2 > tokens.csv
kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certs --bind-address 127.0.0.1 --advertise-address 127.0.0.1 \
	--endpoint-reconciler-type none --token-auth-file tokens.csv --authorization-mode RBAC \
	--service-account-issuer https://kubernetes.default.svc --service-account-key-file accounts.key \
	--service-account-signing-key-file accounts.key > apiserver.log 2>&1 &
for user in admin controller; do
	cat > $user.config <<END
current-context: it
contexts: [{name: it, context: {cluster: it, user: it}}]
clusters: [{name: it, cluster: {server: "https://127.0.0.1:6443", certificate-authority: certs/apiserver.crt}}]
users: [{name: it, user: {token: $user}}]
END
done
export KUBECONFIG=$PWD/admin.config
await $! curl -fsSk -H 'Authorization: Bearer admin' https://127.0.0.1:6443/readyz

# The test applies the policies.
. ./doc.cluster-keys
echo 'the cluster has keys'
await $! test -e applied

# What cert-manager's chart installs. It may not create tokens until a namespace lets it.
kubectl create --validate=false -f "$CRDS" -f - <<'END'
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: cert-manager}
rules:
- {apiGroups: [cert-manager.io, acme.cert-manager.io], resources: ["*"], verbs: ["*"]}
- {apiGroups: [""], resources: [secrets, events], verbs: ["*"]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: cert-manager}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cert-manager}
subjects: [{kind: ServiceAccount, name: cert-manager, namespace: cert-manager}]
---
{apiVersion: v1, kind: Namespace, metadata: {name: shop}}
END
kubectl wait --for condition=Established --timeout 4m crd --all
. ./doc.cluster-root
kubectl create -f doc.cluster-issuer
"$CERT_MANAGER" controller.config > controller.log 2>&1 &
kubectl -n shop wait --for condition=Ready --timeout 4m issuer/chancery

kubectl create -f doc.cluster-certificate
sed 's/web/db/g; s/shop\.svc/bank.svc/g' doc.cluster-certificate | kubectl create -f -
kubectl -n shop wait --for condition=Ready --timeout 4m certificate/web
kubectl -n shop get secret web-tls -o json > secret.json
jq -j '.data["tls.key", "tls.crt"] | @base64d' secret.json > web.pem
serves web.pem web.shop.svc
jq -j '.data["ca.crt"] | @base64d' secret.json | cmp - "$root"
if openssl x509 -in web.pem -noout -checkend $((30 * 86400 + 60)); then fail "90 days were not shortened"; fi

kubectl -n shop wait --for condition=Issuing=False --timeout 4m certificate/db
kubectl -n shop get certificaterequest db-1 -o jsonpath='{.status.conditions[?(@.type=="Ready")].message}' > refusal
grep 'Code: 400' refusal
grep db.bank.svc refusal
refused NotFound kubectl -n shop get secret db-tls
