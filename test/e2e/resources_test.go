package e2e

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"golang.org/x/crypto/acme"

	"chancery/api"
	"chancery/internal/certfile"
	"chancery/internal/p11object"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// thing is a kind of thing with its answers to the questions of its life. Each kind has two instances: "gone" is stopped, and
// "kept" must not notice.
type thing struct {
	kind   string
	covers []string // kinds of package replay, and kinds of policies
	create func(name string)
	works  func(on *site.KMS, name string) error

	doomed   []string // 1. a request that cannot work; nil: officers are never asked about this kind
	ends     string   // 2. the finding that announces the end of "kept"; or never, or byDesign
	renew    func()   // 2. its remedy; nil: a vote on the request that the finding names
	stop     func()   // 3. stops "gone"
	missed   string   // 3. the finding then; or unmissed
	restored bool     // 4. a restore brings it back; otherwise it says so
	fleeting bool     // 4. a recovery ends it too, and says so
	exported string   // 7. the file of the export that names "gone"
	id       map[string]string
}

const (
	never    = "it has no end"
	byDesign = "it is meant to end, and its holder gets another one"
	unmissed = "it was withdrawn on purpose, and nothing that the CA is set up to do depends on it"
)

// try runs a command, whose exit code is the answer.
func try(on *site.KMS, args ...string) error {
	if out, code := on.Try(args...); code != 0 {
		return fmt.Errorf("exit code %d: %s", code, out)
	}
	return nil
}

func issues(on *site.KMS, profile string) error {
	return try(on, "cert", "issue", "www.example.org", "--profile", profile, "--out", filepath.Join(on.T.TempDir(), "www"))
}

func signs(on *site.KMS, key string) error {
	return try(on, "sign", on.TempFile("notes.txt", "text"), "--key", key)
}

func encrypts(on *site.KMS, key string) error {
	sealed := filepath.Join(on.T.TempDir(), "sealed")
	if err := try(on, "encrypt", on.TempFile("notes.txt", "text"), "--key", key, "--out", sealed); err != nil {
		return err
	}
	return try(on, "decrypt", sealed, "--out", "-")
}

func profileOf(more string) string {
	return `{"keys": ["P-256"], "validity": "1d", "key_usage": ["digitalSignature"], "ext_key_usage": ["serverAuth"],
		"names": {"kinds": ["dns"]}` + more + `}`
}

// applying returns the command that asks for a policy.
func (p *past) applying(name, text string) []string {
	dir := p.T.TempDir()
	write(p.T, dir, name+".json", []byte(text))
	return []string{"apply", "-f", dir}
}

func (p *past) ceremonyOf(name, parent string) []string {
	step := fmt.Sprintf("- intermediate: {name: %s, issuer: %s, profile: brief, subject: {CN: %[1]s}}\n", name, parent)
	return []string{"ceremony", "run", p.TempFile("ca.yaml", "ceremony: Things\nsteps:\n"+step)}
}

func (p *past) keyThings() []thing {
	late := "" // a file under a tenant key
	p.PutInForce(map[string]string{"profiles/brief": `{"certifies": ["issuers"], "keys": ["P-256"], "validity": "400d",
		"key_usage": ["keyCertSign", "cRLSign"], "path_len": 0}`})
	p.Approve(p.Waiting("ceremony", "run",
		p.TempFile("root.yaml", "ceremony: Things\nsteps:\n- root: {name: pinned, subject: {CN: Pinned}, members: [alpha]}\n")))
	return []thing{{
		kind: "CA", covers: []string{"CAs", "issuer", "server"},
		create: func(name string) {
			p.Approve(p.Waiting(p.ceremonyOf("ca-"+name, "pinned")...))
			p.PutInForce(map[string]string{"profiles/by-" + name: profileOf(`, "issuers": ["ca-` + name + `"]`)})
		},
		works:  func(on *site.KMS, name string) error { return issues(on, "by-"+name) },
		doomed: append(p.ceremonyOf("deep", "issuing"), "--no-wait"),
		ends:   "successor-due ca-kept",
		stop:   func() { p.Decided("ca", "revoke", "ca-gone", "--cause", "superseded") },
		missed: "issuer-stopped ca-gone", restored: true, exported: "issuers/ca-gone/certificate.pem",
	}, {
		kind: "root", covers: []string{"CAs"}, // the successor of a root, with its cross-certificate
		create: func(name string) {
			step := fmt.Sprintf("- root: {name: old-%s, subject: {CN: Old %[1]s}}\n", name)
			p.Approve(p.Waiting("ceremony", "run", p.TempFile("root.yaml", "ceremony: Things\nsteps:\n"+step)))
			p.Decided("ca", "rotate", "old-"+name, "--to", "root-"+name)
			p.PutInForce(map[string]string{"profiles/direct-" + name: profileOf(`, "issuers": ["root-` + name + `"]`)})
		},
		works: func(on *site.KMS, name string) error {
			file := filepath.Join(p.T.TempDir(), "www")
			if err := try(on, "cert", "issue", "www.example.org", "--profile", "direct-"+name, "--out", file); err != nil {
				return err
			}
			old := on.TempFile("old.pem", string(certfile.PEM(on.Published("/ca/old-"+name+".cer"))))
			program.Must(p.T, nil, "openssl", "verify", "-no_check_time", "-CAfile", old, "-untrusted", file+".pem", file+".pem")
			return nil
		},
		doomed: []string{"ca", "revoke", "root-kept", "--cause", "superseded"},
		ends:   never, // within this test; see TestTwentyFiveYears
		stop:   func() { p.Command(0, "key", "disable", "root-gone", "--reason", "misused") },
		missed: "issuer-stopped root-gone", restored: true, exported: "issuers/root-gone/cross-1.pem",
	}, {
		kind: "signing key", covers: []string{"keys", "descriptions of keys"},
		create: func(name string) { p.Generate("code-"+name, "code", "P-256") },
		works:  func(on *site.KMS, name string) error { return signs(on, "code-"+name) },
		doomed: []string{"key", "create", "code-kept", "--purpose", "code", "--algorithm", "P-256"},
		ends:   never, // its certificate is renewed
		stop:   func() { p.Command(0, "key", "disable", "code-gone", "--reason", "misused") },
		missed: "key-stopped code-gone", restored: true, exported: "keys.jsonl",
	}, {
		kind: "rotated key", covers: []string{"rotation"},
		create: func(name string) {
			p.Generate("build-"+name, "code", "P-256")
			p.Decided("key", "rotate", "build-"+name, "--now", "--every", "180d", "--ahead", "1")
		},
		works:  func(on *site.KMS, name string) error { return signs(on, "build-"+name) },
		doomed: []string{"key", "destroy", "build-kept"},
		ends:   "rotation-due build-kept", renew: func() { p.Decided("key", "rotate", "build-kept", "--ahead", "1") },
		stop:   func() { p.Command(0, "key", "disable", "build-gone", "--reason", "misused") },
		missed: "key-stopped build-gone", restored: true, exported: "policies/rotation/build-gone.json",
	}, {
		kind: "encryption key", covers: []string{"keys"},
		create: func(name string) { p.Generate("data-"+name, "sealing", "HMAC-256") },
		works:  func(on *site.KMS, name string) error { return encrypts(on, "data-"+name) },
		doomed: []string{"key", "destroy", "data-kept"},
		ends:   never,
		stop:   func() { p.Command(0, "key", "disable", "data-gone", "--reason", "misused") },
		missed: "key-stopped data-gone", restored: true, exported: "keys.jsonl",
	}, {
		kind: "tenant key", covers: []string{"tenant keys"},
		create: func(name string) {
			p.Generate("family-"+name, "sealing", "HMAC-256")
			family := `"family": {"names": ["tenant-` + name + `*"], "creators": ["*"]}`
			p.PutInForce(map[string]string{"sealing/family-" + name: `{"vendor_backup": true, ` + family + `}`}) // the backup comes later
			p.Command(0, "encryption", "tenant", "create", "tenant-"+name)
		},
		works: func(on *site.KMS, name string) error {
			if name == "kept" && late != "" { // a key from the time that a recovery has to bring back
				return errors.Join(encrypts(on, "tenant-kept"), try(on, "decrypt", late, "--out", "-"))
			}
			return encrypts(on, "tenant-"+name)
		},
		doomed: p.applying("sealing/family-kept", `{"family": {"names": ["a*b"], "creators": ["*"]}}`),
		ends:   never,
		stop: func() {
			late = filepath.Join(p.T.TempDir(), "late")
			p.Command(0, "encryption", "tenant", "create", "tenant-kept-late")
			p.Command(0, "encryption", "tenant", "rotate", "tenant-kept-late")
			p.Command(0, "encrypt", p.TempFile("notes.txt", "text"), "--key", "tenant-kept-late", "--out", late)
			p.Command(0, "encryption", "tenant", "destroy", "tenant-gone", "--reason", "left")
		},
		missed: unmissed, restored: true, exported: "tenant-keys.jsonl",
	}, {
		kind: "HSM", covers: []string{"HSMs and backup HSMs"}, id: map[string]string{"kept": "alpha", "gone": "beta"},
		create: func(string) {},
		works: func(on *site.KMS, name string) error {
			member := map[string]string{"kept": "alpha", "gone": "beta"}[name]
			if out, _ := on.Try("hsm", "show", member, "--json"); !strings.Contains(out, `"state": "up"`) {
				return errors.New(out)
			}
			return nil
		},
		doomed: []string{"hsm", "remove", "alpha"},
		ends:   never,
		stop:   func() { p.Command(0, "hsm", "fence", "beta", "--reason", "looks odd") },
		missed: "hsm-down beta", exported: "hsms.jsonl",
	}}
}

// objectThing is what a program keeps through PKCS #11: an AES key, and a data object whose value is a ciphertext of that key. The
// value is replaced in the time that a recovery has to bring back.
func (p *past) objectThing() thing {
	p.Generate("objects", "sealing", "HMAC-256")
	p.PutInForce(map[string]string{"sealing/objects": `{"vendor_backup": true, "family": {"names": ["objects/*"], "creators": ["*"]}}`})
	plaintexts := map[string][]byte{}
	post := func(on *site.KMS, action string, in any) (out p11object.Result, err error) {
		_, err = on.API(on.Client(), on.Token(), "POST", "/api/v1/sealing/objects/"+action, in, &out)
		return out, err
	}
	use := func(on *site.KMS, name string, action p11object.Flag, data []byte) (p11object.Result, error) {
		return post(on, "use", p11object.Use{Key: "objects/" + name, Action: action, Mode: p11object.CBC, IV: make([]byte, 16), Data: data})
	}

	create := func(a p11object.Attributes, value []byte) {
		must1(post(p.KMS, "create", p11object.New{Family: "objects", Attributes: a, Value: value}))
	}
	store := func(name string) {
		plaintexts[name] = randomBytes(16)
		ciphertext := must1(use(p.KMS, name, p11object.Encrypt, plaintexts[name])).Data
		create(p11object.Attributes{Kind: p11object.Data, Label: name + "-data", Size: 16}, ciphertext)
	}

	return thing{
		kind: "PKCS #11 object", covers: []string{"tenant keys"},
		create: func(name string) {
			create(p11object.Attributes{Kind: p11object.AES, Label: name, Size: 32}, nil)
			store(name)
		},
		works: func(on *site.KMS, name string) error {
			stored, err := post(on, "read", p11object.Read{Key: "objects/" + name + "-data"})
			if err != nil {
				return err
			}

			decrypted, err := use(on, name, p11object.Decrypt, stored.Data)
			if err != nil {
				return err
			}
			if !bytes.Equal(decrypted.Data, plaintexts[name]) {
				return errors.New("the key or the value is another")
			}

			return nil
		},
		ends: never,
		stop: func() {
			store("kept")
			p.Command(0, "encryption", "tenant", "destroy", "objects/gone", "--reason", "left")
		},
		missed: unmissed, restored: true, exported: "tenant-keys.jsonl",
		id: map[string]string{"gone": "objects/gone"},
	}
}

// subordinateThing is a CA whose key is elsewhere. Both are renewed in the time that a recovery has to bring back.
func (p *past) subordinateThing() thing {
	serials, replaced := map[string]string{}, ""
	_, csr := caRequest(p.T, "Mesh")
	sign := func(name string) {
		_, csr := caRequest(p.T, "Mesh")
		signed := p.Decided("ca", "sign", "mesh-"+name, "--csr", csr, "--issuer", "root", "--permit", "any", "--valid-for", "360d")
		serials[name] = signed["serial"].(string)
	}
	return thing{
		kind: "subordinate CA", covers: []string{"CAs"}, create: sign,
		works: func(on *site.KMS, name string) error {
			out, _ := on.Try("ca", "show", "mesh-"+name, "--json")
			var now api.Subordinate
			if err := json.Unmarshal([]byte(site.LastObject(out)), &now); err != nil {
				return err
			}
			if now.Serial == replaced || now.Revoked || on.OnCRL("root", now.Serial) || on.Now().After(now.NotAfter) {
				return errors.New(out)
			}
			return nil
		},
		doomed: []string{"ca", "sign", "deep", "--csr", csr, "--issuer", "issuing"},
		ends:   "subordinate-ends mesh-kept", renew: func() { sign("kept") },
		stop: func() {
			replaced = serials["kept"]
			sign("kept")
			sign("gone")
			p.Decided("ca", "revoke", "mesh-gone", "--cause", "superseded")
		},
		missed: unmissed, restored: true, exported: "issuers/root/subordinate-mesh-gone.pem",
	}
}

func (p *past) policyThings() []thing {
	var aws struct{ Token string }
	must1(p.API(p.Client(), p.Token(), "POST", "/api/v1/machines",
		members{"name": "aws", "roles": []string{"sealer", "opener"}, "lifetime": 365 * 86400}, &aws))

	proxy := p.ClientOf(aws.Token)
	put := func(name, text string) { p.PutInForce(map[string]string{name: text}) }
	return []thing{{
		kind: "profile", covers: []string{"policies", "requests and votes", "profile"},
		create: func(name string) { put("profiles/web-"+name, profileOf("")) },
		works:  func(on *site.KMS, name string) error { return issues(on, "web-"+name) },
		doomed: p.applying("profiles/odd", profileOf(`, "path_len": 1`)),
		ends:   never,
		stop:   func() { p.Decided("profile", "retire", "web-gone") },
		missed: unmissed, restored: true, exported: "policies/profile/web-gone.json",
	}, {
		kind: "provisioner", covers: []string{"provisioner"},
		create: func(name string) { put("provisioners/"+name, `{"profile": "tls-server"}`) },
		works: func(on *site.KMS, name string) error {
			c := &acme.Client{Key: newECDSA(p.T), DirectoryURL: on.URL("/acme/" + name + "/directory"), HTTPClient: on.Client()}
			_, err := c.Register(p.T.Context(), &acme.Account{}, acme.AcceptTOS)
			return err
		},
		doomed: p.applying("provisioners/odd", `{"profile": "root"}`),
		ends:   never,
		stop:   func() { put("provisioners/gone", `{"external_account_required": true}`) },
		missed: unmissed, restored: true, exported: "policies/provisioner/gone.json",
	}, {
		kind: "signing policy", covers: []string{"signing"},
		create: func(name string) {
			p.Generate("release-"+name, "code", "P-256")
			put("signing/release-"+name, `{"formats": ["cms"]}`)
		},
		works:  func(on *site.KMS, name string) error { return signs(on, "release-"+name) },
		doomed: p.applying("signing/release-kept", `{"formats": ["exe"]}`),
		ends:   never,
		stop:   func() { put("signing/release-gone", `{"formats": ["pe"]}`) },
		missed: unmissed, restored: true, exported: "policies/signing/release-gone.json",
	}, {
		kind: "encryption policy", covers: []string{"sealing"},
		create: func(name string) {
			p.Generate("mail-"+name, "sealing", "HMAC-256")
			put("sealing/mail-"+name, `{"per_hour": 1000}`)
		},
		works:  func(on *site.KMS, name string) error { return encrypts(on, "mail-"+name) },
		doomed: p.applying("sealing/mail-kept", `{"oldest_version": 20}`),
		ends:   never,
		stop:   func() { put("sealing/mail-gone", `{"sealers": ["machine:app/*"]}`) },
		missed: unmissed, restored: true, exported: "policies/sealing/mail-gone.json",
	}, {
		kind: "external key store", covers: []string{"xks"},
		create: func(name string) { put("xks/"+name, `{"keys": ["orders"], "machines": ["aws"]}`) },
		works: func(on *site.KMS, name string) error {
			body := []byte(`{"requestMetadata": {"kmsRequestId": "1", "kmsOperation": "KmsHealthCheck"}}`)
			r := must1(http.NewRequest("POST", on.URL("/xks/"+name+"/kms/xks/v1/health"), bytes.NewReader(body)))
			hash := fmt.Sprintf("%x", sha256.Sum256(body))
			p.Check(v4.NewSigner().SignHTTP(r.Context(), proxy.Credentials, r, hash, "kms-xks-proxy", "eu-west-1", on.Now()))
			return exchange(on.Client(), r.Method, r.URL.String(), body, r.Header)
		},
		doomed: p.applying("xks/odd", `{"keys": []}`),
		ends:   never,
		stop:   func() { put("xks/gone", `{"keys": ["orders"], "machines": ["app"]}`) },
		missed: unmissed, restored: true, exported: "policies/xks/gone.json",
	}}
}

func (p *past) accessThings() []thing {
	dir := p.T.TempDir()
	accounts, kids, serials := map[string]*acme.Client{}, map[string]string{}, map[string]string{}
	bindings := map[string]*acme.ExternalAccountBinding{}
	return []thing{{
		kind: "account of the organisation", covers: []string{"service accounts"},
		create: func(name string) {
			first := filepath.Join(dir, name+".first")
			p.Command(0, "service-account", "create", "our-"+name, "--role", "signer", "--valid-for", "8760h", "--out", first)
			p.Decided("service-account", "adopt", "our-"+name)
			p.Decided("service-account", "rotate", "our-"+name, "--overlap", "0s", "--out", filepath.Join(dir, name+".voted"))
			p.Command(4, "whoami", "--token-file", first)
		},
		works: func(on *site.KMS, name string) error {
			return try(on, "whoami", "--token-file", filepath.Join(dir, name+".voted"))
		},
		doomed: []string{"service-account", "adopt", "our-kept"},
		ends:   "credential-ends our-kept",
		renew:  func() {}, // the request of the next kind renews all accounts
		stop:   func() { p.Command(0, "service-account", "revoke", "our-gone", "--reason", "leaked") },
		missed: unmissed, restored: true, exported: "service-accounts.jsonl",
		id: map[string]string{"kept": "our-kept", "gone": "our-gone"},
	}, {
		kind: "service account", covers: []string{"service accounts"},
		create: func(name string) {
			p.Command(0, "service-account", "create", name, "--role", "signer", "--valid-for", "8760h", "--out", filepath.Join(dir, name))
		},
		works: func(on *site.KMS, name string) error {
			return try(on, "whoami", "--token-file", filepath.Join(dir, name))
		},
		doomed: []string{"service-account", "renew", "kept", "--valid-for", "1h"},
		ends:   "credential-ends kept",
		stop: func() {
			p.Command(0, "service-account", "revoke", strings.Split(p.ReadFile(filepath.Join(dir, "gone")), "_")[1], "--reason", "leaked")
		},
		missed: unmissed, restored: true, exported: "service-accounts.jsonl",
	}, {
		kind: "API token", covers: []string{"service accounts"},
		create: func(name string) {
			file := filepath.Join(dir, name+".job")
			p.Command(0, "service-account", "create", "job-"+name, "--role", "signer", "--valid-for", "8760h", "--out", file)
		},
		works: func(on *site.KMS, name string) error {
			return try(on, "whoami", "--token-file", filepath.Join(dir, name+".job"))
		},
		ends: byDesign,
		stop: func() {
			p.Command(0, "service-account", "rotate", "job-gone", "--overlap", "0s", "--out", filepath.Join(dir, "successor.job"))
		},
		missed: unmissed, restored: true, exported: "service-accounts.jsonl",
		id: map[string]string{"kept": "job-kept", "gone": "job-gone"},
	}, {
		kind: "person", covers: []string{"people", "ends of enrolment links"},
		create: func(name string) {
			p.Decided("people", "add", name, "--public-key", newOfficer(p.Site, name), "--role", "crypto-officer")
		},
		works: func(on *site.KMS, name string) error {
			return try(on, "whoami", "--officer", name, "--officer-key", filepath.Join(p.Dir, "officers", name+".pem"))
		},
		doomed: []string{"people", "quorum", "--approvals", "9"},
		ends:   never,
		stop:   func() { p.Decided("people", "remove", "gone") },
		missed: unmissed, restored: true, exported: "ledger/chancery/roster.json",
	}, {
		kind: "ACME account", covers: []string{"new ACME accounts", "ends of ACME accounts and their keys"}, id: kids,
		create: func(name string) {
			accounts[name] = p.AcmeClient()
			kids[name] = filepath.Base(string(accounts[name].KID))
		},
		works: func(on *site.KMS, name string) error { // its URL names the first node, whichever is asked
			accounts[name].HTTPClient = on.Client()
			_, err := accounts[name].AuthorizeOrder(p.T.Context(), acme.DomainIDs("a.localhost"))
			return err
		},
		ends:   never,
		stop:   func() { p.Command(0, "acme", "account", "deactivate", kids["gone"]) },
		missed: unmissed, restored: true, exported: "acme-accounts.jsonl",
	}, {
		kind: "external account key", covers: []string{"external account keys"},
		create: func(name string) {
			var made struct {
				KID string
				Key string `json:"hmac_key"`
			}
			p.Check(json.Unmarshal([]byte(p.Command(0, "acme", "eab", "create", name, "--reusable", "--json")), &made))
			bindings[name] = &acme.ExternalAccountBinding{KID: made.KID, Key: must1(base64.RawURLEncoding.DecodeString(made.Key))}
		},
		works: func(on *site.KMS, name string) error {
			c := &acme.Client{Key: newECDSA(p.T), DirectoryURL: on.URL("/acme/directory"), HTTPClient: on.Client()}
			_, err := c.Register(p.T.Context(), &acme.Account{ExternalAccountBinding: bindings[name]}, acme.AcceptTOS)
			return err
		},
		ends:   byDesign,
		stop:   func() { p.Command(0, "acme", "eab", "revoke", bindings["gone"].KID) },
		missed: unmissed, exported: "external-account-keys.jsonl",
	}, {
		kind: "certificate", covers: []string{"revocations and blocked keys"}, id: serials,
		create: func(name string) { serials[name] = must1(p.Issue(p.Client(), p.Token(), name+".example.org")).Serial },
		works: func(on *site.KMS, name string) error {
			if on.OnCRL("issuing", serials[name]) {
				return errors.New("it is revoked")
			}
			return nil
		},
		ends:   byDesign,
		stop:   func() { p.Command(0, "cert", "revoke", serials["gone"], "--cause", "superseded") },
		missed: unmissed, restored: true, exported: "certificates/newest.jsonl",
	}}
}
