. "$SCRIPTS/agent.sh"
cp secret letter
. ./doc.cms > opened
cmp opened secret
openssl pkeyutl -encrypt -pubin -inkey inbox.pub -pkeyopt rsa_padding_mode:oaep -in secret -out bare
decrypt() { pkcs11-tool --module "$PKCS11_MODULE_PATH" --decrypt -m RSA-PKCS-OAEP -i bare -o opened "$@"; }
decrypt --hash-algorithm SHA-1 --mgf MGF1-SHA1
cmp opened secret
refused CKR_ decrypt --hash-algorithm SHA256 --mgf MGF1-SHA256
chancery audit list --ciphertext bare > trace
test "$(grep -c 'decrypt  *done  *aws-2 ' trace)" = 1
grep 'decrypt  *refused' trace
