package devices

import (
	"crypto/x509"
	"slices"
	"testing"
)

func TestNamesakesInAChainCountOnce(t *testing.T) {
	var sent []*x509.Certificate
	for _, subject := range []byte("daababcde") {
		sent = append(sent, &x509.Certificate{RawSubject: []byte{subject}})
	}
	if got, want := intermediates(sent), []*x509.Certificate{sent[1], sent[3], sent[6], sent[7]}; !slices.Equal(got, want) {
		t.Errorf("%d certificates are tried, want the first of a, b, c and d", len(got))
	}
}
