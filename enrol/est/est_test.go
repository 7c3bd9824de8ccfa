package est

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"chancery/admin/policy"
	"chancery/ca"
	"chancery/ca/credential"
	"chancery/enrol/devices"
	"chancery/internal/refusal"
	"chancery/test/fake/stub"
	"chancery/test/kit/expect"
)

// emptyInventory makes every client certificate foreign.
type emptyInventory struct{ credential.Inventory }

func (emptyInventory) CertificateByDER(context.Context, []byte) (*ca.Certificate, error) {
	return nil, refusal.New(refusal.NotFound, "", "no such certificate")
}

func TestServerRefuses(t *testing.T) {
	policies := policy.NewSet(
		policy.Document{Kind: devices.PolicyKind, Name: "default", JSON: []byte(`{"protocols": ["est"], "names": ["*"]}`)},
		policy.Document{Kind: devices.PolicyKind, Name: "phones", JSON: []byte(`{"protocols": ["scep"], "names": ["*"]}`)},
	)
	s := &Server{Devices: devices.New(devices.Config{
		Policies:    stub.Book{Policies: func(context.Context) (*policy.Set, error) { return policies, nil }},
		Credentials: &credential.Checker{Inventory: emptyInventory{}},
	})}
	foreign := &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{}}}

	for _, c := range []struct {
		name, method, path, authorization string
		tls                               *tls.ConnectionState
		reason                            string
	}{
		{"wrong method", "GET", "simpleenroll", "", nil, "takes POST"},
		{"HEAD in place of POST", "HEAD", "simpleenroll", "", nil, "takes POST"},
		{"POST in place of GET", "POST", "cacerts", "", nil, "takes GET"},
		{"unknown provisioner", "POST", "other/simpleenroll", "", nil, "there is no provisioner"},
		{"provisioner for SCEP", "POST", "phones/simpleenroll", "", nil, "there is no provisioner"},
		{"no credential", "POST", "simpleenroll", "", nil, errNoCredential.Detail},
		{"Digest authentication", "POST", "simpleenroll", "Digest x", nil, "other schemes are not served"},
		{"foreign certificate", "POST", "simpleenroll", "", foreign, "has no manufacturers, so"},
		{"renewal without a certificate", "POST", "simplereenroll", "Bearer x", nil, "needs the old certificate as TLS"},
		{"renewal of a foreign certificate", "POST", "simplereenroll", "Bearer x", foreign, "did not issue"},
	} {
		r := httptest.NewRequest(c.method, devices.ESTPrefix+c.path, nil)
		r.Header.Set("Authorization", c.authorization)
		r.TLS = c.tls
		expect.Error(t, c.name, s.serve(httptest.NewRecorder(), r), c.reason)
	}
}

func TestEnrolRefusesUnreadableRequest(t *testing.T) {
	entitled := func(*http.Request, *devices.Provisioner) (*devices.Entitlement, error) {
		return &devices.Entitlement{}, nil
	}
	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader("not a request"))
	expect.Error(t, "enrol", new(Server).enrol(httptest.NewRecorder(), r, nil, entitled), "send a PKCS #10 request")
}
