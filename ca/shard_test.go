package ca_test

import (
	"context"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/ca/revocation"
	"chancery/dbstore/certificates"
	"chancery/internal/refusal"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// parted is the issuer whose certificates are in several shards, with settings.
func (h *fixture) parted(t testing.TB, crl ca.CRLSettings) *catest.Node {
	t.Helper()
	a := h.Ensure(t, catest.PartedSpec)
	hooks(a).Set("parted", ca.IssuerSettings{CRL: crl})
	h.FreshCRLs(t, a)
	return a
}

// list is a CRL of the issuer parted; ok is false if there is none.
func list(t testing.TB, a *catest.Node, shard uint64, delta bool) (l *x509.RevocationList, reasons map[string]int) {
	t.Helper()

	p, err := a.Publisher.CRL(t.Context(), "parted", shard, delta)
	if err != nil {
		t.Fatalf("CRL of shard %d: %v", shard, err)
	}

	l = must(x509.ParseRevocationList(p.DER))
	reasons = map[string]int{}
	for _, e := range l.RevokedCertificateEntries {
		reasons[hex.EncodeToString(e.SerialNumber.Bytes())] = e.ReasonCode
	}

	return l, reasons
}

func shardOf(c *ca.Certificate) uint64 { return audit.ShardOf(must(x509.ParseCertificate(c.DER))) }

// checks has openssl look at a certificate with the CRLs given.
func (h *fixture) checks(t *testing.T, ok bool, c *ca.Certificate, crls [][]byte, more ...string) string {
	t.Helper()

	dir := t.TempDir()
	write := func(name, kind string, ders ...[]byte) string {
		var b []byte
		for _, der := range ders {
			b = append(b, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})...)
		}
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}

	args := append([]string{
		"verify", "-x509_strict", "-crl_check", "-attime", strconv.FormatInt(h.Now().Unix(), 10), "-CAfile",
		write("root.pem", "CERTIFICATE", h.Authority.Registry.Roots()[0]),
		"-untrusted", write("chain.pem", "CERTIFICATE", c.Chain...), "-CRLfile", write("crls.pem", "X509 CRL", crls...),
	}, more...)

	return catest.RunTool(t, ok, "openssl", append(args, write("leaf.pem", "CERTIFICATE", c.DER))...)
}

// An issuer's certificates are split among CRLs of bounded size. Each names its scope, and does not cover another's
// certificates. The exception is the CRL of shard 0, which stays complete as every client knows it.
//
// Threat (certificates): CRL of another shard is substituted. Defence: critical scope extension. See also TestVerifyShards.
func TestShards(t *testing.T) {
	h := home(t)
	a := h.parted(t, ca.CRLSettings{ShardSize: 3})
	first := h.Issue(t, a, csrtest.Good())
	alone, _ := list(t, a, 0, false)
	if _, named := audit.ShardOfCRL(alone); named || shardOf(first) != 0 {
		t.Fatalf("shard %d; the only CRL names its scope: %v", shardOf(first), named)
	}
	h.checks(t, true, first, [][]byte{alone.Raw})

	var last *ca.Certificate
	for n := 0; last == nil || shardOf(last) < 2; n++ {
		if n > 20 {
			t.Fatal("no shard is ever full")
		}
		last = h.Issue(t, a, csrtest.Good())
		h.FreshCRLs(t, a)
	}

	second := h.Issue(t, a, csrtest.Good())
	if shardOf(second) != shardOf(last) {
		t.Fatalf("shards %d and %d", shardOf(last), shardOf(second))
	}

	for _, c := range []*ca.Certificate{first, last} {
		if err := a.Revoker.Revoke(t.Context(), revocation.Request{Serial: c.Serial, Reason: ca.Superseded}); err != nil {
			t.Fatal(err)
		}
	}

	h.FreshCRLs(t, a)
	var all [][]byte
	collect := func(p *revocation.Published) error { all = append(all, p.DER); return nil }
	if err := a.Publisher.CRLs(t.Context(), "parted", collect); err != nil {
		t.Fatal(err)
	}
	if len(all) != 2 { // the issuer's and the root's
		t.Fatalf("%d CRLs", len(all))
	}

	numbers := map[string]bool{}
	for shard := range uint64(3) {
		l, entries := list(t, a, shard, false)
		if named, ok := audit.ShardOfCRL(l); ok != (shard > 0) || named != shard {
			t.Errorf("the CRL of shard %d says that it is for %d, %v", shard, named, ok)
		}
		if numbers[l.Number.String()] {
			t.Errorf("CRL number %v twice", l.Number)
		}

		numbers[l.Number.String()] = true
		for _, c := range []*ca.Certificate{first, last} {
			if _, on := entries[c.Serial]; on != (shardOf(c) == shard || shard == 0) {
				t.Errorf("shard %d lists %s of shard %d: %v", shard, c.Serial, shardOf(c), on)
			}
		}
	}

	h.checks(t, false, first, all)
	h.checks(t, false, last, all)
	h.checks(t, true, second, all)

	own, _ := list(t, a, 2, false)
	h.checks(t, false, last, [][]byte{own.Raw})
	h.checks(t, true, second, [][]byte{own.Raw})

	other, _ := list(t, a, 1, false)
	if out := h.checks(t, false, second, [][]byte{other.Raw}); !strings.Contains(out, "scope") {
		t.Errorf("with another shard's CRL: %s", out)
	}

	// A shard whose certificates have all expired gets no CRLs any more; the open one does.
	h.Advance(second.NotAfter.Sub(h.Now()) + 48*time.Hour)
	h.FreshCRLs(t, a)
	h.Advance(48 * time.Hour)
	h.FreshCRLs(t, a)

	if whole, _ := list(t, a, 0, false); h.Now().After(whole.NextUpdate) {
		t.Errorf("at %v the CRL of the whole issuer has ended at %v", h.Now(), whole.NextUpdate)
	}
	ended, _ := list(t, a, 1, false)
	open, _ := list(t, a, 2, false)
	if h.Now().Before(ended.NextUpdate) || h.Now().After(open.NextUpdate) {
		t.Errorf("at %v the CRL of an ended shard lasts to %v, that of the open one to %v", h.Now(), ended.NextUpdate, open.NextUpdate)
	}
	h.Verify(t)
}

// sharded returns a node whose issuer parted puts new certificates into shard 1.
func sharded(t *testing.T) (*fixture, *catest.Node) {
	t.Helper()

	h := &fixture{catest.New(t)}
	a := h.parted(t, ca.CRLSettings{ShardSize: 2})
	h.Issue(t, a, csrtest.Good())
	h.Issue(t, a, csrtest.Good())
	h.FreshCRLs(t, a)
	return h, a
}

func TestShardsAreOnlyForThoseWhoChooseThem(t *testing.T) {
	h, a := sharded(t)
	before := h.Issue(t, a, csrtest.Good())
	expect.Equal(t, "the shard with shard_size", shardOf(before), 1)

	hooks(a).Set("parted", ca.IssuerSettings{})
	expect.Equal(t, "the shard without shard_size", shardOf(h.Issue(t, a, csrtest.Good())), 0)

	expect.Outcome(t, "Revoke", a.Revoker.Revoke(t.Context(), revocation.Request{Serial: before.Serial, Reason: ca.Superseded}), "")
	h.FreshCRLs(t, a)
	if _, entries := list(t, a, 1, false); len(entries) != 1 {
		t.Errorf("the CRL that the earlier certificate names lists %v, want %s", entries, before.Serial)
	}
	h.Verify(t)
}

// GnuTLS ignores the scope of a CRL, and so accepts whatever the CRL that it is given does not list.
func TestGnuTLSFindsARevocationOfAnyShard(t *testing.T) {
	h, a := sharded(t)
	valid, revoked := h.Issue(t, a, csrtest.Good()), h.Issue(t, a, csrtest.Good())
	expect.Outcome(t, "Revoke", a.Revoker.Revoke(t.Context(), revocation.Request{Serial: revoked.Serial, Reason: ca.Superseded}), "")
	h.FreshCRLs(t, a)

	whole, _ := list(t, a, 0, false)
	for c, accepted := range map[*ca.Certificate]bool{valid: true, revoked: false} {
		catest.RunTool(t, accepted, "certtool", "--verify",
			"--load-ca-certificate", catest.WritePEM(t, "root.pem", "CERTIFICATE", a.Registry.Roots()...),
			"--load-crl", catest.WritePEM(t, "crl.pem", "X509 CRL", whole.Raw),
			"--infile", catest.WritePEM(t, "chain.pem", "CERTIFICATE", append([][]byte{c.DER}, c.Chain...)...))
	}
}

// The CRL of a whole issuer does not say which shard a serial is in. If its certificate is lost, every shard must list it.
func TestSerialOfUnknownShardIsOnEveryCRL(t *testing.T) {
	h, a := sharded(t)
	is := must(a.Registry.Issuer("parted"))
	row := ca.CarryRevocation{
		Issuer: is.SPKI(), Serial: []byte{0x4f, 0x2a}, Shard: audit.AnyShard, Reason: ca.Superseded, At: h.Now(),
		NotAfter: is.Certificate().NotAfter,
	}

	var f audit.Fields
	f.Hash(audit.TagIssuer, row.Issuer)
	f.Bytes(audit.TagSerial, row.Serial)
	f.Text(audit.TagReason, row.Reason.String())
	f.Uint64(audit.TagRevokedAt, uint64(row.At.Unix()))
	f.Uint64(audit.TagNotAfter, uint64(row.NotAfter.Unix()))
	f.Hash(audit.TagForeign, [32]byte{1})
	f.Shard(row.Shard)
	must(h.Ledger.Append(t.Context(), audit.Event(audit.OpRevoke, f), row))

	h.FreshCRLs(t, a)
	for shard := range uint64(2) {
		if _, entries := list(t, a, shard, false); entries["4f2a"] != int(ca.Superseded) {
			t.Errorf("the CRL of shard %d lists %v, want 4f2a", shard, entries)
		}
	}
	h.Verify(t)
}

// A hold is on the CRL until it is released, or gives way to another reason.
func TestHoldAndRelease(t *testing.T) {
	tier.Journey(t)

	h := home(t)
	a := h.parted(t, ca.CRLSettings{Delta: true})
	held, kept := h.Issue(t, a, csrtest.Good()), h.Issue(t, a, csrtest.Good())
	shard := shardOf(held)
	h.FreshCRLs(t, a)

	hold := func(c *ca.Certificate) {
		t.Helper()
		if err := a.Revoker.Revoke(t.Context(), revocation.Request{Serial: c.Serial, Reason: ca.CertificateHold}); err != nil {
			t.Fatal(err)
		}
	}

	release := func(serial string) func() error {
		return func() error {
			return a.Revoker.Release(context.Background(), revocation.ReleaseRequest{Serial: serial})
		}
	}
	h.Refuses(t, "release of what is good", release(held.Serial), refusal.NotHeld)
	h.Refuses(t, "release of nothing", release("4f2a"), refusal.NotFound)

	hold(held)
	hold(kept)
	h.Refuses(t, "a second hold", func() error {
		return a.Revoker.Revoke(context.Background(), revocation.Request{Serial: held.Serial, Reason: ca.CertificateHold})
	}, refusal.AlreadyRevoked)

	h.FreshCRLs(t, a)
	before, entries := list(t, a, shard, false)
	if entries[held.Serial] != 6 || entries[kept.Serial] != 6 {
		t.Fatalf("entries %v", entries)
	}
	h.checks(t, false, held, [][]byte{before.Raw})

	since := must(a.Inventory.Certificate(t.Context(), kept.Serial)).Revoked.At
	if err := release(held.Serial)(); err != nil {
		t.Fatal(err)
	}

	h.Advance(time.Hour)
	if err := a.Revoker.Revoke(t.Context(), revocation.Request{Serial: kept.Serial, Reason: ca.PrivilegeWithdrawn}); err != nil {
		t.Fatal(err)
	}
	if c := must(a.Inventory.Certificate(t.Context(), kept.Serial)); c.Revoked.Reason != ca.PrivilegeWithdrawn ||
		!c.Revoked.At.After(since) {
		t.Errorf("after the hold: %+v, on hold since %v", c.Revoked, since)
	}
	h.Refuses(t, "release of what is revoked for good", release(kept.Serial), refusal.NotHeld)

	h.FreshCRLs(t, a)
	after, entries := list(t, a, shard, false)
	if _, on := entries[held.Serial]; on || entries[kept.Serial] != int(ca.PrivilegeWithdrawn) {
		t.Errorf("entries %v", entries)
	}
	h.checks(t, true, held, [][]byte{after.Raw})
	if c := must(a.Inventory.Certificate(t.Context(), held.Serial)); c.Revoked != nil {
		t.Errorf("released, but %+v", c.Revoked)
	}

	// A client with the previous CRL gets the rest from the delta CRL.
	delta, changed := list(t, a, shard, true)
	if changed[held.Serial] != 8 || delta.Number.Cmp(after.Number) != 0 || !delta.ThisUpdate.Equal(after.ThisUpdate) {
		t.Errorf("delta CRL %v of %v with %v, the complete one is %v of %v",
			delta.Number, delta.ThisUpdate, changed, after.Number, after.ThisUpdate)
	}

	both := [][]byte{before.Raw, delta.Raw}
	h.checks(t, true, held, both, "-use_deltas", "-extended_crl")
	h.checks(t, false, kept, both, "-use_deltas", "-extended_crl")
	h.Verify(t)

	// On hold once more, and released once more: the ledger and its rows agree all the time.
	hold(held)
	h.Verify(t)
	if err := release(held.Serial)(); err != nil {
		t.Fatal(err)
	}
	h.Verify(t)
}

// Many serials are revoked at once, each with its entry; what cannot be does not hold the
// others up, and a second run changes nothing.
func TestRevokeMany(t *testing.T) {
	h := home(t)
	a := h.Authority
	var serials []string
	for range 30 {
		serials = append(serials, h.Issue(t, a, csrtest.Good()).Serial)
	}

	h.Revoke(t, serials[0], ca.Superseded)
	forbidden := errors.New("not yours")
	ask := revocation.BulkRequest{Reason: ca.CessationOfOperation, Requester: "test", May: func(c *ca.Certificate) error {
		if c.Serial == serials[1] {
			return forbidden
		}
		return nil
	}}

	from := h.Ledger.Head().Size
	given := func(yield func(string, error) bool) {
		for _, s := range append([]string{"4f2a", "no serial"}, serials...) {
			if !yield(s, nil) {
				return
			}
		}
	}

	res, err := a.Revoker.RevokeMany(t.Context(), ask, given)
	if err != nil {
		t.Fatalf("RevokeMany: %v", err)
	}
	expect.Equal(t, "the number of revoked certificates", res.Revoked, 28)
	expect.Equal(t, "the number that were already revoked", res.Already, 1)
	expect.Equal(t, "the number of entries", h.Leaves(t, from)["revoke event"], 28)

	failed := map[string]error{}
	for _, f := range res.Failed {
		failed[f.Serial] = f.Err
	}
	if len(res.Failed) != 3 {
		t.Fatalf("RevokeMany failed for %+v, want the two unknown serials and the forbidden one", res.Failed)
	}
	expect.ErrorIs(t, "the forbidden certificate", failed[serials[1]], forbidden)
	for _, unknown := range []string{"4f2a", "no serial"} {
		if !refusal.Is(failed[unknown], refusal.NotFound) {
			t.Errorf("the serial %q: got %v, want that it is not found", unknown, failed[unknown])
		}
	}

	if res, err := a.Revoker.RevokeMany(t.Context(), ask, given); err != nil || res.Revoked != 0 || res.Already != 29 {
		t.Errorf("the second RevokeMany = %+v, %v; want none revoked, and 29 that already were", res, err)
	}

	// What a search finds, page by page.
	var hosts []*ca.Certificate
	for range 3 {
		hosts = append(hosts, h.Issue(t, a, csrtest.Good("gone.lab.example")))
	}

	terms := must(certsearch.Parse("gone.lab.example state:good", h.Now()))
	if res, err := a.Revoker.RevokeFound(t.Context(), revocation.BulkRequest{Reason: ca.CessationOfOperation},
		ca.Query{Terms: terms}); err != nil || res.Revoked != 3 {
		t.Errorf("RevokeFound = %+v, %v; want three revoked", res, err)
	}
	if c := must(a.Inventory.Certificate(t.Context(), hosts[0].Serial)); c.Revoked == nil {
		t.Error("what was found is not revoked")
	}

	_, err = a.Revoker.RevokeFound(t.Context(), revocation.BulkRequest{}, ca.Query{})
	expect.Error(t, "RevokeFound without a search", err, "it has no search terms")

	stop := errors.New("the list cannot be read")
	if _, err := a.Revoker.RevokeMany(t.Context(), ask, func(yield func(string, error) bool) { yield("", stop) }); !errors.Is(err, stop) {
		t.Errorf("a list that breaks off: %v", err)
	}

	h.fresh(t)
	_, entries := h.crl(t)
	for i, s := range serials {
		if _, on := entries[s]; on != (i != 1) {
			t.Errorf("certificate %d is on the CRL: %v", i, on)
		}
	}
}

// Everything that has a key is revoked by the key, which can no longer be certified: also after one certificate was revoked
// for keyCompromise.
//
// Threat (certificates): Compromised key is reused. Defence: key blocked, even during issuance.
func TestBlockedKeys(t *testing.T) {
	h := home(t)
	a := h.Authority
	csr := csrtest.GoodWithNewKey("www.lab.example")
	one, two := h.Issue(t, a, csr), h.Issue(t, a, csr)
	cert := must(x509.ParseCertificate(one.DER))
	key := must(certsearch.KeyOf(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: one.DER}))))
	if again := must(certsearch.KeyOf(hex.EncodeToString(key[:]))); again != key {
		t.Fatalf("key %x and %x", key, again)
	}
	if public := must(certsearch.KeyOf(
		string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: cert.RawSubjectPublicKeyInfo})))); public != key {
		t.Fatalf("key %x and %x", key, public)
	}

	prepared, err := a.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csr})
	if err != nil {
		t.Fatal(err)
	}

	res, err := a.Revoker.RevokeKey(t.Context(), revocation.BulkRequest{Reason: ca.Superseded, Requester: "test"}, key)
	if err != nil || res.Revoked != 2 {
		t.Fatalf("RevokeKey = %+v, %v; want two revoked", res, err)
	}

	for _, c := range []*ca.Certificate{one, two} {
		if c := must(a.Inventory.Certificate(t.Context(), c.Serial)); c.Revoked == nil {
			t.Errorf("%s is not revoked", c.Serial)
		}
	}

	if r := h.Refuses(t, "a blocked key",
		func() error { return h.Prepare(csr) }, refusal.BadPublicKey); !strings.Contains(r.Detail, "superseded") {
		t.Errorf("it does not say why: %v", r)
	}

	// What was prepared before is signed, and then withheld and revoked.
	var denial *refusal.Error
	if _, err := a.Issue(t.Context(), prepared, ca.RowChanges{}); !errors.As(err, &denial) || denial.Code != refusal.BadPublicKey {
		t.Errorf("prepared before: %v", err)
	}

	h.fresh(t)
	if _, entries := h.crl(t); !func() bool { _, on := entries[prepared.Serial()]; return on }() {
		t.Error("what was withheld is not on the CRL")
	}

	free := revocation.KeyChange{Key: key, Reason: "a mistake", Requester: "test"}
	if err := a.Revoker.UnblockKey(t.Context(), free); err != nil {
		t.Fatal(err)
	}
	h.Refuses(t, "unblocked twice", func() error { return a.Revoker.UnblockKey(context.Background(), free) }, refusal.NotFound)

	three := h.Issue(t, a, csr)
	h.Revoke(t, three.Serial, ca.KeyCompromise)
	h.Refuses(t, "a compromised key", func() error { return h.Prepare(csr) }, refusal.BadPublicKey)

	blocked, err := a.Revoker.BlockedKeys(t.Context(), 0, 1)
	if err != nil || len(blocked) != 1 || blocked[0].SPKI != key || blocked[0].Reason != "keyCompromise" {
		t.Errorf("BlockedKeys = %+v, %v; want only %x, for keyCompromise", blocked, err, key)
	}

	issuing := h.spki(t, "issuing")
	h.Refuses(t, "an issuer's key", func() error {
		return a.Revoker.BlockKey(context.Background(), revocation.KeyChange{Key: issuing, Reason: "x"})
	}, refusal.BadPublicKey)

	for _, bad := range []string{
		"", "abcd", "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n", "-----BEGIN X-----\nMAA=\n-----END X-----\n",
	} {
		if _, err := certsearch.KeyOf(bad); !refusal.Is(err, refusal.BadPublicKey) {
			t.Errorf("KeyOf(%q) = %v, want the refusal of a bad public key", bad, err)
		}
	}

	h.Verify(t)
}

// putBack is a database that was rolled back to older CRLs.
type putBack struct {
	*certificates.Reader
	old map[ca.CRLKey]*ca.CRLRecord
}

func (p putBack) CRL(ctx context.Context, k ca.CRLKey, der bool) (*ca.CRLRecord, error) {
	if r := p.old[k]; r != nil {
		return r, nil
	}
	return p.Reader.CRL(ctx, k, der)
}

// CA-33: a CRL that is older than one already served is never served.
func TestAttack_CA_33_OlderCRLIsNotServed(t *testing.T) {
	h := home(t)
	h.fresh(t)
	st := putBack{h.DB.CA(), map[ca.CRLKey]*ca.CRLRecord{}}
	a := h.Another(t, "issuing", h.Now, st)
	k := ca.CRLKey{Issuer: h.spki(t, "issuing")}
	old := must(st.CRL(t.Context(), k, true))
	h.Revoke(t, h.Issue(t, h.Authority, csrtest.Good()).Serial, ca.Superseded)
	h.fresh(t)

	newer := must(a.Publisher.CRL(t.Context(), "issuing", 0, false))
	if newer.Number <= old.Number {
		t.Fatalf("CRL %d after %d", newer.Number, old.Number)
	}

	renamed := *old
	renamed.Number = newer.Number + 1
	st.old[k] = &renamed
	if p, err := a.Publisher.CRL(t.Context(), "issuing", 0, false); !errors.Is(err, audit.ErrTampered) {
		t.Errorf("ATTACK WORKED: CRL %d under another number: %+v, %v", old.Number, p, err)
	}

	st.old[k] = old
	if p := must(a.Publisher.CRL(t.Context(), "issuing", 0, false)); p.Number != newer.Number {
		t.Errorf("ATTACK WORKED: CRL %d is handed out after %d", p.Number, newer.Number)
	}
}
