package local

import (
	"bytes"
	"crypto/sha256"
	"io"
	"os"
	"path/filepath"
	"time"

	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/remains"
	"chancery/cmd/internal/server"
	"chancery/internal/safefile"
	"chancery/ops/backup/sets"
)

// leftJournals are the journals that a recovery reads.
type leftJournals struct {
	local  bool              // this node still has its own
	own    *remains.Journals // a backup of them, to be put in their place; nil: none
	others []remains.Journals

	notes    []string // for the officers
	followed bool     // a backup that was kept current is among them
}

// chooseJournals sorts what was found.
func (d *disaster) chooseJournals(db *leftDatabase) (j leftJournals) {
	intents := d.cfg.Ledger.Journal
	j.local = !d.rehearse && (hasContent(intents) || hasContent(intents+audit.DecisionsSuffix))

	for _, found := range d.left.Journals {
		ofBackup := found.Label != nil
		ofThisNode := ofBackup && (found.Label.Node == d.cfg.NodeID || d.rehearse)
		if ofBackup && found.Label.Recoveries < len(db.recoveries) {
			j.notes = append(j.notes, "WARNING: "+found.From+" is from before the last recovery, and is not used. If that recovery "+
				"lacked it, repeat the withdrawals of access that a rehearsal of it lists")
			continue
		}
		if ofBackup && !j.followed {
			j.followed = true
			updated := found.Updated.Format(time.RFC3339)
			j.notes = append(j.notes, "any decision that no journal has; the backup's last update is from "+updated)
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

// beginsWith reports whether one file is the beginning of another. One that cannot be read is not.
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

// staged returns settings with which a recovery can be tried before anything is put in place.
func (d *disaster) staged(cfg *config.Config, db *leftDatabase, j leftJournals) (*config.Config, error) {
	staged := db.in(cfg)
	if j.local {
		return staged, nil
	}
	if j.own == nil {
		return staged, d.withoutJournals(staged)
	}

	staged.Ledger.Journal = j.own.Intents
	if anchor, _, _ := cfg.Anchors(); d.rehearse || !hasContent(anchor) {
		staged.Ledger.Anchors = []string{"file:" + j.own.Anchor}
	}
	return staged, nil
}

// withoutJournals gives settings an empty folder for their journals.
func (d *disaster) withoutJournals(cfg *config.Config) error {
	empty, err := d.left.NewFolder()
	cfg.Ledger.Journal = filepath.Join(empty, filepath.Base(sets.Intents))
	return err
}

// installJournals puts back the files of a backup's journals that this node has lost. The intent journal is last, because its presence
// stands for all.
func (d *disaster) installJournals(j leftJournals) (done []string, err error) {
	if j.own == nil {
		return nil, d.installSignerFiles()
	}

	if err := d.installWorkerFiles(filepath.Dir(j.own.Intents)); err != nil {
		return nil, err
	}
	anchor, _, err := d.cfg.Anchors()
	if err != nil {
		return nil, err
	}

	type move struct{ from, to string }
	intents := d.cfg.Ledger.Journal
	moves := []move{
		{j.own.Anchor, anchor},
		{j.own.Intents + audit.DecisionsSuffix, intents + audit.DecisionsSuffix},
		{j.own.Intents, intents},
	}

	for _, m := range moves {
		if err := installFile(m.from, m.to); err != nil {
			return nil, err
		}
	}
	return []string{"The journals are those of " + j.own.From + "."}, nil
}

// installWorkerFiles puts back the workers' journals and the tokens' accounts from a folder of a backup.
func (d *disaster) installWorkerFiles(from string) error {
	if d.cfg.Signer() != nil {
		_, err := copyTokenFiles(d.cfg, from)
		return err
	}

	files, err := filepath.Glob(filepath.Join(from, "hsm-*"))
	if err != nil {
		return err
	}
	for _, file := range files {
		if err := installFile(file, filepath.Join(d.cfg.WorkerFolder(), filepath.Base(file))); err != nil {
			return err
		}
	}

	return nil
}

// installSignerFiles is for a node that has lost the signer's folder, and still has the journals of the server.
func (d *disaster) installSignerFiles() error {
	served, err := server.ServedLedger(d.cfg)
	if err != nil {
		return err
	}
	if d.cfg.Signer() == nil || served != "" {
		return nil
	}

	for _, found := range d.left.Journals {
		if found.Label != nil && found.Label.Node == d.cfg.NodeID {
			return d.installWorkerFiles(filepath.Dir(found.Intents))
		}
	}
	return nil
}

// installFile copies a file, unless it is empty, has no place, or would replace one that is not empty.
func installFile(from, to string) error {
	if to == "" || !hasContent(from) || hasContent(to) {
		return nil
	}

	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()

	return safefile.Stream(to, 0o600, func(w io.Writer) error {
		_, err := io.Copy(w, in)
		return err
	})
}
