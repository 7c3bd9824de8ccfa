package signing_test

import (
	"archive/zip"
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/formats/pdf"
	"chancery/formats/timestamp"
	"chancery/formats/trust"
	"chancery/internal/refusal"
	"chancery/signing"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// Uploaded files come back signed, in each kind of format, and the ledger knows every signature as a verifier finds it.
func TestFile(t *testing.T) {
	h := useFixture(t)
	_, roots := h.roots(t)
	issuing, err := x509.ParseCertificate(must(h.ca.Registry.IssuerCertificate("issuing")))
	if err != nil {
		t.Fatal(err)
	}

	keyring, err := h.signer.Keyring(t.Context(), "test")
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		key, format, name, content string
		fields                     map[string]string
	}{
		{"document", "", "notes.txt", "any file", nil},
		{"document", "cms-attached", "", "inside", nil},
		{"release", "", "setup.ps1", "Write-Output 1\r\n", nil},
		{"release", "jws", "", "{}", nil},
		{"release", "cose", "", "{}", nil},
		{"release", "sigstore", "app.bin", "program", map[string]string{"predicateType": "https://example.org/built/v1"}},
		{"release", "xml", "", "<order><sum>100</sum></order>", nil},
		{"document", "xml", "", "<order><sum>100</sum></order>", nil},
		{"document", "", "order.xml", "<order/>", nil},
		{"packages", "openpgp", "", "a package", nil},
	} {
		t.Run(c.key+" "+c.format, func(t *testing.T) {
			file, err := h.signer.File(t.Context(),
				signing.FileOrder{Key: c.key, Requester: "test", Format: c.format, Fields: c.fields},
				signing.Upload{Body: strings.NewReader(c.content), Size: -1, Name: c.name})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = file.Close() }()

			var out bytes.Buffer
			if err := file.Write(&out); err != nil {
				t.Fatal(err)
			}

			signed, beside := out.Bytes(), []byte(nil)
			if file.Ending == ".p7s" || c.format == "openpgp" {
				signed, beside = []byte(c.content), out.Bytes()
			}

			f, err := os.Open(write(t, "file", signed))
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()

			r, err := trust.File(f, file.Format, beside,
				trust.Anchors{Roots: roots, Between: []*x509.Certificate{issuing}, Keyring: keyring})
			if err != nil || !r.Valid {
				t.Fatalf("verifying the signed file = %+v, %v; want it valid", r, err)
			}
			if index, _, err := h.signer.Entry(t.Context(), r.Signatures[0].Artefact); err != nil || index != file.Receipt.Index {
				t.Errorf("the ledger has it at %d, and finds %d: %v", file.Receipt.Index, index, err)
			}
		})
	}

	if _, _, err := h.signer.Entry(t.Context(), make([]byte, 64)); !errors.Is(err, audit.ErrNotFound) {
		t.Errorf("a signature of nobody: %v", err)
	}
}

// cosign knows the signer by the address of its key.
func TestCosign(t *testing.T) {
	tier.Real(t)

	cosign, err := exec.LookPath("cosign")
	if err != nil {
		t.Skip("cosign isn't in PATH: make test-all gets it where micromamba is")
	}

	h := useFixture(t)
	const kind = "https://example.org/built/v1"
	file, err := h.signer.File(t.Context(), signing.FileOrder{
		Key: "release", Requester: "test", Format: "sigstore", Fields: map[string]string{"predicateType": kind},
	},
		signing.Upload{Body: strings.NewReader("program"), Size: -1, Name: "app.bin"})
	if err != nil {
		t.Fatal(err)
	}

	var out bytes.Buffer
	if err := errors.Join(file.Write(&out), file.Close()); err != nil {
		t.Fatal(err)
	}

	chain := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must(h.ca.Registry.IssuerCertificate("issuing"))})
	for _, root := range h.ca.Registry.Roots() {
		chain = append(chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root})...)
	}

	trusted := filepath.Join(t.TempDir(), "trusted.json")
	run(t, cosign, "trusted-root", "create", "--fulcio", "url=https://ca.example,certificate-chain="+write(t, "chain.pem", chain),
		"--out", trusted)
	run(t, cosign, "verify-blob-attestation", "--bundle", write(t, "app.sigstore.json", out.Bytes()),
		"--trusted-root", trusted, "--type", kind,
		"--certificate-identity", "https://ca.example/api/v1/keys/release", "--certificate-oidc-issuer-regexp", ".*",
		"--insecure-ignore-tlog", "--insecure-ignore-sct", write(t, "app.bin", []byte("program")))
}

// onePage is a PDF with an empty page.
var onePage = func() []byte {
	b, table := bytes.NewBufferString("%PDF-1.7\n"), "0000000000 65535 f \n"
	for i, o := range []string{
		"<</Type/Catalog/Pages 2 0 R>>", "<</Type/Pages/Kids[3 0 R]/Count 1>>", "<</Type/Page/Parent 2 0 R/MediaBox[0 0 300 200]>>",
	} {
		table += fmt.Sprintf("%010d 00000 n \n", b.Len())
		fmt.Fprintf(b, "%d 0 obj\n%s\nendobj\n", i+1, o)
	}
	at := b.Len()
	fmt.Fprintf(b, "xref\n0 4\n%strailer\n<</Size 4/Root 1 0 R>>\nstartxref\n%d\n%%%%EOF\n", table, at)
	return b.Bytes()
}()

// A PDF gets validation data, and a time-stamp over that; readers trust its signer.
func TestLevels(t *testing.T) {
	h := useFixture(t)
	rootFile, roots := h.roots(t)
	if err := h.crls.FreshCRLs(t.Context()); err != nil {
		t.Fatal(err)
	}

	nss := t.TempDir()
	run(t, "certutil", "-N", "-d", "sql:"+nss, "--empty-password")
	run(t, "certutil", "-A", "-d", "sql:"+nss, "-n", "root", "-t", "C,C,C", "-i", rootFile)

	for level, signatures := range map[pdf.Level]int{pdf.LevelB: 1, pdf.LevelT: 1, pdf.LevelLT: 1, pdf.LevelLTA: 2} {
		file, err := h.signer.File(t.Context(), signing.FileOrder{Key: "document", Requester: "test", Level: level},
			signing.Upload{Body: bytes.NewReader(onePage), Size: -1})
		if err != nil {
			t.Fatalf("signing at level %s: %v", level, err)
		}

		var out bytes.Buffer
		if err := errors.Join(file.Write(&out), file.Close()); err != nil {
			t.Fatal(err)
		}
		path := write(t, "signed.pdf", out.Bytes())

		// pdfsig does not verify time-stamps of documents.
		said := run(t, "pdfsig", "-nssdir", "sql:"+nss, path)
		if strings.Count(said, "Signature is Valid.") != 1 {
			t.Errorf("pdfsig at level %v: want one valid signature:\n%s", level, said)
		}
		expect.Contains(t, fmt.Sprintf("pdfsig at level %v: output", level), said, "Certificate is Trusted.")

		expect.Lacks(t, fmt.Sprintf("qpdf --check at level %v: output", level), run(t, "qpdf", "--check", path), "WARNING")
		if lasts := bytes.Contains(out.Bytes(), []byte("/CRLs")); lasts != level.Lasting() {
			t.Errorf("%s: there are CRLs: %v", level, lasts)
		}

		f := must(os.Open(path))
		r, err := trust.File(f, "", nil, trust.Anchors{Roots: roots})
		if err != nil {
			t.Fatalf("the verifier's report at level %v: %v", level, err)
		}
		if !r.Valid {
			t.Errorf("the verifier's report at level %v is not valid: %+v", level, r)
		}
		if len(r.Signatures) != signatures {
			t.Fatalf("the verifier's report at level %v: got %d signatures, want %d: %+v",
				level, len(r.Signatures), signatures, r.Signatures)
		}
		if (r.Signatures[0].StampedBy != "") != level.Stamped() {
			t.Errorf("the verifier's report at level %v: stamped by %q, want a time-stamp: %t",
				level, r.Signatures[0].StampedBy, level.Stamped())
		}

		if known := r.Signatures[0].Revocation == "good"; known != level.Lasting() { // although nobody is asked
			t.Errorf("%s: revocation is %s, want good only at a lasting level: %q",
				level, r.Signatures[0].Revocation, r.Signatures[0].Notes)
		}
		f.Close()
	}
}

// A kernel module is signed by a key for digests, which has a certificate from elsewhere here.
func TestModule(t *testing.T) {
	h := useFixture(t)
	order := signing.FileOrder{Key: "tls", Requester: "test", Format: "kmod"}
	module := "\x7fELF" + strings.Repeat("code", 100)
	var denial *refusal.Error
	if _, err := h.signer.File(t.Context(), order, signing.Upload{Body: strings.NewReader(module), Size: -1}); !errors.As(err, &denial) ||
		!strings.Contains(denial.Detail, "certificate") {
		t.Errorf("File without a certificate = %v, want a refusal that asks for one", err)
	}

	h.policy(t, "tls", h.foreign(t, "tls", x509.Certificate{
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning},
	}))

	file, err := h.signer.File(t.Context(), order, signing.Upload{Body: strings.NewReader(module), Size: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()

	var out bytes.Buffer
	if err := file.Write(&out); err != nil || !strings.HasSuffix(out.String(), "~Module signature appended~\n") {
		t.Errorf("Write = %v with %q, want the module with the mark of a signature at its end", err, out.String())
	}
}

// What the policy forbids is refused before the file is read.
func TestFileRefused(t *testing.T) {
	h := useFixture(t)
	h.policy(t, "document", `{"max_size": 3}`)
	h.policy(t, "release", `{"approval": true}`)

	for name, c := range map[string]struct {
		key, format string
		size        int64
		code        refusal.Code
		says        string
	}{
		"too long":      {"document", "", 4, refusal.TooLarge, "3 bytes"},
		"approval":      {"release", "", 1, refusal.NeedsVotes, "chancery-sign"},
		"other formats": {"document", "jar", 1, refusal.AgainstPolicy, "not jar"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := h.signer.File(t.Context(), signing.FileOrder{Key: c.key, Format: c.format},
				signing.Upload{Size: c.size})
			var denial *refusal.Error
			if !errors.As(err, &denial) || denial.Code != c.code || !strings.Contains(denial.Detail, c.says) {
				t.Errorf("File = %v, want the refusal %s that says %q", err, c.code, c.says)
			}
		})
	}

	if _, err := h.signer.File(t.Context(), signing.FileOrder{Key: "issuing"}, signing.Upload{}); !errors.Is(err,
		signing.ErrNoKey) {
		t.Errorf("the key of an issuer: %v", err)
	}

	var denial *refusal.Error
	over := timestamp.Imprint{Hash: crypto.SHA256, Digest: make([]byte, 32)}
	if _, err := h.signer.StampDocument(t.Context(), signing.Order{Key: "packages", Requester: "test"}, over); !errors.As(err, &denial) ||
		denial.Code != refusal.AgainstPolicy {
		t.Errorf("a time-stamp over a document, for a key that signs none: %v", err)
	}
}

// A file that comes without its name is signed as its content says. What only the name would tell is asked for, where a
// signature alone would be taken for the signed file.
func TestNamelessFile(t *testing.T) {
	h := useFixture(t)
	var archive bytes.Buffer
	z := zip.NewWriter(&archive)
	_, _ = must(z.Create("META-INF/MANIFEST.MF")).Write([]byte("Manifest-Version: 1.0\r\n\r\n"))
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}

	for name, c := range map[string]struct{ file, content, format string }{
		"JAR":             {"", archive.String(), "jar"},
		"script":          {"", "Write-Output 1\r\n", ""},
		"script by name":  {"a.ps1", "Write-Output 1\r\n", "powershell"},
		"broken document": {"a.pdf", "\n%PDF-1.4", ""},
		"any octets":      {"", "\x00\x01", "cms"},
	} {
		file, err := h.signer.File(t.Context(), signing.FileOrder{Key: "release", Requester: "test"},
			signing.Upload{Body: strings.NewReader(c.content), Size: -1, Name: c.file})
		var denial *refusal.Error
		if c.format == "" {
			if !errors.As(err, &denial) || !strings.Contains(denial.Detail, "format") {
				t.Errorf("%s: File = %v, want a refusal that asks for the format", name, err)
			}
			continue
		}
		if err != nil || file.Format != c.format {
			t.Errorf("%s: File = %+v, %v; want the format %s", name, file, err, c.format)
			continue
		}
		_ = file.Close()
	}
}
