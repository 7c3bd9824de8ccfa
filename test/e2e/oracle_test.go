package e2e

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"chancery/test/fake/oracle"
	"chancery/test/kit/await"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/repo"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

const supportedLabel = "DATA_OBJECT_SUPPORTED_IDEN"

// masterKey is what one SET KEY leaves behind.
type masterKey struct {
	id       string
	handle   oracle.Handle
	metadata []byte // the value of its data object
	tableKey []byte
	wrapped  oracle.Message // the table key, as the database stores it
}

func (k masterKey) label() string { return "ORACLE.TDE.HSM.MK." + k.id }

func (k masterKey) dataLabel() string { return fmt.Sprintf("ORACLE.SECURITY.KM.ENCRYPTION.%X", k.id) }

// tde is a database that is set up as docs/encryption/integrations.md says.
type tde struct {
	*past
	page       *site.PKCS11Page
	paths      *strings.Replacer
	stopAgent  func()
	foreground *oracle.Process // that of the administrator's session
	background *oracle.Process // that of the heartbeat
	keys       []masterKey
	supported  []byte // the value of supportedLabel
	backup     string // of the CA's database, from before the rekey
}

// TestOracleTDE replays the calls of Oracle's Transparent Data Encryption through p11-kit, the relay and the agent.
func TestOracleTDE(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()

	t := story.Of(whole)
	d := newTDE(t, "")
	t.Step("the page's commands set it up", d.setUp)
	t.Step("the first key is set", d.firstKey)
	t.Step("a rekey keeps the earlier key", d.rekey)
	t.Step("table keys are encrypted as OpenSSL does", d.equalsOpenSSL)
	t.Step("heartbeats are not recorded", d.heartbeatsAreNotRecorded)

	t.Step("heartbeats outlast the HSMs", d.hsmsAreLost)
	t.Step("heartbeats outlast the server, and a decryption waits for it", d.serverIsUnavailable)
	t.Step("heartbeats outlast the agent", d.agentRestarts)
	t.Step("a disabled key fails the heartbeat", d.keyIsDisabled)
	t.Step("the export has every object, and no value", d.isExported)
	t.Step("a recovery brings everything back", d.isRecovered)
	t.Step("a restore brings back the manifest, and a later key is generated again", d.isRestored)
	t.Step("a revoked token fails the heartbeat", d.tokenIsRevoked)
}

// TestOracleRidesOutAFailover has the CA's PostgreSQL hang and die, until its standby is promoted.
func TestOracleRidesOutAFailover(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	primary := pgcluster.New(t)
	url := primary.Database()
	standby := primary.Standby(t, true)
	d := newTDE(t, primary.On(url, standby))
	d.setUp()
	d.setKey()
	k := d.keys[0]
	want := d.beat()

	thaw := primary.Freeze()
	d.expect("a heartbeat while the database hangs", d.beat(), want)
	thaw()
	primary.Stop(syscall.SIGKILL)
	finish := oracle.Begin[[]byte](d.foreground, "Decrypt", k.wrapped)
	d.expect("a heartbeat without the database", d.beat(), want)
	standby.Promote()
	d.expect("a heartbeat after the promotion", d.beat(), want)
	tableKey, err := finish()
	d.Check(err)
	d.expect("the table key", tableKey, k.tableKey)
}

func newTDE(t testing.TB, database string) *tde {
	module := program.ForeignLibrary("pkcs11/p11-kit-client.so")
	if module == "" {
		t.Skip("there is no newer p11-kit in PATH; make test-all has one")
	}
	d := &tde{past: newPast(t, database, 1)}
	d.page = site.NewPKCS11Page(d.Site)
	d.page.Text = d.ReadFile(repo.Path("docs/encryption/integrations.md"))
	d.paths = strings.NewReplacer("/opt/p11-kit/lib/pkcs11/p11-kit-client.so", module, "/opt/oracle", d.page.Dir,
		"/usr/local/bin/chancery", program.Chancery, "oinstall", strconv.Itoa(os.Getgid()), "oracle=", strconv.Itoa(os.Getuid())+"=")
	return d
}

func (d *tde) block(name string) string { return d.paths.Replace(d.page.Block(name)) }

// administer runs a block as the CA's administrator.
func (d *tde) administer(name string) string {
	return d.page.Do(strings.TrimSpace(d.block(name)) + " --dir " + d.Dir)
}

// decide runs a block that waits for the officers, and has them approve.
func (d *tde) decide(name string) {
	command := strings.Replace(strings.TrimSpace(d.block(name)), " --wait", "", 1)
	out := d.page.Do(command + " --dir " + d.Dir + " || test $? = 5")
	asked := regexp.MustCompile(`(\w+) waits for `).FindStringSubmatch(out)
	if asked == nil {
		d.T.Fatalf("%s asks nobody:\n%s", command, out)
	}
	d.Approve(asked[1])
}

// importFamilyKey makes the family's key one that the test knows, in family.key.
func (d *tde) importFamilyKey() {
	session := strings.Fields(d.Command(0, "key", "import-session", "--hsm", "alpha", "--out", d.page.Dir+"/wrap.pem"))[1]
	check := d.page.Do(`
		openssl rand -hex 32 > family.key
		openssl rand -hex 32 > aes.key
		tr a-f A-F < aes.key | basenc -d --base16 | openssl pkeyutl -encrypt -pubin -inkey wrap.pem -out key.blob \
			-pkeyopt rsa_padding_mode:oaep -pkeyopt rsa_oaep_md:sha1 -pkeyopt rsa_mgf1_md:sha1
		tr a-f A-F < family.key | basenc -d --base16 > family.bin
		openssl enc -id-aes256-wrap-pad -iv A65959A6 -K $(cat aes.key) -in family.bin >> key.blob
		printf 'chancery/key-check/v1\n' | openssl mac -digest SHA256 -macopt hexkey:$(cat family.key) HMAC`)

	d.Decided("key", "import", "erp", "--purpose", "encryption", "--session", session, "--blob", d.page.Dir+"/key.blob",
		"--check-value", check[:32])
	d.manifest()
}

func (d *tde) setUp() {
	d.importFamilyKey()
	d.decide("connect")
	write(d.T, d.page.Dir, "policies/sealing/erp.yaml", []byte(d.block("policy")))
	d.decide("apply")
	d.page.Do(d.block("login"))
	d.page.Do(d.block("library"))
	d.startAgent()
	d.foreground = d.openKeystore()
	d.background = d.openKeystore()
}

func (d *tde) startAgent() {
	_, d.stopAgent = d.page.Serve(d.block("agent"), "Programs find it")
}

// restartAgent leaves an agent that knows only what the server tells it.
func (d *tde) restartAgent() {
	d.stopAgent()
	d.startAgent()
}

func (d *tde) openKeystore() *oracle.Process {
	p := oracle.Start(d.T, d.paths.Replace("/opt/oracle/extapi/64/hsm/chancery/1/libchancery.so"), d.block("relay"))
	oracle.Call[struct{}](p, "Open", "unused")
	return p
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

// setKey is ADMINISTER KEY MANAGEMENT SET KEY.
func (d *tde) setKey() {
	k := masterKey{id: fmt.Sprintf("06A1B2C3D4E5F60718293A4B5C6D7E8F%02d", len(d.keys)+1)}
	k.handle = oracle.Call[oracle.Handle](d.foreground, "GenerateKey", k.label())
	k.metadata = []byte("metadata " + rand.Text())
	oracle.Call[oracle.Handle](d.foreground, "Create", oracle.Data{Label: k.dataLabel(), Value: k.metadata})
	k.tableKey = randomBytes(48)
	k.wrapped = oracle.Message{Key: k.handle, Padded: true, IV: randomBytes(16), Data: k.tableKey}
	k.wrapped.Data = oracle.Call[[]byte](d.foreground, "Encrypt", k.wrapped)
	d.keys = append(d.keys, k)
}

func (d *tde) expect(what string, got, want []byte) {
	d.T.Helper()
	if !bytes.Equal(got, want) {
		d.T.Errorf("%s is %x, want %x", what, got, want)
	}
}

// findOne expects the same single object with and without its class.
func (d *tde) findOne(p *oracle.Process, label string, class oracle.Class) oracle.Handle {
	d.T.Helper()
	found := oracle.Call[[]oracle.Handle](p, "Find", oracle.Search{Label: label, Class: class})
	byLabel := oracle.Call[[]oracle.Handle](p, "Find", oracle.Search{Label: label})
	if len(found) != 1 || !slices.Equal(found, byLabel) {
		d.T.Fatalf("%s is %v as %s, and %v without a class", label, found, class, byLabel)
	}
	return found[0]
}

func (d *tde) findNone(label string, class oracle.Class) {
	d.T.Helper()
	if found := oracle.Call[[]oracle.Handle](d.foreground, "Find", oracle.Search{Label: label, Class: class}); len(found) > 0 {
		d.T.Errorf("%s is found as %v", label, found)
	}
}

// opensWith is a start of the database: a new process finds these keys and their data objects, and decrypts the table keys.
func (d *tde) opensWith(keys []masterKey) {
	d.T.Helper()
	p := d.openKeystore()
	d.expect(supportedLabel, oracle.Call[[]byte](p, "Read", d.findOne(p, supportedLabel, oracle.DataObject)), d.supported)
	for _, k := range keys {
		d.expect(k.dataLabel(), oracle.Call[[]byte](p, "Read", d.findOne(p, k.dataLabel(), oracle.DataObject)), k.metadata)
		if handle := d.findOne(p, k.label(), oracle.SecretKey); handle != k.handle {
			d.T.Errorf("%s has the handle %d, and %d in another process", k.label(), handle, k.handle)
		}
		d.expect("the table key", oracle.Call[[]byte](p, "Decrypt", k.wrapped), k.tableKey)
	}
}

func (d *tde) firstKey() {
	d.findNone(supportedLabel, oracle.DataObject)
	d.supported = []byte("first " + rand.Text())
	oracle.Call[oracle.Handle](d.foreground, "Create", oracle.Data{Label: supportedLabel, Value: d.supported})
	d.setKey()
	d.opensWith(d.keys)
	d.findNone(d.keys[0].label(), oracle.DataObject)
	if value, err := oracle.Begin[[]byte](d.foreground, "Read", d.keys[0].handle)(); err == nil && len(value) > 0 {
		d.T.Error("the master key can be read")
	}

	d.backup = filepath.Join(d.T.TempDir(), "backup")
	d.Stop()
	site.CopyDatabase(d.T, filepath.Join(d.Dir, "chancery.db"), d.backup)
	d.Start()
}

// rekey also replaces data objects, in both ways that PKCS #11 has.
func (d *tde) rekey() {
	d.setKey()
	d.supported = []byte("second, and longer " + rand.Text())
	oracle.Call[oracle.Handle](d.foreground, "Create", oracle.Data{Label: supportedLabel, Value: d.supported})

	first := &d.keys[0]
	first.metadata = []byte("replaced " + rand.Text())
	object := d.findOne(d.foreground, first.dataLabel(), oracle.DataObject)
	oracle.Call[struct{}](d.foreground, "Change", oracle.Data{Handle: object, Value: first.metadata})
	d.opensWith(d.keys)
	for _, k := range d.keys { // this process has never searched
		d.expect("the table key", oracle.Call[[]byte](d.background, "Decrypt", k.wrapped), k.tableKey)
	}
}

// derivation prints the AES key of the object $name, from family.key and with no code of ours.
const derivation = `
	bytes() { printf %s "$1" | tr a-f A-F | basenc -d --base16; }
	H() { { bytes $(printf %02x $((${#1} + 12))); printf chancery/%s/v1 $1; cat; } | openssl dgst -sha256 -r | cut -c1-$2; }
	id=$({ bytes 00000000; printf 'aes-32 %s' "$name"; } | H object-id 32)
	variant=$(printf %x $((0x$(echo $id | cut -c17) & 3 | 8)))
	id=$(echo $id | sed -E "s/(.{12}).(.{3})./\14\2$variant/")
	nonce=$(bytes $id | H object-key 40)
	K=$({ bytes 00000001; printf chancery/seal/v1; bytes 0001${nonce}00000100; } |
		openssl mac -digest SHA256 -macopt hexkey:$(cat family.key) HMAC)
	openssl kdf -keylen 32 -kdfopt digest:SHA256 -kdfopt mode:EXPAND_ONLY -kdfopt hexkey:$K -kdfopt info:aes-32 HKDF | tr -d ':\n'`

func (d *tde) equalsOpenSSL() {
	for _, k := range d.keys {
		key := d.page.Do("name=erp/" + k.label() + derivation)
		write(d.T, d.page.Dir, "table.key", k.tableKey)
		for flag, padded := range map[string]bool{"": true, "-nopad": false} {
			m := oracle.Message{Key: k.handle, Padded: padded, IV: randomBytes(16), Data: k.tableKey}
			want := []byte(d.page.Do(fmt.Sprintf("openssl enc -aes-256-cbc %s -K %s -iv %x -in table.key", flag, key, m.IV)))
			d.expect("the ciphertext", oracle.Call[[]byte](d.foreground, "Encrypt", m), want)
			m.Data = want
			d.expect("the plaintext", oracle.Call[[]byte](d.foreground, "Decrypt", m), k.tableKey)
		}
	}
}

func (d *tde) heartbeat() oracle.Message {
	return oracle.Message{Key: d.keys[len(d.keys)-1].handle, Padded: true, IV: make([]byte, 16), Data: []byte("heartbeat")}
}

func (d *tde) beat() []byte {
	d.T.Helper()
	return oracle.Call[[]byte](d.background, "Encrypt", d.heartbeat())
}

// entries counts those of the ledger that name the database's service account. The server adds others at any time.
func (d *tde) entries() (n int) {
	db := d.Database()
	defer db.Close()
	head := must1(db.Head(d.T.Context()))
	d.Check(db.Leaves(d.T.Context(), 0, head.Size, func(_ uint64, leaf []byte) error {
		if bytes.Contains(leaf, []byte("machine:erp/")) {
			n++
		}
		return nil
	}))
	return n
}

func (d *tde) heartbeatsAreNotRecorded() {
	before := d.entries()
	first := d.beat()
	afterFirst := d.entries()
	if afterFirst == before {
		d.T.Error("the first heartbeat is not recorded")
	}

	for range 500 {
		d.expect("a heartbeat", d.beat(), first)
	}
	if added := d.entries() - afterFirst; added != 0 {
		d.T.Errorf("500 heartbeats have added %d entries", added)
	}

	await.Until(d.T, "the first key shows its three encryptions", func() bool {
		return regexp.MustCompile(`aes-encrypt +3 by erp`).MatchString(d.administer("uses"))
	})
}

func (d *tde) moveTokens(hsm, from, to string) {
	d.Check(os.Rename(filepath.Join(d.Dir, "hsm", hsm, from), filepath.Join(d.Dir, "hsm", hsm, to)))
}

func (d *tde) hsmsAreLost() {
	want := d.beat()
	k := d.keys[1]
	d.moveTokens("alpha", "tokens", "pocket")
	d.expect("a heartbeat on one HSM", d.beat(), want)
	d.expect("the table key", oracle.Call[[]byte](d.foreground, "Decrypt", k.wrapped), k.tableKey)

	d.moveTokens("beta", "tokens", "pocket")
	await.Until(d.T, "the server has noticed that no HSM is left", func() bool {
		_, err := d.Issue(d.Client(), d.Token(), "away.example.org")
		return err != nil
	})
	d.expect("a heartbeat without HSMs", d.beat(), want)
	finish := oracle.Begin[[]byte](d.foreground, "Decrypt", k.wrapped)
	d.moveTokens("alpha", "pocket", "tokens")
	d.moveTokens("beta", "pocket", "tokens")
	tableKey, err := finish()
	d.Check(err)
	d.expect("the table key", tableKey, k.tableKey)
}

func (d *tde) serverIsUnavailable() {
	want := d.beat()
	k := d.keys[1]
	d.Stop()
	finish := oracle.Begin[[]byte](d.foreground, "Decrypt", k.wrapped)
	d.findOne(d.background, k.label(), oracle.SecretKey)
	d.expect("a heartbeat without the server", d.beat(), want)
	d.Start()
	tableKey, err := finish()
	d.Check(err)
	d.expect("the table key", tableKey, k.tableKey)
}

func (d *tde) agentRestarts() {
	want := d.beat()
	d.stopAgent()
	finish := oracle.Begin[[]byte](d.background, "Encrypt", d.heartbeat())
	d.startAgent()
	got, err := finish()
	d.Check(err)
	d.expect("a heartbeat during the restart", got, want)
}

func (d *tde) heartbeatIsRefused() {
	d.T.Helper()
	for range 2 { // the agent takes the first for a repeat, and has forgotten it by the second
		_, err := oracle.Begin[[]byte](d.background, "Encrypt", d.heartbeat())()
		if !strings.Contains(fmt.Sprint(err), "CKR_USER_NOT_LOGGED_IN") {
			d.T.Errorf("the heartbeat is not refused: %v", err)
		}
	}
}

func (d *tde) keyIsDisabled() {
	want := d.beat()
	name := "erp/" + d.keys[1].label()
	d.Command(0, "encryption", "tenant", "disable", name, "--reason", "incident")
	d.heartbeatIsRefused()
	d.Command(0, "encryption", "tenant", "enable", name, "--reason", "it is over")
	d.expect("a heartbeat", d.beat(), want)
}

func (d *tde) isExported() {
	out := filepath.Join(d.T.TempDir(), "all")
	d.Command(0, "export", "--all", "--config", d.OverlayFile, "--out", out)
	labels := []string{supportedLabel}
	values := [][]byte{d.supported}
	for _, k := range d.keys {
		labels = append(labels, k.label(), k.dataLabel())
		values = append(values, k.metadata, k.tableKey)
	}

	records := d.ReadFile(filepath.Join(out, "tenant-keys.jsonl"))
	for _, label := range labels {
		if !strings.Contains(records, label) {
			d.T.Errorf("the export lacks %s", label)
		}
	}

	d.Check(filepath.WalkDir(out, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}

		text := d.ReadFile(path)
		for _, value := range values {
			for _, form := range []string{string(value), hex.EncodeToString(value), base64.RawStdEncoding.EncodeToString(value)} {
				if strings.Contains(text, form) {
					d.T.Errorf("%s has the secret value %q", path, form)
				}
			}
		}

		return nil
	}))
}

// isRecovered puts back a database that lacks the second key, and has the data objects' earlier values.
func (d *tde) isRecovered() {
	want := d.beat()
	d.Stop()
	site.CopyDatabase(d.T, d.backup, filepath.Join(d.Dir, "chancery.db"))
	d.recover()
	d.expect("a heartbeat", d.beat(), want)
	d.restartAgent()
	d.opensWith(d.keys)
}

func (d *tde) isRestored() {
	d.administer("manifest")
	manifests := must1(filepath.Glob(d.page.Dir + "/manifests/*.manifest.json"))
	d.setKey()
	await.Until(d.T, "status says that the new data object is in no manifest", func() bool {
		out, _ := d.Try("status")
		return strings.Contains(out, "data objects cannot be restored")
	})

	late := d.keys[2]
	var restored *site.KMS
	d.checks = append(d.checks, func(on *site.KMS) { restored = on })
	d.restore("--manifest", manifests[0])
	d.KMS = restored
	d.restartAgent()
	d.opensWith(d.keys[:2])
	d.findNone(late.label(), oracle.AnyClass)
	d.findNone(late.dataLabel(), oracle.AnyClass)
	d.page.Do(d.block("relay") + d.block("again"))
	d.expect("the table key", oracle.Call[[]byte](d.foreground, "Decrypt", late.wrapped), late.tableKey)
}

func (d *tde) tokenIsRevoked() {
	d.beat()
	d.Command(0, "service-account", "revoke", "erp", "--reason", "leaked")
	d.heartbeatIsRefused()
}
