# Stands in for EJBCA: a CA whose key is on the token, its last CRL, and two rows of CertificateData, one of them revoked.
openssl req -x509 -newkey rsa:2048 -nodes -subj "/CN=Corp Root CA" -days 3650 -addext keyUsage=keyCertSign,cRLSign \
  -keyout corp-root.key -out corp-root.pem
openssl req -x509 -newkey rsa:3072 -nodes -subj "/CN=Corp Issuing CA" -days 1825 -addext keyUsage=keyCertSign,cRLSign \
  -CA corp-root.pem -CAkey corp-root.key -keyout corp.key -out corp.pem

printf 'base64Cert\tserialNumber\tstatus\texpireDate\trevocationDate\trevocationReason\n' > ejbca.txt
row() {
  cert=$(openssl x509 -new -force_pubkey <(openssl pkey -in corp-root.key -pubout) -subj "/CN=host$1.lab.internal" -set_serial "$1" \
    -CA corp.pem -CAkey corp.key -days 365 -outform DER | base64 -w0)
  printf '%s\t%s\t%s\t%s\t%s\t%s\n' "$cert" "$1" "$2" "$(date -d '365 days' +%s000)" "$3" "$4" >> ejbca.txt
}
row 4097 20 -1 -1
row 4098 40 "$(date +%s000)" 4

printf 'R\t%s\t%s,superseded\t1002\tunknown\t/CN=host4098.lab.internal\n' \
  "$(date -ud '365 days' +%y%m%d%H%M%SZ)" "$(date -u +%y%m%d%H%M%SZ)" > index.txt
echo 07 > crlnumber
openssl ca -gencrl -cert corp.pem -keyfile corp.key -md sha256 -crldays 1 -name old -out corp.crl \
  -config <(printf '[old]\ndatabase=index.txt\ncrlnumber=crlnumber\n')

write() {
  sudo runuser -u chancery-hsm -- pkcs11-tool --module /usr/lib/softhsm/libsofthsm2.so --token-label ca-alpha \
    --pin "$(sudo cat /etc/chancery/pins/alpha-pin)" --label signKey --id 01 --usage-sign --usage-decrypt --write-object "$@"
}
openssl pkey -in corp.key -outform DER -out /tmp/private.der
openssl pkey -in corp.key -outform DER -pubout -out /tmp/public.der
chmod a+r /tmp/private.der /tmp/public.der
write /tmp/private.der --type privkey --sensitive
write /tmp/public.der --type pubkey
