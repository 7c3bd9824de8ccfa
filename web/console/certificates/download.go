package certificates

import (
	"net/http"

	"chancery/api/rbac"
	"chancery/ca/pkcs7"
	"chancery/internal/certfile"
	"chancery/web/console/kit"
)

// certificatePEM is GET /console/certificates/{serial}/certificate.pem.
func (h *Handlers) certificatePEM(w http.ResponseWriter, r *kit.Request) error {
	found, err := h.loadWithDER(r.Context(), r, rbac.ReadCertificates)
	if err != nil {
		return err
	}
	return kit.Download(w, "application/x-pem-file", found.Serial+".pem", certfile.PEM(found.DER))
}

// chainPEM is GET /console/certificates/{serial}/chain.pem: the certificate and what
// is above it without the root, as servers want it (RFC 8446 §4.4.2).
func (h *Handlers) chainPEM(w http.ResponseWriter, r *kit.Request) error {
	found, err := h.loadWithDER(r.Context(), r, rbac.ReadCertificates)
	if err != nil {
		return err
	}
	return kit.Download(w, "application/x-pem-file", found.Serial+"-chain.pem",
		certfile.PEM(append([][]byte{found.DER}, found.Chain...)...))
}

// certificateDER is GET /console/certificates/{serial}/certificate.cer (RFC 5280 §4.2.1.13).
func (h *Handlers) certificateDER(w http.ResponseWriter, r *kit.Request) error {
	found, err := h.loadWithDER(r.Context(), r, rbac.ReadCertificates)
	if err != nil {
		return err
	}
	return kit.Download(w, "application/pkix-cert", found.Serial+".cer", found.DER)
}

// certificatePKCS7 is GET /console/certificates/{serial}/certificate.p7c: the same as one
// file for Windows and Java (RFC 8551 §3.8).
func (h *Handlers) certificatePKCS7(w http.ResponseWriter, r *kit.Request) error {
	found, err := h.loadWithDER(r.Context(), r, rbac.ReadCertificates)
	if err != nil {
		return err
	}
	b, err := pkcs7.CertsOnly(append([][]byte{found.DER}, found.Chain...)...)
	if err != nil {
		return err
	}
	return kit.Download(w, "application/pkcs7-mime; smime-type=certs-only", found.Serial+".p7c", b)
}
