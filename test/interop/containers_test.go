package interop

import (
	"encoding/json/v2"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"chancery/test/fake/hsmfault"
	"chancery/test/kit/container"
	"chancery/test/kit/expect"
	"chancery/test/kit/loopback"
	"chancery/test/kit/manual"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/repo"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// containers is the image, with the named code blocks of its pages.
type containers struct {
	image  *container.Image
	blocks map[string]string
}

func TestContainers(t *testing.T) {
	tier.Real(t)
	tier.WithoutRace(t)
	t.Parallel()

	if os.Geteuid() != 0 {
		t.Skip("only root can boot a container")
	}

	needPrograms(t, "buildah", "ip")
	base := repo.Path("bin/test-base.tar")
	if _, err := os.Stat(base); err != nil {
		t.Skip("the image has no base yet: make bin/test-base.tar")
	}

	packaged(t)
	archive := filepath.Join(t.TempDir(), "image.tar")
	program.Must(t, nil, "sh", repo.Path("deploy/image/build.sh"), base, repo.Path("bin/chancery.deb"), archive)

	c := containers{image: container.Unpack(t, archive), blocks: map[string]string{}}
	for _, page := range []string{"containers", "kubernetes"} {
		for _, m := range tested.FindAllStringSubmatch(manual.Read(t, "docs/operating/"+page+".md"), -1) {
			c.blocks[m[1]] = m[2]
		}
	}

	t.Run("development", c.development)
	t.Run("compose", c.compose)
	t.Run("chart", c.chart)
}

// publish makes a port of a container reachable at localhost on a host.
func publish(t testing.TB, host *container.Network, hostPort string, to *container.Network, port string) {
	host.Forward(hostPort, func() (net.Conn, error) { return to.Dial(t.Context(), port) })
}

// dockerExec defines the one command of docker that the manual's blocks use.
func dockerExec(c *container.Container) string {
	return `docker() { shift; [ "$1" != -i ] || shift; shift; ` + c.Exec() + ` "$@"; }` + "\n"
}

func (c containers) development(t *testing.T) {
	spec := c.image.Defaults(t)
	if spec.User != "65532:65532" {
		t.Errorf("the image runs as %q", spec.User)
	}

	inner := container.NewNetwork(t)
	host := container.NewNetwork(t)
	publish(t, host, "8443", inner, "8443")
	publish(t, host, "8080", inner, "8080")

	dir := t.TempDir()
	for range 2 { // the second start finds the CA of the first, or the root would not verify its certificate
		ca := c.image.Start(t, inner, spec)
		ca.Until("the banner", func() bool { return strings.Contains(ca.Output.String(), "--out demo") })
		_, forHost, _ := strings.Cut(ca.Output.String(), "with a copy of admin.token:\n")
		host.Shell(dir, dockerExec(ca)+c.blocks["image-try"]+forHost+`
			[ -e first.pem ] || cp root.pem first.pem
			openssl verify -CAfile first.pem -untrusted demo.pem demo.pem
			curl -fsS -o page `+regexp.MustCompile(`http://\S+/console/enrol`).FindString(ca.Output.String())+`
			docker exec ca rm www.pem www.key; rm demo.*`)

		if code := ca.Stop(); code != 0 {
			t.Fatalf("exit code %d", code)
		}
	}
}

// databaseWithPassword returns a PostgreSQL that asks the role chancery for its password, and how to reach it.
func databaseWithPassword(t testing.TB) (db *pgcluster.Cluster, folder string, dial func() (net.Conn, error)) {
	db = pgcluster.New(t)
	rules := strings.TrimSpace(db.SQL("postgres", "SHOW hba_file"))
	write(t, "/", rules, []byte("local all chancery scram-sha-256\nlocal all all trust\n"))
	db.SQL("postgres", "SELECT pg_reload_conf()")
	folder = strings.TrimSpace(db.SQL("postgres", "SHOW unix_socket_directories"))
	return db, folder, func() (net.Conn, error) { return net.Dial("unix", folder+"/.s.PGSQL.5432") }
}

const newOfficers = "for name in ada alice bob carol; do rm -f $name.pem*; chancery people new-key $name --out $name.pem; done\n"

// rootOf returns the fingerprint that chancery init has printed.
func rootOf(out string) string { return manual.Find(`Root SHA-256 +(\S+)`, out)[0] }

// composeService is a service as docker compose config prints it.
type composeService struct {
	Entrypoint  []string
	Command     []string
	Environment map[string]string
	Tmpfs       []string
	Secrets     []struct{ Source, Target string }
	Ports       []struct {
		Target    int
		Published string
	}
	Volumes []struct {
		Type, Source, Target string
		ReadOnly             bool `json:"read_only"`
	}
}

// composeProject makes containers as docker compose would.
type composeProject struct {
	Services map[string]composeService
	Secrets  map[string]struct{ File string }

	volumes map[string]string
}

func (p *composeProject) spec(t *testing.T, image *container.Image, name string) container.Spec {
	service := p.Services[name]
	s := image.Defaults(t)
	s.Command = slices.Concat(image.Entrypoint, service.Command)
	if service.Entrypoint != nil {
		s.Command = slices.Concat(service.Entrypoint, service.Command)
	}
	for variable, value := range service.Environment {
		s.Env = append(s.Env, variable+"="+value)
	}

	for _, target := range service.Tmpfs {
		s.Mounts = append(s.Mounts, container.Mount{Source: image.Volume(t, "/var/tmp"), Target: target}) // empty, with mode 1777
	}

	// The containers share the image's files, where the mount point of one container's secret would show in all.
	secrets := image.Volume(t, "/var/tmp")
	for _, secret := range service.Secrets {
		program.Must(t, nil, "cp", "-p", p.Secrets[secret.Source].File, filepath.Join(secrets, filepath.Base(secret.Target)))
	}
	s.Mounts = append(s.Mounts, container.Mount{Source: secrets, Target: "/run/secrets", ReadOnly: true})

	for _, v := range service.Volumes {
		if v.Type == "volume" {
			if p.volumes[v.Source] == "" {
				p.volumes[v.Source] = image.Volume(t, v.Target)
			}
			v.Source = p.volumes[v.Source]
		}
		s.Mounts = append(s.Mounts, container.Mount{Source: v.Source, Target: v.Target, ReadOnly: v.ReadOnly})
	}

	return s
}

func (c containers) compose(t *testing.T) {
	needPrograms(t, "docker-compose")
	dir := t.TempDir()
	for _, name := range []string{"compose.yaml", "chancery.yaml", "database.sql"} {
		write(t, dir, name, []byte(manual.Read(t, "deploy/compose/"+name)))
	}
	host := container.NewNetwork(t)
	host.Shell(dir, newOfficers+c.blocks["compose-secrets"]+"docker-compose --profile operator config --format json >project.json")
	project := composeProject{volumes: map[string]string{}}
	if err := json.Unmarshal(must1(os.ReadFile(dir+"/project.json")), &project, json.MatchCaseInsensitiveNames(true)); err != nil {
		t.Fatal(err)
	}
	_, socket, _ := databaseWithPassword(t)
	project.volumes["database-socket"] = socket
	program.Must(t, nil, "chmod", "a+x", socket)
	program.Must(t, []string{"DB_PASSWORD=" + project.Services["db"].Environment["DB_PASSWORD"]},
		"psql", "-h", socket, "-U", "postgres", "-v", "ON_ERROR_STOP=1", "-f", dir+"/database.sql")
	start := func(s container.Spec) (*container.Container, *container.Network) {
		n := container.NewNetwork(t)
		return c.image.Start(t, n, s), n
	}

	operator := func(name string) *container.Container {
		waiting := project.spec(t, c.image, name)
		waiting.Command = []string{"sleep", "infinity"}
		waiting.Dir = "/tmp"
		started, _ := start(waiting)
		return started
	}

	setup := operator("operator-1")
	root := rootOf(host.Shell(dir, dockerExec(setup)+c.blocks["compose-init"]))
	status := host.Shell(dir, setup.Exec()+" chancery-hsm status || test $? = 8")
	trust := strings.NewReplacer(
		"docker compose run --rm operator-2", operator("operator-2").Exec()+" chancery",
		"LEDGER", manual.Find(`Audit log ID +(\S+)`, status)[0],
		"OFFICERS", manual.Find(`Officers +(\S+)`, status)[0])
	host.Shell(dir, trust.Replace(c.blocks["compose-trust"]))

	for _, name := range []string{"ca-1", "ca-2"} {
		signer, _ := start(project.spec(t, c.image, strings.Replace(name, "ca", "signer", 1)))
		signer.Until("the signer is ready", func() bool { return strings.Contains(signer.Output.String(), "the signer is ready") })

		node, n := start(project.spec(t, c.image, name))
		for _, p := range project.Services[name].Ports {
			publish(t, host, p.Published, n, fmt.Sprint(p.Target))
		}
		node.Until(name+" serves", func() bool { return strings.Contains(node.Output.String(), "msg=serving") })
		host.Shell(dir, node.Exec()+" test ! -e /run/secrets/alpha-pin")
	}
	host.Shell(dir, `
		for port in 8443 8444; do
			chancery login https://localhost:$port --officer ada --officer-key ada.pem --fingerprint `+root+`
			chancery cert issue www.example.internal --out at-$port
		done
		chancery cert show "$(openssl x509 -in at-8443.pem -noout -serial | cut -d= -f2)"
		for port in 8080 8081; do curl -fsS --retry 8 http://localhost:$port/crl/issuing.crl | openssl crl -inform DER -noout; done`)
}

// installChart types the manual's commands against an API server, and leaves what that stored in dir.
func (c containers) installChart(t testing.TB, dir string) {
	// The relay to the database has no TLS. The module counts logins, and passes all calls on to SoftHSM.
	values := regexp.MustCompile(`sslmode=\S+`).ReplaceAllString(c.blocks["chart-values"], "sslmode=disable") + `
        env: {HSMFAULT_CONTROL: /run/vendor/control}
extraVolumes:
  - {name: tokens, persistentVolumeClaim: {claimName: tokens}}
  - {name: vendor, persistentVolumeClaim: {claimName: vendor}}
`
	const mounts = "extraVolumeMounts: [{name: tokens, mountPath: /var/lib/softhsm/tokens}, {name: vendor, mountPath: /run/vendor}]\n"
	values = strings.Replace(values, "signer:\n", "signer:\n  "+mounts, 1)

	for name, text := range map[string]string{
		"values.yaml": values, "alpha-pin": "4711", "alpha-so-pin": "so-4711", "pgpass": "*:*:*:chancery:sesame\n", "db-ca.pem": "",
		"doc.chart-install": c.blocks["chart-install"], "doc.chart-serve": c.blocks["chart-serve"], "mounts.yaml": mounts,
	} {
		write(t, dir, name, []byte(text))
	}

	program.Must(t, nil, "cp", "-r", repo.Path("deploy"), dir)
	scripts := repo.Path("test/interop/testdata/containers")
	loopback.Run(t, loopback.Script{Text: `. "$SCRIPTS/cluster.sh"`, Dir: dir, Env: []string{"SCRIPTS=" + scripts}})
}

// discard returns a connection to a log server that keeps nothing.
func discard() (net.Conn, error) {
	ours, theirs := net.Pipe()
	go func() { _, _ = io.Copy(io.Discard, theirs) }()
	return ours, nil
}

// cluster runs the pods of the chart.
type cluster struct {
	containers
	t        *story.T
	dir      string
	kubelet  *container.Kubelet
	database func() (net.Conn, error)
}

// create starts a pod of a StatefulSet as cluster.sh has kept it. The control counts the logins of this pod alone.
func (c cluster) create(state, set string, ordinal int) (*container.Pod, *hsmfault.Control) {
	vendor := c.t.TempDir()
	control := hsmfault.New(c.t, vendor+"/control")
	program.Must(c.t, nil, "chown", "-R", c.image.User, vendor)
	c.kubelet.Claims["vendor"] = vendor
	c.kubelet.Load(filepath.Join(c.dir, state+".json"))
	p := c.kubelet.Create(set, ordinal)
	p.Network.Forward("5432", c.database)
	p.Network.Forward("514", discard)
	p.Start()
	return p, control
}

// createWaiting is create for a pod that runs no server.
func (c cluster) createWaiting(state, set string, ordinal int) *container.Pod {
	p, _ := c.create(state, set, ordinal)
	p.Until("the pod waits", func() bool { return strings.Contains(p.Output.String(), "waiting") })
	return p
}

// kubectlExec defines the one command of kubectl that the manual's blocks use on a pod.
func kubectlExec(c *container.Container) string {
	return `kubectl() { until [ "$1" = -- ]; do shift; done; shift; ` + c.Exec() + ` "$@"; }` + "\n"
}

// createCA follows the manual in a waiting pod, with a new token. It returns the ledger's ID.
func (c cluster) createCA(state, set string) (ledger string) {
	c.t.Helper()

	delete(c.kubelet.Claims, "tokens")
	p := c.createWaiting(state, set, 0)

	// The clients of this test are curl, and need a bearer token. A CA without an administrator has one.
	create := strings.Replace(c.blocks["chart-init"], "--administrator ada=ada.pem.pub", "", 1) + "kubectl -- cat admin.token >admin.token"

	out := p.Network.Shell(c.dir, newOfficers+kubectlExec(p.Container)+`
		kubectl -- softhsm2-util --init-token --free --label ca-alpha --pin "$(cat alpha-pin)" --so-pin "$(cat alpha-so-pin)"
		`+create)
	write(c.t, c.dir, "root.pem", []byte(out))
	if p.Endpoint(set) != "" || p.Endpoint(set+"-crl") != "" {
		c.t.Error("a Service leads to the waiting pod")
	}
	if code := p.Delete(); code != 0 {
		c.t.Errorf("exit code %d", code)
	}
	return manual.Find(`Audit log ID +(\S+)`, out)[0]
}

// trust follows the manual in the second waiting pod, whose signer has never seen the CA.
func (c cluster) trust(ledger string) {
	c.t.Helper()

	first := c.createWaiting("waiting", "ca", 0)
	status := first.Network.Shell(c.dir, first.Exec()+" chancery-hsm status || test $? = 8")
	first.Delete()

	typed := strings.NewReplacer("LEDGER", ledger, "OFFICERS", manual.Find(`Officers +(\S+)`, status)[0])
	second := c.createWaiting("waiting", "ca", 1)
	second.Network.Shell(c.dir, kubectlExec(second.Container)+typed.Replace(c.blocks["chart-trust"]))
	second.Delete()
}

// checkSeparated looks in the server's container for what only the signer's may have.
func (c cluster) checkSeparated(p *container.Pod) {
	c.t.Helper()

	// The containers of all tests share the image's files, in which others leave their mount points as empty files.
	found := p.Network.Shell(c.dir, p.Exec()+` find /run /var/lib /usr/local/lib ! -empty \
		'(' -name 'alpha-pin*' -o -name identity.key -o -name token.object -o -name libvendor.so ')' 2>/dev/null || true`)
	expect.Equal(c.t, "PINs, keys and modules in the server's container", found, "")

	for _, file := range []string{"/var/lib/chancery-hsm/journals/hsm-alpha.journal", "/run/chancery-hsm/socket"} {
		out := p.Network.Shell(c.dir, p.Exec()+" test -r "+file+"; ! "+p.Exec()+" rm -f "+file)
		expect.Contains(c.t, "removing "+file, out, "Read-only file system")
	}

	status := p.Network.Shell(c.dir, kubectlExec(p.Sidecars["signer"])+c.blocks["chart-signer"])
	expect.Contains(c.t, "the signer's status", status, "Refusals     none")
}

// client runs a script in another pod, where a Service leads to this one.
func (c cluster) client(p *container.Pod, service, servicePort, script string) {
	c.t.Helper()
	port := p.Endpoint(service)
	if port == "" {
		c.t.Fatalf("the pod is not in the Service %s", service)
	}
	n := container.NewNetwork(c.t)
	publish(c.t, n, servicePort, p.Network, port)
	n.Shell(c.dir, script)
}

const fetchCRL = "curl -fsS --retry 8 http://localhost/crl/issuing.crl | openssl crl -inform DER -noout"

// serves waits for a pod's probes, and gets a CRL, and a certificate under the public name and under that of the Service.
func (c cluster) serves(p *container.Pod, set string) {
	c.t.Helper()

	p.Until("the pod has started", func() bool { return p.Passes(p.Startup) })
	p.Until("the pod is ready", func() bool { return p.Passes(p.Readiness) })
	c.client(p, set+"-crl", "80", fetchCRL)

	c.client(p, set, "443", `
		openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout www.key -subj / \
			-addext subjectAltName=DNS:www.example.internal | jq -Rs '{csr: ., profile: "tls-server"}' >request.json
		for name in ca.example.internal `+set+`.pki.svc; do
			curl -fsS --retry 8 --cacert root.pem --resolve $name:443:127.0.0.1 -H "Authorization: Bearer $(cat admin.token)" \
				--json @request.json https://$name/api/v1/certificates
		done`)
}

func (c containers) chart(whole *testing.T) {
	needPrograms(whole, "helm", "etcd", "kube-apiserver", "kubectl")
	t := story.Of(whole)
	db, _, database := databaseWithPassword(t)
	db.SQL("postgres", "CREATE ROLE chancery LOGIN PASSWORD 'sesame'")
	db.SQL("postgres", "CREATE DATABASE chancery OWNER chancery")
	k := cluster{containers: c, t: t, dir: t.TempDir(), database: database}

	modules := t.TempDir()
	program.Must(t, nil, "install", "-d", "-m", "755", modules)
	program.Must(t, nil, "install", "-m", "644", hsmfault.Build(t), modules+"/libvendor.so")
	k.kubelet = &container.Kubelet{
		T: t, Image: c.image, Hosts: []string{"db.example.internal", "logs.example.internal"}, Claims: map[string]string{},
		Derived: map[string]container.Mount{"registry.example.internal/chancery-vendor:1": {Source: modules, Target: "/usr/local/lib"}},
	}
	var first, second *container.Pod

	t.Step("it installs under the restricted profile", func() { c.installChart(t, k.dir) })
	t.Step("with a child signer, one container serves", func() {
		k.createCA("alone-waiting", "alone")
		only, _ := k.create("alone-serving", "alone", 0)
		k.serves(only, "alone")
		expect.Equal(t, "the sidecars", len(only.Sidecars), 0)
		only.Stop()
	})
	t.Step("one pod serves on SQLite, which is backed up and put back", func() {
		k.createCA("sqlite-waiting", "small")
		only, _ := k.create("sqlite-serving", "small", 0)
		k.serves(only, "small")
		only.Network.Shell(k.dir, kubectlExec(only.Container)+c.blocks["chart-backup"])
		only.Delete()

		waiting := k.createWaiting("sqlite-waiting", "small", 0)
		waiting.Network.Shell(k.dir, kubectlExec(waiting.Container)+c.blocks["chart-restore"]+`
			kubectl -- chancery recover audit-log-only --config /etc/chancery/chancery.yaml --request request.json --reason 'an older copy'
			kubectl -- test -s request.json`)
		waiting.Delete()
	})
	t.Step("two pods serve on PostgreSQL", func() {
		k.trust(k.createCA("waiting", "ca"))
		second, _ = k.create("serving", "ca", 1) // an update begins with the last pod, which has never seen the CA
		k.serves(second, "ca")
		first, _ = k.create("serving", "ca", 0)
		k.serves(first, "ca")
	})
	t.Step("the server's container has no PIN and no module, and cannot change the journals", func() { k.checkSeparated(first) })
	t.Step("one is stopped, and the other continues", func() {
		if code := second.Delete(); code != 0 {
			t.Errorf("exit code %d", code)
		}
		k.serves(first, "ca")
	})
	t.Step("a wrong PIN is tried once, however often its pod is restarted or moved", func() {
		var logins uint64
		for range 2 {
			p, hsm := k.create("wrong", "ca", 1)
			for range 4 {
				p.Wait()
				p.Restart()
			}
			if code := p.Wait(); code != 6 || !strings.Contains(p.Output.String(), "under a new name") {
				t.Fatalf("exit code %d: %s", code, p.Output)
			}
			logins += hsm.Count(hsmfault.Login)
			p.Sidecars["signer"].Stop()
		}

		if logins != 1 {
			t.Errorf("%d logins in ten starts", logins)
		}
		k.serves(first, "ca")
	})
	t.Step("the right PIN under a new name cures it", func() {
		second, _ = k.create("corrected", "ca", 1)
		k.serves(second, "ca")
	})
	t.Step("without the database, a pod is alive, not ready, and serves its CRL", func() {
		db.Stop(syscall.SIGINT)
		first.Until("the pod leaves the Service", func() bool { return first.Endpoint("ca") == "" })
		if !first.Passes(first.Liveness) {
			t.Error("the pod would be restarted")
		}
		k.client(first, "ca-crl", "80", fetchCRL)
	})
	t.Step("with the database back, it serves and the audit log verifies", func() {
		db.Start()
		k.serves(first, "ca")
		first.Network.Shell(k.dir, first.Exec()+" chancery audit verify")
	})
}
