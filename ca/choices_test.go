package ca_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"slices"
	"testing"
	"time"

	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

// cert-manager asks for its own time plus the duration, and its clock may be a little ahead.
func TestAskedEndCountsFromNow(t *testing.T) {
	const full = 90 * 24 * time.Hour
	h := home(t)
	now := h.Now().Truncate(time.Second)

	for name, c := range map[string]struct {
		start, end time.Time
		refused    string
	}{
		"the whole lifetime":        {end: now.Add(full)},
		"a clock that is ahead":     {end: now.Add(full + 30*time.Second)},
		"a fraction of a second":    {end: now.Add(time.Hour + time.Second/2)},
		"both, from now":            {start: now, end: now.Add(full)},
		"a start that is backdated": {start: now.Add(-time.Minute), end: now.Add(full)},
		"both, from tomorrow":       {start: now.Add(24 * time.Hour), end: now.Add(24*time.Hour + full)},
		"an hour too long":          {end: now.Add(full + time.Hour), refused: "is too late: profile tls-server allows at most 90d"},
		"in the past":               {end: now.Add(-time.Second), refused: "is too early"},
		"before its start":          {start: now.Add(2 * time.Hour), end: now.Add(time.Hour), refused: "is too early"},
	} {
		t.Run(name, func(t *testing.T) {
			p, err := h.Authority.Prepare(t.Context(), ca.Request{
				Profile: "tls-server", CSR: csrtest.Good(), Requester: "api:test", NotBefore: c.start, NotAfter: c.end,
			})
			expect.Outcome(t, "Prepare", err, c.refused)
			if err == nil {
				expect.Equal(t, "the end", p.NotAfter(), c.end.Truncate(time.Second))
			}
		})
	}
}

// Vault's clients ask for a ttl, which is an upper bound.
func TestUpperBoundCountsFromNow(t *testing.T) {
	h := home(t)
	end := h.Now().Truncate(time.Second).Add(90 * 24 * time.Hour)
	p := must(h.Authority.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.Good(), Requester: "api:test", EndsBy: end}))
	expect.Equal(t, "the end", p.NotAfter(), end)
}

func TestChosenNamesAreJudgedLikeThoseOfACSR(t *testing.T) {
	h := home(t)
	for name, reason := range map[string]string{
		"jane@lab.example":     "",
		"upn:boss@lab.example": "may not choose the account",
		"sid:S-1-5-21-1-2-500": "may not choose the account",
		"10.0.0.1":             "allows no names of kind ip",
	} {
		for _, replace := range []bool{false, true} {
			_, err := h.Authority.Prepare(t.Context(), ca.Request{
				Profile: "wifi", CSR: csrtest.WithSubject(pkix.Name{CommonName: "jane"}, x509.CertificateRequest{}), Requester: "api:test",
				Choices: ca.Choices{Names: []san.Name{must(san.Typed(name))}, ReplaceNames: replace},
			})
			expect.Outcome(t, "Prepare with "+name, err, reason)
		}
	}
}

func TestApplianceRenewsWithTheCSRThatItCanWrite(t *testing.T) {
	h := home(t)
	for _, commonName := range []string{"ilo-7.lab.example", "Laser Printer 400"} {
		r := ca.Request{
			Profile: "tls-server", CSR: csrtest.WithSubject(pkix.Name{CommonName: commonName}, x509.CertificateRequest{}),
			Requester: "api:test", Choices: ca.Choices{Names: must(ca.ReadNames([]string{"board.lab.example"}))},
		}
		first := must(h.Authority.Issue(t.Context(), must(h.Authority.Prepare(t.Context(), r)), ca.RowChanges{}))

		r.Choices = ca.Choices{}
		r.Renews = must(x509.ParseCertificate(first.DER))
		names, _, err := must(h.Authority.Prepare(t.Context(), r)).Identity()
		expect.Outcome(t, "Identity", err, "")
		expect.Equal(t, "the names of the renewal of "+commonName, names, first.Names)
	}
}

// An approval is spent by its act, so two requests that differ in anything must differ in that.
func TestApprovalCoversTheChoices(t *testing.T) {
	names := must(ca.ReadNames([]string{"a.lab.example", "10.0.0.1"}))
	request := csrtest.Good()
	acts := map[string]bool{}
	digests := map[[32]byte]bool{}

	all := []ca.Choices{{}, {Names: names[:1], ReplaceNames: true}, {Names: names, ReplaceNames: true}, {Lifetime: time.Hour}}
	for _, choices := range all {
		r := ca.Request{Profile: "smime", Issuer: "issuing", CSR: request, Choices: choices}
		parameters := must(r.ForOfficers(r.Issuer))
		expect.Equal(t, "the choices after the vote", must(ca.RequestOf(parameters)).Choices, choices)

		expect.Lacks(t, "the act, which stays in the ledger", parameters.Act(), "a.lab.example")
		acts[parameters.Act()] = true
		digests[r.Digest()] = true
	}

	expect.Equal(t, "different acts", len(acts), len(all))
	expect.Equal(t, "different digests", len(digests), len(all))
}

// NSS refuses the RSA certificate of a TLS server that lacks keyEncipherment.
func TestRSAServersMayEncipherKeys(t *testing.T) {
	for name, p := range certprofile.Builtin() {
		forServers := !p.IsCA() && slices.Contains(p.EKU, x509.ExtKeyUsageServerAuth)
		if forServers && p.UsageOf(csrtest.RSAKey().Public())&x509.KeyUsageKeyEncipherment == 0 {
			t.Errorf("profile %s gives RSA keys no keyEncipherment", name)
		}
	}
}

func TestRevocationIsNotDatedAfterItsCRL(t *testing.T) {
	h := home(t)
	dateOf := func(serial string) (date, thisUpdate time.Time) {
		h.fresh(t)
		list, _ := h.crl(t)
		for _, e := range list.RevokedCertificateEntries {
			if hex.EncodeToString(e.SerialNumber.Bytes()) == serial {
				date = e.RevocationTime
			}
		}
		return date, list.ThisUpdate
	}

	server := h.Issue(t, h.Authority, csrtest.Good())
	h.Revoke(t, server.Serial, ca.Superseded)
	date, thisUpdate := dateOf(server.Serial)
	expect.Equal(t, "the date in the first CRL", date, thisUpdate)

	h.Advance(24 * time.Hour)
	date, _ = dateOf(server.Serial)
	exact := must(h.Authority.Inventory.Certificate(t.Context(), server.Serial)).Revoked.At
	expect.Equal(t, "the date in a later CRL", date, exact.Truncate(time.Second))

	// A signature that was made just before the revocation must not seem to come after it.
	mailbox := csrtest.WithSubject(pkix.Name{CommonName: "Jane"}, x509.CertificateRequest{EmailAddresses: []string{"jane@lab.example"}})
	prepared := must(h.Authority.Prepare(t.Context(), ca.Request{Profile: "smime", CSR: mailbox, Requester: "api:test"}))
	signer := must(h.Authority.Issue(t.Context(), prepared, ca.RowChanges{}))
	h.Revoke(t, signer.Serial, ca.Superseded)
	date, _ = dateOf(signer.Serial)
	exact = must(h.Authority.Inventory.Certificate(t.Context(), signer.Serial)).Revoked.At
	expect.Equal(t, "the date of a certificate for signatures", date, exact.Truncate(time.Second))
}
