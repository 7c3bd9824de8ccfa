package signclient

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// What sign and verify must agree on, so that a folder that was signed verifies.

// exclusions are the patterns of the flag --exclude.
type exclusions []string

func (e *exclusions) addFlag(c *cobra.Command) {
	c.Flags().StringArrayVar((*[]string)(e), "exclude", nil,
		"skip what matches this `PATTERN` below a FOLDER: a name like '*.md', or a path like docs/drafts; may be given more than once")
}

func (e exclusions) check() error {
	for _, pattern := range e {
		if _, err := path.Match(filepath.ToSlash(pattern), ""); err != nil {
			return usage("--exclude %s: %w", pattern, err)
		}
	}
	return nil
}

// match reports whether a file or folder is excluded. name is its path below the folder that the user has named, with slashes.
func (e exclusions) match(name string) bool {
	return name != "." && slices.ContainsFunc(e, func(pattern string) bool {
		pattern = strings.TrimSuffix(filepath.ToSlash(pattern), "/")
		byPath, _ := path.Match(path.Clean(pattern), name) // see check
		byName, _ := path.Match(pattern, path.Base(name))
		return byPath || byName
	})
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func isRegular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// isSignatureOf reports whether path is named like the detached signature of a file for which exists is true. Signatures have no
// signatures of their own, because nothing would check those.
func isSignatureOf(path string, exists func(file string) bool) bool {
	for _, e := range DetachedExtensions {
		if file, ok := strings.CutSuffix(path, e.Ending); ok && exists(file) {
			return !isSignatureOf(file, exists)
		}
	}
	return false
}

// signaturesBeside returns the paths of a file's detached signatures.
func signaturesBeside(path string) (found []string) {
	for _, e := range DetachedExtensions {
		if isRegular(path + e.Ending) {
			found = append(found, path+e.Ending)
		}
	}
	return found
}
