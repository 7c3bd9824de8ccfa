// Package structure_test checks the shape of the code: which way imports point, and how large things may grow.
package structure_test

import (
	"io/fs"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"

	"chancery/test/kit/manual"
)

// floors lists the rooms from the ground up. A room is a folder with everything below it that is not listed itself.
// It imports only from lower floors, so no arrow points up and no circle can form.
var floors = [][]string{
	{"docs", "internal", "migrations", "templates"},
	{"api", "formats", "verifier"},
	{"audit"},
	{"admin"},
	{"hsmstore"},
	{"ca"},
	{"feature"},
	{"acme", "enrol", "kms", "signing"},
	{"sshca"}, // hosts join by the invitations of enrol
	{"ops"},
	{"dbstore", "web"},
	{"cmd"},
}

// folders are those at the top of the repository. Each is a reason to look there, and a new one needs its reason too.
var folders = map[string]string{
	"acme":       "enrolment by ACME",
	"admin":      "people, roles, policies and sessions",
	"api":        "the operations and types of the REST API, and the permissions that they need",
	"audit":      "the ledger",
	"ca":         "certificates, CRLs and OCSP",
	"cmd":        "the four programs, the module for AWS KMS, and their wiring",
	"dbstore":    "all SQL",
	"deploy":     "packages and installation",
	"docs":       "the manual",
	"enrol":      "enrolment of programs that have logged in, and of devices",
	"feature":    "the vocabulary in which features declare themselves",
	"formats":    "the formats of the files that are signed",
	"hsmstore":   "the only way to a key",
	"internal":   "small utilities",
	"kms":        "encryption",
	"migrations": "the schema",
	"ops":        "what spans features: requests, backup and recovery, health and notices",
	"signing":    "signatures of files",
	"sshca":      "SSH certificates",
	"templates":  "certificate profiles and the public pages",
	"test":       "tests of the assembled programs, and what all tests share",
	"verifier":   "the independent verifier of the audit log",
	"web":        "the REST API, the console and the protocols of other products",
}

const maxFolders = 23

// only names the folders that may import a package or anything below it, and why.
var only = []struct{ imported, by, why string }{
	{"github.com/miekg/pkcs11", "hsmstore/worker cmd/chancery-awskms", "no other code may reach a key (P1, P5)"},
	{"github.com/ThalesGroup/crypto11", "hsmstore/worker/internal/ceremony", "keys are generated in ceremony processes only"},
	{"github.com/cloudflare/circl/secretsharing", "hsmstore/worker/internal/ceremony", "shares are joined in ceremony processes only"},
	{"go.step.sm/crypto/kms/pkcs11", "", "it would open the HSM a second time, past the door"},
	{
		"chancery/hsmstore/worker", "hsmstore/worker cmd/chancery cmd/chancery-hsm cmd/chancery-awskms",
		"what runs beside the PIN is never called by the server",
	},
	{"chancery/hsmstore/worker/awskms", "hsmstore/worker/awskms cmd/chancery-awskms", "all other code sees AWS KMS as a PKCS#11 token"},
	{"chancery/hsmstore/worker/service", "cmd/chancery-hsm hsmstore/worker", "the signer's service never runs in the server's process"},
	{"chancery/hsmstore/worker/attacktest", "", "it is for tests"},
	{"chancery/hsmstore/worker/internal/tokentest", "", "it is for tests"},
	{"chancery/hsmstore/internal/officertest", "", "it is for tests"},
	{"chancery/hsmstore/internal/scripttest", "", "it is for tests"},
	{"chancery/hsmstore/internal/storetest", "", "it is for tests"},
	{"chancery/hsmstore/softhsm/softhsmtest", "hsmstore/internal/storetest", "it is for tests"},
	{"chancery/cmd/internal/cli/internal/clitest", "", "it is for tests"},
	{"chancery/test", "", "it is for tests"},
	{"gorm.io", "dbstore", "all SQL is in one room"},
	{"github.com/mattn/go-sqlite3", "dbstore", "all SQL is in one room"},
	{"database/sql", "dbstore internal/redolog", "all SQL is in one room"},
	{"github.com/prometheus/client_golang", "cmd/internal/server", "rooms count in plain values; the server decides how to show them"},
	{"github.com/go-webauthn/webauthn/webauthn", "web/console/passkey", "passkey ceremonies are in one room"},
	{"github.com/coreos/go-oidc", "admin/oidc", "one room decides who signs in"},
	{"github.com/aws/aws-sdk-go-v2/config", "internal/awsauth", "the clients that it makes would connect past package egress"},
	{"github.com/aws/aws-sdk-go-v2/service", "ops/publish hsmstore/worker/awskms internal/awsauth", "each service adds megabytes"},
	{"github.com/yuin/goldmark", "web/manual", "one package renders Markdown"},
	{"github.com/labstack/echo", "web", "the HTTP framework can be replaced in one room"},
}

// walls are inside rooms: nothing in a folder may depend on the package, not even indirectly.
var walls = []struct{ folder, pkg, why string }{
	{"hsmstore/worker/internal", "hsmstore", "no code of the server runs beside the PIN"},
	{"cmd/chancery-hsm", "hsmstore", "no code of the server runs beside the PIN"},
	{"cmd/chancery-awskms", "hsmstore", "no code of the server runs beside the PIN"},
	{"cmd/chancery-hsm", "admin", "the signer needs only the formats, which are in admin/quorum"},
	{"cmd/chancery-hsm", "audit", "the signer needs only the formats, which are in audit/logformat"},
	{"hsmstore/worker/internal/signer", "hsmstore/worker/internal/keyops", "a signing worker cannot wrap, unwrap or create keys (P5)"},
	{"ca/certprofile", "hsmstore", "what a certificate may contain is decided without keys"},
	{"ca/oldca", "hsmstore", "the files of other CAs are parsed without keys"},
	{"acme/validation", "hsmstore", "what connects to strangers has no keys"},
	{"acme/attest", "hsmstore", "attestations of strangers are parsed without keys"},
	{"signing/signclient", "hsmstore", "the client runs on build machines, without cgo"},
	{"signing/agent", "hsmstore", "the agent is a client"},
	{"kms/kmsplugin", "hsmstore", "the plugin is a client"},
	{"cmd/chancery-sign", "internal/awsauth", "the signing client stays small"},
	{"cmd/chancery-sign", "docs", "the signing client stays small"},
	{"cmd/internal/config", "dbstore", "a command that only reads settings needs no database driver"},
	{"cmd/internal/server", "cmd/internal/cli", "the server is wired without the command line"},
}

const module = "chancery/"

func within(pkg, folder string) bool { return pkg == folder || strings.HasPrefix(pkg, folder+"/") }

// roomOf returns the room of a package and its floor, counted from 1; 0 if it has none.
func roomOf(pkg string) (room string, floor int) {
	for room = pkg; room != "."; room = path.Dir(room) {
		if i := slices.IndexFunc(floors, func(f []string) bool { return slices.Contains(f, room) }); i >= 0 {
			return room, i + 1
		}
	}
	return "", 0
}

func TestFloors(t *testing.T) {
	const line = `{{.ImportPath}}|{{join .Imports " "}}|{{join .Deps " "}}`
	out, err := exec.Command("go", "list", "-buildvcs=false", "-f", line, module+"...").Output()
	if err != nil {
		t.Fatal(err)
	}

	for line := range strings.Lines(string(out)) {
		f := strings.Split(strings.TrimPrefix(line, module), "|")
		pkg, imports, deps := f[0], strings.Fields(f[1]), strings.Fields(f[2])
		if within(pkg, "test") {
			continue // tests on real parts see all floors
		}
		if _, floor := roomOf(pkg); floor == 0 {
			t.Errorf("%s is on no floor", pkg)
		}

		for _, imp := range imports {
			checkImport(t, pkg, imp)
		}

		for _, w := range walls {
			if within(pkg, w.folder) && slices.Contains(deps, module+w.pkg) {
				t.Errorf("%s depends on %s: %s", pkg, w.pkg, w.why)
			}
		}
	}
}

func TestTopLevelFolders(t *testing.T) {
	if len(folders) > maxFolders {
		t.Errorf("there are %d top-level folders, at most %d are allowed", len(folders), maxFolders)
	}

	entries, err := fs.ReadDir(manual.Repository, ".")
	if err != nil {
		t.Fatal(err)
	}

	for _, e := range entries {
		generated := slices.Contains([]string{"bin", "data", "dist"}, e.Name())
		if e.IsDir() && !generated && !strings.HasPrefix(e.Name(), ".") && folders[e.Name()] == "" {
			t.Errorf("%s is a new top-level folder: move it below one that exists, or give its reason here", e.Name())
		}
	}
}

func checkImport(t *testing.T, pkg, imp string) {
	t.Helper()

	for _, o := range only {
		if within(imp, o.imported) && !slices.ContainsFunc(strings.Fields(o.by), func(by string) bool { return within(pkg, by) }) {
			t.Errorf("%s imports %s: %s", pkg, imp, o.why)
		}
	}

	target, ours := strings.CutPrefix(imp, module)
	if !ours {
		return
	}

	isVerifier := within(pkg, "verifier") || pkg == "cmd/chancery-verify"
	writesState := pkg == "verifier/watch/store" || pkg == "cmd/chancery-verify"
	storesFiles := writesState && within(target, "internal/safefile") // it imports nothing else of ours
	if isVerifier && !within(target, "verifier") && !storesFiles {
		t.Errorf("%s imports %s: a verifier that shares code with what it verifies shares its faults", pkg, imp)
	}

	makesEvidence := within(pkg, "cmd/internal/export") && target == "verifier/evidence"
	if !isVerifier && within(target, "verifier") && !makesEvidence {
		t.Errorf("%s imports %s: the server checks itself with its own code, and uses the verifier's only to make evidence", pkg, imp)
	}

	from, here := roomOf(pkg)
	if to, there := roomOf(target); to != from && there >= here {
		t.Errorf("%s (floor %d) imports %s (floor %d): imports point down only", pkg, here, target, there)
	}
}

// storeOf names the one package of dbstore that may depend on each feature.
var nounOf = map[string]string{
	"acme":    "dbstore/acme",
	"enrol":   "dbstore/invitations",
	"kms":     "dbstore/encryption",
	"signing": "dbstore/signing",
	"sshca":   "dbstore/sshcerts",
}

// The core of the database knows the ledger and no domain, and a feature's SQL is in one store. So an edit of a feature compiles
// neither the core nor the other stores again.
func TestDatabaseIsCutByNoun(t *testing.T) {
	const line = `{{.ImportPath}}|{{join .Deps " "}}`
	out, err := exec.Command("go", "list", "-buildvcs=false", "-f", line, module+"dbstore/...").Output()
	if err != nil {
		t.Fatal(err)
	}

	for line := range strings.Lines(string(out)) {
		pkg, deps, _ := strings.Cut(strings.TrimPrefix(line, module), "|")
		if pkg == "dbstore/tables" {
			continue // it lists all stores
		}
		for dep := range strings.FieldsSeq(deps) {
			if dep, ours := strings.CutPrefix(dep, module); ours {
				checkDatabaseDependency(t, pkg, dep)
			}
		}
	}
}

func checkDatabaseDependency(t *testing.T, pkg, dep string) {
	t.Helper()
	room, _ := roomOf(dep)
	partsOfCore := []string{
		"dbstore/dbkey", "dbstore/internal/manyrows", "dbstore/internal/pool", "dbstore/protection", "dbstore/replica",
	}
	isPartOfCore := slices.Contains(partsOfCore, dep)
	if pkg == "dbstore" && !isPartOfCore && !slices.Contains([]string{"audit", "internal", "migrations"}, room) {
		t.Errorf("dbstore depends on %s: the core knows no domain", dep)
	}

	noun, isFeature := nounOf[room]
	throughSSH := pkg == nounOf["sshca"] && room == "enrol" // hosts join by the invitations of enrol
	if isFeature && pkg != noun && !throughSSH {
		t.Errorf("%s depends on %s: the SQL of that feature is in %s alone", pkg, dep, noun)
	}
}

// The programs for macOS and Windows are built without cgo, and have no server.
func TestCommandLineForOtherSystemsStaysSmall(t *testing.T) {
	for _, system := range []string{"darwin", "windows"} {
		list := exec.Command("go", "list", "-buildvcs=false", "-deps", module+"cmd/chancery")
		list.Env = append(os.Environ(), "GOOS="+system, "CGO_ENABLED=0")
		out, err := list.Output()
		if err != nil {
			t.Fatalf("listing the packages for %s: %v", system, err)
		}

		for _, pkg := range []string{"cmd/internal/server", "cmd/internal/config", "dbstore", "hsmstore/worker", "web/console"} {
			if slices.Contains(strings.Fields(string(out)), module+pkg) {
				t.Errorf("chancery for %s has the package %s", system, pkg)
			}
		}
	}
}
