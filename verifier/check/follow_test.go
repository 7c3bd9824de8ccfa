package check_test

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json/v2"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"

	"chancery/test/kit/expect"
	"chancery/test/kit/repo"
	"chancery/verifier/check"
	"chancery/verifier/folder"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func unpack(t *testing.T, archive string) fs.FS {
	file := must(os.Open(archive))
	defer file.Close()

	files := fstest.MapFS{}
	for r := tar.NewReader(must(gzip.NewReader(file))); ; {
		header, err := r.Next()
		if err == io.EOF {
			return must(fs.Sub(files, "export"))
		}
		expect.ErrorIs(t, "reading "+archive, err, nil)
		if header.Typeflag == tar.TypeReg {
			files[header.Name] = &fstest.MapFile{Data: must(io.ReadAll(r))}
		}
	}
}

func allRecords(r *folder.Records, err error) (all []folder.Record) {
	if err != nil {
		return nil // an export need not have evidence
	}
	defer r.Close()

	for {
		entry, value, err := r.Next()
		if err != nil {
			return all
		}
		all = append(all, folder.Record{Entry: entry, Value: slices.Clone(value)})
	}
}

// stepsOf cuts an export at each of its checkpoints.
func stepsOf(t testing.TB, f *folder.Folder) (steps []check.Step) {
	var checkpoints []check.Checkpoint
	expect.ErrorIs(t, "reading the checkpoints", f.Notes(func(note string) error {
		checkpoints = append(checkpoints, must(check.ReadCheckpoint(note)))
		return nil
	}), nil)
	newest := must(check.ReadCheckpoint(must(f.Checkpoint())))

	var entries [][]byte
	for first := uint64(0); first < newest.Size; first += folder.Width {
		for rest := must(f.Bundle(first/folder.Width, min(folder.Width, newest.Size-first))); len(rest) > 0; {
			var entry []byte
			entry, rest, _ = folder.Next(rest)
			entries = append(entries, entry)
		}
	}

	var authorities check.Authorities
	userLists := must(f.UserLists())
	authorities.UserLists.Base, authorities.UserLists.Changes = userLists.UserList, userLists.Changes
	for _, issuer := range allRecords(f.Issuers()) {
		authorities.Issuers = append(authorities.Issuers, issuer.Value)
	}

	from := uint64(0)
	for _, c := range append(checkpoints, newest) {
		outside := func(r folder.Record) bool { return r.Entry < from || r.Entry >= c.Size }
		steps = append(steps, check.Step{
			From: from, Entries: entries[from:c.Size], Checkpoints: []check.Checkpoint{c}, Authorities: &authorities,
			Certificates: slices.DeleteFunc(allRecords(f.Certificates()), outside),
			Evidence:     slices.DeleteFunc(allRecords(f.Evidence()), outside),
		})
		from = c.Size
	}
	return steps
}

// A follower sees each state that a ledger has had, and may be stopped in any of them.
func TestFollowerAcceptsTheLedgersOfAllReleases(t *testing.T) {
	archives := must(filepath.Glob(repo.Path("test", "released", "*", "export.tar.gz")))
	if len(archives) == 0 {
		t.Fatal("there is no export of a release")
	}

	for _, archive := range archives {
		export := folder.FromFS(unpack(t, archive))
		var certificates uint64
		opt := check.Options{Ledger: must(export.About()).Ledger, Observe: func(e check.Entry) error {
			if e.Certificate != nil {
				certificates++
			}
			return nil
		}}

		follower := check.NewFollower(opt)
		for _, step := range stepsOf(t, export) {
			expect.ErrorIs(t, "Advance in "+archive, follower.Advance(step, check.Checkpoint{}), nil)
			expect.ErrorIs(t, "CheckComplete in "+archive, follower.CheckComplete(), nil)

			var saved check.Followed
			expect.ErrorIs(t, "decoding the state", json.Unmarshal(must(json.Marshal(must(follower.Save()))), &saved), nil)
			follower = must(check.ResumeFollower(saved, opt))
		}

		whole, _, err := check.Run(export, check.Options{})
		expect.ErrorIs(t, "Run", err, nil)
		expect.Equal(t, "the root", follower.Verified().Root, whole.Root)
		expect.Equal(t, "the certificates", certificates, whole.Certificates)
	}
}

// Whatever a server sends, a follower ends at the true root or at none.
func FuzzFollower(f *testing.F) {
	export := folder.FromFS(os.DirFS("testdata/small"))
	steps := stepsOf(f, export)
	opt := check.Options{Ledger: must(export.About()).Ledger}
	f.Add(must(json.Marshal(steps)))

	roots := map[uint64]check.Checkpoint{}
	for _, step := range steps {
		roots[step.Checkpoints[0].Size] = step.Checkpoints[0]
	}

	f.Fuzz(func(t *testing.T, sent []byte) {
		var steps []check.Step
		if json.Unmarshal(sent, &steps) != nil {
			return
		}

		follower := check.NewFollower(opt)
		for _, step := range steps {
			if follower.Advance(step, check.Checkpoint{}) != nil {
				return
			}
			expect.Equal(t, "the verified root", follower.Verified().Root, roots[follower.Verified().Size].Root)
		}
	})
}
