package descendants

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/admin/quorum"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/ca/credential"
	"chancery/feature/lineage"
	"chancery/internal/certfile"
)

// findCertificates adds the X.509 certificates that are valid or on hold.
func (f *search) findCertificates(ctx context.Context) error {
	if !f.CanLeadTo(lineage.CertificateKind) {
		return nil
	}

	ofFeature := map[string]bool{}
	for _, requester := range f.ofFeatures {
		ofFeature[requester] = true
	}

	seen := map[uint64]bool{}
	consider := func(c *ca.Certificate) error {
		ended := c.Is(certsearch.Revoked, f.now) || c.Is(certsearch.Expired, f.now)
		if ended || seen[c.Done] {
			return nil
		}
		seen[c.Done] = true
		return f.considerCertificate(ctx, c, ofFeature)
	}

	for _, c := range f.ofOwnKey {
		if err := consider(c); err != nil {
			return err
		}
	}
	if err := f.considerFirstOfLine(ctx, consider); err != nil {
		return err
	}
	for _, pattern := range f.patterns() {
		if err := f.eachOfRequester(ctx, pattern, consider); err != nil {
			return err
		}
	}
	return nil
}

// patterns returns the searches by requester that find all candidates.
func (f *search) patterns() []string {
	patterns := slices.Clone(f.ofFeatures)
	for _, name := range f.requesters {
		patterns = append(patterns, name, name+"/*")
		if name == quorum.AdminToken {
			patterns = append(patterns, "api:"+name)
		}
	}
	return append(patterns, f.indirect...)
}

// certificatesOfKey returns all certificates that have a key (SHA-256 of its SPKI), including those that have expired or are revoked.
func (f *search) certificatesOfKey(ctx context.Context, key [32]byte) (all []*ca.Certificate, err error) {
	err = f.each(ctx, []certsearch.Term{{Key: certsearch.ByKey, Octets: key[:]}}, func(c *ca.Certificate) error {
		all = append(all, c)
		return nil
	})
	return all, err
}

// considerFirstOfLine looks at the one certificate of a renewal chain that no search for renewals finds.
func (f *search) considerFirstOfLine(ctx context.Context, consider func(*ca.Certificate) error) error {
	if f.Line == "" {
		return nil
	}

	terms, err := certsearch.Parse("serial:0x"+f.Line, f.now)
	if err != nil {
		return err
	}
	return f.each(ctx, terms, consider)
}

func (f *search) eachOfRequester(ctx context.Context, pattern string, fn func(*ca.Certificate) error) error {
	return f.each(ctx, []certsearch.Term{{Key: certsearch.ByAccount, Text: pattern}, {Key: certsearch.ByExpiry, From: f.now}}, fn)
}

func (f *search) each(ctx context.Context, terms []certsearch.Term, fn func(*ca.Certificate) error) error {
	q := ca.Query{Terms: terms, At: f.now, Limit: pageSize, Exhaustive: &f.inventoryCheck}
	for {
		page, err := f.Certificates.Certificates(ctx, q)
		if err != nil {
			return fmt.Errorf("searching certificates: %w", err)
		}

		for _, c := range page.Certificates {
			if err := fn(c); err != nil {
				return err
			}
		}
		if page.Next == 0 {
			return nil
		}
		q.Before = page.Next
	}
}

func (f *search) considerCertificate(ctx context.Context, c *ca.Certificate, ofFeature map[string]bool) error {
	origin, err := f.originOf(ctx, c)
	if errors.Is(err, ca.ErrEvidenceGone) {
		origin = credential.Origin{Requester: credential.UnknownRequester, Serial: c.Serial}
	} else if err != nil {
		return err
	}

	d := lineage.Descendant{
		Kind: lineage.CertificateKind, ID: c.Serial, Names: namesOf(c), Through: lineage.Through(c.Serial, origin), Expires: c.NotAfter,
	}
	found := lineage.Finding{Sure: lineage.Certain}
	if origin.Serial != f.Line && !ofFeature[origin.Requester] {
		if found, err = f.evaluate(ctx, d, origin); err != nil {
			return err
		}
	}

	ofKey, err := f.evaluateByKey(ctx, c, origin)
	if err != nil {
		return err
	}
	if ofKey > found.Sure {
		found = lineage.Finding{Sure: ofKey, Doubt: "the key of a service account may belong to someone else"}
	}

	// Revoking a client certificate stops the account that logs in with its key. That may be an innocent account whose CSR a thief has
	// used.
	if account := f.accountOf(c); found.Sure != 0 && account != "" {
		found = lineage.Finding{Sure: lineage.Possible, Doubt: "its key logs in as " + account}
	}

	f.addIf(found, d)
	return nil
}

// evaluateByKey says whether a certificate has the key of a service account that may have leaked, or renews a certificate that has such a
// key; 0 if neither.
func (f *search) evaluateByKey(ctx context.Context, c *ca.Certificate, origin credential.Origin) (lineage.Certainty, error) {
	own := f.ownKeyIs[c.Done]
	ofLine := f.keyLines[origin.Serial]
	if ofLine <= own || c.Serial == origin.Serial {
		return own, nil
	}

	// Somebody else began the renewal chain of an account's key, so what counts is when this renewal was made.
	if !f.since.IsZero() {
		at, err := f.timeOf(ctx, c.Done)
		if err != nil {
			return 0, err
		}
		if f.isBeforeSince(at) {
			return own, nil
		}
	}
	return ofLine, nil
}

// accountOf returns the service account that the revocation of a certificate would stop, or "".
func (f *search) accountOf(c *ca.Certificate) string {
	if len(f.keysInUse) == 0 {
		return ""
	}
	cert, err := certfile.Parse(c.DER)
	if err != nil || !slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageClientAuth) {
		return ""
	}
	return f.keysInUse[sha256.Sum256(cert.RawSubjectPublicKeyInfo)]
}

// originOf reads the evidence only where the requester does not say enough.
func (f *search) originOf(ctx context.Context, c *ca.Certificate) (credential.Origin, error) {
	isIndirect := func(pattern string) bool { return strings.HasPrefix(c.Requester, strings.TrimSuffix(pattern, "*")) }
	if slices.ContainsFunc(f.indirect, isIndirect) {
		return f.Credentials.OriginOf(ctx, c)
	}
	return credential.Origin{Requester: c.Requester, Serial: c.Serial, Entry: c.Done}, nil
}

// namesOf returns the names of a certificate, or its subject if it has none.
func namesOf(c *ca.Certificate) (names []string) {
	for _, n := range c.Names {
		names = append(names, n.Value)
	}
	if names != nil {
		return names
	}

	cert, err := certfile.Parse(c.DER)
	if err != nil { // its serial identifies it
		return []string{}
	}
	return []string{cert.Subject.String()}
}

// evaluate says whether the renewal chain of a certificate began with the credential or one of its descendants.
func (f *search) evaluate(ctx context.Context, d lineage.Descendant, origin credential.Origin) (lineage.Finding, error) {
	if f.Invitation != "" && origin.Invitation == f.Invitation {
		return lineage.Finding{Sure: lineage.Certain}, nil
	}

	by := origin.Requester
	if f.descends(origin.Inviter) {
		by = origin.Inviter
	}
	isLost := by == credential.UnknownRequester && (f.Names == nil || slices.Equal(f.Names, d.Names))
	if !isLost && !f.descends(by) {
		return lineage.Finding{}, nil
	}

	var at time.Time
	if !f.since.IsZero() || f.hasNamesake(by) {
		var err error
		if at, err = f.timeOf(ctx, origin.Entry); err != nil {
			return lineage.Finding{}, err
		}
	}

	switch {
	case f.isBeforeSince(at):
		return lineage.Finding{}, nil
	case isLost:
		return lineage.Finding{Sure: lineage.Possible}, nil
	}
	return f.obtainedBy(by, at), nil
}

// timeOf takes a time from an entry of the audit log, because a requester can choose when its certificate begins. 0 stands for an entry
// that is not known, whose time is zero.
func (f *search) timeOf(ctx context.Context, entry uint64) (time.Time, error) {
	if entry == 0 {
		return time.Time{}, nil
	}
	leaf, err := f.Ledger.Leaf(ctx, entry)
	if err != nil {
		return time.Time{}, fmt.Errorf("reading the time of entry %d: %w", entry, err)
	}
	return leaf.Time, nil
}

func (f *search) isBeforeSince(at time.Time) bool { return !at.IsZero() && at.Before(f.since) }
