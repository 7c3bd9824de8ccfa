package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/crypto/acme"

	"chancery/sshca/sshapi"
	"chancery/test/kit/ports"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

var featuresLine = regexp.MustCompile(`(?m)^features:.*\n`)

// setFeatures changes the setting for the next start. With "" there is no such setting.
func setFeatures(s *site.Site, list string) {
	s.T.Helper()
	text := featuresLine.ReplaceAllString(s.ReadFile(s.OverlayFile), "")
	if list != "" {
		text += "features: " + list + "\n"
	}
	if err := os.WriteFile(s.OverlayFile, []byte(text), 0o600); err != nil {
		s.T.Fatal(err)
	}
}

// ofFeatures has for each feature a request that needs no credential, a command, and one of its built-in profiles.
var ofFeatures = []struct {
	name, method, path string
	command            []string
	profile            string
}{
	{"acme", "GET", "/acme/directory", []string{"acme", "eab", "create", "team"}, "attested-device"},
	{"signing", "POST", "/tsa", []string{"key", "create", "k", "--purpose", "code"}, "code-signing"},
	{"encryption", "POST", "/", []string{"connect", "shop", "--key", "orders", "--reason", "a test"}, ""},
	{"devices", "GET", "/.well-known/est/cacerts", []string{"enrol", "invite", "a.localhost"}, "network-device"},
	{"ssh", "GET", sshapi.DownloadKRL.Path, []string{"ssh", "invite", "a.localhost"}, ""},
	{"vault", "GET", "/v1/sys/health", []string{"workload", "list"}, "workload"},
}

// othersAreOff checks that all features but one refuse strangers and administrators alike, and say why.
func othersAreOff(s *site.Site, on string) {
	t := s.T
	profiles := s.Command(0, "profile", "list")
	for _, f := range ofFeatures {
		listed := regexp.MustCompile(`(?m)(^|\s)` + f.profile + `\s`).MatchString(profiles)
		if f.profile != "" && listed != (f.name == on) {
			t.Errorf("with only %s on, the profile %s of %s is listed: %v", on, f.profile, f.name, listed)
		}
		if f.name == on {
			continue
		}

		want := fmt.Sprintf("the feature %s is disabled on this server; to enable it, add it to the setting features", f.name)
		status, err := s.API(s.Client(), "", f.method, f.path, nil, nil)
		wantStatus := http.StatusNotFound
		if f.name == "vault" { // whose clients take a 404 for a key that is gone
			wantStatus = http.StatusBadRequest
		}
		if status != wantStatus || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s %s = %d, %v; want %d and %q", f.method, f.path, status, err, wantStatus, want)
		}

		if f.name == "vault" && on == "signing" { // its command lists logins, which CI jobs need in order to sign
			continue
		}
		if out, code := s.Try(f.command...); code == 0 || !strings.Contains(out, want) {
			t.Errorf("chancery %s ends with %d, want a failure with %q:\n%s", strings.Join(f.command, " "), code, want, out)
		}
	}
}

func TestOnlyACME(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)

	s := site.New(t)
	est := ports.Addr(t)
	s.Overlay(s.ReadFile(s.OverlayFile) + "features: [acme]\nlisten: {est: '" + est + "'}\n")
	s.Start()

	t.Step("a client enrols", s.OneOrder)
	t.Step("a certificate is issued and revoked", func() {
		c := must1(s.Issue(s.Client(), s.Token(), "www.example.lab"))
		revoke(s, c.Serial)
		s.AwaitRevoked(c.Serial)
	})
	t.Step("the other features are off", func() { othersAreOff(s, "acme") })
	t.Step("the listener of EST is not opened", func() {
		if conn, err := net.Dial("tcp", est); err == nil {
			conn.Close()
			t.Errorf("something listens on %s", est)
		}
	})
	t.Step("the console has no menu item of theirs", func() {
		request := must1(http.NewRequest("GET", site.ConsoleURL(s), nil))
		request.Header.Set("Cookie", s.SignedInCookie())
		response := must1(s.Client().Do(request))
		defer response.Body.Close()
		var page bytes.Buffer
		must1(page.ReadFrom(response.Body))

		for path, want := range map[string]bool{"acme": true, "signing": false, "sealing": false, "devices": false, "ssh": false} {
			if linked := strings.Contains(page.String(), `href="/console/`+path); linked != want {
				t.Errorf("the overview links to /console/%s: %v, want %v", path, linked, want)
			}
		}
	})
	t.Step("the audit log verifies", func() { s.Settled() })
}

func TestOnlySigning(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)

	s := site.New(t)
	s.OwnGenesis = true // verify fetches the CRL that the issuer's certificate names
	setFeatures(s, "[signing]")
	s.Start()

	t.Step("a file is signed and verified", func() {
		file := s.TempFile("contract.txt", "The first document.")
		s.Command(0, "sign", file)
		s.Command(0, "verify", file)
	})
	t.Step("the other features are off", func() { othersAreOff(s, "signing") })
	t.Step("a CI job can be given a login", func() {
		s.Command(0, "workload", "list")
		s.Command(5, "connect", "ci", "--for", "github", "--repository", "example/app", "--key", "document", "--reason", "a test")
	})
	t.Step("the start page does not offer ACME", func() {
		if status, page := s.Get(s.Client(), "/"); status != http.StatusOK || strings.Contains(page, "/acme/") {
			t.Errorf("GET / = %d, want 200 and no link to ACME:\n%s", status, page)
		}
	})
	t.Step("the audit log verifies", func() { s.Settled() })
}

// Vault's API and the pages of keys lead to several features. Each use of a key asks for its own.
func TestNoSharedRouteUsesAKeyOfAFeatureThatIsOff(t *testing.T) {
	t.Parallel()
	s := site.NewKMS(t, "", "")
	s.Generate("orders", "sealing", "HMAC-256")
	s.Generate("release", "digest", "P-256")
	restartWith := func(list string) {
		s.Stop()
		setFeatures(s.Site, list)
		s.Start()
	}
	refused := func(feature, method, path string, body any) {
		t.Helper()
		request := must1(http.NewRequest(method, s.URL(path), bytes.NewReader(must1(json.Marshal(body)))))
		request.Header.Set("Authorization", "Bearer "+s.Token())
		request.Header.Set("Content-Type", "application/json")
		response := must1(s.Client().Do(request))
		defer response.Body.Close()
		if answer := string(must1(io.ReadAll(response.Body))); !strings.Contains(answer, "the feature "+feature+" is disabled") {
			t.Errorf("%s %s = %d %s, want a refusal because %s is off", method, path, response.StatusCode, answer, feature)
		}
	}

	restartWith("[vault, signing]")
	refused("encryption", "POST", "/v1/transit/encrypt/orders", members{"plaintext": ""})
	refused("encryption", "POST", "/v1/transit/verify/orders", members{"input": "", "hmac": "vault:v1:AAAA"})
	refused("ssh", "POST", "/v1/ssh/sign/default", members{})

	refused("encryption", "POST", "/api/v1/sealing/tenant-keys/recover", members{})
	for _, act := range []string{"disable", "destroy", "enable"} { // the last calls a destruction off
		_, err := s.API(s.Client(), s.Token(), "POST", "/api/v1/sealing/tenant-keys/"+act, members{"key": "none", "reason": "a test"}, nil)
		if err == nil || strings.Contains(err.Error(), "is disabled on this server") {
			t.Errorf("%s of a tenant key that does not exist = %v, want the answer of its handler", act, err)
		}
	}

	restartWith("[vault, encryption]")
	refused("signing", "POST", "/v1/transit/sign/release", members{"input": "AAAA"})
	refused("signing", "POST", "/api/v1/keys/document/certificate-request", members{})
	refused("signing", "POST", "/api/v1/token", members{})
}

func TestAProvisionerThatCanIssueNothingStoresNothing(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Start()
	earlier := s.AcmeClient()
	register := func() error {
		c := &acme.Client{Key: newECDSA(t), DirectoryURL: s.URL("/acme/directory"), HTTPClient: s.Client()}
		_, err := c.Register(t.Context(), &acme.Account{}, acme.AcceptTOS)
		return err
	}
	refused := func(what string, err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), "is not for this requester") {
			t.Errorf("%s = %v, want the refusal of the profile", what, err)
		}
	}
	profile := strings.TrimPrefix(s.Command(0, "profile", "show", "tls-server"), "{")
	onlyFor := func(requester string) {
		s.PutInForce(map[string]string{"profiles/tls-server": `{"requesters": ["api:*", "server:*", "` + requester + `"],` + profile})
	}

	onlyFor("machine:*")
	refused("a new account", register())
	_, err := earlier.AuthorizeOrder(t.Context(), acme.DomainIDs("a.localhost"))
	refused("an order", err)
	_, err = earlier.Authorize(t.Context(), "a.localhost")
	refused("an authorization", err)

	// Where accounts are listed one by one, a client needs an ID before officers can add it.
	onlyFor("acme:" + filepath.Base(string(earlier.KID)))
	if err := register(); err != nil {
		t.Errorf("a new account beside a listed one: %v", err)
	}
	if _, err := earlier.AuthorizeOrder(t.Context(), acme.DomainIDs("a.localhost")); err != nil {
		t.Errorf("an order of the listed account: %v", err)
	}
	_, err = s.AcmeClient().AuthorizeOrder(t.Context(), acme.DomainIDs("a.localhost"))
	refused("an order of another account", err)
}

// A CA has used SSH, ACME, signing and encryption, and then runs, loses its database and is backed up without any feature.
func TestDataOfAFeatureThatIsOffSurvives(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	p := newPast(t, "", 1)

	key := newSSHKey()
	kept := must1(sshAt(p.KMS).enrolled("", ownHost, key))
	gone := must1(sshAt(p.KMS).enrolled("", ownHost, newSSHKey()))
	p.happen(p.rotation, p.signingKey)
	deactivate := p.accountDeactivated()

	t.Step("what it has issued is revoked while it is off", func() {
		setFeatures(p.Site, "[]")
		p.withinLostTime(func() {
			_, before := p.Get(p.Client(), sshapi.DownloadKRL.Path)
			p.Command(0, "ssh", "revoke", fmt.Sprint(gone.Serial))
			if status, after := p.Get(p.Client(), sshapi.DownloadKRL.Path); status != http.StatusOK || len(after) <= len(before) {
				t.Errorf("the list of revocations answers %d with %d bytes, and had %d", status, len(after), len(before))
			}

			p.happen(deactivate)
			sshAt(p.KMS).refused("the feature ssh is disabled")(sshAt(p.KMS).renew(kept, key))
		})
	})
	t.Step("it is recovered and exported while it is off", func() {
		p.recover()

		all := filepath.Join(t.TempDir(), "all")
		p.Command(0, "export", "--all", "--config", p.OverlayFile, "--out", all)
		if exported := p.ReadFile(filepath.Join(all, "ssh", "certificates.jsonl")); !strings.Contains(exported, fmt.Sprint(kept.Serial)) {
			t.Errorf("the export lacks SSH certificate %d:\n%s", kept.Serial, exported)
		}
	})

	var manifest string
	t.Step("a manifest is written while it is off", func() { manifest = p.manifest() })
	t.Step("it works again when it is on", func() {
		p.Stop()
		setFeatures(p.Site, "")
		p.Start()

		p.checks = append(p.checks, func(on *site.KMS) {
			status, list := on.Get(on.Client(), sshapi.DownloadKRL.Path)
			if status != http.StatusOK || !strings.Contains(list, gone.KeyId) { // a host is revoked with its renewals, by their key ID
				t.Errorf("the list of revocations answers %d, without SSH certificate %d", status, gone.Serial)
			}
		})
		p.holds(p.KMS)
		if _, err := sshAt(p.KMS).enrolled("", ownHost, newSSHKey()); err != nil {
			t.Errorf("a host enrols: %v", err)
		}
	})
	t.Step("that manifest restores it", func() { p.restore("--manifest", manifest) })
}
