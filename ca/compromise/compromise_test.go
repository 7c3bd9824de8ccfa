package compromise_test

import (
	"context"
	"iter"
	"strconv"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/compromise"
	"chancery/test/kit/expect"
)

type noKeys struct{ compromise.HSM }

func (noKeys) PurposeOf([32]byte) audit.Purpose { return 0 }

// exposedBy lists the same certificates for every key.
type exposedBy []*ca.Certificate

func (exposed exposedBy) Exposed(context.Context, [32]byte, time.Time) iter.Seq2[*ca.Certificate, error] {
	return func(yield func(*ca.Certificate, error) bool) {
		for _, c := range exposed {
			if !yield(c, nil) {
				return
			}
		}
	}
}

// preview lists the certificates of a key that has some exposed ones, for a request that names others.
func preview(t *testing.T, exposed []*ca.Certificate, named ...*ca.Certificate) *compromise.Preview {
	t.Helper()
	s := compromise.Service{HSM: noKeys{}, Revoker: exposedBy(exposed)}

	found, err := s.Preview(t.Context(), compromise.Request{
		Keys:   [][32]byte{{1}},
		Named:  named,
		MaySee: func(*ca.Certificate) bool { return true },
	})
	if err != nil {
		t.Fatalf("Preview() = %v, want a list", err)
	}
	return found
}

// A certificate that had expired before the date is not exposed, but takes the date all the same if its serial is given.
func TestNamedCertificatesAreListedOnce(t *testing.T) {
	current := &ca.Certificate{Issuer: "issuing", Serial: "0a"}
	expired := &ca.Certificate{Issuer: "issuing", Serial: "0b"}

	var serials []string
	for _, c := range preview(t, []*ca.Certificate{current}, expired, current).Certificates {
		serials = append(serials, c.Serial)
	}
	expect.Equal(t, "the listed serials", strings.Join(serials, " "), "0b 0a")
}

func TestListThatIsCutOffKeepsTheNamedCertificate(t *testing.T) {
	var exposed []*ca.Certificate
	for i := range compromise.MaxCertificates {
		exposed = append(exposed, &ca.Certificate{Serial: strconv.Itoa(i)})
	}

	found := preview(t, exposed, &ca.Certificate{Serial: "0b"})
	expect.Equal(t, "the length of the list", len(found.Certificates), compromise.MaxCertificates)
	expect.Equal(t, "whether there are more", found.MoreCertificates, true)
	expect.Equal(t, "the first serial", found.Certificates[0].Serial, "0b")
}
