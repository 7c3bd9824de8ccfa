package clients_test

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/internal/clients"
	"chancery/test/fake/fakeclients"
	"chancery/test/kit/expect"
)

const earlier = "chancery-sign_0.4.0_linux-amd64.tar.gz"

func read(t *testing.T, folder clients.Folder, name string) string {
	t.Helper()
	file, err := folder.Open(name)
	if err != nil {
		t.Fatalf("Open(%q): %v", name, err)
	}
	defer file.Close()

	content, err := io.ReadAll(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func list(t *testing.T, folder clients.Folder) []clients.Archive {
	t.Helper()
	archives, err := folder.List()
	if err != nil {
		t.Fatalf("List: %v", err)
	}
	return archives
}

func refuses(t *testing.T, folder clients.Folder, name string, want error) {
	t.Helper()
	_, err := folder.Open(name)
	expect.ErrorIs(t, fmt.Sprintf("Open(%q)", name), err, want)
}

func TestCurrentArchives(t *testing.T) {
	folder := fakeclients.New(t)
	archives := list(t, folder)
	expect.Equal(t, "the number of archives", len(archives), 10)
	for _, a := range archives {
		expect.Equal(t, "the content", read(t, folder, a.Name), a.Name)
	}

	got, _ := folder.ForCI()
	expect.Equal(t, "ForCI", got, clients.Archive{
		Name: fakeclients.Linux, Program: "chancery-sign", Platform: "linux-amd64",
		SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte(fakeclients.Linux))), Size: int64(len(fakeclients.Linux)),
	})
	expect.Equal(t, "its URL", got.URL("https://ca.example/"), "https://ca.example/downloads/"+fakeclients.Linux)
}

func TestIndexAdmitsOnlyArchivesThatExist(t *testing.T) {
	folder := fakeclients.New(t)
	hash := strings.Repeat("a", 64)
	index := hash + " *" + fakeclients.Linux + "\n" + hash + "  " + earlier + "\n"
	others := []string{"notes.txt", "../" + earlier, "chancery-sign_1$(id)_linux-amd64.tar.gz", "chancery_0.5.0_source.tar.gz"}
	for _, name := range others {
		fakeclients.Write(t, folder, name, nil)
		index += hash + "  " + name + "\n"
	}
	index += "$(id)" + hash + "  " + fakeclients.Linux + "\n"
	fakeclients.Write(t, folder, clients.Index, []byte(index))

	expect.Equal(t, "the number of archives", len(list(t, folder)), 1)
	for _, name := range others {
		refuses(t, folder, name, clients.ErrUnknownName)
	}
}

func TestOtherNamesAreRefused(t *testing.T) {
	folder := fakeclients.New(t)
	fakeclients.Keep(t, folder, earlier, nil)
	fakeclients.Write(t, folder, fakeclients.Linux+".dpkg-new", nil)

	for _, name := range []string{
		"", ".", "..", "earlier", "earlier/" + earlier, "../clients/SHA256SUMS", "./" + fakeclients.Linux, fakeclients.Linux + ".dpkg-new",
		fakeclients.Linux + "\n", fakeclients.Linux + "\x00", "chancery-sign_0/../../x_linux-amd64.zip",
		"chancery-sign_" + strings.Repeat("1", 300) + "_linux-amd64.zip",
	} {
		refuses(t, folder, name, clients.ErrUnknownName)
	}
}

func TestArchiveOutsideTheIndexIsRefused(t *testing.T) {
	folder := fakeclients.New(t)
	fakeclients.Write(t, folder, earlier, nil)
	refuses(t, folder, earlier, clients.ErrNoVersion)
}

func TestEarlierSigningClientsAreServedButNotListed(t *testing.T) {
	folder := fakeclients.New(t)
	fakeclients.Keep(t, folder, earlier, []byte("old"))
	expect.Equal(t, "the earlier archive", read(t, folder, earlier), "old")
	expect.Equal(t, "the number of archives", len(list(t, folder)), 10)

	const other = "chancery_0.4.0_darwin-arm64.tar.gz"
	fakeclients.Write(t, folder, "earlier/"+other, nil)
	refuses(t, folder, other, clients.ErrNoVersion)
	refuses(t, folder, "chancery-sign_0.3.0_linux-amd64.tar.gz", clients.ErrNoVersion)
}

func TestLinkCannotLeadOutside(t *testing.T) {
	folder := fakeclients.New(t)
	fakeclients.Keep(t, folder, earlier, nil)
	fakeclients.Write(t, folder, "../private", nil)

	const name = "chancery-sign_0.3.0_linux-amd64.tar.gz"
	if err := os.Symlink(filepath.Join(string(folder), "..", "private"), filepath.Join(string(folder), "earlier", name)); err != nil {
		t.Fatal(err)
	}
	_, err := folder.Open(name)
	expect.Error(t, "Open of a link", err, "escapes")
}

func TestPackageComesAndGoes(t *testing.T) {
	folder := clients.Folder(filepath.Join(t.TempDir(), "clients"))
	refuses(t, folder, earlier, clients.ErrNotInstalled)

	for _, name := range []string{earlier, fakeclients.Linux} {
		fakeclients.Install(t, folder, map[string][]byte{name: nil})
		current, _ := folder.ForCI()
		expect.Equal(t, "the current archive", current.Name, name)
	}

	if err := os.RemoveAll(string(folder)); err != nil {
		t.Fatal(err)
	}
	refuses(t, folder, fakeclients.Linux, clients.ErrNotInstalled)
}

func TestZeroFolderIsNotTheWorkingDirectory(t *testing.T) {
	t.Chdir(string(fakeclients.New(t)))
	refuses(t, "", clients.Index, clients.ErrNotInstalled)
}
