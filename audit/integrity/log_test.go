package integrity

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/audit/logformat"
	"chancery/test/kit/expect"
)

// The tests that use this file write a small valid audit log, change one entry or row, and check what the verifier reports.

var (
	today     = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
	yesterday = today.AddDate(0, 0, -1)
	tomorrow  = today.AddDate(0, 0, 1)
	nextYear  = today.AddDate(1, 0, 0)

	otherHash = [32]byte{0xee}

	testKey   = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	testSPKI  = must(x509.MarshalPKIXPublicKey(testKey.Public()))
	otherKey  = ed25519.NewKeyFromSeed(otherHash[:])
	otherSPKI = must(x509.MarshalPKIXPublicKey(otherKey.Public()))
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// tags are the fields of an entry or a proposal. A nil value leaves its field out.
type tags map[audit.Tag]any

func (f tags) with(changes tags) tags {
	merged := tags{}
	maps.Copy(merged, f)
	maps.Copy(merged, changes)
	return merged
}

func (f tags) encode() []audit.Field {
	var out audit.Fields
	for tag, value := range f {
		switch v := value.(type) {
		case nil:
		case string:
			out.Bytes(tag, []byte(v))
		case []byte:
			out.Bytes(tag, v)
		case [32]byte:
			out.Hash(tag, v)
		case uint8:
			out.Uint8(tag, v)
		case audit.Purpose:
			out.Uint8(tag, uint8(v))
		case int:
			out.Uint64(tag, uint64(v))
		case uint64:
			out.Uint64(tag, v)
		case time.Time:
			out.Uint64(tag, uint64(v.Unix()))
		default:
			panic(fmt.Sprintf("a field of type %T", v))
		}
	}
	return out.Sorted()
}

func tagsOf(fields []audit.Field) tags {
	f := tags{}
	for _, field := range fields {
		f[field.Tag] = field.Value
	}
	return f
}

func listOf(items ...string) (list []byte) {
	for _, item := range items {
		list = append(list, logformat.EncodeList([]byte(item))...)
	}
	return list
}

// testLog writes entries to a database without applying any rule, as a compromised server could.
type testLog struct {
	database
	t            *testing.T
	now          time.Time
	id           audit.LedgerID
	edge         audit.Edge
	genesisGrant [32]byte
	journal      string
	anchor       string
	changes      map[string]tags // by the name that the scenario gives to an entry or a proposal
}

func newLog(t *testing.T) *testLog {
	return &testLog{t: t, now: today,
		deleted:     map[uint64]bool{},
		tiles:       map[[2]uint64][]byte{},
		openIntents: map[uint64]string{},
		contents:    map[uint64]*archive.Contents{},
		userLists:   []audit.UserListRow{userListRow(1, 0)}}
}

// begin writes entry 0, which allows some acts.
func (l *testLog) begin(acts ...string) { l.beginAfter("", acts...) }

// beginAfter is begin with the last checkpoint of a predecessor.
func (l *testLog) beginAfter(previous string, acts ...string) {
	g := audit.Genesis{
		Domain: "ca.example", CheckpointKeys: [][]byte{testSPKI}, UserList: userListDigest(1), Acts: acts, Previous: previous,
	}
	leaf := must(g.Leaf(l.now))
	l.id = leaf.Ledger
	l.genesisGrant = audit.GenesisGrant(listOf(acts...))
	l.append(leaf)
}

func (l *testLog) append(leaf audit.Leaf) uint64 {
	stored := audit.StoredLeaf{Index: l.head.Size, Kind: leaf.Kind, Closes: leaf.Closes, Bytes: must(leaf.Encode())}
	l.leaves = append(l.leaves, stored)

	for _, tile := range l.edge.Add(audit.LeafHash(stored.Bytes)) {
		l.tiles[[2]uint64{uint64(tile.Level), tile.N}] = tile.Data
	}
	l.head = l.edge.Head()
	return stored.Index
}

func (l *testLog) leaf(name string, kind audit.Kind, op audit.Op, f tags) audit.Leaf {
	return audit.Leaf{Kind: kind, Op: op, Ledger: l.id, Time: l.now, Closes: audit.NoIndex, Fields: f.with(l.changes[name]).encode()}
}

func (l *testLog) event(name string, op audit.Op, f tags) uint64 {
	return l.append(l.leaf(name, audit.KindEvent, op, f))
}

// granted writes an event under the grant of genesis.
func (l *testLog) granted(name string, op audit.Op, f tags) uint64 {
	return l.event(name, op, f.with(tags{audit.TagGrant: l.genesisGrant}))
}

func (l *testLog) intent(name string, op audit.Op, f tags) uint64 {
	index := l.append(l.leaf(name, audit.KindIntent, op, tags{audit.TagNode: "node"}.with(f)))
	l.openIntents[index] = "node"
	return index
}

func (l *testLog) done(name string, op audit.Op, intent uint64, f tags) uint64 {
	return l.close(name, audit.KindDone, op, intent, f)
}

func (l *testLog) close(name string, kind audit.Kind, op audit.Op, intent uint64, f tags) uint64 {
	hash := audit.LeafHash(l.leaves[intent].Bytes)
	leaf := l.leaf(name, kind, op, f.with(tags{audit.TagIntentHash: hash[:]}))
	leaf.Closes = intent
	delete(l.openIntents, intent)
	return l.append(leaf)
}

func (l *testLog) fillTo(size uint64) {
	for l.head.Size < size {
		l.event("", audit.OpCounts, nil)
	}
}

// signedBy returns a checkpoint whose signature has the ID of the log's key, whichever key made it.
func (l *testLog) signedBy(key ed25519.PrivateKey, head audit.Head) checkpointRow {
	return l.signedAs(testSPKI, key, head)
}

func (l *testLog) signedAs(spki []byte, key ed25519.PrivateKey, head audit.Head) checkpointRow {
	origin := audit.Origin("ca.example", l.id)
	body := head.Body(origin)
	id := must(audit.NoteVerifier(origin, spki)).KeyHash()
	signature := append(binary.BigEndian.AppendUint32(nil, id), ed25519.Sign(key, body)...)
	return checkpointRow{head.Size, string(body), fmt.Sprintf("%s\n— %s %s\n", body, origin, base64.StdEncoding.EncodeToString(signature))}
}

func (l *testLog) checkpoint(head audit.Head) {
	l.checkpoints = append(l.checkpoints, l.signedBy(testKey, head))
}

// haltableLedger remembers why the sweeper halted it.
type haltableLedger struct {
	idleLedger
	cause error
}

func (h *haltableLedger) Halt(cause error) { h.cause = cause }
func (h *haltableLedger) Broken() error    { return h.cause }

func (l *testLog) sweeper() *Sweeper {
	options := audit.Options{Log: slog.New(slog.DiscardHandler), Now: func() time.Time { return l.now }}
	return NewSweeper(&haltableLedger{idleLedger: idleLedger{options}}, l, SweepOptions{})
}

func verifyOffline(l *testLog) error {
	_, err := Ledger(l.t.Context(), l.source(), strings.NewReader(l.journal), strings.NewReader(l.anchor))
	return err
}

// sweepOnce runs one round of the sweeper, and returns the reason for which it halted the log.
func sweepOnce(l *testLog) error {
	s := l.sweeper()
	for range len(l.segments) + 1 {
		s.advanceRound(l.t.Context())
	}

	if s.ledger.Broken() == nil && s.State().Whole.IsZero() {
		return errors.New("the round did not end")
	}
	return s.ledger.Broken()
}

// verifiers are the ways in which a log is verified, by name.
type verifiers map[string]func(*testLog) error

var (
	byCommand = verifiers{"Ledger": verifyOffline}
	bySweeper = verifiers{"the sweeper": sweepOnce}
	byBoth    = verifiers{"Ledger": verifyOffline, "the sweeper": sweepOnce}
)

// tampering is one deviation from a valid scenario.
type tampering struct {
	changes map[string]tags
	after   func(*testLog)
	reason  string // "" if the log is still valid
}

// field changes a field of the named entry before it is written, so that the Merkle tree stays valid.
func field(name string, tag audit.Tag, value any, reason string) tampering {
	return tampering{changes: map[string]tags{name: {tag: value}}, reason: reason}
}

// then changes rows or writes more entries after the scenario.
func then(reason string, after func(*testLog)) tampering {
	return tampering{after: after, reason: reason}
}

// extra writes one more event after the scenario.
func extra(op audit.Op, f tags, reason string) tampering {
	return then(reason, func(l *testLog) { l.event("", op, f) })
}

// checkTampering checks that the scenario is valid, and that each tampering is reported with its reason.
func checkTampering(t *testing.T, by verifiers, scenario func(*testLog), cases map[string]tampering) {
	t.Helper()

	cases["unchanged"] = tampering{}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			l := newLog(t)
			l.changes = c.changes
			scenario(l)
			if c.after != nil {
				c.after(l)
			}

			for verifier, verify := range by {
				expect.Outcome(t, verifier, verify(l), c.reason)
			}
		})
	}
}
