package kmod_test

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"chancery/formats/kmod"
)

// Only a file that ends as signed modules do has a signature, whatever its trailer claims.
func FuzzSignatures(f *testing.F) {
	module := []byte("\x7fELF and the rest of a module")
	signature := []byte{0x30, 0x03, 0x06, 0x01, 0x2a}
	trailer := binary.BigEndian.AppendUint32([]byte{0, 0, 2, 0, 0, 0, 0, 0}, uint32(len(signature)))
	f.Add(module)
	f.Add(slices.Concat(module, signature, trailer, []byte("~Module signature appended~\n")))

	path := filepath.Join(f.TempDir(), "a.ko")
	f.Fuzz(func(t *testing.T, content []byte) {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}

		file := open(t, path)
		all, err := kmod.Format{}.Signatures(file, nil)
		if err == nil && (len(all) != 1 || !kmod.IsSigned(file)) {
			t.Errorf("%d signatures in %q, want an error, or one before the trailer", len(all), content)
		}
	})
}
