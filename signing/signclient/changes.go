package signclient

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chancery/formats/openpgp"
	"chancery/internal/safefile/userfile"
)

// The files of a Debian upload list each other's checksums, which a signature changes: the .buildinfo lists the checksums of the .dsc, and
// the .changes lists the checksums of both. So they are signed in this order, and each is brought up to date first, as debsign does.

func hasExtension(path string, extensions ...string) bool {
	return slices.Contains(extensions, strings.ToLower(filepath.Ext(path)))
}

// stageOf returns how many stages come before the stage of a file.
func stageOf(path string) int {
	return 1 + slices.Index([]string{".buildinfo", ".changes"}, strings.ToLower(filepath.Ext(path)))
}

// stageCount is how many stages a run can have.
const stageCount = 3

// stagesOf groups the files so that each stage depends only on earlier stages. Detached signatures change no file.
func (s *session) stagesOf(files []*outcome) (stages [stageCount][]*outcome) {
	for _, f := range files {
		n := 0
		switch {
		case f.follows:
			n = 1
		case !s.options.detached:
			n = stageOf(f.path)
		}
		stages[n] = append(stages[n], f)
	}
	return stages
}

// isListedBy reports whether one file of an upload may list the checksum of another that this run changes.
func isListedBy(listed, by string, extensions ...string) bool {
	beside := filepath.Dir(listed) == filepath.Dir(by)
	return beside && stageOf(listed) < stageOf(by) && hasExtension(listed, extensions...)
}

// keepUploadsWhole leaves the binary packages of Debian uploads unchanged, since an archive wants them as they were built. It
// refuses an upload that cannot be signed, before any of its files is changed.
func (s *session) keepUploadsWhole(jobs []job) (kept []job, err error) {
	w := s.options
	lists := slices.DeleteFunc(slices.Clone(jobs), func(j job) bool { return stageOf(j.path) == 0 })
	if w.detached || len(lists) == 0 {
		return jobs, nil
	}

	for _, j := range jobs {
		isListed := func(extensions ...string) bool {
			return slices.ContainsFunc(lists, func(by job) bool { return isListedBy(j.path, by.path, extensions...) })
		}

		switch {
		case isListed(".deb", ".udeb", ".ddeb") && w.out == "":
			kept = append(kept, job{path: j.path, detached: true})
		case isListed(".deb", ".udeb", ".ddeb"):
			s.warn("%s stays unsigned: its upload lists its checksum", j.path)
		case isListed(".dsc", ".buildinfo") && w.out != "":
			return nil, usage("an upload lists the checksum of %s; copy the upload, and sign the copy without --out", j.path)
		default:
			kept = append(kept, j)
		}
	}
	return kept, nil
}

// refreshChanges corrects the checksums in the files of a stage, where this run has signed what they list.
func (s *session) refreshChanges(stage, all []*outcome) error {
	if s.options.detached || s.options.dry {
		return nil
	}

	for _, f := range stage {
		isListed := func(other *outcome) bool { return isListedBy(other.path, f.path, ".dsc", ".buildinfo") }
		if stageOf(f.path) == 0 || !slices.ContainsFunc(all, isListed) {
			continue
		}

		if err := refreshChecksums(f.path); err != nil {
			return fmt.Errorf("%s: %w", f.path, err)
		}
	}
	return nil
}

func refreshChecksums(path string) error {
	refreshed, err := openpgp.RefreshChanges(path)
	if err != nil {
		return err
	}

	before, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if bytes.Equal(before, refreshed) {
		return nil
	}

	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	return userfile.Output{Path: path, Original: info}.Write(refreshed)
}
