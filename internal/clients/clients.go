// Package clients reads the archives of Chancery's client programs, which the package chancery-clients installs beside the server.
//
// Nothing is cached, so the package can be installed, upgraded or removed while the server runs. Nothing is hashed either: the package's
// SHA256SUMS is the index of the current archives.
package clients

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const (
	// URLPrefix is the path below which the server serves the files.
	URLPrefix = "/downloads/"
	// Index lists the current archives, in the format of sha256sum.
	Index = "SHA256SUMS"

	signProgram = "chancery-sign"
)

// The reasons why [Folder.Open] has no file.
var (
	ErrNotInstalled = errors.New("the package chancery-clients is not installed")
	ErrNoVersion    = errors.New("this version of the client is not on the server")
	ErrUnknownName  = errors.New("not the name of a client archive")
)

// These patterns admit no character that has a meaning in a path, a URL, a shell or YAML.
var (
	archiveName = regexp.MustCompile(`^(chancery|chancery-sign)_\d[0-9A-Za-z.+-]{0,63}_([a-z]{1,16}-[a-z0-9]{1,16})\.(?:tar\.gz|zip)$`)
	indexLine   = regexp.MustCompile(`(?m)^([0-9a-f]{64}) [ *](.+)$`)
)

// Archive is a current archive of a program.
type Archive struct {
	Name     string // such as chancery-sign_0.5.0_linux-amd64.tar.gz
	Program  string
	Platform string // such as linux-amd64
	SHA256   string // in hex
	Size     int64  // in bytes
}

// URL returns the archive's address on a server. A plus sign in a path needs no escaping (RFC 3986 §3.3).
func (a Archive) URL(server string) string {
	return strings.TrimSuffix(server, "/") + URLPrefix + a.Name
}

// Folder is where the package installs its files. It need not exist, and the zero value has no files.
type Folder string

// BesideProgram returns the folder of the installation that the running program belongs to, such as /usr or /usr/local.
func BesideProgram() Folder {
	program, err := os.Executable()
	if err != nil {
		return ""
	}
	return Folder(filepath.Join(filepath.Dir(program), "..", "share", "chancery", "clients"))
}

// List returns the current archives, in the order of the index. Errors: [ErrNotInstalled].
func (f Folder) List() ([]Archive, error) {
	if f == "" {
		return nil, ErrNotInstalled
	}
	index, err := os.ReadFile(filepath.Join(string(f), Index))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNotInstalled
	}
	if err != nil {
		return nil, fmt.Errorf("reading the index of the clients: %w", err)
	}

	var archives []Archive
	for _, line := range indexLine.FindAllStringSubmatch(string(index), -1) {
		name := archiveName.FindStringSubmatch(line[2])
		if name == nil {
			continue
		}

		// During an upgrade, the index can name an archive that is not there.
		info, err := os.Stat(filepath.Join(string(f), name[0]))
		if err == nil {
			archives = append(archives, Archive{Name: name[0], Program: name[1], Platform: name[2], SHA256: line[1], Size: info.Size()})
		}
	}
	return archives, nil
}

// ForCI returns the current chancery-sign for Linux on amd64, which hosted CI runners use, if it is available.
func (f Folder) ForCI() (Archive, bool) {
	archives, _ := f.List() // the callers have a fallback, and the page Downloads reports the error
	for _, a := range archives {
		if a.Program == signProgram && a.Platform == "linux-amd64" {
			return a, true
		}
	}
	return Archive{}, false
}

// Open opens the index, a current archive, or an earlier archive of chancery-sign, which a workflow may still pin.
// Errors: [ErrNotInstalled], [ErrUnknownName], [ErrNoVersion].
func (f Folder) Open(name string) (*os.File, error) {
	current, err := f.List()
	if err != nil {
		return nil, err
	}

	folder := string(f)
	isCurrent := name == Index || slices.ContainsFunc(current, func(a Archive) bool { return a.Name == name })
	if !isCurrent {
		parts := archiveName.FindStringSubmatch(name)
		if parts == nil {
			return nil, ErrUnknownName
		}
		if parts[1] != signProgram {
			return nil, ErrNoVersion
		}
		folder = filepath.Join(folder, "earlier")
	}

	// The folder may be a symbolic link, but a link in it cannot lead outside.
	file, err := os.OpenInRoot(folder, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNoVersion
	}
	return file, err
}
