package dbstore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/admin/workload"
	"chancery/audit"
	"chancery/audit/archive"
	"chancery/dbstore"
	"chancery/dbstore/protection"
	"chancery/dbstore/tables"
	"chancery/migrations"
	"chancery/sshca"
	"chancery/test/kit/expect"
	"chancery/test/kit/readydb"
)

// protectedNode is a node's store and ledger, beside a connection of somebody else.
type protectedNode struct {
	t               *testing.T
	url, name, mark string
	with            dbstore.Protection
	salvage         func(*tables.Store) error // what an adoption does before the ledger is opened; may be nil
	outsider        *sql.DB
	files           *archive.Archive // may be nil

	wrap func(*tables.Store) audit.Storage // what the ledger sees of the store; nil: the store itself

	store  *tables.Store
	ledger *audit.Ledger
	stop   func()
}

var nodeSecret = []byte("a secret that only the nodes have")

// newProtectedNode starts a ledger with the service account "shop". Without a secret, it is not protected.
func newProtectedNode(t *testing.T, secret []byte) *protectedNode {
	url := ready(t)
	n := (&protectedNode{t: t, url: url, outsider: behind(t, url)}).another("first", secret)
	n.must(n.start())
	n.must(n.ledger.Genesis(t.Context(), audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "d.example", Acts: []string{"x"}}))
	n.must(n.ledger.Write(t.Context(), tokenAccount("shop")))
	return n
}

func tokenAccount(id string) admin.PutServiceAccount {
	expires := time.Now().Add(time.Hour)
	return admin.PutServiceAccount{
		ID: id, Name: id, Kind: admin.ServiceAccountToken, Secret: [32]byte{7}, Expires: expires,
	}
}

func (n *protectedNode) another(name string, secret []byte) *protectedNode {
	mark := filepath.Join(n.t.TempDir(), "mark")
	return &protectedNode{t: n.t, url: n.url, name: name, mark: mark, with: dbstore.Protection{Secret: secret}, outsider: n.outsider}
}

func (n *protectedNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// start stops the node if it runs, and takes the steps of a server.
func (n *protectedNode) start() error {
	if n.stop != nil {
		n.stop()
	}

	store, err := tables.Open(n.t.Context(), n.url)
	n.must(err)
	n.store = store
	store.SetArchive(n.files)

	ctx, cancel := context.WithCancel(n.t.Context())
	var running sync.WaitGroup
	n.stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		store.Close()
	})
	n.t.Cleanup(n.stop)

	n.must(store.LockNode(ctx, n.name))
	if err := store.Protect(ctx, n.with); err != nil {
		return err
	}
	if n.salvage != nil {
		n.must(n.salvage(store))
	}
	if err := store.KeepMark(ctx, n.mark); err != nil {
		return err
	}

	var storage audit.Storage = store
	if n.wrap != nil {
		storage = n.wrap(store)
	}
	ledger, err := audit.Open(ctx, storage, audit.Options{Node: n.name, Shared: store.Shared(), Log: slog.New(slog.DiscardHandler)})
	n.must(err)
	n.ledger = ledger
	running.Go(func() { _ = ledger.Run(ctx) })
	return nil
}

// peer returns a second node. On SQLite, where there is only one, it returns the same.
func (n *protectedNode) peer() *protectedNode {
	if !n.store.Shared() {
		return n
	}
	other := n.another("second", n.with.Secret)
	n.must(other.start())
	return other
}

func (n *protectedNode) tamper(statements string) {
	n.t.Helper()
	_, err := n.outsider.Exec(statements)
	n.must(err)
}

func (n *protectedNode) revokeShop() {
	n.t.Helper()
	n.must(n.ledger.Write(n.t.Context(), admin.RevokeServiceAccount{ID: "shop", At: time.Now()}))
}

func (n *protectedNode) shop() admin.ServiceAccount {
	n.t.Helper()
	m, err := n.store.ServiceAccounts().ServiceAccount(n.t.Context(), "shop")
	n.must(err)
	return m
}

func (n *protectedNode) expectDamaged(want ...string) {
	n.t.Helper()
	damaged, err := n.store.Damaged(n.t.Context())
	n.must(err)
	expect.Equal(n.t, "the damaged tables", damaged, want)
}

func TestForeignWriteChangesNothingAndIsRepaired(t *testing.T) {
	for _, statement := range []string{"UPDATE machine SET revoked = 0", "DELETE FROM machine", "UPDATE machine SET id = 'forged'"} {
		n := newProtectedNode(t, nodeSecret)
		n.revokeShop()
		n.expectDamaged()
		n.tamper(statement)

		for range 2 {
			expect.Equal(t, "revoked after "+statement, n.shop().Revoked.IsZero(), false)
			_, err := n.store.ServiceAccounts().ServiceAccount(t.Context(), "forged")
			expect.ErrorIs(t, "another account after "+statement, err, audit.ErrNotFound)
			n.expectDamaged("machine")
			n.must(n.start())
		}

		n.must(n.ledger.Write(t.Context(), audit.RepairRows{}))
		n.expectDamaged()
	}
}

// No order of updates could repair these rows, because each holds the unique value of the other.
func TestRowsThatHaveSwappedAUniqueValueAreRepaired(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	n.must(n.store.Update(t.Context(), func(atx audit.Tx) error {
		tx := atx.(*dbstore.Tx)
		if _, err := tx.Head(); err != nil {
			return err
		}

		const request = `INSERT INTO proposal (hash, id, leaf, state, expires, proposal, parameters, votes, node, reason)
			VALUES (?, ?, ?, 'pending', 0, ?, ?, 0, '', '')`
		const vote = "INSERT INTO vote (leaf, proposal, officer, spki, decision, signature) VALUES (3, ?, 'alice', ?, 1, ?)"
		anything := []byte("x")
		return errors.Join(
			tx.Put(request, []byte("a"), "a", 1, anything, anything),
			tx.Put(request, []byte("b"), "b", 2, anything, anything),
			tx.Put(vote, []byte("a"), anything, anything))
	}))

	n.tamper("UPDATE proposal SET leaf = leaf + 10; UPDATE proposal SET leaf = 13 - leaf")
	n.expectDamaged("proposal")
	n.must(n.ledger.Write(t.Context(), audit.RepairRows{}))
	n.expectDamaged()
}

func TestOwnWriteDoesNotAuthenticateAForeignOne(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	n.tamper("UPDATE machine SET name = 'bank'")
	n.must(n.ledger.Write(t.Context(), admin.TouchServiceAccount{ID: "shop", At: time.Now()}))

	n.must(n.start())
	expect.Equal(t, "the name", n.shop().Name, "shop")
}

func TestFailedItemLeavesNoProtectedRow(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	err := n.ledger.Write(t.Context(), tokenAccount("wiki"), admin.RevokeServiceAccount{ID: "nobody", At: time.Now()})
	expect.ErrorIs(t, "the write", err, audit.ErrConflict)

	n.must(n.ledger.Write(t.Context(), tokenAccount("wiki")))
	n.expectDamaged()
}

func TestChangedHeadOrLogStopsTheStart(t *testing.T) {
	for statement, table := range map[string]string{
		"UPDATE ledger_head SET protection = NULL":                             "ledger_head",
		"UPDATE ledger_head SET protection = (SELECT protection FROM earlier)": "ledger_head",
		"UPDATE ledger_head SET size = 2":                                      "ledger_head",
		"DELETE FROM protected_change WHERE seq = 1":                           "protected_change",

		"UPDATE protected_change SET data = (SELECT data FROM protected_change WHERE seq = 0)": "protected_change",
	} {
		n := newProtectedNode(t, nodeSecret)
		n.tamper("CREATE TABLE earlier AS SELECT * FROM ledger_head")
		n.revokeShop() // without an entry, so only the mark knows of it
		n.tamper(statement)
		n.expectDamaged(table)

		err := n.start()
		expect.ErrorIs(t, "the start after "+statement, err, audit.ErrTampered)
		expect.Error(t, "the start after "+statement, err, table)
	}
}

// The node has no mark, as when the journals' disk is not mounted.
func TestRequiredProtectionIsCheckedOnTheHeadThatIsLoaded(t *testing.T) {
	first := newProtectedNode(t, nodeSecret)
	first.stop()

	n := first.another("first", nodeSecret)
	n.with.Required = true
	expect.ErrorIs(t, "a start on a protected database", n.start(), nil)

	n.tamper("UPDATE ledger_head SET protection = NULL")
	n.mark = filepath.Join(t.TempDir(), "mark")
	expect.ErrorIs(t, "a start after the protection was removed", n.start(), dbstore.ErrUnprotected)
}

func TestNobodyAppendsWithoutTheSecret(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	n.tamper("CREATE TABLE earlier AS SELECT * FROM ledger_head")

	forger := n.another("forger", nil)
	expect.ErrorIs(t, "a start without the secret", forger.start(), protection.ErrOtherSecret)
	forger.with.AsItIs = true
	n.must(forger.start())
	_, err := forger.ledger.Append(t.Context(), audit.Event(audit.OpConfig, nil))
	n.must(err)
	n.tamper("UPDATE ledger_head SET protection = (SELECT protection FROM earlier)")

	_, err = n.ledger.Append(t.Context(), audit.Event(audit.OpConfig, nil))
	expect.ErrorIs(t, "the node's next entry", err, protection.ErrForged)
	expect.Equal(t, "the entries that the node knows", n.ledger.Head().Size, 1)
}

func TestNodesSeeEachOthersChangesAcrossCompactions(t *testing.T) {
	first := newProtectedNode(t, nodeSecret)
	nodes := []*protectedNode{first, first.peer()}

	var mark string
	for i := range 40 {
		mark = strings.Repeat("x", 50_000) + fmt.Sprint(i)
		writer, reader := nodes[i/3%2], nodes[(i/3+1)%2]
		first.must(writer.ledger.Write(t.Context(), workload.PutState{ID: "token", Mark: mark}))

		states, err := reader.store.Logins().States(t.Context(), []string{"token"})
		first.must(err)
		expect.Equal(t, "the other node has the newest row", states["token"].Mark == mark, true)
	}

	var stored int
	first.must(first.outsider.QueryRow("SELECT sum(length(data)) FROM protected_change").Scan(&stored))
	if stored > 2_600_000 {
		t.Errorf("the log has %d bytes after 4 MB of changes to one row, want at most 2.6 MB", stored)
	}

	first.must(first.start())
	expect.Equal(t, "the account after a restart", first.shop().Name, "shop")
	first.expectDamaged()
}

// keepAs copies the head row and the log, and returns what puts them back.
func (n *protectedNode) keepAs(name string) (putBack func()) {
	n.tamper(fmt.Sprintf("CREATE TABLE %s AS SELECT * FROM ledger_head; CREATE TABLE %[1]s_log AS SELECT * FROM protected_change", name))
	return func() {
		n.tamper(fmt.Sprintf(`UPDATE ledger_head SET (size, nodes, protection) = (SELECT size, nodes, protection FROM %s);
			DELETE FROM protected_change; INSERT INTO protected_change SELECT * FROM %[1]s_log`, name))
	}
}

// A transaction that the database has aborted leaves its writer with an authentic head row. Here another node stands in for that.
func TestCompactionHidesNoFork(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	n.stop()
	abort := n.keepAs("common")

	other := n.another("other", nodeSecret)
	n.must(other.start())
	large := workload.PutState{ID: "token", Mark: strings.Repeat("x", 700_000)}
	n.must(other.ledger.Write(t.Context(), large, workload.PutState{ID: "token"}))
	expect.Equal(t, "the log was compacted", other.store.Protection().First > 2, true)
	other.stop()
	installFork := n.keepAs("fork")

	abort()
	n.must(n.start())
	n.revokeShop()
	installFork()

	expect.ErrorIs(t, "the next write", n.ledger.Write(t.Context(), tokenAccount("wiki")), audit.ErrTampered)
	expect.ErrorIs(t, "the next start", n.start(), audit.ErrTampered)
}

func TestNodeReadsNoRowsFromBeforeAHeadThatItHasSeen(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	other := n.another("other", nodeSecret)
	n.must(other.start())

	putBack := n.keepAs("earlier")
	other.revokeShop()
	_, err := n.store.Head(t.Context())
	n.must(err)
	putBack()

	_, err = n.store.ServiceAccounts().ServiceAccount(t.Context(), "shop")
	expect.ErrorIs(t, "reading the account", err, protection.ErrRolledBack)
}

func TestOnlyTheLedgersOwnLeavesAreIncluded(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	entries := make([]audit.Appended, audit.TileWidth+3)
	var writers sync.WaitGroup
	for i := range entries {
		writers.Go(func() {
			var err error
			entries[i], err = n.ledger.Append(t.Context(), audit.Event(audit.OpConfig, nil))
			expect.ErrorIs(t, "Append", err, nil)
		})
	}
	writers.Wait()

	for _, e := range entries {
		hash := audit.LeafHash(e.Bytes)
		expect.ErrorIs(t, "a leaf at its index", n.ledger.CheckIncluded(t.Context(), e.Index, hash), nil)
		expect.ErrorIs(t, "a leaf at the next index", n.ledger.CheckIncluded(t.Context(), e.Index+1, hash), audit.ErrTampered)
	}
}

func TestRowsAreAdoptedOnceAllNodesHaveTheSecret(t *testing.T) {
	first := newProtectedNode(t, nil)
	second := first.peer()

	first.with.Secret = nodeSecret
	first.must(first.start())
	if second != first {
		expect.ErrorIs(t, "beside a node without it", first.store.Adopt(t.Context(), first.ledger, "upgrade"), dbstore.ErrNodesLackSecret)
		second.with.Secret = nodeSecret
		first.must(second.start())
	}

	for range 2 {
		first.must(first.store.Adopt(t.Context(), first.ledger, "upgrade"))
	}
	expect.Equal(t, "entries", first.ledger.Head().Size, 2)
	entry, err := first.ledger.Leaf(t.Context(), 1)
	first.must(err)
	counts, _ := entry.Get(audit.TagFindings)
	expect.Contains(t, "the entry", string(counts), "credentials of service accounts: 1")

	var stored []byte
	first.must(first.outsider.QueryRow("SELECT secret FROM machine").Scan(&stored))
	expect.Equal(t, "bytes of the token's hash in its table", len(stored), 0)
	expect.Equal(t, "the token's hash on the other node", second.shop().Secret, [32]byte{7})
	second.expectDamaged()
}

func TestNewSecretKeepsHashesOnlyWithThePreviousOne(t *testing.T) {
	for _, hasPrevious := range []bool{true, false} {
		n := newProtectedNode(t, nodeSecret)
		before := n.shop()

		n.with = dbstore.Protection{Secret: []byte("the next secret"), AsItIs: true}
		if hasPrevious {
			n.salvage = func(store *tables.Store) error { return store.Salvage(t.Context(), nodeSecret, protection.Position{}) }
		}
		n.must(n.start())
		n.must(n.store.Adopt(t.Context(), n.ledger, "a new secret"))

		n.with.AsItIs = false
		n.salvage = nil
		n.must(n.start())
		after := n.shop()
		expect.Equal(t, "the hash is kept", after.Secret == before.Secret, hasPrevious)
		expect.Equal(t, "the hash is one that anybody knows", after.Secret == [32]byte{}, false)
		expect.Equal(t, "the verifier of the token", after.Subject(), before.Subject())
		n.expectDamaged()
	}
}

// beginChangeOfSecret starts the node with another secret, and salvages its rows.
func (n *protectedNode) beginChangeOfSecret() {
	n.with = dbstore.Protection{Secret: []byte("the next secret"), AsItIs: true}
	n.salvage = func(store *tables.Store) error {
		return store.SalvageStrictly(n.t.Context(), nodeSecret, protection.Position{})
	}
	n.must(n.start())
}

func (n *protectedNode) acmeRoom() *forgeryRoom {
	return &forgeryRoom{acmeFixture: &acmeFixture{t: n.t, store: n.store, led: n.ledger, now: time.Now()}, raw: n.outsider}
}

func TestChangeOfSecretTakesNoLateWrite(t *testing.T) {
	for table, statement := range map[string]string{
		"machine":        "DELETE FROM machine",
		"setting":        "INSERT INTO setting (name, value) VALUES ('mine', 'x')",
		"acme_authz":     "UPDATE acme_authz SET name = 'dns:bank.lab'",
		"ledger_head":    "UPDATE ledger_head SET protection = NULL",
		"ledger_lasting": "INSERT INTO ledger_lasting (idx, data) VALUES (1, 'x')",
		"api_request":    "INSERT INTO api_request (key, body, issuer, serial, created, intent) VALUES ('k', 'b', 'i', 's', 1, 1)",
	} {
		n := newProtectedNode(t, nodeSecret)
		room := n.acmeRoom()
		room.provedOrder(room.account().ID, "a.lab")

		n.beginChangeOfSecret()
		n.tamper(statement)
		expect.Error(t, "Adopt after "+statement, n.store.Adopt(t.Context(), n.ledger, "a new secret"), "written to the table "+table)
		n.stop()
	}
}

func (n *protectedNode) beginAdoptionWithTheSameSecret() {
	n.with.AsItIs = true
	n.salvage = func(store *tables.Store) error {
		return store.SalvageProtected(n.t.Context(), nodeSecret, protection.Position{})
	}
	n.must(n.start())
}

// tamperWithLedger first removes the schema's own guards against updates, as the database's owner can. A node refuses to start while it
// has that privilege.
func (n *protectedNode) tamperWithLedger(statement string) {
	if !n.store.Shared() {
		n.tamper("DROP TRIGGER IF EXISTS ledger_leaf_keep_u; " + statement)
		return
	}

	n.tamper("ALTER TABLE ledger_leaf DISABLE TRIGGER USER; GRANT UPDATE ON ledger_leaf TO CURRENT_USER")
	n.tamper(statement)
	n.tamper("REVOKE UPDATE ON ledger_leaf FROM CURRENT_USER")
}

func TestAdoptionWithTheSameSecretKeepsTheProtectedTables(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	n.revokeShop()
	_, err := n.ledger.Append(t.Context(), audit.Event(audit.OpSSHRevoke, nil), sshca.PutRevocation{})
	n.must(err)
	n.beginAdoptionWithTheSameSecret()

	n.tamper("CREATE TABLE earlier AS SELECT * FROM machine; UPDATE machine SET revoked = 0")
	expect.Error(t, "Adopt after a late write", n.store.Adopt(t.Context(), n.ledger, "a dump"), "written to the table machine")

	// An upgrade fills the table of SSH revocations from the ledger, whose rows can be changed.
	n.tamper("UPDATE machine SET revoked = (SELECT revoked FROM earlier)")
	n.tamperWithLedger("UPDATE ledger_leaf SET kind = 4 WHERE idx = 1")
	n.must(n.start())
	n.must(n.store.Adopt(t.Context(), n.ledger, "a dump"))

	var revocations int
	n.must(n.store.DB().Protected().One(t.Context(), []any{&revocations}, "SELECT count(*) FROM ssh_revocation"))
	expect.Equal(t, "the SSH revocations", revocations, 1)
}

// The ledger copies the entries below any head that it reads into the journal, which would then refuse the true database.
func TestChangeOfSecretReadsNoForgedHead(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	n.beginChangeOfSecret()

	n.tamper("UPDATE ledger_head SET size = 2")
	_, err := n.store.Head(t.Context())
	expect.ErrorIs(t, "reading the head", err, protection.ErrForged)
}

// A writer shows a false era while the rows are tagged, and could put the true one back before its table is checked.
func TestChangeOfSecretTagsByTheEraOfTheLog(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	room := n.acmeRoom()
	_, err := n.ledger.Append(t.Context(), audit.Event(audit.OpRecovery, audit.Fields{}), audit.PutRecovery{})
	n.must(err)
	room.provedOrder(room.account().ID, "a.lab")

	n.beginChangeOfSecret()
	n.tamper("UPDATE acme_withdrawal SET value = 'false' WHERE subject = 'era'")
	n.tamper("UPDATE acme_authz SET status = 'deactivated'")
	expect.Error(t, "Adopt", n.store.Adopt(t.Context(), n.ledger, "a new secret"), "written to the table acme_authz")
}

func TestChangeOfSecretOnANewMachine(t *testing.T) {
	old := newProtectedNode(t, nodeSecret)
	room := old.acmeRoom()
	order, _ := room.provedOrder(room.account().ID, "a.lab")
	putBack := room.keep("acme_order")
	old.must(room.finalize(order))
	putBack()

	// They are more than an adoption reads at once.
	var accounts []audit.RowChange
	for range 1001 {
		a := acme.Account{ID: room.id(), Thumbprint: room.id(), JWK: []byte("{}"), Status: acme.Valid}
		accounts = append(accounts, acme.CreateAccount{Account: a})
	}
	room.write(nil, accounts...)
	old.stop()

	fresh := old.another("new", nil)
	fresh.beginChangeOfSecret()
	fresh.must(fresh.store.Adopt(t.Context(), fresh.ledger, "a new secret"))
	fresh.stop()

	old.with.Secret = fresh.with.Secret
	old.must(old.start())
	old.expectDamaged()
	expect.Error(t, "an order that was used under the previous secret", old.acmeRoom().finalize(order), "was used before")
}

func TestProtectedTablesAreThoseOfTheMigrations(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	schema, err := n.store.ProtectedSchema()
	n.must(err)

	migrated := behind(t, readydb.SQLite(t, filepath.Join(t.TempDir(), "migrated.db")))
	inMemory := behind(t, "sqlite::memory:")
	_, err = inMemory.Exec(migrations.Protected)
	n.must(err)

	layout := regexp.MustCompile(`--.*|\s`)
	definition := func(db *sql.DB, table string) (text string) {
		const query = "SELECT group_concat(sql, char(10) ORDER BY name) FROM sqlite_master WHERE tbl_name = ? AND type <> 'trigger'"
		n.must(db.QueryRow(query, table).Scan(&text))
		return layout.ReplaceAllString(text, "")
	}
	for _, table := range schema {
		expect.Equal(t, table.Name+" in protected.sql", definition(inMemory, table.Name), definition(migrated, table.Name))
	}
}
