. ./doc.command
vault read -field certificate pki/cert/ca_chain > chain.pem
{ cat www.key www.pem; echo; cat chain.pem; } > signed.pem
serves signed.pem www.example.internal
vault list pki/roles | grep -x web
vault write -field certificate pki/issue/web common_name=app.example.internal format=pem_bundle > issued.pem
serves issued.pem app.example.internal
refused 'Code: 400' vault write pki/issue/web common_name=www.example.com
. ./doc.revoke
revoked www.pem

vault token renew
child=$(vault token create -field token -ttl 5m)
VAULT_TOKEN=$child vault write pki/sign/web csr=@www.csr
vault token revoke -self
refused 'Code: 403' vault write pki/sign/web csr=@www.csr
refused 'Code: 403' env VAULT_TOKEN="$child" vault write pki/sign/web csr=@www.csr

# A login with a client certificate.
unset VAULT_TOKEN
openssl req -new -key www.key -subj /CN=host.example.internal -addext subjectAltName=DNS:host.example.internal -out host.csr
jq -Rs '{csr: ., profile: "tls-client"}' host.csr |
	curl -fsS --cacert "$root" -H "Authorization: Bearer $(cat "$SITE/admin.token")" --json @- "$CA/api/v1/certificates" |
	jq -j '.certificate, .chain' > host.pem
chancery service-account add-certificate deploy-host --cert host.pem --role enroller
export VAULT_ADDR=$PROGRAMS
refused 'Code: 400' vault login -method cert
export VAULT_CLIENT_CERT=host.pem VAULT_CLIENT_KEY=www.key
vault login -method cert
vault token renew
vault token lookup | grep 'display_name  *deploy-host'
