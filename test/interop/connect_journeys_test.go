package interop

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"chancery/internal/certfile"
	"chancery/test/fake/idp"
	"chancery/test/kit/await"
	"chancery/test/kit/browse"
	"chancery/test/kit/expect"
	"chancery/test/kit/loopback"
	"chancery/test/kit/program"
	"chancery/test/kit/repo"
	"chancery/test/kit/site"
)

// mostSteps is what connecting anything may take, besides one vote.
const mostSteps = 7

// TestConnectIsTheOneDoor goes from the overview of a production CA to the first request, and runs what is pasted.
func TestConnectIsTheOneDoor(t *testing.T) {
	t.Parallel()

	ci := newCIService(t)
	ci.issuer = idp.NewTLS(t)
	ci.issuer.Now = time.Time{}
	roots := t.TempDir()
	write(t, roots, "github.pem", certfile.PEM(ci.issuer.Certificate().Raw))
	p := newProduction(t, "signing:\n  allow_networks: [127.0.0.0/8]\n", "SSL_CERT_FILE="+filepath.Join(roots, "github.pem"))

	for _, j := range []struct {
		name string
		walk func(production)
	}{
		{"two servers of a team", production.connectServers},
		{"GitHub Actions", func(p production) { p.connectGitHub(ci) }},
		{"a namespace", production.connectNamespace},
	} {
		t.Run(j.name, func(sub *testing.T) {
			p.t, p.Desk.T = sub, sub
			defer func() { p.t, p.Desk.T = t, t }()
			p.Open("")
			j.walk(p)
		})
	}
}

// submitAndCopy takes the last steps of each journey but the pasting, and returns the lines that the page shows first.
func (p production) submitAndCopy(task *site.Task) string {
	task.Step(browse.Click("#review"), browse.Shown("#ask"))
	task.Step(browse.Click("#ask"))
	p.voteOnPage()
	task.Step(browse.Shown("#arrival[data-progress=waiting]"), browse.Shown(".panes [open] .copy"))
	return p.Script(`document.querySelector('.panes [open] code').textContent`)
}

// onServer runs lines on a host of that name, which has certbot and none of Chancery's programs.
func onServer(t *testing.T, host, lines string) (out string, code int) {
	home := t.TempDir()
	write(t, home, ".config/letsencrypt/cli.ini", []byte("config-dir = etc\nwork-dir = work\nlogs-dir = logs\n"))
	request, _, _ := strings.Cut(lines, " && (") // the timer would change this machine; see TestConnectedServersRenew
	script := "cd\nhostname() { echo " + host + "; }\n" + request
	return program.Run(t, []string{"HOME=" + home, "no_proxy=*", "PATH=/usr/bin:/bin"}, "sh", "-ec", script)
}

func (p production) connectServers() {
	task := p.Task("a team's servers enrol")
	task.Step(browse.Click("#menu-connect"))
	task.Step(browse.Click("#connect-acme"), browse.Shown("#domains"))
	task.Step(site.Enter("#domains", "*.Team.example.lab"))
	lines := p.submitAndCopy(task)
	task.Step() // paste
	task.Done(mostSteps)

	onServer(p.t, "web1.other.example.lab", lines)
	p.Do(browse.Shown("#arrival[data-progress=refused]"))
	p.Contains(p.Text("#arrival"), "web1.other.example.lab")

	for _, host := range []string{"web1.team.example.lab", "web2.team.example.lab"} {
		p.dns.Set(host, "127.0.0.1")
		out, _ := onServer(p.t, host, lines)
		expect.Contains(p.t, "certbot on "+host, out, "Successfully received certificate")
	}
	p.Do(browse.Shown("#arrival[data-progress=arrived]"))
	p.Contains(p.Text("#arrival"), ".team.example.lab")
}

func (p production) connectGitHub(ci *ciService) {
	task := p.Task("GitHub Actions signs with a second person's approval")
	task.Step(browse.Click("#menu-connect"))
	task.Step(browse.Click("#connect-github"), browse.Shown("#repository"))
	task.Step(site.Enter("#repository", "https://github.com/example/app"))

	// Only the test needs these: GitHub has a stand-in, and a production server stamps nothing while no time service sets its clock.
	p.Do(browse.Click("#main form summary"), site.Enter("#issuer", ci.issuer.URL), browse.Click("#no_timestamps"))
	workflow := p.submitAndCopy(task)
	task.Step() // paste
	task.Done(mostSteps)

	ends(p.t, 4, ci.github(p.t, workflow, job{dir: built(p.t), repository: "example/fork", tag: "v1"}))
	p.Do(browse.Shown("#arrival[data-progress=refused]"))
	p.Contains(p.Text("#arrival"), "example/fork")

	release := job{dir: built(p.t), repository: "example/app", tag: "v1"}
	var log program.Output
	step := ci.github(p.t, workflow, release)
	step.Stdout = log.File()
	step.Stderr = log.File()
	if err := step.Start(); err != nil {
		p.t.Fatal(err)
	}

	ended := make(chan error, 1)
	go func() { ended <- step.Wait() }()
	await.Until(p.t, "the job's request arrives", func() bool {
		return len(ended) > 0 || strings.Contains(p.Text("#arrival"), "Waiting for approval")
	})
	if len(ended) > 0 {
		p.t.Fatalf("the job has ended without an approval: %v\n%s", <-ended, log.String())
	}

	p.Do(browse.Click("#arrival a"), browse.Shown("#progress"))
	p.Contains(p.Text("#main"), "job in example/app at v1")
	p.voteAs("bob", p.Script(`location.pathname.split('/').pop()`))
	if err := <-ended; err != nil {
		p.t.Fatalf("the job: %v\n%s", err, log.String())
	}

	signed := must1(filepath.Glob(filepath.Join(release.dir, "dist", "*.exe")))[0]
	program.Must(p.t, nil, "osslsigncode", "verify", "-CAfile", filepath.Join(p.Dir, "root.pem"), "-in", signed)
}

func (p production) connectNamespace() {
	needPrograms(p.t, "etcd", "kube-apiserver", "kubectl")

	task := p.Task("a namespace gets certificates")
	task.Step(browse.Click("#open-palette"), chromedp.SendKeys("#jump", "kubernetes"+kb.Enter), browse.Shown("#namespace"))
	task.Step(site.Enter("#namespace", "shop"))

	dir := p.t.TempDir()
	write(p.t, dir, "describe", []byte(p.Text("#describe-cluster code")))
	write(p.t, dir, "etc/ssl/chancery-root.pem", must1(os.ReadFile(filepath.Join(p.Dir, "root.pem"))))
	cluster := loopback.Start(p.t, loopback.Script{
		Text:  `. "$SCRIPTS/common.sh"; . "$SCRIPTS/connected-namespace.sh"`,
		Dir:   dir,
		Env:   append(certManagerVariables(p.t), "SCRIPTS="+repo.Path("test/interop/testdata/vault")),
		Reach: []string{p.HTTPS},
	})
	cluster.Until("the cluster is described", func() bool { return strings.Contains(cluster.Output(), "\nthe cluster is described") })

	task.Step(site.Enter("#cluster", string(must1(os.ReadFile(filepath.Join(dir, "description"))))))
	write(p.t, dir, "lines", []byte(p.submitAndCopy(task)+"\n"))
	write(p.t, dir, "copied", nil)
	task.Step() // paste
	task.Done(mostSteps)

	cluster.Wait()
	p.Do(browse.Shown("#arrival[data-progress=arrived]"))
	p.Contains(p.Text("#arrival"), "pod chancery-issuer in shop", "example.shop.svc")
}

func TestConnectCommandKnowsEveryDoor(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Start()
	connect := func(args ...string) (id, lines string) {
		t.Helper()
		id = s.Asked(append([]string{"connect"}, args...)...)
		s.Approve(id)
		return id, s.Command(0, "connect", "--request", id)
	}

	t.Run("servers, and nobody else, get the names", func(t *testing.T) {
		id, lines := connect("team", "--for", "acme", "--domains", "team.localhost", "--many")
		for range 2 {
			out, _ := onServer(t, "", recipes(lines)["certbot"])
			expect.Contains(t, "certbot", out, "Successfully received certificate")
		}
		expect.Contains(t, "--watch", s.Command(0, "connect", "--request", id, "--watch"), "The first request has arrived")
		expect.Contains(t, "the provisioner", s.Command(0, "policy", "show", "provisioner", "team"), `"exclusive": true`)
	})

	t.Run("a second namespace joins its cluster", func(t *testing.T) {
		issuer := idp.New(t)
		keys := program.Must(t, nil, "curl", "-fsS", "--noproxy", "*", issuer.URL+"/keys")
		description := s.TempFile("cluster.json", `{"issuer": "https://kubernetes.default.svc"}`+keys)

		connect("k8s", "--for", "kubernetes", "--namespace", "shop", "--cluster", description)
		_, lines := connect("k8s", "--for", "kubernetes", "--namespace", "Blog", "--domains", "blog.example.lab")
		expect.Contains(t, "the lines", lines, "path: k8s/sign/blog")
		for _, kind := range []string{"login", "mount"} {
			policy := s.Command(0, "policy", "show", kind, "k8s")
			expect.Contains(t, "the "+kind, policy, `"shop"`)
			expect.Contains(t, "the "+kind, policy, `"blog"`)
		}

		for want, args := range map[string][]string{
			"is connected already":     {"k8s", "--namespace", "shop"},
			"name one namespace":       {"k8s", "--namespace", "team-*"},
			"cannot get cluster.local": {"k8s", "--namespace", "bank", "--domains", "cluster.local"},
			"there is a login cert":    {"cert", "--namespace", "shop"},
			"paste the whole output":   {"other", "--namespace", "shop"},
		} {
			out, _ := s.Try(append([]string{"connect", "--for", "kubernetes"}, args...)...)
			expect.Contains(t, "the refusal", out, want)
		}
	})

	t.Run("devices", func(t *testing.T) {
		_, lines := connect("switches", "--for", "devices", "--domains", "net.example.lab")
		invite := strings.Replace(lines, "DEVICE-NAME", "core.net.example.lab", 1)
		expect.Contains(t, "the invitation", program.Must(t, nil, "sh", "-ec", invite), "/est/switches")
	})

	t.Run("SSH", func(t *testing.T) {
		id, lines := connect("lab", "--for", "ssh", "--users", "officer:*", "--domains", "example.lab")
		expect.Contains(t, "the setup", program.Must(t, nil, "sh", "-ec", lines), "TrustedUserCAKeys")

		key := filepath.Join(t.TempDir(), "id")
		program.Must(t, nil, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key)
		jane := filepath.Join(t.TempDir(), "jane.pem")
		program.Must(t, nil, program.Chancery, "people", "new-key", "jane", "--out", jane)
		s.Decided("people", "add", "jane", "--public-key", jane+".pub", "--role", "enroller")

		s.Command(0, "ssh", "sign", key+".pub", "--ca", "lab", "--officer", "jane", "--officer-key", jane)
		expect.Contains(t, "--watch", s.Command(0, "connect", "--request", id, "--watch"), "The first request has arrived")
	})
}
