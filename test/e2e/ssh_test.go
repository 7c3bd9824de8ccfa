package e2e

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/api"
	"chancery/sshca/krl"
	"chancery/sshca/sshapi"
	"chancery/test/fake/device"
	"chancery/test/fake/idp"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

func newSSHKey() ssh.Signer {
	_, private, _ := ed25519.GenerateKey(nil)
	return must1(ssh.NewSignerFromKey(private))
}

// sshDesk asks a server for SSH certificates.
type sshDesk struct {
	*site.KMS
	web *http.Client
}

func sshAt(on *site.KMS) sshDesk { return sshDesk{on, on.Client()} }

func (d sshDesk) ask(token, path string, body any) (*ssh.Certificate, error) {
	var got sshapi.Certificate
	if _, err := d.API(d.web, token, "POST", path, body, &got); err != nil {
		return nil, err
	}
	return sshapi.ReadCertificate([]byte(got.Certificate))
}

func (d sshDesk) sign(token string, key ssh.PublicKey, r sshapi.SignRequest) (*ssh.Certificate, error) {
	r.PublicKey = sshapi.Line(key)
	return d.ask(token, sshapi.SignKey.Path, r)
}

func (d sshDesk) invite(ca string, names ...string) (i api.Invitation, err error) {
	_, err = d.API(d.web, d.Token(), "POST", sshapi.InviteHost.Path, sshapi.InvitationRequest{CA: ca, Names: names}, &i)
	return i, err
}

func (d sshDesk) enrol(password string, key ssh.Signer) (*ssh.Certificate, error) {
	return d.ask("", sshapi.EnrolHost.Path, sshapi.EnrolRequest{Password: password, PublicKey: sshapi.Line(key.PublicKey())})
}

func (d sshDesk) enrolled(ca, name string, key ssh.Signer) (*ssh.Certificate, error) {
	i, err := d.invite(ca, name)
	if err != nil {
		return nil, err
	}
	return d.enrol(i.Password, key)
}

func (d sshDesk) renewAt(at time.Time, old *ssh.Certificate, key ssh.Signer) (*ssh.Certificate, error) {
	proof := ssh.Marshal(must1(key.Sign(rand.Reader, sshapi.RenewalMessage(old, at))))
	return d.ask("", sshapi.RenewHost.Path, sshapi.RenewRequest{Certificate: sshapi.Line(old), Time: at.Unix(), Signature: proof})
}

func (d sshDesk) renew(old *ssh.Certificate, key ssh.Signer) (*ssh.Certificate, error) {
	return d.renewAt(d.Now(), old, key)
}

func (d sshDesk) refused(want string) func(*ssh.Certificate, error) {
	return func(_ *ssh.Certificate, err error) {
		d.T.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			d.T.Errorf("not refused with %q: %v", want, err)
		}
	}
}

func (d sshDesk) named(want ...string) func(*ssh.Certificate, error) {
	return func(c *ssh.Certificate, err error) {
		d.T.Helper()
		if d.Check(err); !slices.Equal(c.ValidPrincipals, want) {
			d.T.Errorf("the certificate is for %q, not %q", c.ValidPrincipals, want)
		}
	}
}

// signedOn returns the token of a login at the command line that the provider's user has confirmed.
func (d sshDesk) signedOn() string {
	browser := d.Client()
	browser.Jar = must1(cookiejar.New(nil))
	read := func(resp *http.Response, err error) string {
		d.Check(err)
		defer resp.Body.Close()
		return string(must1(io.ReadAll(resp.Body)))
	}

	field := func(page, name string) []string {
		return regexp.MustCompile(`name="` + name + `" value="([^"]*)"`).FindStringSubmatch(page)[1:]
	}
	token := "chl_" + rand.Text()
	var code api.LoginCode
	must1(d.API(d.web, "", "POST", "/api/v1/logins", members{"token_sha256": fmt.Sprintf("%x", sha256.Sum256([]byte(token)))}, &code))
	read(browser.Get(d.URL("/console/oidc/start")))

	form := url.Values{"code": {code.Code}, "form_token": field(read(browser.Get(d.URL("/console/cli"))), "form_token")}
	form["confirm"] = field(read(browser.PostForm(d.URL("/console/cli"), form)), "confirm")
	read(browser.PostForm(d.URL("/console/cli"), form))
	return token
}

const sshPolicy = `{"users": {"roles": {
		"default": {"requesters": ["oidc:*", "machine:*"], "principals": ["{user}", "ci-{account}"], "domain": "net.example"},
		"admins": {"requesters": ["group:ops"], "principals": ["root"], "ttl": "1h", "extensions": ["permit-pty"],
			"source_address": ["10.0.0.0/8"]}}},
	"hosts": {"roles": {"default": {"requesters": ["machine:a/*"], "principals": ["dns:*.net.example"], "deny": ["dns:b.net.example"]}}}}`

const gitPolicy = `{"users": {"roles": {"default": {"requesters": ["machine:*"], "principals": ["corp\\*"],
	"extensions": ["permit-pty", "login@github.com={account}"], "critical_options": ["verify-required"], "source_address": ["10.0.0.7"]}}}}`

func TestSSH_AccountsOfDomainsAndOptionsOfVendors(t *testing.T) {
	t.Parallel()
	d := sshAt(site.NewKMS(t, "", ""))
	d.Decided("connect", "default", "--for", "ssh", "--file", d.TempFile("ssh.json", gitPolicy))
	token := d.Machine("jane", "enroller").Token
	const name = `corp\jörg doe`

	// The public key of a FIDO token is an ordinary one with the name of an application (OpenSSH, PROTOCOL.u2f).
	ordinary := newSSHKey().PublicKey()
	point, _, _ := ed25519.GenerateKey(nil)
	key := must1(ssh.ParsePublicKey(ssh.Marshal(struct{ Type, Point, Application string }{ssh.KeyAlgoSKED25519, string(point), "ssh:"})))
	_, err := d.sign(token, ordinary, sshapi.SignRequest{Principals: []string{name}})
	expect.Error(t, "an ordinary key under verify-required", err, "needs the key of a FIDO token")

	// ssh-keygen makes a certificate with the same options, and must list both alike.
	listed := func(file string) string {
		_, options, _ := strings.Cut(program.Must(t, nil, "ssh-keygen", "-L", "-f", file), "Principals:")
		return options
	}
	public := d.TempFile("id.pub", sshapi.Line(key))
	ca := filepath.Join(t.TempDir(), "ca")
	program.Must(t, nil, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", ca)
	program.Must(t, nil, "ssh-keygen", "-q", "-s", ca, "-I", "jane", "-n", name, "-O", "clear", "-O", "permit-pty", "-O", "verify-required",
		"-O", "source-address=10.0.0.7", "-O", "extension:login@github.com=jane", public)
	want := listed(strings.TrimSuffix(public, ".pub") + "-cert.pub")
	expect.Contains(t, "the list of ssh-keygen's own certificate", want, "login@github.com")

	byREST := must1(d.sign(token, key, sshapi.SignRequest{Principals: []string{name}}))
	expect.Equal(t, "the certificate from the REST API", listed(d.TempFile("rest-cert.pub", sshapi.Line(byREST))), want)

	byVault := func(login string) (certificate string, err error) {
		var answer struct {
			Data struct {
				Key string `json:"signed_key"`
			} `json:"data"`
		}
		_, err = d.API(d.web, token, "POST", "/v1/ssh/sign/default", members{
			"public_key": sshapi.Line(key), "valid_principals": name, "critical_options": members{"verify-required": ""},
			"extensions": members{"permit-pty": "", "permit-user-rc": "", "login@github.com": login},
		}, &answer)
		return answer.Data.Key, err
	}
	expect.Equal(t, "the certificate from Vault's API", listed(d.TempFile("vault-cert.pub", must1(byVault("jane")))), want)
	_, err = byVault("john")
	expect.Error(t, "another's login by Vault's API", err, "cannot choose another")

	narrowed := must1(d.sign(token, key, sshapi.SignRequest{Principals: []string{name}, Extensions: []string{"permit-pty"}}))
	expect.Equal(t, "the extensions that were asked for", narrowed.Extensions, map[string]string{"permit-pty": ""})
	expect.Contains(t, "ssh list", d.Command(0, "ssh", "list", `corp\jörg`, "--json"), "login@github.com=jane")

	logged := d.Command(0, "audit", "list", "--name", `corp\jörg`, "--actor", "jane", "--json", "--config", d.OverlayFile)
	expect.Equal(t, "the certificates in audit list", strings.Count(logged, `"op": "ssh-user"`), 3)
}

// Threat (SSH): A person or program asks for another's principal. Defence: each principal is checked against the role, with the
// requester's own values.
//
// Threat (SSH): A password of EST is used for SSH, or the reverse. Defence: an invitation names its provisioner, under the digest of
// its entry.
//
// Threat (SSH): Renewal with a copied, forged or user's certificate. Defence: the CA's signature, a key ID that only invitations give,
// and a fresh signature by the host's key.
//
// Threat (SSH): A thief renews before the revocation. Defence: the list names the key ID that all renewals share.
//
// Threat (SSH): Revoking the certificates of others, or the CA's key. Defence: a role that covers the certificate; a CA's key only
// after a crypto officer has stopped it.
//
// Threat (SSH): Another CA becomes the default, and its users can log in. Defence: a machine's folder stays with its CA.
func TestSSH_NobodyGetsAnothersName(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	provider := idp.New(t)
	secret := site.SecretFile(t, t.TempDir(), "secret", idp.Secret)
	d := sshAt(site.NewKMS(t, "", fmt.Sprintf("oidc:\n  issuer: %s\n  client_id: %s\n  client_secret: file:%s\n  username_claim: email\n"+
		"  roles: {staff: [enroller], ops: [enroller]}\n", provider.URL, idp.ClientID, secret)))
	person := func(claims map[string]any) string {
		provider.Claims = claims
		return d.signedOn()
	}
	key := newSSHKey()
	var jane, account string
	var host *ssh.Certificate

	t.Step("one vote makes the CA and its keys", func() {
		id := d.Asked("connect", "default", "--for", "ssh", "--file", d.TempFile("ssh.json", sshPolicy))
		expect.Contains(t, "approve show", d.Command(0, "approve", "show", id), "lets group:ops log in as root")
		d.Approve(id)
		jane = person(map[string]any{"email": "Jane@net.example", "groups": []string{"staff", "sales"}})
		account = d.Machine("a", "enroller").Token
		host = must1(d.enrolled("", ownHost, key))
	})
	t.Step("by no way", func() {
		asUser := func(token string) func(...string) (*ssh.Certificate, error) {
			return func(names ...string) (*ssh.Certificate, error) {
				return d.sign(token, key.PublicKey(), sshapi.SignRequest{Principals: names})
			}
		}

		for own, ask := range map[string]func(...string) (*ssh.Certificate, error){
			"jane": asUser(jane), "ci-a": asUser(account),
			ownHost: func(names ...string) (*ssh.Certificate, error) {
				return d.sign(account, key.PublicKey(), sshapi.SignRequest{Type: "host", Principals: names})
			},
			"c.net.example": func(names ...string) (*ssh.Certificate, error) {
				i, err := d.invite("", names...)
				if err != nil {
					return nil, err
				}
				return d.enrol(i.Password, key)
			},
		} {
			for _, other := range []string{"root", "john", "ci-b", otherHost, "*", "*.net.example", own + ",root", "", " ", "{user}"} {
				for _, names := range [][]string{{other}, {own, other}} {
					if c, err := ask(names...); err == nil {
						t.Errorf("%s got a certificate for %q, want a refusal", own, c.ValidPrincipals)
					}
				}
			}
			d.named(own)(ask(own))
		}

		d.named("jane")(d.sign(jane, key.PublicKey(), sshapi.SignRequest{Otherwise: "root"}))
		d.refused("does not list")(d.sign(jane, key.PublicKey(), sshapi.SignRequest{Role: "admins"}))
		d.refused("does not list")(d.sign(jane, key.PublicKey(), sshapi.SignRequest{Type: "host", Principals: []string{ownHost}}))
		d.refused("at most 8h")(d.sign(jane, key.PublicKey(), sshapi.SignRequest{Lifetime: 1 << 62}))
		d.refused("lacks the role")(d.sign(d.Machine("x", "enroller,issuer=issuing").Token, key.PublicKey(), sshapi.SignRequest{}))
		unverified := person(map[string]any{"email": "john@net.example", "email_verified": false, "groups": []string{"ops"}})
		d.refused("no user name")(d.sign(unverified, key.PublicKey(), sshapi.SignRequest{Role: "admins"}))
	})
	t.Step("a group gets what its role says", func() {
		ops := person(map[string]any{"email": "kim@net.example", "groups": []string{"ops"}})
		c := must1(d.sign(ops, key.PublicKey(), sshapi.SignRequest{Principals: []string{"root"}}))
		got := fmt.Sprint(c.KeyId, c.ValidPrincipals, c.Extensions, c.CriticalOptions, c.ValidBefore-c.ValidAfter)
		expect.Equal(t, "the certificate", got, "oidc:u-17[root] map[permit-pty:] map[source-address:10.0.0.0/8] 3900")
	})
	t.Step("a password works for one key, and for its protocol", func() {
		i := must1(d.invite("", ownHost))
		weak := must1(ssh.NewSignerFromKey(must1(rsa.GenerateKey(rand.Reader, 1024)))) //nolint:gosec // it must be refused
		d.refused("2048")(d.enrol(i.Password, weak))

		f := newFleet(d.KMS)
		f.refused("is for provisioner ssh:")(f.enrol("est", "default", i.Password, nil, device.Named(ownHost)))
		d.refused("is for EST or SCEP")(d.enrol(f.invite("default", ownHost).Password, key))
		d.named(ownHost)(d.enrol(i.Password, key))
		d.refused("is used")(d.enrol(i.Password, newSSHKey()))
		i = must1(d.invite("", ownHost))
		d.SQL("UPDATE invitation SET names = ? WHERE id = ?", "c.net.example", i.ID)
		d.named(ownHost)(d.enrol(i.Password, key)) // the changed row gives no other name
	})
	t.Step("only an invited host renews, with its key", func() {
		d.named(ownHost)(d.renew(host, key))
		d.refused("not signed by the key")(d.renew(host, newSSHKey()))
		d.refused("clock")(d.renewAt(time.Now().Add(-time.Hour), host, key))
		forged := *host
		forged.ValidPrincipals = []string{"c.net.example"}
		d.refused("signed the certificate")(d.renew(&forged, key))
		d.Check(forged.SignCert(rand.Reader, key))

		d.refused("signed the certificate")(d.renew(&forged, key))
		d.refused("not that of an SSH CA")(d.ask(d.Token(), sshapi.Revoke.Path, sshapi.RevokeRequest{Certificate: sshapi.Line(&forged)}))
		for _, r := range []sshapi.SignRequest{{}, {Type: "host", Principals: []string{ownHost}}} {
			d.refused("only the certificate of an invited host")(d.renew(must1(d.sign(account, key.PublicKey(), r)), key))
		}

		eager := must1(d.enrolled("", "eager.net.example", key))
		for range 30 {
			must1(d.renew(eager, key))
		}

		d.refused("30 times within an hour")(d.renew(eager, key))
		expect.Contains(t, "ssh refusals", d.Command(0, "ssh", "refusals"), "the clock of "+ownHost)
	})
	t.Step("a revocation reaches all renewals, also of a later key, and needs its role", func() {
		folder := t.TempDir()
		onHost := func(code int, says string) {
			t.Helper()
			expect.Contains(t, "ssh renew: output", d.Command(code, "ssh", "renew", folder+"/key"), says)
		}

		private := newECDSA(t)
		timely := must1(d.enrolled("", "timely.net.example", must1(ssh.NewSignerFromKey(private))))
		write(t, folder, "key", pem.EncodeToMemory(must1(ssh.MarshalPrivateKey(private, ""))))
		write(t, folder, "key-cert.pub", ssh.MarshalAuthorizedKey(timely))
		onHost(0, "not due")
		d.Decided("key", "rotate", "ssh-host", "--now")
		onHost(0, "host certificate for timely")
		onHost(0, "not due")
		expect.Contains(t, "ssh revoke with one unknown serial: output",
			d.Command(1, "ssh", "revoke", "0x1", fmt.Sprintf("%#x", timely.Serial)), "1 of 2 are not")

		onHost(4, "has been revoked")
		unknown := ssh.FingerprintSHA256(newSSHKey().PublicKey())
		expect.Contains(t, "ssh revoke of an unknown key", d.Command(0, "ssh", "revoke", "--key", unknown), "Warning")

		first := must1(d.enrolled("", "lost.net.example", key))
		second := must1(d.renew(first, key))
		if moved := must1(d.renew(host, key)); sshapi.Line(moved.SignatureKey) == sshapi.Line(host.SignatureKey) {
			t.Error("a renewal is signed by the earlier version")
		}

		limited := d.Machine("desk", "registration-officer,issuer=ssh-user").Token
		for want, r := range map[string]sshapi.RevokeRequest{
			"no SSH certificate": {Serial: fmt.Sprint(first.Serial)}, "without limits": {Certificate: sshapi.Line(first)},
			"limits for this": {Key: ssh.FingerprintSHA256(first.Key)},
		} {
			d.refused(want)(d.ask(limited, sshapi.Revoke.Path, r))
		}

		for text, want := range map[string]int{"lost": 0, "jane": 1} {
			var list sshapi.CertificateList
			must1(d.API(d.web, limited, "GET", sshapi.SignKey.Path+"?limit=1&q="+text, nil, &list))
			if len(list.Certificates) != want || want == 0 && list.Next != "" {
				t.Errorf("a role for users finds %+v", list)
			}
		}

		ofCA := sshapi.RevokeRequest{Key: ssh.FingerprintSHA256(host.SignatureKey)}
		d.refused("disable or retire it first")(d.ask(d.Token(), sshapi.Revoke.Path, ofCA))
		d.Command(0, "ssh", "revoke", fmt.Sprint(first.Serial))
		d.refused("has been revoked")(d.renew(second, key))
		if list := d.Command(0, "ssh", "list", "LOST"); strings.Count(list, " revoked ") != 2 || strings.Contains(list, ownHost) {
			t.Errorf("ssh list LOST must have two revoked certificates, and none of %s:\n%s", ownHost, list)
		}

		d.Decided("key", "retire", "ssh-host", "--version", "1")
		d.refused("that is in use")(d.renew(host, key))
		list := d.Command(0, "ssh", "list", ssh.FingerprintSHA256(host.Key)[:17], "--type", "host", "--limit", "99")
		if !regexp.MustCompile(fmt.Sprint(host.Serial, ".* untrusted ")).MatchString(list) {
			t.Errorf("ssh list must show the serial %d as untrusted:\n%s", host.Serial, list)
		}
		if _, lines := d.Get(d.web, "/ssh/default/known_hosts"); strings.Count(lines, "@cert-authority *.net.example ") != 1 {
			t.Errorf("known_hosts must have one CA for *.net.example:\n%s", lines)
		}
	})
	t.Step("status names a key that stops the CA", func() {
		d.Command(0, "key", "disable", "ssh-user", "--reason", "misused")
		d.refused("usable key ssh-user")(d.sign(jane, key.PublicKey(), sshapi.SignRequest{}))
		await.Until(t, "status has it", func() bool {
			out, _ := d.Try("status")
			return strings.Contains(out, "ssh default users is refused: the key ssh-user is disabled")
		})
	})
	t.Step("a machine stays with its CA", func() {
		d.Decided("connect", "lab", "--for", "ssh", "--domains", "lab.example")
		folder := t.TempDir()
		d.Command(0, "ssh", "setup", "--out", folder, "--ca", "lab")
		d.Command(0, "ssh", "setup", "--out", folder)
		if lines := d.ReadFile(folder+"/known_hosts") + d.ReadFile(folder+"/user_ca.pub"); strings.Count(lines, "\n") != 1 ||
			!strings.Contains(lines, "*.lab.example") {
			t.Errorf("the files must have one line in all, for *.lab.example:\n%s", lines)
		}

		d.PutInForce(map[string]string{"ssh/lab": strings.Replace(sshPolicy, `{"users": {`, `{"users": {"key": "later", `, 1)})
		if out := d.Command(1, "ssh", "setup", "--out", folder); !strings.Contains(d.ReadFile(folder+"/known_hosts"), "*.net.example") {
			t.Errorf("a missing key for users keeps back the hosts' too: %s", out)
		}

		own := filepath.Dir(d.TempFile("known_hosts", "mine"))
		if d.Command(2, "ssh", "setup", "--out", own); d.ReadFile(own+"/known_hosts") != "mine" {
			t.Error("a user's known_hosts is replaced")
		}

		d.Decided("ssh", "retire", "lab")
		before := d.ReadFile(folder + "/revoked.krl")
		d.Command(0, "ssh", "revoke", "--key", ssh.FingerprintSHA256(newSSHKey().PublicKey()))
		if out := d.Command(1, "ssh", "setup", "--out", folder); d.ReadFile(folder+"/revoked.krl") == before {
			t.Errorf("the machine of a retired CA gets no revocations: %s", out)
		}
	})
	t.Step("a machine keeps a revocation that the CA lacks, until that is imported", func() {
		folder := t.TempDir()
		file := filepath.Join(folder, "revoked.krl")
		d.Command(0, "ssh", "setup", "--out", folder, "--ca", "default")

		ca := string(newSSHKey().PublicKey().Marshal())
		lost := []krl.Entry{{CA: ca, Serial: 7}, {CA: ca, KeyID: "web1"}, {Key: [32]byte{7}}}
		d.Check(os.WriteFile(file, krl.Of(lost...).Marshal(1), 0o600))
		expect.Contains(t, "the timer's output", d.Command(1, "ssh", "setup", "--out", folder), "lacks 3 of the revocations")

		expect.Contains(t, "the plan", d.Command(0, "ssh", "import-krl", file, "--plan"), "certificate 7: would be revoked")
		expect.Contains(t, "the import", d.Command(0, "ssh", "import-krl", file), "7: revoked since")
		expect.Contains(t, "a second import", d.Command(0, "ssh", "import-krl", file), "has all revocations")

		d.Command(0, "ssh", "setup", "--out", folder)
		expect.Equal(t, "what the new list lacks", krl.Of(lost...).Without(must1(krl.Parse([]byte(d.ReadFile(file))))), nil)
	})
	t.Step("an export with SSH verifies", func() {
		folder := filepath.Join(t.TempDir(), "export")
		d.Command(0, "audit", "export", "--config", d.OverlayFile, "--out", folder)
		program.VerifyExport(t, 0, folder)
	})
	t.Step("a name that is used again brings back no invitation", func() {
		i := must1(d.invite("", ownHost))
		d.Decided("ssh", "retire", "default")
		d.PutInForce(map[string]string{"ssh/default": sshPolicy})
		d.refused("was retired")(d.enrol(i.Password, key))
	})
	t.Step("the audit log has serial and requester, and both verifiers accept it", func() {
		d.AwaitCheckpoint()
		log := d.Command(0, "audit", "export", "--config", d.OverlayFile, "--format", "jsonl")
		if line := regexp.MustCompile(fmt.Sprint(".*", host.Serial, ".*")).FindString(log); !strings.Contains(line, "default/invitation") {
			t.Errorf("the entry of %d is %q", host.Serial, line)
		}
		d.AuditVerify()
		d.ExportVerify()
	})
	t.Step("a changed database revokes nobody else, and empties no machine's list", func() {
		other := must1(d.enrolled("", "other.net.example", key))
		d.SQL("UPDATE ssh_certificate SET certificate = ? WHERE serial = ?", other.Marshal(), int64(host.Serial))
		d.Command(1, "ssh", "revoke", fmt.Sprint(host.Serial))
		must1(d.renew(other, key))
		d.Stop()
		d.SQL("DROP TRIGGER ledger_leaf_keep_u")
		d.SQL("UPDATE ledger_leaf SET kind = 1 WHERE kind = 5 AND instr(leaf, CAST('ssh:default/default/' AS BLOB)) > 0")
		d.Alarms = true
		d.Start()
		await.Until(t, "the list is withheld", func() bool {
			status, _ := d.Get(d.web, sshapi.DownloadKRL.Path)
			return status == http.StatusServiceUnavailable
		})
	})
}

// sshThings are an SSH CA, and a host that renews.
func (p *past) sshThings() []thing {
	const text = `{"users": {"key": "ssh-people", "roles": {"default": {"requesters": ["*"], "principals": ["jane"]}}},
		"hosts": {"key": "ssh-hosts", "roles": {"default": {"principals": ["*"], "ttl": "1y"}}}}`
	key := newSSHKey()
	held := map[string][]*ssh.Certificate{}
	return []thing{{
		kind: "SSH CA", covers: []string{"ssh"},
		create: func(name string) { p.Decided("connect", name, "--for", "ssh", "--file", p.TempFile("ssh.json", text)) },
		works: func(on *site.KMS, name string) error {
			_, err := sshAt(on).sign(on.Token(), key.PublicKey(), sshapi.SignRequest{CA: name})
			return err
		},
		doomed: p.applying("ssh/odd", strings.Replace(text, "ssh-people", "issuing", 1)),
		ends:   never,
		stop:   func() { p.Decided("ssh", "retire", "gone") },
		missed: unmissed, restored: true, exported: "policies/ssh/gone.json",
	}, {
		kind: "SSH host", covers: []string{"SSH revocations"},
		create: func(name string) {
			held[name] = append(held[name], must1(sshAt(p.KMS).enrolled("kept", name+".net.example", key)))
		},
		works: func(on *site.KMS, name string) (err error) {
			for _, old := range held[name] {
				_, failure := sshAt(on).renew(old, key)
				if failure == nil {
					return nil
				}
				err = errors.Join(err, failure)
			}
			return err
		},
		ends:   "ssh-host-ends ssh",
		renew:  func() { held["kept"] = append(held["kept"], must1(sshAt(p.KMS).renew(held["kept"][0], key))) },
		stop:   func() { p.Command(0, "ssh", "revoke", fmt.Sprint(held["gone"][0].Serial)) },
		missed: unmissed, restored: true, exported: "ssh/certificates.jsonl",
	}}
}

// sshClients enrol, renew, revoke and fetch the list, for the mixed load.
func sshClients(s *site.KMS) func() error {
	d, key := sshAt(s), newSSHKey()
	must1(d.enrolled("", ownHost, key))
	return func() error {
		c, err := d.enrolled("", ownHost, key)
		if err != nil {
			return err
		}
		if _, err := d.renew(c, key); err != nil {
			return err
		}

		revocation := sshapi.RevokeRequest{Serial: fmt.Sprint(c.Serial)}
		if _, err := d.API(d.web, d.Token(), "POST", sshapi.Revoke.Path, revocation, nil); err != nil {
			return err
		}

		return exchange(d.web, "GET", d.URL(sshapi.DownloadKRL.Path), nil, nil)
	}
}
