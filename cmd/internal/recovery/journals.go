package recovery

import (
	"bytes"
	"crypto/sha256"
	"io"
	"os"
	"path/filepath"
	"time"

	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/recovery/inputs"
	"chancery/ops/backup/sets"
)

// chosenJournals are the journals that a recovery reads.
type chosenJournals struct {
	local  bool             // this node still has its own
	own    *inputs.Journals // a backup of them, to be put in their place; nil: none
	others []inputs.Journals

	notes    []string  // for the officers
	followed bool      // a backup that was kept current is among them
	updated  time.Time // when the most current one got its last update
}

// chooseJournals sorts what was found.
func (s *Site) chooseJournals(db *candidateDatabase) (j chosenJournals) {
	intents := s.cfg.Ledger.Journal
	j.local = s.scope == nodeAndBackups && (hasContent(intents) || hasContent(intents+audit.DecisionsSuffix))

	for _, found := range s.inputs.Journals {
		ofBackup := found.Label != nil
		ofThisNode := ofBackup && (found.Label.Node == s.cfg.NodeID || s.scope == backupsOnly)
		if ofBackup && found.Label.Recoveries < len(db.recoveries) {
			j.notes = append(j.notes, "WARNING: "+found.From+" is from before the last recovery, and is not used. If that recovery "+
				"lacked it, repeat the revocations that a rehearsal of it lists")
			continue
		}
		if ofBackup && !j.followed {
			j.followed = true
			j.updated = found.Updated
		}

		switch {
		case ofThisNode && !j.local && j.own == nil:
			j.own = &found
		case j.local && journalsBeginWith(intents, found.Intents):
			// It adds nothing, and lacks the marks of any recovery since.
		default:
			j.others = append(j.others, found)
		}
	}
	return j
}

func hasContent(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Size() > 0
}

func journalsBeginWith(intents, copied string) bool {
	return beginsWith(intents, copied) && beginsWith(intents+audit.DecisionsSuffix, copied+audit.DecisionsSuffix)
}

// beginsWith reports whether one file is the beginning of another. A file that cannot be read is not.
func beginsWith(whole, beginning string) bool {
	info, err := os.Stat(beginning)
	if err != nil {
		return false
	}

	a, errA := hashOfFirst(whole, info.Size())
	b, errB := hashOfFirst(beginning, info.Size())
	return errA == nil && errB == nil && bytes.Equal(a, b)
}

func hashOfFirst(path string, size int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	hash := sha256.New()
	_, err = io.CopyN(hash, f, size)
	return hash.Sum(nil), err
}

// staged returns a configuration with which a recovery can be tried before anything is put in place.
func (s *Site) staged(cfg *config.Config, db *candidateDatabase, j chosenJournals) (*config.Config, error) {
	staged := db.in(cfg)
	if j.local {
		return staged, nil
	}
	if j.own == nil {
		return staged, s.withoutJournals(staged)
	}

	staged.Ledger.Journal = j.own.Intents
	if anchor, _, _ := cfg.Anchors(); s.scope == backupsOnly || !hasContent(anchor) {
		staged.Ledger.Anchors = []string{"file:" + j.own.Anchor}
	}
	return staged, nil
}

// withoutJournals gives a configuration an empty folder for its journals.
func (s *Site) withoutJournals(cfg *config.Config) error {
	empty, err := s.inputs.NewFolder()
	cfg.Ledger.Journal = filepath.Join(empty, filepath.Base(sets.Intents))
	return err
}
