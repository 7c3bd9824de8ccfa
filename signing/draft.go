package signing

import (
	"context"
	"crypto"
	"crypto/mldsa"
	"crypto/sha256"
	"crypto/x509"
	"fmt"

	"chancery/audit"
	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/timestamp"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/internal/refusal"
)

// draft is a signature that awaits its value.
type draft interface {
	message() []byte // what the key signs
	// finish takes the value from the signing path and returns the finished signature, read back once.
	finish(value []byte) ([]byte, error)
	// stamped is the same with a time-stamp over it.
	stamped(ctx context.Context, from Stamps, url, requester string) ([]byte, error)
	chain() [][]byte
}

// draft builds the data to sign for a plan.
func (s *Signer) draft(ctx context.Context, p *plan) (draft, error) {
	switch f := p.frame.(type) {
	case *formats.OpenPGP:
		return s.draftPGP(ctx, p, f)

	case *formats.Bare:
		d := &plainDraft{text: keyuse.DigestMessage(f.Digest)}
		if p.order.Statement.Format == Digest {
			return d, nil
		}
		var err error
		if d.certificates, err = s.certificate(ctx, p); err == nil && len(d.certificates) == 0 {
			err = refusal.New(refusal.AgainstPolicy, "/key",
				"key %s has no currently valid certificate of the profile code-signing, which signatures of the format %s name; "+
					"docs/signing/pkcs11.md says how to get one", p.order.Key, p.order.Statement.Format)
		}
		return d, err
	}

	chain, err := s.certificate(ctx, p)
	if err != nil {
		return nil, err
	}
	if text, ok := p.frame.(*formats.Text); ok {
		return &plainDraft{text.Message, chain}, nil
	}

	d, err := cms.New(p.frame.(*formats.CMS), formats.Hashes[p.order.Statement.Hash], chain, p.at)
	if err != nil {
		return nil, refusal.New(refusal.BadStatement, "/statement", "%v", err)
	}

	return &cmsDraft{draft: d, key: p.key.Public(), certificates: chain}, nil
}

// keyProfiles are the profiles of signing keys' own certificates.
var keyProfiles = map[audit.Purpose]string{
	audit.PurposeDocument:  "document-signing",
	audit.PurposeCode:      "code-signing",
	audit.PurposeTimestamp: "time-stamping",
}

// ProfileFor returns the profile of the certificates that keys of a purpose get when they sign; "": they get none.
func ProfileFor(p audit.Purpose) string { return keyProfiles[p] }

// cmsDraft becomes a SignedData.
type cmsDraft struct {
	draft        *cms.Draft
	key          crypto.PublicKey // with which the signing path verifies
	signed       *cms.Signature
	certificates []*x509.Certificate
}

func (d *cmsDraft) message() []byte { return d.draft.Message() }
func (d *cmsDraft) chain() [][]byte { return raw(d.certificates) }

func (d *cmsDraft) finish(value []byte) (der []byte, err error) {
	if d.signed, err = d.draft.FinishVerified(value, d.key); err != nil {
		return nil, err
	}
	return d.signed.DER()
}

func (d *cmsDraft) stamped(ctx context.Context, from Stamps, url, requester string) ([]byte, error) {
	over := sha256.Sum256(d.signed.Value)
	r := timestamp.Request{Imprint: timestamp.Imprint{Hash: crypto.SHA256, Digest: over[:]}, Signer: timestamp.OnlyClassical}
	if _, ok := d.key.(*mldsa.PublicKey); ok {
		r.Signer = timestamp.PreferMLDSA
	}

	token, err := from.Stamp(ctx, url, r, requester)
	if err != nil {
		return nil, fmt.Errorf("time-stamping the signature: %w", err)
	}
	d.signed.Stamp(token)
	return d.signed.DER()
}

// plainDraft yields the key's raw signature, which the client embeds.
type plainDraft struct {
	text         []byte
	certificates []*x509.Certificate
}

func (d *plainDraft) message() []byte                     { return d.text }
func (d *plainDraft) chain() [][]byte                     { return raw(d.certificates) }
func (d *plainDraft) finish(value []byte) ([]byte, error) { return value, nil }

func (d *plainDraft) stamped(context.Context, Stamps, string, string) ([]byte, error) {
	return nil, noStamp()
}

func raw(chain []*x509.Certificate) (out [][]byte) {
	for _, c := range chain {
		out = append(out, c.Raw)
	}
	return out
}
