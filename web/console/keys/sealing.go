package keys

import (
	"context"
	"slices"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/kms"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// Sealing describes encryption keys; *kms.Service is one. Each of their versions is an HSM key, but they work and stop as one.
type Sealing interface {
	List(ctx context.Context, p admin.Principal) ([]kms.Description, error)
	Show(ctx context.Context, p admin.Principal, name string) (kms.Description, error)
}

// encryptionKeys lists them, if any of these HSM keys is a version of one.
func (pg *Pages) encryptionKeys(r *kit.Request, keys ...hsmstore.KeyInfo) (kms.Descriptions, error) {
	if !slices.ContainsFunc(keys, func(k hsmstore.KeyInfo) bool { return k.Purpose == audit.PurposeSealing }) {
		return nil, nil
	}
	return pg.Sealing.List(r.Context(), r.Session.Principal)
}

// offers reports whether an act makes sense for a key. A retired version is out of use already, and disabling the first one
// would stop the whole key.
func offers(act string, k hsmstore.KeyInfo, encryption kms.Descriptions) bool {
	if act == "enable" && k.Lost() && k.Purpose != audit.PurposeSealing {
		return false
	}
	return slices.Contains(keyActs[act], k.State) && (act != "disable" || encryption.Idle(k.Name) == "")
}

// explainStop makes the page that disables a version say that all stop, and who would notice.
func (pg *Pages) explainStop(r *kit.Request, v *kit.View, page *kit.Confirmation, key kms.Description, version int) error {
	key, err := pg.Sealing.Show(r.Context(), r.Session.Principal, key.Name)
	if err != nil {
		return err
	}
	page.Warnings = append(page.Warnings, v.Lang.Text("disable-key.stopsAll", key.Name, len(key.Versions)))
	if last, ok := key.LastUse(); ok {
		who := kit.Sanitize(last.Requester, 200)
		page.Warnings = append(page.Warnings, v.Lang.Text("disable-key.lastUse", who, v.Timestamp(last.Last).Ago))
	}
	if version < key.Current && v.MayOn(admin.WritePolicies, admin.Resource{}) {
		page.Instead = []kit.ActionLink{{Text: v.Lang.Text("disable-key.retire"), To: urls.Sealing.Retire(key.Name, version)}}
	}
	return nil
}
