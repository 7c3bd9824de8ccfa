# conda-forge has the provider under the address of Terraform's registry.
mkdir -p mirror/registry.opentofu.org/hashicorp
cp -rs "$PROVIDERS/registry.terraform.io/hashicorp/vault" mirror/registry.opentofu.org/hashicorp
export TF_CLI_ARGS_init=-plugin-dir=mirror TF_CLI_ARGS=-no-color
cp doc.terraform main.tf
export TF_LOG_PROVIDER=debug TF_LOG_PATH=$PWD/provider.trace
. ./doc.apply
grep -i 'using Vault token with the following policies' provider.trace # it says so of its child token
jq -r '.resources[0].instances[0].attributes | .private_key, .certificate, .issuing_ca' terraform.tfstate > www.pem
serves www.pem www.example.internal
tofu apply -auto-approve | grep '0 added, 0 changed, 0 destroyed'
if listed "$(serial www.pem)"; then fail "the certificate is revoked too early"; fi
tofu destroy -auto-approve
revoked www.pem
