package follower

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin/quorum"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/logentry"
	"chancery/hsmstore/protocol/statelog"
)

// round is one step of a signer through the audit log.
type round struct {
	*Position
	folder protocol.SignerFolder
	shown  protocol.Entries
	now    time.Time
	before uint64 // the size of the tree before this round

	revoked []protocol.Revocation
	missing []journal.Use
}

// Follow reads the next entries, and compares the workers' journals with them. It does nothing, and returns false, if there has been
// another round since the entries were chosen. An error that wraps [quorum.ErrNotGranted] is a refusal; the entries before it were read.
func Follow(folder protocol.SignerFolder, shown protocol.Entries, now time.Time) (read bool, err error) {
	unlock, err := folder.Lock(statelog.LockName)
	if err != nil {
		return false, err
	}
	defer unlock()

	p, err := Read(folder)
	if err != nil {
		return false, err
	}
	if shown.Round != p.Round {
		return false, nil
	}

	leaves := protocol.SplitItems(shown.Leaves)
	if err := p.commitTo(folder, leaves); err != nil {
		return false, err
	}

	r := &round{Position: p, folder: folder, shown: shown, now: now, before: p.Tree.Size}
	stopped := r.readEntries(leaves)
	if stopped == nil {
		stopped = r.acceptCheckpoint()
	}

	// The position is saved after a refusal too. Otherwise the effects of some entries would stay, and others could take their place.
	r.shown.Complete = shown.Complete && stopped == nil
	if r.shown.Complete {
		r.Known = 0
	}
	return true, errors.Join(r.finish(), stopped)
}

// commitment names the entries of a round before they take effect.
type commitment struct {
	Round   uint64       `json:"round"`
	Entries int          `json:"entries"`
	Hash    journal.Hash `json:"hash"`
}

// commitTo records the entries that this round is about to read. If an earlier attempt at the round has failed halfway, they must begin
// with the entries of that attempt, because some of those have taken effect.
func (p *Position) commitTo(folder protocol.SignerFolder, leaves [][]byte) error {
	var earlier commitment
	if err := readJSON(path(folder, "round"), &earlier); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	if earlier.Round == p.Round {
		if len(leaves) < earlier.Entries {
			return fmt.Errorf("%w: it must be shown %d entries again", protocol.ErrSigner, earlier.Entries)
		}
		if sha256.Sum256(protocol.JoinItems(leaves[:earlier.Entries])) != earlier.Hash {
			return refuse("the server has shown other entries from %d on before", p.Tree.Size)
		}
	}

	if len(leaves) == 0 {
		return nil
	}
	return writeJSON(path(folder, "round"), commitment{p.Round, len(leaves), sha256.Sum256(protocol.JoinItems(leaves))})
}

func (r *round) readEntries(leaves [][]byte) error {
	for _, leaf := range leaves {
		index := r.Tree.Size
		err := r.readEntry(index, leaf)

		// The signer has the decisions below Known already, and may have started in the middle of a request.
		isKnown := index < r.Known && errors.Is(err, quorum.ErrNotGranted)
		if err != nil && !isKnown {
			return fmt.Errorf("entry %d of the audit log: %w", index, err)
		}
		r.Tree.Add(tlog.RecordHash(leaf))
	}
	return nil
}

func (r *round) readEntry(index uint64, leaf []byte) error {
	e, err := logentry.Read(leaf)
	if err != nil {
		return refuse("%v", err)
	}

	switch e.Kind {
	case logentry.Intent:
		r.Intents[index] = intentOf(e)
	case logentry.Done, logentry.Failed, logentry.Orphan:
		return r.close(e)
	case logentry.Event:
		return r.readEvent(index, e)
	}
	return nil
}

func (r *round) readEvent(index uint64, e logentry.Entry) error {
	switch e.Op {
	case logentry.OpGrant:
		return r.grant(index, e)
	case logentry.OpUserList:
		return r.changeUsers(index, e)
	case logentry.OpGrantResult, logentry.OpProposalEnd:
		return r.endRequest(index, e)
	case logentry.OpHSMState:
		return r.retire(e)
	case logentry.OpRevoke, logentry.OpRelease:
		r.revoked = append(r.revoked, revocationIn(index, e))
	}
	return nil
}

// acceptCheckpoint lets the workers sign a tree whose entries the signer has read.
func (r *round) acceptCheckpoint() error {
	c := r.shown.Checkpoint
	if c == nil {
		return nil
	}

	if tlog.CheckTree(c.Proof, int64(r.Tree.Size), r.Tree.Root(), int64(c.Size), c.Root) != nil {
		return refuse("the audit log has forked, or was rolled back: the server's %d entries do not agree with the %d that the signer "+
			"has read; see chancery recover --help", c.Size, r.Tree.Size)
	}
	r.Checkpoint = tlog.Tree{N: int64(c.Size), Hash: c.Root}
	r.Known = 0
	return nil
}

// finish makes the round durable.
func (r *round) finish() error {
	if err := appendRevocations(r.folder, r.revoked); err != nil {
		return err
	}
	if err := r.compareJournals(); err != nil {
		return err
	}
	if err := raiseMissing(r.folder, r.missing); err != nil {
		return err
	}
	return r.save(r.folder)
}

func refuse(format string, args ...any) error {
	return fmt.Errorf("%w: %s", quorum.ErrNotGranted, fmt.Sprintf(format, args...))
}
