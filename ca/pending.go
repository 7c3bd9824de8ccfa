package ca

import (
	"bytes"
	"context"
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"

	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/ca/internal/tosign"
	"chancery/hsmstore"
	"chancery/internal/certfile"
)

// PendingIssuer is the certificate of an issuer that a crash left between its intent and its
// signature: the bytes are kept, so that the next start signs the same ones under the same
// intent. There is never a second root.
type PendingIssuer struct {
	Intent             uint64
	Name, KeyName      string
	Parent             string // its own name for a root
	Profile, Requester string
	TBS                []byte
}

// PutPendingIssuer commits with the intent, whose index it records. [PutIssuer] clears it.
type PutPendingIssuer struct{ PendingIssuer }

// Projection marks the type as audit.Projection; dbstore applies it.
func (PutPendingIssuer) Projection() {}

func (p *Prepared) pending() PendingIssuer {
	return PendingIssuer{
		Name:      p.becomes.Name,
		KeyName:   p.becomes.KeyName,
		Parent:    p.becomes.Parent,
		Profile:   p.profile.Name,
		Requester: p.req.Requester,
		TBS:       p.tbs,
	}
}

// FinishIssuers signs what a crash left pending, on intents that hsmstore.Store.Reconcile was
// told to keep. What cannot be resumed is closed as orphan, which revokes its serial; the officers
// then decide again, about a key that is on record.
func (h *Hierarchy) FinishIssuers(ctx context.Context, pending []PendingIssuer) {
	for _, w := range pending {
		err := h.finishIssuer(ctx, w)
		switch {
		case errors.Is(err, hsmstore.ErrUsed): // it belongs to another node, which is running
		case err != nil:
			h.cfg.Log.Error(
				"the certificate of an issuer that a crash left pending cannot be finished; its serial is revoked, ask the officers again",
				"issuer", w.Name, "intent", w.Intent, "err", err)
		default:
			h.cfg.Log.Info("a pending issuer certificate left by a crash has been signed", "issuer", w.Name, "intent", w.Intent)
		}
	}
}

// finishIssuer claims the intent first, so that it is closed whatever goes wrong.
func (h *Hierarchy) finishIssuer(ctx context.Context, w PendingIssuer) error {
	op, err := h.cfg.Keys.Resume(ctx, w.Intent, w.TBS)
	if err != nil {
		return err
	}
	p, err := h.resumed(w, op.Public())
	if err != nil {
		return errors.Join(err, op.Close())
	}
	_, err = h.authority.finish(ctx, op, p, nil)
	return err
}

// resumed rebuilds what was prepared before a crash. The bytes come from the database, so they are checked against the HSMs:
// they must certify a key that was generated for an issuer of that name and that is not an issuer yet. Otherwise anyone who
// can write to the database could have any key made a CA.
func (h *Hierarchy) resumed(w PendingIssuer, signer crypto.PublicKey) (*Prepared, error) {
	key, err := h.cfg.Keys.Key(w.KeyName)
	if err != nil {
		return nil, err
	}

	der, err := tosign.Assemble(w.TBS, []byte{0})
	if err != nil {
		return nil, err
	}
	cert, err := certfile.Parse(der)
	if err != nil {
		return nil, fmt.Errorf("the pending certificate cannot be read: %w", err)
	}

	p := &Prepared{
		profile: &certprofile.Profile{Name: w.Profile},
		tbs:     w.TBS,
		serial:  cert.SerialNumber.Bytes(),
		req:     Request{Requester: w.Requester},
		becomes: &IssuerSpec{Name: w.Name, KeyName: w.KeyName, Parent: w.Parent, Profile: w.Profile},
		tmpl:    &x509.Certificate{},
	}
	if w.Parent == w.Name {
		p.issuer = &Issuer{name: w.Name, parent: w.Name, key: key, spki: key.SPKIHash(), issuerState: &issuerState{}}
	} else if p.issuer, err = h.registry.Issuer(w.Parent); err != nil {
		return nil, err
	}

	spki, err := x509.MarshalPKIXPublicKey(signer)
	if err != nil {
		return nil, err
	}
	if sha256.Sum256(cert.RawSubjectPublicKeyInfo) != key.SPKIHash() || !bytes.Equal(cert.RawSubject, key.Subject()) ||
		key.Purpose() != audit.PurposeIssuer ||
		h.registry.HasIssuer(w.Name) || h.registry.IsIssuerKey(key.SPKIHash()) || sha256.Sum256(spki) != p.issuer.spki {
		return nil, fmt.Errorf("%w: the pending certificate of issuer %s is not for a new issuer's key %s, or not by its parent",
			audit.ErrTampered, w.Name, w.KeyName)
	}

	return p, nil
}
