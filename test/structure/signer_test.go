package structure_test

import (
	"bytes"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// signerModules are the modules of others that may be linked into chancery-hsm, and so run beside the PINs. Each needs its reason.
var signerModules = map[string]string{
	"filippo.io/bigmod":                         "verifies raw RSA in constant time",
	"github.com/ThalesGroup/crypto11":           "generates RSA and ECDSA keys",
	"github.com/bwesterb/go-ristretto":          "comes with circl",
	"github.com/cloudflare/circl":               "splits PINs, and makes the ML-DSA key of an import's trial",
	"github.com/decred/dcrd/dcrec/secp256k1/v4": "keys on secp256k1",
	"github.com/goccy/go-yaml":                  "reads the settings",
	"github.com/miekg/pkcs11":                   "calls the vendor's module",
	"github.com/pkg/errors":                     "comes with crypto11",
	"github.com/thales-e-security/pool":         "comes with crypto11",
	"golang.org/x/crypto":                       "parses DER and SSH certificates",
	"golang.org/x/mod":                          "Merkle trees",
	"golang.org/x/sys":                          "system calls",
	"golang.org/x/text":                         "normalizes the texts of requests",
}

// maxSignerLines bounds our own lines in chancery-hsm, comments included, so that an auditor can read all of them.
const maxSignerLines = 35_000

func TestSignerStaysSmall(t *testing.T) {
	const line = `{{with .Module}}{{.Path}}|{{$.Dir}}|{{join $.GoFiles " "}} {{join $.CgoFiles " "}}{{end}}`
	out, err := exec.Command("go", "list", "-buildvcs=false", "-deps", "-f", line, module+"cmd/chancery-hsm").Output()
	if err != nil {
		t.Fatal(err)
	}

	linked := map[string]bool{}
	lines := 0
	for pkg := range strings.Lines(string(out)) {
		f := strings.Split(pkg, "|")
		if f[0]+"/" == module {
			lines += linesOf(t, f[1], strings.Fields(f[2]))
		} else {
			linked[f[0]] = true
		}
	}

	got := slices.Sorted(maps.Keys(linked))
	if want := slices.Sorted(maps.Keys(signerModules)); !slices.Equal(got, want) {
		t.Errorf("chancery-hsm links the modules %q, want %q", got, want)
	}
	t.Logf("chancery-hsm has %d of our lines and %d modules of others", lines, len(got))
	if lines > maxSignerLines {
		t.Errorf("chancery-hsm has %d of our lines, want at most %d", lines, maxSignerLines)
	}
}

func linesOf(t *testing.T, folder string, files []string) (lines int) {
	t.Helper()

	for _, file := range files {
		text, err := os.ReadFile(filepath.Join(folder, file))
		if err != nil {
			t.Fatal(err)
		}
		lines += bytes.Count(text, []byte("\n"))
	}
	return lines
}
