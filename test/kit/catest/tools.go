package catest

import (
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/tier"
)

// PEM encodes one block.
func PEM(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

// WritePEM writes blocks to a temporary file.
func WritePEM(t *testing.T, name, kind string, ders ...[]byte) (path string) {
	t.Helper()
	var out []byte
	for _, d := range ders {
		out = append(out, PEM(kind, d)...)
	}
	path = filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, out, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// RunTool runs a peer's program, which must exit as expected.
func RunTool(t *testing.T, ok bool, name string, args ...string) string {
	t.Helper()
	tier.Real(t)
	out, err := exec.Command(name, args...).CombinedOutput()
	if (err == nil) != ok {
		t.Errorf("%s %s = %v, want success: %t\n%s", name, strings.Join(args, " "), err, ok, out)
	}
	return string(out)
}
