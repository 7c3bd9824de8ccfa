package hsmconfig

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Credentials is a folder in which the package keeps secrets. The unit of a service hands all of them to it, with
// LoadCredential=chancery:FOLDER.
type Credentials string

// The folders of the two services. With a separate signer, the PINs are in its folder alone.
const (
	ServerCredentials Credentials = "/etc/chancery/credentials"
	SignerCredentials Credentials = "/etc/chancery/pins"
)

// PINSources resolves the values of pin and so_pin. [Credentials] implements it.
type PINSources interface {
	Secret(source string) (Secret, error)
	Written(source string) time.Time
}

// Secret returns the secret that a source names; a secret itself never appears in a configuration file.
func (c Credentials) Secret(s string) (Secret, error) {
	kind, rest, _ := strings.Cut(s, ":")
	if s != "" && kind == s { // not quoted: it is probably the secret
		return nil, errors.New("it must say where the secret is, not hold it; allowed: file:PATH, env:NAME, credential:NAME")
	}
	if rest == "" {
		return nil, errors.New("it is missing; allowed: file:PATH, env:NAME, credential:NAME")
	}

	switch kind {
	case "file":
		return FileSecret(rest), nil
	case "credential": // systemd LoadCredential=
		if os.Getenv("CREDENTIALS_DIRECTORY") == "" {
			return FileSecret(c.path(rest)), nil
		}
		return CredentialSecret(c.path(rest)), nil
	case "env":
		return func() (string, error) {
			if v := os.Getenv(rest); v != "" {
				return v, nil
			}
			return "", fmt.Errorf("environment variable %s is empty", rest)
		}, nil
	}

	return nil, fmt.Errorf("kind %q is unknown; allowed: file:PATH, env:NAME, credential:NAME", kind)
}

// path returns where systemd puts a credential for this process, alone or with the folder that it came from
// (systemd.exec(5), LoadCredential=). A command that was not started by systemd reads the folder itself.
func (c Credentials) path(name string) string {
	dir := os.Getenv("CREDENTIALS_DIRECTORY")
	if dir == "" {
		return filepath.Join(string(c), name)
	}
	if path := filepath.Join(dir, "chancery_"+name); exists(path) {
		return path
	}
	return filepath.Join(dir, name)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// Written returns when the operator last wrote the file of a secret; zero if that is unknown. The time of a file in
// CREDENTIALS_DIRECTORY says nothing: systemd makes that copy at each start, and Kubernetes for each pod.
func (c Credentials) Written(source string) time.Time {
	kind, path, _ := strings.Cut(source, ":")
	switch kind {
	case "credential":
		path = filepath.Join(string(c), path)
	case "env":
		return time.Time{}
	}

	st, err := os.Stat(path)
	if err != nil {
		return time.Time{}
	}

	return st.ModTime().UTC()
}

// Readable reports whether this process can read a PIN's source, whatever its file mode.
func (c Credentials) Readable(source string) bool {
	kind, path, _ := strings.Cut(source, ":")
	switch kind {
	case "env":
		return os.Getenv(path) != ""
	case "credential":
		path = c.path(path)
	case "file":
		path = c.systemdCopy(path)
	default:
		return false
	}

	f, err := os.Open(path)
	if err != nil {
		return false
	}
	f.Close()
	return true
}

// systemdCopy returns where systemd has put a copy of a file for this process; all below the folder get one,
// prefixed with the names of their folders (systemd.exec(5), LoadCredential=). Other files have none and stay where they are.
func (c Credentials) systemdCopy(path string) string {
	name, err := filepath.Rel(string(c), path)
	if err != nil || !filepath.IsLocal(name) || os.Getenv("CREDENTIALS_DIRECTORY") == "" {
		return path
	}
	return c.path(strings.ReplaceAll(name, "/", "_"))
}
