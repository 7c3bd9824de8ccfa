package fakeprograms

import (
	"cmp"
	"context"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/enrol/devices"
	"chancery/internal/refusal"
)

// Password is that of every new invitation.
const Password = "MFRGGZDFMZTWQ2LKNNWG23TPOA"

// Devices has a provisioner with an invitation in each state.
type Devices struct {
	None bool // it has neither
}

var provisioners = policy.NewSet(policy.Document{
	Kind: devices.PolicyKind, Name: "network", Leaf: 3,
	JSON: []byte(`{"protocols": ["est", "scep"], "names": ["dns:**.net.example"],
		"service_accounts": {"requesters": ["machine:switches/*"]}}`),
})

// resource is what a role must cover for them.
var resource = rbac.Resource{Issuer: "issuing", Profile: devices.DefaultProfile}

// Provisioners lists the one.
func (d Devices) Provisioners(context.Context) ([]*devices.Provisioner, error) {
	if d.None {
		return nil, nil
	}
	return devices.ProvisionersOf(provisioners, false), nil
}

// Issuer is always the same.
func (Devices) Issuer(context.Context, *devices.Provisioner) string { return resource.Issuer }

// URL is as the real one.
func (Devices) URL(p *devices.Provisioner, protocol devices.Protocol) string {
	return devices.New(devices.Config{ESTBase: "https://ca.example:8444", SCEPBase: "http://ca.example"}).URL(p, protocol)
}

func invitation(id string, entry uint64, names ...string) devices.Invitation {
	return devices.Invitation{
		ID: id, Provisioner: "network", Names: names, Inviter: "officer:ada", Entry: entry,
		Created: time.Date(2020, 1, 2, 3, 4, 5, 0, time.UTC), Expires: time.Date(2099, 1, 2, 3, 4, 5, 0, time.UTC),
	}
}

// Invite checks the role, the lifetime and the form of the names.
func (d Devices) Invite(_ context.Context, by admin.Principal, w devices.Options) (devices.Invited, error) {
	if !by.May(rbac.IssueCertificates, resource) {
		return devices.Invited{}, refusal.New(refusal.NotAllowed, "", "%s lacks the role", by.Requester())
	}
	if w.Lifetime > devices.MaxLifetime {
		return devices.Invited{}, refusal.New(refusal.Invalid, "lifetime", "an invitation lasts at most 90d")
	}

	id, err := devices.ReadIdentity(w.Names)
	if err != nil {
		return devices.Invited{}, err
	}

	p := devices.ProvisionersOf(provisioners, false)[0]
	return devices.Invited{
		Invitation: invitation("00112233445566ae", 9, id.Texts()...),
		Secret:     Password, ESTURL: d.URL(p, devices.EST), SCEPURL: d.URL(p, devices.SCEP),
	}, nil
}

// Invitations lists one that is open, used, revoked and expired.
func (d Devices) Invitations(
	_ context.Context, by admin.Principal, before uint64, limit int,
) (list []devices.Invitation, next uint64, _ error) {
	if d.None || !by.May(rbac.ReadCertificates, resource) {
		return nil, 0, nil
	}

	used := invitation("00112233445566ab", 7, "dns:printer.net.example")
	used.Serial = "4f2a"
	revoked := invitation("00112233445566ac", 6, "subject:CN=<b>\u202e")
	revoked.Ended = revoked.Created
	expired := invitation("00112233445566ad", 5, "dns:old.net.example")
	expired.Expires = expired.Created.Add(time.Hour)

	for _, i := range []devices.Invitation{invitation("00112233445566aa", 8, "dns:gw.net.example", "ip:10.0.0.1"), used, revoked, expired} {
		if len(list) == limit {
			return list, list[limit-1].Entry, nil
		}
		if i.Entry < cmp.Or(before, 9) {
			list = append(list, i)
		}
	}

	return list, 0, nil
}

// Revoke accepts any ID except that of the used invitation.
func (Devices) Revoke(_ context.Context, by admin.Principal, id, _ string) error {
	switch {
	case len(id) != 16 || !by.May(rbac.IssueCertificates, resource):
		return refusal.New(refusal.NotFound, "id", "there is no invitation %q; chancery enrol invitations lists the IDs", id)
	case id == "00112233445566ab":
		return refusal.New(refusal.WrongState, "id", "invitation %s is already revoked or used", id)
	}
	return nil
}
