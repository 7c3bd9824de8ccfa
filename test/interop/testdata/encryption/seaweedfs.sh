cat > s3.json <<END
{"identities": [{"name": "admin", "credentials": [{"accessKey": "id", "secretKey": "secret"}], "actions": ["Admin", "Read", "Write", "List"]}],
 "kms": {"default_provider": "chancery", "providers": {"chancery": {"type": "aws", "endpoint": "$AWS_ENDPOINT_URL_KMS",
  "region": "us-east-1", "access_key": "$AWS_ACCESS_KEY_ID", "secret_key": "$AWS_SECRET_ACCESS_KEY"}}}}
END
mkdir data
weed server -ip 127.0.0.1 -dir data -master.peers none -master.volumeSizeLimitMB 8 -volume.max 20 -volume.minFreeSpace 0 \
	-s3 -s3.config s3.json > weed.log 2>&1 &
s3() { curl -sS --fail-with-body --aws-sigv4 aws:amz:us-east-1:s3 -u id:secret -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$@"; }
await $! s3 -X PUT http://127.0.0.1:8333/shop
await $! s3 -T doc.aws http://127.0.0.1:8333/shop/plain
AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=secret aws s3api put-object --endpoint-url http://127.0.0.1:8333 --bucket shop --key secret \
	--body secret --server-side-encryption aws:kms --ssekms-key-id alias/orders || fail "not stored"
s3 http://127.0.0.1:8333/shop/secret | cmp - secret || fail "not read"
if grep -r $text data; then fail "a file has the object's text"; fi
chancery encryption pending orders | grep 'data-key .*shop'
