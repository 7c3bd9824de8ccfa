mkdir -p mirror/registry.opentofu.org/hashicorp
cp -rs "$PROVIDERS/registry.terraform.io/hashicorp/vault" mirror/registry.opentofu.org/hashicorp
export TF_CLI_ARGS_init=-plugin-dir=mirror TF_CLI_ARGS=-no-color
export VAULT_ADDR=$CA VAULT_CACERT=$PWD/etc/ssl/chancery-root.pem VAULT_TOKEN=$TENANTS_TOKEN
cat > main.tf <<'END'
variable "oldest" { default = 1 }
resource "vault_transit_secret_backend_key" "tenant" {
  backend                = "transit"
  name                   = "tenant-42"
  derived                = true
  deletion_allowed       = true
  auto_rotate_period     = 2592000
  min_decryption_version = var.oldest
}
END
tofu init
tofu apply -auto-approve
vault write -f transit/keys/tenant-42/rotate
tofu apply -auto-approve | grep '0 added, 0 changed, 0 destroyed'
tofu apply -auto-approve -var oldest=2 | grep '0 added, 1 changed, 0 destroyed'
[ "$(vault read -field=min_decryption_version transit/keys/tenant-42)" = 2 ]
tofu destroy -auto-approve -var oldest=2
if vault read transit/keys/tenant-42; then fail "the key is still there"; fi
