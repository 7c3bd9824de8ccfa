package main

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"io"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/cmd/features"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/certfile"
	"chancery/internal/exit"
	"chancery/ops/requests"
	"chancery/sshca/krl"
	"chancery/sshca/sshapi"
	"chancery/test/kit/webtest"
	"chancery/web"
)

var derive = requests.Declared(features.All()).Derive

// arguments let each command get as far as its requests; given alternatives, it is run once for each.
var arguments = map[string]string{
	"acme account deactivate": "x", "acme account show": "x", "acme eab create": "web", "acme eab revoke": "x",
	"acme order show": "x | https://ca.example/console/acme/problems/x", "acme order test": "x",
	"acme renew-early": "4f2a | --issuer issuing",
	"agent":            "--allow 0=k --socket OUT",
	"approve cancel":   "4f2a9c07d1e35b68", "approve reject": "ID --yes --officer ada --officer-key KEY", "approve show": "ID",
	"approve sign":   "ID --yes --officer ada --officer-key KEY",
	"cert block-key": strings.Repeat("ab", 32) + " --reason x", "cert hold": "4f2a", "cert release": "4f2a",
	"cert revoke": "4f2a | --of-key " + strings.Repeat("ab", 32), "cert unblock-key": strings.Repeat("ab", 32) + " --reason x",
	"ca show": "root", "workload revoke": "login:k8s --reason x", "trace": "machine:ci",
	"cert issue": "--csr REQUEST --out OUT | --request 4f2a --out OUT", "cert look": "ENDPOINTS",
	"cert show": "4f2a", "cert export": "state:good | 4f2a --format p7c",
	"audit evidence": "--period all --out OUT", "audit export": "--out OUT", "audit why": "CERT | 4f2a", "audit list": "",
	"audit erase": "--entry 7 --reason x", "hsm activate": "vault", "hsm deactivate": "vault --reason x", "hsm add": "gamma",
	"hsm admit": "alpha --reason x", "hsm backup": "far | far --remove | near --verify | near --designate", "hsm drain": "alpha --reason x",
	"hsm fence": "alpha --reason x",
	"hsm show":  "alpha", "hsm remove": "alpha", "hsm share": "c1 --officer ada --officer-key KEY",
	"hsm split-so-pin": "alpha --threshold 2",
	"key adopt":        "k --hsm alpha --label x", "key describe": "k --reason x", "key destroy": "k", "key disable": "k --reason x",
	"key enable": "k --reason x", "key create": "k | k --officer ada --officer-key KEY", "key show": "k",
	"key import": "k --session s --public-key PUB --blob WRAPPED", "key import-session": "--hsm alpha --out OUT",
	"key attributes": "k", "key confirm-backup": "k --reason x", "key export": "k.v2 --to PUB | k --request ID --out OUT",
	"key rotate": "k", "key retire": "k --version 1", "key versions": "k",
	"key repair": "k --hsm alpha", "hsm retire": "--reason x",
	"ca adopt": "c --cert CERT --crl CRL", "ca revoke": "c --cause superseded", "ca rotate": "issuing", "ca drill": "issuing",
	"ca create": "c --issuer issuing", "ca ocsp": "issuing", "policy edit": "profile web --file POLICIES/profiles/web.json",
	"ca csr": "c", "ca import": "c --cert CERT", "ca import-certificates": "c --from pem CERT", "ca import-crl": "c CRL",
	"ca from-vault":                   "pki --out OUT",
	"ca shadow":                       "--profile web --from pem CERT",
	"ca sign":                         "mesh --csr REQUEST --issuer root",
	"service-account add-certificate": "ci --cert PUB --role signer",
	"service-account create":          "ci --role signer",
	"service-account adopt":           "ci",
	"service-account rotate":          "ci",
	"service-account renew":           "ci",
	"service-account revoke":          "4f2a9c07d1e35b68 --reason x | ci --reason x",
	"notices test":                    "ops", "people accept": "4f2a9c07d1e35b68", "people add": "dan --public-key PUB --role signer",
	"people change": "--file ROSTER", "people invite": "dan --role signer", "people quorum": "--approvals 3",
	"people remove": "cyd", "people roles": "cyd --role signer", "people withdraw": "4f2a9c07d1e35b68", "sign": "PUB",
	"policy explain": "k", "policy show": "profile web",
	"encrypt": "PUB --key k --out -", "decrypt": "testdata/empty.sealed --out -",
	"reencrypt":              "testdata/empty.sealed --to k",
	"kms-plugin":             "--key k --dry-run",
	"encryption tenant show": "k", "encryption tenant create": "k", "encryption tenant rotate": "k", "encryption tenant destroy": "k",
	"encryption tenant disable": "k", "encryption tenant enable": "k",
	"encryption tenant recover": "k --family f --from testdata/tenant.txt",
	"encryption pending":        "k",
	"ceremony plan":             "CEREMONY", "ceremony run": "CEREMONY --transcript OUT", "apply": "-f POLICIES",
	"connect":         "web --for acme --domains web.example",
	"profile preview": "web --csr REQUEST", "profile retire": "web", "profile show": "web",
	"enrol invite": "a.example", "enrol revoke": "4f2a9c07d1e35b68",
	"enrol retire": "network",
	"ssh sign":     "PUB --out -", "ssh login": "--key PUB", "ssh invite": "a.example", "ssh revoke": "7", "ssh retire": "lab",
	"ssh import-krl": "LIST", "ssh show": "7",
	"acme provisioner show": "lab", "acme provisioner retire": "lab", "acme eab show": "web",
	"acme provisioner close": "guests", "acme provisioner open": "former", "names add": "c.lab", "names remove": "b.lab",
	"enrol show": "network", "workload show": "k8s",
	"people show": "ada", "service-account show": "ci",
}

// aProfile is one that can be read.
const aProfile = `{"keys": ["P-256"], "validity": "1d", "key_usage": ["digitalSignature"]}`

// answers let a command continue, by the path below /api/v1/; id is that of the proposal.
func answers(t *testing.T, userList quorum.UserList) (id string, out map[string]string) {
	t.Helper()

	next := userList.Successor()
	next.Quorum++
	parameters := must(admin.ChangeParameters(userList, next))
	terms := admin.Terms{Ledger: [32]byte{1}, UserList: userList, UserListDigest: userList.Digest(), PolicyDigest: userList.PolicyDigest()}
	p := terms.Draft(quorum.ChangeUserList, must(derive(quorum.ChangeUserList, parameters)), parameters, quorum.AdminToken,
		time.Now(), time.Hour)
	raw := must(p.Encode())
	id = quorum.ProposalID(quorum.ProposalHash(raw))

	text := func(v any) string { return string(must(json.Marshal(v))) }
	return id, map[string]string{
		"officers": text(map[string]any{"roster": userList}),
		"machines": `{"machines": [{"id": "4f2a9c07d1e35b68", "account": "4f2a9c07d1e35b68", "name": "ci"}]}`,
		"approvals": text(map[string]any{
			"terms": map[string]any{"ledger": hex.EncodeToString(terms.Ledger[:]), "roster": userList},
		}),
		"approvals/" + id: text(map[string]any{
			"id": id, "state": "pending", "action": p.Action, "acts": p.Acts, "requester": p.Requester,
			"parameters": json.RawMessage(parameters), "proposal": raw,
		}),
		"enrolments/4f2a9c07d1e35b68": text(map[string]any{
			"id": "4f2a9c07d1e35b68", "state": "done", "parameters": json.RawMessage(parameters),
		}),
		sshapi.DownloadKRL.Path: string(krl.Of().Marshal(0)),

		"keys/k":       text(map[string]any{"spki_sha256": strings.Repeat("ab", 32)}),
		"keys/inspect": text(map[string]any{"member": "alpha", "cka_id": "ab", "spki_sha256": strings.Repeat("ab", 32)}),
		"hsm/backups": text(map[string]any{
			"recipients": []any{
				map[string]any{"name": "far", "serial": "5e71", "missing": []string{"k"}}, map[string]any{"name": "near", "serial": "5e71"},
			},
		}),
		"certificate-requests/4f2a":      `{"state": "done", "certificate": "/4f2a"}`,
		"hsm/backups/near/verify":        "{}",
		"issuers/c/foreign-certificates": "{}",
		"issuers/c/crl":                  "{}",
		"issuers/issuing/reports":        `{"entry": 7}`,
		"acme/orders/x": `{"authorizations": [{"name": {"value": "a.lab"}, "challenges": [{"id": "c", ` +
			`"type": "http-01"}]}]}`,
		"sign/keys/document": `{"name": "document", "hash": "sha256", "formats": ["cms"]}`,
		"sign/attributes":    `{"approval": false}`,
		"sealing/keys":       `{"keys": [{"name": "k", "purpose": "sealing", "versions": [{"version": 1}]}]}`,
		"policies": `{"policies": [{"kind": "server", "name": "names", "document": {"permit": ["dns:a.lab", "dns:b.lab"]}},
			{"kind": "provisioner", "name": "guests", "document": {}},
			{"kind": "provisioner", "name": "former", "document": {"closed": true}}]}`,
		"policies/profile/web": `{"policies": [{"kind": "profile", "name": "web", "version": 2, "document": ` + aProfile + `}]}`,
	}
}

// notAsked are declared permissions whose requests this test does not reach: a share that can be opened is sealed by a token,
// and a ceremony's transcript comes after its last step.
var notAsked = map[string][]rbac.Permission{
	"hsm share": {rbac.Vote}, "hsm activate": {rbac.ReadHSM}, "ca rotate": {rbac.ManageHSM, rbac.RevokeCertificates},
	"ceremony run":  {rbac.ReadAuditLog, rbac.ReadOfficers, rbac.ManageHSM},
	"ca create":     {rbac.ManageHSM},
	"connect":       {},                        // it needs a plan from the server; TestConnectCommand has one
	"ca from-vault": {rbac.RevokeCertificates}, // it needs a Vault; TestFromVault has one
	// These need a program at their socket, or another service; TestEncryptionPrograms has both.
	"agent": {rbac.DecryptData}, "kms-plugin": {rbac.EncryptData, rbac.DecryptData}, "reencrypt": {rbac.DecryptData},
}

// recordingServer records the requests of commands and refuses them. If reads is set it answers those that change nothing,
// so that what follows them is asked for, too.
type recordingServer struct {
	answers map[string]string
	fill    *strings.Replacer // puts files and ids into a command's arguments
	flags   []string          // point a command to the server

	mu    sync.Mutex
	asked []string
	reads bool
}

func (s *recordingServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	s.asked = append(s.asked, r.Method+" "+r.URL.Path)
	reads := s.reads
	s.mu.Unlock()

	body, ok := s.answers[strings.TrimPrefix(r.URL.Path, "/api/v1/")]
	if reads && (r.Method == http.MethodGet || ok && r.URL.Path != "/api/v1/approvals") {
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, cmp.Or(body, "{}"))
		return
	}

	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(http.StatusForbidden)
	io.WriteString(w, `{"type": "x/forbidden", "title": "Not permitted", "detail": "x"}`)
}

// run runs a command with arguments, and returns the requests that it made.
func (s *recordingServer) run(t *testing.T, path, line string, reads bool) (asked []string, err error) {
	s.mu.Lock()
	s.asked = nil
	s.reads = reads
	s.mu.Unlock()
	c := root()
	c.SetOut(io.Discard)
	c.SetErr(io.Discard)
	c.SetArgs(slices.Concat(strings.Fields(path), strings.Fields(s.fill.Replace(line)), s.flags))
	err = c.ExecuteContext(t.Context())

	s.mu.Lock()
	defer s.mu.Unlock()

	return s.asked, err
}

// newRecordingServer starts one, and writes the files that the commands read.
func newRecordingServer(t *testing.T) *recordingServer {
	server := &recordingServer{}
	s := httptest.NewTLSServer(server)
	t.Cleanup(s.Close)

	dir := t.TempDir()
	file := func(name string, b []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}

	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	userList := quorum.UserList{Version: 1, Quorum: 2}
	for i, name := range []string{"ada", "bob", "cyd"} {
		one := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
		if i == 0 {
			one = key
		}
		userList.Officers = append(userList.Officers, quorum.Officer{
			Name: name, SPKI: must(x509.MarshalPKIXPublicKey(one.Public())), Roles: []rbac.Assignment{{Role: rbac.CryptoOfficer}},
		})
	}

	id, canned := answers(t, userList)
	caTemplate := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Old CA"}, NotBefore: time.Now(), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	caCert := must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, caTemplate, caTemplate, key.Public(), key))))
	crl := must(x509.CreateRevocationList(rand.Reader,
		&x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(time.Hour),
			RevokedCertificateEntries: []x509.RevocationListEntry{{SerialNumber: big.NewInt(2), RevocationTime: time.Now()}}}, caCert, key))

	canned["issuers"] = string(must(json.Marshal(map[string]any{
		"issuers": []any{map[string]any{"name": "issuing", "parent": "root", "certificate": string(certfile.PEM(caCert.Raw))}},
	})))
	canned["keys/k/versions"] = `{"name": "k", "purpose": "sealing", "algorithm": "HMAC-256", "current_version": 2,
		"versions": [{"version": 1, "cluster_key": "k"}, {"version": 2, "cluster_key": "k.v2"}]}`
	canned["keys/k.v2"] = canned["keys/k"]
	canned["keys/k.v2/versions"] = canned["keys/k/versions"]
	server.answers = canned

	changed := userList
	changed.Quorum = 3
	policies := filepath.Join(dir, "policies")
	if err := os.MkdirAll(filepath.Join(policies, "profiles"), 0o755); err != nil {
		t.Fatal(err)
	}

	file("policies/profiles/web.json", []byte(aProfile))
	server.fill = strings.NewReplacer("ID", id,
		"KEY", file("key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))})),
		"PUB", file("pub", pem.EncodeToMemory(&pem.Block{
			Type: "PUBLIC KEY", Bytes: must(x509.MarshalPKIXPublicKey(must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)).Public())),
		})),
		"ENDPOINTS", file("endpoints", []byte(s.Listener.Addr().String())),
		"REQUEST", file("csr", pem.EncodeToMemory(&pem.Block{
			Type: "CERTIFICATE REQUEST", Bytes: must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)),
		})),
		"POLICIES", policies, "CEREMONY", file("lab.yaml", []byte("ceremony: Lab\nsteps:\n- root: {name: lab, subject: {CN: Lab Root}}\n")),
		"OUT", filepath.Join(dir, "out"), "WRAPPED", file("wrapped", make([]byte, 400)),
		"CERT", file("old.pem", certfile.PEM(caCert.Raw)), "CRL", file("old.crl", crl),
		"LIST", file("revoked.krl", krl.Of(krl.Entry{Key: [32]byte{1}}).Marshal(0)),
		"ROSTER", file("roster", must(json.Marshal(changed))))

	server.flags = []string{
		"--server", s.URL, "--token-file", file("token", []byte("t")), "--roots",
		file("roots", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})),
	}
	return server
}

// eachCommand runs a subtest for each command that can be run.
func eachCommand(t *testing.T, c *cobra.Command, test func(t *testing.T, path string, c *cobra.Command)) {
	for _, sub := range c.Commands() {
		eachCommand(t, sub, test)
	}
	if c.Runnable() {
		path := strings.TrimPrefix(c.CommandPath(), "chancery ")
		t.Run(path, func(t *testing.T) { test(t, path, c) })
	}
}

// Each command says which permissions it needs, also in its help, or why it needs none.
func TestEveryCommandDeclaresItsPermissions(t *testing.T) {
	eachCommand(t, root(), func(t *testing.T, _ string, c *cobra.Command) {
		permissions, reason := command.Declared(c)
		for _, p := range permissions {
			if !p.Known() {
				t.Errorf("there is no permission %s", p)
			}
		}

		if (len(permissions) == 0) == (reason == "") {
			t.Fatal("it declares no permission, and no reason to need none")
		}
		if reason == "" && !strings.Contains(c.Long, "Required permissions: "+string(permissions[0])) {
			t.Error("it does not say in its help what it needs")
		}
	})
}

// The permissions that a command declares are those of the routes that it calls.
func TestEveryCommandNamesItsPermission(t *testing.T) {
	routes := webtest.NewFixture(t).Routes()
	server := newRecordingServer(t)
	eachCommand(t, root(), func(t *testing.T, path string, c *cobra.Command) {
		permissions, reason := command.Declared(c)
		if reason != "" {
			return
		}

		var all []string
		for _, reads := range []bool{false, true} {
			for line := range strings.SplitSeq(arguments[path], "|") {
				asked, err := server.run(t, path, line, reads)
				if !reads && exit.Code(err) != exit.Auth || len(asked) == 0 {
					t.Fatalf("%v, it asked %v", err, asked)
				}
				all = append(all, asked...)
			}
		}

		left := slices.DeleteFunc(slices.Clone(permissions), func(p rbac.Permission) bool { return slices.Contains(notAsked[path], p) })
		for _, a := range all {
			p, ok := permissionOf(routes, a)
			if p == rbac.ReviewApprovals && slices.Contains(permissions, rbac.ReadApprovals) { // which includes it
				p = rbac.ReadApprovals
			}
			if p == rbac.ReadOfficers && strings.HasPrefix(path, "approve ") { // for a change of the roster, which no approver sees
				continue
			}
			if !ok || p != api.Authenticated && p != api.Public && !slices.Contains(permissions, p) {
				t.Errorf("%s asks %s, which needs %q; it declares %v", path, a, p, permissions)
			}
			left = slices.DeleteFunc(left, func(l rbac.Permission) bool { return l == p })
		}

		// Anyone who may ask may read what waits: an officer who asks does, and --wait.
		if left = slices.DeleteFunc(left, func(l rbac.Permission) bool {
			return l == rbac.ReadApprovals && slices.Contains(permissions, rbac.Propose)
		}); len(left) > 0 {
			t.Errorf("%s asks %v and never for what needs %v", path, all, left)
		}
	})
}

func TestDryRunChangesNothing(t *testing.T) {
	server := newRecordingServer(t)
	eachCommand(t, root(), func(t *testing.T, path string, c *cobra.Command) {
		if _, reason := command.Declared(c); reason != "" || c.Flags().Lookup("dry-run") == nil {
			return
		}

		line, _, _ := strings.Cut(arguments[path], "|")
		asked, err := server.run(t, path, line+" --dry-run", true)
		if err != nil && notAsked[path] == nil {
			t.Errorf("%s --dry-run: %v", path, err)
		}

		for _, a := range asked {
			// the server is asked to check only
			checks := a == "POST /api/v1/keys/inspect" || a == "POST /api/v1/policies/plan" || a == "POST /api/v1/connections/plan" ||
				a == "POST /api/v1/revocations/coverage" || path == "ca import-certificates" || path == "ca import-crl" || path == "sign"
			if !strings.HasPrefix(a, "GET ") && !checks {
				t.Errorf("%s --dry-run asks %s", path, a)
			}
		}
	})
}

func permissionOf(routes []web.RouteInfo, asked string) (rbac.Permission, bool) {
	for _, r := range routes {
		if slices.EqualFunc(strings.Split(r.Method+" "+r.Path, "/"), strings.Split(asked, "/"), fitsSegment) {
			if r.Public {
				return api.Public, true
			}
			return r.Permission, true
		}
	}
	return "", false
}

// fitsSegment reports whether a segment of a path fits that of a route, which may have a {parameter}.
func fitsSegment(pattern, segment string) bool {
	before, rest, variable := strings.Cut(pattern, "{")
	if !variable {
		return pattern == segment
	}
	_, after, _ := strings.Cut(rest, "}")
	return len(segment) > len(before+after) && strings.HasPrefix(segment, before) && strings.HasSuffix(segment, after)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
