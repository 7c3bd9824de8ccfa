package e2e

import (
	"cmp"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1" //nolint:gosec // Intune's thumbprint
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery/admin/adminapi"
	"chancery/api"
	"chancery/ca/san"
	"chancery/internal/certfile"
	"chancery/test/fake/device"
	"chancery/test/fake/fakeintune"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// fleet is a CA with devices. They all have the same RSA key, which no profile here minds.
type fleet struct {
	*site.KMS
	key *rsa.PrivateKey
	web *http.Client
	ras map[string]*x509.Certificate
}

func newFleet(s *site.KMS) *fleet {
	return &fleet{KMS: s, key: must1(rsa.GenerateKey(rand.Reader, 2048)), web: s.Client(), ras: map[string]*x509.Certificate{}}
}

func invite(on *site.Site, c *http.Client, provisioner string, names ...string) (i api.Invitation, err error) {
	_, err = on.API(c, on.Token(), "POST", "/api/v1/enrol/invitations", api.InvitationRequest{Names: names, Provisioner: provisioner}, &i)
	return i, err
}

func (f *fleet) invite(provisioner string, names ...string) api.Invitation {
	f.T.Helper()
	i, err := invite(f.Site, f.web, provisioner, names...)
	f.Check(err)
	return i
}

// holding returns a client that speaks TLS 1.2 with a certificate.
func (f *fleet) holding(key crypto.Signer, c *x509.Certificate) *http.Client {
	client := f.Client()
	config := client.Transport.(*http.Transport).TLSClientConfig
	config.MaxVersion = tls.VersionTLS12
	if c != nil {
		config.Certificates = []tls.Certificate{{Certificate: [][]byte{c.Raw}, PrivateKey: key}}
	}
	return client
}

func (f *fleet) estURL(provisioner string) string {
	return "https://localhost:" + strings.TrimSpace(f.Read("est.port")) + "/.well-known/est/" + provisioner
}

func (f *fleet) scepURL(provisioner string) string {
	return "http://" + f.HTTP + "/scep/" + provisioner
}

func (f *fleet) scep(provisioner string) device.SCEP {
	f.T.Helper()
	if f.ras[provisioner] == nil {
		ra, err := device.RA(f.web, f.scepURL(provisioner))
		f.Check(err)
		f.ras[provisioner] = ra
	}
	return device.SCEP{RA: f.ras[provisioner], Key: f.key}
}

// enrol asks by a protocol, with a password or an old certificate or both.
func (f *fleet) enrol(protocol, provisioner, password string, old *x509.Certificate, t x509.CertificateRequest) (*x509.Certificate, error) {
	if protocol == "est" {
		operation := "/simpleenroll"
		if password == "" && old != nil {
			operation = "/simplereenroll"
		}
		return device.EST(f.holding(f.key, old), f.estURL(provisioner)+operation, password, device.CSR(f.key, t, ""))
	}

	d := f.scep(provisioner)
	if old != nil {
		d.Cert, d.Type = old.Raw, "17"
	}

	return d.Post(f.web, f.scepURL(provisioner), d.Message(device.CSR(f.key, t, password)))
}

func (f *fleet) enrolled(protocol, provisioner, name string) *x509.Certificate {
	f.T.Helper()
	c, err := f.enrol(protocol, provisioner, f.invite(provisioner, name).Password, nil, device.Named(name))
	f.Check(err)
	return c
}

var requestID = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f-]{27}`)

// refused checks that a request failed, and that an administrator finds the cause by the ID that the device got.
func (f *fleet) refused(want string) func(*x509.Certificate, error) {
	return func(c *x509.Certificate, err error) {
		f.T.Helper()
		if err == nil {
			f.T.Errorf("not refused with %q: %v got %v", want, c.Subject, san.Of(c))
			return
		}

		told := err.Error()
		if id := requestID.FindString(told); id != "" {
			logged := regexp.MustCompile(`"a device was .*` + id + `.*\n`)
			await.Until(f.T, "the log has the cause", func() bool { return logged.MatchString(f.Log.String()) })
			told += logged.FindString(f.Log.String())
		}

		if !strings.Contains(told, want) {
			f.T.Errorf("refused with %s, not with %q", told, want)
		}
	}
}

func (f *fleet) named(want string) func(*x509.Certificate, error) {
	return func(c *x509.Certificate, err error) {
		f.T.Helper()
		f.Check(err)
		if got := fmt.Sprint(c.Subject, " ", san.Of(c)); got != want {
			f.T.Errorf("the certificate is for %s, not %s", got, want)
		}
	}
}

func hexSerial(c *x509.Certificate) string { return fmt.Sprintf("%x", c.SerialNumber.Bytes()) }

// manufacturer returns a root in JSON, and what makes its devices' certificates.
func (f *fleet) manufacturer() (root string, build func(serial string) *x509.Certificate) {
	key := newECDSA(f.T)
	ca := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Maker"}, NotAfter: time.Now().AddDate(0, 2, 0),
		IsCA: true, BasicConstraintsValid: true,
	}
	der := must1(x509.CreateCertificate(rand.Reader, ca, ca, key.Public(), key))
	return string(must1(json.Marshal(string(certfile.PEM(der))))), func(serial string) *x509.Certificate {
		t := &x509.Certificate{SerialNumber: big.NewInt(2), Subject: pkix.Name{SerialNumber: serial}, NotAfter: ca.NotAfter}
		return must1(x509.ParseCertificate(must1(x509.CreateCertificate(rand.Reader, t, ca, f.key.Public(), key))))
	}
}

const (
	ownHost   = "a.net.example"
	otherHost = "b.net.example"
	aSID      = "S-1-5-21-1-2-3-500"
)

// greedyRequests ask for ownHost, and in some place for another's name.
func greedyRequests() map[string]x509.CertificateRequest {
	with := func(names ...san.Name) x509.CertificateRequest {
		t := device.Named(ownHost)
		t.ExtraExtensions = san.AccountExtensions(names, false)
		return t
	}

	sidInURI, twoNames, asCA := device.Named(ownHost), device.Named(""), device.Named(ownHost)
	sidInURI.URIs = []*url.URL{must1(url.Parse(san.SIDInURI + aSID))}
	cn := []int{2, 5, 4, 3}
	twoNames.Subject.ExtraNames = []pkix.AttributeTypeAndValue{{Type: cn, Value: otherHost}, {Type: cn, Value: ownHost}}
	asCA.ExtraExtensions = []pkix.Extension{{Id: []int{2, 5, 29, 19}, Value: []byte{0x30, 3, 1, 1, 0xff}}}
	return map[string]x509.CertificateRequest{
		"a host": device.Named(ownHost, ownHost, otherHost), "a wildcard": device.Named(ownHost, "*.net.example"),
		"the subject": device.Named(otherHost, ownHost), "only the subject": device.Named(otherHost), "a second CN": twoNames,
		"a UPN": with(san.Name{Kind: san.UPN, Value: "boss@net.example"}), "a SID": with(san.Name{Kind: san.SID, Value: aSID}),
		"a SID as a URI": sidInURI, "a CA": asCA,
	}
}

// Threat (EST and SCEP): A device asks for another's name or SID by EST or SCEP, in any part of its request. Defence: the prepared
// certificate is checked against its proof and the provisioner's rules.
//
// Threat (EST and SCEP): A device's password is missing, shared, reused or forged in the database. Defence: required; bound to names, a
// provisioner and an audit log entry; expires; spent with the certificate.
//
// Threat (EST and SCEP): Renewal by a foreign or revoked certificate, or at another provisioner. Defence: the exact certificate and its
// key; never from a proxy's header.
//
// Threat (EST and SCEP): A retired provisioner's name is used again. Defence: its invitations and renewals end with it.
func TestDevices_NobodyGetsAnothersName(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	f := newFleet(site.NewKMS(t, "", ""))
	root, build := f.manufacturer()
	_, forge := f.manufacturer()
	f.invite("default", ownHost) // which generates the key
	net := `{"protocols": ["est", "scep"], "scep": {"per_second": 10000},
		"names": ["dns:*.net.example", "upn:*@net.example", "sid:S-1-5-21-1-2-3-*"],
		"service_accounts": {"requesters": ["machine:a/*"], "names": ["dns:{account}.net.example"]},
		"manufacturers": [{"roots": ` + root + `, "serials": ["A"], "names": ["dns:{serial}.net.example"]}],
		"jamf": {"requesters": ["machine:jamf/*"], "names": ["dns:{serial}.net.example"]}}`
	f.PutInForce(map[string]string{"enrolments/net": net, "enrolments/once": `{"protocols": ["est"], "names": ["*"], "renewal": false}`})
	account, stranger, jamf := f.Machine("a", "enroller"), f.Machine("b", "enroller"), f.Machine("jamf", "enroller")
	webhook := func(token, serial string) (string, error) {
		event := `{"webhook": {"webhookEvent": "SCEPChallenge"}, "event": {"targetDevice": {"serialNumber": "` + serial + `"}}}`
		password, err := device.Send(f.web, f.URL("/scep/net/jamf"), token, []byte(event))
		return string(password), err
	}
	own := "CN=" + ownHost + " [dns:" + ownHost + "]"
	old := f.enrolled("est", "net", ownHost)

	t.Step("in no place of a request, by no way", func() {
		byPassword := func(protocol, password string, old *x509.Certificate) func(x509.CertificateRequest) (*x509.Certificate, error) {
			return func(r x509.CertificateRequest) (*x509.Certificate, error) {
				return f.enrol(protocol, "net", password, old, r)
			}
		}

		ways := map[string]func(x509.CertificateRequest) (*x509.Certificate, error){
			"EST invitation":  byPassword("est", f.invite("net", ownHost).Password, nil),
			"EST account":     byPassword("est", account.Token, nil),
			"SCEP invitation": byPassword("scep", f.invite("net", ownHost).Password, nil),
			"Jamf":            byPassword("scep", must1(webhook(jamf.Token, "A")), nil),
			"EST renewal":     byPassword("est", "", old), "SCEP renewal": byPassword("scep", "", old),
			"manufacturer": func(r x509.CertificateRequest) (*x509.Certificate, error) {
				return device.EST(f.holding(f.key, build("PID:X1 SN:A")), f.estURL("net")+"/simpleenroll", "", device.CSR(f.key, r, ""))
			},
		}

		for way, ask := range ways {
			for place, r := range greedyRequests() {
				if c, err := ask(r); err == nil {
					t.Errorf("%s, with another name in %s: got a certificate for %v %v, want a refusal",
						way, place, c.Subject, san.Of(c))
				}
			}
			f.named(own)(ask(device.Named(ownHost))) // so it was refused for what it asked, and has spent nothing
		}
	})
	t.Step("a password works once, at its provisioner, until it is revoked", func() {
		for _, protocol := range []string{"est", "scep"} {
			i := f.invite("net", ownHost)
			f.refused("is for provisioner net")(f.enrol(protocol, "default", i.Password, nil, device.Named(ownHost)))
			f.named(own)(f.enrol(protocol, "net", strings.ToLower(i.Password)+" ", nil, device.Named("")))
			f.refused("is used")(f.withAnotherKey().enrol(protocol, "net", i.Password, nil, device.Named(ownHost)))
			i = f.invite("net", ownHost)
			f.Command(0, "enrol", "revoke", i.ID)
			f.refused("is revoked")(f.enrol(protocol, "net", i.Password, nil, device.Named(ownHost)))
			f.refused("password")(f.enrol(protocol, "net", "", nil, device.Named(ownHost)))
		}

		// All have the same key, so each gets the one certificate, also while that is still being signed.
		password := f.invite("net", ownHost).Password
		serials := make([]string, 8)
		var all sync.WaitGroup
		for i := range serials {
			all.Go(func() {
				c, err := f.enrol([]string{"est", "scep"}[i%2], "net", password, nil, device.Named(ownHost))
				if expect.Outcome(t, "one of several requests with a password", err, ""); err == nil {
					serials[i] = hexSerial(c)
				}
			})
		}

		all.Wait()
		expect.Equal(t, "the certificates of one password", slices.Compact(serials), serials[:1])
	})
	t.Step("a row in the database entitles to nothing", func() {
		i := f.invite("net", ownHost)
		f.SQLAsNode("UPDATE invitation SET names = ? WHERE id = ?", "dns:"+otherHost, i.ID)
		f.refused("is not what entry")(f.enrol("est", "net", i.Password, nil, device.Named(otherHost)))
	})
	t.Step("only a good certificate of the same provisioner renews, with its key", func() {
		revoked := f.enrolled("est", "net", ownHost)
		f.Command(0, "cert", "revoke", hexSerial(revoked), "--cause", "superseded")
		for _, protocol := range []string{"est", "scep"} {
			f.refused("did not issue it")(f.enrol(protocol, "default", "", old, device.Named(ownHost)))
			f.refused("is revoked")(f.enrol(protocol, "net", "", revoked, device.Named(ownHost)))
			f.refused("this CA")(f.enrol(protocol, "net", "", forge(ownHost), device.Named(ownHost)))
		}

		f.refused("renewal off")(f.enrol("est", "once", "", f.enrolled("est", "once", ownHost), device.Named(ownHost)))
		thief := device.SCEP{RA: f.ras["net"], Key: must1(rsa.GenerateKey(rand.Reader, 2048)), Cert: old.Raw, Type: "17"}
		f.refused("is not signed")(thief.Post(f.web, f.scepURL("net"), thief.Message(device.CSR(f.key, device.Named(ownHost), ""))))
	})
	t.Step("only listed accounts and devices enrol", func() {
		f.refused("does not list machine:b")(f.enrol("est", "net", stranger.Token, nil, device.Named(otherHost)))
		f.refused("not that of an invitation")(f.enrol("scep", "net", account.Token, nil, device.Named(ownHost)))
		for want, c := range map[string]*x509.Certificate{"serial number": build("B"), "unknown authority": forge("A")} {
			f.refused(want)(device.EST(f.holding(f.key, c), f.estURL("net")+"/simpleenroll", "", device.CSR(f.key, device.Named(""), "")))
		}

		for _, c := range []struct{ token, serial, reason string }{
			{account.Token, "A", "does not list machine:a"}, {jamf.Token, "a.b", "cannot be made with"}, {"", "A", "send an API token"},
		} {
			_, err := webhook(c.token, c.serial)
			f.refused(c.reason)(&x509.Certificate{}, err)
		}

		_, err := device.Send(f.web, f.scepURL("net")+"/jamf", jamf.Token, []byte("{}"))
		if !strings.Contains(fmt.Sprint(err), "HTTPS only") {
			t.Errorf("the webhook over HTTP: %v", err)
		}
	})
	t.Step("an invitation is within its provisioner, and within what its creator may have", func() {
		officer := f.Machine("officer", "registration-officer")
		for name, want := range map[string]string{
			"a.other.example": "does not allow", "upn:boss@net.example": "names.entitled",
			"subject:CN=a,O=Corp": "several attributes", "CN=a": "subject:CN=", "Jane Doe": "subject:CN=",
		} {
			options := api.InvitationRequest{Names: []string{name}, Provisioner: "net"}
			_, err := f.API(f.web, officer.Token, "POST", "/api/v1/enrol/invitations", options, nil)
			expect.Error(t, "an invitation for "+name, err, want)
		}

		var list adminapi.RefusalList
		if must1(f.API(f.web, officer.Token, "GET", "/api/v1/enrol/refusals", nil, &list)); len(list.Refusals) == 0 {
			t.Error("who invites sees no refusals")
		}

		i := f.invite("net", "upn:jane.doe@net.example", "sid:"+aSID)
		want := "CN=jane.doe@net.example [upn:jane.doe@net.example sid:" + aSID + "]"
		c, err := f.enrol("scep", "net", i.Password, nil, device.Named(""))
		f.named(want)(c, err)
		f.named(want)(f.enrol("est", "net", "", c, device.Named("")))
	})
	t.Step("the audit log says how each got its names, and both verifiers accept it", func() {
		f.AwaitCheckpoint()
		expect.Contains(t, "audit why", f.Command(0, "audit", "why", hexSerial(old)), "password of invitation")
		if list := f.Command(0, "cert", "list", "acct:est:net/manufacturer"); strings.Count(list, ownHost) != 1 {
			t.Errorf("cert list must have one certificate of %s from the manufacturer's:\n%s", ownHost, list)
		}
		f.AuditVerify()
		f.ExportVerify()
	})
	t.Step("the advice for a lost device finds its renewals too", func() {
		const lost = "lost.net.example"
		i := f.invite("net", lost)
		first := must1(f.enrol("est", "net", i.Password, nil, device.Named(lost)))
		renewed := must1(f.enrol("est", "net", "", first, device.Named(lost)))
		advice, _ := f.Try("enrol", "revoke", i.ID)
		_, advised, _ := strings.Cut(advice, "chancery trace ")
		credential, _, _ := strings.Cut(advised, " ")
		found := f.Command(0, "trace", credential)
		if strings.Count(found, lost) != 2 || !strings.Contains(found, hexSerial(renewed)) {
			t.Errorf("trace must find the first certificate and its renewal; the advice was:\n%s\nand trace says:\n%s",
				advice, found)
		}
	})
	t.Step("the end of a manufacturer's root is announced", func() {
		await.Until(t, "status has it", func() bool {
			out, _ := f.Try("status")
			return strings.Contains(out, "devices of enrolment net expires on")
		})
	})
	t.Step("renewal does not outlast what entitled the device", func() {
		csr := device.CSR(f.key, device.Named(ownHost), "")
		ofAccount := must1(f.enrol("est", "net", account.Token, nil, device.Named(ownHost)))
		f.named(own)(device.EST(f.holding(f.key, ofAccount), f.estURL("net")+"/simplereenroll", account.Token, csr))

		made := must1(device.EST(f.holding(f.key, build("A")), f.estURL("net")+"/simpleenroll", "", csr))
		renewed := must1(f.enrol("est", "net", "", made, device.Named(ownHost)))
		f.PutInForce(map[string]string{"enrolments/net": strings.Replace(net, `["A"]`, `["B"]`, 1)})
		for _, protocol := range []string{"est", "scep"} {
			f.refused("send its API token")(f.enrol(protocol, "net", "", ofAccount, device.Named(ownHost)))
			f.refused("no longer lists")(f.enrol(protocol, "net", "", renewed, device.Named(ownHost)))
		}

		f.named(own)(f.enrol("est", "net", "", old, device.Named(ownHost)))
		open := f.invite("net", ownHost)
		f.Decided("enrol", "retire", "net")
		f.refused("no provisioner")(f.enrol("est", "net", "", old, device.Named(ownHost)))
		f.PutInForce(map[string]string{"enrolments/net": net})
		f.refused("was retired")(f.enrol("est", "net", "", old, device.Named(ownHost)))
		f.refused("was retired")(f.enrol("est", "net", open.Password, nil, device.Named(ownHost)))
		f.named(own)(f.enrol("est", "net", "", f.enrolled("est", "net", ownHost), device.Named(ownHost)))
		if out, code := f.Try("cert", "issue", ownHost, "--profile", "network-device", "--out", t.TempDir()+"/a"); code == 0 {
			t.Errorf("the profile serves others than provisioners: %s", out)
		}
	})
}

// Threat (EST and SCEP): Unknown EST label, a provisioner of the other protocol, a huge body, a channel binding as password. Defence:
// 404, never the default; 64 KiB however it is sent; EST ignores `challengePassword`.
//
// Threat (EST and SCEP): A SCEP message type that skips the challenge, or a replayed renewal. Defence: two types allowed, and checked
// alike; a replay gets the same certificate.
//
// Threat (EST and SCEP): Padding oracle in SCEP. Defence: random content key; one answer and one delay; never a CA's key.
//
// Threat (EST and SCEP): Anonymous callers keep the HSMs busy with SCEP. Defence: counted by address and parsed before any key is used.
//
// Threat (EST and SCEP): A name that Intune has not checked. Defence: asked before signing; a SID in its own extension is refused.
func TestDevices_Protocols(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	intune := fakeintune.New(t)
	secret := site.SecretFile(t, t.TempDir(), "secret", fakeintune.Secret+"\n")
	f := newFleet(site.NewKMS(t, "", "enrol:\n  intune_secrets:\n    "+fakeintune.ClientID+": file:"+secret+"\n"))
	own := "CN=" + ownHost + " [dns:" + ownHost + "]"
	request := func(provisioner string) []byte {
		return device.CSR(f.key, device.Named(ownHost), f.invite(provisioner, ownHost).Password)
	}
	uses := func() int {
		var k struct{ Uses int }
		must1(f.API(f.web, f.Token(), "GET", "/api/v1/keys/scep-ra", nil, &k))
		return k.Uses
	}

	t.Step("a new development CA serves both", func() {
		var i api.Invitation
		f.Check(json.Unmarshal([]byte(f.Command(0, "enrol", "invite", ownHost+",10.0.0.1", "--json")), &i))

		csr := device.CSR(newECDSA(t), device.Named(ownHost), "a channel binding")
		text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: csr})
		answer, err := device.Send(f.holding(nil, nil), i.ESTURL+"/simpleenroll", i.Password, text)
		f.Check(err)
		if first, _, _ := strings.Cut(string(answer), "\n"); len(first) != 64 {
			t.Errorf("the answer is not in lines of 64: %s", answer)
		}

		issued := must1(device.Certificates(must1(base64.StdEncoding.DecodeString(string(answer)))))
		f.named("CN="+ownHost+" [dns:"+ownHost+" ip:10.0.0.1]")(issued[0], nil)
		caps := must1(device.Send(f.web, i.SCEPURL+"/cgi-bin/pkiclient.exe?operation=GetCACaps", "", nil))
		expect.Contains(t, "GetCACaps", string(caps), "AES")

		_, err = f.withAnotherKey().enrol("scep", "default", i.Password, nil, device.Named(ownHost))
		if why := f.Command(0, "enrol", "refusals", requestID.FindString(fmt.Sprint(err))); !strings.Contains(why, i.ID+" is used") {
			t.Errorf("after %v, enrol refusals must say that the invitation is used:\n%s", err, why)
		}

		f.Generate("fips", "secret", "HMAC-256")
		f.PutInForce(map[string]string{
			"profiles/strong":   `{"keys": ["P-384"], "validity": "1d", "key_usage": ["digitalSignature"], "names": {"kinds": ["dns"]}}`,
			"enrolments/strong": `{"protocols": ["est"], "names": ["*"], "profile": "strong"}`,
			"enrolments/fips":   `{"protocols": ["scep"], "names": ["*"], "scep": {"key": "fips", "send": "ra"}}`,
			"enrolments/slow":   `{"protocols": ["scep"], "names": ["*"], "scep": {"per_second": 1}}`,
			"enrolments/intune": `{"protocols": ["scep"], "names": ["subject:CN=*", "upn:*@net.example", "sid:S-1-5-21-1-2-3-*"],
				"intune": ` + intune.Settings() + `}`,
		})
	})
	t.Step("EST refuses what it does not serve", func() {
		for path, want := range map[string]int{
			"default/csrattrs": 204, "strong/csrattrs": 200, "strong/cacerts": 200, "typo/cacerts": 404, "fips/cacerts": 404,
			"serverkeygen": 404, "simpleenroll": 405,
		} {
			_, err := device.Send(f.web, f.estURL(path), "", nil)
			if r, _ := errors.AsType[*device.Refused](err); cmp.Or(r, &device.Refused{Status: 200}).Status != want {
				t.Errorf("GET %s = %v, want the status %d", path, err, want)
			}
		}

		f.refused("at most 65536")(device.EST(f.web, f.estURL("simpleenroll"), "x", make([]byte, 60_000)))
		for at, hint := range map[string]string{
			"/.well-known/est/simpleenroll":              "crossed the network in clear",
			"/cgi-bin/pkiclient.exe?operation=GetCACert": "/scep/PROVISIONER",
		} {
			_, err := device.Send(f.web, "http://"+f.HTTP+at, "x", nil)
			expect.Error(t, "plain HTTP to "+at, err, hint)
		}

		f.refused("serves only")(device.EST(f.web, strings.Replace(f.estURL("whoami"), ".well-known/est", "api/v1", 1), "", nil))
	})
	t.Step("SCEP takes odd clients, with a key in the HSMs or in software", func() {
		for _, provisioner := range []string{"default", "fips"} {
			for _, d := range []device.SCEP{{}, {OAEP: true}, {BER: true}} {
				d.RA, d.Key = f.scep(provisioner).RA, f.key
				encoding := base64.StdEncoding
				if d.OAEP {
					encoding = base64.URLEncoding
				}
				unescaped := encoding.EncodeToString(d.Message(request(provisioner)))
				reply, err := device.Send(f.web, f.scepURL(provisioner)+"?operation=PKIOperation&message="+unescaped, "", nil)
				f.Check(err)
				f.named(own)(d.Read(reply))
			}
		}
	})
	t.Step("all that does not decrypt has one answer", func() {
		var answers []string
		for _, provisioner := range []string{"default", "fips"} {
			csr := request(provisioner)
			for i, spoil := range []func(key, content []byte){
				func(key, _ []byte) { key[100] ^= 1 }, func(key, _ []byte) { key[100] ^= 1 },
				func(_, content []byte) { content[0] ^= 1 }, func(_, content []byte) { content[len(content)-17] ^= 1 },
			} {
				d := f.scep(provisioner)
				d.Spoil, d.OAEP = spoil, i == 1
				began := time.Now()
				_, err := d.Post(f.web, f.scepURL(provisioner), d.Message(csr))
				if f.refused("does not decrypt")(nil, err); time.Since(began) < 50*time.Millisecond {
					t.Errorf("way %d is refused early", i)
				}
				answers = append(answers, requestID.ReplaceAllString(fmt.Sprint(err), ""))
			}
		}

		_, wrongPassword := f.enrol("scep", "default", "WRONG", nil, device.Named(ownHost))
		answers = append(answers, requestID.ReplaceAllString(fmt.Sprint(wrongPassword), ""))
		if len(slices.Compact(answers)) != 1 {
			t.Errorf("the refusals differ, want them all the same: %q", answers)
		}
	})
	t.Step("a renewal that is sent again gives no second certificate", func() {
		d := f.scep("default")
		d.Cert = f.enrolled("scep", "default", ownHost).Raw
		renewal := d.Message(device.CSR(f.key, device.Named(ownHost), "USEDUP")) // as PKCSReq, like macOS
		if !must1(d.Post(f.web, f.scepURL("default"), renewal)).Equal(must1(d.Post(f.web, f.scepURL("default"), renewal))) {
			t.Error("two certificates")
		}
	})
	t.Step("a stranger is counted before the HSM is used", func() {
		d, csr := f.scep("default"), request("default")
		before := uses()
		for _, d.Type = range []string{"18", "20", "21", "22", "3"} {
			f.refused("is not served")(d.Post(f.web, f.scepURL("default"), d.Message(csr)))
		}

		f.refused("not a SCEP message")(d.Post(f.web, f.scepURL("default"), []byte("hello")))
		d.Type = ""
		admitted, message := 0, d.Message(csr)
		await.Until(t, "the limit is reached", func() bool {
			_, err := d.Post(f.web, f.scepURL("slow"), message)
			if _, signed := errors.AsType[*device.Failure](err); signed {
				admitted++
			}
			return strings.Contains(fmt.Sprint(err), "429")
		})

		if used := uses() - before; used != 2*admitted || used == 0 {
			t.Errorf("%d uses of the key for %d admitted requests", used, admitted)
		}
	})
	t.Step("Intune decides on every request, and hears the outcome", func() {
		user := device.Named("jane")
		user.URIs = []*url.URL{must1(url.Parse(san.SIDInURI + aSID))}
		await.Until(t, "a refusal names the device", func() bool { // the previous step has used up the rate at which they are kept
			f.refused("SubjectNameMismatch")(f.enrol("scep", "intune", "blob", nil, user))
			return strings.Contains(f.Command(0, "enrol", "refusals"), "CN=jane, sid:"+aSID)
		})
		intune.Expect("jane", true)

		c, err := f.enrol("scep", "intune", "blob", nil, user)
		f.named("CN=jane [sid:"+aSID+"]")(c, err)
		thumbprint := fmt.Sprintf("%X", sha1.Sum(c.Raw)) //nolint:gosec // Intune's
		success := intune.Last("successNotification")
		expect.Equal(t, "the notification of success: Thumbprint", success.Thumbprint, thumbprint)
		expect.Equal(t, "the notification of success: Expires", success.Expires, c.NotAfter)

		f.refused("SubjectNameMismatch")(f.enrol("scep", "intune", "", c, device.Named("john")))
		unseen := device.Named("jane")
		unseen.ExtraExtensions = san.AccountExtensions([]san.Name{{Kind: san.SID, Value: aSID}}, false)
		f.refused("does not check")(f.enrol("scep", "intune", "blob", nil, unseen))
		f.refused("does not allow")(f.enrol("scep", "intune", "blob", nil, device.Named("jane", ownHost)))
		failure := intune.Last("failureNotification")
		expect.Contains(t, "the notification of failure: Description", failure.Description, ownHost)
		if failure.Result == 0 {
			t.Error("the notification of failure: Result is 0, want it set")
		}

		intune.Expect("jane", false)

		f.refused("try again")(f.enrol("scep", "intune", "blob", nil, user))
		f.AwaitRevoked(strings.ToLower(intune.Last("successNotification").Serial))
	})
	t.Step("the software key outlasts a restart; status names what stops SCEP", func() {
		f.Stop()
		f.Check(os.WriteFile(secret, []byte("expired"), 0o600))

		f.Start()
		f.enrolled("scep", "fips", ownHost)
		f.Command(0, "key", "disable", "fips", "--reason", "misused")
		f.refused("usable key fips")(f.enrol("scep", "fips", "x", nil, device.Named(ownHost)))
		await.Until(t, "status names both", func() bool {
			out, _ := f.Try("status")
			return strings.Contains(out, "enrolment fips is refused") && strings.Contains(out, "AADSTS7000215")
		})
		f.AuditVerify()
		f.ExportVerify()
	})
}

// deviceThings are a provisioner of devices with its key, and an invitation.
func (p *past) deviceThings() []thing {
	key := must1(rsa.GenerateKey(rand.Reader, 2048))
	put := func(name, rule string) {
		text := `{"protocols": ["est", "scep"], "names": ["` + rule + `"], "scep": {"key": "ra"}}`
		p.PutInForce(map[string]string{"enrolments/" + name: text})
	}

	invitations, ids := map[string]api.Invitation{}, map[string]string{}
	p.Generate("ra", "envelope", "RSA-OAEP-2048")
	return []thing{{
		kind: "provisioner of devices", covers: []string{"enrolment"},
		create: func(name string) { put(name, "*") },
		works: func(on *site.KMS, name string) error {
			at := "http://" + on.HTTP + "/scep/" + name
			i, err := invite(on.Site, on.Client(), name, ownHost)
			if err != nil {
				return err
			}

			d := device.SCEP{Key: key}
			if d.RA, err = device.RA(await.Client, at); err != nil {
				return err
			}

			_, err = d.Post(await.Client, at, d.Message(device.CSR(key, device.Named(ownHost), i.Password)))
			return err
		},
		doomed: p.applying("enrolments/odd", `{"protocols": ["scep"], "names": ["*"], "scep": {"key": "issuing"}}`),
		ends:   never,
		stop:   func() { put("gone", "dns:*.other.example") },
		missed: unmissed, restored: true, exported: "policies/enrolment/gone.json",
	}, {
		kind: "invitation", covers: []string{"invitations of devices"}, id: ids,
		create: func(name string) {
			invitations[name] = must1(invite(p.Site, p.Client(), "kept", ownHost))
			ids[name] = invitations[name].ID
		},
		works: func(on *site.KMS, name string) error { // it asks for another name, which does not use it up
			csr := device.CSR(key, device.Named(otherHost), "")
			_, err := device.EST(on.Client(), on.URL("/.well-known/est/kept/simpleenroll"), invitations[name].Password, csr)
			if strings.Contains(fmt.Sprint(err), "is only for") {
				return nil
			}
			return fmt.Errorf("it is not open: %w", err)
		},
		ends:   byDesign,
		stop:   func() { p.Command(0, "enrol", "revoke", ids["gone"]) },
		missed: unmissed, fleeting: true, exported: "invitations.jsonl",
	}}
}

// deviceClients enrol and renew, for the mixed load.
func deviceClients(s *site.KMS) func() error {
	f := newFleet(s)
	f.enrolled("scep", "default", ownHost)
	return func() error {
		i, err := invite(s.Site, f.web, "default", ownHost)
		if err != nil {
			return err
		}
		c, err := f.enrol("scep", "default", i.Password, nil, device.Named(ownHost))
		if err != nil {
			return err
		}

		client := f.holding(f.key, c)
		defer client.CloseIdleConnections()

		_, err = device.EST(client, i.ESTURL+"/simplereenroll", "", device.CSR(f.key, device.Named(ownHost), ""))
		return err
	}
}
