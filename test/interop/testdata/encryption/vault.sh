# Vault's own client against this server, then ciphertexts of a real Vault moved here and back.
vault write -field ciphertext transit/datakey/wrapped/orders bits=128 | vault write -field plaintext transit/decrypt/orders ciphertext=- > key
test "$(base64 -d key | wc -c)" = 16
vault status | grep 'Sealed  *false'
vault list transit/keys | grep -x orders
(unset VAULT_TOKEN; vault login - < app.token > login.log; vault token lookup | grep 'ttl  *2[34]h')
head -c 100 /dev/zero | base64 | vault write -field ciphertext transit/encrypt/orders plaintext=-
refused 'wrapping is not supported' vault write -wrap-ttl 60 -f transit/datakey/plaintext/orders
export VAULT_ADDR=http://127.0.0.1:8200 VAULT_TOKEN=root
vault server -dev -dev-root-token-id root > vault.log 2>&1 &
await $! curl -fsS -H 'X-Vault-Token: root' -d '{"type": "transit"}' $VAULT_ADDR/v1/sys/mounts/transit
vault write -field ciphertext transit/encrypt/old plaintext=aGk= > theirs
chancery reencrypt theirs --from vault:transit/old --to orders --out ours
chancery audit list --ciphertext ours | grep 'encrypt  *done'
test "$(vault write -field plaintext transit/decrypt/old ciphertext="$(chancery reencrypt ours --to vault:old)")" = aGk=
