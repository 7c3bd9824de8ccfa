package interop

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"html"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"chancery/internal/certfile"
	"chancery/test/kit/await"
	"chancery/test/kit/browse"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/web/console/kit"
)

// snippetsScript follows the console's links, to one page of each kind, and returns the text of all that can be copied.
const snippetsScript = `(async () => {
	const queue = ['/console/', '/console/keys/document', '/console/ledger/1'], kinds = new Set(), found = new Set();
	const read = async answer => {
		const text = await answer.text(), plain = s => s.replace(/&#(\d+);/g, (_, n) => String.fromCharCode(n))
			.replaceAll('&lt;', '<').replaceAll('&gt;', '>').replaceAll('&amp;', '&');
		for (const m of text.matchAll(/<pre><code[^>]*>([^<]*)/g)) found.add(plain(m[1]));
		for (const m of text.matchAll(/href="(\/console\/[^"#?.]*)[?"]/g)) {
			const kind = m[1].replace(/^(\/console\/(keys|signing|hsm|policies\/profile))\/[^/]+/, '$1/*').replace(/[\w-]{16,}|\d+/g, '*');
			if (!kinds.has(kind) && !/export|ledger\/\d|officers\/roles/.test(m[1])) queue.push(m[1]);
			kinds.add(kind);
		}
	};
	for (const path of queue) await read(await fetch(path));
	const form_token = document.querySelector('[name=form_token]').value;
	const body = new URLSearchParams({form_token, label: 'pasted', provisioner: 'default', days: '1', reusable: 'yes'});
	await read(await fetch('/console/acme/bindings/new', {method: 'POST', body}));
	return [...found].join('\0');
})()`

// pastedLines runs the shell lines of the console's pages, in an empty folder and without Chancery on the PATH.
func pastedLines(d *site.Desk) {
	bin := filepath.Dir(program.Verifier(d.T))
	program.Signer(d.T)
	dir := d.T.TempDir()
	program.Must(d.T, nil, "install", "-D", program.Lego(d.T), dir+"/tools/lego")
	d.Line().Run(5, "key", "create", "pasted") // its page has the officers' lines
	d.Open("")
	write(d.T, dir, "FILE", []byte("# a file to sign, and a list of endpoints\n"+d.S.HTTPS+" localhost\n"))
	write(d.T, dir, "entry-1.proof.json", []byte(d.Fetch("ledger/1/proof.json")))
	paste := func(line string) (string, int) {
		env := []string{"HOME=" + dir, "XDG_CONFIG_HOME=", "PATH=" + dir + "/tools:" + os.Getenv("PATH")}
		return program.Run(d.T, env, "sh", "-c", "cd && "+line)
	}
	disruptive := regexp.MustCompile(` (hsm (drain|fence|remove)|key (disable|destroy)) `)
	ran := 0
	for line := range strings.SplitSeq(d.Script(snippetsScript), "\x00") {
		if !regexp.MustCompile(`^('?/|chancery|curl |certbot |lego |[A-Z_]+=)`).MatchString(line) {
			continue
		}
		if strings.Contains(line, "chancery login ") && !strings.Contains(line, "--token-file") {
			continue // it waits for a person; see TestLoginInTheBrowser
		}

		if strings.Contains(line, " --kid=") { // for lego 4, which distributions have; it cannot read the account that lego 5 has stored
			line = strings.Replace(line, " lego ", " /usr/bin/lego --path lego4 ", 1)
		}
		if disruptive.MatchString(line) {
			line += " --dry-run"
		}

		out, code := paste(line)
		if ran++; strings.Contains(line, " hsm backup NAME ") { // no backup token has that name, and the server says so
			d.Contains(out, "NAME")
		} else if code != 0 && code != 5 {
			d.T.Errorf("%s\nexit code %d: %.600s", line, code, out)
		}
	}
	if d.T.Logf("%d lines were run", ran); ran < 40 {
		d.T.Error("too few lines were found")
	}

	// The lines of a production console, on a machine that has nothing yet.
	root := sha256.Sum256(must1(certfile.Certificates([]byte(d.S.Read("root.pem"))))[0])
	shell := kit.Shell{
		URL: d.S.URL(""), HTTPURL: strings.TrimSuffix(d.Base, "/console/"), RootSHA256: kit.Fingerprint(root[:]), BinDir: bin,
	}
	for _, line := range []kit.Snippet{
		shell.Login() + " --token-file -", shell.Command("cert list", "-state:revoked"), shell.Curl("/api/v1/officers"),
		shell.SignClient("policy explain document"), shell.Local("logout"),
	} {
		if out, code := paste("export no_proxy='*' && " + string(line) + " < " +
			kit.ShellQuote(filepath.Join(d.S.Dir, "admin.token"))); code != 0 {
			d.T.Errorf("%s\nexit code %d: %.600s", line, code, out)
		}
	}
}

var snippetOnPage = regexp.MustCompile(`<code[^>]*>([^<]*)`)

// snippets returns the code on a page that contains a text.
func snippets(page, with string) (out []string) {
	for _, m := range snippetOnPage.FindAllStringSubmatch(page, -1) {
		if code := html.UnescapeString(m[1]); strings.Contains(code, with) {
			out = append(out, code)
		}
	}
	return out
}

func snippet(d *site.Desk, page, with string) string {
	d.T.Helper()
	found := snippets(page, with)
	if len(found) != 1 {
		d.T.Fatalf("code with %q: %q", with, found)
	}
	return found[0]
}

// pastedStartPage installs the root in a copy of the system's trust store, which only its own mount namespace sees.
func pastedStartPage(d *site.Desk) {
	program.Must(d.T, []string{"TOP=" + d.T.TempDir(), "URL=" + d.S.URL("/healthz"), "no_proxy=*"},
		"unshare", "--map-root-user", "--mount", "sh", "-euc", `cp -RP /etc/ssl/certs "$TOP/certs"
		mount --bind "$TOP/certs" /etc/ssl/certs
		mount -t tmpfs none /usr/local/share/ca-certificates
		mount -t tmpfs none /etc/ca-certificates/update.d
		if curl -sS "$URL"; then echo "trusted before"; exit 1; fi
		`+snippet(d, string(d.S.Published("/")), "--install")+`
		curl -sSf "$URL"`)
}

// pastedWebServers has Caddy and Traefik get a certificate. Their files are changed only to keep them to this test's ports.
func pastedWebServers(d *site.Desk) {
	page := d.Fetch("welcome")
	serves := func(address string, files map[string]string, program string, args ...string) {
		cmd := exec.Command(program, args...)
		cmd.Dir = d.T.TempDir()
		for name, text := range files {
			write(d.T, cmd.Dir, name, []byte(text))
		}

		log := must1(os.Create(filepath.Join(cmd.Dir, "log")))
		defer log.Close()

		cmd.Env, cmd.Stdout, cmd.Stderr = []string{"HOME=" + cmd.Dir}, log, log
		if err := cmd.Start(); err != nil {
			d.T.Fatal(err)
		}
		defer func() {
			if _, _ = cmd.Process.Kill(), cmd.Wait(); d.T.Failed() {
				d.T.Logf("%s", must1(os.ReadFile(log.Name())))
			}
		}()

		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(d.S.Read("root.pem")))
		await.Until(d.T, program+" shows a certificate of this CA", func() bool {
			conn, err := tls.Dial("tcp", address, &tls.Config{RootCAs: roots, ServerName: "demo.localhost"})
			return err == nil && conn.Close() == nil
		})
	}

	address := ports.Addr(d.T)
	confined := "https_port " + port(address)[1:] + "\ndefault_bind 127.0.0.1\nadmin off\nskip_install_trust"
	serves(address, map[string]string{"Caddyfile": strings.Replace(snippet(d, page, "https_port 8444"), "https_port 8444", confined, 1)},
		"caddy", "run")
	if _, err := exec.LookPath("traefik"); err != nil {
		d.T.Log("Traefik is left to make test-all")
		return
	}

	static := strings.NewReplacer(`":8444`, `"`+address, `":`, `"127.0.0.1:`).Replace(snippet(d, page, "caServer"))
	serves(address, map[string]string{
		"traefik.yaml": static + "\nglobal: {checkNewVersion: false}", "routers.yaml": snippet(d, page, "certResolver"),
	}, "traefik", "--configfile=traefik.yaml")
}

func pastedRehearsal(d *site.Desk) {
	site := d.T.TempDir()
	d.Line().Approve(nil, "hsm", "backup", "far", "--designate")
	d.Line().Approve(nil, "hsm", "backup", "far")
	d.Line().Run(0, "hsm", "backup", "far", "--out", site)
	write(d.T, site, "site.yaml", must1(os.ReadFile(d.S.OverlayFile)))
	program.Must(d.T, []string{"HOME=" + site}, "sh", "-c", "cd && "+snippet(d, d.Fetch("backups"), " backup verify --manifest "))
	d.Contains(string(must1(os.ReadFile(filepath.Join(site, "report.md")))), "issuing")
}

// pastedShares generates a key with the shares of an SO PIN.
func pastedShares(d *site.Desk) {
	d.Line().Approve(nil, "hsm", "split-so-pin", "beta")
	write(d.T, d.S.Dir, "chancery.yaml",
		[]byte(strings.Replace(d.S.Read("chancery.yaml"), "file:"+filepath.Join(d.S.Dir, "hsm", "beta", "so-pin"), `"shares:"`, 1)))
	d.Do(browse.Open("about:blank")) // a live page would complain of the restart
	d.S.Stop()
	d.S.Start()
	d.Open("account")

	pasted := 0
	d.Line().Approve(func() {
		await.Until(d.T, "the key is generated", func() bool {
			for _, line := range snippets(d.Fetch("hsm/live"), " hsm share ") {
				program.Must(d.T, nil, "sh", "-c", line)
				pasted++
			}
			return strings.Contains(d.Fetch("ledger/export?format=csv&op=grant-result"), "key shared")
		})
	}, "key", "create", "shared")

	if pasted < 2 {
		d.T.Errorf("%d lines were run", pasted)
	}
}
