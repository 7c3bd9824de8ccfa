. "$SCRIPTS/cluster.sh"

# The test applies the policies.
. ./doc.cluster-keys
echo 'the cluster has keys'
await $! test -e applied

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
