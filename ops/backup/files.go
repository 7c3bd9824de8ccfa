package backup

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery/feature"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/exit"
	"chancery/internal/safefile/userfile"
)

const (
	ManifestSuffix = ".manifest.json"
	ProofSuffix    = ".proof"
)

// Read reads a manifest and the proof beside it. A verification failure has exit code 7.
func Read(features feature.List, path string) (*Manifest, error) {
	base, ok := strings.CutSuffix(path, ManifestSuffix)
	if !ok {
		return nil, exit.Errorf(exit.Usage, "--manifest %s: a manifest's name ends in %s, its proof's in %s",
			path, ManifestSuffix, ProofSuffix)
	}

	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("manifest: %w", err)
	}

	proof, err := os.ReadFile(base + ProofSuffix)
	if err != nil {
		return nil, fmt.Errorf("proof of the manifest: %w; it must be in the same folder", err)
	}
	m, err := Open(features, text, proof)
	if err != nil {
		return nil, exit.Errorf(exit.Verify, "manifest %s: %w", path, err)
	}

	return m, nil
}

// ProofOf returns the path of a manifest's proof.
func ProofOf(manifest string) string {
	return strings.TrimSuffix(manifest, ManifestSuffix) + ProofSuffix
}

// Save writes manifest and proof, so that every existing manifest has its proof beside it.
func Save(dir string, b hsmapi.BackupManifest) (path string, err error) {
	if b.Name != filepath.Base(b.Name) || strings.HasPrefix(b.Name, ".") {
		return "", exit.Errorf(exit.Verify, "the manifest has the name %q", b.Name)
	}

	write := func(path string, content []byte) error {
		return userfile.Output{Path: path, Kind: userfile.Own, Mode: userfile.Private}.Write(content)
	}

	path = filepath.Join(dir, b.Name+ManifestSuffix)
	if err := write(filepath.Join(dir, b.Name+ProofSuffix), b.Proof); err != nil {
		return "", fmt.Errorf("writing the proof of a manifest: %w", err)
	}
	if err := write(path, b.Manifest); err != nil {
		return "", fmt.Errorf("writing a manifest: %w", err)
	}

	return path, nil
}

// List returns a recipient's manifests in a folder, oldest first.
func List(dir, name string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("hsm.backup_dir: %w", err)
	}

	var out []string
	for _, e := range entries { // sorted by name, which holds the time
		if _, ok := madeAt(e.Name(), name); ok {
			out = append(out, filepath.Join(dir, e.Name()))
		}
	}

	return out, nil
}

// manifestName has the recipient as its group; see [Service.Manifest].
var manifestName = regexp.MustCompile(`^(.+)-\d{8}T\d{6}Z-[0-9a-f]+` + regexp.QuoteMeta(ManifestSuffix) + `$`)

// NewestOfEach returns the newest manifest of each recipient in a folder, going by their names.
func NewestOfEach(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}

	newest := map[string]string{}
	for _, e := range entries { // sorted by name, which holds the time
		if match := manifestName.FindStringSubmatch(e.Name()); match != nil {
			newest[match[1]] = filepath.Join(dir, e.Name())
		}
	}
	return slices.Sorted(maps.Values(newest)), nil
}

// madeAt returns the time in the name of a file, if it is a manifest for the recipient.
func madeAt(file, recipient string) (time.Time, bool) {
	rest, ok := strings.CutPrefix(file, recipient+"-")
	text, _, cut := strings.Cut(rest, "-")
	at, err := time.Parse("20060102T150405Z", text)
	return at, ok && cut && err == nil && strings.HasSuffix(rest, ManifestSuffix)
}

// NewestMade returns when a recipient's newest manifest in a folder was made, without reading it; zero: there is none, or the
// folder cannot be read.
func NewestMade(dir, name string, now time.Time) time.Time {
	all, _ := List(dir, name)
	for _, path := range slices.Backward(all) {
		if at, _ := madeAt(filepath.Base(path), name); !at.After(now) {
			return at
		}
	}
	return time.Time{}
}

// newestValid returns a recipient's newest manifest, or none. It passes over damaged ones, and those dated by a wrong clock.
func newestValid(features feature.List, dir, name string, now time.Time) (path string, m *Manifest, err error) {
	all, err := List(dir, name)
	for _, path := range slices.Backward(all) {
		if m, err := Read(features, path); err == nil && !m.Made.After(now) {
			return path, m, nil
		}
	}
	return "", nil, err
}
