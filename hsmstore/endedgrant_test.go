package hsmstore_test

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/dbstore/tables"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/officertest"
	"chancery/test/kit/await"
	"chancery/test/kit/catest"
	"chancery/test/kit/expect"
)

// endedGrant returns an unspent grant whose request has ended.
func endedGrant(t *testing.T, act string) *admin.Grant {
	t.Helper()
	ctx := t.Context()
	log := slog.New(slog.DiscardHandler)
	officers := officertest.New(t)
	userLists := admin.History{Base: officers.UserList}

	db, err := tables.Open(ctx, "sqlite:"+filepath.Join(t.TempDir(), "db"))
	must(err)
	t.Cleanup(func() { db.Close() })
	ledger, err := audit.Open(ctx, db, audit.Options{Node: "n1", Log: log})
	must(err)
	t.Cleanup(catest.Background(ledger.Run))
	genesis := audit.Genesis{Dev: true, Domain: "ca.example", UserList: officers.UserList.Digest()}
	must(ledger.Genesis(ctx, genesis, admin.PutUserList{History: userLists}))

	granted := make(chan *admin.Grant, 1)
	actions := map[string]admin.Action{"destroy-key": {
		Acts: func(context.Context, []byte) ([]string, error) { return []string{act}, nil },
		Execute: func(_ context.Context, g *admin.Grant, _ []byte) (any, error) {
			granted <- g
			return struct{}{}, g.CheckStanding(ctx)
		},
	}}
	approvals, err := admin.NewApprovals(admin.Config{
		Ledger: ledger, Storage: db.Users(), UserLists: userLists, Actions: actions, Log: log,
	})
	must(err)
	t.Cleanup(catest.Background(approvals.Run))

	request, err := approvals.Propose(ctx, admin.Ask{Action: "destroy-key", Parameters: []byte("{}")})
	must(err)
	for _, key := range officers.Keys[:2] {
		signature, err := key.SignVote(quorum.Approve, request.Proposal)
		must(err)
		_, err = approvals.Vote(ctx, request.ID, admin.Ballot{Officer: key.Name, Decision: quorum.Approve, Signature: signature})
		must(err)
	}

	await.Until(t, "the request is done", func() bool {
		shown, err := approvals.Show(ctx, request.ID)
		must(err)
		return shown.State == admin.Done
	})
	return <-granted
}

func TestDestroyRefusesGrantOfEndedRequest(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	key := c.Key(t, "tsa")
	act := quorum.DestroyKeyAct("tsa", key.SPKIHash())

	_, err := c.Store.Lifecycle.Destroy(t.Context(), endedGrant(t, act), "tsa")
	expect.Error(t, "Destroy after the request has ended", err, "has ended the request")
	expect.Equal(t, "the state of the key", key.State(), hsmstore.KeyUsable)

	_, err = c.Store.Lifecycle.Destroy(t.Context(), granting(act), "tsa")
	expect.ErrorIs(t, "Destroy with a valid grant", err, nil)
}
