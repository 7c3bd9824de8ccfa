// Package fakeclients stands in for the package chancery-clients.
package fakeclients

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"chancery/internal/clients"
)

// Linux is the archive that [New] has for CI runners.
const Linux = "chancery-sign_0.5.0-dev+b5f23ca3_linux-amd64.tar.gz"

// New returns a folder with the archives of a release. The content of each archive is its name.
func New(t testing.TB) clients.Folder {
	t.Helper()
	archives := map[string][]byte{}
	for _, system := range []string{"linux-%s.tar.gz", "darwin-%s.tar.gz", "windows-%s.zip"} {
		for _, architecture := range []string{"amd64", "arm64"} {
			ending := "_0.5.0-dev+b5f23ca3_" + fmt.Sprintf(system, architecture)
			archives["chancery-sign"+ending] = []byte("chancery-sign" + ending)
			if system != "linux-%s.tar.gz" {
				archives["chancery"+ending] = []byte("chancery" + ending)
			}
		}
	}

	folder := clients.Folder(filepath.Join(t.TempDir(), "clients"))
	Install(t, folder, archives)
	return folder
}

// Install replaces the files of a folder by some archives and their index.
func Install(t testing.TB, folder clients.Folder, archives map[string][]byte) {
	t.Helper()
	if err := os.RemoveAll(string(folder)); err != nil {
		t.Fatal(err)
	}

	var index []byte
	for _, name := range slices.Sorted(maps.Keys(archives)) {
		Write(t, folder, name, archives[name])
		index = fmt.Appendf(index, "%x  %s\n", sha256.Sum256(archives[name]), name)
	}
	Write(t, folder, clients.Index, index)
}

// Keep links the folder to a new folder of earlier versions, which has one archive.
func Keep(t testing.TB, folder clients.Folder, name string, content []byte) {
	t.Helper()
	if err := os.Symlink(t.TempDir(), filepath.Join(string(folder), "earlier")); err != nil {
		t.Fatal(err)
	}
	Write(t, folder, "earlier/"+name, content)
}

// Write writes one file, and leaves the index as it is.
func Write(t testing.TB, folder clients.Folder, name string, content []byte) {
	t.Helper()
	if err := os.MkdirAll(string(folder), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(string(folder), name), content, 0o644); err != nil {
		t.Fatal(err)
	}
}
