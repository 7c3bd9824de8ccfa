package witnessed

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/audit/cosign"
	"chancery/test/fake/fakewitness"
	"chancery/test/kit/expect"
)

var (
	now      = time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC)
	key      = sha256.Sum256([]byte("the key"))
	message  = []byte("the message")
	one, two = fakewitness.New("one.example"), fakewitness.NewMLDSA("two.example")
	stranger = fakewitness.New("stranger.example")
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// genesisOf returns entry 0 of a ledger, and the ledger's ID.
func genesisOf(domain string) ([]byte, audit.LedgerID) {
	l := audit.Leaf{Kind: audit.KindGenesis, Op: audit.OpGenesis, Time: now, Closes: audit.NoIndex}
	l.Fields = []audit.Field{{Tag: audit.TagDomain, Value: []byte(domain)}}
	l.Ledger = audit.Digest("ledger", must(l.Encode()))
	return must(l.Encode()), l.Ledger
}

// attempt is a request with all that its evidence is made of. Unless it is changed, it passes.
type attempt struct {
	Request
	genesis   []byte
	intent    audit.Leaf
	origin    string
	cosigned  time.Time
	cosigners [][]*fakewitness.Witness // of each checkpoint
}

func newAttempt() *attempt {
	genesis, id := genesisOf("ca.example")
	hash := sha256.Sum256(message)

	a := &attempt{genesis: genesis, origin: audit.Origin("ca.example", id), cosigned: now}
	a.Request = Request{Ledger: id, SPKIHash: key, Intent: 1}
	a.Request.Request = signlimit.Request{Key: "root", Form: signlimit.OfCertificate, Messages: [][]byte{message}}
	a.intent = audit.Leaf{Kind: audit.KindIntent, Op: audit.OpCertificate, Ledger: id, Time: now, Closes: audit.NoIndex}
	a.intent.Fields = []audit.Field{{Tag: audit.TagKey, Value: key[:]}, {Tag: audit.TagTBSHash, Value: hash[:]}}
	a.cosigners = [][]*fakewitness.Witness{{one, two}}
	return a
}

// asBatch makes it one for the digests a and c of a batch of three.
func (a *attempt) asBatch() {
	uses := audit.Uses{Key: key}
	for _, text := range []string{"a", "b", "c"} {
		subject := sha256.Sum256([]byte(text))
		uses.List = append(uses.List, audit.Use{Action: "sign", Requester: "machine:ci", Subject: subject[:]})
	}
	listed, _ := uses.Encode()

	a.intent.Op = audit.OpDigestBatch
	a.intent.Fields = append(listed, a.intent.Fields...).Sorted()
	a.Form = signlimit.OfSignature
	a.Messages = [][]byte{[]byte("c"), []byte("a")}
}

type tree []tlog.Hash

func (t tree) ReadHashes(indexes []int64) (hashes []tlog.Hash, _ error) {
	for _, i := range indexes {
		hashes = append(hashes, t[i])
	}
	return hashes, nil
}

// evidence makes each checkpoint one entry larger than the previous one.
func (a *attempt) evidence() Evidence {
	e := Evidence{Genesis: a.genesis, Intent: must(a.intent.Encode())}

	var log tree
	for n, entry := range [][]byte{e.Genesis, e.Intent, {2}, {3}} {
		log = append(log, must(tlog.StoredHashes(int64(n), entry, log))...)
	}

	for i, cosigners := range a.cosigners {
		size := int64(2 + i)
		text := fmt.Sprintf("%s\n%d\n%s\n", a.origin, size, must(tlog.TreeHash(size, log)))
		signed := text + "\n"
		for _, w := range cosigners {
			signed += w.Cosign(text, uint64(a.cosigned.Unix()))
		}
		e.Sightings = append(e.Sightings, cosign.Sighting{Note: signed, Proof: must(tlog.ProveRecord(size, 1, log))})
	}
	return e
}

func (a *attempt) check(e Evidence) error {
	return Check(must(cosign.NewQuorum([]string{one.Key(), two.Key()}, 2)), a.Request, e, signlimit.SignerClock(now))
}

func TestOnlyAWitnessedIntentOfTheMessagePasses(t *testing.T) {
	type witnesses = [][]*fakewitness.Witness
	otherGenesis, otherID := genesisOf("evil.example")

	for name, c := range map[string]struct {
		change func(*attempt)
		reason string
	}{
		"as it is":                  {func(*attempt) {}, ""},
		"a checkpoint for each":     {func(a *attempt) { a.cosigners = witnesses{{two}, {one, stranger}} }, ""},
		"a part of a batch":         {(*attempt).asBatch, ""},
		"no checkpoint":             {func(a *attempt) { a.cosigners = nil }, "no cosigned checkpoint"},
		"another witness":           {func(a *attempt) { a.cosigners = witnesses{{stranger}} }, "none of its witnesses"},
		"too few":                   {func(a *attempt) { a.cosigners = witnesses{{one, stranger}} }, "1 of its witnesses"},
		"one witness twice":         {func(a *attempt) { a.cosigners = witnesses{{one, one}, {one}} }, "1 of its witnesses"},
		"too many checkpoints":      {func(a *attempt) { a.cosigners = witnesses{{one}, {one}, {two}} }, "more checkpoints"},
		"another log":               {func(a *attempt) { a.origin = audit.Origin("evil.example", a.Ledger) }, "is of the log"},
		"entry 0 of another log":    {func(a *attempt) { a.genesis = otherGenesis }, "another audit log"},
		"an intent of another log":  {func(a *attempt) { a.intent.Ledger = otherID }, "not an intent of this audit log"},
		"an event":                  {func(a *attempt) { a.intent.Kind = audit.KindEvent }, "not an intent of this audit log"},
		"another index":             {func(a *attempt) { a.Intent = 0 }, "does not contain it"},
		"an index that is negative": {func(a *attempt) { a.Intent = 1 << 63 }, "does not contain it"},
		"another key":               {func(a *attempt) { a.SPKIHash[0]++ }, "another key"},
		"another message":           {func(a *attempt) { a.Messages = [][]byte{{1}} }, "another message"},
		"one more message":          {func(a *attempt) { a.Messages = append(a.Messages, []byte{1}) }, "another message"},
		"one that no batch lists":   {func(a *attempt) { a.asBatch(); a.Messages[1] = message }, "another message"},
		"announced as a key proof":  {func(a *attempt) { a.intent.Op = audit.OpKeyProof }, "another operation"},
		"a timestamp":               {func(a *attempt) { a.Form = signlimit.OfTimestamp }, "another operation"},
		"an old intent":             {func(a *attempt) { a.intent.Time = now.Add(-16 * time.Minute) }, "not current"},
		"an intent for later":       {func(a *attempt) { a.intent.Time = now.Add(6 * time.Minute) }, "not current"},
		"old cosignatures":          {func(a *attempt) { a.cosigned = now.Add(-16 * time.Minute) }, "too old"},
	} {
		a := newAttempt()
		c.change(a)
		expect.Outcome(t, name, a.check(a.evidence()), c.reason)
	}
}

func TestASlowClockOfOneWitnessSpoilsNoQuorum(t *testing.T) {
	a := newAttempt()
	e := a.evidence()
	text, _, _ := strings.Cut(e.Sightings[0].Note, "\n\n")
	e.Sightings[0].Note += stranger.Cosign(text+"\n", uint64(now.Add(-time.Hour).Unix()))

	keys := []string{one.Key(), two.Key(), stranger.Key()}
	check := func(need int) error {
		return Check(must(cosign.NewQuorum(keys, need)), a.Request, e, signlimit.SignerClock(now))
	}
	expect.Outcome(t, "two of three", check(2), "")
	expect.Outcome(t, "all three", check(3), "2 of its witnesses")
}

func TestIntentMustBeTheOneInTheCheckpoint(t *testing.T) {
	a := newAttempt()
	e := a.evidence()

	a.asBatch()
	e.Intent = must(a.intent.Encode())
	expect.Error(t, "an intent that is in no tree", a.check(e), "does not contain it")
}

func TestOperationsAreThoseOfTheLedger(t *testing.T) {
	for form, ops := range map[signlimit.Form][]audit.Op{
		signlimit.OfCertificate: {audit.OpCertificate},
		signlimit.OfCRL:         {audit.OpCRL},
		signlimit.OfRequest:     {audit.OpRequest},
		signlimit.OfSSH:         {audit.OpSSHUser, audit.OpSSHHost},
		signlimit.OfSignature:   {audit.OpCMS, audit.OpCode, audit.OpXML, audit.OpDigest, audit.OpOpenPGP, audit.OpDigestBatch},
	} {
		same := slices.EqualFunc(opsOf[form], ops, func(ours uint16, its audit.Op) bool { return ours == uint16(its) })
		if !same {
			t.Errorf("the operations of form %d are %d, want %d", form, opsOf[form], ops)
		}
	}
}

func TestLimitsOfAnIntentsTime(t *testing.T) {
	dated := func(offset time.Duration) error {
		a := newAttempt()
		a.intent.Time = now.Add(offset)
		return a.check(a.evidence())
	}
	expect.Boundary(t, "the oldest", -15*time.Minute, -15*time.Minute-time.Second, dated)
	expect.Boundary(t, "the newest", 5*time.Minute, 5*time.Minute+time.Second, dated)
}
