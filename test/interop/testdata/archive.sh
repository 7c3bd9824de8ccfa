# A CA archives to a bucket in which nothing can be deleted, and erases personal data all the same.
echo '{"identities": [{"name": "admin", "credentials": [{"accessKey": "id", "secretKey": "secret"}], "actions": ["Admin"]}]}' > s3.json
mkdir store
weed server -ip 127.0.0.1 -dir store -master.peers none -master.volumeSizeLimitMB 8 -volume.max 20 -volume.minFreeSpace 0 -volume.port 8090 \
	-s3 -s3.config s3.json > weed.log 2>&1 &
bucket=http://127.0.0.1:8333/history
s3() { curl -sS --fail-with-body --aws-sigv4 aws:amz:us-east-1:s3 -u id:secret -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$@"; }
await $! s3 -X PUT -H 'x-amz-bucket-object-lock-enabled: true' $bucket
await $! s3 -X PUT "$bucket?object-lock=" -H 'Content-Type: application/xml' --data-binary '<ObjectLockConfiguration
	xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><ObjectLockEnabled>Enabled</ObjectLockEnabled>
	<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>'

cat > archive.yaml <<END
ledger:
  sweep: 200ms
archive:
  after: 1s
  s3: {endpoint: "http://127.0.0.1:8333", region: us-east-1, bucket: history, prefix: ca/, access_key: id, secret_key: "env:S3_KEY"}
END
export S3_KEY=secret
unset -f chancery # this CA is not one of the test's sites
chancery dev --config archive.yaml --log info > ca.log 2>&1 &
ca=$!
await $ca grep -q 'audit verify' ca.log
chancery cert issue jane.example.lab --out jane
for i in $(seq 130); do chancery cert issue "host-$i.example.lab" --out "host-$i" > /dev/null; done
personal_files() { test "$(s3 "$bucket?list-type=2" | grep -o 'personal-[0-9a-f]*\.bin' | sort -u | wc -l)" = "$1"; }
await $ca personal_files 1

label=$(s3 "$bucket?list-type=2" | grep -o 'ca/[0-9a-f]*/ledger.txt' | head -n 1)
s3 -I "$bucket/$label" > headers
grep -i '^x-amz-object-lock-mode: COMPLIANCE' headers || fail "the bucket is not locked"
if grep -i '^cache-control: public' headers; then fail "caches may keep the archive"; fi

chancery audit why jane.pem --dir data --config archive.yaml | grep '^asked .*jane.example.lab'
chancery audit erase --value jane.example.lab --reason asked
await $ca personal_files 2
chancery audit why jane.pem --dir data --config archive.yaml | grep '^asked .*erased'
chancery audit verify --dir data --config archive.yaml | grep '^archived  *256 '
chancery audit export --dir data --config archive.yaml --out export
"$VERIFIER" --any-ledger export jane.pem

# A refusal is not taken for damage.
code=0
S3_KEY=wrong chancery audit verify --dir data --config archive.yaml > refused 2>&1 || code=$?
test $code = 1 && grep SignatureDoesNotMatch refused || fail "with a wrong key: $code $(cat refused)"
