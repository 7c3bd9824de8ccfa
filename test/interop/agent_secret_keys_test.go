package interop

import (
	"bytes"
	"encoding/binary"
	"encoding/csv"
	"encoding/hex"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"chancery/test/kit/manual"
	"chancery/test/kit/repo"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// TestAgentSecretKeys follows docs/signing/pkcs11.md#aes-and-hmac with a family whose key is known. What pkcs11-tool and Java get
// from the agent must equal what OpenSSL computes from that key.
func TestAgentSecretKeys(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	f := newKnownFamily(t)
	f.decide("connect", "--out", filepath.Join(f.Dir, "app.token"))
	write(t, f.Dir, "policies/sealing/app-keys.yaml", []byte(f.block("policy")))
	f.decide("apply")
	endAgent := f.startAgent("app.token", "agent")
	for _, module := range []string{"debian", "foreign"} {
		t.Run("pkcs11-tool/"+module, func(t *testing.T) { secretKeysOfTool(f.with(t, module)) })
	}
	endAgent()

	addSigningKey(f)
	f.startAgent("both.token", "java-agent")
	f.Do("javac -J" + briefJVM + " -d . " + repo.Path("test/interop/testdata/agent/Compare.java"))
	for _, c := range []struct{ java, module string }{{"debian", "debian"}, {"debian", "foreign"}, {"foreign", "foreign"}} {
		t.Run(c.java+" java/"+c.module, func(t *testing.T) { secretKeysOfJava(f.with(t, c.module), c.java) })
	}
	f.server.AuditVerify()
}

// knownFamily is the family app-keys, whose key the test has imported, and the pages that use it.
type knownFamily struct {
	*site.PKCS11Page
	server    *site.KMS
	setupDir  string // has what the subtests share
	key       []byte
	generated map[string]uint32 // keys so far, by label
	module    string
	passesAES bool // the module is of p11-kit 0.25 or later
}

func newKnownFamily(t *testing.T) *knownFamily {
	s := site.NewKMS(t, "", "")
	f := &knownFamily{PKCS11Page: site.NewPKCS11Page(s.Site), server: s, generated: map[string]uint32{}}
	f.Text = manual.Read(t, "docs/signing/pkcs11.md#aes-and-hmac")
	f.setupDir = f.Dir
	f.key = []byte("thirty-two bytes that are known.")

	wrapping := filepath.Join(f.Dir, "wrap.pem")
	session := strings.Fields(s.Command(0, "key", "import-session", "--hsm", "alpha", "--out", wrapping))[1]
	transport := f.openssl(nil, "rand", "32")
	first := f.openssl(transport, "pkeyutl", "-encrypt", "-pubin", "-inkey", wrapping,
		"-pkeyopt", "rsa_padding_mode:oaep", "-pkeyopt", "rsa_oaep_md:sha1", "-pkeyopt", "rsa_mgf1_md:sha1")
	second := f.openssl(f.key, "enc", "-id-aes256-wrap-pad", "-iv", "A65959A6", "-K", hex.EncodeToString(transport))
	write(t, f.Dir, "key.blob", slices.Concat(first, second))
	check := f.hmac("SHA256", f.key, []byte("chancery/key-check/v1\n"))[:16]
	s.Decided("key", "import", "app-keys", "--purpose", "encryption", "--session", session, "--blob", filepath.Join(f.Dir, "key.blob"),
		"--check-value", hex.EncodeToString(check))
	return f
}

// with returns the family for a subtest that loads one of [clientModules], in a folder of its own.
func (f *knownFamily) with(t *testing.T, module string) *knownFamily {
	server := *f.Site
	server.T = t
	page := *f.PKCS11Page
	page.Site = &server
	page.Dir = t.TempDir()

	sub := *f
	sub.PKCS11Page = &page
	sub.module = clientModules(t)[module]
	if sub.module == "" {
		t.Skip("a newer p11-kit is missing; make bin/foreign, and add it to PATH")
	}

	sub.passesAES = strings.Contains(sub.do(withTool+"--list-mechanisms"), "AES-CBC")
	if module == "foreign" && !sub.passesAES {
		t.Fatal("the newer p11-kit does not list AES-CBC")
	}

	return &sub
}

// block returns a block of the pages, for this user and the subtest's module.
func (f *knownFamily) block(name string) string {
	f.T.Helper()
	return strings.NewReplacer("--group shop", "--group "+strconv.Itoa(os.Getgid()), "shop=", strconv.Itoa(os.Getuid())+"=",
		"/opt/p11-kit/lib/pkcs11/p11-kit-client.so", f.module, "-f policies", "-f "+f.Dir+"/policies").Replace(f.Block(name))
}

// do runs shell lines with the page's variables.
func (f *knownFamily) do(lines string) string {
	f.T.Helper()
	return f.Do(f.block("environment") + lines)
}

// decide runs the command of a block, and has the officers approve it.
func (f *knownFamily) decide(block string, more ...string) {
	f.T.Helper()
	args := strings.Fields(strings.Replace(f.block(block), "--wait", "", 1))[1:]
	f.Decided(append(args, more...)...)
}

func (f *knownFamily) startAgent(tokenFile, block string) (end func()) {
	f.T.Helper()
	f.Do(fmt.Sprintf("chancery login %s --roots %s/root.pem --context app --token-file %s", f.URL(""), f.server.Dir, tokenFile))
	_, end = f.Serve(f.block(block), "Programs find it")
	return end
}

func (f *knownFamily) file(name string) []byte {
	f.T.Helper()
	return []byte(f.ReadFile(filepath.Join(f.Dir, name)))
}

func (f *knownFamily) openssl(input []byte, args ...string) []byte {
	f.T.Helper()

	var complaints bytes.Buffer
	cmd := exec.CommandContext(f.T.Context(), "openssl", args...)
	cmd.Dir = f.Dir
	cmd.Stdin = bytes.NewReader(input)
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		f.T.Fatalf("openssl %s: %v\n%s%s", strings.Join(args, " "), err, out, &complaints)
	}

	return out
}

func (f *knownFamily) hmac(hash string, key, message []byte) []byte {
	f.T.Helper()
	return f.openssl(message, "mac", "-binary", "-digest", hash, "-macopt", "hexkey:"+hex.EncodeToString(key), "HMAC")
}

func (f *knownFamily) cbc(key, iv, plaintext []byte, more ...string) []byte {
	f.T.Helper()
	args := []string{"enc", "-aes-256-cbc", "-K", hex.EncodeToString(key), "-iv", hex.EncodeToString(iv)}
	return f.openssl(plaintext, append(args, more...)...)
}

// digest is H of docs/reference/encodings.md.
func (f *knownFamily) digest(name string, input []byte) []byte {
	context := "chancery/" + name + "/v1"
	return f.openssl(slices.Concat([]byte{byte(len(context))}, []byte(context), input), "dgst", "-sha256", "-binary")
}

// nextKey computes the next key of 32 bytes that is generated under a label, with none of Chancery's code.
func (f *knownFamily) nextKey(label, kind string) []byte {
	earlier := binary.BigEndian.AppendUint32(nil, f.generated[label])
	f.generated[label]++
	id := f.digest("object-id", append(earlier, kind+"-32 app-keys/"+label...))[:16]
	id[6] = id[6]&0x0f | 0x40 // the version and variant of a UUID
	id[8] = id[8]&0x3f | 0x80
	nonce := f.digest("object-key", id)[:20]
	message := slices.Concat([]byte("\x00\x00\x00\x01chancery/seal/v1\x00\x01"), nonce, []byte("\x00\x00\x01\x00"))
	derived := f.hmac("SHA256", f.key, message)
	return f.openssl(nil, "kdf", "-binary", "-keylen", "32", "-kdfopt", "digest:SHA256", "-kdfopt", "mode:EXPAND_ONLY",
		"-kdfopt", "hexkey:"+hex.EncodeToString(derived), "-kdfopt", "info:"+kind+"-32", "HKDF")
}

func (f *knownFamily) equal(what string, got, want []byte) {
	f.T.Helper()
	if !bytes.Equal(got, want) {
		f.T.Errorf("%s: %d bytes %.32x, want %d bytes %.32x", what, len(got), got, len(want), want)
	}
}

// checkUses compares what the ledger counts for a key, by action.
func (f *knownFamily) checkUses(label string, want map[string]int) {
	f.T.Helper()

	shown := f.Command(0, "encryption", "tenant", "show", "app-keys/"+label, "--csv")
	rows := must1(csv.NewReader(strings.NewReader(shown)).ReadAll())
	action := slices.Index(rows[0], "action")
	uses := slices.Index(rows[0], "uses")
	got := map[string]int{}
	for _, row := range rows[1:] {
		got[row[action]] += must1(strconv.Atoi(row[uses]))
	}

	if !maps.Equal(got, want) {
		f.T.Errorf("the ledger counts %v for %s, want %v", got, label, want)
	}
}

// withTool begins a line that runs pkcs11-tool.
const withTool = "pkcs11-tool --module $PKCS11_MODULE_PATH "

func secretKeysOfTool(f *knownFamily) {
	report := bytes.Repeat([]byte("a report "), 300) // three parts of pkcs11-tool
	write(f.T, f.Dir, "report.pdf", report)
	if f.passesAES {
		toolEncrypts(f, report)
	} else {
		toolCannotEncrypt(f)
		write(f.T, f.Dir, "report.enc", report)
	}
	toolAuthenticates(f)

	write(f.T, f.Dir, "note.txt", []byte("the note's text\n"))
	if out := f.do(f.block("data")); !strings.Contains(out, "the note's text\n") {
		f.T.Errorf("the data object is not read back:\n%s", out)
	}
	f.do(withTool + "--generate-random 48 -o random")
	if random := f.file("random"); len(random) != 48 || bytes.Equal(random, make([]byte, 48)) {
		f.T.Errorf("the random bytes are %x", random)
	}

	f.do(withTool + "--delete-object --type data --label note")
	f.do(withTool + "--delete-object --type secrkey --id 01")
	f.do(withTool + "--delete-object --type secrkey --id 02")
	if out := f.do(withTool + "--list-objects"); strings.Contains(out, "label:") {
		f.T.Errorf("objects are left:\n%s", out)
	}
}

func toolEncrypts(f *knownFamily, report []byte) {
	key := f.nextKey("orders", "aes")
	f.do(f.block("aes") + "printf $IV > iv")
	iv := must1(hex.DecodeString(string(f.file("iv"))))
	f.equal("report.enc", f.file("report.enc"), f.cbc(key, iv, report))
	f.equal("copy.pdf", f.file("copy.pdf"), report)
	f.checkUses("orders", map[string]int{"aes-encrypt": 4, "aes-decrypt": 4}) // three parts and the last block

	for _, c := range []struct {
		mechanism string
		length    int
		flags     []string
	}{{"AES-CBC-PAD", 21, nil}, {"AES-CBC-PAD", 2048, nil}, {"AES-CBC", 32, []string{"-nopad"}}, {"AES-CBC", 2064, []string{"-nopad"}}} {
		what := fmt.Sprintf("%s of %d bytes", c.mechanism, c.length)
		write(f.T, f.Dir, "plain", report[:c.length])
		f.do(withTool + "--encrypt --id 01 --iv $(cat iv) -i plain -o encrypted -m " + c.mechanism)
		f.equal(what, f.file("encrypted"), f.cbc(key, iv, report[:c.length], c.flags...))
		f.do(withTool + "--decrypt --id 01 --iv $(cat iv) -i encrypted -o decrypted -m " + c.mechanism)
		f.equal(what+", decrypted", f.file("decrypted"), report[:c.length])
	}
}

// toolCannotEncrypt shows how far p11-kit 0.24 goes: it generates the key, and refuses the mechanism.
func toolCannotEncrypt(f *knownFamily) {
	f.nextKey("orders", "aes")
	out, err := f.Shell(f.block("environment") + f.block("aes")).CombinedOutput()
	if err == nil || !bytes.Contains(out, []byte("CKR_MECHANISM_INVALID")) {
		f.T.Errorf("AES-CBC with a module that does not list it: %v\n%s", err, out)
	}
	f.checkUses("orders", map[string]int{})
}

func toolAuthenticates(f *knownFamily) {
	key := f.nextKey("receipts", "hmac")
	if out := f.do(f.block("hmac")); !strings.Contains(out, "Signature is valid") {
		f.T.Errorf("the HMAC does not verify:\n%s", out)
	}
	f.equal("report.mac", f.file("report.mac"), f.hmac("SHA256", key, f.file("report.enc")))
	f.checkUses("receipts", map[string]int{"hmac": 1, "verify-hmac": 1})

	write(f.T, f.Dir, "short", []byte("one call"))
	out := f.do(withTool + "--verify -m SHA256-HMAC --id 02 -i short --signature-file report.mac")
	if !strings.Contains(out, "Invalid signature") {
		f.T.Errorf("the HMAC of other data:\n%s", out)
	}
	hashes := []string{"SHA-1", "SHA256", "SHA384", "SHA512"}
	if f.passesAES {
		hashes = append(hashes, "SHA224")
	}
	for _, hash := range hashes {
		f.do(withTool + "--sign --id 02 -i short -o short.mac -m " + hash + "-HMAC")
		f.equal(hash+"-HMAC", f.file("short.mac"), f.hmac(hash, key, f.file("short")))
	}
}
