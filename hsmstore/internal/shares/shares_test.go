package shares_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/approvalcheck"
	"chancery/hsmstore/internal/scripttest"
	"chancery/hsmstore/internal/shares"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
	"chancery/test/kit/expect"
)

func TestMain(m *testing.M) { scripttest.Main(m) }

var errDatabase = errors.New("the database has failed")

// database has one set of shares, and fails at a read.
type database struct{ shares, officers error }

func (d database) Shares(context.Context, string, protocol.PINOf) (current, next *protocol.ShareSet, err error) {
	return &protocol.ShareSet{ID: "set", Boxes: map[string][]byte{"ada": {1}}}, nil, d.shares
}

func (d database) collector() *shares.Collector {
	history := func(context.Context) (admin.History, error) { return admin.History{}, d.officers }
	return shares.NewCollector(nil, slog.New(slog.DiscardHandler), &approvalcheck.Source{History: history}, d)
}

// untilRotation is a ceremony that takes one share, and fails when it is asked for new shares.
var untilRotation = scripttest.Script{
	protocol.CmdOpen:     struct{}{},
	protocol.CmdShareKey: protocol.OpenedForShares{Sets: []string{"set"}},
	protocol.CmdShare:    protocol.ShareVerdict{Enough: true},
	protocol.CmdJoin:     protocol.Joined{Set: "set"},
}

func TestCollectionEndsWithItsFirstFailure(t *testing.T) {
	for name, c := range map[string]struct {
		database       database
		ceremony       scripttest.Script
		ofGive, reason string
	}{
		"stored shares": {database{shares: errDatabase}, untilRotation, "", errDatabase.Error()},
		"key":           {database{}, untilRotation.With(protocol.CmdShareKey, nil), "", scripttest.FailureOf(protocol.CmdShareKey)},
		"share": {
			database{}, untilRotation.With(protocol.CmdShare, nil), scripttest.FailureOf(protocol.CmdShare), "exited while officers",
		},
		"login":      {database{}, untilRotation.With(protocol.CmdJoin, nil), "", scripttest.FailureOf(protocol.CmdJoin)},
		"officers":   {database{officers: errDatabase}, untilRotation, "", errDatabase.Error()},
		"new shares": {database{}, untilRotation, "", scripttest.FailureOf(protocol.CmdNewShares)},
	} {
		t.Run(name, func(t *testing.T) {
			collector := c.database.collector()
			activation := &shares.Activation{Lasts: time.Minute, Waiting: func(waiting shares.Collection) {
				expect.Outcome(t, "Give", collector.Give(t.Context(), waiting.ID, "ada", "set", nil), c.ofGive)
			}}

			expect.Error(t, "Collect", collector.Collect(t.Context(), hsmconfig.HSM{}, c.ceremony.Start(t), activation), c.reason)
			expect.Equal(t, "the collections afterwards", collector.Collecting(), []shares.Collection{})
		})
	}
}

func TestRefusedShareDoesNotCount(t *testing.T) {
	collector := database{}.collector()
	ctx, cancel := context.WithCancel(t.Context())
	activation := &shares.Activation{Waiting: func(waiting shares.Collection) {
		defer cancel()
		expect.ErrorIs(t, "Give", collector.Give(ctx, waiting.ID, "ada", "set", nil), protocol.ErrRefused)
		expect.Equal(t, "the officers who have given a share", collector.Collecting()[0].Have, []string{})
	}}

	refusing := untilRotation.With(protocol.CmdShare, protocol.ShareVerdict{Why: "it is not a share"})
	expect.ErrorIs(t, "Collect", collector.Collect(ctx, hsmconfig.HSM{}, refusing.Start(t), activation), context.Canceled)
}

func TestWaitsAtDevicesAreListedInOrderAndTakeNoShares(t *testing.T) {
	collector := database{}.collector()
	var ends []func()
	for range 20 {
		ends = append(ends, collector.WaitAtDevice("alpha", "token"))
	}

	waits := collector.Collecting()
	byID := func(a, b shares.Collection) int { return strings.Compare(a.ID, b.ID) }
	expect.Equal(t, "the waits", len(waits), 20)
	expect.Equal(t, "whether they are sorted", slices.IsSortedFunc(waits, byID), true)
	expect.ErrorIs(t, "Give", collector.Give(t.Context(), waits[0].ID, "ada", "set", nil), record.ErrNoHSM)

	for _, end := range ends {
		end()
	}
	expect.Equal(t, "the waits afterwards", collector.Collecting(), []shares.Collection{})
}
