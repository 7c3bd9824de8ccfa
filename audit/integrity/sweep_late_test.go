package integrity

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"math/big"
	"testing"
	"time"

	"chancery/audit"
	"chancery/test/kit/expect"
)

// servedCRL is a database with one CRL, whose certificates are still valid.
type servedCRL struct {
	noRevocations
	der []byte
}

func (s servedCRL) CRLBytes(context.Context, [32]byte, uint64, bool) ([]byte, error) {
	return s.der, nil
}

func (servedCRL) ShardEnds(context.Context, [32]byte, uint64) (time.Time, error) {
	return time.Now().AddDate(1, 0, 0), nil
}

// An outage explains a CRL that has expired, but must not hide a CRL that somebody has replaced.
func TestOnlyTheRecordedCRLIsMerelyLate(t *testing.T) {
	now := time.Now()
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	expired := func(number int64) []byte {
		list := x509.RevocationList{Number: big.NewInt(number), ThisUpdate: now.Add(-2 * time.Hour), NextUpdate: now.Add(-time.Hour)}
		return must(x509.CreateRevocationList(rand.Reader, &list,
			&x509.Certificate{SubjectKeyId: []byte{1}, KeyUsage: x509.KeyUsageCRLSign}, key))
	}

	recorded := expired(8)
	for name, der := range map[string][]byte{"recorded": recorded, "replaced": expired(8), "unrecorded": expired(9)} {
		s := NewSweeper(idleLedger{opt: audit.Options{Now: func() time.Time { return now }}}, nil, SweepOptions{})
		s.front = newPass()
		row := CRLRow{Number: 8}
		s.front.rows.crls[row.key()] = recordedCRL{hash: sha256.Sum256(recorded), number: 8}
		src := Source{Revocations: servedCRL{der: der}}

		// The first check only notices the fault.
		s.unlisted = map[string]time.Time{}
		_, _, err := s.checkCRL(t.Context(), src, row, true, s.unlisted)
		expect.Outcome(t, "the first check", err, "")
		now = now.Add(revokedFor)

		what, isOnlyLate, err := s.checkCRL(t.Context(), src, row, true, map[string]time.Time{})
		expect.Outcome(t, "the second check", err, "")
		expect.Equal(t, "the "+name+" CRL has a fault", what != "", true)
		expect.Equal(t, "the "+name+" CRL is only late", isOnlyLate, name == "recorded")
	}
}
