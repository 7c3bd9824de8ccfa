package e2e

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"chancery/test/kit/consoletest"
	"chancery/test/kit/repo"
	"chancery/web"
	"chancery/web/console/kit"
)

// routeFamily is some routes with the columns of the table that try them, or with the reason why they are not an entry point.
type routeFamily struct {
	routes       []string // as [servedRoutes] writes them; a final * matches any ending
	listeners    column
	noEntryPoint string
}

func triedBy(entryPoints column, routes ...string) routeFamily {
	return routeFamily{routes: routes, listeners: entryPoints}
}

func noEntryPoint(why string, routes ...string) routeFamily {
	return routeFamily{routes: routes, noEntryPoint: why}
}

// routeFamilies accounts for all that the server serves. A route that gives a client a certificate, a token, a signature or the use
// of an encryption key is an entry point, and needs a column. The first family that matches a route counts.
var routeFamilies = []routeFamily{
	triedBy(restEntryPoints, "listener HTTPS", "/api/v1/certificates", "/api/v1/certificate-requests/{id}", "/api/v1/cfssl/*"),
	triedBy(acmeEntryPoints, "/acme/{path}", "/api/v1/acme/eab"),
	triedBy(vaultRole, "/v1/{path}", "vault pki sign/*", "vault pki issue/*", "vault pki issuer/{}/sign/*", "vault pki issuer/{}/issue/*"),
	triedBy(vaultCA, "vault pki root/sign-intermediate", "vault pki issuer/{}/sign-intermediate"),
	triedBy(deviceEntryPoints, "listener EST", "listener HTTP", "/.well-known/est/{path}", "/scep/{path}", "/api/v1/enrol/invitations"),
	triedBy(selfRenewal, "/api/v1/renew"),
	triedBy(sshEntryPoints, "/api/v1/ssh/certificates", "/api/v1/ssh/invitations", "/api/v1/ssh/enrol", "/api/v1/ssh/renew",
		"vault ssh sign/*"),
	triedBy(certificateLogins, "listener Admin", "listener Programs"),
	triedBy(buildLogin, "/api/v1/token"),
	triedBy(childToken, "vault auth/token/create", "vault auth/token/renew-self", "/api/v1/token/renew"),
	triedBy(personLogin, "/api/v1/logins", "/api/v1/logins/poll", "/console/cli"),
	triedBy(signingEntryPoints, "/api/v1/sign/*", "/signserver/*", "vault transit/sign/*"),
	triedBy(kmsEntryPoints, "/api/v1/sealing/*", "/api/v1/cpix/*", "/xks/{path}", "/", "vault transit/*", "vault {}/data/{}"),
	triedBy(consoleIssue, "/console/certificates/new*", "/console/certificates/{serial}/renew", "/console/certificates/{serial}/reissue"),
	triedBy(consoleSign, "/console/sign"),
	triedBy(consoleEncrypt, "/console/encrypt", "/console/decrypt"),
	triedBy(consoleEntryPoints, "/console/{path}", "/console/sign-in", "/console/step-up", "/console/enrol", "/console/enrol/*"),

	noEntryPoint("it serves everybody, and takes no credential that a rule could end",
		"/tsa", "/ocsp*", "/crl/*", "/ca/*", "/roots.*", "/ssh/*", "/healthz", "/readyz", "/problems*", "/static/*", "/api/v1/openapi.yaml",
		"/docs*", "/downloads/*",
		"vault pki ca", "vault pki ca/pem", "vault pki ca_chain", "vault pki crl*", "vault pki cert/*", "vault ssh public_key"),
	noEntryPoint("it only reads or checks",
		"/ledger/*", "/api/v1/whoami", "/api/v1/status", "/api/v1/settings", "/api/v1/algorithms*", "/api/v1/reports/*", "/api/v1/verify",
		"/api/v1/certificates.*", "/api/v1/certificates/expiry", "/api/v1/enrol", "/api/v1/enrol/refusals", "/api/v1/ssh/roles",
		"/api/v1/ssh/trust", "/api/v1/profiles/*", "vault sys/*", "vault auth/token/lookup-self", "vault pki roles*", "vault ssh roles*",
		"vault ssh config/ca", "/console/verify", "/console/releases/*", "/console/ciphertexts", "/console/evidence*"),
	noEntryPoint("it reads, ends or annotates what a door has given",
		"/api/v1/certificates/{serial}*", "/api/v1/descendants",
		"/api/v1/revocations*", "/api/v1/renewals", "/api/v1/blocked-keys*", "/api/v1/acme/*",
		"/api/v1/auth*", "/api/v1/enrol/invitations/{id}/revoke", "/api/v1/ssh/revoke", "/api/v1/logins/{id}/revoke", "vault pki revoke",
		"/api/v1/ssh/import-krl",
		"vault auth/token/revoke-self", "/console/certificates/*", "/console/logins", "/console/auth/revoke", "/console/sign-out"),
	noEntryPoint("it administers the CA, and the credentials that it creates are tried at the doors that take them",
		"/api/v1/backups",
		"/api/v1/hsm/*", "/api/v1/keys*", "/api/v1/approvals*", "/api/v1/officers", "/api/v1/enrolments*", "/api/v1/issuers*",
		"/api/v1/policies*", "/api/v1/connections/*", "/api/v1/machines*", "/api/v1/ledger/*", "/api/v1/notices/*",
		"/console/account*", "/console/acme/*", "/console/approvals/*", "/console/backups/*", "/console/cas/*", "/console/connect*",
		"/console/devices/*", "/console/endpoints/*", "/console/hsm/*", "/console/key-stores/*", "/console/keys/*", "/console/machines/*",
		"/console/officers/*", "/console/policies/*", "/console/settings/*", "/console/ssh/*", "/console/tenant-keys/*",
		"/console/checklist/*"),
}

var vaultRoute = regexp.MustCompile(`pattern: "([^"]+)", do: (\w*)`)

// servedRoutes returns the listeners, the paths of the API, those below Vault's /v1/, and the forms of the console.
func servedRoutes(t *testing.T) (routes []string) {
	for field := range reflect.TypeFor[web.Listeners]().Fields() {
		routes = append(routes, "listener "+field.Name)
	}

	// TestEdgeHasEveryRoute shows that this file has exactly the routes of the assembled server.
	description, err := openapi3.NewLoader().LoadFromFile(repo.Path("web", "openapi.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	routes = append(routes, description.Paths.InMatchingOrder()...)

	// Vault's tables are private to their package, so they are read from its source. A segment that varies is written {}.
	engines := map[string]string{"pki.go": "pki ", "ssh.go": "ssh "}
	for _, file := range must1(filepath.Glob(repo.Path("web", "compat", "vault", "*.go"))) {
		for _, route := range vaultRoute.FindAllStringSubmatch(string(must1(os.ReadFile(file))), -1) {
			if alwaysRefuses := route[2] == "refuse"; !alwaysRefuses {
				routes = append(routes, "vault "+engines[filepath.Base(file)]+strings.ReplaceAll(route[1], "*", "{}"))
			}
		}
	}

	console := consoletest.NewFixture(t)
	for _, face := range console.Handlers(console.Backend, &kit.Sessions{}) {
		for _, route := range face.Table().Routes {
			if route.Post != nil {
				routes = append(routes, route.Path)
			}
		}
	}
	return routes
}

func TestEveryRouteHasAColumn(t *testing.T) {
	unclaimed := servedRoutes(t)
	for _, family := range routeFamilies {
		for _, pattern := range family.routes {
			before := len(unclaimed)
			unclaimed = slices.DeleteFunc(unclaimed, func(route string) bool {
				prefix, isPrefix := strings.CutSuffix(pattern, "*")
				return route == pattern || isPrefix && strings.HasPrefix(route, prefix)
			})
			if len(unclaimed) == before {
				t.Errorf("routeFamilies lists %q, which the server does not serve", pattern)
			}
		}

		for _, d := range family.listeners.but(allEntryPoints) {
			t.Errorf("the door %q is not in allEntryPoints, so no rule is tried there", d.name)
		}
	}

	for _, route := range unclaimed {
		t.Errorf("%s has no column in the table of rules against doors: give it one, or say in routeFamilies why it is not a door", route)
	}
}
