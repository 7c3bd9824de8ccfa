package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"chancery/hsmstore/hsmconfig"
)

// Secret names where a PIN is read from; the PIN itself never appears in a configuration file.
func Secret(s string) (hsmconfig.Secret, error) {
	kind, rest, _ := strings.Cut(s, ":")
	if s != "" && kind == s { // not quoted: it is probably the secret
		return nil, errors.New("it must say where the secret is, not hold it; allowed: file:PATH, env:NAME, credential:NAME")
	}
	if rest == "" {
		return nil, errors.New("it is missing; allowed: file:PATH, env:NAME, credential:NAME")
	}

	switch kind {
	case "file":
		return hsmconfig.FileSecret(rest), nil
	case "credential": // systemd LoadCredential=
		if os.Getenv("CREDENTIALS_DIRECTORY") == "" {
			return hsmconfig.FileSecret(credentialPath(rest)), nil
		}
		return hsmconfig.CredentialSecret(credentialPath(rest)), nil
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

// credentialsFolder is where the package keeps credentials; its unit hands all of them to the server with
// LoadCredential=chancery:FOLDER.
const credentialsFolder = "/etc/chancery/credentials"

// credentialPath returns where systemd puts a credential for this process, alone or with the folder that it came from
// (systemd.exec(5), LoadCredential=). A command that was not started by systemd reads the folder itself.
func credentialPath(name string) string {
	dir := os.Getenv("CREDENTIALS_DIRECTORY")
	if dir == "" {
		return filepath.Join(credentialsFolder, name)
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

// written returns when the operator last wrote the file of a secret; zero if that is unknown. The time of a file in
// CREDENTIALS_DIRECTORY says nothing: systemd makes that copy at each start, and Kubernetes for each pod.
func written(source string) time.Time {
	kind, path, _ := strings.Cut(source, ":")
	switch kind {
	case "credential":
		path = filepath.Join(credentialsFolder, path)
	case "env":
		return time.Time{}
	}

	st, err := os.Stat(path)
	if err != nil {
		return time.Time{}
	}

	return st.ModTime().UTC()
}

// readable reports whether this process can read a PIN's source, whatever its file mode.
func readable(source string) bool {
	kind, path, _ := strings.Cut(source, ":")
	switch kind {
	case "env":
		return os.Getenv(path) != ""
	case "credential":
		path = credentialPath(path)
	case "file":
		path = systemdCopy(path)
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

// systemdCopy returns where systemd has put a copy of a file for this process; all below [credentialsFolder] get one,
// prefixed with the names of their folders (systemd.exec(5), LoadCredential=). Other files have none and stay where they are.
func systemdCopy(path string) string {
	name, err := filepath.Rel(credentialsFolder, path)
	if err != nil || !filepath.IsLocal(name) || os.Getenv("CREDENTIALS_DIRECTORY") == "" {
		return path
	}
	return credentialPath(strings.ReplaceAll(name, "/", "_"))
}
