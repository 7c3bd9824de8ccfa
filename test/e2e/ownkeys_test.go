package e2e

import (
	"crypto/x509"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/fake/lookalike"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// A CA whose issuers sign with other hashes, on a SoftHSM beside a native member, handles keys as CloudHSM's users expect.
// openssl is the other side of every exchange.
func TestOwnKeys(t *testing.T) {
	t.Parallel()
	p := site.NewOnDevices(t)
	p.Hsm, p.Others = site.PlainHSM(t, filepath.Join(p.Dir, "one")), site.PlainHSM(t,
		filepath.Join(p.Dir, "two")).HSM("two")+site.NativeYAML
	p.ConfigureHSMs(p.Hsm.HSM("one") + p.Hsm.Ceremony + p.Others)
	p.Init("--root-algorithm", "RSA-3072-SHA512", "--issuing-algorithm", "P-256-SHA384")
	p.Start()
	file := func(name string) string { return filepath.Join(p.Dir, name) }
	openssl := func(line string) string {
		return program.Must(t, nil, "openssl", strings.Fields(strings.ReplaceAll(line, "@", p.Dir+"/"))...)
	}
	for name, want := range map[string]x509.SignatureAlgorithm{"root": x509.SHA512WithRSA, "issuing": x509.ECDSAWithSHA384} {
		if got := p.S.CRL(name).SignatureAlgorithm; got != want {
			t.Errorf("the CRL of %s is signed with %v, want %v", name, got, want)
		}
	}
	p.Says(2, "only verify", "key", "create", "old", "--algorithm", "RSA-2048-SHA1")
	p.Act("key", "create", "mine", "--purpose", "digest", "--algorithm", "RSA-2304-SHA384", "--hsm", "one")
	p.Act("key", "create", "code", "--purpose", "code", "--algorithm", "P-256-SHA512", "--hsm", "two")
	text := p.Write("text", "signed long ago")
	p.Run(0, "sign", text, "--key", "code", "--out", file("text.p7s"))
	openssl("cms -verify -binary -inform DER -in @text.p7s -content @text -CAfile @root.pem -purpose any")
	p.Says(4, "names no hash", "sign", text, "--key", "code", "--format", "jws")

	// Finding and showing.
	p.Says(0, "RSA-3072-SHA512", "key", "find", "--public-key", file("root.pem"))
	if out := p.Run(0, "key", "find", strings.ToUpper(p.Key("mine").ID[:12]), "--algorithm", "rsa"); strings.Count(out, "\n") != 2 {
		t.Errorf("by its CKA_ID:\n%s", out)
	}
	p.Says(1, "no key matches", "key", "find", "mine", "--hsm", "two")
	p.Says(0, "RSA-2304-SHA384", "key", "show", "mine")
	p.Says(0, "CN=localhost Root CA", "key", "attributes", "root")

	// An export needs the officers and the SO PIN, whose line is added while the server runs.
	openssl("genrsa -out @wrap.key 2048")
	openssl("pkey -in @wrap.key -pubout -out @wrap.pem")
	export := func(name string, more ...string) []string {
		return append([]string{"key", "export", name, "--to", file("wrap.pem")}, more...)
	}
	p.Says(1, "never leaves the HSMs", export("issuing")...)
	p.Says(1, "native HSMs never leave", export("code")...)
	p.Says(5, "has no so_pin", export("mine")...)
	p.Hsm.More = p.Hsm.Ceremony
	p.Reconfigure()
	said := p.Run(0, "key", "export", "mine", "--request", p.Act(export("mine")...), "--out", file("blob"))
	hash := "sha256"
	if strings.Contains(said, "SHA-1") {
		hash = "sha1"
	}
	blob := p.S.Read("blob")
	p.Write("head", blob[:256])
	p.Write("body", blob[256:])
	openssl("pkeyutl -decrypt -inkey @wrap.key -pkeyopt rsa_padding_mode:oaep -pkeyopt rsa_oaep_md:" + hash + " -in @head -out @aes")
	openssl(fmt.Sprintf("enc -d -id-aes256-wrap-pad -iv A65959A6 -K %x -in @body -out @mine.der", p.S.Read("aes")))
	for _, hash := range []string{"sha1", "sha224", "sha384"} {
		openssl("dgst -" + hash + " -sign @mine.der -keyform DER -out @sig @text")
		p.Run(0, "verify", "--key", "mine", text, "--sig", file("sig"), "--hash", hash)
	}
	p.Run(7, "verify", "--key", "mine", file("head"), "--sig", file("sig"))

	// A device that cannot take copies says so, and keeps saying so.
	odd := site.Played(lookalike.Kryoptic, "")(t, file("odd"))
	p.Others += odd.HSM("odd") + p.Hsm.Ceremony
	p.Reconfigure()
	p.VerifyAll()
	if shown := p.Decide("hsm", "add", "odd"); shown.State != "failed" {
		t.Errorf("it joined: %+v", shown)
	}
	p.Says(0, "replication: native", "hsm", "list")
	p.Run(0, "hsm", "check") // a drained member is no failure
}
