package e2e

import (
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"chancery/test/fake/device"
	"chancery/test/kit/await"
	"chancery/test/kit/site"
)

// wantOutage sends a request, and checks that it is told to come back, and why.
func wantOutage(t *testing.T, c *http.Client, entryPoint string, r *http.Request, cause string) {
	t.Helper()
	resp, err := c.Do(r)
	if err != nil {
		t.Fatalf("the request to %s: %v", entryPoint, err)
	}
	defer resp.Body.Close()

	text := string(must1(io.ReadAll(resp.Body)))
	retry := resp.Header.Get("Retry-After")
	if resp.StatusCode != http.StatusServiceUnavailable || retry != "5" || !strings.Contains(text, cause) {
		t.Errorf("%s answers %d, Retry-After %q, %s; want 503, 5 and %q", entryPoint, resp.StatusCode, retry, text, cause)
	}
}

func TestEntryPointsGiveOneAnswerForADisabledIssuerKey(t *testing.T) {
	t.Parallel()
	f := newFleet(site.NewKMS(t, "", ""))
	f.PutInForce(map[string]string{"mounts/pki": `{"roles": {"web": {"profile": "tls-server", "names": ["*"], "requesters": ["*"]}}}`})
	password := f.invite("default", ownHost).Password
	scep := f.scep("default")
	f.Command(0, "key", "disable", "issuing", "--reason", "a test")

	csr := device.CSR(f.key, device.Named(ownHost, ownHost), password)
	inJSON := must1(json.Marshal(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: csr}))))
	for _, entryPoint := range []struct {
		name, url, secret string
		body              []byte
	}{
		{"REST", f.URL("/api/v1/certificates"), f.Token(), fmt.Appendf(nil, `{"profile": "tls-server", "csr": %s}`, inJSON)},
		{"cfssl", f.URL("/api/v1/cfssl/sign"), f.Token(), fmt.Appendf(nil, `{"certificate_request": %s}`, inJSON)},
		{"Vault", f.URL("/v1/pki/sign/web"), f.Token(), fmt.Appendf(nil, `{"csr": %s}`, inJSON)},
		{"EST", f.estURL("default") + "/simpleenroll", password, base64.StdEncoding.AppendEncode(nil, csr)},
		{"SCEP", f.scepURL("default") + "?operation=PKIOperation", "", scep.Message(csr)},
	} {
		r := must1(http.NewRequest(http.MethodPost, entryPoint.url, bytes.NewReader(entryPoint.body)))
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Authorization", "Bearer "+entryPoint.secret)
		wantOutage(t, f.web, entryPoint.name, r, "the key that would sign is disabled")
	}
}

func TestStatusReportsAKeyOfSCEPThatIsBlocked(t *testing.T) {
	t.Parallel()
	f := newFleet(site.NewKMS(t, "", ""))
	f.Generate("fips", "secret", "HMAC-256")
	f.PutInForce(map[string]string{"enrolments/fips": `{"protocols": ["scep"], "names": ["*"], "scep": {"key": "fips"}}`})

	// The key of the first is in the HSMs, and that of the second in software.
	for _, provisioner := range []string{"default", "fips"} {
		revokeAsStolen(f, f.scep(provisioner).RA)

		r := must1(http.NewRequest(http.MethodGet, f.scepURL(provisioner)+"?operation=GetCACert", nil))
		wantOutage(t, f.web, "SCEP of "+provisioner, r, "gets no certificate")
		await.Until(t, "status to report the provisioner "+provisioner+" with its remedy", func() bool {
			out, _ := f.Try("status")
			words := strings.Join(strings.Fields(out), " ")
			return strings.Contains(words, "Every request to enrolment "+provisioner) && strings.Contains(words, "name it as scep.key")
		})
	}
}

func revokeAsStolen(f *fleet, c *x509.Certificate) {
	f.T.Helper()
	file := f.TempFile("stolen.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})))
	f.Command(0, "cert", "revoke", file, "--cause", "keyCompromise")
}
