package kms

import (
	"context"
	"slices"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/feature/connect"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/plaintext"
)

// The uses for which a program is connected to an encryption key.
const (
	encryptAndDecrypt connect.Use = "encryption"
	encryptOnly       connect.Use = "encrypt-only"
	decryptOnly       connect.Use = "decrypt-only"
)

func templates() []connect.Template {
	template := func(use connect.Use, place int, roles ...rbac.Role) connect.Template {
		o := connect.Template{
			Use: use, Place: place, Gives: connect.Token, PolicyKind: PolicyKind, Example: "shop",
			Roles: roles, Purposes: []string{audit.PurposeEncryption.String()}, Algorithm: keyalg.HMAC256,
			Encrypts: true, ExistingKey: use == decryptOnly, Lines: connectionLines,
		}
		if use != encryptAndDecrypt {
			o.VariantOf = encryptAndDecrypt
		}
		return o
	}

	return []connect.Template{
		template(encryptAndDecrypt, 1, rbac.Encrypter, rbac.Decrypter),
		template(encryptOnly, 2, rbac.Encrypter),
		template(decryptOnly, 3, rbac.Decrypter),
	}
}

// people are the requesters whose roles alone allow them to use a key without a policy. Naming a program must not lock them out.
var people = []string{quorum.OfficerRequester("*"), "oidc:*"}

// planConnection adds the program to the lists that would keep it out, and removes nobody's access.
func (s *Service) planConnection(ctx context.Context, p *connect.Plan) (err error) {
	var rules Policy
	if now, ok := p.InForce.Find(PolicyKind, p.Key); ok {
		if rules, err = ReadPolicy(now.JSON); err != nil {
			return connect.Refuse("key", "%v", err)
		}
	}

	changed := p.VendorBackup && !rules.VendorBackup
	rules.VendorBackup = rules.VendorBackup || p.VendorBackup
	isNew := p.HasNewKey()
	if isNew && !rules.VendorBackup && !s.cfg.Dev {
		if err := requireBackupToken(ctx, p); err != nil {
			return err
		}
	}

	if p.Use != decryptOnly && !rules.Sealers.Match(p.Account()) {
		rules.Sealers, changed = append(rules.Sealers, p.Account()), true
	}

	if p.Use != encryptOnly && rules.Openers == nil && (isNew || !s.cfg.Dev) {
		if rules.Openers, err = s.openersWithoutList(ctx, p.Key); err != nil {
			return err
		}
		changed = true
	}

	if p.Use != encryptOnly && !rules.Openers.Match(p.Account()) {
		rules.Openers, changed = append(rules.Openers, p.Account()), true
	}

	if !changed {
		return nil
	}
	return p.SetPolicy(rules)
}

// openersWithoutList returns who decrypts with a key whose policy has no openers. The service accounts of a key store do so only through
// that store, which a list cannot express.
func (s *Service) openersWithoutList(ctx context.Context, key string) (Patterns, error) {
	stores, err := s.Stores(ctx)
	if err != nil {
		return nil, err
	}

	for _, store := range stores {
		if slices.Contains(store.Keys, key) {
			return nil, connect.Refuse("key", "key store %s uses key %s; first list its service accounts as openers in the key's policy",
				store.Name, key)
		}
	}

	// Only in development mode is the admin token a user's everyday credential.
	if s.cfg.Dev {
		return append(slices.Clone(people), quorum.AdminToken), nil
	}
	return slices.Clone(people), nil
}

func requireBackupToken(ctx context.Context, p *connect.Plan) error {
	has, err := p.Server.HasBackupToken(ctx)
	if err != nil {
		return err
	}

	if !has {
		return connect.Refuse("vendor_backup", "a key encrypts nothing until it is backed up, and there is no backup HSM; "+
			"designate one first, or confirm that the HSM's vendor backs the key up")
	}
	return nil
}

// connectionLines returns, for each kind of program, the lines that connect it and try its key.
func connectionLines(s connect.Site, w connect.Options, c connect.Credential) []connect.Snippet {
	chancery, key, as := s.Program("chancery"), plaintext.ShellQuote(w.Key), " --context "+plaintext.ShellQuote(w.Name)
	own := "echo hello | " + chancery + " encrypt - --key " + key + as
	vault := "vault write -field=ciphertext transit/encrypt/" + key + " plaintext=aGVsbG8K"
	aws := "echo hello | aws kms encrypt --key-id alias/" + key + " --plaintext fileb:///dev/stdin --query CiphertextBlob --output text"
	switch w.Use {
	case encryptAndDecrypt:
		own += " | " + chancery + " decrypt -" + as
		vault += " | vault write -field=plaintext transit/decrypt/" + key + " ciphertext=- | base64 -d"
		aws += " | base64 -d | aws kms decrypt --ciphertext-blob fileb:///dev/stdin --query Plaintext --output text | base64 -d"
	case encryptOnly:
		own += " | base64"
	default:
		own = chancery + " whoami" + as
		vault = "vault read transit/keys/" + key
		aws = "aws kms describe-key --key-id alias/" + key
	}

	list := []connect.Snippet{connect.NewSnippet("chancery", "Chancery", s.Login("chancery", w.Name, c), own)}
	if !s.WithoutVault {
		list = append(list, connect.NewSnippet("vault", "Vault API", s.Bootstrap(), s.Vault(c), vault))
	}
	if w.AWS || s.DevDir != "" {
		list = append(list, connect.NewSnippet("aws", "AWS KMS API", s.AWS(w.Name, c), aws))
	}
	if w.Use == encryptAndDecrypt {
		plugin := chancery + " kms-plugin --key " + key + as + " --dry-run"
		list = append(list, connect.NewSnippet("kubernetes", "Kubernetes", s.Login("chancery", w.Name, c), plugin))
	}
	return list
}
