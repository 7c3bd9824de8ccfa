package inputs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"chancery/audit"
	"chancery/internal/certfile"
	"chancery/internal/exit"
	"chancery/ops/backup"
	"chancery/ops/backup/sets"
)

// kind is what a file is, determined from its beginning.
type kind int

const (
	unknown kind = iota
	sqliteFile
	postgresDump
	intentJournal
	sshList
	recoveryKey
)

// journalLine begins an intent journal; see [audit.Journal].
var journalLine = regexp.MustCompile(`^\d+ (\d+|-|archived|recovering) ([0-9a-f]{64}|-) \S+ \S+\n`)

// kindOf knows the magic bytes of sqlite.org/fileformat.html, of pg_dump's custom format, and of OpenSSH's PROTOCOL.krl.
func kindOf(head []byte) kind {
	switch {
	case bytes.HasPrefix(head, []byte("SQLite format 3\x00")):
		return sqliteFile
	case bytes.HasPrefix(head, []byte("PGDMP")), bytes.Contains(head, []byte("PostgreSQL database dump")):
		return postgresDump
	case bytes.HasPrefix(head, []byte("SSHKRL\n\x00")):
		return sshList
	case journalLine.Match(head):
		return intentJournal
	case bytes.Contains(head, []byte("AGE-SECRET-KEY-")):
		return recoveryKey
	}
	return unknown
}

// recognize takes what the operator has named. It returns the sets there, and keeps everything else.
func (r *Set) recognize(ctx context.Context, path string) ([]candidate, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, exit.With(exit.Usage, err)
	}
	if info.IsDir() {
		return r.recognizeFolder(ctx, path)
	}

	// Somebody who names a part or the label means the set.
	if folder := filepath.Dir(absolute(path)); sets.IsName(filepath.Base(folder)) {
		return r.recognizeFolder(ctx, folder)
	}
	return nil, r.recognizeFile(path)
}

func absolute(path string) string {
	abs, _ := filepath.Abs(path) // it fails only without a working directory, and then no relative path exists
	return cmp.Or(abs, path)
}

func (r *Set) recognizeFolder(ctx context.Context, dir string) ([]candidate, error) {
	dir = absolute(dir)

	// A single set may have been copied under another name.
	one, err := sets.Read(ctx, sets.InFolder(filepath.Dir(dir)), filepath.Base(dir))
	switch {
	case err == nil && sets.IsName(one.Name) && !r.search.OnlyNamed:
		return r.findInFolder(ctx, filepath.Dir(dir)) // the newer sets beside it may have revocations
	case err == nil:
		return []candidate{{Set: one, in: filepath.Dir(dir)}}, nil
	case !errors.Is(err, os.ErrNotExist):
		return nil, exit.Errorf(exit.Verify, "backup %s: %w", dir, err)
	case sets.IsName(filepath.Base(dir)):
		return nil, exit.Errorf(exit.Verify, "backup %s is incomplete: it has no set.json. Name the folder above it", dir)
	}

	if r.hasSearched(dir) {
		return nil, nil
	}
	found, err := r.findInFolder(ctx, dir)
	if err != nil {
		return nil, err
	}

	before := len(r.Manifests) + len(r.Journals)
	if err := r.AddManifestsIn(dir); err != nil {
		return nil, err
	}
	if err := r.addJournals(filepath.Join(dir, filepath.Base(sets.Intents))); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}

	if len(found) == 0 && len(r.Manifests)+len(r.Journals) == before {
		return nil, exit.Errorf(exit.Usage, "%s holds no complete backup, no manifest and no journals; is it mounted?", dir)
	}
	return found, nil
}

// findInFolder returns the sets in a folder, unless it has returned them before.
func (r *Set) findInFolder(ctx context.Context, dir string) ([]candidate, error) {
	if r.hasSearched(dir) {
		return nil, nil
	}
	info, err := os.Stat(dir)
	if err != nil {
		return nil, err
	}

	r.searched = append(r.searched, info)
	return r.find(ctx, sets.InFolder(dir), dir)
}

// headSize is enough of a file to recognize it.
const headSize = 1024

// maxList bounds a CRL or a host's list, as the server's API does.
const maxList = 256 << 20

func (r *Set) recognizeFile(path string) error {
	if strings.HasSuffix(path, backup.ManifestSuffix) {
		return r.addManifest(path)
	}
	if manifest, isProof := strings.CutSuffix(path, backup.ProofSuffix); isProof {
		return r.addManifest(manifest + backup.ManifestSuffix)
	}
	if intents, isDecisions := strings.CutSuffix(path, audit.DecisionsSuffix); isDecisions {
		return r.addJournals(intents)
	}

	head, err := readUpTo(path, headSize)
	if err != nil {
		return err
	}

	switch kindOf(head) {
	case sqliteFile:
		// Without its write-ahead log, a database lacks its newest commits.
		copied, err := r.copyFiles(path, sets.Database, map[string]string{path + "-wal": sets.Database + "-wal"})
		r.Copies = append(r.Copies, Copy{Path: copied, From: path})
		return err
	case postgresDump:
		return exit.Errorf(exit.Usage, "%s is a dump of PostgreSQL. Load it into the configured database, which must be empty, "+
			"with pg_restore or psql, and run this again without it", path)
	case intentJournal:
		return r.addJournals(path)
	case recoveryKey:
		return exit.Errorf(exit.Usage, "%s is a recovery key; give it as --key %[1]s", path)
	case sshList:
		list, err := readUpTo(path, maxList)
		r.KRLs = append(r.KRLs, List{From: path, Bytes: list})
		return err
	}
	return r.addCRLs(path)
}

func readUpTo(path string, limit int64) ([]byte, error) {
	f, err := openRegular(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, limit))
}

func (r *Set) addCRLs(path string) error {
	text, err := readUpTo(path, maxList)
	if err != nil {
		return err
	}

	before := len(r.CRLs)
	objects, _ := certfile.Objects(text) // the refusal below says more than its error
	for _, one := range objects {
		if _, err := certfile.ParseCRL(one.Bytes); err == nil {
			r.CRLs = append(r.CRLs, List{From: path, Bytes: one.Bytes})
		}
	}

	if len(r.CRLs) == before {
		return exit.Errorf(exit.Usage, "%s is not a backup, a SQLite database, a journal, a manifest, a CRL or an SSH host's list of "+
			"revoked keys. If it is packed, unpack it first", path)
	}
	return nil
}

// addJournals takes an intent journal with the decision journal, the database secret and the anchor beside it.
func (r *Set) addJournals(intents string) error {
	if _, err := os.Stat(intents); err != nil {
		return err
	}

	anchor := filepath.Base(sets.Anchor)
	copied, err := r.copyFiles(intents, filepath.Base(sets.Intents), map[string]string{
		intents + audit.DecisionsSuffix:              filepath.Base(sets.Decisions),
		intents + filepath.Ext(sets.DatabaseSecret):  filepath.Base(sets.DatabaseSecret),
		filepath.Join(filepath.Dir(intents), anchor): anchor,
	})
	r.Journals = append(r.Journals, Journals{Intents: copied, Anchor: filepath.Join(filepath.Dir(copied), anchor), From: intents})
	return err
}

func (r *Set) addManifest(path string) error {
	proof := backup.ProofOf(path)
	copied, err := r.copyFiles(path, filepath.Base(path), map[string]string{proof: filepath.Base(proof)})
	r.Manifests = append(r.Manifests, Copy{Path: copied, From: path})
	return err
}

// AddManifestsIn takes the newest manifest of each backup HSM.
func (r *Set) AddManifestsIn(dir string) error {
	newest, err := backup.NewestOfEach(dir)
	if err != nil {
		return err
	}
	for _, path := range newest {
		if err := r.addManifest(path); err != nil {
			return err
		}
	}
	return nil
}
