package folder

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"chancery/audit"
)

// The files of an export that several functions name.
const (
	infoFile     = "chancery/export.json"
	OpeningsFile = "chancery/openings.bin"
)

// Info is chancery/export.json.
type Info struct {
	Version  audit.Format `json:"version"`
	Whole    bool         `json:"whole,omitempty"` // nothing is left to the archive
	Origin   string       `json:"origin"`
	Ledger   string       `json:"ledger"`
	Size     uint64       `json:"size"`
	Made     string       `json:"made"`
	Complete bool         `json:"complete"` // false while files are being written
	LeftOut  []string     `json:"left_out"` // what is newer than the checkpoint
}

// WriteInfo writes export.json durably.
func (x Tree) WriteInfo(state Info) error {
	if err := x.JSON(infoFile, state); err != nil {
		return err
	}
	return x.Sync()
}

// Complete ends an export. All of it is on disk before it is called complete.
func (x Tree) Complete(state Info) error {
	if err := x.Sync(); err != nil {
		return err
	}

	state.Complete = true
	if err := x.WriteInfo(state); err != nil {
		return err
	}

	x.dropPartial(state.Size)
	return nil
}

// Check refuses a folder that holds something else, or more entries: it may be the only evidence of them. continues
// reports whether the next export continues a signed checkpoint.
func Check(dir string, next Info, continues func(note string) (bool, error)) error {
	b, err := os.ReadFile(filepath.Join(dir, "chancery", "export.json"))
	if errors.Is(err, os.ErrNotExist) {
		entries, err := os.ReadDir(dir)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if len(entries) > 0 {
			return errors.New("the folder is not empty and holds no export; name another")
		}
		return nil
	}

	var was Info
	switch {
	case err != nil:
		return err
	case json.Unmarshal(b, &was) != nil:
		return errors.New("its chancery/export.json cannot be read; name another folder")
	case was.Version > audit.NewestFormat:
		return fmt.Errorf("the folder holds an export of version %d, which is newer than this program; name another", was.Version)
	case was.Ledger != next.Ledger:
		return fmt.Errorf("the folder holds an export of another audit log, %s; name another", audit.Text(was.Ledger, 64))
	case was.Size > next.Size:
		return fmt.Errorf("%w: the folder holds %d entries, the audit log's newest checkpoint %d: it was rolled back",
			audit.ErrTampered, was.Size, next.Size)
	}

	note, err := os.ReadFile(filepath.Join(dir, "checkpoint"))
	if errors.Is(err, os.ErrNotExist) { // the first export was interrupted
		return nil
	}
	if err != nil {
		return err
	}

	same, err := continues(string(note))
	if err != nil {
		return fmt.Errorf("comparing with the existing export: %w", err)
	}
	if !same {
		return fmt.Errorf(
			"%w: the folder holds an export of other entries under the same audit log ID: keep it, find out which one is right, "+
				"and name another folder", audit.ErrTampered)
	}

	return nil
}
