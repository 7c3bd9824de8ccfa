package approvals

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// What a request has done is told by the text "outcome.ACTION", which takes the name of the resource. An action without such a text gets a
// general sentence.

// topic are the members of parameters and results that say what a request is about.
type topic struct {
	Name      string   `json:"name"`
	Key       string   `json:"key"`
	HSM       string   `json:"member"`
	Recipient string   `json:"recipient"`
	Of        string   `json:"of"`
	Serial    string   `json:"serial"`
	Number    uint64   `json:"number"`
	Revoked   uint64   `json:"revoked"`
	Asked     []string `json:"asked"`
	Reason    string   `json:"reason"`
	Changes   []struct {
		Kind string `json:"kind"`
		Name string `json:"name"`
	} `json:"changes"`
}

// readTopic reads as far as the members have these types. The page shows the whole document anyway.
func readTopic(document []byte) (t topic) {
	_ = json.Unmarshal(document, &t)
	return t
}

// thing names what the request is about; "" if it has no name.
func (t topic) thing() string {
	var others []string
	for _, c := range t.Changes {
		others = append(others, c.Name)
	}
	if t.Number > 0 {
		others = append(others, kit.Thousands(t.Number))
	}
	list := strings.Join(append(others, t.Asked...), ", ")
	return kit.Sanitize(cmp.Or(t.Name, t.Key, t.HSM, t.Recipient, t.Of, list), 120)
}

// outcome says what a request that is done has made, and leads there.
func outcome(ctx context.Context, v *kit.View, a *admin.Approval) (kit.Outcome, error) {
	if report := v.Site.Reporter(a.Asked.Action); report != nil {
		return report(ctx, v, a)
	}

	t, result := readTopic(a.Parameters), readTopic(a.Result)
	if a.Asked.Action == admin.RevokeMany {
		t.Number = result.Revoked
	}

	out := kit.Outcome{Text: v.Lang.Text("outcome.other")}
	if key := "outcome." + a.Asked.Action; v.Lang.Has(key) && t.thing() != "" {
		out.Text = v.Lang.Text(key, t.thing())
	}

	link := func(p rbac.Permission, name string, to urls.Path) {
		if v.MayOn(p, rbac.Resource{}) {
			text := v.Lang.Text("outcome.open", kit.Sanitize(name, 64))
			out.Links = append(out.Links, kit.ActionLink{Text: text, To: to, Main: len(out.Links) == 0})
		}
	}

	switch a.Asked.Action {
	case admin.GenerateKey, admin.ImportKey, admin.AdoptKey, admin.RepairKey, admin.DestroyKey, admin.SignFile:
		link(rbac.ReadKeys, t.thing(), urls.Keys.Show(t.thing()))
	case admin.AddHSM, admin.SplitSOPIN:
		link(rbac.ReadHSM, t.thing(), urls.HSMs.Show(t.thing()))
	case admin.RemoveHSM:
		link(rbac.ReadHSM, v.Lang.Text("nav.hsm"), urls.HSMs.List())
	case admin.BackupRecipient, admin.RemoveRecipient, admin.Backup:
		link(rbac.ReadBackups, v.Lang.Text("nav.backups"), urls.Backups.List())
	case admin.MakeIssuer, admin.RotateIssuer, admin.CrossSign, admin.SignSubordinate, admin.RevokeIssuer, admin.AdoptIssuer:
		link(rbac.ReadCertificates, v.Lang.Text("nav.cas"), urls.CAs.List())
	case quorum.ChangeUserList:
		link(rbac.ReadOfficers, v.Lang.Text("nav.officers"), urls.Officers.List())
	case admin.RenewServiceAccounts, admin.AdoptAccount, admin.RotateAccount:
		link(rbac.ReadServiceAccounts, v.Lang.Text("nav.machines"), urls.ServiceAccounts.List())
	case admin.IssueCertificate:
		link(rbac.ReadCertificates, t.thing(), urls.Certificates.Show(result.Serial))
	case admin.RevokeMany:
		link(rbac.ReadCertificates, v.Lang.Text("nav.certificates"), urls.Certificates.Revoked())
	case admin.ChangePolicy:
		for _, c := range t.Changes {
			link(rbac.ReadPolicies, c.Name, urls.Policies.Governed(c.Kind, c.Name))
		}
	}

	return out, nil
}
