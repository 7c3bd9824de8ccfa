# What an XKS proxy must do, by version 1.0.3 of the specification.
set +x
checks=0
login() {
	chancery service-account aws-key --token-file "$1.token" --xks "$2" > store.json
	prefix=$(jq -r .XksProxyUriPath store.json)
	user=$(jq -r '.XksProxyAuthenticationCredential | .AccessKeyId + ":" + .RawSecretAccessKey' store.json)
}
# ask PATH MEMBERS STATUS CONDITION
ask() {
	status=$(curl -sS -o answer.log -w '%{http_code}' --aws-sigv4 aws:amz:us-east-1:kms-xks-proxy -u "$user" -X "${method:-POST}" \
		-H 'Content-Type: application/json' -d "{$2}" "$VAULT_ADDR$prefix/$1")
	checks=$((checks + 1))
	test "$status" = "$3" && jq -e "$4" answer.log > /dev/null || fail "check $checks: $1 $2: status $status; want $3 and $4"
}
error() { ask "$1" "$2" "$3" ".errorName == \"$4Exception\" and (.errorMessage | length < 512)"; }
meta() { echo '"requestMetadata": {"kmsRequestId": "4112f4d6", "kmsOperation": "'"$1"'"'"$2"'}'; }
parts() { jq -c '{ciphertext, initializationVector, authenticationTag, ciphertextMetadata} | '"${1:-.}" sealed | tr -d '{}'; }
alice=', "awsPrincipalArn": "arn:aws:iam::123456789012:user/alice"'
arns=$alice', "kmsKeyArn": "arn:aws:kms:us-east-1:123456789012:key/1"'
use="$(meta Encrypt "$arns")"', "encryptionAlgorithm": "AES_GCM"'
hello='"plaintext": "aGVsbG8="' aad='"additionalAuthenticatedData": "YWFk"' integrity='"ciphertextDataIntegrityValueAlgorithm": "SHA_256"'

login aws-1 aws
echo "$user" | grep -Eqx '[A-Z2-7]{20,30}:[A-Za-z0-9/+=]{43,64}'
for operation in CreateCustomKeyStore ConnectCustomKeyStore UpdateCustomKeyStore KmsHealthCheck; do
	ask health "$(meta $operation)" 200 '.xksProxyFleetSize > 0 and .xksProxyVendor and .xksProxyModel and .ekmVendor and
		(.ekmFleetDetails | length == 2 and all(.id and .model) and any(.healthStatus == "ACTIVE"))'
done
error health '' 400 Validation
error health '"requestMetadata": {}' 400 Validation
error health '{' 400 Validation
method=GET; ask health '' 405 .errorName; method=POST
good=$user
for user in "CHANCERYAAAAAAAAAAAAA:${good#*:}" "${good}x"; do error health "$(meta KmsHealthCheck)" 401 AuthenticationFailed; done
login app aws; error health "$(meta KmsHealthCheck)" 401 AuthenticationFailed
login aws-1 other; error health "$(meta KmsHealthCheck)" 404 InvalidUriPath
login aws-1 aws; error keys/orders/sign "$use" 404 InvalidUriPath

described='.keySpec == "AES_256" and .keyUsage == ["ENCRYPT", "DECRYPT"] and .keyStatus == "ENABLED"'
ask keys/orders/metadata "$(meta DescribeKey "$arns")" 200 "$described"
ask keys/orders/metadata "$(meta CreateKey "$alice")" 200 "$described"
ask keys/orders/metadata "$(meta SomethingNew "$arns"', "new": 1'), \"newer\": []" 200 "$described"
for operation in metadata encrypt decrypt; do
	error keys/orders/$operation '' 400 Validation
	error keys/missing/$operation "$use, $hello" 404 KeyNotFound
done
error keys/cluster/metadata "$use" 404 KeyNotFound # the machine has roles for it, but the store does not list it

error keys/orders/encrypt "$use" 400 Validation
error keys/orders/encrypt "$use"', "plaintext": "*"' 400 Validation
error keys/orders/encrypt "$(meta Encrypt "$arns"), $hello"', "encryptionAlgorithm": "AES_CBC"' 400 Validation
error keys/orders/encrypt "$use, $hello"', "ciphertextDataIntegrityValueAlgorithm": "MD5"' 400 Validation
ask keys/orders/encrypt "$use, $hello" 200 '[.ciphertext, .initializationVector, .authenticationTag | length] == [8, 16, 24] and
	(.ciphertextMetadata | length <= 24) and .ciphertextDataIntegrityValue == null'
cp answer.log sealed
ask keys/orders/decrypt "$use, $(parts)" 200 '.plaintext == "aGVsbG8="'
error keys/orders/decrypt "$use, $(parts), $aad" 400 InvalidCiphertext

ask keys/orders/encrypt "$use, $hello, $aad, $integrity" 200 ".ciphertext != $(jq .ciphertext sealed)"
cp answer.log sealed
sum=$(jq -r '"YWFk", .ciphertextMetadata, .initializationVector, .ciphertext, .authenticationTag' sealed |
	while read -r part; do echo "$part" | base64 -d; done | openssl dgst -sha256 -binary | base64)
test "$sum" = "$(jq -r .ciphertextDataIntegrityValue sealed)" || fail "the integrity value"
ask keys/orders/decrypt "$use, $(parts), $aad" 200 '.plaintext == "aGVsbG8="'
error keys/orders/decrypt "$use, $(parts)" 400 InvalidCiphertext
error keys/orders/decrypt "$use, $(parts)"', "additionalAuthenticatedData": "YWFl"' 400 InvalidCiphertext
for part in ciphertext initializationVector authenticationTag ciphertextMetadata; do
	error keys/orders/decrypt "$use, $aad, $(parts ".$part |= \"AAAAAA\" + .[6:]")" 400 InvalidCiphertext
done
error keys/orders/decrypt "$use, $aad, $(parts 'del(.authenticationTag)')" 400 Validation

long=$(head -c 4300 /dev/urandom | base64 -w0) aad='"additionalAuthenticatedData": "'$(head -c 8192 /dev/urandom | base64 -w0)'"'
ask keys/orders/encrypt "$use, $aad, $integrity, \"plaintext\": \"$long\"" 200 ".ciphertext | length == ${#long}"
cp answer.log sealed
ask keys/orders/decrypt "$use, $aad, $(parts)" 200 ".plaintext == \"$long\""

login aws-2 aws # the second credential, which here only decrypts
ask keys/orders/decrypt "$use, $aad, $(parts)" 200 ".plaintext == \"$long\""
ask keys/orders/metadata "$use" 200 '.keyUsage == ["DECRYPT"]'
error keys/orders/encrypt "$use, $hello" 400 InvalidKeyUsage
login aws-1 narrow
error keys/orders/encrypt "$use, $hello" 403 AccessDenied
chancery key disable orders --reason test
login aws-1 aws
ask keys/orders/metadata "$use" 200 '.keyStatus == "DISABLED"'
error keys/orders/decrypt "$use, $aad, $(parts)" 400 InvalidState
chancery key enable orders --reason test
test $checks = 47 || fail "$checks checks ran"
