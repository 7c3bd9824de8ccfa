package connect

import (
	"strconv"
	"strings"
)

// installedRoot is where a timer finds the root. Each name has its own copy, because a server may use several CAs.
const installedRoot = "/etc/ssl/chancery-$name.pem"

// ACMEClient writes the commands with which a client gets a certificate and keeps renewing it.
type ACMEClient struct {
	Site
	Directory   string
	Provisioner string // "": the default one

	// These are quoted for the shell.
	Host     string
	RootPath string

	KeyID, Key string // of an external account key, or ""
}

// clientCommands is how one program requests and renews a certificate.
type clientCommands struct {
	rootVariable   string
	request, renew string
	prepare        string // what else its renewal needs, as lines
}

// trustSystemWide lets the timer of Debian's and Ubuntu's certbot, and a plain certbot renew, reach the CA. A variable for that timer would
// stop its renewals at other CAs.
const trustSystemWide = `if [ -d /usr/local/share/ca-certificates ]; then
  cp "` + installedRoot + `" "/usr/local/share/ca-certificates/chancery-$name.crt"
  update-ca-certificates >/dev/null
fi
`

// Certbot returns the commands for certbot. They add a timer, because certbot from pip has none, and certbot from snap ignores the system's
// trust store.
func (c ACMEClient) Certbot() string {
	request := "certbot certonly --non-interactive --agree-tos --register-unsafely-without-email --standalone --server " +
		quote(c.Directory) + c.keyFlags(" --eab-kid=", " --eab-hmac-key=") + " -d " + c.host() + c.portFlag(" --http-01-port ")
	renew := "certbot renew --no-random-sleep-on-renew --cert-name " + c.host()

	// In development certbot runs as an ordinary user, who cannot write to its usual folders.
	if c.DevDir != "" {
		const folders = " --config-dir certbot/config --work-dir certbot/work --logs-dir certbot/logs"
		request += folders
		renew += folders
	} else {
		// By itself, certbot may lowercase or number the name that the timer uses. And if that certificate exists and is not due,
		// certbot would do nothing, and later renew it at its earlier directory.
		request += " --cert-name " + c.host() + " --force-renewal"
	}

	return c.script(clientCommands{rootVariable: "REQUESTS_CA_BUNDLE", request: request, renew: renew, prepare: trustSystemWide})
}

// Lego5 returns the commands for lego 5, whose command run also renews.
func (c ACMEClient) Lego5() string {
	run := "lego run" + c.legoFlags() + c.portFlag(" --http.address :")
	request := run + c.keyFlags(" --eab.kid=", " --eab.hmac=")
	if c.DevDir == "" {
		// A certificate from another directory must be replaced now, while the key is valid, and not as this account's renewal.
		request += " --renew-force --ari-disable --no-random-sleep"
	}

	return c.script(clientCommands{
		rootVariable: "LEGO_CA_CERTIFICATES",
		request:      request,
		renew:        run + " --no-random-sleep",
	})
}

// Lego4 returns the commands for lego 4, which distributions have.
func (c ACMEClient) Lego4() string {
	lego := "lego" + c.legoFlags() + c.portFlag(" --http.port :")
	return c.script(clientCommands{
		rootVariable: "LEGO_CA_CERTIFICATES",
		request:      lego + c.keyFlags(" --kid=", " --hmac=") + " run",
		renew:        lego + " renew",
	})
}

func (c ACMEClient) legoFlags() string {
	// lego keeps one account for each host and address, but each directory needs an account of its own.
	email := "web@example.internal"
	if c.Provisioner != "" {
		email = "web+" + c.Provisioner + "@example.internal"
	}

	flags := " --server " + quote(c.Directory) + " --accept-tos --email " + quote(email) + " --http --domains " + c.host()
	if c.DevDir == "" {
		flags += " --path /var/lib/lego"
	}
	if c.KeyID != "" { // lego demands this for a renewal too, but not the key
		flags += " --eab"
	}
	return flags
}

func (c ACMEClient) keyFlags(id, key string) string {
	if c.KeyID == "" {
		return ""
	}
	return id + c.KeyID + key + c.Key
}

func (c ACMEClient) portFlag(flag string) string {
	if c.HTTP01Port == 0 || c.HTTP01Port == 80 {
		return ""
	}
	return flag + strconv.Itoa(c.HTTP01Port)
}

// host is a variable in production, so that one edit of the name changes both the request and the timer.
func (c ACMEClient) host() string {
	if c.DevDir != "" {
		return c.Host
	}
	return `"$name"`
}

// installTimer is the shell script that follows a successful request.
const installTimer = `(
set -e
install -m 644 {root} "` + installedRoot + `"
{prepare}unit=/etc/systemd/system/chancery-renew-$name
cat >"$unit.service" <<UNIT
[Service]
Type=oneshot
Environment={variable}=` + installedRoot + `
ExecStart=$(command -v {program}) {arguments}
UNIT
cat >"$unit.timer" <<UNIT
[Timer]
OnCalendar=00/6:00
RandomizedDelaySec=1h
Persistent=true
[Install]
WantedBy=timers.target
UNIT
systemctl enable --now "chancery-renew-$name.timer"
echo "To make your service use each renewed certificate, add a line like this to $unit.service:"
echo "ExecStartPost=systemctl reload nginx"
)`

// script returns the request, followed in production by a systemd timer. A development CA changes nothing on the machine, and shows the
// command that renews instead.
func (c ACMEClient) script(client clientCommands) string {
	withRoot := client.rootVariable + "=" + c.RootPath + " "
	if c.DevDir != "" {
		return withRoot + client.request + "\n" + withRoot + client.renew
	}

	program, arguments, _ := strings.Cut(client.renew, " ")
	fill := strings.NewReplacer(
		"{root}", c.RootPath, "{prepare}", client.prepare, "{variable}", client.rootVariable,
		"{program}", program, "{arguments}", arguments)
	return "name=" + c.Host + "\n" + withRoot + client.request + " && " + fill.Replace(installTimer)
}
