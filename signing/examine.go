package signing

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/ProtonMail/go-crypto/openpgp/armor"

	"chancery/audit"
	"chancery/hsmstore"
)

// Support for examining uploaded files. Package formats/trust verifies them.

// Keep spools an upload. Errors: as for [Spool.Keep].
func (s *Signer) Keep(u Upload) (*Spooled, error) { return s.cfg.Spool.Keep(u) }

// Entry finds the entry of the audit log that has a signature, as verifiers find it in a file. Errors: audit.ErrNotFound, if it was not
// made here.
func (s *Signer) Entry(ctx context.Context, value []byte) (index uint64, proofURL string, err error) {
	index, err = s.cfg.Storage.SignatureEntry(ctx, value)
	return index, s.proofURL(index), err
}

func (s *Signer) proofURL(index uint64) string {
	return fmt.Sprintf("%s/ledger/proof/%d", s.cfg.API, index)
}

// Keyring has the OpenPGP keys of the cluster, as gpg --export writes them; nil: there are none. A key that cannot be
// exported is left out and logged, so that the others remain usable. A transient error (no HSM answers) is returned along
// with the available keys.
func (s *Signer) Keyring(ctx context.Context, requester string) (all []byte, err error) {
	working, err := s.cfg.Schedules.working(ctx, s.cfg.Keys, s.cfg.Now(), func(p audit.Purpose) bool { return p == audit.PurposeOpenPGP })
	for _, k := range working {
		key, failed := s.unarmoredKey(ctx, k.name, requester)
		switch {
		case errors.Is(failed, ErrInProgress): // the key has signed nothing yet
		case isTransient(ctx, failed):
			err = errors.Join(err, failed)
		case failed != nil:
			s.cfg.Log.Warn("an OpenPGP key cannot be exported, so nothing that it may have signed can be verified",
				"key", k.name, "err", failed)
		}

		all = append(all, key...)
	}

	return all, err
}

// unarmoredKey returns an OpenPGP key without its armor.
func (s *Signer) unarmoredKey(ctx context.Context, name, requester string) ([]byte, error) {
	text, err := s.OpenPGPKey(ctx, name, requester)
	if err != nil {
		return nil, err
	}
	return unarmored(text)
}

func unarmored(text []byte) ([]byte, error) {
	block, err := armor.Decode(bytes.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("reading an OpenPGP key: %w", err)
	}
	return io.ReadAll(block.Body)
}

// isTransient reports whether an error is transient rather than a fault of the requested key.
func isTransient(ctx context.Context, err error) bool {
	return err != nil && (ctx.Err() != nil || slices.ContainsFunc([]error{
		hsmstore.ErrUnavailable, hsmstore.ErrBusy, hsmstore.ErrClosed, hsmstore.ErrToken, hsmstore.ErrPIN, hsmstore.ErrModule,
		audit.ErrUnavailable, audit.ErrBusy, audit.ErrTampered, audit.ErrSchema, ErrClock,
	}, func(known error) bool { return errors.Is(err, known) }))
}
