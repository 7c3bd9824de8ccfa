package signing

import (
	"crypto/x509"
	"net/http"

	"chancery/api/rbac"
	"chancery/formats"
	"chancery/formats/timestamp"
	"chancery/internal/certfile"
	"chancery/signing"
	"chancery/signing/signapi"
	"chancery/web"
	"chancery/web/problem"
)

// Long-term validation of signatures, for clients that keep their documents to themselves.

// maxProved bounds the certificates of one document that are asked for at once.
const maxProved = 64

// validation handles POST /api/v1/sign/validation: the CAs above some certificates, and CRLs for all of them.
func (s *Signing) validation(c web.Context) error {
	var body signapi.ValidationRequest
	if err := web.ReadLongJSON(c, &body, signBody); err != nil {
		return err
	}
	if body.Key == "" {
		body.Key = defaultKey
	}

	if err := web.Require(c, rbac.SignDocuments, rbac.Resource{Key: body.Key}); err != nil {
		return err
	}
	if len(body.Certificates) == 0 || len(body.Certificates) > maxProved {
		return problem.New(problem.BadStatement, "1 to %d certificates are expected, those of the signers and time-stamping authorities",
			maxProved).At("/certificates", "")
	}

	var of []*x509.Certificate
	for _, der := range body.Certificates {
		one, err := certfile.Parse(der)
		if err != nil {
			return problem.New(problem.BadStatement, "one of them is not a certificate: DER in base64 is expected").At("/certificates", "")
		}
		of = append(of, one)
	}

	v, err := s.Signer.Validation(c.Request().Context(), of)
	if err != nil {
		return err
	}

	out := signapi.Validation{Certificates: [][]byte{}, CRLs: [][]byte{}}
	for _, one := range v.Certificates {
		out.Certificates = append(out.Certificates, one.Raw)
	}
	for _, l := range v.CRLs {
		out.CRLs = append(out.CRLs, l.Raw)
	}

	return web.WriteJSON(c, http.StatusOK, out)
}

// stampDocument handles POST /api/v1/sign/timestamp: a time-stamp over a whole document, as the policy of the key requires.
func (s *Signing) stampDocument(c web.Context) error {
	var body signapi.DigestRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	o, err := s.order(c, signing.Order{Key: body.Key})
	if err != nil {
		return err
	}

	ctx, cancel := web.Detach(c)
	defer cancel()

	token, err := s.Signer.StampDocument(ctx, o, timestamp.Imprint{Hash: formats.Hashes[body.Hash], Digest: body.Digest})
	if err != nil {
		return s.refusedToSign(c, o, err)
	}

	return web.WriteJSON(c, http.StatusCreated, signapi.Timestamp{Token: token})
}
