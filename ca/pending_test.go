package ca_test

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"log/slog"
	"math/big"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/internal/tosign"
	"chancery/hsmstore"
	"chancery/test/kit/catest"
	"chancery/test/kit/expect"
)

func TestPendingIssuerMustBeNewAndSignedByItsParent(t *testing.T) {
	h := catest.New(t) // the intents below have no approval, so they must stay out of the shared audit log
	var log bytes.Buffer
	cfg := h.Config("issuing", h.Now, h.DB.CA())
	cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
	node := must(catest.NewNode(t.Context(), cfg))
	const refused = "is not for a new issuer's key"

	for _, c := range []struct{ what, name, key, subjectOf, parent, logged string }{
		{"another subject", "new", "spare", "issuing", "root", refused},
		{"a key for OCSP", "new", "ocsp", "ocsp", "root", refused},
		{"the name of an issuer", "issuing", "spare", "spare", "root", refused},
		{"the key of an issuer", "new", "issuing", "issuing", "root", refused},
		{"another parent", "new", "spare", "spare", "issuing", refused},
		{"a new issuer", "new", "spare", "spare", "root", "has been signed"}, // last, because it uses up the spare key
	} {
		pending := beginIssuer(t, h, c.key, must(h.HSM.Key(c.subjectOf)).Subject())
		pending.Name = c.name
		pending.Parent = c.parent
		before := h.Signatures(t)
		log.Reset()

		node.Hierarchy.FinishIssuers(t.Context(), []ca.PendingIssuer{pending})
		expect.Contains(t, "the log for "+c.what, log.String(), c.logged)
		expect.Equal(t, "whether "+c.what+" was signed", h.Signatures(t) > before, c.logged != refused)
	}
}

// beginIssuer records the root's intent to sign a CA certificate, and leaves it open as a crash would.
func beginIssuer(t *testing.T, h *catest.CA, key string, subject []byte) ca.PendingIssuer {
	root := must(h.HSM.Key("root"))
	serial := ca.NewSerial()
	template := &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(serial), RawSubject: subject, NotBefore: h.Now(), NotAfter: h.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	parent := must(h.Authority.Registry.Issuer("root")).Certificate()
	tbs := must(tosign.Capture(root.Public(), func(s crypto.Signer) error {
		_, err := x509.CreateCertificate(rand.Reader, template, parent, must(h.HSM.Key(key)).Public(), s)
		return err
	}))

	op := must(root.Begin(t.Context(), hsmstore.SignRequest{
		Op: audit.OpCertificate, Message: tbs, Issuer: root.SPKIHash(), Serial: serial, Requester: "ceremony",
		RowChanges: []audit.RowChange{ca.ReserveSerial{Issuer: root.SPKIHash(), Serial: serial, NotAfter: template.NotAfter}},
	}))
	return ca.PendingIssuer{Intent: op.Index(), KeyName: key, Profile: "issuing", Requester: "ceremony", TBS: tbs}
}
