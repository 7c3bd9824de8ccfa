package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"chancery/test/kit/loopback"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/repo"
	"chancery/test/kit/site"
)

// vaultBlocks begins the names of the manual's blocks that TestVaultClients runs.
const vaultBlocks = "vault-"

// TestVaultClients runs the scripts of testdata/vault: real clients of Vault's PKI engine, unchanged, set up as the manual says.
func TestVaultClients(t *testing.T) {
	t.Parallel()
	programs := ports.Addr(t)
	s := site.NewKMS(t, "", "listen:\n  programs: "+programs+"\n")
	c := vaultClients{KMS: s, programs: programs, blocks: readVaultBlocks(), token: s.Machine("deploy", "enroller").Token}
	c.apply(t, map[string]string{"mounts/pki": c.blocks["mount"], "logins/brief": "{method: approle, ttl: 45s}"})

	clients := map[string]func(*testing.T){
		"command": c.plain("command", "vault"), "ansible": c.plain("ansible", "ansible-playbook"),
		"hvac": c.hvac, "tofu": c.tofu, "tofu-transit": c.tofuTransit, "cert-manager": c.certManager,
	}
	var agent sync.WaitGroup // it mostly waits, so it runs beside the others
	agent.Go(func() { t.Run("agent", c.plain("agent", "vault")) })
	for name, run := range clients {
		t.Run(name, run)
	}
	agent.Wait()
	s.AuditVerify()
}

func TestEveryVaultBlockIsRun(t *testing.T) {
	var scripts []string
	for _, file := range must1(filepath.Glob("testdata/vault/*.sh")) {
		scripts = append(scripts, string(must1(os.ReadFile(file))))
	}

	policies := []string{"mount", "cluster-login", "cluster-mount"}
	for name := range readVaultBlocks() {
		runs := func(script string) bool { return strings.Contains(script, "doc."+name) }
		if !slices.ContainsFunc(scripts, runs) && !slices.Contains(policies, name) {
			t.Errorf("no script runs the block %s of the manual", vaultBlocks+name)
		}
	}
}

// vaultClients is one CA for all clients.
type vaultClients struct {
	*site.KMS
	programs string            // the listener that asks for client certificates
	blocks   map[string]string // by their names, without vaultBlocks
	token    string            // of the service account deploy
}

// plain returns the test of a script that needs only a program.
func (c vaultClients) plain(script, needs string) func(*testing.T) {
	return func(t *testing.T) {
		needPrograms(t, needs)
		loopback.Run(t, c.script(t, script))
	}
}

func (c vaultClients) hvac(t *testing.T) {
	if exec.Command("/usr/bin/python3", "-c", "import hvac").Run() != nil {
		t.Skip("there is no python3-hvac; make test-all installs what it can")
	}
	loopback.Run(t, c.script(t, "hvac"))
}

func (c vaultClients) tofu(t *testing.T) { loopback.Run(t, c.script(t, "tofu", vaultProvider(t))) }

func (c vaultClients) tofuTransit(t *testing.T) {
	providers := vaultProvider(t)
	needPrograms(t, "vault")
	c.Generate("customers", "sealing", "HMAC-256")
	c.apply(t, map[string]string{"sealing/customers": `{family: {names: ["tenant-*"], creators: ["machine:tenants/*"]}}`})
	loopback.Run(t, c.script(t, "tofu-transit", providers, "TENANTS_TOKEN="+c.Machine("tenants", "sealer,key=customers").Token))
}

// vaultProvider returns the variable that tells a script where OpenTofu's provider is.
func vaultProvider(t *testing.T) string {
	needPrograms(t, "tofu")
	providers := filepath.Join(must1(exec.LookPath("tofu")), "../../plugins")
	if _, err := os.Stat(providers + "/registry.terraform.io/hashicorp/vault"); err != nil {
		t.Skip("there is no provider for Vault beside tofu; remove bin/foreign-kms, and make test-all installs both")
	}
	return "PROVIDERS=" + providers
}

// certManagerVariables tells a script where cert-manager's controllers and its definitions of resources are.
func certManagerVariables(t *testing.T) []string {
	controllers := program.CertManager(t) // building it downloads the module
	module := program.Must(t, nil,
		"go", "list", "-C", repo.Path("test/certmanager"), "-m", "-f", "{{.Dir}}", "github.com/cert-manager/cert-manager")
	return []string{"CERT_MANAGER=" + controllers, "CRDS=" + strings.TrimSpace(module) + "/deploy/crds"}
}

func (c vaultClients) certManager(t *testing.T) {
	needPrograms(t, "etcd", "kube-apiserver", "kubectl")
	script := c.script(t, "cert-manager", certManagerVariables(t)...)
	cluster := loopback.Start(t, script)
	cluster.Until("the cluster has keys", func() bool { return strings.Contains(cluster.Output(), "\nthe cluster has keys") })

	keys := strings.TrimSpace(string(must1(os.ReadFile(script.Dir + "/jwks.json"))))
	c.apply(t, map[string]string{
		"logins/k8s": strings.Replace(c.blocks["cluster-login"], "JWKS", keys, 1), "mounts/cluster": c.blocks["cluster-mount"],
	})
	write(t, script.Dir, "applied", nil)
	cluster.Wait()
}

// apply puts policies in force that are written in YAML.
func (c vaultClients) apply(t *testing.T, policies map[string]string) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range policies {
		write(t, dir, name+".yaml", []byte(text))
	}
	s := *c.Site
	s.T = t
	s.Decided("apply", "-f", dir)
}

// script prepares a folder for a script of testdata/vault.
func (c vaultClients) script(t *testing.T, name string, env ...string) loopback.Script {
	dir := t.TempDir()
	here := strings.NewReplacer("https://ca.example.internal", c.URL(""), "/etc/", dir+"/etc/")
	for name, text := range c.blocks {
		write(t, dir, "doc."+name, []byte(here.Replace(text)))
	}

	write(t, dir, "etc/ssl/chancery-root.pem", []byte(c.Read("root.pem")))
	write(t, dir, "deploy.token", []byte(c.token+"\n")) // as service-account create writes it
	return loopback.Script{
		Text: `. "$SCRIPTS/common.sh"; . "$SCRIPTS/` + name + `.sh"`,
		Dir:  dir,
		Env: append(env, "CA="+c.URL(""), "PROGRAMS=https://localhost"+port(c.programs), "SITE="+c.Dir,
			"SCRIPTS="+repo.Path("test/interop/testdata/vault"), "PATH="+filepath.Dir(program.Chancery)+":"+os.Getenv("PATH")),
		Reach: []string{c.HTTPS, c.programs},
	}
}

func readVaultBlocks() map[string]string {
	blocks := map[string]string{}
	for _, page := range []string{repo.Path("docs/certificates/vault.md"), repo.Path("docs/clients/cert-manager.md")} {
		for _, m := range tested.FindAllStringSubmatch(string(must1(os.ReadFile(page))), -1) {
			if name, ok := strings.CutPrefix(m[1], vaultBlocks); ok {
				blocks[name] = m[2]
			}
		}
	}
	return blocks
}

func needPrograms(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("there is no %s; make test-all installs what it can", name)
		}
	}
}
