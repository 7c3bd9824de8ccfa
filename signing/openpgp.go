package signing

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
	"chancery/formats"
	"chancery/formats/openpgp"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/internal/refusal"
)

// pgpDraft becomes a signature packet.
type pgpDraft struct {
	key  *openpgp.Key
	text []byte
}

func (d *pgpDraft) message() []byte                     { return d.text }
func (d *pgpDraft) chain() [][]byte                     { return nil }
func (d *pgpDraft) finish(value []byte) ([]byte, error) { return d.key.Packet(d.text, value) }

func (d *pgpDraft) stamped(context.Context, Stamps, string, string) ([]byte, error) {
	return nil, noStamp()
}

func noStamp() *refusal.Error {
	return refusal.New(refusal.AgainstPolicy, "/timestamp", "signatures of this format have no place for a time-stamp; omit timestamp")
}

func (s *Signer) draftPGP(ctx context.Context, p *plan, f *formats.OpenPGP) (draft, error) {
	key, err := s.pgpKey(ctx, p.key)
	if err != nil {
		return nil, err
	}
	text, err := key.Message(f, p.at)
	if err != nil {
		return nil, refusal.New(refusal.BadStatement, "/statement", "%v", err)
	}
	return &pgpDraft{key, text}, nil
}

// pgpKey returns a key of the cluster as OpenPGP sees it. Its creation time comes from the audit log, so its fingerprint never changes.
func (s *Signer) pgpKey(ctx context.Context, key *hsmstore.Key) (*openpgp.Key, error) {
	birth, err := s.cfg.Ledger.Leaf(ctx, key.CreationEntry())
	if err != nil {
		return nil, fmt.Errorf("reading the generation entry of key %s: %w", key.Name(), err)
	}
	return openpgp.NewKey(key.Public(), birth.Time)
}

// openPGPKeyIDs returns the IDs by which signatures name the versions of a key (RFC 9580 §5.5.4.2).
func (s *Signer) openPGPKeyIDs(ctx context.Context, all versions.Signing) (ids []uint64, err error) {
	for _, version := range append([]*hsmstore.Key{all.Current}, all.Earlier...) {
		key, err := s.pgpKey(ctx, version)
		if err != nil {
			return nil, err
		}
		fingerprint := key.Fingerprint()
		ids = append(ids, binary.BigEndian.Uint64(fingerprint[12:]))
	}
	return ids, nil
}

// OpenPGPKey returns a key for OpenPGP as users import it, armored: the current version, then the others that are not retired. Prepared
// versions are among them, so that one import serves for their time too. Errors: ErrNoKey, and errors from [Signer.Sign].
func (s *Signer) OpenPGPKey(ctx context.Context, name, requester string) ([]byte, error) {
	all, err := s.find(ctx, name, time.Time{})
	if err != nil && !errors.Is(err, hsmstore.ErrNoKey) {
		return nil, err
	}
	if err != nil || all.Current.Purpose() != audit.PurposeOpenPGP {
		return nil, fmt.Errorf("%w: %.64q", ErrNoKey, name)
	}

	var armored [][]byte
	for _, key := range slices.Concat([]*hsmstore.Key{all.Current}, all.Earlier, all.Prepared) {
		if key.ShownState() != hsmstore.KeyUsable {
			continue
		}
		one, err := s.openPGPVersion(ctx, name, key, requester)
		if err != nil {
			return nil, err
		}
		armored = append(armored, one)
	}

	if len(armored) == 1 {
		return armored[0], nil
	}

	var packets []byte
	for _, one := range armored {
		more, err := unarmored(one)
		if err != nil {
			return nil, err
		}
		packets = append(packets, more...)
	}

	return openpgp.ArmoredKeys(packets), nil
}

// openPGPVersion returns one version, armored. Its user id is signed once, and kept.
func (s *Signer) openPGPVersion(ctx context.Context, name string, key *hsmstore.Key, requester string) ([]byte, error) {
	policy, err := s.policy(ctx, name)
	if err != nil {
		return nil, err
	}

	user := policy.UserID
	if user == "" {
		user = name + " key of " + s.cfg.Ledger.Origin()
	}

	spki := key.SPKIHash()
	id := audit.Digest("openpgp-user-id", append(spki[:], user...))
	if known, err := s.cfg.Storage.Signature(ctx, id); err == nil && known.Value != nil {
		return known.Value, nil
	} else if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return nil, err
	}

	pgp, err := s.pgpKey(ctx, key)
	if err != nil {
		return nil, err
	}

	var op *hsmstore.Operation
	defer func() {
		if op != nil {
			op.Close()
		}
	}()

	now := s.cfg.Now().UTC().Truncate(time.Second)
	cert, err := pgp.Certificate(user, func(message []byte) ([]byte, error) {
		if op, err = key.Begin(ctx,
			hsmstore.SignRequest{Op: audit.OpOpenPGP, Message: message, Evidence: id, Requester: requester, Class: hsmstore.ClassBulk,
				RowChanges: []audit.RowChange{Begin{ID: id, Order: id, Key: spki, At: now}}}); err != nil {
			return nil, err
		}
		return op.SignMessage(rand.Reader, message, nil)
	})
	if errors.Is(err, audit.ErrConflict) {
		return nil, ErrInProgress
	}
	if err != nil {
		return nil, err
	}

	_, err = op.Commit(ctx, audit.Done{Artefact: sha256.Sum256(cert)},
		PutSignature{ID: id, Order: id, Key: name, Format: "openpgp-key", Digest: id, Value: cert, At: now})
	if err != nil {
		return nil, fmt.Errorf("recording the key's user id: %w", err)
	}

	return cert, nil
}
