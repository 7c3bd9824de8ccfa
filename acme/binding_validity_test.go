package acme_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/feature/connect"
	"chancery/test/fake/stub"
	"chancery/test/kit/expect"
)

func (h *fixture) registerWith(b acme.Binding) answer {
	c := h.client()
	return c.post("/acme/new-account", header{"externalAccountBinding": c.bind(b, nil, nil)})
}

func TestBindingNeedsACreatorWhoMayStillIssue(t *testing.T) {
	t.Parallel()
	roles := map[string]rbac.Role{"officer:ada": rbac.RegistrationOfficer, "officer:demoted": rbac.Auditor}
	h := newHouse(t, func(cfg *acme.Config) {
		cfg.Creators = stub.Creators(func(_ context.Context, c admin.Creator) (admin.Principal, error) {
			role, listed := roles[c.Requester]
			if !listed {
				return admin.Principal{}, admin.ErrAccessEnded
			}
			return admin.Principal{Kind: admin.ByOfficer, Assignments: []rbac.Assignment{{Role: role}}}, nil
		})
	})
	createdBy := func(creator string) acme.Binding { return h.binding(func(b *acme.Binding) { b.Creator = creator }) }

	h.registerWith(createdBy("officer:ada")).wantStatus(t, 201)
	for _, creator := range []string{"officer:demoted", "officer:removed"} {
		h.registerWith(createdBy(creator)).wants(t, 401, "unauthorized").wantDetail(t, "its creator lost access")
	}
}

func TestRevokedOrExpiredBindingIsRefusedAsSuch(t *testing.T) {
	t.Parallel()
	h := newHouse(t)
	b := h.binding(func(b *acme.Binding) { b.Reusable = true })
	h.registerWith(b).wantStatus(t, 201)

	expect.Outcome(t, "RevokeBinding", h.srv.Office.RevokeBinding(t.Context(), b.ID, "test", ""), "")
	h.registerWith(b).wants(t, 401, "unauthorized").wantDetail(t, "was revoked")

	b = h.binding(nil)
	h.clock.advance(time.Hour)
	h.registerWith(b).wants(t, 401, "unauthorized").wantDetail(t, "expired at")

	_, err := h.srv.Office.NewBinding(t.Context(), acme.Binding{Expires: b.Expires})
	expect.Error(t, "NewBinding that has already expired", err, "must be in the future")
}

func TestConnectCreatesOnlyTheApprovedBinding(t *testing.T) {
	t.Parallel()
	h := newHouse(t)

	for reusable, want := range map[bool]error{false: nil, true: quorum.ErrNotGranted} {
		grant, err := admin.Genesis(audit.Head{}, []string{`create-external-account-key "default" of "officer:ada" for 24h0m0s`})
		if err != nil {
			t.Fatal(err)
		}

		p := connect.Parameters{Name: "default", Days: 1, Many: reusable, Owner: "officer:ada"}
		_, err = h.srv.Running().Connect.Give(t.Context(), grant, p)
		expect.ErrorIs(t, fmt.Sprint("Give, reusable: ", reusable), err, want)
	}
}

func TestBindingIsUnknownToOtherProvisioners(t *testing.T) {
	t.Parallel()
	h := newHouse(t, with(`{}`))
	h.registerWith(h.binding(nil)).wantStatus(t, 201)

	foreign := h.binding(func(b *acme.Binding) { b.Provisioner = "other" })
	h.registerWith(foreign).wants(t, 401, "unauthorized").wantDetail(t, "no such kid for this provisioner")
}
