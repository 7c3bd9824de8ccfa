package jar_test

import (
	"crypto/sha256"
	"encoding/base64"
	"os"
	"strings"
	"testing"

	"chancery/formats"
	"chancery/formats/jar"
	"chancery/test/fake/packages"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

func TestSignaturesRefusesAlteredManifest(t *testing.T) {
	digest := func(content string) string {
		sum := sha256.Sum256([]byte(content))
		return base64.StdEncoding.EncodeToString(sum[:])
	}
	path := write(t, pack(t, "a.txt", "first", "b.txt", "second"))
	softsigner.New(t, "P-256").Sign(t, jar.JAR, path, path+".signed", formats.Options{}, false)

	for _, c := range []struct {
		name, reason string
		edit         *strings.Replacer
	}{
		{"unchanged", "", strings.NewReplacer()},
		{"main attributes", "not the one that was signed", strings.NewReplacer("Manifest-Version: 1.0", "Manifest-Version: 2.0")},
		{"section renamed", `"b.txt" is not in the manifest`, strings.NewReplacer("Name: b.txt", "Name: c.txt")},
		{"weak digest", "has no digest", strings.NewReplacer("SHA-256-Digest", "SHA1-Digest")},
		{"file with its digest", `"b.txt" is not covered`, strings.NewReplacer("second", "other", digest("second"), digest("other"))},
	} {
		entries := packages.Files(t, must(os.ReadFile(path+".signed")))
		for i, e := range entries {
			if e.Name == "META-INF/MANIFEST.MF" || e.Name == "b.txt" {
				entries[i].Content = c.edit.Replace(e.Content)
			}
		}

		_, err := signatures(t, write(t, packages.ZIP(t, entries...)))
		expect.Outcome(t, c.name, err, c.reason)
	}
}

func TestSignaturesRefusesFileAddedWithItsManifestSection(t *testing.T) {
	path := write(t, pack(t, "a.txt", "first"))
	softsigner.New(t, "P-256").Sign(t, jar.JAR, path, path+".signed", formats.Options{}, false)

	added := packages.File{Name: "b.txt", Content: "second"}
	sum := sha256.Sum256([]byte(added.Content))
	entries := append(packages.Files(t, must(os.ReadFile(path+".signed"))), added)
	for i, e := range entries {
		if e.Name == "META-INF/MANIFEST.MF" {
			entries[i].Content += "Name: b.txt\r\nSHA-256-Digest: " + base64.StdEncoding.EncodeToString(sum[:]) + "\r\n\r\n"
		}
	}

	_, err := signatures(t, write(t, packages.ZIP(t, entries...)))
	expect.Error(t, "Signatures", err, `"b.txt" is not covered`)
}
