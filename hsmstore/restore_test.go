package hsmstore_test

import (
	"slices"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/internal/storetest"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// restoreRequest holds the arguments of a restore.
type restoreRequest struct {
	hsmstore.Restoration
	genesis audit.Genesis
	granted []string
	role    hsmstore.Role
}

func TestRestoreStartsOnlyAsApproved(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	c := &cluster{storetest.Empty(t.TempDir())}
	c.HSMs = []hsmstore.HSMConfig{c.NewToken(t, "far")}
	c.Start(t)

	officers := officertest.New(t)
	officers.Now = time.Now().Truncate(time.Second)
	valid := restoreRequest{genesis: audit.Genesis{Domain: "ca.example", UserList: officers.UserList.Digest()}}
	predecessor, err := valid.genesis.Leaf(officers.Now)
	must(err)
	valid.Genesis, err = predecessor.Encode()
	must(err)

	act := quorum.RestoreAct(valid.Manifest)
	valid.Ledger = officers.Ledger
	valid.UserLists = admin.History{Base: officers.UserList}
	valid.SignedApproval = officers.SignedApproval(t, 1, act)
	valid.Recipient = hsmstore.RecipientRecord{Name: "far", Serial: c.status("far").Serial}
	valid.granted = c.Store.Bootstrap.RestoreActs(valid.Manifest)
	valid.genesis.Acts = valid.granted
	otherActs := slices.DeleteFunc(slices.Clone(valid.granted), func(a string) bool { return a == act })

	restore := func(r restoreRequest) error {
		hsmstore.ForTest(c.Store).SetRole("far", r.role)
		return c.Store.Bootstrap.Restore(t.Context(), granting(r.granted...), r.genesis, r.Restoration)
	}
	for reason, change := range map[string]func(*restoreRequest){
		"a restore begins with one HSM":   func(r *restoreRequest) { r.Recipient.Serial = "other" },
		"omit the role":                   func(r *restoreRequest) { r.role = hsmstore.RoleCheckpoint },
		"begins with officers other than": func(r *restoreRequest) { r.genesis.UserList[0]++ },
		"the officers did not sign":       func(r *restoreRequest) { r.Manifest[0]++ },
		"entry 0 must list":               func(r *restoreRequest) { r.genesis.Acts = otherActs },
		"is not in the grant":             func(r *restoreRequest) { r.granted = otherActs },
	} {
		r := valid
		change(&r)
		expect.Error(t, "Restore", restore(r), reason)
	}

	expect.Equal(t, "the size of the audit log", c.DB.Size(), 0)
	expect.Outcome(t, "the unchanged restore", restore(valid), "")
}

func TestRestoreRefusesASecondHSM(t *testing.T) {
	t.Parallel()
	c := copyCluster(t)
	c.DB = storetest.Empty(c.Dir).DB
	c.Start(t)

	r := hsmstore.Restoration{Recipient: hsmstore.RecipientRecord{Name: "m1", Serial: c.status("m1").Serial}}
	err := c.Store.Bootstrap.Restore(t.Context(), granting(quorum.RestoreAct(r.Manifest)), audit.Genesis{}, r)
	expect.Error(t, "Restore", err, "a restore begins with one HSM")
}
