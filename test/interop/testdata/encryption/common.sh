# Sourced before each script. The folder has root.pem, the tokens, and the blocks of the manual as doc.NAME.
. ./doc.aws
. ./doc.vault
export SSL_CERT_FILE=$PWD/root.pem CURL_CA_BUNDLE=$PWD/root.pem
text=a-secret-of-the-customer
printf %s $text > secret

. "$SCRIPTS/../checks.sh"
set -x
