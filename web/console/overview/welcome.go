package overview

import (
	"net/http"
	"strconv"
	"strings"

	"chancery/api/rbac"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// The lines for ACME clients are the lines in docs/clients, which the tests run; a test compares the two. They assume port 80, and are
// adjusted if the CA validates on another port.

const (
	// Caddy serves names under internal and localhost from a CA of its own, unless the site itself names another.
	caddyFile = `{
	email web@example.internal
}

www.example.internal {
	tls {
		issuer acme {
			dir DIRECTORY
			trusted_roots ROOT
		}
	}
	respond "hello"
}`
	traefikFile = `entryPoints:
  web: {address: ":80"}
  websecure: {address: ":443"}
certificatesResolvers:
  chancery:
    acme:
      caServer: DIRECTORY
      caCertificates: [ROOT]
      email: web@example.internal
      storage: /var/lib/traefik/acme.json
      keyType: EC256
      certificatesDuration: 2160   # hours: the lifetime of your CA's certificates, by default 90 days
      httpChallenge: {entryPoint: web}
providers:
  file: {filename: /etc/traefik/routers.yaml}`
	traefikRouters = `http:
  routers:
    www:
      rule: Host("www.example.internal")
      service: noop@internal
      entryPoints: [websecure]
      tls: {certResolver: chancery}`
)

// clients are the clients that the page shows.
func (h *Handlers) clients(v *kit.View) []kit.Pane {
	shell, host := v.Site.Shell, "www.example.internal"
	caddy, traefik, caddyDir, traefikDir := caddyFile, traefikFile, "/etc/caddy/", "/etc/traefik/"
	if shell.DevDir != "" { // an ordinary user, in any folder
		traefik = strings.NewReplacer(":443", ":8444", "/var/lib/traefik/", "", traefikDir, "").Replace(traefik)
		caddy = strings.Replace(caddy, "{\n", "{\n\thttps_port 8444\n", 1)
		host = "demo.localhost"
		caddyDir, traefikDir = "./", "./"
	}

	root := shell.ClientRoot()
	if strings.Contains(root, " ") {
		root = strconv.Quote(root)
	}

	fill := strings.NewReplacer("DIRECTORY", h.ACMEDirectory, "ROOT", root, "www.example.internal", host)
	if p := shell.HTTP01Port; p != 0 && p != 80 {
		port := strconv.Itoa(p)
		caddy = strings.Replace(caddy, "{\n", "{\n\thttp_port "+port+"\n", 1)
		traefik = strings.Replace(traefik, `":80"`, `":`+port+`"`, 1)
	}

	file := func(path, text string) kit.PanePart {
		return kit.PanePart{Text: v.Lang.Text("welcome.file", path), Code: kit.Snippet(fill.Replace(text))}
	}
	line := func(code kit.Snippet) kit.PanePart {
		return kit.PanePart{Text: v.ACMEInstructions(), Code: code}
	}

	pane := func(title string, parts ...kit.PanePart) kit.Pane {
		return kit.Pane{Client: title, Title: title, Parts: parts}
	}
	return []kit.Pane{
		pane("certbot", line(shell.Certbot(h.ACMEDirectory))),
		pane("lego 5", line(kit.Snippet(shell.ACMEClient(h.ACMEDirectory).Lego5()))),
		pane("Caddy", file(caddyDir+"Caddyfile", caddy)),
		pane("Traefik", file(traefikDir+"traefik.yaml", traefik), file(traefikDir+"routers.yaml", traefikRouters)),
	}
}

// welcomeData is the getting-started page.
type welcomeData struct {
	Directory string
	Trust     kit.Snippet
	Clients   []kit.Pane
	Steps     []welcomeStep
}

// welcomeStep is something that makes the CA ready for others.
type welcomeStep struct {
	State kit.Badge
	Text  string
	To    urls.Path
}

// welcome is GET /console/welcome: where an enrolment leads.
func (h *Handlers) welcome(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("welcome", "welcome.title", nil)
	d := welcomeData{Directory: h.ACMEDirectory, Clients: h.clients(v)}
	if shell := r.Site.Shell; shell.DevDir == "" {
		d.Trust = shell.Bootstrap(shell.ClientRoot())
	}

	step := func(done bool, text string, to urls.Path) {
		state := v.Badge("warn", "welcome.open")
		if done {
			state = v.Badge("ok", "welcome.done")
		}
		d.Steps = append(d.Steps, welcomeStep{state, v.Lang.Text(text), to})
	}

	if v.MayOn(rbac.ManageOfficers, rbac.Resource{}) {
		userLists, err := h.Approvals.UserLists(r.Context())
		if err != nil {
			return err
		}

		withTwo := 0
		for _, o := range userLists.Current().Officers {
			if len(o.Passkeys) >= 2 {
				withTwo++
			}
		}

		step(withTwo >= 1, "welcome.step.passkeys", urls.Account.Page())
		step(withTwo >= 2, "welcome.step.second", urls.Officers.List())
	}

	if v.MayOn(rbac.ManageHSM, rbac.Resource{}) {
		step(len(h.Cluster.HSMs()) >= 2, "welcome.step.members", urls.HSMs.List())
	}

	v.Data = d
	return bundle.Show(w, http.StatusOK, "welcome", v)
}
