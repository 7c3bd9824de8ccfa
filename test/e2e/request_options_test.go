package e2e

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"path"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/webauthn"

	"chancery/api"
	"chancery/ca/san"
	"chancery/internal/certfile"
	"chancery/internal/period"
	"chancery/test/fake/device"
	"chancery/test/kit/browse"
	"chancery/test/kit/expect"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// optionCase is a request for a certificate, and what must become of it at every entrance.
type optionCase struct {
	name    string
	csr     x509.CertificateRequest
	ask     api.IssueRequest // without the CSR
	want    string           // the subject and names of the certificate
	lasts   time.Duration    // from now, or from ask.NotBefore; 0: not checked
	refused string           // a part of the reason
}

// voted is a profile that needs the officers' approval.
const voted = "voted"

func optionCases() []optionCase {
	const day, approvals = 24 * time.Hour, "ilo-7.lab.example"
	const plain = "CN=" + approvals + " [dns:" + approvals + "]"
	onlyCN := device.Named(approvals)
	ofFactory := device.Named("Laser Printer 400", "localhost", "npi_4f2a")
	ofFactory.IPAddresses = []net.IP{net.ParseIP("169.254.1.1")}

	// The console's fields have minutes.
	tomorrow := time.Now().UTC().Add(day).Truncate(time.Minute)
	week := period.Duration(7 * day)

	return []optionCase{
		{name: "no option", csr: onlyCN, want: plain},
		{name: "a profile", csr: device.Named("Jane Doe"), ask: api.IssueRequest{Profile: "vpn"}, want: "CN=Jane Doe []"},
		{name: "an issuer", csr: onlyCN, ask: api.IssueRequest{Issuer: "second"}, want: plain},
		{name: "a lifetime", csr: onlyCN, ask: api.IssueRequest{Lifetime: week}, want: plain, lasts: 7 * day},
		{name: "a renewable lifetime", csr: onlyCN, ask: api.IssueRequest{Lifetime: week, Renewable: true}, want: plain, lasts: 7 * day},
		{
			name: "a renewable certificate that cannot renew", csr: onlyCN,
			ask: api.IssueRequest{Profile: voted, Lifetime: week, Renewable: true, Reason: "a test"}, refused: "is for neither",
		},
		{name: "the whole lifetime", csr: onlyCN, ask: api.IssueRequest{Lifetime: period.Duration(90 * day)}, want: plain, lasts: 90 * day},
		{name: "too long a lifetime", csr: onlyCN, ask: api.IssueRequest{Lifetime: period.Duration(91 * day)}, refused: "allows 1m to 90d"},
		{name: "an end", csr: onlyCN, ask: api.IssueRequest{NotAfter: tomorrow}, want: plain},
		{name: "too late an end", csr: onlyCN, ask: api.IssueRequest{NotAfter: tomorrow.Add(90 * day)}, refused: "is too late"},
		{
			name: "a start and a lifetime", csr: onlyCN, ask: api.IssueRequest{NotBefore: tomorrow, Lifetime: week},
			want: plain, lasts: 7 * day,
		},
		{
			name: "a start and an end", csr: onlyCN, ask: api.IssueRequest{NotBefore: tomorrow, NotAfter: tomorrow.Add(90 * day)},
			want: plain,
		},
		{
			name: "names added to a common name", csr: onlyCN, ask: api.IssueRequest{Names: []string{"ILO-7", "10.0.0.7"}},
			want: "CN=" + approvals + " [dns:" + approvals + " dns:ilo-7 ip:10.0.0.7]",
		},
		{
			name: "names in place of a factory's", csr: ofFactory,
			ask:  api.IssueRequest{Names: []string{"printer.lab.example"}, ReplaceNames: true},
			want: "CN=printer.lab.example [dns:printer.lab.example]",
		},
		{
			name: "a name that the profile does not allow", csr: onlyCN, ask: api.IssueRequest{Names: []string{"jane@lab.example"}},
			refused: "allows no names of kind email",
		},
		{
			name: "names and a lifetime that officers approve", csr: onlyCN,
			ask:  api.IssueRequest{Profile: voted, Names: []string{"10.0.0.7"}, Lifetime: week, Reason: "a new board"},
			want: "CN=" + approvals + " [dns:" + approvals + " ip:10.0.0.7]", lasts: 7 * day,
		},
	}
}

// A new member of the request needs a case, and so a way at each entrance.
func TestEveryRequestOptionHasACase(t *testing.T) {
	for field := range reflect.TypeFor[api.IssueRequest]().Fields() {
		used := field.Name == "CSR"
		for _, c := range optionCases() {
			used = used || !reflect.ValueOf(c.ask).FieldByName(field.Name).IsZero()
		}
		if !used {
			t.Errorf("no case of optionCases sets %s", field.Name)
		}
	}
}

// entrances ask one CA for certificates. Each returns the serial, or the refusal.
type entrances struct {
	*site.KMS
	desk *site.Desk
}

// approve has the officers approve a request, after checking that they are shown what was chosen.
func (e entrances) approve(id string, ask api.IssueRequest) (serial string) {
	shown := e.Command(0, "approve", "show", id)
	for _, part := range []string{ask.Reason, "for " + ask.Lifetime.String(), "ip:" + ask.Names[0], "dns:ilo-7.lab.example"} {
		expect.Contains(e.T, "approve show", shown, part)
	}
	return fmt.Sprint(e.Approve(id)["serial"])
}

func (e entrances) byAPI(ask api.IssueRequest) (string, error) {
	var answer struct {
		Serial string `json:"serial"`
		ID     string `json:"id"`
	}
	if _, err := e.API(e.Client(), e.Token(), "POST", "/api/v1/certificates", ask, &answer); err != nil {
		return "", err
	}
	if ask.Profile == voted {
		return e.approve(answer.ID, ask), nil
	}
	return answer.Serial, nil
}

func (e entrances) byCommand(ask api.IssueRequest) (string, error) {
	args := append([]string{"cert", "issue"}, ask.Names...)
	args = append(args, "--csr", e.TempFile("csr.pem", ask.CSR), "--out", filepath.Join(e.T.TempDir(), "got"))
	flag := func(name string, given bool, value string) {
		if given {
			args = append(args, "--"+name+"="+value)
		}
	}
	flag("profile", true, ask.Profile)
	flag("issuer", ask.Issuer != "", ask.Issuer)
	flag("reason", ask.Reason != "", ask.Reason)
	flag("replace-names", ask.ReplaceNames, "true")
	flag("renewable", ask.Renewable, "true")
	flag("valid-for", ask.Lifetime != 0, ask.Lifetime.String())
	flag("not-before", !ask.NotBefore.IsZero(), ask.NotBefore.Format(time.RFC3339))
	flag("not-after", !ask.NotAfter.IsZero(), ask.NotAfter.Format("2006-01-02 15:04"))

	out, code := e.Try(args...)
	switch code {
	case 0:
		return strings.Fields(out)[1], nil
	case 5:
		return e.approve(strings.Fields(out)[0], ask), nil
	}
	return "", errors.New(out)
}

func (e entrances) byConsole(ask api.IssueRequest) (string, error) {
	d := e.desk
	d.Open("certificates/new")
	d.Do(browse.Click(`[name="profile"][value="`+ask.Profile+`"]`), browse.Click("#use-csr"), site.Enter("#csr", ask.CSR))

	enter := func(selector string, given bool, value string) {
		if given {
			d.Do(browse.Shown(selector), site.Enter(selector, value))
		}
	}
	enter("#issuer", ask.Issuer != "", ask.Issuer)
	enter("#reason", ask.Reason != "", ask.Reason)
	enter("#names", ask.Names != nil, strings.Join(ask.Names, ", "))
	enter("#lifetime", ask.Lifetime != 0, ask.Lifetime.String())
	if ask.Renewable {
		d.Do(browse.Click(`[name="renewable"]`))
	}
	if ask.ReplaceNames {
		d.Do(browse.Click("#replace-names"))
	}

	if !ask.NotBefore.IsZero() || !ask.NotAfter.IsZero() {
		label := d.Script(`document.querySelector('[for="not-after"]').textContent`)
		zone := must1(time.LoadLocation(strings.TrimSuffix(label[strings.Index(label, "(")+1:], ")")))
		d.Do(browse.Click("#exact-times"))
		enter("#not-before", !ask.NotBefore.IsZero(), ask.NotBefore.In(zone).Format("2006-01-02T15:04"))
		enter("#not-after", !ask.NotAfter.IsZero(), ask.NotAfter.In(zone).Format("2006-01-02T15:04"))
	}

	d.Do(browse.Click("#issue"), browse.Shown("#serial, #problem, #ask"))
	if d.Script(`String(!!document.querySelector('#problem'))`) == "true" {
		return "", errors.New(d.Text("#problem"))
	}
	if ask.Profile != voted {
		return d.Text("#serial"), nil
	}

	d.Do(browse.Click("#ask"), browse.Until(`location.pathname.includes('/certificate-requests/')`))
	id := path.Base(d.Script("location.pathname"))
	d.Open("certificates") // the page of a request moves on when it is decided
	return e.approve(id, ask), nil
}

// check compares a certificate with its case. asked is when the request was sent.
func (e entrances) check(c optionCase, serial string, asked time.Time) {
	t := e.T
	var shown api.CertificateDetail
	must1(e.API(e.Client(), e.Token(), "GET", "/api/v1/certificates/"+serial, nil, &shown))
	cert := must1(x509.ParseCertificate(must1(certfile.Certificates([]byte(shown.Certificate)))[0]))

	expect.Equal(t, "the subject and names", fmt.Sprint(cert.Subject, " ", san.Of(cert)), c.want)
	expect.Equal(t, "the profile", shown.Profile, c.ask.Profile)
	if c.ask.Issuer != "" {
		expect.Equal(t, "the issuer", shown.Issuer, c.ask.Issuer)
	}
	if !c.ask.NotAfter.IsZero() {
		expect.Equal(t, "the end", cert.NotAfter, c.ask.NotAfter)
	}

	earliest, latest := asked.Truncate(time.Second), time.Now()
	if !c.ask.NotBefore.IsZero() {
		expect.Equal(t, "the start", cert.NotBefore, c.ask.NotBefore)
		earliest, latest = c.ask.NotBefore, c.ask.NotBefore
	}

	countedFrom := cert.NotAfter.Add(-c.lasts)
	inRange := !countedFrom.Before(earliest) && !countedFrom.After(latest)
	if c.lasts != 0 && !inRange {
		t.Errorf("the lifetime counts from %v, want from between %v and %v", countedFrom, earliest, latest)
	}
}

func TestRequestOptionsWorkAtEveryEntrance(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)

	s := site.NewKMS(t, "", "")
	s.RunCeremony(s.TempFile("second.yaml",
		"ceremony: A second CA\nsteps:\n- intermediate: {name: second, issuer: root, subject: {CN: Second CA}}\n"))
	s.PutInForce(map[string]string{"profiles/" + voted: `{"approval": true, "keys": ["P-256"], "validity": "30d",
		"subject": {"common_name": "name"}, "names": {"kinds": ["dns", "ip"]}, "key_usage": ["digitalSignature"]}`})

	d := &site.Desk{Browser: site.NewBrowser(t), S: s.Site, Base: site.ConsoleURL(s.Site)}
	d.Authenticator(webauthn.AuthenticatorTransportInternal)
	d.Admitted(d.Line(), site.LinkIn(t, s.Banner))
	d.SignIn(d.Base)
	d.StayConfirmed()

	e := entrances{s, d}
	ways := map[string]func(api.IssueRequest) (string, error){"command": e.byCommand, "REST API": e.byAPI, "console": e.byConsole}
	for _, c := range optionCases() {
		c.ask.Profile = cmp.Or(c.ask.Profile, "tls-server")
		for entrance, send := range ways {
			t.Step(c.name+" by the "+entrance, func() {
				request := device.CSR(newECDSA(t), c.csr, "")
				c.ask.CSR = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: request}))

				asked := time.Now()
				serial, err := send(c.ask)
				expect.Outcome(t, "the request", err, c.refused)
				if err == nil && c.refused == "" {
					e.check(c, serial, asked)
				}
			})
		}
	}

	t.Step("an officer who has only a key asks for approval by the command", func() {
		s.Decided("people", "roles", "officer-1", "--role", "administrator", "--role", "registration-officer")

		ask := []string{"cert", "issue", "a.lab.example", "--profile", voted, "--out", filepath.Join(t.TempDir(), "a")}
		ask = append(ask, "--officer", "officer-1", "--officer-key", filepath.Join(s.Dir, "officers", "officer-1.pem"))
		id := strings.Fields(s.Command(5, ask...))[0]
		expect.Contains(t, "approve show", s.Command(0, "approve", "show", id), "officer-1")
		s.Command(5, append(ask, "--request", id)...)
	})
	t.Step("the console's renewal keeps a short lifetime", func() {
		out := s.Command(0, "cert", "issue", "b.lab.example", "--valid-for", "7d", "--out", filepath.Join(t.TempDir(), "b"))
		d.Open("certificates/" + strings.Fields(out)[1] + "/renew")
		expect.Equal(t, "the form's lifetime", d.Script(`document.getElementById('lifetime').value`), "7d")
	})
	t.Step("both verifiers accept the audit log", func() {
		s.AuditVerify()
		s.ExportVerify()
	})
}
