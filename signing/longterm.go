package signing

import (
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"chancery/formats"
	"chancery/formats/pdf"
	"chancery/formats/timestamp"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// Signatures in documents outlive their certificates if the document contains validation data (ETSI EN 319 142-1 §6).

// Validation returns validation data for some certificates, as far as this CA knows it.
func (s *Signer) Validation(ctx context.Context, of []*x509.Certificate) (*pdf.Validation, error) {
	above, lists, err := s.cfg.Validator.Validation(ctx, of)
	if err != nil {
		return nil, err
	}

	v := &pdf.Validation{Certificates: above}
	for _, der := range lists {
		l, err := certfile.ParseCRL(der)
		if err != nil {
			return nil, fmt.Errorf("reading a CRL: %w", err)
		}
		v.CRLs = append(v.CRLs, l)
	}

	return v, nil
}

// StampDocument returns a time-stamp over a document with signatures of a key, from the authority that the key's policy
// names. Errors: as for [Signer.Sign].
func (s *Signer) StampDocument(ctx context.Context, o Order, over timestamp.Imprint) ([]byte, error) {
	v, err := s.view(ctx, o.Key)
	if err != nil {
		return nil, err
	}
	if over.Hash == 0 || len(over.Digest) != over.Hash.Size() {
		return nil, refusal.New(refusal.BadStatement, "/digest",
			"a sha256, sha384 or sha512 digest of the correct length is expected")
	}

	// Only someone who may sign documents with the key gets a timestamp in its name.
	if !slices.Contains(v.Formats, "pdf") {
		return nil, refusal.New(refusal.AgainstPolicy, "/key", "key %s signs %v, but no documents that could be time-stamped",
			o.Key, v.Formats)
	}

	o.Stamp, o.Statement = true, formats.Statement{Format: "pdf", Hash: v.Hash}
	if err := v.Policy.permits(o, s.cfg.Now()); err != nil {
		return nil, err
	}

	token, err := s.cfg.Stamps.Stamp(ctx, v.Policy.StampURL, timestamp.Request{Imprint: over, Signer: timestamp.OnlyClassical}, o.Requester)
	if err != nil {
		return nil, fmt.Errorf("time-stamping a document: %w", err)
	}

	return token, nil
}

// longTermSource is the source for documents that are signed here.
type longTermSource struct {
	*Signer
	order Order
}

func (l longTermSource) Stamp(ctx context.Context, digest []byte) ([]byte, error) {
	return l.StampDocument(ctx, l.order, timestamp.Imprint{Hash: crypto.SHA256, Digest: digest})
}

// extend raises a signed file to its level.
func (s *Signer) extend(ctx context.Context, o FileOrder, out *SignedFile) error {
	var made []*os.File
	done := func() (err error) {
		for _, f := range made {
			err = errors.Join(err, f.Close())
		}
		return err
	}

	scratch := func() (*os.File, error) {
		f, err := s.cfg.Spool.scratch()
		if err == nil {
			made = append(made, f)
		}
		return f, err
	}

	signed, err := scratch()
	if err == nil {
		err = out.Write(signed)
	}

	var last *os.File
	if err == nil {
		last, err = pdf.Extend(ctx, signed, o.Level, scratch, longTermSource{s, o.Order})
	}
	if errors.Is(err, formats.ErrUnsupported) || errors.Is(err, formats.ErrMalformed) {
		err = refusal.New(refusal.BadStatement, "level", "%v", err)
	}
	if err != nil {
		return errors.Join(full(err), done())
	}

	first := out.Close
	out.Close = func() error { return errors.Join(first(), done()) }
	out.Write = func(w io.Writer) error { return pdf.CopyTo(w, last) }
	return nil
}
