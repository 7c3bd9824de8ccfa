package recovery

import (
	"context"
	"encoding/hex"
	"errors"
	"maps"
	"slices"
	"sort"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/cmd/internal/server"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/keyuse"
)

// signerRecords is how many of the newest records of each worker's journal a recovery searches: about half a million certificates.
const signerRecords = 1 << 21

// addSignerLoss widens a loss by what this node's signer has read and signed. Unlike the other journals, its files are out of the server's
// reach, so they also have what an intruder has put into a history of their own.
func (r *session) addSignerLoss(ctx context.Context, loss *audit.Loss) error {
	signer := r.cfg.Signer()
	if served, err := server.ServedLedger(r.cfg); err != nil || served != hex.EncodeToString(loss.Ledger[:]) {
		return err
	}
	p, err := follower.Read(signer.Folder)
	if errors.Is(err, follower.ErrNotStarted) {
		return nil
	}
	if err != nil {
		return err
	}

	head, err := r.db.Head(ctx)
	if err != nil {
		return err
	}
	domain, _ := loss.Genesis.Get(audit.TagDomain)
	has := func(c protocol.LastCheckpoint) bool {
		if c.Size > head.Size {
			return false
		}
		root, err := audit.RootAt(ctx, r.db, head.Size, c.Size)
		return err != nil || c.HasRoot(audit.Origin(string(domain), loss.Ledger), root) // an error means an old part, which is archived
	}

	certificates, checkpoints, err := newestOfSigner(signer.Folder)
	if err != nil {
		return err
	}

	// The signer has found all uses below this size in the history that the database has.
	shared := p.Tree.Size
	if !has(protocol.LastCheckpoint{Size: p.Tree.Size, Root: p.Tree.Root()}) {
		loss.Common = min(loss.Common, p.Tree.Size-1)
		loss.Known = max(loss.Known, p.Tree.Size)

		shared = 0
		if n := sort.Search(len(checkpoints), func(i int) bool { return !has(checkpoints[i]) }); n > 0 {
			shared = checkpoints[n-1].Size
		}
	}

	known := map[string]bool{}
	for _, s := range loss.Serials {
		known[hex.EncodeToString(s.Serial)] = true
	}
	for _, u := range certificates {
		serial, _ := hex.DecodeString(u.Serial) // the worker has written it
		if u.Intent >= shared && !known[u.Serial] && !r.recordsSerial(ctx, u, serial) {
			known[u.Serial] = true
			loss.Serials = append(loss.Serials, audit.LostSerial{Issuer: u.SPKI, Serial: serial, Shard: u.Shard, IfUnknown: true})
		}
	}
	return r.addSignerRevocations(ctx, loss, shared)
}

// addSignerRevocations adds the revocations that the signer has read from an entry on, and that the database lacks.
func (r *session) addSignerRevocations(ctx context.Context, loss *audit.Loss, from uint64) error {
	issuers, err := r.db.CA().Issuers(ctx)
	if err != nil {
		return err
	}

	var found []audit.LostSerial
	for _, issuer := range issuers {
		revoked, _, err := follower.Revoked(r.cfg.Signer().Folder, issuer.SPKI)
		if err != nil {
			return err
		}

		for _, serial := range slices.Sorted(maps.Keys(revoked)) {
			v := revoked[serial]
			if v.Entry < max(from, 1) {
				continue
			}

			// A lost entry may have made a hold permanent, or have changed the reason.
			row, err := r.db.CA().RevocationRow(ctx, issuer.SPKI, v.Serial)
			if err == nil && (row.Reason == v.Reason || v.Reason == ca.CertificateHold.String()) {
				continue
			}

			lost := audit.LostSerial{Issuer: issuer.SPKI, Serial: v.Serial, Shard: v.Shard, Reason: v.Reason, At: time.Unix(v.At, 0).UTC()}
			copy(lost.Blocked[:], v.Blocked)
			found = append(found, lost)
		}
	}

	// The first mention of a serial gives its reason.
	loss.Serials = append(found, loss.Serials...)
	return nil
}

// newestOfSigner returns the newest certificates in a signer's journals, and the newest checkpoints by size.
func newestOfSigner(folder protocol.SignerFolder) (certificates []journal.Use, checkpoints []protocol.LastCheckpoint, err error) {
	paths, err := journal.InFolder(folder.Journals())
	if err != nil {
		return nil, nil, err
	}

	visitor := journal.Visitor{
		Use: func(_ uint64, u journal.Use) {
			if u.Kind == keyuse.KindCertificate.String() {
				certificates = append(certificates, u)
			}
		},
		Checkpoint: func(size uint64, body [32]byte) {
			checkpoints = append(checkpoints, protocol.LastCheckpoint{Size: size, Body: body})
		},
	}
	for _, path := range slices.Sorted(maps.Values(paths)) {
		end, err := journal.Position(path)
		if err == nil {
			_, err = journal.Scan(path, end-min(end, signerRecords), visitor)
		}
		if err != nil {
			return nil, nil, err
		}
	}

	sort.SliceStable(checkpoints, func(i, j int) bool { return checkpoints[i].Size < checkpoints[j].Size })
	return certificates, checkpoints, nil
}

// recordsSerial reports whether the database has the intent of a certificate, or its revocation.
func (r *session) recordsSerial(ctx context.Context, u journal.Use, serial []byte) (found bool) {
	// An entry that cannot be read counts as absent, and a certificate that the database has is not revoked for that.
	_ = r.db.Leaves(ctx, u.Intent, u.Intent+1, func(_ uint64, b []byte) error {
		leaf, err := audit.DecodeLeaf(b)
		recorded, _ := leaf.Get(audit.TagSerial)
		found = leaf.Kind == audit.KindIntent && slices.Equal(recorded, serial)
		return err
	})
	if found {
		return true
	}

	_, err := r.db.CA().RevocationRow(ctx, u.SPKI, serial)
	return err == nil
}
