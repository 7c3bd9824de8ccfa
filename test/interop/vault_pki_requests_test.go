package interop

// In these requests, $NAME is a value of pkiValues or of pkiPeer.remember.

const (
	asLogin = "X-Vault-Token: $LOGIN"
	asChild = "X-Vault-Token: $CHILD"
	www     = `"common_name": "www.example.org"`

	readCertificate = "`cert/SERIAL`, `cert/ca`, `cert/ca_chain`, `cert/crl`"
)

var loginRequests = []vaultRequest{
	{line: "POST auth/ci/login", body: `{"role": "job", "jwt": "$JWT"}`, header: noToken},
	{line: "PUT pki/sign/web", body: `{"csr": "$CSR"}`, header: asLogin},
	{line: "PUT auth/ci/login", body: `{"role": "job", "jwt": "$JWT"}`, header: "X-Vault-Token: other"},
	{line: "POST auth/ci/login", body: `{"role": "other", "jwt": "$JWT"}`, header: noToken},
	{line: "POST auth/ci/login", body: `{"jwt": "$JWT"}`, header: noToken},
	{line: "POST auth/ci/login", body: `{"role": "job"}`, header: noToken},
	{line: "POST auth/ci/login", body: `{"role": "job", "jwt": "$JWT_BRANCH"}`, header: noToken},
	{line: "POST auth/ci/login", body: `{"role": "job", "jwt": "$JWT_ELSEWHERE"}`, header: noToken},
	{line: "POST auth/ci/login", body: `{"role": "job", "jwt": "$JWT_EXPIRED"}`, header: noToken},
	{line: "GET auth/ci/login", header: noToken},
	{line: "POST auth/missing/login", body: `{"role": "job", "jwt": "$JWT"}`, header: noToken, differs: "a login that does not exist"},
	{line: "POST auth/approle/login", body: `{"role_id": "app", "secret_id": "other"}`, header: noToken},
	{line: "POST auth/approle/login", body: `{"role_id": "other", "secret_id": "$SECRET"}`, header: noToken},
	{line: "POST auth/approle/login", body: `{"role_id": "app"}`, header: noToken},
	{line: "POST auth/approle/login", body: `{"role_id": "app", "secret_id": "$SECRET"}`, header: noToken},

	// The token of that login, and its children.
	{line: "GET auth/token/lookup-self", header: asLogin},
	{line: "PUT auth/token/renew-self", body: `{"increment": 0}`, header: asLogin},
	{line: "PUT auth/token/renew-self", body: `{"increment": "30m"}`, header: asLogin,
		differs: "a renewal by less than is left", at: "auth.lease_duration"},
	{line: "PUT auth/token/renew-self", body: `{"increment": "100h"}`, header: asLogin,
		differs: "a renewal by more than the login's `ttl`", at: "auth.lease_duration warnings"},
	{line: "POST auth/token/create", body: `{"ttl": "1200s", "explicit_max_ttl": "1200s", "renewable": false, "display_name": "terraform"}`,
		header: asLogin},
	{line: "GET auth/token/lookup-self", header: asChild,
		differs: "`lookup-self` of a token with `explicit_max_ttl`", at: "data.explicit_max_ttl"},
	{line: "PUT auth/token/renew-self", header: asChild},
	{line: "POST auth/token/create", body: `{"policies": ["root"]}`, header: asLogin},
	{line: "POST auth/token/create", body: `{"no_parent": true}`, header: asLogin},
	{line: "POST auth/token/create", body: `{"ttl": "30m", "num_uses": 1}`, header: asLogin, differs: "a child token with `num_uses`"},
	{line: "POST auth/token/create", body: `{"ttl": "30m"}`, header: asLogin},
	{line: "PUT auth/token/renew-self", header: asChild},
	{line: "PUT pki/sign/web", body: `{"csr": "$CSR"}`, header: asChild},
	{line: "POST auth/token/lookup", body: `{"token": "$CHILD"}`, differs: "`auth/token/lookup`, and other paths about another's token"},
	{line: "PUT auth/token/revoke-self", header: asLogin},
	{line: "GET auth/token/lookup-self", header: asLogin},
	{line: "GET auth/token/lookup-self", header: asChild},
	{line: "PUT auth/token/renew-self", header: asLogin},
}

var pkiRequests = []vaultRequest{
	// Signing.
	{line: "POST pki/sign/web", body: `{"csr": "$CSR"}`},
	{line: "POST pki/sign/web", body: `{"csr": "$CSR_CN"}`},
	{line: "POST pki/sign/web", body: `{"csr": "$CSR_CN", "exclude_cn_from_sans": "true"}`},
	{line: "POST pki/sign/web", body: `{"csr": "$CSR_SAN"}`},
	{line: "POST pki/sign/web", body: `{"csr": "$CSR_EMPTY", ` + www + `}`,
		differs: "`sign` with a `common_name` that the CSR lacks", at: "warnings"},
	{line: "POST pki/sign/web", body: `{"csr": "$CSR", "common_name": "other.example.org", "alt_names": "more.example.org"}`},
	{line: "POST pki/sign/web", body: `{"csr": "$CSR", ` + www + `, "alt_names": "www.example.org,api.example.org", "ip_sans": "",
		"uri_sans": "", "ttl": "2160h0m0s", "exclude_cn_from_sans": "true"}`}, // as cert-manager does
	{line: "POST pki/sign/web", body: `{"csr": "$CSR", "format": "pem_bundle"}`},
	{line: "POST pki/sign/web", body: `{"csr": "$CSR", "format": "der"}`},
	{line: "POST pki/sign/web", body: `{"csr": "$CSR", "format": "other"}`},
	{line: "POST pki/sign/web", body: `{"csr": "$CSR", "remove_roots_from_chain": true}`},
	{line: "POST pki/sign/web", body: `{"csr": "$CSR", "unknown": 1}`},
	{line: "POST pki/sign/web", body: `{"csr": "$CSR_FOREIGN"}`},
	{line: "POST pki/sign/web", body: `{"csr": "no CSR"}`},
	{line: "POST pki/sign/web", body: `{}`},
	{line: "POST pki/sign/rsa", body: `{"csr": "$CSR"}`, differs: "`sign` with another kind of key than `issue` generates"},
	{line: "POST pki/sign/missing", body: `{"csr": "$CSR"}`},
	{line: "POST missing/sign/web", body: `{"csr": "$CSR"}`},
	{line: "POST pki/sign/web", body: `{"csr": "$CSR"}`, header: noToken},
	{line: "POST pki/sign/web", body: `{"csr": "$CSR"}`, header: "X-Vault-Token: other"},
	{line: "GET pki/sign/web"},
	{line: "POST pki/issuer/default/sign/web", body: `{"csr": "$CSR"}`},
	{line: "POST pki/issuer/missing/sign/web", body: `{"csr": "$CSR"}`, differs: "an issuer that does not exist"},
	{line: "POST pki/sign-verbatim", body: `{"csr": "$CSR", "ttl": "1h"}`, differs: "`sign-verbatim`"},

	// Generated keys.
	{line: "PUT pki/issue/web", body: `{` + www + `}`},
	{line: "PUT pki/issue/rsa", body: `{` + www + `}`},
	{line: "PUT pki/issue/web", body: `{` + www + `, "alt_names": "a.example.org, *.b.example.org", "ip_sans": ["10.0.0.1"],
		"uri_sans": "spiffe://example.org/web"}`},
	{line: "PUT pki/issue/web", body: `{` + www + `, "alt_names": "", "ip_sans": "", "uri_sans": "", "other_sans": "", "ttl": null,
		"format": "pem", "private_key_format": "der", "exclude_cn_from_sans": false}`}, // as Ansible does
	{line: "PUT pki/issue/web", body: `{"alt_names": "a.example.org"}`},
	{line: "PUT pki/issue/web", body: `{` + www + `, "private_key_format": "pkcs8"}`},
	{line: "PUT pki/issue/web", body: `{` + www + `, "format": "der"}`},
	{line: "PUT pki/issue/web", body: `{` + www + `, "format": "der", "private_key_format": "pkcs8"}`},
	{line: "PUT pki/issue/web", body: `{` + www + `, "format": "pem_bundle"}`},
	{line: "PUT pki/issue/web", body: `{"common_name": "www.example.com"}`},
	{line: "PUT pki/issue/web", body: `{` + www + `, "alt_names": "www.example.com"}`},
	{line: "PUT pki/issue/web", body: `{` + www + `, "uri_sans": "spiffe://example.com/web"}`},
	{line: "PUT pki/issue/web", body: `{` + www + `, "ip_sans": "no address"}`},
	{line: "PUT pki/issue/web", body: `{` + www + `, "user_ids": "jane"}`},
	{line: "PUT pki/issue/web", body: `{}`, differs: "`issue` without any name"},
	{line: "PUT pki/issuer/default/issue/web", body: `{` + www + `}`},

	// Lifetimes.
	{line: "PUT pki/issue/web", body: `{` + www + `, "ttl": 7200}`},
	{line: "PUT pki/issue/web", body: `{` + www + `, "ttl": "7200"}`},
	{line: "PUT pki/issue/web", body: `{` + www + `, "ttl": "10d"}`},
	{line: "PUT pki/issue/web", body: `{` + www + `, "ttl": ""}`},
	{line: "PUT pki/issue/web", body: `{` + www + `, "ttl": "9000h"}`},
	{line: "PUT pki/issue/web", body: `{` + www + `, "ttl": "soon"}`},
	{line: "PUT pki/issue/web", body: `{` + www + `, "ttl": "-1h"}`},
	{line: "PUT pki/issue/web", body: `{` + www + `, "ttl": "1h", "not_after": "$TOMORROW"}`},
	{line: "PUT pki/issue/web", body: `{` + www + `, "not_after": "$TOMORROW"}`},

	// Reading and revoking that certificate.
	{line: "GET pki/cert/$SERIAL", header: noToken, differs: readCertificate, at: "data.authority_key_id mount_type"},
	{line: "GET pki/cert/$HYPHENS", header: noToken, differs: readCertificate, at: "data.authority_key_id mount_type"},
	{line: "GET pki/cert/01:02", header: noToken},
	{line: "PUT pki/revoke", body: `{"serial_number": "$SERIAL"}`, header: noToken},
	{line: "PUT pki/revoke", body: `{"serial_number": "$SERIAL"}`},
	{line: "PUT pki/revoke/", body: `{"serial_number": "$HYPHENS"}`, differs: "`revoke/` with a final slash"},
	{line: "GET pki/cert/$SERIAL", header: noToken, differs: readCertificate, at: "data.authority_key_id data.issuer_id mount_type"},
	{line: "PUT pki/issue/web", body: `{` + www + `}`},
	{line: "PUT pki/revoke", body: `{"certificate": "$CERTIFICATE"}`},
	{line: "PUT pki/revoke", body: `{"serial_number": "01:02"}`},
	{line: "PUT pki/revoke", body: `{}`},

	// Public reads.
	{line: "GET pki/ca", header: noToken},
	{line: "GET pki/ca/pem", header: noToken},
	{line: "GET pki/ca_chain", header: noToken},
	{line: "GET pki/crl", header: noToken},
	{line: "GET pki/crl/pem", header: noToken},
	{line: "GET pki/cert/ca", header: noToken, differs: readCertificate, at: "data.authority_key_id mount_type"},
	{line: "GET pki/cert/ca_chain", header: noToken, differs: readCertificate, at: "data.authority_key_id mount_type"},
	{line: "GET pki/cert/crl", header: noToken, differs: readCertificate, at: "mount_type"},
	{line: "GET pki/ca/pem", header: "X-Vault-Token: other"},
	{line: "GET pki/issuer/default/pem", header: noToken, differs: "`issuer/REF/pem` without a token"},
	{line: "LIST pki/certs", differs: "listing `certs` or `issuers`"},
	{line: "LIST pki/issuers", differs: "listing `certs` or `issuers`"},

	// CAs of others.
	{line: "PUT top/root/sign-intermediate", body: `{"csr": "$CSR_CA", "use_csr_values": true, "ttl": "86400", "max_path_length": 0,
		"permitted_uri_domains": "example.org"}`,
		differs: "`sign-intermediate` with those limits", at: "data.ca_chain.0 data.certificate"},
	{line: "PUT top/root/sign-intermediate", body: `{"csr": "$CSR_CA", "common_name": "Mesh", "organization": "SPIFFE", "country": "",
		"uri_sans": "spiffe://example.org", "ttl": "86400"}`,
		differs: "`sign-intermediate` without limits", at: "data.ca_chain.0 data.certificate"}, // as SPIRE does
	{line: "PUT top/root/sign-intermediate", body: `{"csr": "$CSR_CA", "use_csr_values": true, "max_path_length": 1}`,
		differs: "`sign-intermediate` with a `max_path_length` above 0"},
	{line: "PUT top/root/sign-intermediate", body: `{}`},

	// Mounts and roles.
	{line: "LIST pki/roles"},
	{line: "GET pki/roles?list=true"},
	{line: "GET pki/roles/missing"},
	{line: "GET pki/roles/web", differs: "reading a role", at: manyMembers},
	{line: "GET sys/mounts/pki", differs: "reading or listing mounts", at: manyMembers},
	{line: "GET sys/mounts/missing"},
	{line: "GET sys/mounts", differs: "reading or listing mounts", at: manyMembers},
	{line: "GET sys/internal/ui/mounts/pki/issue/web", differs: "reading or listing mounts", at: manyMembers},
	{line: "GET sys/internal/ui/mounts/missing/issue/web", differs: "`sys/internal/ui/mounts` of a path without a mount"},
	{line: "POST pki/roles/new", body: `{}`, differs: "creating a role or a CA"},
	{line: "POST sys/mounts/new", body: `{"type": "pki"}`, differs: "creating a mount"},
	{line: "POST top/root/generate/internal", body: `{"common_name": "New", "key_type": "ec"}`, differs: "creating a role or a CA"},
}

const (
	sshKey       = `"public_key": "$SSH_KEY"`
	sshPasswords = "SSH: `creds`, `lookup` and `verify`"
)

var sshRequests = []vaultRequest{
	{line: "PUT ssh/sign/apps", body: `{` + sshKey + `}`},
	{line: "PUT ssh/sign/apps", body: `{` + sshKey + `, "valid_principals": "deploy, app-1", "ttl": "3h", "cert_type": "user"}`},
	{line: "PUT ssh/sign/apps", body: `{` + sshKey + `, "valid_principals": "", "key_id": "", "extensions": {}, "critical_options": {}}`},
	{line: "PUT ssh/sign/apps", body: `{` + sshKey + `, "valid_principals": "root"}`},
	{line: "PUT ssh/sign/apps", body: `{` + sshKey + `, "ttl": "5h"}`},
	{line: "PUT ssh/sign/apps", body: `{` + sshKey + `, "cert_type": "host"}`},
	{line: "PUT ssh/sign/apps", body: `{` + sshKey + `, "key_id": "jane"}`},
	{line: "PUT ssh/sign/apps", body: `{` + sshKey + `, "unknown": 1}`},
	{line: "PUT ssh/sign/apps", body: `{` + sshKey + `, "extensions": {"permit-pty": ""}}`},
	{line: "PUT ssh/sign/apps", body: `{` + sshKey + `, "extensions": "permit-pty"}`},
	{line: "PUT ssh/sign/apps", body: `{` + sshKey + `, "extensions": {"permit-pty": "", "permit-port-forwarding": ""}}`,
		differs: "SSH: an extension that the role lacks"},
	{line: "PUT ssh/sign/apps", body: `{` + sshKey + `, "extensions": {"permit-pty": "no"}}`, differs: "SSH: an extension with a value"},
	{line: "PUT ssh/sign/apps", body: `{` + sshKey + `, "critical_options": {"force-command": "id"}}`, differs: "SSH: `critical_options`"},
	{line: "PUT ssh/sign/apps", body: `{"public_key": "no key"}`},
	{line: "PUT ssh/sign/apps", body: `{}`},
	{line: "PUT ssh/sign/apps", body: `{` + sshKey + `}`, header: noToken},
	{line: "PUT ssh/sign/missing", body: `{` + sshKey + `}`},
	{line: "GET ssh/sign/apps"},
	{line: "PUT ssh-host/sign/web", body: `{` + sshKey + `, "cert_type": "host", "valid_principals": "www.example.org"}`},
	{line: "PUT ssh-host/sign/web", body: `{` + sshKey + `, "cert_type": "host", "valid_principals": "www.example.com"}`},
	{line: "PUT ssh-host/sign/web", body: `{` + sshKey + `, "cert_type": "host"}`},
	{line: "PUT ssh-host/sign/web", body: `{` + sshKey + `, "valid_principals": "www.example.org"}`},

	{line: "GET ssh/public_key", header: noToken},
	{line: "GET ssh-host/config/ca"},
	{line: "GET ssh-host/config/ca", header: noToken},
	{line: "LIST ssh/roles"},
	{line: "GET ssh/roles/missing"},
	{line: "GET ssh/roles/apps", differs: "reading a role", at: manyMembers},
	{line: "GET sys/mounts/ssh", differs: "reading or listing mounts", at: manyMembers},

	{line: "PUT ssh/issue/apps", body: `{"key_type": "ed25519"}`, differs: "SSH: `issue`"},
	{line: "PUT ssh/roles/otp", body: `{"key_type": "otp", "default_user": "deploy", "cidr_list": "127.0.0.0/8"}`,
		differs: "SSH: changing a role or `config/ca`"},
	{line: "PUT ssh/creds/otp", body: `{"ip": "127.0.0.1"}`, differs: sshPasswords},
	{line: "PUT ssh/lookup", body: `{"ip": "127.0.0.1"}`, differs: sshPasswords},
	{line: "DELETE ssh/config/ca", differs: "SSH: changing a role or `config/ca`"},
}
