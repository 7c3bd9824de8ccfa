# The certificate is past half of its lifetime, so the plugin renews it.
cp kms.pem first.pem
command chancery login "$ADMIN" --roots root.pem --client-cert kms.pem --client-key kms.key
command chancery kms-plugin --key cluster --socket "$PWD/kms.sock" > plugin.log 2>&1 &
await $! grep 'certificate renewed' plugin.log
if cmp kms.pem first.pem; then fail "the certificate was not renewed"; fi
command chancery kms-plugin --key cluster --dry-run --server "$ADMIN" --roots root.pem --client-cert kms.pem --client-key kms.key | grep cluster/v1/
refused data.open chancery kms-plugin --key cluster --dry-run --token-file backup.token
