package signing

import (
	"context"
	"crypto/x509"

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

// validation handles [signapi.GetValidationData]: the CAs above some certificates, and CRLs for all of them.
func (s *Signing) validation(ctx context.Context, c web.Context, body signapi.ValidationRequest) (none signapi.Validation, _ error) {
	if _, err := orderFor(c, signing.Order{Key: body.Key}); err != nil {
		return none, err
	}
	if len(body.Certificates) == 0 || len(body.Certificates) > maxProved {
		return none, problem.New(problem.BadStatement,
			"1 to %d certificates are expected, those of the signers and time-stamping authorities",
			maxProved).At("/certificates", "")
	}

	var of []*x509.Certificate
	for _, der := range body.Certificates {
		one, err := certfile.Parse(der)
		if err != nil {
			return none, problem.New(problem.BadStatement, "one of them is not a certificate: DER in base64 is expected").
				At("/certificates", "")
		}
		of = append(of, one)
	}

	v, err := s.Signer.Validation(ctx, of)
	if err != nil {
		return none, err
	}

	out := signapi.Validation{Certificates: [][]byte{}, CRLs: [][]byte{}}
	for _, one := range v.Certificates {
		out.Certificates = append(out.Certificates, one.Raw)
	}
	for _, l := range v.CRLs {
		out.CRLs = append(out.CRLs, l.Raw)
	}

	return out, nil
}

// stampDocument handles [signapi.TimestampDocument]: a time-stamp over a whole document, as the policy of the key requires.
func (s *Signing) stampDocument(ctx context.Context, c web.Context, body signapi.DigestRequest) (signapi.Timestamp, error) {
	o, err := s.order(c, signing.Order{Key: body.Key})
	if err != nil {
		return signapi.Timestamp{}, err
	}

	token, err := s.Signer.StampDocument(ctx, o, timestamp.Imprint{Hash: formats.Hashes[body.Hash], Digest: body.Digest})
	if err != nil {
		return signapi.Timestamp{}, s.refusedToSign(c, o, err)
	}

	return signapi.Timestamp{Token: token}, nil
}
