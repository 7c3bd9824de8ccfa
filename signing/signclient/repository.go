package signclient

import (
	"os"
	"path/filepath"
)

// packageIndexes are the files, by the extension of their packages, with which a folder is a repository for apt or dnf.
var packageIndexes = map[string][]string{
	".deb": {"Packages", "Packages.gz", "Packages.xz", "dists"},
	".rpm": {"repodata"},
}

// warnOfIndexes names the indexes that will have wrong checksums once their packages are signed in place. It does not refuse, because
// it is usual to add packages to a repository, sign them, and index it again.
func (s *session) warnOfIndexes(jobs []job) {
	if s.options.detached || s.options.out != "" {
		return
	}

	warned := map[string]bool{}
	for _, j := range jobs {
		if index := findIndex(j.path); index != "" && !j.detached && !warned[index] {
			warned[index] = true
			s.warn("signing changes the checksums that %s lists; index the repository again before you sign and publish its index", index)
		}
	}
}

// maxIndexDepth reaches the top of a repository from pool/main/h/hello/.
const maxIndexDepth = 5

// findIndex returns the index of the repository that a package is in, or "".
func findIndex(path string) string {
	folder := filepath.Dir(path)
	for range maxIndexDepth {
		for _, name := range packageIndexes[filepath.Ext(path)] {
			index := filepath.Join(folder, name)
			info, err := os.Stat(index)
			if err == nil && (name != "Packages" || !info.IsDir()) {
				return index
			}
		}
		folder = filepath.Join(folder, "..")
	}
	return ""
}
