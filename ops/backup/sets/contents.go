package sets

import (
	"archive/zip"
	"bytes"
	"compress/flate"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"filippo.io/age"

	"chancery/audit"
	"chancery/audit/archive"
)

// The files and folders in a set.
const (
	Database       = "chancery.db"
	Journals       = "journal"
	Intents        = Journals + "/intents"
	Decisions      = Intents + audit.DecisionsSuffix
	DatabaseSecret = Intents + ".secret"
	Anchor         = Journals + "/checkpoints"
	Manifests      = "manifests"
	Settings       = "settings"
)

// Source is where a server has what goes into its sets.
type Source struct {
	Ledger string // ID, hex
	Node   string

	Intents, Anchor string // paths; there may be no anchor
	Secret          []byte // of the database; nil: there is none
	// StateLogs returns the paths of the tokens' state logs, whose names match [stateLogNames]. It may be nil.
	StateLogs func() []string
	// Settings are the paths of the configuration files. No update has them, so a change needs a new set.
	Settings []string
	// Files returns the other files of a set: their paths, by their names in it. Files that do not exist are left out.
	Files func(ctx context.Context) map[string]string

	// CopyDatabase writes a snapshot into a new file below WorkDir.
	CopyDatabase func(ctx context.Context, file string) error
	WorkDir      string
	Redo         RedoLog

	Archive Place // nil: there is none
	// NewestSegment returns the archive's newest segment that the database knows. Errors: [audit.ErrNotFound].
	NewestSegment func(ctx context.Context) (archive.Segment, error)

	// Checkpoint returns the audit log's newest signed checkpoint.
	Checkpoint func(ctx context.Context) (string, error)
	// Damage returns what is known to be wrong with the database, or nil.
	Damage func() error

	// Protected returns since when the database has had its present secret. It may be nil.
	Protected func() time.Time

	// Disasters returns the disasters that the audit log has gone through.
	Disasters func(ctx context.Context) (Disasters, error)
}

// settingsSum changes with the configuration files. A file that cannot be read counts as empty.
func (s Source) settingsSum() (sum uint32) {
	for _, file := range s.Settings {
		text, _ := os.ReadFile(file)
		sum = crc32.Update(sum, crc32.IEEETable, text)
	}
	return sum
}

// Disasters are the events after which the earlier sets no longer lead to the present.
type Disasters struct {
	Recoveries int    `json:"recoveries"`
	Replaced   uint64 `json:"replaced"` // see [audit.Ledger.Replaced]
}

// followed is a file that updates keep current.
type followed struct{ name, path string }

// followed lists the files in the order in which they are read. So the decision journal has every decision that the copy of the intent
// journal names, and the signers' state logs know every set of shares among the decisions. An HSM accepts no other.
func (s Source) followed() []followed {
	files := []followed{{Anchor, s.Anchor}, {Intents, s.Intents}, {Decisions, s.Intents + audit.DecisionsSuffix}}
	if s.StateLogs == nil {
		return files
	}

	for _, stateLog := range s.StateLogs() {
		files = append(files, followed{path.Join(Journals, filepath.Base(stateLog)), stateLog})
	}
	return files
}

// stateLogNames is the pattern for the names that the tokens' state logs have in a set.
const stateLogNames = Journals + "/hsm-*.journal.mandates"

// innerLabel is the label inside a set.
type innerLabel struct {
	Label
	Secret string `json:"secret"` // which each update repeats
}

// pack writes the encrypted set, and returns how much of each followed file it has.
func (s Source) pack(ctx context.Context, to io.Writer, label innerLabel, keys []age.Recipient) (map[string]position, error) {
	encrypted, err := encrypt(to, keys)
	if err != nil {
		return nil, fmt.Errorf("encrypting to the recovery keys: %w", err)
	}

	// Most of a database is signatures and hashes, on which a higher level would only spend the server's time.
	z := packer{zip.NewWriter(encrypted), label.Made}
	z.RegisterCompressor(zip.Deflate, func(w io.Writer) (io.WriteCloser, error) { return flate.NewWriter(w, flate.BestSpeed) })

	text, err := json.Marshal(label)
	if err != nil {
		return nil, err
	}
	if err := z.add(labelFile, bytes.NewReader(text)); err != nil {
		return nil, err
	}

	if s.Secret != nil {
		if err := z.add(DatabaseSecret, bytes.NewReader(s.Secret)); err != nil {
			return nil, err
		}
	}

	// The manifests come before the database, so that it has their entries, and the journals after it.
	files := s.Files(ctx)
	for _, file := range s.Settings {
		files[path.Join(Settings, filepath.Base(file))] = file
	}
	for name, file := range files {
		if err := z.addFile(name, file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	if err := s.packDatabase(ctx, z); err != nil {
		return nil, err
	}
	positions, err := s.packJournals(z)
	if err != nil {
		return nil, err
	}

	if err := z.Close(); err != nil {
		return nil, err
	}
	return positions, encrypted.Close()
}

// workFolders matches the folders that hold a copy of the database while a set is written.
const workFolders = "chancery-backup-*.tmp"

// workFolder has a fixed name, so that what a crash has left can be removed.
func (s Source) workFolder() string {
	return filepath.Join(s.WorkDir, strings.Replace(workFolders, "*", fmt.Sprintf("%.8s-%s", s.Ledger, path.Base(s.Node)), 1))
}

// RemoveCopies deletes the copies of the database that crashes have left in a work folder which no server uses any more.
func RemoveCopies(workDir string) error {
	left, err := fs.Glob(os.DirFS(workDir), workFolders)
	for _, folder := range left {
		err = errors.Join(err, os.RemoveAll(filepath.Join(workDir, folder)))
	}
	return err
}

func (s Source) packDatabase(ctx context.Context, z packer) error {
	work := s.workFolder()
	if err := os.RemoveAll(work); err != nil {
		return err
	}
	if err := os.Mkdir(work, 0o700); err != nil {
		return fmt.Errorf("making room for a copy of the database: %w", err)
	}
	defer os.RemoveAll(work)

	file := filepath.Join(work, Database)
	if err := s.CopyDatabase(ctx, file); err != nil {
		return fmt.Errorf("copying the database: %w", err)
	}
	return z.addFile(Database, file)
}

func (s Source) packJournals(z packer) (map[string]position, error) {
	positions := map[string]position{}
	for _, f := range s.followed() {
		journal, err := openJournal(f.path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		defer journal.Close()

		if err := z.add(f.name, io.NewSectionReader(journal, 0, journal.size)); err != nil {
			return nil, err
		}
		if positions[f.name], err = journal.positionAt(journal.size); err != nil {
			return nil, err
		}
	}
	return positions, nil
}

// packer adds files to a ZIP file.
type packer struct {
	*zip.Writer
	made time.Time
}

func (z packer) add(name string, content io.Reader) error {
	header := &zip.FileHeader{Name: name, Method: zip.Deflate, Modified: z.made}
	header.SetMode(0o600)
	w, err := z.CreateHeader(header)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, content)
	return err
}

func (z packer) addFile(name, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return z.add(name, f)
}
