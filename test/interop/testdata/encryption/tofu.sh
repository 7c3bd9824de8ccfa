export BAO_ADDR=$VAULT_ADDR BAO_TOKEN=$VAULT_TOKEN BAO_CACERT=$VAULT_CACERT
# state PROVIDER SETTINGS
state() {
	mkdir "$1"
	cat > "$1/main.tf" <<END
terraform {
  encryption {
    key_provider "$1" "k" {
      $2
    }
    method "aes_gcm" "m" { keys = key_provider.$1.k }
    state { method = method.aes_gcm.m }
  }
}
output "secret" { value = "$text" }
END
	tofu -chdir="$1" apply -auto-approve -no-color
	if grep $text "$1/terraform.tfstate"; then fail "the state is in the clear"; fi
	tofu -chdir="$1" output -raw secret | cmp - secret
	chancery sealing trace "$1/terraform.tfstate" | grep 'open  *done  *machine:app'
}
state aws_kms 'kms_key_id = "alias/orders"
	key_spec = "AES_256"
	skip_credentials_validation = true
	skip_requesting_account_id = true'
state openbao 'key_name = "orders"'
