package officers

import (
	"context"
	"fmt"

	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/web/console/kit"
	"chancery/web/console/services"
)

// scopeNames are the names of what exists. Some may come twice.
type scopeNames struct {
	issuers, profiles           []string
	signingKeys, encryptionKeys []string
}

func (n scopeNames) of(role rbac.Role, l limit) []string {
	switch {
	case l.name == byIssuer.name:
		return n.issuers
	case l.name == byProfile.name:
		return n.profiles
	case role == rbac.Signer:
		return n.signingKeys
	}
	return n.encryptionKeys
}

// NewRolesForm returns the form with the given roles filled in.
func NewRolesForm(ctx context.Context, core *services.Core, v *kit.View, have []rbac.Assignment) (RolesForm, error) {
	issuers, err := core.Registry.Issuers(ctx)
	if err != nil {
		return RolesForm{}, fmt.Errorf("listing the CAs: %w", err)
	}

	profiles, err := core.Registry.Profiles(ctx)
	if err != nil {
		return RolesForm{}, fmt.Errorf("listing the profiles: %w", err)
	}

	existing := keyNames(core.Cluster.Keys())
	for _, i := range issuers {
		if !i.Revoked {
			existing.issuers = append(existing.issuers, i.Name)
		}
	}
	for _, p := range profiles {
		if p.For(certprofile.Requests) && !p.IsCA() {
			existing.profiles = append(existing.profiles, p.Name)
		}
	}

	return newRolesForm(v, existing, have), nil
}

func keyNames(keys []hsmstore.KeyInfo) (n scopeNames) {
	for _, k := range keys {
		if k.State == hsmstore.KeyDestroyed {
			continue
		}

		name, _ := versions.Split(k.Name)
		switch k.Purpose {
		case audit.PurposeCode, audit.PurposeDocument, audit.PurposeOpenPGP, audit.PurposeDigest:
			n.signingKeys = append(n.signingKeys, name)
		case audit.PurposeEncryption, audit.PurposeDecrypt:
			n.encryptionKeys = append(n.encryptionKeys, name)
		case audit.PurposeSSHUser, audit.PurposeSSHHost: // the key is the issuer of an SSH certificate
			n.issuers = append(n.issuers, name)
		}
	}
	return n
}
