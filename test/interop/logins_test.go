package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/loopback"
	"chancery/test/kit/manual"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// login is a folder in which a user follows one section of docs/certificates/logins.md.
type login struct {
	*testing.T
	ca  *site.Site
	dir string
}

func (l login) block(name string) string {
	l.Helper()
	m := regexp.MustCompile("(?s)```\\w+ " + name + "\n(.*?)```").FindStringSubmatch(manual.Read(l.T, "docs/certificates/logins.md"))
	if m == nil {
		l.Fatalf("logins.md has no block %q", name)
	}
	return m[1]
}

func (l login) write(name, text string) {
	l.Helper()
	if err := os.WriteFile(filepath.Join(l.dir, name), []byte(text), 0o600); err != nil {
		l.Fatal(err)
	}
}

// shell runs a script that must end with an exit code.
func (l login) shell(want int, script string) string {
	l.Helper()
	prelude := fmt.Sprintf("cd %q\nchancery() { %q \"$@\" --dir %q; }\n", l.dir, program.Chancery, l.ca.Dir)
	out, code := program.Run(l.T, nil, "sh", "-ec", prelude+script)
	if code != want {
		l.Fatalf("exit code %d, want %d:\n%s\n%s", code, want, script, out)
	}
	return out
}

func (l login) expect(text string, parts ...string) {
	l.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			l.Errorf("%q is missing in:\n%s", part, program.Tail(text, 3000))
		}
	}
}

func TestLogins(t *testing.T) {
	s := site.New(t)
	s.Start()

	for name, follow := range map[string]func(login){"vpn": openVPN, "wifi": freeRADIUS, "database": postgreSQL, "card": smartCard} {
		t.Run(name, func(t *testing.T) {
			l := login{t, s, t.TempDir()}
			l.write("root.pem", s.Read("root.pem"))
			l.shell(0, l.block(name+"-issue"))
			follow(l)
		})
	}

	await.Until(t, "the card is found by its SID", func() bool {
		return strings.Contains(s.Command(0, "cert", "list", "san:S-1-5-21-1-2-3-1104"), "jane@corp.example")
	})
	s.AuditVerify()
	s.ExportVerify()
}

// Both ends are in one namespace, so the packet is for an address behind the server, whose interface counts it.
func openVPN(l login) {
	server := l.block("vpn-server")
	client := strings.Replace(l.block("vpn-client"), "remote vpn.corp.example", "remote 127.0.0.1", 1)
	packet := `ip route add 10.9.0.1 dev tun1 src 10.8.0.2
		until ip -s link show tun0 | awk 'rx { exit !($2 > 0) } /RX:/ { rx = 1 }'; do
			bash -c 'echo hello >/dev/udp/10.9.0.1/9'; sleep 0.05
		done`
	if tun, err := os.OpenFile("/dev/net/tun", os.O_RDWR, 0); err != nil {
		l.Logf("the ends connect, but carry no packet: %v", err)
		server = strings.NewReplacer("dev tun", "dev null", "server 10.8.0.0 255.255.255.0", "tls-server").Replace(server)
		client = strings.NewReplacer("dev tun", "dev null", "client\n", "tls-client\n").Replace(client)
		packet = ""
	} else {
		tun.Close()
	}

	l.write("server.conf", server)
	l.write("client.conf", client)

	l.expect(loopback.Run(l.T, loopback.Script{Dir: l.dir, Text: `
		trap 'cat server.log client.log' EXIT
		: >server.log; : >client.log
		logs() { until grep -q "$2" $1.log; do kill -0 $!; sleep 0.05; done; }
		openvpn --config server.conf --disable-dco --verb 3 >server.log &
		logs server 'link remote'
		openvpn --config client.conf --disable-dco --verb 3 --nobind --tls-exit >client.log &
		logs client 'Initialization Sequence Completed'
		logs server 'Peer Connection Initiated'
		` + packet}), "[Jane Doe] Peer Connection Initiated", "VERIFY X509NAME OK")
}

func freeRADIUS(l login) {
	l.write("radiusd.conf", `
		prefix = /usr
		localstatedir = .
		logdir = .
		run_dir = .
		libdir = /usr/lib/freeradius
		client local {
			ipaddr = 127.0.0.1
			secret = secret
		}
		modules {
		`+l.block("wifi-server")+`}
		server default {
			listen {
				type = auth
				ipaddr = 127.0.0.1
				port = 1812
			}
			authorize {
				eap
			}
			authenticate {
				eap
			}
		}
`)

	l.write("own.conf", l.block("wifi-client"))
	l.write("other.conf", strings.Replace(l.block("wifi-client"), `identity="laptop7"`, `identity="laptop8"`, 1))

	l.expect(loopback.Run(l.T, loopback.Script{Dir: l.dir, Text: `
		trap 'cat log' EXIT
		: >log; freeradius -X -d "$PWD" >log &
		until grep -q 'Ready to process requests' log; do kill -0 $!; sleep 0.05; done
		for name in own other; do echo "$name name: $(eapol_test -c $name.conf -s secret -t 60 | tail -n 1)"; done`,
	}), "own name: SUCCESS", "other name: FAILURE")
}

func postgreSQL(l login) {
	n := ports.Free(l.T) // only to have an address that no other test has
	address := fmt.Sprintf("127.54.%d.%d", n>>8, n&0xff)
	c := pgcluster.New(l.T, "listen_addresses="+address)
	c.SQL("postgres", "CREATE ROLE jane LOGIN")

	data := strings.TrimSpace(c.SQL("postgres", "SHOW data_directory"))
	c.Stop(syscall.SIGINT)
	l.write("postgresql.conf", l.block("database-server"))
	l.write("pg_hba.conf", "local all all trust\n"+l.block("database-access"))
	l.shell(0, fmt.Sprintf("cp db.pem db.key root.pem postgresql.conf pg_hba.conf %[1]q; chown -R --reference=%[1]q %[1]q", data))
	c.Start()

	psql := "PGHOSTADDR=" + address + " " + l.block("database-client")
	if out := l.shell(0, psql); out != "jane\n" {
		l.Errorf("logged in as %q", out)
	}
	l.expect(l.shell(2, strings.Replace(psql, "user=jane", "user=postgres", 1)), "certificate authentication failed")
}

func smartCard(l login) {
	l.expect(l.shell(0, `openssl verify -purpose sslclient -CAfile root.pem -untrusted jane-card.pem jane-card.pem
		openssl x509 -in jane-card.pem -noout -text -subject -nameopt compat`),
		"/DC=example/DC=corp/CN=Users/CN=Jane Doe", "UPN:", "jane@corp.example", "Smartcard", "S-1-5-21-1-2-3-1104")
	l.expect(l.shell(0, "chancery cert issue --profile vpn --subject O=Corp,CN=jane --out more --json"), "parts of the request out: O=Corp")
}
