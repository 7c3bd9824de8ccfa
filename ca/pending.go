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

// PendingIssuer is the certificate of a new issuer between its intent and its done entry. Its TBS bytes are stored, so that after
// a crash the next start signs the same bytes under the same intent. An interrupted ceremony therefore never yields two different
// roots.
type PendingIssuer struct {
	Intent             uint64
	Name, KeyName      string
	Parent             string // its own name for a root
	Profile, Requester string
	TBS                []byte
}

// PutPendingIssuer commits with the intent, whose index it records. [PutIssuer] clears it.
type PutPendingIssuer struct{ PendingIssuer }

// RowChange marks the type as audit.RowChange; dbstore applies it.
func (PutPendingIssuer) RowChange() {}

func (p *Prepared) pending() PendingIssuer {
	return PendingIssuer{
		Name:      p.newIssuer.Name,
		KeyName:   p.newIssuer.KeyName,
		Parent:    p.newIssuer.Parent,
		Profile:   p.profile.Name,
		Requester: p.req.Requester,
		TBS:       p.tbs,
	}
}

// FinishIssuers signs the certificates of issuers that a crash left pending. It is called at startup, after
// hsmstore.Store.Reconcile was told to keep their intents open. An intent that cannot be resumed is closed as an orphan, which
// revokes its serial. The key stays on record, and the officers must decide again.
func (h *Hierarchy) FinishIssuers(ctx context.Context, pending []PendingIssuer) {
	for _, w := range pending {
		err := h.finishIssuer(ctx, w)
		switch {
		case errors.Is(err, hsmstore.ErrUsed):
			// The intent is not among this node's open ones: it belongs to another node.
		case err != nil:
			h.cfg.Log.Error(
				"the certificate of an issuer that a crash left pending cannot be finished; its serial is revoked, ask the officers again",
				"issuer", w.Name, "intent", w.Intent, "err", err)
		default:
			h.cfg.Log.Info("a pending issuer certificate left by a crash has been signed", "issuer", w.Name, "intent", w.Intent)
		}
	}
}

// finishIssuer resumes the issuance of one pending certificate at step 9.
func (h *Hierarchy) finishIssuer(ctx context.Context, w PendingIssuer) error {
	// The intent is claimed before anything else, so that it is closed whatever goes wrong. Resume refuses bytes that do not
	// have the digest in the intent.
	op, err := h.cfg.Keys.Resume(ctx, w.Intent, w.TBS)
	if err != nil {
		return err
	}

	p, err := h.rebuildPrepared(w, op.Public())
	if err != nil {
		return errors.Join(err, op.Close())
	}

	_, err = h.authority.signAndCommit(ctx, op, p, nil)
	return err
}

// rebuildPrepared rebuilds, from its row, what was prepared before a crash. signer is the public key that the intent names.
func (h *Hierarchy) rebuildPrepared(w PendingIssuer, signer crypto.PublicKey) (*Prepared, error) {
	key, err := h.cfg.Keys.Key(w.KeyName)
	if err != nil {
		return nil, err
	}

	// crypto/x509 parses only whole certificates, so the bytes get a dummy signature.
	der, err := tosign.Assemble(w.TBS, []byte{0})
	if err != nil {
		return nil, err
	}
	cert, err := certfile.Parse(der)
	if err != nil {
		return nil, fmt.Errorf("the pending certificate cannot be read: %w", err)
	}

	p := &Prepared{
		profile:   &certprofile.Profile{Name: w.Profile},
		tbs:       w.TBS,
		serial:    cert.SerialNumber.Bytes(),
		shard:     audit.ShardOf(cert),
		req:       Request{Requester: w.Requester},
		newIssuer: &IssuerSpec{Name: w.Name, KeyName: w.KeyName, Parent: w.Parent, Profile: w.Profile},
		tmpl:      &x509.Certificate{},
	}
	if w.Parent == w.Name {
		p.issuer = &Issuer{name: w.Name, parent: w.Name, key: key, spki: key.SPKIHash(), issuerState: &issuerState{}}
	} else if p.issuer, err = h.registry.Issuer(w.Parent); err != nil {
		return nil, err
	}

	signerSPKI, err := x509.MarshalPKIXPublicKey(signer)
	if err != nil {
		return nil, fmt.Errorf("encoding the public key of the signer: %w", err)
	}

	// The bytes come from the database, so they are checked against what the HSMs know. Otherwise anyone who can write to the
	// database could have any key made a CA.
	matchesKey := sha256.Sum256(cert.RawSubjectPublicKeyInfo) == key.SPKIHash() && bytes.Equal(cert.RawSubject, key.Subject())
	forIssuerKey := matchesKey && key.Purpose() == audit.PurposeIssuer
	alreadyIssuer := h.registry.HasIssuer(w.Name) || h.registry.IsIssuerKey(key.SPKIHash())
	signedByParent := sha256.Sum256(signerSPKI) == p.issuer.spki
	if !forIssuerKey || alreadyIssuer || !signedByParent {
		return nil, fmt.Errorf("%w: the pending certificate of issuer %s is not for a new issuer's key %s, or not by its parent",
			audit.ErrTampered, w.Name, w.KeyName)
	}

	return p, nil
}
