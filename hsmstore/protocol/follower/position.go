package follower

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"math/bits"
	"os"
	"path/filepath"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin/quorum"
	"chancery/audit/base"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/hsmstore/protocol/statelog"
	"chancery/internal/safefile"
)

// Position is how far a signer has read the audit log and its workers' journals.
type Position struct {
	Round      uint64    `json:"round"` // how often it has been written
	Tree       base.Tree `json:"tree"`
	Checkpoint tlog.Tree `json:"checkpoint"` // the newest tree that the workers may sign

	// Known is the size up to which the signer got the decisions at its start. It is 0 from the first checkpoint on.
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
	text, err := os.ReadFile(path(folder, "position"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNotStarted
	}

	p := &Position{}
	if err == nil {
		err = json.Unmarshal(text, p)
	}
	if err != nil {
		return nil, fmt.Errorf("reading the signer's position in the audit log: %w", err)
	}
	return p, nil
}

func (p *Position) save(folder protocol.SignerFolder) error {
	p.Round++
	text, err := json.Marshal(p)
	if err == nil {
		err = safefile.Write(path(folder, "position"), text, protocol.SharedMode)
	}
	if err != nil {
		return fmt.Errorf("writing the signer's position in the audit log: %w", err)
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
	// ByOperator leaves a signer that has started where it is, unless the entries that it needs next are archived.
	ByOperator
	// ByRecovery starts again, and gives up the uses that are waiting. The recovery has revoked their certificates.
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
	p.Known = s.Size

	if isNew || by == ByRecovery {
		if p.Journals, err = journalEnds(folder); err != nil {
			return err
		}
		p.Waiting = 0
	}

	if isNew || by == ByRecovery || p.Tree.Size < s.Archived {
		p.Tree = s.Tree
		p.Checkpoint = tlog.Tree{}
		p.Intents = map[uint64]*intent{}
		if err := spentapprovals.Of(folder).ForgetFrom(s.Tree.Size); err != nil {
			return err
		}
	}

	if err := replaceRevocations(folder, s.Roots, s.Revocations); err != nil {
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
