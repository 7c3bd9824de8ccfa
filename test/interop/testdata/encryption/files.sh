head -c 200000 /dev/urandom > report.pdf
. ./doc.files > trace
cmp report.pdf copy.pdf
grep 'data-key  *done .*context.customer=42' trace
grep 'decrypt  *done .*context.customer=42' trace
refused exists chancery decrypt report.pdf.sealed
head -c 150000 report.pdf.sealed > short.sealed
refused incomplete chancery decrypt short.sealed
test ! -e short
LC_ALL=C sed '2s/"42"/"43"/' report.pdf.sealed > other.sealed
refused 'another context' chancery decrypt other.sealed
chancery audit list --ciphertext other.sealed | grep 'decrypt  *refused .*context.customer=43'
chancery encrypt - --key orders < secret | chancery decrypt - | cmp - secret

# Out to each of the other protocols and in again. This server plays their part too.
blob=$(curl -fsS --aws-sigv4 aws:amz:eu-west-1:kms -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -H 'X-Amz-Target: TrentService.Encrypt' \
	-H 'Content-Type: application/x-amz-json-1.1' -d '{"KeyId": "alias/orders", "Plaintext": "aGk=", "EncryptionContext": {"vault": "a"}}' \
	"$AWS_ENDPOINT_URL_KMS/" | jq -r .CiphertextBlob)
echo '{"row": 7, "ciphertext": "'"$blob"'", "context": "YQ=="}' > 0
refused 'names this Chancery server' chancery reencrypt 0 --from aws: --to orders
AWS_ENDPOINT_URL_KMS=$(echo "$AWS_ENDPOINT_URL_KMS" | sed s/localhost/127.0.0.1/)
VAULT_ADDR=$AWS_ENDPOINT_URL_KMS
chancery reencrypt 0 --to aws:alias/cluster --out 1
chancery reencrypt 1 --from aws: --to orders --out 2
chancery reencrypt 2 --to vault:transit/cluster --out 3
chancery reencrypt 3 --from vault:cluster --to orders --out 4
chancery reencrypt 4 --to orders --out 5
jq -e '.row == 7 and (.ciphertext | startswith("vault:v1:"))' 5
curl -fsS -H "X-Vault-Token: $VAULT_TOKEN" -d @5 "$VAULT_ADDR/v1/transit/decrypt/orders" | grep -F '"aGk="'
echo nonsense >> 5
refused 'line 2' chancery reencrypt 5 --to orders --out 6
test ! -e 6
