package connection

import (
	"os"
	"strings"
)

// SignersOf returns the fingerprints of the signers that any context of a server knows. So the check of an endorsed key does not
// depend on which credential a command uses.
func SignersOf(server string) (fingerprints []string) {
	for _, c := range contextsOf(server) {
		fingerprints = append(fingerprints, c.Signers...)
	}
	return fingerprints
}

// RememberSigners replaces the fingerprints in every context of a server, and reports whether such a context exists.
func RememberSigners(server string, fingerprints []string) (remembered bool, err error) {
	all := contextsOf(server)
	for _, c := range all {
		c.Signers = fingerprints
		if err := c.write(); err != nil {
			return false, err
		}
	}
	return len(all) > 0, nil
}

// contextsOf returns the contexts of a server. It passes over what cannot be read, because a command may need no context at all.
func contextsOf(url string) (all []*Context) {
	server, err := ParseServer(url)
	if err != nil {
		return nil
	}
	dir, err := folder()
	if err != nil {
		return nil
	}

	files, _ := os.ReadDir(dir)
	for _, f := range files {
		name, isContext := strings.CutSuffix(f.Name(), ".json")
		if !isContext {
			continue
		}
		if c, err := Load(name); err == nil && c.Server == server {
			all = append(all, c)
		}
	}

	return all
}
