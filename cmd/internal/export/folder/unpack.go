package folder

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/internal/exit"
	"chancery/verifier/evidence"
)

// Unpack writes an export that a server has sent into a folder, under the rules of [Check]. An earlier export there is
// compared with the new export on this machine, because it is the server that it may be evidence against.
func Unpack(ctx context.Context, sent fs.FS, dir string) error {
	state, err := readInfo(sent)
	if err != nil {
		return fmt.Errorf("the server's export: %w", err)
	}

	// Nothing in the folder changes before all that could go wrong with the server's files has.
	names, err := checkedNames(sent)
	if err != nil {
		return fmt.Errorf("the server's export: %w", err)
	}

	continues := func(note string) (bool, error) {
		if same, err := sentContinues(sent, state, note); err != nil || !same {
			return false, err
		}
		return true, checkSent(sent, state)
	}
	if err := Check(dir, state, continues); err != nil {
		return err
	}

	x := Tree{Dir: dir}
	unfinished := state
	unfinished.Complete = false
	if err := x.WriteInfo(unfinished); err != nil {
		return err
	}

	// The values of an earlier export may have been erased since.
	if err := os.Remove(x.Path(OpeningsFile)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}

	for _, name := range names {
		err := x.Stream(name, func(w io.Writer) error { return copyFile(w, sent, name) })
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
	}
	return x.Complete(state)
}

// checkSent verifies an export that is to replace an earlier export. A server could otherwise send the true hashes with other entries, or
// with a checkpoint that nobody has signed, and so destroy what was kept.
func checkSent(sent fs.FS, state Info) error {
	if !state.Whole {
		return errors.New("an export without the archive cannot be verified here, so it cannot replace an existing export; " +
			"name another folder")
	}

	err := evidence.CheckExport(sent)
	if _, violated := errors.AsType[*evidence.Violation](err); violated {
		return exit.Errorf(exit.Verify, "the server's export does not verify: %w; keep the existing export, and name another folder", err)
	}
	if err != nil {
		return fmt.Errorf("the server's export cannot be verified: %w; name another folder", err)
	}
	return nil
}

// checkedNames reads all files once, and refuses a file that no export has. It returns their names, with the checkpoint last: that is what
// the next export compares, so it is replaced only once all that it covers is there.
func checkedNames(sent fs.FS) ([]string, error) {
	var names []string
	err := fs.WalkDir(sent, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		if !evidence.IsOfExport(name) {
			return fmt.Errorf("it has the unknown file %.100q", name)
		}

		if name != infoFile && name != "checkpoint" {
			names = append(names, name)
		}
		return copyFile(io.Discard, sent, name)
	})

	return append(names, "checkpoint"), err
}

func copyFile(w io.Writer, files fs.FS, name string) error {
	f, err := files.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()

	_, err = io.Copy(w, f)
	return err
}

func readInfo(sent fs.FS) (Info, error) {
	f, err := sent.Open(infoFile)
	if err != nil {
		return Info{}, err
	}
	defer f.Close()

	var state Info
	if err := json.NewDecoder(io.LimitReader(f, 1<<20)).Decode(&state); err != nil {
		return Info{}, fmt.Errorf("%s: %w", infoFile, err)
	}
	return state, nil
}

// sentContinues reports whether an export continues the checkpoint in a note. The hashes come from the export's tiles, which are proved
// against its own checkpoint as they are read.
func sentContinues(sent fs.FS, state Info, note string) (bool, error) {
	newNote, err := fs.ReadFile(sent, "checkpoint")
	if err != nil {
		return false, err
	}
	newest, err := checkpointIn(string(newNote))
	if err != nil {
		return false, err
	}
	earlier, err := checkpointIn(note)
	if err != nil {
		return false, err
	}

	if earlier.Origin != newest.Origin || earlier.Size > newest.Size || newest.Size != state.Size {
		return false, nil
	}

	hashes := tlog.TileHashReader(tlog.Tree{N: int64(newest.Size), Hash: newest.Root}, sentTiles{sent})
	root, err := tlog.TreeHash(int64(earlier.Size), hashes)
	if errors.Is(err, fs.ErrNotExist) {
		return false, errors.New("the folder's export ends in what is archived and left out; name another folder")
	}
	if err != nil {
		return false, err
	}
	return root == earlier.Root, nil
}

func checkpointIn(note string) (audit.Checkpoint, error) {
	body, _, _ := strings.Cut(note, "\n\n")
	return audit.ParseCheckpoint(body + "\n")
}

// sentTiles implements [tlog.TileReader].
type sentTiles struct{ files fs.FS }

func (sentTiles) Height() int { return 8 }

func (sentTiles) SaveTiles([]tlog.Tile, [][]byte) {}

func (s sentTiles) ReadTiles(tiles []tlog.Tile) ([][]byte, error) {
	all := make([][]byte, len(tiles))
	for i, t := range tiles {
		var err error
		if all[i], err = fs.ReadFile(s.files, audit.TilePath(strconv.Itoa(t.L), uint64(t.N), uint64(t.W))); err != nil {
			return nil, err
		}
	}
	return all, nil
}
