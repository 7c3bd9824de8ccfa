# Sourced before each script. The folder has deploy.token, etc/ssl/chancery-root.pem, and the blocks of the manual as doc.NAME.
. "$SCRIPTS/../checks.sh"
root=$PWD/etc/ssl/chancery-root.pem
export VAULT_CACERT=$root
# serves FILE NAME: the file has a key, its certificate for that name, and what leads from there to the root.
serves() {
	openssl verify -CAfile "$root" -untrusted "$1" -purpose sslserver -verify_hostname "$2" "$1"
	test "$(openssl pkey -in "$1" -pubout)" = "$(openssl x509 -in "$1" -noout -pubkey)"
}
serial() { openssl x509 -in "$1" -noout -serial | cut -d= -f2; }
# revoked FILE: waits until the CRL of the mount lists the certificate.
revoked() { await $$ listed "$(serial "$1")"; }
listed() { curl -fsS --cacert "$root" "$CA/v1/pki/crl/pem" | openssl crl -noout -text | grep "Serial Number: $1"; }
set -x
