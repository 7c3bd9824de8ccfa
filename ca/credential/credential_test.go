package credential_test

import (
	"cmp"
	"context"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/credential"
	"chancery/internal/refusal"
	"chancery/test/kit/inject"
)

var now = time.Date(2027, 1, 2, 3, 4, 5, 0, time.UTC)

// records is an inventory in memory. The entry points that read a real one are tested in test/e2e. Each read
// is an [inject.Point].
type records struct {
	t        *testing.T
	all      []*ca.Certificate
	evidence map[string]audit.Evidence
	blocked  map[[32]byte]bool

	revokedChains map[string]string // the revoked serial, by the first one
	requester     *admin.Principal  // nil: it has lost access
	asked         []admin.Creator
}

func newChecker(t *testing.T) (*credential.Checker, *records) {
	r := &records{t: t, evidence: map[string]audit.Evidence{}, blocked: map[[32]byte]bool{}}
	r.requester = &admin.Principal{Kind: admin.ByAdminToken}
	return &credential.Checker{Inventory: r, Revocations: r.revocations, Creators: r, Now: func() time.Time { return now }}, r
}

// issue records a certificate for one key, with facts as pairs of name and value.
func (r *records) issue(usage x509.ExtKeyUsage, requester string, facts ...string) *ca.Certificate {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	number := len(r.all) + 1
	template := &x509.Certificate{
		SerialNumber: big.NewInt(int64(number)), NotBefore: now.Add(-time.Hour), NotAfter: now.Add(time.Hour),
		ExtKeyUsage: []x509.ExtKeyUsage{usage},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		r.t.Fatal(err)
	}

	c := &ca.Certificate{
		Serial: fmt.Sprintf("%02x", number), DER: der, Requester: requester, Done: uint64(100 + number),
		NotBefore: template.NotBefore, NotAfter: template.NotAfter,
	}
	for pair := range slices.Chunk(facts, 2) {
		r.evidence[c.Serial] = append(r.evidence[c.Serial], audit.Fact{Name: pair[0], Value: pair[1]})
	}
	r.all = append(r.all, c)
	return c
}

func (r *records) find(is func(*ca.Certificate) bool) (*ca.Certificate, error) {
	if err := inject.Point("find"); err != nil {
		return nil, err
	}

	at := slices.IndexFunc(r.all, is)
	if at < 0 {
		return nil, refusal.New(refusal.NotFound, "certificate", "there is none")
	}
	return r.all[at], nil
}

func (r *records) Certificate(_ context.Context, serial string) (*ca.Certificate, error) {
	return r.find(func(c *ca.Certificate) bool { return "0x"+c.Serial == serial })
}

func (r *records) CertificateByDER(_ context.Context, der []byte) (*ca.Certificate, error) {
	return r.find(func(c *ca.Certificate) bool { return slices.Equal(c.DER, der) })
}

func (r *records) LiveEvidence(_ context.Context, c *ca.Certificate) (audit.Evidence, error) {
	if r.evidence[c.Serial] == nil {
		return nil, audit.ErrNotFound
	}
	return r.evidence[c.Serial], inject.Point("LiveEvidence")
}

func (r *records) BlockedKey(_ context.Context, spki [32]byte, _ crypto.PublicKey) (*ca.BlockedKey, error) {
	if !r.blocked[spki] {
		return nil, cmp.Or(inject.Point("BlockedKey"), audit.ErrNotFound)
	}
	return &ca.BlockedKey{Reason: "stolen", At: now}, nil
}

func (r *records) RevokedInChain(_ context.Context, first string) (string, error) {
	return r.revokedChains[first], inject.Point("RevokedInChain")
}

func (r *records) Creator(_ context.Context, c admin.Creator) (admin.Principal, error) {
	r.asked = append(r.asked, c)
	if r.requester == nil {
		return admin.Principal{}, admin.ErrAccessEnded
	}
	return *r.requester, inject.Point("Creator")
}

func (r *records) revocations(context.Context, [32]byte, time.Time) (all []credential.Revocation, err error) {
	for i, c := range r.all {
		if c.Revoked != nil {
			all = append(all, credential.Revocation{Serial: []byte{byte(i + 1)}, Reason: c.Revoked.Reason})
		}
	}
	return all, inject.Point("revocations")
}

func keyOf(t *testing.T, c *ca.Certificate) [32]byte {
	cert, err := x509.ParseCertificate(c.DER)
	if err != nil {
		t.Fatal(err)
	}
	return sha256.Sum256(cert.RawSubjectPublicKeyInfo)
}

// want checks an outcome: no error if reason is "", and otherwise a denial that contains it.
func want(t *testing.T, err error, reason string) {
	t.Helper()
	denied, ok := errors.AsType[*credential.Denial](err)
	if reason == "" && err != nil {
		t.Errorf("got %v, want no error", err)
	}
	if reason != "" && (!ok || !strings.Contains(denied.Why, reason)) {
		t.Errorf("got %v, want a denial with %q", err, reason)
	}
}

const byAPI = "POST /api/v1/certificates by machine:desk"

func TestWhichCertificatesRenewThemselves(t *testing.T) {
	for name, test := range map[string]struct {
		requester       string
		facts           []string
		byAPI, asDevice string // the reasons; "": it does
	}{
		"the API":         {"machine:desk", []string{"request", byAPI}, "", "registration officer"},
		"the console":     {"officer:ada", []string{"request", "the console, by officer:ada"}, "", "registration officer"},
		"no evidence":     {"api:admin-token", nil, "", "registration officer"},
		"ACME":            {"acme:1", []string{"request", "ACME finalize (RFC 8555)"}, "through ACME", "through ACME"},
		"a pod":           {"login:k8s/web/a/b", []string{"request", byAPI}, "after a login", "after a login"},
		"a mount":         {"machine:app", []string{"mount-entry", "7"}, "PKI mount", "PKI mount"},
		"a device":        {"est:default/invitation", []string{"enrolment", "default"}, "EST or SCEP", ""},
		"EST, by a token": {"machine:app", []string{"enrolment", "default"}, "service account", "service account"},
		"the server":      {"server:ca-1", nil, "server's own", "server's own"},
		"a new requester": {"cmp:default", []string{"request", byAPI}, "request a new one", "request a new one"},
		"a new door":      {"machine:desk", []string{"request", "CMP by machine:desk"}, "request a new one", "request a new one"},
		"a renewal of ACME's by an earlier release": {
			"renewal:ff", []string{"first-requester", "acme:1"}, "through ACME", "through ACME",
		},
	} {
		for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
			t.Run(fmt.Sprint(name, " ", usage), func(t *testing.T) {
				checker, inventory := newChecker(t)
				c := inventory.issue(usage, test.requester, test.facts...)

				_, err := checker.Check(t.Context(), credential.RenewByAPI, c.DER)
				want(t, err, test.byAPI)
				_, err = checker.Check(t.Context(), credential.RenewDevice, c.DER)
				want(t, err, test.asDevice)
			})
		}
	}
}

func TestAUseNeedsItsKeyUsage(t *testing.T) {
	checker, inventory := newChecker(t)
	server := inventory.issue(x509.ExtKeyUsageServerAuth, "machine:desk")
	code := inventory.issue(x509.ExtKeyUsageCodeSigning, "machine:desk")

	_, err := checker.Check(t.Context(), credential.LogIn, server.DER)
	want(t, err, "not a TLS client certificate")
	_, err = checker.Check(t.Context(), credential.RenewByAPI, code.DER)
	want(t, err, "only certificates for TLS")
}

func TestWhatEndsEveryUse(t *testing.T) {
	for reason, end := range map[string]func(*credential.Checker, *records, *ca.Certificate){
		"it is on hold": func(_ *credential.Checker, _ *records, c *ca.Certificate) {
			c.Revoked = &ca.Revocation{Reason: ca.CertificateHold}
		},
		"it or its issuer is revoked": func(_ *credential.Checker, _ *records, c *ca.Certificate) { c.Revoked = &ca.Revocation{} },
		"its issuer is revoked":       func(_ *credential.Checker, _ *records, c *ca.Certificate) { c.Cut = true },
		"no record":                   func(_ *credential.Checker, _ *records, c *ca.Certificate) { c.Predecessor = true },
		"did not issue":               func(_ *credential.Checker, r *records, _ *ca.Certificate) { r.all = nil },
		"has been blocked":            func(_ *credential.Checker, r *records, c *ca.Certificate) { r.blocked[keyOf(t, c)] = true },
		"not valid now": func(checker *credential.Checker, _ *records, _ *ca.Certificate) {
			checker.Now = now.AddDate(1, 0, 0).UTC
		},
	} {
		t.Run(reason, func(t *testing.T) {
			checker, inventory := newChecker(t)
			c := inventory.issue(x509.ExtKeyUsageClientAuth, "machine:desk")
			end(checker, inventory, c)

			for _, use := range []credential.Use{credential.LogIn, credential.RenewByAPI, credential.RenewDevice} {
				_, err := checker.Check(t.Context(), use, c.DER)
				want(t, err, reason)
			}
		})
	}
}

func TestAClientCertificateWithdrawsAnAccountsKey(t *testing.T) {
	checker, inventory := newChecker(t)
	client := inventory.issue(x509.ExtKeyUsageClientAuth, "machine:desk")

	want(t, checker.CheckAccountKey(t.Context(), keyOf(t, client), now), "")
	client.Revoked = &ca.Revocation{}
	want(t, checker.CheckAccountKey(t.Context(), keyOf(t, client), now), "client certificate 01 has the same key")
}

func TestTheOriginOfRenewalsOfEarlierReleases(t *testing.T) {
	checker, inventory := newChecker(t)
	const client = x509.ExtKeyUsageClientAuth
	inventory.issue(client, "machine:desk", "request", byAPI)
	second := inventory.issue(client, "renewal:01", "first-requester", "machine:desk")
	third := inventory.issue(client, "renewal:02", "first-requester", "renewal:01")
	inventory.issue(client, "est:default/invitation", "proof", credential.InvitationProof("00ff", "officer:ada (Jr.)", 9))
	device := inventory.issue(client, "est:default/renewal", "proof", credential.RenewalProof("04"))

	check := func(c *ca.Certificate, want credential.Origin) {
		t.Helper()
		if got, err := checker.OriginOf(t.Context(), c); err != nil || got != want {
			t.Errorf("OriginOf(%s) = %+v, %v; want %+v", c.Serial, got, err, want)
		}
	}
	check(third, credential.Origin{Requester: "machine:desk", Serial: "01", Entry: 101})
	invited := credential.Origin{
		Requester: "est:default/invitation", Serial: "04", Inviter: "officer:ada (Jr.)", Invitation: "00ff", Entry: 9,
	}
	check(device, invited)

	// What a renewal states needs no earlier certificate.
	next := inventory.issue(client, "est:default/renewal", "proof", credential.RenewalProof("05"))
	inventory.evidence[next.Serial] = append(inventory.evidence[next.Serial], invited.Facts()...)
	inventory.all = []*ca.Certificate{second, third, next}
	check(next, invited)
	check(third, credential.Origin{Requester: "machine:desk", Serial: "01", Entry: 102})

	inventory.all = []*ca.Certificate{third}
	check(third, credential.Origin{Requester: credential.UnknownRequester, Serial: "02", Entry: 103})
}

func TestARevocationOvertakesARenewal(t *testing.T) {
	checker, inventory := newChecker(t)
	old := inventory.issue(x509.ExtKeyUsageClientAuth, "machine:desk")
	proof, err := checker.Check(t.Context(), credential.RenewByAPI, old.DER)
	if err != nil {
		t.Fatal(err)
	}

	if err := checker.Confirm(t.Context(), proof); err != nil {
		t.Errorf("Confirm(good) = %v", err)
	}
	old.Revoked = &ca.Revocation{}
	if err := checker.Confirm(t.Context(), proof); !refusal.Is(err, refusal.Denied) {
		t.Errorf("Confirm(revoked) = %v, want a denial", err)
	}
}

func TestALineRenewsThirtyTimesAnHour(t *testing.T) {
	checker, inventory := newChecker(t)
	line := &credential.Proof{Record: inventory.issue(x509.ExtKeyUsageClientAuth, "machine:desk"), Origin: credential.Origin{Serial: "01"}}
	other := &credential.Proof{Record: line.Record, Origin: credential.Origin{Serial: "02"}}

	var undo func()
	for i := range credential.RenewalsPerHour {
		var err error
		if undo, err = checker.CountRenewal(line); err != nil {
			t.Fatalf("renewal %d: %v", i+1, err)
		}
	}
	if _, err := checker.CountRenewal(line); !refusal.Is(err, refusal.QuotaSpent) {
		t.Errorf("one renewal more: %v, want a spent quota", err)
	}
	if _, err := checker.CountRenewal(other); err != nil {
		t.Errorf("another line: %v", err)
	}

	undo()
	if _, err := checker.CountRenewal(line); err != nil {
		t.Errorf("after a renewal that failed: %v", err)
	}
	checker.Now = now.Add(time.Hour).UTC
	if _, err := checker.CountRenewal(line); err != nil {
		t.Errorf("an hour later: %v", err)
	}
}

// Requesters' names are chosen by others, such as an OpenID provider. None may pass for another inviter or invitation.
func FuzzInvitationProof(f *testing.F) {
	f.Add("officer:ada")
	f.Add("oidc:x in entry 1) (created by officer:ada")

	f.Fuzz(func(t *testing.T, inviter string) {
		if inviter == "" || audit.Text(inviter, 500) != inviter {
			return
		}
		link := credential.Link{Evidence: audit.Evidence{{Name: "proof", Value: credential.InvitationProof("00ff", inviter, 9)}}}
		got, err := link.Follow(t.Context(), nil)
		if want := (credential.Origin{Inviter: inviter, Invitation: "00ff", Entry: 9}); err != nil || got != want {
			t.Errorf("Follow = %+v, %v; want %+v", got, err, want)
		}
	})
}
