# Starts a cluster with the namespace shop, and with all of cert-manager but its controllers.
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
