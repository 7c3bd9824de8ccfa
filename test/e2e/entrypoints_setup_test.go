package e2e

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery/api"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/certfile"
	"chancery/internal/p11object"
	"chancery/test/fake/idp"
	"chancery/test/kit/await"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// fullCA is a production CA with every feature in use. Its administrators work at the node of [site.OnDevices], and its clients
// come to the node front, which has the public URL. With SQLite these are the same.
type fullCA struct {
	*site.OnDevices
	t         *story.T
	front     *site.Site
	listeners listenerAddresses // of front
	web       *http.Client

	provider     *idp.Issuer // of pods, builds and single sign-on
	manufacturer struct {
		key  *ecdsa.PrivateKey
		root *x509.Certificate
	}

	// The caller desk has all roles of a client. The others are what rules put in its place.
	desk, reader, narrow, leaked, orphan caller

	policies map[string]string // as they are between rules, by folder and name
	undo     []func()          // of the rule that is being tried
	visits   int
}

type listenerAddresses struct{ https, http, admin, programs, est, metrics string }

// caller is a service account, and a person of the same name and roles.
type caller struct {
	name    string
	roles   []string
	token   string
	inviter string   // the token that creates invitations and external account keys
	owner   []string // flags of the administrator who creates its service accounts; none: the admin token does
	person  *person
}

var (
	clientRoles = []string{"registration-officer", "signer", "encrypt", "decrypt"}
	narrowRoles = []string{"registration-officer,profile=smime", "signer,key=none", "encrypt,key=none", "decrypt,key=none"}
)

// newFullCA creates the CA with init. Given the URL of a PostgreSQL database, it has two nodes.
func newFullCA(t *story.T, on *site.OnDevices, database string) *fullCA {
	on.T = t
	c := &fullCA{OnDevices: on, t: t, provider: idp.NewTLS(t)}
	c.provider.Now = time.Time{}
	c.startNodes(database)
	c.createKeys()
	c.createCallers()
	c.createPolicies()
	c.backUp()
	c.createTenants()
	c.awaitKeys()
	return c
}

func (c *fullCA) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// call uses the API as an administrator.
func (c *fullCA) call(method, path string, body, into any) {
	c.t.Helper()
	_, err := c.S.API(c.web, c.S.Token(), method, "/api/v1/"+path, body, into)
	c.check(err)
}

// read asks a node as an administrator.
func (c *fullCA) read(node *site.Site, path string, into any) {
	c.t.Helper()
	_, err := node.API(c.web, node.Token(), "GET", path, nil, into)
	c.check(err)
}

var waitingRequest = regexp.MustCompile(`([0-9a-f]{16}) waits for`)

// enact runs a command that asks the officers, and has them approve.
func (c *fullCA) enact(args ...string) {
	c.t.Helper()
	out := c.Run(5, args...)
	request := waitingRequest.FindStringSubmatch(out)
	if request == nil {
		c.t.Fatalf("%v names no request:\n%s", args, out)
	}

	if outcome := c.Approve(request[1]); outcome.State != "done" {
		c.t.Fatalf("the request of %v is %s, want done: %s", args, outcome.State, outcome.Reason)
	}
}

const fullSettings = `node_id: %[1]s
features: [acme, signing, encryption, devices, ssh, vault]
listen: {https: '%[2]s', http: '%[3]s', admin: '%[4]s', programs: '%[5]s', est: '%[6]s', metrics: '%[7]s'}
ledger: {journal: @DIR@/%[1]s/intents}
public_url: https://localhost@HTTPS@
public_http_url: http://localhost@HTTP@
database: @DATABASE@
cfssl_auth: true
archive: {after: 90d, folder: @DIR@/archive}
backup: {encrypt_to: [@DIR@/recovery.key.pub], to: [{name: other-site, folder: @DIR@/backups, copied_elsewhere: true}]}
sealing: {timeout: 30s}
signing:
  allow_networks: [127.0.0.0/8]
oidc:
  issuer: '@PROVIDER@'
  client_id: ` + idp.ClientID + `
  client_secret: file:@DIR@/oidc.secret
  roles: {staff: [enroller]}
  allow_networks: [127.0.0.0/8]
hsm:
  signer: child
  backup_dir: @DIR@/%[1]s/manifests
`

func (c *fullCA) startNodes(database string) {
	newAddresses := func() listenerAddresses {
		return listenerAddresses{ports.Addr(c.t), ports.Addr(c.t), ports.Addr(c.t), ports.Addr(c.t), ports.Addr(c.t), ports.Addr(c.t)}
	}
	c.listeners = newAddresses()
	twoNodes := database != ""
	if twoNodes {
		c.Database = database
	}

	hsm := site.PlainHSM(c.t, filepath.Join(c.Dir, "hsm"))
	tokens := "  members:\n" + hsm.HSM("one") + hsm.Ceremony + "  backups:\n" + site.NewBackupToken(c.t, "far")
	shared := strings.NewReplacer("@DIR@", c.Dir, "@HTTPS@", port(c.listeners.https), "@HTTP@", port(c.listeners.http),
		"@DATABASE@", c.Database, "@PROVIDER@", c.provider.URL)
	c.Write("oidc.secret", idp.Secret)
	c.Env = []string{"SSL_CERT_FILE=" + c.Write("provider.pem", string(certfile.PEM(c.provider.Certificate().Raw)))}
	c.check(os.Mkdir(filepath.Join(c.Dir, "archive"), 0o700))
	c.check(os.Mkdir(filepath.Join(c.Dir, "backups"), 0o700))
	program.Must(c.t, nil, c.Bin, "backup", "new-key", "--out", filepath.Join(c.Dir, "recovery.key"))
	configure := func(node string, at listenerAddresses) {
		c.check(os.MkdirAll(filepath.Join(c.Dir, node, "manifests"), 0o700))
		if twoNodes {
			c.Write(node+"/intents.secret", site.DatabaseSecret)
		}

		settings := fmt.Sprintf(fullSettings, node, at.https, at.http, at.admin, at.programs, at.est, at.metrics)
		c.Config = c.Write(node+".yaml", shared.Replace(settings)+tokens)
		c.HTTPS = at.https
		c.HTTP = at.http
	}

	configure("front", c.listeners)
	c.Init()

	// A server does not start while it can read an SO PIN. They are put back afterwards, for the ceremonies of the setup.
	for _, setting := range regexp.MustCompile(`so_pin: file:(\S+)`).FindAllStringSubmatch(tokens, -1) {
		file := setting[1]
		c.check(os.Rename(file, file+".away"))
		defer func() { c.check(os.Rename(file+".away", file)) }()
	}

	c.front = c.Serve()
	c.S = c.front
	if twoNodes {
		configure("back", newAddresses())
		c.S = c.Serve()
	}

	c.Write("root.pem", string(c.front.Published("/roots.pem")))
	c.web = c.front.Client()
}

// createKeys creates two more issuers, the keys of the other services, and the root of a manufacturer of devices.
func (c *fullCA) createKeys() {
	for _, issuer := range []string{
		`{name: wide, issuer: root, subject: {CN: Wide}}`,
		`{name: constrained, issuer: root, subject: {CN: Constrained}, permit: ["dns:inside.example"]}`,
	} {
		c.enact("ceremony", "run", c.Write("ceremony.yaml", "ceremony: Doors\nsteps:\n- intermediate: "+issuer), "--no-wait")
	}

	for _, key := range []struct{ name, purpose, algorithm string }{
		{"data", "sealing", "HMAC-256"},
		{"release", "code", "P-256"},
		{"digests", "digest", "P-256"},
		{"misused", "digest", "P-256"},
		{"stamps", "timestamp", "P-256"},
		{"responder", "ocsp", "P-256"},
		{"aws-access", "secret", "HMAC-256"},
	} {
		c.enact("key", "create", key.name, "--purpose", key.purpose, "--algorithm", key.algorithm)
	}

	maker := &c.manufacturer
	maker.key = newECDSA(c.t)
	root := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Maker"}, NotAfter: time.Now().AddDate(10, 0, 0),
		IsCA: true, BasicConstraintsValid: true,
	}
	maker.root = must1(x509.ParseCertificate(must1(x509.CreateCertificate(rand.Reader, root, root, maker.key.Public(), maker.key))))
}

func (c *fullCA) createCallers() {
	// An administrator would stop the admin token, so ada is an officer who has the roles that she gives.
	key := filepath.Join(c.Dir, "ada.pem")
	program.Must(c.t, nil, c.Bin, "people", "new-key", "ada", "--out", key)
	add := []string{"people", "add", "ada", "--public-key", key + ".pub", "--role", "crypto-officer"}
	for _, role := range clientRoles {
		add = append(add, "--role", role)
	}
	c.enact(add...)

	c.desk = caller{name: "desk", roles: clientRoles}
	c.leaked = caller{name: "leaked", roles: clientRoles}
	c.orphan = caller{name: "orphan", roles: clientRoles, owner: []string{"--officer", "ada", "--officer-key", key}}
	c.reader = caller{name: "reader", roles: []string{"auditor"}}
	c.narrow = caller{name: "narrow", roles: narrowRoles}
	for _, who := range c.callers() {
		file := filepath.Join(c.Dir, who.name+".token")
		c.createAccount(*who, "create", who.name, "--out", file)
		who.token = strings.TrimSpace(c.S.ReadFile(file))
		who.inviter = who.token
		if who != &c.leaked {
			who.person = c.enrolPerson(who.name, who.roles)
		}
	}
}

func (c *fullCA) callers() []*caller {
	return []*caller{&c.desk, &c.reader, &c.narrow, &c.leaked, &c.orphan}
}

// createAccount runs a command that creates a service account with the roles and the owner of a caller.
func (c *fullCA) createAccount(like caller, args ...string) {
	c.t.Helper()
	args = append([]string{"service-account"}, args...)
	for _, role := range like.roles {
		args = append(args, "--role", role)
	}

	if like.owner == nil {
		c.Run(0, args...)
		return
	}
	args = append(args, "--server", c.front.URL(""), "--roots", filepath.Join(c.Dir, "root.pem"))
	program.Must(c.t, nil, c.Bin, append(args, like.owner...)...)
}

// createPolicies has every entry point issue under the profile doors, and gives each caller the hosts below NAME.example.
func (c *fullCA) createPolicies() {
	quote := func(v any) string { return string(must1(json.Marshal(v))) }
	providerKey := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must1(x509.MarshalPKIXPublicKey(c.provider.Key.Public()))})
	podRole := func(who caller) string {
		return `{"namespaces": ["shop"], "service_accounts": ["*"], "grants": ` + quote(who.roles) + `}`
	}
	const usage = `"keys": ["P-256", "RSA-2048"], "validity": "30d", "key_usage": ["digitalSignature"],
		"ext_key_usage": ["serverAuth", "clientAuth"], "subject": {"common_name": "name"}, "names": {"kinds": ["dns"]}`

	c.policies = map[string]string{
		"profiles/doors":  `{` + usage + `, "issuers": ["issuing"]}`,
		"profiles/theirs": `{` + usage + `, "requesters": ["machine:neighbour/*"]}`,
		"issuers/issuing": `{"ocsp": {"enabled": true, "key": "responder"}}`,
		"provisioners/doors": `{"profile": "doors", "external_account_required": true,
			"groups": {"ours": {"names": {"permit": ["desk.example", "leaked.example", "orphan.example"]},
				"preapproved": ["desk.example", "leaked.example", "orphan.example"]}}}`,
		"mounts/pki": `{"roles": {"web": {"profile": "doors", "requesters": ["machine:*"], "names": ["dns:*.{account}.example"]}}}`,
		"mounts/mesh": `{"issuer": "root", "intermediate": {"max_ttl": "2d", "permit": ["dns:example"], "requesters":
			["machine:desk/*", "machine:reader/*", "machine:narrow/*", "machine:leaked/*", "machine:orphan/*"]}}`,
		"enrolments/doors": `{"protocols": ["est", "scep"], "profile": "doors", "names": ["dns:**.example"], "scep": {"per_second": 10000},
			"service_accounts": {"requesters": ["machine:*"], "names": ["dns:*.{account}.example"]},
			"manufacturers": [{"roots": ` + quote(string(certfile.PEM(c.manufacturer.root.Raw))) + `, "serials": ["*"],
				"names": ["dns:{serial}.desk.example"]}]}`,
		"ssh/default": `{"users": {"roles": {"default": {"requesters": ["machine:*"], "principals": ["ci-{account}"]}}},
			"hosts": {"roles": {"default": {"principals": ["dns:**.example"]}}}}`,
		"logins/k8s": `{"method": "kubernetes", "issuer": ` + quote(c.provider.URL) + `, "keys": [` + quote(string(providerKey)) + `],
			"audiences": ["` + podAudience + `"],
			"roles": {"desk": ` + podRole(c.desk) + `, "reader": ` + podRole(c.reader) + `, "narrow": ` + podRole(c.narrow) + `}}`,
		"logins/ci": `{"method": "jwt", "issuer": ` + quote(c.provider.URL) + `, "keys": [` + quote(string(providerKey)) + `],
			"audiences": ["` + podAudience + `"],
			"roles": {"desk": {"claims": {"sub": ["desk"]}, "grants": ["signer"]},
				"narrow": {"claims": {"sub": ["narrow"]}, "grants": ["signer,key=none"]}}}`,
		"sealing/data": `{"openers": ["machine:*", "officer:*"], "family": {"names": ["ours-*", "theirs-*", "data/*"], "creators": ["*"],
			"only": {"machine:*": ["ours-*", "data/ours-*"], "officer:*": ["ours-*"]}}}`,
		"signing/release": `{"formats": ["cms"]}`,
		"signing/digests": `{"formats": ["digest"]}`,
	}
	for _, who := range c.callers() {
		c.policies["xks/"+who.name] = `{"keys": ["data"], "machines": ["` + who.name + `"]}`
	}

	// These two commands also generate the keys of SCEP and SSH.
	c.enact("connect", "doors", "--for", "devices", "--domains", "example")
	c.enact("connect", "default", "--for", "ssh", "--file", c.Write("ssh.json", c.policies["ssh/default"]))
	c.putInForce(c.policies)
}

// applying returns the command that asks for policies.
func (c *fullCA) applying(policies map[string]string) []string {
	dir := c.t.TempDir()
	for name, text := range policies {
		write(c.t, dir, name+".json", []byte(text))
	}
	return []string{"apply", "-f", dir}
}

func (c *fullCA) putInForce(policies map[string]string) {
	c.t.Helper()
	c.enact(c.applying(policies)...)
	c.awaitFront()
}

func (c *fullCA) retire(profile string) {
	c.t.Helper()
	c.enact("profile", "retire", profile)
	c.awaitFront()
}

// awaitFront waits until the front node has read the other's entries. Only then does it know of a changed policy or an SSH
// revocation, as docs/security/model.md#what-the-audit-log-cannot-prove says. All other rules must hold without this wait.
func (c *fullCA) awaitFront() {
	newest := c.newestEntries(c.S, 1)[0].Index
	await.Until(c.t, "the front node has read the other's entries", func() bool { return c.newestEntries(c.front, 1)[0].Index >= newest })
}

// newestEntries returns the last operations in the audit log that a node knows of.
func (c *fullCA) newestEntries(node *site.Site, count int) []api.Entry {
	var list api.EntryList
	c.read(node, fmt.Sprint("/api/v1/ledger/entries?limit=", count), &list)
	return list.Entries
}

// change puts JSON merge patches (RFC 7396) of policies in force, until the rule has been tried.
func (c *fullCA) change(patches map[string]string) {
	c.t.Helper()
	before := map[string]string{}
	changed := map[string]string{}
	for name, patch := range patches {
		before[name] = c.policies[name]
		changed[name] = patched(c.policies[name], patch)
	}

	c.putInForce(changed)
	c.afterwards(func() { c.putInForce(before) })
}

func patched(document, patch string) string {
	var into, from members
	if json.Unmarshal([]byte(document), &into) != nil || json.Unmarshal([]byte(patch), &from) != nil {
		return patch // only objects are merged
	}

	for name, value := range from {
		old := must1(json.Marshal(into[name]))
		if into[name] != nil {
			value = json.RawMessage(patched(string(old), string(must1(json.Marshal(value)))))
		}
		into[name] = value
	}
	return string(must1(json.Marshal(into)))
}

// afterwards registers a step for when the rule has been tried at all entry points. The last one runs first.
func (c *fullCA) afterwards(step func()) { c.undo = append(c.undo, step) }

func (c *fullCA) backUp() {
	c.enact("hsm", "backup", "far", "--designate")
	c.enact("hsm", "backup", "far")
	c.Run(0, "hsm", "backup", "far", "--out", filepath.Join(c.Dir, "manifests"))
}

func (c *fullCA) createTenants() {
	for _, tenant := range []string{"ours", "theirs"} {
		c.Run(0, "encryption", "tenant", "create", tenant+"-key")
		object := p11object.Attributes{Kind: p11object.AES, Label: tenant + "-object", Size: 32}
		c.call("POST", "sealing/objects/create", p11object.New{Family: "data", Attributes: object}, nil)
	}
}

// findings returns what status says at both nodes, except that this CA was created for any name.
func (c *fullCA) findings() (all []string) {
	for _, node := range slices.Compact([]*site.Site{c.S, c.front}) {
		var status api.Status
		c.read(node, "/api/v1/status", &status)
		for _, f := range status.Findings {
			// This CA has an admin token, a child signer, its SO PINs and any name, all on purpose.
			if f.Job != "security" {
				all = append(all, fmt.Sprintf("%s at %s: %s", f.Check, status.Node, f.Text))
			}
		}
	}
	return all
}

// usedKeys are the keys in the HSM that the entry points use.
var usedKeys = []string{"issuing", "root", "ssh-user", "ssh-host", "data", "release", "digests"}

// awaitKeys waits until the front node can use the keys that were generated, backed up or enabled at the other.
func (c *fullCA) awaitKeys() {
	for _, name := range usedKeys {
		await.Until(c.t, "the front node can use the key "+name, func() bool {
			var key hsmapi.Key
			c.read(c.front, "/api/v1/keys/"+name, &key)
			return key.State == "usable"
		})
	}
	await.Until(c.t, "the front node encrypts", func() bool { return sealByREST(c.newVisit(nil, c.desk)) == nil })
}
