package acme_test

import (
	"crypto/x509"
	"testing"
)

// Anyone who runs the host that has a certificate must not control an account through its key (RFC 8555 §11.1).
//
// Requirement (RFC 8555 §11.1, MUST NOT): a key that has a certificate gets an account.
func TestKeyOfCertificateHasNoAccount(t *testing.T) {
	t.Parallel()
	h := newHouse(t)
	owner := h.member()
	o := owner.ready("a.lab")
	key := newKey(t)
	owner.post(o.Finalize, header{"csr": csr(t, key, &x509.CertificateRequest{DNSNames: []string{"a.lab"}})}).into(t, 200, &o)
	o.mustBe(t, "valid")
	host := &client{h: h, key: key, http: owner.http}
	host.post(h.url+"/acme/new-account", header{}).wants(t, 400, "badPublicKey")

	link := h.url + "/acme/key-change"
	change := sign(key, header{"alg": "ES256", "url": link, "jwk": jwk(key.Public())},
		body(header{"account": owner.kid, "oldKey": jwk(owner.key.Public())}))
	owner.post(link, change).wants(t, 400, "badPublicKey")
}
