package e2e

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery/internal/certfile"
	"chancery/test/kit/await"
	"chancery/test/kit/catest"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// caRequest returns the files of a key and a request, as a service mesh makes them for its CA.
func caRequest(t testing.TB, name string) (key, csr string) {
	key, csr = filepath.Join(t.TempDir(), "ca.key"), filepath.Join(t.TempDir(), "ca.csr")
	program.Must(t, nil, "openssl", "req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", key,
		"-subj", "/O=Corp/CN="+name, "-addext", "basicConstraints=critical,CA:TRUE", "-out", csr)
	return key, csr
}

// A root of version 1 that signed itself with SHA-1, with a negative serial, an underscore in a PrintableString and a CRL of version 1.
func newAncientCA(t testing.TB) *oldCA {
	old := newOldCA(t, "unused")
	key := newECDSA(t)
	write(t, old.dir, "ca.key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must1(x509.MarshalPKCS8PrivateKey(key))}))
	write(t, old.dir, "ca.pem", certfile.PEM(catest.Version1Root(key, x509.ECDSAWithSHA1, -5, "corp_ca")))
	write(t, old.dir, "v1.cnf", fmt.Appendf(nil, "[ca]\ndefault_ca=d\n[d]\ndatabase=%s\ndefault_md=sha1\n", old.in("index.txt")))
	program.Must(t, nil, "openssl", "ca", "-config", old.in("v1.cnf"), "-gencrl", "-crldays", "1", "-cert", old.in("ca.pem"),
		"-keyfile", old.in("ca.key"), "-out", old.in("crl.pem"))
	return old
}

func TestChainsOfOthers(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.Start()
	file, ourRoot := filepath.Join(t.TempDir(), "file"), filepath.Join(s.Dir, "root.pem")
	says := func(out string, want ...string) {
		t.Helper()
		for _, text := range want {
			if !strings.Contains(out, text) {
				t.Errorf("no %q in:\n%s", text, out)
			}
		}
	}

	old := newAncientCA(t)
	t.Step("an ancient root is adopted, and what it signs verifies", func() {
		old.adoptKey(s)
		s.Decided("ca", "adopt", "corp", "--cert", old.in("ca.pem"), "--crl", old.in("crl.pem"))
		s.Command(0, "cert", "issue", "a.corp.test", "--issuer", "corp", "--out", old.in("a"))
		write(t, old.dir, "new.crl", catest.PEM("X509 CRL", s.Published("/crl/corp.crl")))
		program.Must(t, nil, "openssl", "verify", "-crl_check", "-CAfile", old.in("ca.pem"), "-CRLfile", old.in("new.crl"), old.in("a.pem"))
	})

	t.Step("a compromised issuer under an outside root gets a new key", func() {
		root := newOldCA(t, "Outer Root")
		certify := func(name string) {
			s.Command(0, "ca", "csr", name, "--out", root.in("inner.csr"))
			root.ca("-in", root.in("inner.csr"), "-extensions", "below", "-notext", "-out", root.in("inner.pem"))
			write(t, root.dir, "both.pem", []byte(s.ReadFile(root.in("ca.pem"))+s.ReadFile(root.in("inner.pem"))))
			s.Decided("ca", "import", name, "--cert", root.in("both.pem"))
		}

		s.Decided("key", "create", "inner", "--purpose", "issuer", "--subject", "O=Corp,CN=Inner CA")
		certify("inner")
		says(s.Command(0, "ca", "show", "inner"), "CN=Outer Root,O=Corp (external)")
		says(s.Command(1, "ca", "revoke", "inner", "--cause", "cACompromise"), "signed by an external CA")

		rotate := []string{"ca", "rotate", "inner", "--compromised"}
		s.Approve(s.Asked(rotate...))
		says(s.Command(0, rotate...), "chancery ca csr inner-2 --out", "CN=Outer Root,O=Corp revokes the certificate of inner")

		certify("inner-2")
		s.Approve(s.Asked(rotate...))
		says(s.Command(0, rotate...), "Have CN=Outer Root,O=Corp revoke the certificate of inner, serial 1000")
	})

	key, csr := caRequest(t, "Mesh CA")
	t.Step("officers see the limits of a CA whose key is elsewhere, and clients apply them", func() {
		says(s.Command(1, "ca", "sign", "mesh", "--csr", csr, "--issuer", "root"), "list the names that this CA may certify")
		id := s.Asked("ca", "sign", "mesh", "--csr", csr, "--issuer", "root", "--permit", "mesh.test,URI:cluster.local",
			"--reason", "ticket 4711")
		says(s.Command(0, "approve", "show", id), "CN=Mesh CA,O=Corp", "ticket 4711", "Path length constraint  0",
			"Permitted names         dns:mesh.test, uri:cluster.local")

		s.Approve(id)
		s.Command(0, "ca", "show", "mesh", "--out", file)

		for name, verdict := range map[string]string{"a.mesh.test": ": OK", "a.else.test": "permitted subtree violation"} {
			leaf := s.TempFile("leaf.pem", program.Must(t, nil, "openssl", "req", "-x509", "-key", key, "-CA", file, "-CAkey", key,
				"-config", os.DevNull, "-subj", "/O=Corp", "-addext", "subjectAltName=DNS:"+name))
			out, _ := exec.Command("openssl", "verify", "-CAfile", ourRoot, "-untrusted", file, leaf).CombinedOutput()
			says(string(out), verdict)
		}
	})

	t.Step("slips at a renewal are refused, and wider limits are pointed out", func() {
		says(s.Command(1, "ca", "sign", "mash", "--csr", csr, "--issuer", "root"), "it is the key of CA mesh")
		for _, flag := range []string{"--permit", "--deny", "--valid-for"} {
			says(s.Command(2, "ca", "sign", "mesh", "--csr", csr, flag, ""), flag+" has an empty value")
		}
		says(s.Command(1, "ca", "rotate", "mesh"), "the key of mesh is elsewhere")
		wider := s.Command(5, "ca", "sign", "mesh", "--csr", csr, "--permit", "mesh.test,else.test", "--path-len", "1")
		says(wider, "more names in dns:else.test\n", "path length 1 instead of 0")
		id := regexp.MustCompile(`(\w+) waits for`).FindStringSubmatch(wider)[1]
		says(s.Command(0, "approve", "show", id), "wider than the last certificate of mesh")
	})

	t.Step("a renewal keeps its limits, and a revocation takes all its certificates", func() {
		s.Decided("key", "create", "ocsp-root", "--purpose", "ocsp")
		s.PutInForce(map[string]string{"issuers/root": `{"ocsp": {"enabled": true, "key": "ocsp-root"}}`})
		renewed := s.Decided("ca", "sign", "mesh", "--csr", csr)["serial"].(string)
		says(s.Command(0, "ca", "show", "mesh"), renewed, "dns:mesh.test, uri:cluster.local\n", "other certificate")
		says(s.Command(0, "ca", "list"), "key elsewhere", "renewed")

		s.Decided("ca", "revoke", "mesh", "--cause", "cessationOfOperation")
		await.Until(t, "both are on the CRL", func() bool { return s.OnCRL("root", renewed) && s.OnCRL("root", serialIn(t, file)) })
		await.Until(t, "OCSP says so", func() bool {
			out, _ := exec.Command("openssl", "ocsp", "-CAfile", ourRoot, "-issuer", ourRoot, "-cert", file,
				"-url", "http://"+s.HTTP+"/ocsp").Output()
			return strings.Contains(string(out), ": revoked")
		})
	})

	t.Step("cert issue asks the officers too", func() {
		_, csr := caRequest(t, "Vault CA")
		issue := []string{"cert", "issue", "--csr", csr, "--issuer", "root", "--out", file, "--profile"}
		says(s.Command(1, append(issue, "issuing")...), "chancery ca sign --permit")

		s.PutInForce(map[string]string{"profiles/mesh": `{"certifies": ["issuers"], "keys": ["P-256"], "validity": "1y", "path_len": 0,
			"key_usage": ["keyCertSign", "cRLSign"], "name_constraints": {"permit": ["dns:mesh.example"]}}`})
		issue = append(issue, "mesh")
		id := strings.Fields(s.Command(5, issue...))[0]
		s.Approve(id)
		s.Command(0, append(issue, "--request", id)...)
		says(s.Command(0, "ca", "show", "vault-ca"), serialIn(t, file+".pem"))
	})

	t.Step("both verifiers accept the ledger", func() {
		s.Stop()
		s.AuditVerify()
		s.ExportVerify()
	})
}
