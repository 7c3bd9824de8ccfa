# Run by TestFromVault, with a network of its own. SITE is the folder of a running CA, and SERVER its address.

c() { chancery "$@" --dir "$SITE"; }

# says TEXT COMMAND...: it prints TEXT, whatever its exit code. has TEXT: the last such command printed that too.
says() { text=$1; shift; "$@" >said 2>&1 || true; tail -15 said | grep -v differs: || true; has "$text"; }
has() { grep -qF -- "$1" said || { echo "FAILED: it did not say: $1"; exit 1; }; }

decided() {
  says "waits for 2 officers" c "$@"
  id=$(sed -n 's/.*\([0-9a-f]\{16\}\) waits for 2 officers.*/\1/p' said)
  c approve sign "$id" --yes --officer officer-1 --officer-key "$SITE/officers/officer-1.pem" >/dev/null
  c approve sign "$id" --yes --officer officer-2 --officer-key "$SITE/officers/officer-2.pem" --wait | grep ": done"
}

# put PATH JSON: curl starts faster than vault.
put() { curl -sS --fail-with-body --cacert vault-ca.pem -H "X-Vault-Token: root" -X PUT -d "$2" "$VAULT_ADDR/v1/$1"; }
member() { sed "s/.*\"$1\":\"\([^\"]*\)\".*/\1/; s/\\\\n/\\n/g"; }
issue() { put "pki/issue/$1" "{\"common_name\": \"$2\"}"; }
revoke() { put pki/revoke "{\"serial_number\": \"$1\"}" >/dev/null; }

vault server -dev -dev-tls -dev-tls-cert-dir . -dev-root-token-id root >vault.log 2>&1 &
until grep -q "Root Token" vault.log; do kill -0 $!; sleep 0.1; done
export VAULT_ADDR=https://127.0.0.1:8200 VAULT_CACERT=$PWD/vault-ca.pem

put sys/mounts/pki '{"type": "pki", "config": {"max_lease_ttl": "43800h"}}'
put pki/config/urls '{"crl_distribution_points": "http://vault.example/v1/pki/crl"}' >/dev/null
put pki/root/generate/exported '{"common_name": "Corp CA", "key_type": "ec", "issuer_name": "corp", "ttl": "43800h"}' | member private_key >corp.key
put pki/root/generate/internal '{"common_name": "Lab CA", "key_type": "ec", "issuer_name": "lab", "ttl": "43800h"}' >/dev/null
put pki/roles/web '{"allowed_domains": "example.org", "allow_subdomains": true, "key_type": "ec", "ttl": "72h", "max_ttl": "720h",
  "organization": "Corp", "country": "DE"}' >/dev/null
put pki/roles/mesh '{"allow_any_name": true, "allowed_uri_sans": "spiffe://*", "key_type": "ec", "max_ttl": "24h", "no_store": true,
  "require_cn": false, "allowed_user_ids": "*"}' >/dev/null
put pki/roles/lab '{"issuer_ref": "lab", "allowed_domains": "db-*.lab.example", "allow_glob_domains": true, "key_type": "ec",
  "max_ttl": "720h"}' >/dev/null

# More than one request to Chancery holds.
urls=$(for _ in $(seq 120); do echo "$VAULT_ADDR/v1/pki/issue/web"; done)
curl -sS --fail --cacert vault-ca.pem -H "X-Vault-Token: root" -d '{"common_name": "www.example.org"}' $urls >/dev/null
issue lab db-1.lab.example >/dev/null
early=$(issue web early.example.org | member serial_number)
late=$(issue web late.example.org | member serial_number)
revoke "$early"
issue mesh unstored >/dev/null

echo "A token that lacks a right, and other mistakes"
policy() { put sys/policy/move "{\"policy\": \"path \\\"pki/*\\\" { capabilities = [$1] }\"}"; }
policy '\"read\"'
VAULT_TOKEN=$(put auth/token/create '{"policies": ["move"]}' | member client_token)
export VAULT_TOKEN
says 'needs the capability "list" on the path "pki/roles"' c ca from-vault pki --out moved
policy '\"read\", \"list\"'
says "there is no mount kpi" c ca from-vault kpi --out moved
says "has the type kv" env VAULT_TOKEN=root chancery ca from-vault secret --out moved --dir "$SITE"
says "set VAULT_CACERT" env VAULT_CACERT= chancery ca from-vault pki --out moved --dir "$SITE"
says "VAULT_TOKEN is not a valid token" env VAULT_TOKEN=wrong chancery ca from-vault pki --out moved --dir "$SITE"

echo "The first run"
says "pki: 123 certificates in Vault, 123 fetched" c ca from-vault pki --out moved --issuer issuing
has 'allowed_user_ids=["*"] has no counterpart'
has "no_store=true"
has "chancery ca adopt corp --crl moved/issuers/corp/last.crl --cert moved/issuers/corp/ca.pem --crl-url http://vault.example/v1/pki/crl"
has "issuer lab: not adopted here"
says "122 would differ, 0 would be refused" c ca shadow --profile vault-pki-web --file moved/policies/profiles/vault-pki-web.json \
  --from pem moved/issuers/corp/certificates
if grep -E 'subject "|ext_key_usage' said; then exit 1; fi
says "1 would be refused" c ca shadow --profile vault-pki-web --file moved/policies/profiles/vault-pki-web.json \
  --from pem moved/issuers/lab/certificates

echo "The key comes over"
session=$(c key import-session --hsm alpha --out wrap.pem | awk '/^session/ {print $2}')
openssl rand -out aes.bin 32
openssl pkcs8 -topk8 -nocrypt -in corp.key -outform DER -out key.der
openssl pkeyutl -encrypt -pubin -inkey wrap.pem -in aes.bin -out key.blob \
  -pkeyopt rsa_padding_mode:oaep -pkeyopt rsa_oaep_md:sha1 -pkeyopt rsa_mgf1_md:sha1
openssl enc -id-aes256-wrap-pad -iv A65959A6 -K "$(od -An -v -tx1 aes.bin | tr -d ' \n')" -in key.der >>key.blob
decided key import corp --session "$session" --blob key.blob --public-key moved/issuers/corp/ca.pem --purpose issuer \
  --cert moved/issuers/corp/ca.pem
decided ca adopt corp --crl moved/issuers/corp/last.crl --cert moved/issuers/corp/ca.pem

echo "The second run takes what is new, also a revocation that no CRL has yet"
put pki/config/crl '{"auto_rebuild": true}' >/dev/null
revoke "$late"
issue web newest.example.org >/dev/null
says "124 certificates in Vault, 2 fetched" c ca from-vault pki --out moved --issuer issuing --dry-run
has "mounts/pki.yaml is kept"
has "1 revocations are new, 1 are known; 0 cannot; nothing was done"
rm -r moved/policies
says "124 certificates in Vault, 0 fetched" c ca from-vault pki --out moved --issuer issuing
has "issuer corp: 123 certificates are imported into corp; 1 revocations are new, 1 were known; 0 skipped"
says "revoked" c cert show "$late"
has late.example.org

echo "The drafts apply, and Vault's own command works with them"
decided apply -f moved/policies
for role in web mesh lab; do c service-account create $role --role enroller --out $role.token; done
ours() { role=$1; shift; VAULT_ADDR=$SERVER VAULT_CACERT=$SITE/root.pem VAULT_TOKEN=$(cat $role.token) vault write -field=certificate pki/issue/$role "$@"; }
ours web common_name=a.b.example.org ip_sans=10.0.0.1 >web.pem
openssl verify -CAfile moved/issuers/corp/ca.pem web.pem
says "C=DE,O=Corp,CN=a.b.example.org" openssl x509 -in web.pem -noout -subject -nameopt sep_comma_plus
says "Code: 400" ours web common_name=example.org
says "BEGIN CERTIFICATE" ours mesh common_name=a.b.c uri_sans=spiffe://cluster.local/ns/shop/sa/web
says "BEGIN CERTIFICATE" ours lab common_name=db-2.lab.example
says "Code: 400" ours lab common_name=www.lab.example
