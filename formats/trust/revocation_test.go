package trust

import (
	"crypto/rand"
	"crypto/x509"
	"errors"
	"math/big"
	"testing"
	"time"

	"chancery/test/kit/expect"
)

// hierarchy is a root, an issuing CA and a signer.
type hierarchy struct {
	roots           *x509.CertPool
	issuing, signer *party
}

func newHierarchy(t *testing.T) hierarchy {
	t.Helper()
	authority := x509.Certificate{IsCA: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign}
	root := certify(t, nil, "root", authority)

	h := hierarchy{roots: x509.NewCertPool(), issuing: certify(t, root, "issuing", authority)}
	h.roots.AddCert(root.cert)
	h.signer = certify(t, h.issuing, "releases", x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning}})
	return h
}

// evaluate checks a signature that has a time-stamp of a time, or none if that is zero.
func (h hierarchy) evaluate(a Anchors, stamped time.Time) (Verdict, error) {
	v := Verdict{Time: stamped}
	if !stamped.IsZero() {
		v.StampedBy = "tsa"
	}

	a.Roots = h.roots
	a.Now = time.Now()
	err := a.evaluateChain(&v, true, []*x509.Certificate{h.signer.cert, h.issuing.cert})
	return v, err
}

func TestWhatARevocationTakesBack(t *testing.T) {
	const superseded = 4
	h := newHierarchy(t)
	now := time.Now()
	before, signed, after := now.Add(-30*time.Minute), now.Add(-20*time.Minute), now.Add(-10*time.Minute)

	for name, c := range map[string]struct {
		signer, issuing *Revocation
		unknown         bool // the signer's CRL cannot be fetched
		unstamped       bool
		refusal         string
	}{
		"superseded afterwards":   {signer: &Revocation{At: after, Reason: superseded}},
		"superseded before":       {signer: &Revocation{At: before, Reason: superseded}, refusal: "was revoked on"},
		"compromised afterwards":  {signer: &Revocation{At: after, Reason: keyCompromise, Since: after}},
		"compromised that second": {signer: &Revocation{At: signed, Reason: keyCompromise, Since: signed}, refusal: "compromised since"},
		"not backdated":           {signer: &Revocation{At: after, Reason: keyCompromise, Since: before}, refusal: "compromised since"},
		"no date":                 {signer: &Revocation{At: after, Reason: keyCompromise}, refusal: "not known since when"},
		"stamped after the date": {
			signer:  &Revocation{At: after, Reason: keyCompromise, Since: before},
			refusal: "time-stamp, " + signed.UTC().Format(time.RFC3339) + ", is not before that",
		},
		"superseded, and no time-stamp": {
			signer: &Revocation{At: after, Reason: superseded}, unstamped: true, refusal: "has no time-stamp",
		},
		"no time-stamp": {
			signer: &Revocation{At: after, Reason: keyCompromise, Since: after}, unstamped: true, refusal: "compromised since",
		},
		"a compromised CA above a superseded signer": {
			signer:  &Revocation{At: after, Reason: superseded},
			issuing: &Revocation{At: after, Reason: caCompromise},
			refusal: "CN=issuing was revoked",
		},
		"a compromised CA whose own CRL is gone": {
			unknown: true, issuing: &Revocation{At: after, Reason: caCompromise}, refusal: "CN=issuing was revoked",
		},
	} {
		revoked := func(of, _ *x509.Certificate) (*Revocation, error) {
			switch {
			case of.IsCA:
				return c.issuing, nil
			case c.unknown:
				return nil, errors.New("no answer")
			}
			return c.signer, nil
		}

		stamped := signed
		if c.unstamped {
			stamped = time.Time{}
		}
		v, err := h.evaluate(Anchors{Revoked: revoked}, stamped)
		expect.Outcome(t, name, err, c.refusal)
		if err == nil {
			expect.Equal(t, name+": Revocation", v.Revocation, "revoked")
		}
	}
}

// A PDF carries the CRLs of the day when it was signed.
func TestEmbeddedCRLsDoNotHideACompromise(t *testing.T) {
	h := newHierarchy(t)
	now := time.Now()
	list := func(age time.Duration, entries ...x509.RevocationListEntry) []*x509.RevocationList {
		l := &x509.RevocationList{
			Number: big.NewInt(1), ThisUpdate: now.Add(-age), NextUpdate: now.Add(time.Hour), RevokedCertificateEntries: entries,
		}
		der, err := x509.CreateRevocationList(rand.Reader, l, h.issuing.cert, h.issuing.key)
		if err == nil {
			l, err = x509.ParseRevocationList(der)
		}
		if err != nil {
			t.Fatal(err)
		}
		return []*x509.RevocationList{l}
	}
	signed := now.Add(-20 * time.Minute)

	compromised := func(c, _ *x509.Certificate) (*Revocation, error) {
		if c.IsCA {
			return nil, nil
		}
		return &Revocation{At: now, Reason: keyCompromise}, nil
	}
	_, err := h.evaluate(Anchors{Revoked: compromised, lists: list(30 * time.Minute)}, signed)
	expect.Error(t, "a clean CRL in the file, and a compromise at the CA", err, "its key is compromised")

	entry := x509.RevocationListEntry{SerialNumber: h.signer.cert.SerialNumber, RevocationTime: now, ReasonCode: keyCompromise}
	dropped := func(_, _ *x509.Certificate) (*Revocation, error) { return nil, nil }
	_, err = h.evaluate(Anchors{Revoked: dropped, lists: list(time.Minute, entry)}, signed)
	expect.Error(t, "a compromise in the file, which the CA no longer lists", err, "its key is compromised")
}
