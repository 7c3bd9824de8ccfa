package follower

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"math/bits"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/hsmstore/protocol/statelog"
	"chancery/internal/safefile"
)

// Position is how far a signer has read the audit log and its workers' journals.
type Position struct {
	Round      uint64         `json:"round"` // how often it has been written
	Tree       logformat.Tree `json:"tree"`
	Checkpoint tlog.Tree      `json:"checkpoint"` // the newest tree that the workers may sign

	// Known is the size up to which the signer got the decisions at its start. It is 0 once the server has shown all entries.
	Known uint64 `json:"known,omitzero"`

	Intents   map[uint64]*intent `json:"intents"`  // by index, those under which a worker may still sign
	Journals  map[string]cursor  `json:"journals"` // by HSM
	Confirmed uint64             `json:"confirmed"`
	Waiting   uint64             `json:"waiting"` // uses whose intents are beyond the tree
}

// ErrNotStarted means that a signer does not follow the audit log yet.
var ErrNotStarted = fmt.Errorf("%w: it has not been shown the audit log yet", protocol.ErrSigner)

// path returns the path of one of the package's files. Its name begins like the names of all files that a restore sets aside.
func path(folder protocol.SignerFolder, kind string) string {
	return filepath.Join(folder.Journals(), "hsm-signer."+kind)
}

// Read returns the position of a signer, or [ErrNotStarted].
func Read(folder protocol.SignerFolder) (*Position, error) {
	p := &Position{}
	err := readJSON(path(folder, "position"), p)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNotStarted
	}
	if err != nil {
		return nil, err
	}
	return p, nil
}

func (p *Position) save(folder protocol.SignerFolder) error {
	p.Round++
	return writeJSON(path(folder, "position"), p)
}

func readJSON(path string, into any) error {
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, into)
	}
	if err != nil {
		return fmt.Errorf("reading the signer's file %s: %w", filepath.Base(path), err)
	}
	return nil
}

// writeJSON replaces invalid UTF-8, so that no entry of an intruder's can make it fail.
func writeJSON(path string, value any) error {
	text, err := json.Marshal(value, jsontext.AllowInvalidUTF8(true))
	if err == nil {
		err = safefile.Write(path, text, protocol.SharedMode)
	}
	if err != nil {
		return fmt.Errorf("writing the signer's file %s: %w", filepath.Base(path), err)
	}
	return nil
}

// Authority says who starts a signer.
type Authority int

// The authorities.
const (
	// ByServer is accepted once, by a signer that an earlier release has founded. Its workers still sign no checkpoint that does not
	// continue their last one.
	ByServer Authority = iota
	// ByOperator only adds decisions to a signer that has started.
	ByOperator
	// ByRecovery starts again, and gives up the uses that are waiting for their entries. The recovery has revoked their certificates.
	ByRecovery
)

// Start gives a signer the decisions so far, and the point from which it follows the audit log.
func Start(folder protocol.SignerFolder, s protocol.Start, by Authority) error {
	unlock, err := folder.Lock(statelog.LockName)
	if err != nil {
		return err
	}
	defer unlock()

	p, err := Read(folder)
	isNew := errors.Is(err, ErrNotStarted)
	switch {
	case err != nil && !isNew:
		return err
	case by == ByServer && !isNew:
		return fmt.Errorf("%w: the signer follows the audit log already", quorum.ErrNotGranted)
	case bits.OnesCount64(s.Tree.Size) != len(s.Tree.Range):
		return fmt.Errorf("%w: the tree to start from is malformed", quorum.ErrNotGranted)
	case isNew:
		p = &Position{}
	}

	if err := keepUserList(folder, s.UserListChain); err != nil {
		return err
	}
	if err := statelog.Deliver(folder, s.Delivery, by != ByServer); err != nil {
		return err
	}
	if !isNew && by == ByOperator {
		return nil
	}

	// A use under an entry that the signer has read does not belong to the lost history, so no recovery may excuse it.
	if !isNew {
		last := &round{Position: p, folder: folder, now: time.Now(), before: p.Tree.Size}
		if err := last.finish(); err != nil {
			return err
		}
	}

	ends, err := journalEnds(folder)
	if err != nil {
		return err
	}
	p = &Position{Round: p.Round, Confirmed: p.Confirmed, Tree: s.Tree, Known: s.Size, Journals: ends}

	if err := spentapprovals.Of(folder).ForgetFrom(min(s.Tree.Size, cmp.Or(s.Lost, s.Tree.Size))); err != nil {
		return err
	}
	if err := replaceRevocations(folder, s.Roots, s.Revocations); err != nil {
		return err
	}

	// The files of the stops are created now, while the disk has room. Only an operator's acknowledgement ends an alarm.
	missing := stopMissing.holds(folder)
	if err := errors.Join(stopMissing.set(folder, missing), stopOverdue.set(folder, false), stopRetired.set(folder, false)); err != nil {
		return err
	}
	return p.save(folder)
}

// journalEnds returns cursors that skip all uses so far.
func journalEnds(folder protocol.SignerFolder) (map[string]cursor, error) {
	paths, err := journal.InFolder(folder.Journals())
	if err != nil {
		return nil, err
	}

	ends := map[string]cursor{}
	for hsm, path := range paths {
		end, err := journal.Position(path)
		if err != nil {
			return nil, err
		}
		ends[hsm] = cursor{From: end, To: end}
	}
	return ends, nil
}
