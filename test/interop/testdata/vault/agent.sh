# The login brief is an AppRole whose tokens last 45 s. The Agent renews it at once, and then after two thirds of that time.
mkdir etc/vault
echo deploy > etc/vault/role-id
cp deploy.token etc/vault/secret-id
sed 's|method "approle" {|& mount_path = "auth/brief"|' doc.agent > agent.hcl
cat >> agent.hcl <<'END'
template {
  destination = "secret.pem"
  contents    = "{{ with secret \"pki/issue/web\" \"common_name=app.example.internal\" \"format=pem_bundle\" }}{{ .Data.certificate }}{{ end }}"
}
template {
  destination = "short.pem"
  contents    = "{{ with pkiCert \"pki/issue/web\" \"common_name=short.example.internal\" \"ttl=60s\" }}{{ .Key }}{{ .Cert }}{{ .CA }}{{ end }}"
}
END
start() { vault agent -config agent.hcl > agent.log 2>&1 & }
logged() { test "$(grep -c "$2" agent.log)" -ge "$1"; }
start
await $! test -s etc/ssl/www.pem -a -s secret.pem -a -s short.pem
serves etc/ssl/www.pem www.example.internal
serves secret.pem app.example.internal
sha256sum etc/ssl/www.pem secret.pem > lasting

# The third renewal comes when the token would have ended without the second.
await $! logged 3 'renewed auth token'
await $! logged 2 'rendered .*short.pem'
if logged 2 'authentication successful'; then fail "the Agent logged in again"; fi
sha256sum -c lasting
if logged 6 'rendered .*short.pem'; then fail "a short certificate is due for renewal at once"; fi

kill $!; wait $! || true
start
await $! logged 1 'rendered .*secret.pem'
grep www.pem lasting | sha256sum -c
