package server

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/cmd/internal/config"
	"chancery/hsmstore"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/internal/exit"
	"chancery/sshca"
)

// MissingUse is a use of a key that the audit log lacks, and what [RevokeMissing] has done about it.
type MissingUse struct {
	journal.Use
	Err error // nil if it is revoked now; [ErrIrrevocable] or [ca.ErrAlreadyRevoked] if there was nothing to do
}

// ErrIrrevocable means that a use has not made a certificate.
var ErrIrrevocable = errors.New("only certificates can be revoked")

// RevokeMissing revokes the certificates that this node's signer has signed, and that the audit log lacks. The server must be stopped.
func RevokeMissing(ctx context.Context, cfg *config.Config, o Options) (all []MissingUse, err error) {
	n, err := newNode(cfg, o)
	if err != nil {
		return nil, err
	}

	s := &storage{node: n}
	err = s.onLedger(ctx, func() error {
		uses, err := s.missingUses(ctx)
		for _, u := range uses {
			all = append(all, MissingUse{Use: u, Err: s.revokeUse(ctx, u)})
		}
		return err
	})
	return all, err
}

// missingUses returns the uses of the signer's alarms, and those for which it is still waiting in vain.
func (s *storage) missingUses(ctx context.Context) ([]journal.Use, error) {
	if err := CheckServes(s.cfg, quorum.HexHash(s.ledger.ID())); err != nil {
		return nil, err
	}

	folder := s.cfg.Signer().Folder
	uses, _, err := follower.Missing(folder)
	if err != nil {
		return nil, err
	}
	p, err := follower.Read(folder)
	if errors.Is(err, follower.ErrNotStarted) {
		return uses, nil
	}
	if err != nil {
		return nil, err
	}

	// Uses in a history that the database has lost count as found, so only a recovery can revoke them.
	if _, _, err := s.ledger.Next(ctx, p.Tree, 0); errors.Is(err, audit.ErrOtherHistory) {
		return nil, exit.Errorf(exit.Verify, "the signer has read entries that the database lacks, so nothing was revoked: %w. "+
			"Restore the newer database, or run chancery recover, which revokes the lost certificates", err)
	}

	var unread error
	err = p.Unconfirmed(folder, func(_ uint64, u journal.Use) {
		var entry []byte
		if u.Intent < s.ledger.Head().Size {
			leaf, err := s.ledger.Leaf(ctx, u.Intent)
			unread = cmp.Or(unread, err)
			entry, _ = leaf.Encode() // a leaf that was read can be encoded
		}
		if !follower.Announces(entry, u) {
			uses = append(uses, u)
		}
	})
	if err := cmp.Or(err, unread); err != nil {
		return nil, err
	}
	return uses, nil
}

func (s *storage) revokeUse(ctx context.Context, u journal.Use) error {
	switch keyuse.KindNamed(u.Kind) {
	case keyuse.KindCertificate:
		serial, err := hex.DecodeString(u.Serial)
		if err != nil {
			return err
		}
		unrecorded := audit.LostSerial{Issuer: u.SPKI, Serial: serial, Shard: u.Shard}
		return revocation.RevokeUnrecorded(ctx, s.ledger, s.db.CAStorage(), unrecorded)
	case keyuse.KindSSH:
		return s.revokeSSH(ctx, u)
	}
	return ErrIrrevocable
}

func (s *storage) revokeSSH(ctx context.Context, u journal.Use) error {
	serial, err := sshca.ParseSerial(u.Serial)
	if err != nil {
		return err
	}
	keys, err := s.db.Cluster().Keys(ctx)
	if err != nil {
		return fmt.Errorf("reading the keys: %w", err)
	}
	at := slices.IndexFunc(keys, func(k hsmstore.KeyRecord) bool { return sha256.Sum256(k.SPKI) == u.SPKI })
	if at < 0 {
		return fmt.Errorf("the database has no key %s", u.KeyName)
	}

	revocations := sshca.NewRevocations(s.ledger, s.db.SSHCertificates().Revocations)
	earlier, err := revocations.All(ctx, time.Time{})
	if err != nil {
		return err
	}
	if slices.ContainsFunc(earlier, func(r sshca.Revocation) bool { return r.Serial == serial && r.By == byRevokeMissing }) {
		return ca.ErrAlreadyRevoked
	}

	return revocations.Add(ctx, sshca.Revocation{
		Serial: serial, CAs: [][]byte{keys[at].SPKI}, At: time.Now(), By: byRevokeMissing, Reason: "it is not in the audit log",
	})
}

// byRevokeMissing is the requester of such revocations.
const byRevokeMissing = "revoke-missing"
