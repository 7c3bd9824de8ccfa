package dbstore_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/acme"
	"chancery/audit"
	"chancery/audit/archive"
	"chancery/ca/renewal"
	"chancery/kms/tenant"
	"chancery/ops/jobs"
	"chancery/sshca"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/inject/dbfaults"
)

func TestFailedItemReportsEachFailedStatementOfItsUndoing(t *testing.T) {
	n := newFaultyNode(t, nodeSecret)
	refused := errors.New("refused")

	err := dbfaults.NewStorage(t, n.store).Update(t.Context(), func(tx audit.Tx) error {
		tx.Apart()
		if _, err := tx.Head(); err != nil {
			return err
		}

		err := tx.Item(func() error { return cmp.Or(tx.Apply(tokenAccount("wiki"), nil), refused) })
		if errors.Is(err, refused) {
			return nil
		}
		return err
	})

	expect.ErrorIs(t, "the transaction", err, nil)
	expect.ErrorIs(t, "the account", errorOf(n.store.ServiceAccounts().ServiceAccount(t.Context(), "wiki")), audit.ErrNotFound)
}

func TestOnlyTheIntentsOfStoppedNodesAreAbandoned(t *testing.T) {
	n := newFaultyNode(t, nodeSecret)
	read(n.ledger.Begin(t.Context(), anIntent))
	n.name = "second"
	n.must(n.start())

	var dead []string
	await.Until(t, "the first node's session to end", func() bool {
		n.eachFault("EachDeadNode", func() error {
			dead = nil
			return n.store.EachDeadNode(t.Context(), "second", func(node string) error {
				dead = append(dead, node)
				return inject.Point("the callback")
			})
		})
		return len(dead) > 0
	})
	expect.Equal(t, "the stopped nodes", dead, []string{"first"})
}

func TestExclusiveWorkWaitsNoLongerThanItsCaller(t *testing.T) {
	n := newProtectedNode(t, nil)
	if !n.store.Shared() {
		t.Skip("SQLite has one node")
	}
	defer read(n.store.Exclusive(t.Context(), "work"))()
	read(n.store.Exclusive(t.Context(), "other work"))()

	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	expect.ErrorIs(t, "the same work", errorOf(n.store.Exclusive(ctx, "work")), context.DeadlineExceeded)
	expect.ErrorIs(t, "work after the deadline", errorOf(n.store.Exclusive(ctx, "other work")), context.DeadlineExceeded)
}

func TestEachProbeWritesOtherBytes(t *testing.T) {
	n := newProtectedNode(t, nil)
	var pages [2][]byte
	for i := range pages {
		n.must(n.ledger.Write(t.Context(), audit.Probe{Node: n.name}))
		n.must(n.outsider.QueryRow("SELECT page FROM write_probe").Scan(&pages[i]))
	}
	expect.Equal(t, "whether the pages are equal", bytes.Equal(pages[0], pages[1]), false)
}

func TestArchivedOrderTakesItsAuthorizations(t *testing.T) {
	n := newFaultyNode(t, nodeSecret)
	room := n.acmeRoom()
	order, authz := room.provedOrder(room.account().ID, "a.lab")
	n.commit(room.processing(order, authz, ""))
	n.tamper("UPDATE acme_order SET status = 'valid'")
	expect.Equal(t, "the authorization", room.authz(authz.ID).Status, acme.Valid)

	n.must(n.apply(archive.DropOrders{IDs: []string{order.ID}, Before: room.now.AddDate(0, 0, 2)}))
	expect.ErrorIs(t, "the authorization afterwards", errorOf(n.store.ACME().ACMEAuthzs(t.Context(), authz.ID)), audit.ErrNotFound)
}

func TestLimitsOfRowsAreExact(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	ctx, room := t.Context(), n.acmeRoom()

	account := room.account().ID
	authorize := func(name string) error {
		return n.ledger.Write(ctx, acme.CreateAuthz{Authz: room.newOrder(account, nil, name).New[0], Max: 1})
	}
	expect.Boundary(t, "an authorization without an order", "first.lab", "second.lab", authorize)

	key := tenant.Key{ID: sampleID, Family: sampleName, Revision: 1, Versions: []tenant.Version{{}}}
	expect.Boundary(t, "a key of a family", 1, 2, func(id byte) error {
		key.ID[0] = id
		return n.ledger.Write(ctx, tenant.Put{Key: key, At: sampleTime, Limit: 1})
	})

	key.Names = []string{"destroyed"}
	key.DestroyAt = sampleTime
	n.must(n.ledger.Write(ctx, tenant.Put{Key: key, At: sampleTime}))
	expect.ErrorIs(t, "the name of a destroyed key", errorOf(n.store.Encryption().TenantKeyNamed(ctx, "destroyed")), audit.ErrNotFound)

	window := renewal.Window{Start: sampleTime, End: sampleEnd, Waves: 1}
	n.must(n.ledger.Write(ctx, acme.SetWindow{Issuer: sampleName, Window: window, Now: sampleTime}))
	expect.Equal(t, "the window of a whole issuer", read(n.store.ACME().ACMEWindow(ctx, "01", sampleName, sampleTime)), window)

	expect.Boundary(t, "the size of a checkpoint", 1, 2, func(size uint64) error { return n.store.PutCheckpoint(ctx, size, "body", "") })
}

func TestForgedJobsCrowdOutNoOthers(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	for i, key := range []string{"forged", "a", "b"} {
		n.commit(jobs.Put{Kind: sampleName, Key: key, RunAt: sampleTime.Add(time.Duration(i) * time.Second)})
	}
	n.tamper("UPDATE jobs SET payload = 'x' WHERE job_key = 'forged'")

	due := read(n.store.Jobs().DueJobs(t.Context(), sampleName, sampleEnd, 2))
	expect.Equal(t, "the due jobs", len(due), 2)
}

func TestSSHCertificatesAreFoundBySerialsAndEightCharactersOfAKey(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	writeSampleOthers(n)
	count := func(q sshca.Query) int {
		q.Before = math.MaxInt64
		q.Limit = 9
		return len(read(n.store.SSHCertificates().Find(t.Context(), q)))
	}

	expect.Equal(t, "its serial", count(sshca.Query{Serials: []sshca.Serial{16, 17}}), 1)
	expect.Equal(t, "another serial", count(sshca.Query{Serials: []sshca.Serial{17}}), 0)

	fingerprint := strings.TrimPrefix(ssh.FingerprintSHA256(read(n.store.SSHCertificates().BySerial(t.Context(), 16)).Key), "SHA256:")
	expect.Equal(t, "8 characters", count(sshca.Query{Text: fingerprint[:8]}), 1)
	expect.Equal(t, "7 characters", count(sshca.Query{Text: fingerprint[:7]}), 0)
}
