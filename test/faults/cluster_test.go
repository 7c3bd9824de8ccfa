package faults

import (
	"crypto/x509"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/test/fake/hsmfault"
	"chancery/test/faults/clients"
	"chancery/test/faults/model"
	"chancery/test/faults/planted"
	"chancery/test/kit/disk"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

const (
	backupHSM      = "far"
	shortRetention = "CHANCERY_SHORT_RETENTION=1" // see cmd/chancery/failpoint.go
)

var (
	hsms     = []string{"alpha", "beta"}
	officers = [2]string{"officer-1", "officer-2"}
)

// cluster is the CA of one run, with its clients. It runs in production mode, but archives after seconds.
type cluster struct {
	t   *testing.T
	dir string // has all that a failure keeps

	nodes    []*node
	users    int                // of each node: 2 with a signer
	postgres *pgcluster.Cluster // nil: SQLite
	pooler   *pooler            // nil: the links lead to PostgreSQL
	database string             // its URL, past the links
	hsms     map[string]*hsmfault.Control
	disks    map[string]*disk.Disk // of each node, the database and the archive; none if the machine cannot make any

	history *model.History
	clients *clients.Clients
	report  *report

	lostSignatures map[keyOnHSM]uint64 // made in times that a recovery gave up

	ledger           string             // the audit log's ID
	sizes            []sizeAt           // since the last recovery
	spare            *pgcluster.Cluster // for restores; nil until the first
	backupsAreBehind bool               // an outage has ended, and nobody has seen them catch up yet
}

func (c *cluster) hasPostgres() bool { return c.postgres != nil }

func (c *cluster) hasSQLite() bool { return c.postgres == nil }

func (c *cluster) hasDisks() bool { return len(c.disks) > 0 }

func (c *cluster) hasSigners() bool { return c.users == 2 }

func (c *cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func newCluster(t *testing.T, nodes, users int) *cluster {
	c := &cluster{
		t: t, users: users, history: model.NewHistory(), hsms: map[string]*hsmfault.Control{}, lostSignatures: map[keyOnHSM]uint64{},
	}
	c.report = newReport(c, nodes)

	// PostgreSQL, the servers and the signers may have users of their own, who must get through to their disks.
	var err error
	c.dir, err = os.MkdirTemp("", "chancery-faults-")
	c.check(err)
	c.check(os.Chmod(c.dir, 0o711))
	t.Cleanup(c.report.close)

	c.makeDisks(nodes)
	c.check(os.Mkdir(filepath.Join(c.dir, "archive", "files"), 0o700))
	c.link("archive-link", "archive/files")
	c.check(os.Mkdir(c.backups(), 0o700))
	c.link("backups-link", "backups")
	c.check(program.BuildChancery())
	program.Must(t, nil, program.Chancery, "backup", "new-key", "--out", c.recoveryKey())
	if nodes > 1 {
		c.postgres = pgcluster.New(t, fmt.Sprint("max_connections=", 50*nodes))
		c.postgres.MoveTo(filepath.Join(c.dir, "database"))
		c.database = c.postgres.Database()
		c.addPooler(nodes)
	}
	for i := range nodes {
		c.addNode(nodeName(i))
	}

	ca := c.create()
	c.ledger = c.ledgerID()
	for _, n := range c.nodes[1:] {
		c.copyFirstNodeTo(n)
	}
	if c.hasSigners() {
		c.moveBehindSigners()
	}
	c.syncDisks()

	c.startAll()
	c.clients = clients.Start(t, ca, c.history)
	return c
}

func nodeName(index int) string { return fmt.Sprint("node-", index+1) }

// makeDisks makes a folder for each machine, on a disk of its own if that is possible.
func (c *cluster) makeDisks(nodes int) {
	names := []string{"archive"}
	if nodes > 1 {
		names = append(names, "database")
	}
	for i := range nodes {
		names = append(names, nodeName(i))
	}
	for _, name := range names {
		c.check(os.Mkdir(filepath.Join(c.dir, name), 0o755))
	}

	disks := map[string]*disk.Disk{}
	for _, name := range names {
		d, err := disk.New(c.t, filepath.Join(c.dir, name))
		if err != nil && *minPowerCuts > 0 {
			c.t.Fatalf("this machine cannot make power cuts: %v", err)
		}
		if err != nil {
			tier.Warn(c.t, "the search for faults makes no power cuts on this machine: %v", err)
			return
		}
		disks[name] = d
	}
	c.disks = disks
}

func (c *cluster) syncDisks() {
	for _, d := range c.disks {
		d.Sync()
	}
}

// link makes the path of the archive or the backups lead to a folder.
func (c *cluster) link(name, folder string) {
	path := filepath.Join(c.dir, name)
	c.check(os.Symlink(folder, path+".new"))
	c.check(os.Rename(path+".new", path))
}

func (c *cluster) addNode(name string) {
	n := &node{Site: site.NewOn(c.t, c.database), c: c, name: name, est: ports.Addr(c.t)}
	n.Dir = filepath.Join(c.dir, name, "data")
	n.UseProductionMode(c.tokens())
	n.Env = []string{shortRetention}
	n.Args = []string{"--clock-is-right"} // the newest entry may be from a clock that had jumped
	if *otherProgram == "" {
		n.UseMovableClock()
	} else {
		n.UseMovableClockOf(*otherProgram)
		c.check(os.WriteFile(n.Program+planted.Suffix, []byte(*plant), 0o600))
	}

	if c.hasPostgres() {
		n.link = newLink(c.t, c.databaseSocket())
	} else {
		n.DatabaseURL = "sqlite:" + filepath.Join(n.Dir, "chancery.db")
	}

	c.nodes = append(c.nodes, n)
	c.t.Cleanup(n.killAll)
}

const settings = `node_id: %[1]s
listen: {https: '%[2]s', http: '%[3]s', est: '%[4]s'}
public_url: %[5]s
public_http_url: %[6]s
database: %[7]s
ledger: {journal: %[8]s/journal/intents, sweep: 1s}
archive: {after: 5s, folder: %[9]s/archive-link}
sealing: {timeout: 30s}
backup: {encrypt_to: [%[9]s/recovery.key.pub], to: [{name: other-site, folder: %[9]s/backups-link, copied_elsewhere: true}]}
hsm:
  signer: child
  backup_dir: %[8]s/manifests
`

const hsmSettings = `    - name: %[1]s
      module: %[2]s
      token: %[1]s
      pin: file:%[3]s/pin
      so_pin: file:%[5]s/%[1]s/so-pin
      env: {SOFTHSM2_CONF: %[3]s/softhsm2.conf, %[4]s}
`

// databaseSetting returns the URL by which a node reaches the database.
func (n *node) databaseSetting() string {
	if n.link == nil {
		return n.DatabaseURL
	}
	through, err := url.Parse(n.DatabaseURL)
	n.c.check(err)
	through.Host = n.link.address
	through.RawQuery = "sslmode=disable"
	return through.String()
}

// create has the first node create the CA, with all that the clients need, and stops it.
func (c *cluster) create() clients.CA {
	first := c.nodes[0]
	plainURL := "http://" + strings.Replace(first.HTTP, "127.0.0.1", "localhost", 1)
	text := fmt.Sprintf(settings,
		first.name, first.HTTPS, first.HTTP, first.est, first.URL(""), plainURL, first.databaseSetting(), first.Dir, c.dir)

	// The signer's user cannot reach the cache in which the module is built.
	module := filepath.Join(c.dir, "hsmfault.so")
	program.Must(c.t, nil, "install", hsmfault.Build(c.t), module)
	text += "  members:\n"
	for _, name := range hsms {
		c.hsms[name] = hsmfault.New(c.t, c.controlFile(name))
		text += c.newToken(name, module, strings.Replace(c.hsms[name].Env()[0], "=", ": ", 1))
	}
	text += "  backups:\n" + c.newToken(backupHSM, site.SoftHSMModule, "") + "      copied_elsewhere: true\n"
	c.check(os.Mkdir(first.Dir, 0o700))
	c.check(os.WriteFile(filepath.Join(first.Dir, "chancery.yaml"), []byte(text), 0o600))

	first.Init("--designate", backupHSM)
	c.setUpFeatures(first)
	c.writeManifest()
	ca := c.describe(first)
	first.Stop()
	return ca
}

// tokens returns the folder of all tokens. It is on no node's disk, as HSMs are machines of their own.
func (c *cluster) tokens() string { return filepath.Join(c.dir, "hsm") }

// newToken initializes a token, and returns its entry in the configuration.
func (c *cluster) newToken(name, module, env string) string {
	dir := filepath.Join(c.tokens(), name)
	site.SoftHSM(c.t, dir, name)
	site.SecretFile(c.t, dir, "pin", "user-pin")
	site.SecretFile(c.t, dir, "so-pin", "so-pin")
	return fmt.Sprintf(hsmSettings, name, module, dir, env, c.nodes[0].SOPINFolder())
}

func (c *cluster) controlFile(member string) string { return filepath.Join(c.dir, member+".control") }

func (c *cluster) setUpFeatures(n *node) {
	for _, name := range slices.Sorted(maps.Keys(clients.Keys)) {
		n.Decided("key", "create", name, "--purpose", clients.Keys[name][0], "--algorithm", clients.Keys[name][1])
	}
	n.Decided("connect", "default", "--for", "ssh", "--file", n.TempFile("ssh.json", clients.SSHPolicy))
	n.Decided("connect", "default", "--for", "devices", "--domains", "example.org")
	n.PutInForce(clients.Policies)
}

// describe collects what the clients must know, and gives them a service account.
func (c *cluster) describe(n *node) clients.CA {
	const year = 365 * 86400
	var app adminapi.ServiceAccount
	account := adminapi.ServiceAccountRequest{Name: "app", Roles: []string{"encrypt", "decrypt"}, Lifetime: year}
	_, err := n.API(n.Client(), n.Token(), "POST", "/api/v1/machines", account, &app)
	c.check(err)

	ca := clients.CA{URL: n.URL(""), AdminToken: n.Token(), AppToken: app.Token}
	ca.Root = site.Certificate(c.t, filepath.Join(n.Dir, "root.pem"))
	ca.Issuer, err = x509.ParseCertificate(n.Published("/ca/issuing.cer"))
	c.check(err)

	for i, name := range officers {
		ca.Officers[i], err = admin.LoadOfficerKey(name, filepath.Join(n.Dir, "officers", name+".pem"))
		c.check(err)
	}
	for _, each := range c.nodes {
		ca.Nodes = append(ca.Nodes, clients.Addresses{HTTPS: each.HTTPS, HTTP: each.HTTP})
	}
	return ca
}

// copyFirstNodeTo gives another node the first one's settings, with its own name, addresses and folder.
func (c *cluster) copyFirstNodeTo(n *node) {
	first := c.nodes[0]
	c.check(os.Mkdir(n.Dir, 0o700))
	for _, name := range []string{"admin.token", "officers", "root.pem", "so-pins", "manifests"} {
		program.Must(c.t, nil, "cp", "-a", filepath.Join(first.Dir, name), n.Dir)
	}

	own := strings.NewReplacer(first.name, n.name, first.HTTPS, n.HTTPS, first.HTTP, n.HTTP, first.est, n.est,
		first.databaseSetting(), n.databaseSetting())
	c.check(os.WriteFile(filepath.Join(n.Dir, "chancery.yaml"), []byte(own.Replace(first.Read("chancery.yaml"))), 0o600))
}

// moveBehindSigners gives each node its own signer, which shares its disk and its clock.
func (c *cluster) moveBehindSigners() {
	program.Must(c.t, nil, "chown", "-R", site.ServerUser, filepath.Join(c.dir, "archive", "files"), c.backups())
	for _, name := range hsms {
		program.Must(c.t, nil, "chown", site.SignerUser, c.controlFile(name))
	}

	for _, n := range c.nodes {
		n.MoveBehindSigner()
	}
}

func (c *cluster) killPostgres() {
	if c.postgres.Running() {
		c.postgres.Stop(syscall.SIGKILL)
	}
}

func (c *cluster) startPostgres() {
	if c.hasPostgres() && !c.postgres.Running() {
		c.postgres.Start()
		c.awaitPooler()
	}
}
