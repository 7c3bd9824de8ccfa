# Stands in for SignServer: a key on the token, and its certificate from another CA.
openssl genpkey -quiet -algorithm RSA -pkeyopt rsa_keygen_bits:2048 -out corp-root.key
openssl req -x509 -key corp-root.key -subj "/CN=Corp Root CA" -days 3650 -addext keyUsage=keyCertSign,cRLSign -out corp-root.pem
token() {
  sudo runuser -u chancery-hsm -- pkcs11-tool --module /usr/lib/softhsm/libsofthsm2.so --token-label ca-alpha \
    --pin "$(sudo cat /etc/chancery/pins/alpha-pin)" --label signer001 --id 01 "$@"
}
token --keypairgen --key-type rsa:3072 --usage-sign --usage-decrypt
token --read-object --type pubkey > public.der
openssl x509 -new -force_pubkey public.der -subj "/CN=Corp Releases" -CA corp-root.pem -CAkey corp-root.key -days 365 \
  -extfile <(printf 'keyUsage=critical,digitalSignature\nextendedKeyUsage=codeSigning\n') | cat - corp-root.pem > signer.pem
