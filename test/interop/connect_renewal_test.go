package interop

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"chancery/test/kit/expect"
	"chancery/test/kit/machine"
	"chancery/test/kit/manual"
	"chancery/test/kit/program"
	"chancery/test/kit/tier"
)

// overdueProfile gives certificates with less than 30 days left, which older clients renew at their next run.
const overdueProfile = `{keys: [P-256, P-384, RSA-2048, RSA-3072, RSA-4096], validity: 1d, subject: {common_name: name},
  names: {kinds: [dns]}, key_usage: [digitalSignature, keyEncipherment], ext_key_usage: [serverAuth]}`

// validateLocally lets the CA validate the names of /etc/hosts on port 8080, since it has port 80 itself.
const validateLocally = `
sudo dnsmasq --listen-address=127.0.0.1 --bind-interfaces --port=5300 --no-resolv --local=/lab.internal/
echo 'acme: {validation: {resolvers: ["127.0.0.1:5300"], http_port: 8080, allow_networks: [127.0.0.0/8]}}' |
	sudo tee -a /etc/chancery/chancery.yaml
sudo systemctl restart chancery`

// removeClients returns the machine to the state of a server that has never enrolled.
const removeClients = `sudo sh -c 'rm -rf /etc/letsencrypt /var/lib/lego /etc/ssl/chancery-* /usr/local/share/ca-certificates/chancery-*
rm -f /etc/systemd/system/chancery-renew[-@]* /usr/local/bin/certbot /usr/local/bin/lego
update-ca-certificates --fresh'`

// makeCertbotDue makes all of certbot's certificates due for renewal.
const makeCertbotDue = `sudo sed -i -e '1i renew_before_expiry = 91 days' -e '/^renew_before_expiry/d' /etc/letsencrypt/renewal/*.conf`

var waitingRequest = regexp.MustCompile(`([0-9a-f]{16}) waits for`)

// decideOn makes a request on a machine, has the officers of the installation approve it, and returns its ID.
func decideOn(t *testing.T, m *machine.Machine, command string) string {
	t.Helper()

	out, _ := m.Run(command)
	found := waitingRequest.FindStringSubmatch(out)
	if found == nil {
		t.Fatalf("%s made no request:\n%s", command, out)
	}

	mustRun(t, m, "chancery approve sign "+found[1]+" --officer alice --officer-key alice.pem")
	mustRun(t, m, "chancery approve sign "+found[1]+" --officer bob --officer-key bob.pem --wait")
	return found[1]
}

// TestConnectedServersRenew pastes the commands of Connect into a root shell, deletes that shell's folder, and has systemd run the renewal.
func TestConnectedServersRenew(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	files := []string{packageFile(t), program.Lego(t), testingPackages(t, "debian-clients")}
	m := machine.Boot(t, []string{"ca.lab.internal", "www.lab.internal"}, files...)
	follow(t, m, &manual.Reader{}, installation)
	mustRun(t, m, validateLocally)
	decideOn(t, m, "mkdir -p p/profiles; echo '"+overdueProfile+"' >p/profiles/overdue.yaml; chancery apply -f p")

	const (
		newest    = "/home/admin/debian-clients/usr"
		loader    = newest + `/lib/*/ld-linux-*.so.? --library-path ` + newest + `/lib/*-linux-gnu ` + newest
		ofCertbot = "/etc/letsencrypt/live/www.lab.internal/cert.pem"
		ofLego    = "/var/lib/lego/certificates/www.lab.internal.crt"
		unit      = "chancery-renew-www.lab.internal"

		// lego 4 waits up to eight minutes before it renews, and Ubuntu 22.04's has no flag against that.
		noDelay = ` $(case "$*" in *renew) echo --no-random-sleep; esac)`
	)

	// This comes first, because it uses the default directory, and Connect then reserves the name.
	t.Run("the manual's certbot", func(t *testing.T) {
		certbotPageRenews(t, m, loader+`/bin/python3 `+newest+`/bin/certbot "$@"`)
	})

	for i, c := range []struct {
		name, recipe, program, command, certificate string
		services                                    []string
	}{
		{"Debian's certbot", "certbot", "certbot", `/usr/bin/certbot "$@"`, ofCertbot, []string{unit, "certbot"}},
		{"the newest certbot", "certbot", "certbot", loader + `/bin/python3 ` + newest + `/bin/certbot "$@"`, ofCertbot, []string{unit}},
		{"Debian's lego 4", "lego 4", "lego", `/usr/bin/lego "$@"` + noDelay, ofLego, []string{unit}},
		{"the newest lego 4", "lego 4", "lego", loader + `/bin/lego "$@"` + noDelay, ofLego, []string{unit}},
		{"lego 5", "lego 5", "lego", `/home/admin/lego "$@"`, ofLego, []string{unit}},
	} {
		t.Run(c.name, func(t *testing.T) {
			mustRun(t, m, removeClients)
			mustRun(t, m, fmt.Sprintf("echo '#!/bin/sh\nexec %s' >client; sudo install client /usr/local/bin/%s", c.command, c.program))

			connect := func(provisioner, profile string) {
				id := decideOn(t, m, "chancery connect "+provisioner+" --for acme --domains www.lab.internal --profile "+profile)
				lines := recipes(mustRun(t, m, "chancery connect --request "+id))[c.recipe]
				mustRun(t, m, "mkdir pasted; cd pasted; sudo sh <<'PASTED'\n"+lines+"PASTED\ncd; sudo rm -r pasted")
			}
			serial := func() string { return mustRun(t, m, "sudo openssl x509 -noout -serial -in "+c.certificate) }

			// The server moves from another provisioner, whose certificate is not due.
			connect(fmt.Sprint("earlier", i), "tls-server")
			earlier := serial()
			connect(fmt.Sprint("web", i), "overdue")
			expect.Equal(t, "whether the earlier certificate is still in use", serial() == earlier, false)

			mustRun(t, m, "sudo systemctl is-enabled "+unit+".timer; sudo systemctl is-active "+unit+".timer")
			expect.Lacks(t, "the unit", mustRun(t, m, "cat /etc/systemd/system/"+unit+".service"), "hmac")

			for _, service := range c.services {
				// Newer clients ask the CA when to renew (RFC 9773), and a revoked certificate is due at once.
				before := serial()
				mustRun(t, m, "chancery cert revoke --cause superseded "+strings.TrimPrefix(before, "serial="))

				log, _ := m.Run("sudo systemctl start " + service + " || true; sudo journalctl --no-pager -n 20 -u " + service)
				if serial() == before {
					t.Errorf("%s.service did not renew the certificate:\n%s", service, log)
				}
			}
		})
	}
}

// certbotPageRenews sets up certbot as docs/clients does, and has systemd run the package's renewal, and the manual's with another certbot.
func certbotPageRenews(t *testing.T, m *machine.Machine, otherCertbot string) {
	fingerprint := strings.TrimSpace(mustRun(t, m, "openssl x509 -in root.pem -noout -fingerprint -sha256 | cut -d= -f2"))
	local := strings.NewReplacer("example.internal", "lab.internal", "FINGERPRINT", fingerprint+" --install",
		"--standalone", "--standalone --non-interactive --http-01-port 8080", "systemctl reload nginx", "touch /run/reloaded")
	paste := func(section, block string) {
		found := manual.Find("(?ms)^```sh "+block+"\n(.*?)^```$", manual.Read(t, acmeClients+"#"+section))
		mustRun(t, m, "sudo sh -e <<'PASTED'\n"+local.Replace(found[0])+"PASTED")
	}
	renews := func(service string) {
		const serial = "sudo openssl x509 -noout -serial -in /etc/letsencrypt/live/www.lab.internal/cert.pem"
		before := mustRun(t, m, serial)
		log, _ := m.Run("sudo systemctl start " + service + " || true; sudo journalctl --no-pager -n 20 -u " + service)
		if mustRun(t, m, serial) == before {
			t.Fatalf("%s.service did not renew the certificate:\n%s", service, log)
		}
		mustRun(t, m, "sudo rm /run/reloaded")
	}

	mustRun(t, m, removeClients)
	paste("trust-the-root", "trust")
	paste("certbot", "enrol")
	paste("certbot", "reload")
	mustRun(t, m, makeCertbotDue)
	renews("certbot")

	mustRun(t, m, fmt.Sprintf("echo '#!/bin/sh\nexec %s' >client; sudo install client /usr/local/bin/certbot", otherCertbot))
	paste("install-the-renewal-timer", "systemd:units")
	paste("certbot", "systemd:timer")
	mustRun(t, m, "sudo systemctl is-enabled chancery-renew@certbot.timer; sudo systemctl is-active chancery-renew@certbot.timer")
	mustRun(t, m, makeCertbotDue)
	renews("chancery-renew@certbot")
}
