package test

import (
	"crypto/x509"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/fake/lookalike"
)

// A CA whose issuers sign with other hashes, on a SoftHSM beside a native member, handles keys as CloudHSM's users expect.
// openssl is the other side of every exchange.
func TestOwnKeys(t *testing.T) {
	t.Parallel()
	p := newDeviceSite(t)
	p.hsm, p.others = plainHSM(t, filepath.Join(p.dir, "one")), plainHSM(t, filepath.Join(p.dir, "two")).member("two")+nativeYAML
	p.configureMembers(p.hsm.member("one") + p.hsm.ceremony + p.others)
	p.init("--root-algorithm", "RSA-3072-SHA512", "--issuing-algorithm", "P-256-SHA384")
	p.start()
	file := func(name string) string { return filepath.Join(p.dir, name) }
	openssl := func(line string) string {
		return must(t, nil, "openssl", strings.Fields(strings.ReplaceAll(line, "@", p.dir+"/"))...)
	}
	for name, want := range map[string]x509.SignatureAlgorithm{"root": x509.SHA512WithRSA, "issuing": x509.ECDSAWithSHA384} {
		if got := p.s.crl(name).SignatureAlgorithm; got != want {
			t.Errorf("the CRL of %s is signed with %v, want %v", name, got, want)
		}
	}
	p.says(2, "only verify", "key", "generate", "old", "--algorithm", "RSA-2048-SHA1")
	p.act("key", "generate", "mine", "--purpose", "digest", "--algorithm", "RSA-2304-SHA384", "--members", "one")
	p.act("key", "generate", "code", "--purpose", "code", "--algorithm", "P-256-SHA512", "--members", "two")
	text := p.write("text", "signed long ago")
	p.run(0, "sign", text, "--key", "code", "--out", file("text.p7s"))
	openssl("cms -verify -binary -inform DER -in @text.p7s -content @text -CAfile @root.pem -purpose any")
	p.says(4, "names no hash", "sign", text, "--key", "code", "--format", "jws")

	// Finding and showing.
	p.says(0, "RSA-3072-SHA512", "key", "find", "--public-key", file("root.pem"))
	if out := p.run(0, "key", "find", strings.ToUpper(p.key("mine").ID[:12]), "--algorithm", "rsa"); strings.Count(out, "\n") != 2 {
		t.Errorf("by its CKA_ID:\n%s", out)
	}
	p.says(1, "no key matches", "key", "find", "mine", "--member", "two")
	p.says(0, "RSA-2304-SHA384", "key", "info", "mine")
	p.says(0, "CN=Chancery Root CA", "key", "attributes", "root")

	// An export needs the officers and the SO PIN, whose line is added while the server runs.
	openssl("genrsa -out @wrap.key 2048")
	openssl("pkey -in @wrap.key -pubout -out @wrap.pem")
	export := func(name string, more ...string) []string {
		return append([]string{"key", "export", name, "--to", file("wrap.pem")}, more...)
	}
	p.says(1, "never leaves the HSMs", export("issuing")...)
	p.says(1, "native members never leave", export("code")...)
	if shown := p.decide(export("mine")...); !strings.Contains(shown.Reason, "so_pin") {
		t.Errorf("without an SO PIN: %+v", shown)
	}
	p.hsm.more = p.hsm.ceremony
	p.reconfigure()
	said := p.run(0, "key", "export", "mine", "--request", p.act(export("mine")...), "--out", file("blob"))
	hash := "sha256"
	if strings.Contains(said, "SHA-1") {
		hash = "sha1"
	}
	blob := p.s.read("blob")
	p.write("head", blob[:256])
	p.write("body", blob[256:])
	openssl("pkeyutl -decrypt -inkey @wrap.key -pkeyopt rsa_padding_mode:oaep -pkeyopt rsa_oaep_md:" + hash + " -in @head -out @aes")
	openssl(fmt.Sprintf("enc -d -id-aes256-wrap-pad -iv A65959A6 -K %x -in @body -out @mine.der", p.s.read("aes")))
	for _, hash := range []string{"sha1", "sha224", "sha384"} {
		openssl("dgst -" + hash + " -sign @mine.der -keyform DER -out @sig @text")
		p.run(0, "key", "verify", "mine", text, "--signature", file("sig"), "--hash", hash)
	}
	p.run(7, "key", "verify", "mine", file("head"), "--signature", file("sig"))

	// A device that cannot take copies says so, and keeps saying so.
	odd := played(lookalike.Kryoptic, "")(t, file("odd"))
	p.others += odd.member("odd") + p.hsm.ceremony
	p.reconfigure()
	p.verifyAll()
	if shown := p.decide("hsm", "add", "odd"); shown.State != "failed" {
		t.Errorf("it joined: %+v", shown)
	}
	p.says(0, "replication: native", "hsm", "list")
	p.run(0, "hsm", "verify") // a drained member is no failure
}
