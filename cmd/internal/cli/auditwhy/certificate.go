package auditwhy

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"strings"

	"chancery/api/whyapi"
	"chancery/audit"
	"chancery/ca/credential"
	"chancery/cmd/internal/provenance/record"
	"chancery/internal/certfile"
	"chancery/internal/serial"
)

// certificateReport is the history of an X.509 certificate. Its members and their order are released.
type certificateReport struct {
	Serial    string            `json:"serial"`
	SHA256    string            `json:"sha256"`
	Issuer    string            `json:"issuer"`
	Names     []string          `json:"names"`
	Requester string            `json:"requester"`
	Order     string            `json:"order,omitempty"`      // ACME
	CSR       string            `json:"csr_sha256,omitempty"` // of the order
	Evidence  string            `json:"evidence,omitempty"`   // digest, in the intent
	Rests     []string          `json:"rests_on,omitempty"`   // the record behind that digest, one fact per line
	Profile   string            `json:"profile"`
	Version   string            `json:"profile_digest,omitempty"`
	Linter    string            `json:"linter,omitempty"`
	Lint      string            `json:"lint"`
	Notices   []string          `json:"lint_notices,omitempty"`
	Personal  []record.Personal `json:"personal,omitempty"`
	keyUse
}

func explainCertificate(q whyapi.Question, stored whyapi.Certificate, u *provedUse) (Report, error) {
	cert, err := certfile.Parse(stored.DER)
	if err != nil || !asksFor(q, cert) {
		return nil, tampered("the answer is about another certificate")
	}

	artefact, _ := u.done.Hash(audit.TagArtefact)
	tbs, _ := u.intent.Hash(audit.TagTBSHash)
	if artefact != sha256.Sum256(cert.Raw) || tbs != sha256.Sum256(cert.RawTBSCertificate) {
		return nil, u.notRecording("certificate")
	}

	facts, err := u.evidence()
	if err != nil {
		return nil, err
	}
	who, err := u.caller()
	if err != nil {
		return nil, err
	}

	r := &certificateReport{
		Serial:    hex.EncodeToString(cert.SerialNumber.Bytes()),
		SHA256:    hex.EncodeToString(artefact[:]),
		Issuer:    stored.Issuer,
		Names:     stored.Names,
		Requester: who.Requester,
		Order:     stored.Order,
		CSR:       stored.CSR,
		Evidence:  hexOf(u.intent, audit.TagEvidence),
		Profile:   stored.Profile,
		Version:   hexOf(u.intent, audit.TagProfile),
		Lint:      "passed: nothing is signed that the linter refuses; no report was kept",
		Personal:  who.Personal,
		keyUse:    u.keyUse(stored.Revoked),
	}
	if facts != nil {
		r.addEvidence(facts)
	}

	return r, nil
}

func asksFor(q whyapi.Question, cert *x509.Certificate) bool {
	if q.Certificate != nil {
		return bytes.Equal(q.Certificate, cert.Raw)
	}

	asked, err := serial.Parse(q.Serial)
	own := cert.SerialNumber.Bytes()
	return err == nil && (bytes.Equal(own, asked.Octets) || bytes.Equal(own, asked.Decimal))
}

func (r *certificateReport) addEvidence(facts audit.Evidence) {
	joined := func(name string) string { return strings.Join(facts.All(name), "; ") }
	r.Order = joined("order")
	r.CSR = joined("csr-sha256")
	r.Linter = joined("linter")
	r.Lint = joined("lint")
	r.Notices = facts.All("lint-notice")

	for _, f := range facts {
		switch f.Name {
		case "request", "account", "authorization", "proof", "workload", "key", credential.MountFact, "first-requester", "invited-by":
			r.Rests = append(r.Rests, f.Name+" "+f.Value)
		}
	}
}

func (r *certificateReport) rows(t *table) {
	t.row("certificate", "serial %s by issuer %s, SHA-256 %s", r.Serial, r.Issuer, r.SHA256)
	t.row("names", "%s", strings.Join(r.Names, " "))
	caller{r.Requester, r.Personal}.rows(t)

	switch {
	case r.Order != "":
		t.row("order", "ACME order %s, CSR SHA-256 %s", r.Order, r.CSR)
	case r.CSR != "":
		t.row("request", "CSR SHA-256 %s", r.CSR)
	}
	evidenceRows(t, r.Evidence, r.Rests)

	t.row("profile", "%s, digest %s", r.Profile, r.Version)
	t.row("lint", "%s", r.Lint)
	for _, notice := range r.Notices {
		t.row("lint", "notice %s", notice)
	}
	if r.Linter != "" {
		t.row("linter", "%s", r.Linter)
	}

	r.keyUse.rows(t)
}

func evidenceRows(t *table, digest string, facts []string) {
	for _, fact := range facts {
		t.row("evidence", "%s", fact)
	}

	switch {
	case digest == "":
	case len(facts) > 0:
		t.row("evidence", "the audit log has the digest of the evidence above: %s", digest)
	default:
		t.row("evidence", "digest %s; the evidence itself was not kept", digest)
	}
}
