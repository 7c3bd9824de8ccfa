export BAO_ADDR=$VAULT_ADDR BAO_TOKEN=$VAULT_TOKEN BAO_CACERT=$VAULT_CACERT
# state PROVIDER BLOCK
state() {
	mkdir "$1"
	cat > "$1/main.tf" <<END
variable "chancery_access_key" {}
variable "chancery_secret_key" {}
terraform {
  encryption {
    $2
    method "aes_gcm" "m" { keys = key_provider.$1.chancery }
    state { method = method.aes_gcm.m }
  }
}
output "secret" { value = "$text" }
END
	tofu -chdir="$1" apply -auto-approve -no-color
	if grep $text "$1/terraform.tfstate"; then fail "the state is in the clear"; fi
	tofu -chdir="$1" output -raw secret | cmp - secret
	chancery audit list --ciphertext "$1/terraform.tfstate" | grep 'decrypt  *done  *app '
}
# The variables for the rest of AWS are left to AWS.
export TF_VAR_chancery_access_key=$AWS_ACCESS_KEY_ID TF_VAR_chancery_secret_key=$AWS_SECRET_ACCESS_KEY
export AWS_ACCESS_KEY_ID=of-aws AWS_SECRET_ACCESS_KEY=of-aws
unset AWS_CA_BUNDLE SSL_CERT_FILE
state aws_kms "$(cat doc.tofu)"
state openbao 'key_provider "openbao" "chancery" { key_name = "orders" }'
