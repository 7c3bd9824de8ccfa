package trust_test

import (
	"os"
	"path/filepath"
	"testing"

	"chancery/formats/trust"
	"chancery/test/kit/expect"
)

func TestSignatureWithoutItsFile(t *testing.T) {
	for _, c := range []struct{ name, content, says string }{
		{"notes.txt.P7S", "\x30\x03\x02\x01\x01", trust.OnlyASignature},
		{"notes.txt.asc", "-----BEGIN PGP SIGNATURE-----\n\nAAAA\n-----END PGP SIGNATURE-----\n", trust.OnlyASignature},
		{"notes.txt", "text", "notes.txt.p7s, give that too"},
	} {
		path := filepath.Join(t.TempDir(), c.name)
		if err := os.WriteFile(path, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}

		f, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()

		_, err = trust.File(f, "", nil, trust.Anchors{})
		expect.Error(t, "verifying "+c.name, err, c.says)
	}
}
