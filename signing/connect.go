package signing

import (
	"context"

	"chancery/admin"
	"chancery/audit"
	"chancery/feature/connect"
	"chancery/internal/plaintext"
)

// offer declares the connection of a build to a key.
func offer() connect.Offer {
	return connect.Offer{
		Use: "signing", Place: 4, Gives: connect.Token, PolicyKind: PolicyKind, Example: "ci",
		Roles: []admin.Role{admin.Signer},
		Purposes: []string{
			audit.PurposeCode.String(), audit.PurposeDocument.String(), audit.PurposeDigest.String(), audit.PurposeOpenPGP.String(),
		},
		Algorithm: "P-256",
		Lines:     connectionLines,
	}
}

// planConnection adds the program to the requesters. A new key is closed to other service accounts and to builds of CI systems.
func planConnection(_ context.Context, p *connect.Plan) error {
	if p.VendorBackup {
		return connect.Refuse("vendor_backup", "only an encryption key waits for its backup")
	}

	rules := &Policy{}
	if now, ok := p.InForce.Find(PolicyKind, p.Key); ok {
		var err error
		if rules, err = ReadPolicy(now.JSON); err != nil {
			return connect.Refuse("key", "%v", err)
		}
	}

	if len(rules.Claims) > 0 {
		return connect.Refuse("key", "key %s signs only for builds that a CI system vouches for; they need no service account", p.Key)
	}

	if len(rules.Requesters) == 0 && p.HasNewKey() {
		rules.Requesters = []string{admin.OfficerRequester("*"), "api:" + admin.AdminToken} // as signatures name them
	}

	if rules.Admits(p.Account()) {
		return nil
	}

	rules.Requesters = append(rules.Requesters, p.Account())
	return p.SetPolicy(rules)
}

func connectionLines(s connect.Site, w connect.Wish, c connect.Credential) []connect.Recipe {
	key := plaintext.ShellQuote(w.Key)
	if w.Purpose != audit.PurposeDigest.String() {
		sign := s.Program("chancery-sign") + " sign hello.txt --key " + key + " --context " + plaintext.ShellQuote(w.Name)
		login := s.Login("chancery-sign", w.Name, c)
		return []connect.Recipe{connect.NewRecipe("chancery-sign", "chancery-sign", login, "echo hello > hello.txt", sign)}
	}

	sign := "vault write transit/sign/" + key + " input=aGVsbG8K"
	list := []connect.Recipe{connect.NewRecipe("vault", "Vault API", s.Bootstrap(), s.Vault(c), sign)}
	if w.AWS || s.DevDir != "" {
		list = append(list, connect.NewRecipe("aws", "AWS KMS API", s.AWS(w.Name, c), "aws kms get-public-key --key-id alias/"+key))
	}
	return list
}
