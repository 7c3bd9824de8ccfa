package dbstore_test

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	crand "crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"fmt"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/certsearch"
	"chancery/ca/san"
	"chancery/dbstore"
	"chancery/dbstore/inventory"
	"chancery/dbstore/tables"
	"chancery/test/kit/tier"
)

// smallSteps let a few hundred rows be what millions are in service. They give a search no time, so that on every machine
// it stops as early as on the busiest.
var smallSteps = inventory.Steps{First: 5, Few: 20, AtOnce: 7, Round: 11, Time: 0, SegmentBits: 5}

// findAll follows a search to its last page.
func findAll(t *testing.T, s *tables.Store, q ca.Query) (all []ca.StoredCertificate) {
	t.Helper()
	for {
		found, next, err := s.Inventory().Certificates(t.Context(), q)
		if err != nil {
			t.Fatalf("Certificates(%+v): %v", q, err)
		}

		all = append(all, found...)
		if next == 0 {
			return all
		}
		if q.Before != 0 && next >= q.Before {
			t.Fatalf("Certificates(%+v) continues at %d, want a lower position", q, next)
		}
		q.Before = next
	}
}

// Whichever plan the SQL uses, it finds what the terms mean: random searches over random certificates, checked against
// ca.Query.Matches.
func TestSearchFindsWhatItMeans(t *testing.T) {
	tier.WithoutRace(t)
	tier.Slow(t)

	s, err := tables.Open(t.Context(), ready(t))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	s.Inventory().ScaleDown(smallSteps)
	r := rand.New(rand.NewPCG(1, 2))
	model := randomCertificates(t, s, r)
	indexNames(t, s)

	now := benchNow
	words := []string{"www", "eu", "w1", "example", "api.us", "%", "_", "a", "no such", "jane", "w1*"}
	term := func() string {
		c := model[r.IntN(len(model))]
		not := []string{"", "", "", "-"}[r.IntN(4)]
		return not + []string{
			words[r.IntN(len(words)-3)], "san:" + words[r.IntN(len(words))], `cn:"` + words[r.IntN(len(words))] + `"`, "serial:" + c.Serial,
			"serial:" + c.Serial[:2] + "*", "issuer:" + c.Issuer, "profile:" + cmp.Or(c.Profile, "tls-server"),
			"acct:" + cmp.Or(strings.TrimPrefix(c.Requester, "acme:"), "1"), "acct:nobody",
			"state:" + string(certsearch.States[r.IntN(len(certsearch.States))]),
			"state:" + string(certsearch.States[r.IntN(len(certsearch.States))]),
			fmt.Sprintf("expires:<%dd", r.IntN(100)), fmt.Sprintf("expires:>%dd", r.IntN(100)), "expires:2026-12",
			"expires:2026-10-05..2026-11-20", "expires:<2026-11", "key:" + keyOf(c), "serial:" + c.Serial + "," + model[0].Serial,
		}[r.IntN(18)]
	}

	hits := 0
	for n := range 500 {
		text := term()
		for range r.IntN(4) {
			text += " " + term()
		}

		terms, err := certsearch.Parse(text, now)
		if err != nil {
			t.Fatalf("parsing the search %q: %v", text, err)
		}

		q := ca.Query{Limit: 1 + r.IntN(30), Terms: terms, At: now}
		if n%5 == 0 {
			q.Within = []ca.Scope{{Issuer: "issuing", Profile: "tls-client"}, {Issuer: "root"}}[:r.IntN(3)]
		}

		var want, got []string
		for _, c := range slices.Backward(model) {
			if q.Matches(c) {
				want = append(want, c.Serial)
			}
		}

		// Seven shares no factor with the other periods here, so every kind of search runs both with time to spare and with none.
		steps := smallSteps
		if n%7 < 4 {
			steps.Time = time.Hour
		}
		s.Inventory().ScaleDown(steps)

		for _, c := range findAll(t, s, q) {
			got = append(got, hex.EncodeToString(c.Serial))
		}

		hits += len(got)
		if !slices.Equal(got, want) {
			t.Fatalf("%q within %v: found %d, not %d\n%v\n%v", text, q.Within, len(got), len(want), got, want)
		}

		order := catalog.Orders[n%3]
		lacksTime := order == catalog.ByName && steps.Time == 0 // that order cannot continue on a next page
		if n%4 == 0 && !lacksTime {
			checkSorted(t, s, q, order, want)
		}
	}

	checkNotes(t, s, model)
	if hits < 1000 {
		t.Errorf("only %d found in all: the searches say little", hits)
	}
}

func keyOf(c *ca.Certificate) string {
	x, err := x509.ParseCertificate(c.DER)
	if err != nil {
		panic(err)
	}
	h := sha256.Sum256(x.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(h[:])
}

// randomCertificates puts some into the database and returns them, oldest first.
func randomCertificates(t *testing.T, s *tables.Store, r *rand.Rand) (model []*ca.Certificate) {
	t.Helper()

	issuers := map[string][32]byte{"issuing": {1}, "root": {2}}
	var keys []*ecdsa.PrivateKey
	for range 20 {
		k, err := ecdsa.GenerateKey(elliptic.P256(), crand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, k)
	}

	type change struct {
		at uint64
		audit.RowChange
	}
	var changes []change
	apply := func(at uint64, p audit.RowChange) { changes = append(changes, change{at, p}) }
	for name, spki := range issuers {
		apply(1, ca.PutIssuer{Name: name, SPKI: spki, KeyName: name, Parent: "root", DER: []byte{1}})
	}

	// Those of another CA come after all others, in the order in which they came.
	for i := range 40 {
		host := fmt.Sprintf("%s%d.%s.example", []string{"www", "old"}[r.IntN(2)], r.IntN(30), []string{"eu", "us"}[r.IntN(2)])
		k := keys[r.IntN(len(keys))]
		tmpl := &x509.Certificate{
			SerialNumber: big.NewInt(int64(1 + r.IntN(1<<30)*40 + i)), Subject: pkix.Name{CommonName: host}, DNSNames: []string{host},
			NotBefore: benchNow.AddDate(0, 0, -r.IntN(300)), NotAfter: benchNow.AddDate(0, 0, r.IntN(100)-10),
		}
		der, err := x509.CreateCertificate(crand.Reader, tmpl, tmpl, k.Public(), k)
		if err != nil {
			t.Fatal(err)
		}

		c := &ca.Certificate{
			Issuer: "issuing", Serial: hex.EncodeToString(tmpl.SerialNumber.Bytes()), DER: der, NotBefore: tmpl.NotBefore,
			NotAfter: tmpl.NotAfter, Names: []san.Name{{Kind: san.DNS, Value: host}}, Predecessor: true,
		}
		spki, _ := hex.DecodeString(keyOf(c))
		row := ca.InventoryRow{
			Issuer: issuers["issuing"], Serial: tmpl.SerialNumber.Bytes(), CN: host, Names: host, NotAfter: c.NotAfter,
			Due: ca.RenewalDue(c.NotBefore, c.NotAfter), SPKI: spki,
		}

		if i%3 == 0 { // at first only its serial is known
			apply(1, ca.PutForeign{
				Issuer: row.Issuer, Certificates: []ca.ForeignCertificate{{Serial: row.Serial, NotAfter: c.NotAfter.AddDate(9, 0, 0)}},
				Rows: []ca.InventoryRow{{Issuer: row.Issuer, Serial: row.Serial, NotAfter: c.NotAfter.AddDate(9, 0, 0)}},
			})
		}

		put := ca.PutForeign{
			Issuer: row.Issuer, Certificates: []ca.ForeignCertificate{{Serial: row.Serial, NotAfter: c.NotAfter, DER: der}},
			Rows: []ca.InventoryRow{row},
		}
		if r.IntN(4) > 0 {
			apply(1, put)
		} else { // revoked before it comes, or afterwards
			c.Revoked = &ca.Revocation{Reason: []ca.Reason{ca.Superseded, ca.CertificateHold}[r.IntN(2)], At: benchNow}
			both := []audit.RowChange{
				put, ca.CarryRevocation{
					Issuer: row.Issuer, Serial: row.Serial, Reason: c.Revoked.Reason, At: benchNow, NotAfter: c.NotAfter, Foreign: true,
				},
			}
			first := r.IntN(2)
			apply(uint64(2+i), both[first])
			apply(uint64(2+i), both[1-first])
		}

		model = append(model, c)
	}

	chains := map[[16]byte][]*ca.Certificate{}
	in := ca.PutInventory{}
	for i := range 400 {
		host := fmt.Sprintf("%s%d.%s.example", []string{"www", "api", "w"}[r.IntN(3)], r.IntN(30), []string{"eu", "us"}[r.IntN(2)])
		c := &ca.Certificate{
			Issuer: "issuing", Profile: []string{"tls-server", "tls-client"}[r.IntN(2)], Requester: fmt.Sprintf("acme:%d", r.IntN(8)),
			Names: []san.Name{{Kind: san.DNS, Value: host}}, Done: uint64(10 + 3*i),
		}
		if r.IntN(50) == 0 {
			c.Issuer, c.Profile = "root", "issuing"
		}

		serial := make([]byte, 16)
		for j := range serial {
			serial[j] = byte(r.Uint32())
		}

		serial[0] = serial[0]&0x7f | 0x40
		c.Serial = hex.EncodeToString(serial)
		c.NotBefore = benchNow.Add(-time.Duration(400-i) * 8 * time.Hour)
		c.NotAfter = c.NotBefore.Add(time.Duration(1+r.IntN(100))*24*time.Hour - time.Second)

		cn := []string{host, "Jane Doe", ""}[r.IntN(3)]
		k := keys[r.IntN(len(keys))]
		tmpl := &x509.Certificate{SerialNumber: new(big.Int).SetBytes(serial), Subject: pkix.Name{CommonName: cn}}
		var err error
		if c.DER, err = x509.CreateCertificate(crand.Reader, tmpl, tmpl, k.Public(), k); err != nil {
			t.Fatal(err)
		}

		spki, _ := hex.DecodeString(keyOf(c))
		apply(c.Done-1, ca.ReserveSerial{Issuer: issuers[c.Issuer], Serial: serial, NotAfter: c.NotAfter})
		apply(c.Done, ca.PutCertificate{
			Issuer: issuers[c.Issuer], Serial: serial, Intent: c.Done - 1, Profile: c.Profile, Requester: c.Requester, Names: c.Names,
			NotBefore: c.NotBefore, NotAfter: c.NotAfter, SPKI: [32]byte(spki), DER: c.DER,
		})
		if r.IntN(10) == 0 { // some before the inventory has them, some afterwards
			c.Revoked = &ca.Revocation{Reason: []ca.Reason{ca.Superseded, ca.CertificateHold}[r.IntN(2)], At: benchNow}
			apply(c.Done+1, ca.RevokeSerial{Issuer: issuers[c.Issuer], Serial: serial, Reason: c.Revoked.Reason, At: benchNow})
		}

		h := sha256.Sum256([]byte(c.Profile + host))
		chain := [16]byte(h[:16])
		chains[chain] = append(chains[chain], c)
		in.Rows = append(in.Rows, ca.InventoryRow{
			Done: c.Done, Issuer: issuers[c.Issuer], Serial: serial, Profile: c.Profile, Requester: c.Requester, CN: strings.ToLower(cn),
			Names: host, NotAfter: c.NotAfter, Due: ca.RenewalDue(c.NotBefore, c.NotAfter), Chain: chain,
		})
		if r.IntN(40) == 0 || i == 399 {
			apply(c.Done, in)
			in = ca.PutInventory{After: c.Done}
		}

		if model = append(model, c); r.IntN(20) == 0 {
			if old := model[r.IntN(len(model))]; old.Revoked == nil && !old.Predecessor {
				old.Revoked = &ca.Revocation{Reason: ca.KeyCompromise, At: benchNow}
				serial, _ := hex.DecodeString(old.Serial)
				apply(c.Done+2, ca.RevokeSerial{Issuer: issuers[old.Issuer], Serial: serial, Reason: ca.KeyCompromise, At: benchNow})
			}
		}
	}

	for _, chain := range chains {
		for i, c := range chain {
			c.Renewed = slices.ContainsFunc(chain[i+1:], func(next *ca.Certificate) bool {
				return c.Revoked != nil || next.Revoked == nil || next.Revoked.At.After(c.NotAfter)
			})
		}
	}

	if err := s.Update(t.Context(), func(tx audit.Tx) error {
		for _, c := range changes {
			if err := tx.Apply(c.RowChange, &audit.StoredLeaf{Index: c.at}); err != nil {
				return err
			}
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}

	return model
}

// However many searches run, half of the connections are left for issuance, status responses and sign-ins.
//
// Threat (API and console): Searches crowd out issuance. Defence: searches get at most half the read connections, and end when the
// client leaves.
func TestAttack_SearchersCrowdOut(t *testing.T) {
	s, err := tables.Open(t.Context(), ready(t))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	randomCertificates(t, s, rand.New(rand.NewPCG(1, 2)))
	var searchers sync.WaitGroup
	var crowded atomic.Bool
	for range 32 {
		searchers.Go(func() {
			for range 10 {
				if _, _, err := s.Inventory().Certificates(t.Context(), ca.Query{Limit: 50, At: benchNow}); err != nil {
					t.Error(err)
				}
				if _, err := s.Searched().Events(t.Context(), 1000, 512); err != nil {
					t.Error(err)
				}
				if used, all := dbstore.ForTest(s.Store).Reading(); used > all/2 {
					crowded.Store(true)
				}
			}
		})
	}

	if searchers.Wait(); crowded.Load() {
		t.Error("ATTACK WORKED: searches hold more than half of the connections")
	}
}

func TestSearchBySerialPrefixFindsNoOthers(t *testing.T) {
	s, err := tables.Open(t.Context(), ready(t))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	model := randomCertificates(t, s, rand.New(rand.NewPCG(1, 2)))
	prefixes := []string{"41ff", "ff", "80"}
	for _, c := range model[len(model)-20:] {
		prefixes = append(prefixes, c.Serial[:4])
	}

	for _, prefix := range prefixes {
		terms, err := certsearch.Parse("serial:"+prefix+"*", benchNow)
		if err != nil {
			t.Fatal(err)
		}
		found := findAll(t, s, ca.Query{Limit: 100, Terms: terms, At: benchNow})

		want := slices.DeleteFunc(slices.Clone(model), func(c *ca.Certificate) bool { return !strings.HasPrefix(c.Serial, prefix) })
		if len(found) != len(want) {
			t.Errorf("%d certificates begin with %s, and %d were found", len(want), prefix, len(found))
		}
	}
}
