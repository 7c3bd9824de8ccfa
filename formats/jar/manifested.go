package jar

import (
	"archive/zip"
	"os"
)

// HasManifest reports whether a file is a Java archive by its content: an archive with a manifest that is not an Android package, which
// also has a manifest.
func HasManifest(f *os.File) bool {
	info, err := f.Stat()
	if err != nil {
		return false
	}
	z, err := zip.NewReader(f, info.Size())
	if err != nil {
		return false
	}

	found := false
	for _, file := range z.File {
		if file.Name == "AndroidManifest.xml" {
			return false
		}
		found = found || file.Name == manifestName
	}

	return found
}
