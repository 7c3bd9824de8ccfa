package text_test

import (
	"encoding/pem"
	"os/exec"
	"testing"

	"chancery/formats"
	"chancery/formats/text"
	"chancery/test/kit/tier"
)

// cosign verifies the bundles that say something of a file.
func TestCosign(t *testing.T) {
	tier.Real(t)

	cosign, err := exec.LookPath("cosign")
	if err != nil {
		t.Skip("cosign isn't in PATH: make test-all gets it where micromamba is")
	}

	const kind = "https://example.org/release/v1"
	each(t, func(t *testing.T, s *signer) {
		path, other := write(t, "release.tar", []byte("data")), write(t, "release.tar", []byte("Data"))
		bundle := write(t, "release.sigstore.json", sign(t, s, text.Sigstore{}, path,
			formats.Options{Fields: map[string]string{"predicateType": kind, "predicate": `{"version": 7}`}}))
		root := write(t, "root.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.certificate.Raw}))
		trusted, err := exec.Command(cosign, "trusted-root", "create", "--fulcio", "url=https://ca.example.org,certificate-chain="+root).
			Output()
		if err != nil {
			t.Fatal(err)
		}

		verify := func(file, who string) (string, error) {
			out, err := exec.Command(cosign, "verify-blob-attestation", "--bundle", bundle,
				"--trusted-root", write(t, "trusted.json", trusted), "--type", kind, "--certificate-identity", who,
				"--certificate-oidc-issuer-regexp", ".*", "--insecure-ignore-tlog", "--insecure-ignore-sct", file).CombinedOutput()
			return string(out), err
		}
		if out, err := verify(path, "releases@example.org"); err != nil {
			t.Errorf("cosign: %v\n%s", err, out)
		}

		if out, err := verify(path, "guests@example.org"); err == nil {
			t.Errorf("cosign takes the signature for somebody else's: %s", out)
		}
		if out, err := verify(other, "releases@example.org"); err == nil {
			t.Errorf("cosign takes another file: %s", out)
		}
	})
}
