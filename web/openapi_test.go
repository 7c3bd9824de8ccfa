package web_test

import (
	"context"
	"crypto"
	"encoding/base64"
	"encoding/json/v2"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/cloudflare/cfssl/signer"
	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/getkin/kin-openapi/routers/gorillamux"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/internal/refusal"
	"chancery/signing"
	"chancery/signing/artefact/timestamp"
)

var octets = map[string]string{"Content-Type": "application/octet-stream"}

func loadOpenAPI(t *testing.T) *openapi3.T {
	t.Helper()
	doc, err := openapi3.NewLoader().LoadFromFile("openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if err := doc.Validate(context.Background()); err != nil {
		t.Fatal(err)
	}
	return doc
}

func TestOpenAPIDescribesExactlyTheRoutes(t *testing.T) {
	doc := loadOpenAPI(t)
	described := map[string]bool{}
	secured, permission := map[string]bool{}, map[string]string{}
	for path, item := range doc.Paths.Map() {
		for method, op := range item.Operations() {
			key := method + " " + path
			described[key] = true
			secured[key] = op.Security != nil && len(*op.Security) > 0
			permission[key], _ = op.Extensions["x-permission"].(string)
		}
	}
	for _, r := range newFixture(t).Routes() {
		methods := []string{r.Method}
		if r.Method == "*" {
			methods = []string{"GET", "POST"}
		}
		for _, m := range methods {
			key := m + " " + r.Path
			if !described[key] {
				t.Errorf("openapi.yaml lacks %s", key)
			}
			if !r.Public && permission[key] != string(r.Permission) {
				t.Errorf("%s: openapi.yaml says that it needs %q, the table %q", key, permission[key], r.Permission)
			}
			if secured[key] == r.Public {
				t.Errorf("%s: openapi.yaml says admin token %v, the table says public %v", key, secured[key], r.Public)
			}
			delete(described, key)
		}
	}
	for key := range described {
		t.Errorf("openapi.yaml describes %s, which does not exist", key)
	}
}

func TestEveryRouteIsServedWhereTheTableSays(t *testing.T) {
	f := newFixture(t)
	fill := strings.NewReplacer("/sign/keys/{name}", "/sign/keys/document", "/sign/requests/{id}", "/sign/requests/"+signatureID,
		"/certificate-requests/{id}", "/certificate-requests/"+requestID, "/members/{name}", "/members/alpha", "{serial}", f.leaf,
		"{issuer}", "issuing", "{slug}", "bad-csr", "/tile/{path}", "/tile/0/000", "{path}", "directory", "{index}", "7", "{entry}", "7",
		"{file}", "all.pem", "{key}", strings.Repeat("ab", 32), "{id}", approvalID, "{name}", "issuing", "{target}", "ops", "{use}", "0")
	for _, r := range f.Routes() {
		for _, plain := range []bool{false, true} {
			here := r.HTTPS && !plain || r.HTTP && plain
			m := strings.Replace(r.Method, "*", "GET", 1)
			w := f.do(call{method: m, path: fill.Replace(r.Path), plain: plain, body: map[string]string{"POST": "{}"}[m]})
			if served := w.Code != 404; served != here {
				t.Errorf("%s %s, plain %v: status %d, want served %v", m, r.Path, plain, w.Code, here)
			}
		}
	}
}

// checker validates answers against the description.
type checker struct {
	t      *testing.T
	router routers.Router
	seen   map[string]bool
}

func newChecker(t *testing.T) *checker {
	t.Helper()
	for _, ct := range []string{
		"application/pkix-crl", "application/pkix-cert", "application/x-pem-file", "text/html", "text/css", "text/csv", "application/jsonl",
		"application/pem-certificate-chain", "application/pkcs7-mime", "application/x-apple-aspen-config", "application/ocsp-response",
		"application/timestamp-reply",
	} {
		openapi3filter.RegisterBodyDecoder(ct,
			func(r io.Reader, _ http.Header, _ *openapi3.SchemaRef, _ openapi3filter.EncodingFn) (any, error) {
				b, err := io.ReadAll(r)
				return string(b), err
			})
	}
	router, err := gorillamux.NewRouter(loadOpenAPI(t))
	if err != nil {
		t.Fatal(err)
	}
	return &checker{t: t, router: router, seen: map[string]bool{}}
}

func (k *checker) check(r *http.Request, w *httptest.ResponseRecorder) {
	k.t.Helper()
	route, params, err := k.router.FindRoute(r)
	if err != nil {
		k.t.Errorf("%s %s: %v", r.Method, r.URL.Path, err)
		return
	}
	in := &openapi3filter.ResponseValidationInput{
		RequestValidationInput: &openapi3filter.RequestValidationInput{Request: r, PathParams: params, Route: route},
		Status:                 w.Code, Header: w.Header(), Options: &openapi3filter.Options{IncludeResponseStatus: true},
	}
	in.SetBodyBytes(w.Body.Bytes())
	if err := openapi3filter.ValidateResponse(context.Background(), in); err != nil {
		k.t.Errorf("%s %s answers %d against its description: %v", r.Method, r.URL.Path, w.Code, err)
	}
	k.seen[r.Method+" "+route.Path] = true
}

func TestAnswersMatchOpenAPI(t *testing.T) {
	k := newChecker(t)
	f := newFixture(t)
	post, certs := "POST", "/api/v1/certificates"
	ok := f.issueBody()
	revoke := `{"reason": "keyCompromise"}`
	const approvals = "/api/v1/approvals"
	const keyBody = `{"name": "k1", "purpose": "code", "algorithm": "P-256", "members": ["alpha"]}`
	const voteBody = `{"officer": "ada", "decision": "approve", "signature": "MAA="}`
	foreignBody := `{"source_sha256": "` + strings.Repeat("ab", 32) + `", "certificates": [{"serial": "02"}, {"serial": "01", ` +
		`"not_after": "2027-01-02T03:04:05Z", "revoked_at": "2026-01-02T03:04:05Z", "reason": 4}]}`
	shadowBody := string(must(json.Marshal(map[string][][]byte{"certificates": {pki().old, pki().leaf}})))
	cases := []struct {
		name   string
		call   call
		fail   error
		status int
		slug   string
	}{
		{"revoke so many that officers decide", call{
			method: post, path: "/api/v1/revocations", body: `{"query": "-san:nowhere", "reason": "cessationOfOperation"}`,
		}, nil, 202, ""},
		{"issue", call{method: post, path: certs, body: ok}, nil, 201, ""},
		{"issue without token", call{method: post, path: certs, body: ok, noToken: true}, nil, 401, "unauthorized"},
		{"issue from elsewhere", call{method: post, path: certs, body: ok, header: map[string]string{"Origin": "https://evil.example"}},
			nil, 403, "cross-origin"},
		{"issue text", call{method: post, path: certs, body: ok, header: map[string]string{"Content-Type": "text/plain"}}, nil, 415,
			"unsupported-media-type"},
		{"issue too much", call{method: post, path: certs, body: `{"csr": "` + strings.Repeat("x", 70000)}, nil, 413, "too-large"},
		{"issue nonsense", call{method: post, path: certs, body: `{"csr": "x", "profile": "tls-server"}`}, nil, 400, "bad-csr"},
		{"issue other profile", call{method: post, path: certs, body: strings.Replace(ok, "tls-server", "root", 1)}, nil,
			400, "bad-profile"},
		{"issue without HSM", call{method: post, path: certs, body: ok}, hsmstore.ErrUnavailable, 503, "unavailable"},
		{"issue without ledger", call{method: post, path: certs, body: ok}, audit.ErrBusy, 503, "busy"},
		{"issue with a defect", call{method: post, path: certs, body: ok}, errors.New("pq: password secret"), 500, "internal"},
		{"list", call{path: certs}, nil, 200, ""},
		{"list page", call{path: certs + "?limit=2&name=example"}, nil, 200, ""},
		{"list too many", call{path: certs + "?limit=501"}, nil, 400, "bad-parameter"},
		{"list while the database is away", call{path: certs}, errors.New("disk I/O error"), 500, "internal"},
		{"search", call{path: certs + "?q=state:good+www"}, nil, 200, ""},
		{"search what is no state", call{path: certs + "?q=state:bad"}, nil, 400, "bad-parameter"},
		{"export CSV", call{path: certs + ".csv?q=www"}, nil, 200, ""},
		{"export CSV by page", call{path: certs + ".csv?limit=2"}, nil, 400, "bad-parameter"},
		{"export JSONL", call{path: certs + ".jsonl"}, nil, 200, ""},
		{"expiry", call{path: certs + "/expiry?by=day&days=30"}, nil, 200, ""},
		{"expiry by year", call{path: certs + "/expiry?by=year"}, nil, 400, "bad-parameter"},
		{"PEM", call{path: certs + "/4f2a/certificate.pem"}, nil, 200, ""},
		{"DER", call{path: certs + "/4f2a/certificate.der"}, nil, 200, ""},
		{"PKCS#7", call{path: certs + "/4f2a/certificate.p7c"}, nil, 200, ""},
		{"PKCS#7 of none", call{path: certs + "/4f2aff/certificate.p7c"}, nil, 404, "not-found"},
		{"show", call{path: certs + "/4f2a"}, nil, 200, ""},
		{"show none", call{path: certs + "/4f2aff"}, nil, 404, "not-found"},
		{"revoke", call{method: post, path: certs + "/4f2a/revoke", body: revoke}, nil, 200, ""},
		{"revoke again", call{method: post, path: certs + "/4f2a/revoke", body: `{"reason": "superseded"}`}, nil, 200, ""},
		{"revoke a CA", call{method: post, path: certs + "/51/revoke", body: revoke}, nil, 403, "needs-officers"},
		{"revoke none", call{method: post, path: certs + "/00/revoke", body: revoke}, nil, 404, "not-found"},
		{"revoke a predecessor's", call{
			method: post, path: certs + "/00/revoke",
			body: `{"reason": "superseded", "certificate": "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n"}`,
		}, nil, 404, "not-found"},
		{"revoke a predecessor's by itself", call{
			method: post, path: certs + "/77/revoke",
			body: string(must(json.Marshal(map[string]string{"reason": "superseded", "certificate": pemOf("CERTIFICATE", pki().old)}))),
		}, nil, 202, ""},
		{"revoke by bad PEM", call{method: post, path: certs + "/00/revoke", body: `{"reason": "superseded", "certificate": "x"}`}, nil,
			400, "bad-parameter"},
		{"revoke for fun", call{method: post, path: certs + "/4f2b/revoke", body: `{"reason": "fun"}`}, nil, 400, "bad-revocation-reason"},
		{"revoke without ledger", call{method: post, path: certs + "/4f2b/revoke", body: revoke}, audit.ErrUnavailable, 503, "unavailable"},
		{"show revoked", call{path: certs + "/4f2a"}, nil, 200, ""},
		{"hold", call{method: post, path: certs + "/4f2b/revoke", body: `{"reason": "certificateHold"}`}, nil, 200, ""},
		{"release", call{method: post, path: certs + "/4f2b/release", body: `{}`}, nil, 200, ""},
		{"release again", call{method: post, path: certs + "/4f2b/release", body: `{}`}, nil, 409, "not-on-hold"},
		{"release none", call{method: post, path: certs + "/00/release", body: `{}`}, nil, 404, "not-found"},
		{"ACME orders", call{path: "/api/v1/acme/orders?status=invalid"}, nil, 200, ""},
		{"ACME orders of no status", call{path: "/api/v1/acme/orders?status=bad"}, nil, 400, "bad-parameter"},
		{"ACME orders from nowhere", call{path: "/api/v1/acme/orders?before=x"}, nil, 400, "bad-parameter"},
		{"ACME order", call{path: "/api/v1/acme/orders/" + acmeID}, nil, 200, ""},
		{"no ACME order", call{path: "/api/v1/acme/orders/x"}, nil, 404, "not-found"},
		{"test a challenge", call{method: post, path: "/api/v1/acme/challenges/" + acmeID + "/test", body: "{}"}, nil, 200, ""},
		{"ACME accounts", call{path: "/api/v1/acme/accounts"}, nil, 200, ""},
		{"ACME account", call{path: "/api/v1/acme/accounts/" + acmeID}, nil, 200, ""},
		{"deactivate", call{method: post, path: "/api/v1/acme/accounts/" + acmeID + "/deactivate", body: "{}"}, nil, 200, ""},
		{"deactivate again", call{method: post, path: "/api/v1/acme/accounts/over/deactivate", body: "{}"}, nil, 409, "conflict"},
		{"bindings", call{path: "/api/v1/acme/eab"}, nil, 200, ""},
		{"make a binding", call{method: post, path: "/api/v1/acme/eab", body: `{"label": "web", "lifetime": 3600}`}, nil, 201, ""},
		{"make a binding forever", call{method: post, path: "/api/v1/acme/eab", body: `{"label": "web", "lifetime": 0}`}, nil,
			400, "bad-parameter"},
		{"make a binding of no group", call{method: post, path: "/api/v1/acme/eab", body: `{"group": "x", "lifetime": 3600}`}, nil,
			400, "bad-parameter"},
		{"revoke a binding", call{method: post, path: "/api/v1/acme/eab/" + acmeID + "/revoke", body: "{}"}, nil, 200, ""},
		{"ACME problem", call{path: "/api/v1/acme/problems/" + acmeID}, nil, 200, ""},
		{"ACME problem that is not kept", call{path: "/api/v1/acme/problems/x"}, nil, 404, "not-found"},
		{"renew early", call{
			method: post, path: "/api/v1/renewals",
			body: `{"serials": ["4f2a"], "start": "2026-01-02T03:04:05Z", "end": "2099-01-02T03:04:05Z"}`,
		}, nil, 200, ""},
		{"renew before yesterday", call{
			method: post, path: "/api/v1/renewals",
			body: `{"issuer": "issuing", "start": "2026-01-02T03:04:05Z", "end": "2026-01-03T03:04:05Z"}`,
		}, nil, 400, "bad-parameter"},
		{"renew in waves", call{
			method: post, path: "/api/v1/renewals",
			body: `{"issuer": "issuing", "start": "2026-01-02T03:04:05Z", "end": "2099-01-02T03:04:05Z", "waves": 4}`,
		}, nil, 200, ""},
		{"renew a few in waves", call{
			method: post, path: "/api/v1/renewals",
			body: `{"serials": ["4f2a"], "start": "2026-01-02T03:04:05Z", "end": "2099-01-02T03:04:05Z", "waves": 4}`,
		}, nil, 400, "bad-parameter"},
		{"replacement", call{path: "/api/v1/issuers/issuing/replacement"}, nil, 200, ""},
		{"replacement of none", call{path: "/api/v1/issuers/none/replacement"}, nil, 404, "not-found"},
		{"drill", call{method: post, path: "/api/v1/issuers/issuing/reports", body: `{"reason": "exercise"}`}, nil, 201, ""},
		{"drill without ledger", call{method: post, path: "/api/v1/issuers/issuing/reports", body: `{}`}, audit.ErrUnavailable,
			503, "unavailable"},
		{"report", call{path: "/api/v1/reports/7"}, nil, 200, ""},
		{"list to revoke", call{path: "/api/v1/reports/8"}, nil, 200, ""},
		{"report of nothing", call{path: "/api/v1/reports/9"}, nil, 404, "not-found"},
		{"revoke many", call{method: post, path: "/api/v1/revocations", body: `{"serials": ["4f2b", "51", "00"], "reason": "superseded"}`},
			nil, 200, ""},
		{"revoke a key", call{
			method: post, path: "/api/v1/revocations", body: `{"key": "` + strings.Repeat("ab", 32) + `", "reason": "keyCompromise"}`,
		}, nil, 200, ""},
		{"revoke what is found", call{
			method: post, path: "/api/v1/revocations", body: `{"query": "san:lab.example state:good", "reason": "cessationOfOperation"}`,
		}, nil, 200, ""},
		{"revoke what cannot be searched", call{
			method: post, path: "/api/v1/revocations", body: `{"query": "state:blue", "reason": "cessationOfOperation"}`,
		}, nil, 400, "bad-parameter"},
		{"revoke no key", call{method: post, path: "/api/v1/revocations", body: `{"key": "x", "reason": "keyCompromise"}`}, nil, 400,
			"bad-public-key"},
		{"revoke key and serials", call{
			method: post, path: "/api/v1/revocations", body: `{"key": "x", "serials": ["51"], "reason": "superseded"}`,
		}, nil, 400, "bad-parameter"},
		{"revoke nothing", call{method: post, path: "/api/v1/revocations", body: `{"serials": [], "reason": "superseded"}`}, nil,
			400, "bad-parameter"},
		{"revoke many without ledger", call{
			method: post, path: "/api/v1/revocations", body: `{"serials": ["4f2b"], "reason": "superseded"}`,
		}, audit.ErrUnavailable, 503, "unavailable"},
		{"blocked keys", call{path: "/api/v1/blocked-keys"}, nil, 200, ""},
		{"blocked keys by name", call{path: "/api/v1/blocked-keys?name=x"}, nil, 400, "bad-parameter"},
		{"block a key", call{
			method: post, path: "/api/v1/blocked-keys",
			body: `{"key": "` + strings.Repeat("cd", 32) + `", "reason": "found on a web site"}`,
		}, nil, 200, ""},
		{"block a key for no reason", call{
			method: post, path: "/api/v1/blocked-keys", body: `{"key": "` + strings.Repeat("cd", 32) + `", "reason": ""}`,
		}, nil, 400, "bad-parameter"},
		{"unblock a key", call{
			method: post, path: "/api/v1/blocked-keys/" + strings.Repeat("cd", 32) + "/unblock", body: `{"reason": "a mistake"}`,
		}, nil, 200, ""},
		{"unblock it again", call{
			method: post, path: "/api/v1/blocked-keys/" + strings.Repeat("cd", 32) + "/unblock", body: `{"reason": "a mistake"}`,
		}, nil, 404, "not-found"},
		{"unblock no key", call{method: post, path: "/api/v1/blocked-keys/x/unblock", body: `{"reason": "a mistake"}`}, nil,
			404, "not-found"},
		{"proof", call{path: certs + "/4f2a/proof", noToken: true}, nil, 200, ""},
		{"proof too early", call{path: certs + "/4f2b/proof", noToken: true}, nil, 503, "proof-pending"},
		{"proof of none", call{path: certs + "/00/proof", noToken: true}, nil, 404, "not-found"},
		{"exchange a token", call{method: post, path: "/api/v1/token", noToken: true, body: exchange("good")}, nil, 200, ""},
		{"exchange a bad token", call{method: post, path: "/api/v1/token", noToken: true, body: exchange("bad")}, nil,
			400, "token-refused"},
		{"exchange while the issuer is away", call{method: post, path: "/api/v1/token", noToken: true, body: exchange("away")}, nil,
			503, "unavailable"},
		{"sign a file", call{method: post, path: "/api/v1/sign/file?timestamp=true&field.reason=x", body: "text", header: octets}, nil, 201,
			""},
		{"sign a file twice at once", call{method: post, path: "/api/v1/sign/file?key=a&key=b", body: "text", header: octets}, nil,
			400, "bad-parameter"},
		{"sign a long file", call{method: post, path: "/api/v1/sign/file", body: strings.Repeat("x", 1001), header: octets}, nil,
			413, "too-large"},
		{"sign a file that officers approve", call{method: post, path: "/api/v1/sign/file?format=jar", body: "text", header: octets}, nil,
			403, "needs-officers"},
		{"sign a file on a full disk", call{method: post, path: "/api/v1/sign/file", body: "text", header: octets}, signing.ErrDiskFull,
			507, "disk-full"},
		{"verify an unsigned file", call{method: post, path: "/api/v1/verify?name=x.txt", body: "text", header: octets}, nil, 200, ""},
		{"verify as nonsense", call{method: post, path: "/api/v1/verify?format=x", body: "text", header: octets}, nil,
			400, "bad-parameter"},
		{"verify a long file", call{method: post, path: "/api/v1/verify", body: strings.Repeat("x", 1001), header: octets}, nil,
			413, "too-large"},
		{"sign", call{method: post, path: "/api/v1/sign/cms", body: `{"sha256": "` + strings.Repeat("ab", 32) + `"}`}, nil, 201, ""},
		{"sign with key", call{
			method: post, path: "/api/v1/sign/cms", body: `{"sha256": "` + strings.Repeat("AB", 32) + `", "key": "document"}`,
		}, nil, 201, ""},
		{"sign SHA-1", call{method: post, path: "/api/v1/sign/cms", body: `{"sha256": "` + strings.Repeat("ab", 20) + `"}`}, nil,
			400, "bad-digest"},
		{"sign with an issuer's key", call{
			method: post, path: "/api/v1/sign/cms", body: `{"sha256": "` + strings.Repeat("ab", 32) + `", "key": "issuing"}`,
		}, nil, 404, "not-found"},
		{"sign a whole document", call{method: post, path: "/api/v1/sign/cms", body: `{"document": "x"}`}, nil, 400, "bad-json"},
		{"sign without token", call{method: post, path: "/api/v1/sign/cms", body: `{}`, noToken: true}, nil, 401, "unauthorized"},
		{"sign without HSM", call{method: post, path: "/api/v1/sign/cms", body: `{"sha256": "` + strings.Repeat("ab", 32) + `"}`},
			hsmstore.ErrUnavailable, 503, "unavailable"},
		{"sign a file", call{
			method: post, path: "/api/v1/sign/attributes",
			body: `{"key": "document", "statement": ` + statement("cms") + `, "timestamp": true}`,
		}, nil, 201, ""},
		{"sign a file that officers decide about", call{
			method: post, path: "/api/v1/sign/attributes", body: `{"statement": ` + statement("jar") + `, "reason": "release 2"}`,
		}, nil, 202, ""},
		{"try to sign a file", call{
			method: post, path: "/api/v1/sign/attributes", body: `{"statement": ` + statement("jar") + `, "dry_run": true}`,
		}, nil, 200, ""},
		{"sign with an unknown key", call{
			method: post, path: "/api/v1/sign/attributes", body: `{"key": "other", "statement": ` + statement("cms") + `}`,
		}, nil, 404, "not-found"},
		{"sign against the policy", call{method: post, path: "/api/v1/sign/attributes", body: `{"statement": ` + statement("cms") + `}`},
			&refusal.Error{Code: refusal.AgainstPolicy, Field: "/statement/format", Detail: "no"}, 403, "signing-refused"},
		{"sign too often", call{method: post, path: "/api/v1/sign/attributes", body: `{"statement": ` + statement("cms") + `}`},
			&refusal.Error{Code: refusal.QuotaSpent, Detail: "no"}, 429, "quota-spent"},
		{"sign nonsense", call{method: post, path: "/api/v1/sign/attributes", body: `{"statement": ` + statement("cms") + `}`},
			&refusal.Error{Code: refusal.BadStatement, Field: "/statement", Detail: "no"}, 400, "bad-statement"},
		{"sign a digest", call{method: post, path: "/api/v1/sign/digest", body: `{"key": "document", "hash": "sha256", "digest": "AAAA"}`},
			nil, 201, ""},
		{"sign in a batch", call{
			method: post, path: "/api/v1/sign/batched", body: `{"key": "document", "hash": "sha256", "digests": ["AAAA"]}`,
		},
			nil, 200, ""},
		{"sign for jsign", call{method: post, path: "/signserver/rest/v1/workers/document/process", body: jsign("true")}, nil, 200, ""},
		{"sign a file for jsign", call{method: post, path: "/signserver/rest/v1/workers/document/process", body: jsign("false")}, nil,
			400, "bad-digest"},
		{"no worker", call{method: post, path: "/signserver/rest/v1/workers/issuing/process", body: jsign("true")}, nil, 404, "not-found"},
		{"validation data", call{
			method: post, path: "/api/v1/sign/validation",
			body: `{"key": "document", "certificates": ["` + base64.StdEncoding.EncodeToString(pki().leaf) + `"]}`,
		}, nil, 200, ""},
		{"validation data of nothing", call{
			method: post, path: "/api/v1/sign/validation", body: `{"key": "document", "certificates": ["AAAA"]}`,
		}, nil, 400, "bad-statement"},
		{"stamp a document", call{
			method: post, path: "/api/v1/sign/timestamp",
			body: `{"key": "document", "hash": "sha256", "digest": "` + base64.StdEncoding.EncodeToString(make([]byte, 32)) + `"}`,
		}, nil, 201, ""},
		{"signing keys", call{path: "/api/v1/sign/keys"}, nil, 200, ""},
		{"signing key", call{path: "/api/v1/sign/keys/document"}, nil, 200, ""},
		{"no signing key", call{path: "/api/v1/sign/keys/issuing"}, nil, 404, "not-found"},
		{"signatures", call{path: "/api/v1/sign/requests?limit=1"}, nil, 200, ""},
		{"signatures from nowhere", call{path: "/api/v1/sign/requests?before=x"}, nil, 400, "bad-parameter"},
		{"settings", call{path: "/api/v1/settings"}, nil, 200, ""},
		{"evidence", call{path: certs + "/4f2a/evidence"}, nil, 200, ""},
		{"evidence of none", call{path: certs + "/00/evidence"}, nil, 404, "not-found"},
		{"signing request", call{path: "/api/v1/sign/requests/" + signatureID}, nil, 200, ""},
		{"no signing request", call{path: "/api/v1/sign/requests/" + strings.Repeat("00", 32)}, nil, 404, "not-found"},
		{"time-stamp", call{
			method: post, path: "/tsa", plain: true, body: string(stampQuery()),
			header: map[string]string{"Content-Type": "application/timestamp-query"},
		}, nil, 200, ""},
		{"time-stamp of nonsense", call{
			method: post, path: "/tsa", plain: true, body: "a request",
			header: map[string]string{"Content-Type": "application/timestamp-query"},
		}, nil, 200, ""},
		{"time-stamp of JSON", call{method: post, path: "/tsa", plain: true, body: "{}"}, nil, 415, "unsupported-media-type"},
		{"test a target", call{method: post, path: "/api/v1/notices/ops/test", body: `{}`}, nil, 200, ""},
		{"test a target that is away", call{method: post, path: "/api/v1/notices/away/test", body: `{}`}, nil, 200, ""},
		{"test no target", call{method: post, path: "/api/v1/notices/none/test", body: `{}`}, nil, 404, "not-found"},
		{"erase an entry", call{method: post, path: "/api/v1/ledger/erase", body: `{"entry": 0, "reason": "asked for"}`}, nil, 200, ""},
		{"erase a value", call{method: post, path: "/api/v1/ledger/erase", body: `{"value": "192.0.2.7", "reason": "asked for"}`}, nil, 200,
			""},
		{"erase what is not there", call{method: post, path: "/api/v1/ledger/erase", body: `{"entry": 9, "reason": "nothing there"}`}, nil,
			404, "not-found"},
		{"erase nothing", call{method: post, path: "/api/v1/ledger/erase", body: `{"reason": "asked for"}`}, nil, 400, "bad-parameter"},
		{"erase both", call{method: post, path: "/api/v1/ledger/erase", body: `{"entry": 1, "value": "x", "reason": "asked for"}`}, nil,
			400, "bad-parameter"},
		{"erase an odd entry", call{method: post, path: "/api/v1/ledger/erase", body: `{"entry": "1", "reason": "asked for"}`},
			nil, 400, "bad-json"},
		{"erase for no reason", call{method: post, path: "/api/v1/ledger/erase", body: `{"entry": 1}`}, nil, 400, "bad-parameter"},
		{"erase and say it again", call{
			method: post, path: "/api/v1/ledger/erase", body: `{"value": "Jane Roe", "reason": "Jane Roe wrote"}`,
		}, nil, 400, "bad-parameter"},
		{"erase and say it again in small letters", call{
			method: post, path: "/api/v1/ledger/erase", body: `{"value": "Jane Roe", "reason": "jane roe wrote"}`,
		}, nil, 400, "bad-parameter"},
		{"erase too long a value", call{
			method: post, path: "/api/v1/ledger/erase", body: `{"value": "` + strings.Repeat("x", 2000) + `", "reason": "asked for"}`,
		}, nil, 400, "bad-parameter"},
		{"erase without ledger", call{method: post, path: "/api/v1/ledger/erase", body: `{"entry": 1, "reason": "asked for"}`},
			audit.ErrUnavailable, 503, "unavailable"},
		{"erase without token", call{method: post, path: "/api/v1/ledger/erase", body: `{}`, noToken: true}, nil, 401, "unauthorized"},
		{"key", call{method: post, path: "/api/v1/keys", body: keyBody}, nil, 202, ""},
		{"key for an issuer", call{method: post, path: "/api/v1/keys", body: strings.Replace(keyBody, "code", "issuer", 1)}, nil,
			400, "bad-proposal"},
		{"key with a flag", call{method: post, path: "/api/v1/keys", body: `{"name": "k", "approved": true}`}, nil, 400, "bad-json"},
		{"key on one text", call{method: post, path: "/api/v1/keys", body: `{"name": "k", "members": "alpha"}`}, nil, 400, "bad-json"},
		{"key without ledger", call{method: post, path: "/api/v1/keys", body: keyBody}, audit.ErrUnavailable, 503, "unavailable"},
		{"key without token", call{method: post, path: "/api/v1/keys", body: keyBody, noToken: true}, nil, 401, "unauthorized"},
		{"members", call{path: "/api/v1/hsm/members"}, nil, 200, ""},
		{"one member", call{path: "/api/v1/hsm/members/alpha"}, nil, 200, ""},
		{"no member", call{path: "/api/v1/hsm/members/other"}, nil, 404, "not-found"},
		{"members without token", call{path: "/api/v1/hsm/members", noToken: true}, nil, 401, "unauthorized"},
		{"drain", call{method: post, path: "/api/v1/hsm/members/alpha/drain", body: `{"reason": "maintenance", "force": true}`}, nil, 200,
			""},
		{"drain the last", call{method: post, path: "/api/v1/hsm/members/alpha/drain", body: `{}`}, hsmstore.ErrStanding,
			409, "hsm-conflict"},
		{"drain by wish", call{method: post, path: "/api/v1/hsm/members/alpha/drain", body: `{"why": ""}`}, nil, 400, "bad-json"},
		{"fence", call{method: post, path: "/api/v1/hsm/members/alpha/fence", body: `{"reason": "odd"}`}, nil, 200, ""},
		{"fence nobody", call{method: post, path: "/api/v1/hsm/members/beta/fence", body: `{}`}, hsmstore.ErrNoMember, 404, "not-found"},
		{"admit", call{method: post, path: "/api/v1/hsm/members/alpha/admit", body: `{}`}, nil, 200, ""},
		{"admit with a wrong PIN", call{method: post, path: "/api/v1/hsm/members/alpha/admit", body: `{}`}, hsmstore.ErrPIN,
			409, "hsm-fault"},
		{"activate", call{method: post, path: "/api/v1/hsm/members/vault/activate", body: `{"reason": "new root", "minutes": 30}`}, nil,
			202, ""},
		{"activate forever", call{method: post, path: "/api/v1/hsm/members/vault/activate", body: `{"minutes": 100000}`}, nil, 400,
			"malformed-request"},
		{"activate what is online", call{method: post, path: "/api/v1/hsm/members/alpha/activate", body: `{}`}, hsmstore.ErrStanding,
			409, "hsm-conflict"},
		{"deactivate", call{method: post, path: "/api/v1/hsm/members/vault/deactivate", body: `{"reason": "done"}`}, nil, 200, ""},
		{"issue from an offline issuer", call{method: post, path: "/api/v1/hsm/members/vault/deactivate", body: `{}`},
			&hsmstore.InactiveError{Member: "vault"}, 409, "hsm-conflict"},
		{"doctor", call{method: post, path: "/api/v1/hsm/members/alpha/doctor", body: "{}"}, nil, 200, ""},
		{"doctor for nobody", call{method: post, path: "/api/v1/hsm/members/beta/doctor", body: "{}"}, hsmstore.ErrNoMember,
			404, "not-found"},
		{"candidates", call{path: "/api/v1/hsm/candidates"}, nil, 200, ""},
		{"entries", call{path: "/api/v1/ledger/entries?op=certificate&outcome=done&since=2026-01-01T00:00:00Z&limit=5"}, nil, 200, ""},
		{"entries of no operation", call{path: "/api/v1/ledger/entries?op=luck"}, nil, 400, "bad-parameter"},
		{"entries of no key", call{path: "/api/v1/ledger/entries?key=ab"}, nil, 400, "bad-parameter"},
		{"entries of no day", call{path: "/api/v1/ledger/entries?until=today"}, nil, 400, "bad-parameter"},
		{"proof bundle", call{path: "/ledger/bundle/7"}, nil, 200, ""},
		{"proof of a use", call{path: "/ledger/bundle/7/0"}, nil, 200, ""},
		{"proof of no use", call{path: "/ledger/bundle/7/256"}, nil, 404, "not-found"},
		{"proof bundle too early", call{path: "/ledger/bundle/31"}, nil, 503, "proof-pending"},
		{"candidate", call{path: "/api/v1/hsm/candidates/gamma"}, nil, 200, ""},
		{"candidate without a token", call{path: "/api/v1/hsm/candidates/gamma"}, hsmstore.ErrToken, 409, "hsm-fault"},
		{"backups", call{path: "/api/v1/hsm/backups"}, nil, 200, ""},
		{"backup candidate", call{path: "/api/v1/hsm/backup-candidates/far"}, nil, 200, ""},
		{"backup candidate not configured", call{path: "/api/v1/hsm/backup-candidates/far"}, hsmstore.ErrNoRecipient, 404, "not-found"},
		{"manifest", call{method: post, path: "/api/v1/hsm/backups/far/manifest", body: `{}`}, nil, 200, ""},
		{"verify a backup", call{method: post, path: "/api/v1/hsm/backups/far/verify", body: `{}`}, nil, 200, ""},
		{"verify", call{method: post, path: "/api/v1/hsm/verify", body: `{}`}, nil, 200, ""},
		{"ceremonies", call{path: "/api/v1/hsm/ceremonies"}, nil, 200, ""},
		{"share", call{method: post, path: "/api/v1/hsm/ceremonies/x/shares", body: `{"officer": "ada", "set": "y", "box": "MAA="}`}, nil,
			200, ""},
		{"wrong share", call{method: post, path: "/api/v1/hsm/ceremonies/x/shares", body: `{"officer": "ada", "set": "y", "box": "MAA="}`},
			hsmstore.ErrRefused, 409, "hsm-conflict"},
		{"keys", call{path: "/api/v1/keys"}, nil, 200, ""},
		{"one key", call{path: "/api/v1/keys/issuing"}, nil, 200, ""},
		{"no key", call{path: "/api/v1/keys/other"}, nil, 404, "not-found"},
		{"inspect", call{method: post, path: "/api/v1/keys/inspect", body: `{"member": "alpha", "label": "old"}`}, nil, 200, ""},
		{"inspect no hex", call{method: post, path: "/api/v1/keys/inspect", body: `{"member": "alpha", "cka_id": "zz"}`}, nil,
			400, "bad-proposal"},
		{"inspect nothing", call{method: post, path: "/api/v1/keys/inspect", body: `{"member": "alpha"}`}, nil, 400, "bad-proposal"},
		{"inspect nowhere", call{method: post, path: "/api/v1/keys/inspect", body: `{"member": "other", "label": "old"}`}, nil,
			400, "bad-proposal"},
		{"inspect what is not there", call{method: post, path: "/api/v1/keys/inspect", body: `{"member": "alpha", "label": "old"}`},
			hsmstore.ErrNoKey, 404, "not-found"},
		{"inspect two", call{method: post, path: "/api/v1/keys/inspect", body: `{"member": "alpha", "label": "old"}`},
			errors.New("two keys fit"), 409, "hsm-conflict"},
		{"import", call{method: post, path: "/api/v1/keys/import-sessions", body: `{"member": "alpha"}`}, nil, 200, ""},
		{"import nowhere", call{method: post, path: "/api/v1/keys/import-sessions", body: `{"member": "other"}`}, nil, 400, "bad-proposal"},
		{"import on one that is down", call{method: post, path: "/api/v1/keys/import-sessions", body: `{"member": "alpha"}`},
			hsmstore.ErrUnavailable, 409, "hsm-conflict"},
		{"second import", call{method: post, path: "/api/v1/keys/import-sessions", body: `{"member": "alpha"}`}, hsmstore.ErrImportOpen,
			409, "hsm-conflict"},
		{"end an import", call{method: post, path: "/api/v1/keys/import-sessions/close", body: `{}`}, nil, 200, ""},
		{"disable", call{method: post, path: "/api/v1/keys/issuing/disable", body: `{"reason": "lost trust"}`}, nil, 200, ""},
		{"certificate request", call{method: post, path: "/api/v1/keys/issuing/certificate-request", body: `{}`}, nil, 200, ""},
		{"certificate request of none", call{method: post, path: "/api/v1/keys/other/certificate-request", body: `{}`}, nil,
			404, "not-found"},
		{"revoke what another CA issued", call{method: post, path: certs + "/78/revoke", body: `{"reason": "superseded"}`}, nil, 200, ""},
		{"what another CA issued", call{path: certs + "/78"}, nil, 200, ""},
		{"disable none", call{method: post, path: "/api/v1/keys/other/disable", body: `{}`}, hsmstore.ErrNoKey, 404, "not-found"},
		{"disable twice", call{method: post, path: "/api/v1/keys/issuing/disable", body: `{}`}, hsmstore.ErrNoKey, 409, "hsm-conflict"},
		{"disable what lives", call{method: post, path: "/api/v1/keys/issuing/disable", body: `{}`}, errors.New("key is for checkpoint"),
			409, "hsm-conflict"},
		{"disable without ledger", call{method: post, path: "/api/v1/keys/issuing/disable", body: `{}`}, audit.ErrUnavailable,
			503, "unavailable"},
		{"enable", call{method: post, path: "/api/v1/keys/issuing/enable", body: `{}`}, nil, 200, ""},
		{"describe", call{method: post, path: "/api/v1/keys/issuing/describe", body: `{"reason": "for the shop"}`}, nil, 200, ""},
		{"propose", call{method: post, path: approvals, body: `{"action": "generate-key", "parameters": ` + keyBody + `}`}, nil, 202, ""},
		{"propose nonsense", call{method: post, path: approvals, body: `{"action": 7}`}, nil, 400, "bad-json"},
		{"propose without token", call{method: post, path: approvals, body: `{}`, noToken: true}, nil, 401, "unauthorized"},
		{"officers", call{path: "/api/v1/officers"}, nil, 200, ""},
		{"officers without token", call{path: "/api/v1/officers", noToken: true}, nil, 401, "unauthorized"},
		{"invite", call{method: post, path: "/api/v1/enrolments", body: `{"name": "dan", "roles": ["crypto-officer"], "lifetime": 3600}`},
			nil, 201, ""},
		{"invite with an odd role", call{method: post, path: "/api/v1/enrolments", body: `{"name": "dan", "roles": ["god"]}`}, nil,
			400, "bad-proposal"},
		{"invite forever", call{method: post, path: "/api/v1/enrolments", body: `{"name": "dan", "lifetime": 99999999999}`}, nil,
			400, "bad-proposal"},
		{"enrolment", call{path: "/api/v1/enrolments/" + approvalID}, nil, 200, ""},
		{"no enrolment", call{path: "/api/v1/enrolments/00"}, nil, 404, "not-found"},
		{"withdraw", call{method: post, path: "/api/v1/enrolments/" + approvalID + "/withdraw", body: `{}`}, nil, 200, ""},
		{"whoami", call{path: "/api/v1/whoami"}, nil, 200, ""},
		{"machines", call{path: "/api/v1/machines"}, nil, 200, ""},
		{"machines by a signer", call{path: "/api/v1/machines", header: map[string]string{"Authorization": "Bearer role:signer"}}, nil,
			403, "forbidden"},
		{"a token", call{method: post, path: "/api/v1/machines", body: `{"name": "ci", "roles": ["signer,key=release"], "lifetime": 3600}`},
			nil, 201, ""},
		{"a token that may not be given", call{
			method: post, path: "/api/v1/machines", body: `{"name": "ci", "roles": ["crypto-officer"], "lifetime": 3600}`,
		}, &refusal.Error{Code: refusal.NotAllowed, Field: "roles", Detail: "not by you"}, 403, "forbidden"},
		{"a certificate that is none", call{
			method: post, path: "/api/v1/machines", body: `{"name": "ci", "roles": ["signer"], "lifetime": 3600, "certificate": "-"}`,
		}, nil, 400, "bad-parameter"},
		{"end of a token", call{method: post, path: "/api/v1/machines/" + approvalID + "/revoke", body: `{"reason": "lost"}`}, nil, 200,
			""},
		{"end of no token", call{method: post, path: "/api/v1/machines/00/revoke", body: `{"reason": "lost"}`}, nil, 404, "not-found"},
		{"approvals", call{path: approvals}, nil, 200, ""},
		{"approvals pending", call{path: approvals + "?state=pending"}, nil, 200, ""},
		{"approvals in no state", call{path: approvals + "?state=wild"}, nil, 400, "bad-proposal"},
		{"approvals by name", call{path: approvals + "?name=x"}, nil, 400, "bad-parameter"},
		{"approvals without token", call{path: approvals, noToken: true}, nil, 401, "unauthorized"},
		{"approval", call{path: approvals + "/" + approvalID}, nil, 200, ""},
		{"no approval", call{path: approvals + "/00"}, nil, 404, "not-found"},
		{"vote", call{method: post, path: approvals + "/" + approvalID + "/votes", body: voteBody}, nil, 200, ""},
		{"vote of nobody", call{
			method: post, path: approvals + "/" + approvalID + "/votes", body: strings.Replace(voteBody, "ada", "eve", 1),
		}, nil, 403, "vote-refused"},
		{"vote perhaps", call{
			method: post, path: approvals + "/" + approvalID + "/votes", body: strings.Replace(voteBody, "approve", "perhaps", 1),
		}, nil, 400, "bad-proposal"},
		{"vote in no base64", call{
			method: post, path: approvals + "/" + approvalID + "/votes", body: strings.Replace(voteBody, "MAA=", "?", 1),
		}, nil, 400, "bad-json"},
		{"vote on none", call{method: post, path: approvals + "/00/votes", body: voteBody}, nil, 404, "not-found"},
		{"vote without token", call{method: post, path: approvals + "/" + approvalID + "/votes", body: voteBody, noToken: true}, nil,
			401, "unauthorized"},
		{"vote without ledger", call{method: post, path: approvals + "/" + approvalID + "/votes", body: voteBody},
			audit.ErrBusy, 503, "busy"},
		{"cancel", call{method: post, path: approvals + "/" + approvalID + "/cancel"}, nil, 200, ""},
		{"cancel none", call{method: post, path: approvals + "/00/cancel"}, nil, 404, "not-found"},
		{"cancel too late", call{method: post, path: approvals + "/" + approvalID + "/cancel"},
			&refusal.Error{Code: refusal.Closed, Detail: "the proposal is done"}, 409, "approval-closed"},
		{"request", call{path: "/api/v1/certificate-requests/" + requestID}, nil, 200, ""},
		{"request to revoke", call{path: "/api/v1/certificate-requests/" + revocationID}, nil, 200, ""},
		{"request of another kind", call{path: "/api/v1/certificate-requests/" + approvalID}, nil, 404, "not-found"},
		{"renew without certificate", call{
			method: post, path: "/api/v1/renew", admin: true, noToken: true,
			body: string(must(json.Marshal(map[string]string{"csr": f.csr}))),
		}, nil, 401, "unauthorized"},
		{"cfssl info", call{method: post, path: "/api/v1/cfssl/info", noToken: true, body: `{"label": "issuing"}`}, nil, 200, ""},
		{"cfssl sign", call{
			method: post, path: "/api/v1/cfssl/sign",
			body: string(must(json.Marshal(map[string]any{"certificate_request": f.csr, "hosts": nil, "profile": ""}))),
		}, nil, 200, ""},
		{"cfssl info of a profile", call{
			method: post, path: "/api/v1/cfssl/info", noToken: true, body: `{"label": "issuing", "profile": "tls-client"}`,
		}, nil, 200, ""},
		{"cfssl sign, what its client sends", call{
			method: post, path: "/api/v1/cfssl/sign",
			body: string(must(json.Marshal(signer.SignRequest{Request: f.csr, Hosts: []string{"a.example"}}))),
		}, nil, 200, ""},
		{"cfssl sign by a signer", call{
			method: post, path: "/api/v1/cfssl/sign", body: `{}`, header: map[string]string{"Authorization": "Bearer role:signer"},
		}, nil, 403, "forbidden"},
		{"cfssl sign with a serial", call{
			method: post, path: "/api/v1/cfssl/sign",
			body: string(must(json.Marshal(map[string]any{"certificate_request": f.csr, "serial": 5}))),
		}, nil, 400, "bad-profile"},
		{"cfssl authsign, off", call{
			method: post, path: "/api/v1/cfssl/authsign", noToken: true, body: `{"token": "AAAA", "request": "e30="}`,
		}, nil, 401, "unauthorized"},
		{"issuers", call{path: "/api/v1/issuers"}, nil, 200, ""},
		{"foreign", call{method: post, path: "/api/v1/issuers/issuing/foreign-certificates", body: foreignBody}, nil, 200, ""},
		{"foreign of none", call{method: post, path: "/api/v1/issuers/other/foreign-certificates", body: foreignBody}, nil,
			404, "not-found"},
		{"foreign without source", call{
			method: post, path: "/api/v1/issuers/issuing/foreign-certificates", body: `{"certificates": [{"serial": "01"}]}`,
		}, nil, 400, "bad-parameter"},
		{"foreign with an odd serial", call{
			method: post, path: "/api/v1/issuers/issuing/foreign-certificates", body: strings.Replace(foreignBody, `"02"`, `"x"`, 1),
		}, nil, 400, "bad-parameter"},
		{"CRL", call{method: post, path: "/api/v1/issuers/issuing/crl", body: `{"crl": "MAMCAQE="}`}, nil, 200, ""},
		{"CRL of none", call{method: post, path: "/api/v1/issuers/other/crl", body: `{"crl": "MAMCAQE="}`}, nil, 404, "not-found"},
		{"no CRL", call{method: post, path: "/api/v1/issuers/issuing/crl", body: `{"crl": "", "dry_run": true}`}, nil, 400, ""},
		{"CRL by a signer", call{
			method: post, path: "/api/v1/issuers/issuing/crl", body: `{"crl": "MAMCAQE="}`,
			header: map[string]string{"Authorization": "Bearer role:signer"},
		}, nil, 403, "forbidden"},
		{"foreign by a signer", call{
			method: post, path: "/api/v1/issuers/issuing/foreign-certificates", body: foreignBody,
			header: map[string]string{"Authorization": "Bearer role:signer"},
		}, nil, 403, "forbidden"},
		{"shadow", call{method: post, path: "/api/v1/profiles/web/shadow", body: shadowBody}, nil, 200, ""},
		{"shadow of nothing", call{method: post, path: "/api/v1/profiles/web/shadow", body: `{"certificates": []}`}, nil,
			400, "bad-parameter"},
		{"shadow by no profile", call{method: post, path: "/api/v1/profiles/none/shadow", body: shadowBody}, nil, 400, "bad-profile"},
		{"policies", call{path: "/api/v1/policies"}, nil, 200, ""},
		{"policies by a signer", call{path: "/api/v1/policies", header: map[string]string{"Authorization": "Bearer role:signer"}}, nil,
			403, "forbidden"},
		{"policy", call{path: "/api/v1/policies/profile/web"}, nil, 200, ""},
		{"no policy", call{path: "/api/v1/policies/profile/none"}, nil, 404, "not-found"},
		{"draft", call{
			method: post, path: "/api/v1/policies/profile/x",
			body: `{"document": {"keys": ["P-256"], "validity": "1d", "key_usage": ["digitalSignature"]}}`,
		}, nil, 201, ""},
		{"draft of nonsense", call{method: post, path: "/api/v1/policies/profile/x", body: `{"document": {"keys": []}}`}, nil,
			400, "bad-policy"},
		{"preview", call{
			method: post, path: "/api/v1/profiles/web/preview", body: string(must(json.Marshal(map[string]string{"csr": f.csr}))),
		}, nil, 200, ""},
		{"preview of nothing", call{method: post, path: "/api/v1/profiles/web/preview", body: `{"csr": "x"}`}, nil, 400, "bad-csr"},
		{"leaf proof", call{path: "/ledger/proof/7"}, nil, 200, ""},
		{"leaf proof too early", call{path: "/ledger/proof/31"}, nil, 503, "proof-pending"},
		{"leaf proof beyond", call{path: "/ledger/proof/99"}, nil, 404, "not-found"},
		{"leaf proof of nonsense", call{path: "/ledger/proof/07"}, nil, 404, "not-found"},
		{"leaf proof without token", call{path: "/ledger/proof/7", noToken: true}, nil, 401, "unauthorized"},
		{"no tile", call{path: "/ledger/tile/x"}, nil, 404, "not-found"},
		{"tile without token", call{path: "/ledger/tile/x", noToken: true}, nil, 401, "unauthorized"},
		{"openapi", call{path: "/api/v1/openapi.yaml", noToken: true}, nil, 200, ""},
		{"checkpoint", call{path: "/ledger/checkpoint", noToken: true}, nil, 200, ""},
		{"healthz", call{path: "/healthz", noToken: true}, nil, 200, ""},
		{"readyz", call{path: "/readyz", noToken: true}, nil, 200, ""},
		{"roots", call{path: "/roots.pem", plain: true}, nil, 200, ""},
		{"roots for Windows", call{path: "/roots.p7c", plain: true}, nil, 200, ""},
		{"roots for Apple", call{path: "/roots.mobileconfig", plain: true}, nil, 200, ""},
		{"ocsp", call{
			method: post, path: "/ocsp", plain: true, body: "a request",
			header: map[string]string{"Content-Type": "application/ocsp-request"},
		}, nil, 200, ""},
		{"ocsp for caches", call{path: "/ocsp/MAMKAQA%3D", plain: true}, nil, 200, ""},
		{"crl", call{path: "/crl/issuing.crl", plain: true}, nil, 200, ""},
		{"no crl", call{path: "/crl/other.crl", plain: true}, nil, 404, "not-found"},
		{"crl of a shard", call{path: "/crl/issuing/1.crl", plain: true}, nil, 200, ""},
		{"delta crl", call{path: "/crl/issuing/0-delta.crl", plain: true}, nil, 200, ""},
		{"all crls", call{path: "/crl/issuing/all.pem", plain: true}, nil, 200, ""},
		{"crl of no shard", call{path: "/crl/issuing/7.crl", plain: true}, nil, 404, "not-found"},
		{"crl by an odd number", call{path: "/crl/issuing/01.crl", plain: true}, nil, 404, "not-found"},
		{"issuer", call{path: "/ca/issuing.cer", plain: true}, nil, 200, ""},
		{"no issuer", call{path: "/ca/other.cer", plain: true}, nil, 404, "not-found"},
		{"seal", call{method: post, path: "/api/v1/sealing/seal", body: `{"plaintext": ""}`}, nil, 200, ""},
		{"data-key", call{method: post, path: "/api/v1/sealing/data-key", body: `{"key": "k"}`}, nil, 200, ""},
		{"reseal", call{method: post, path: "/api/v1/sealing/reseal", body: `{"ciphertext": "AA=="}`}, nil, 200, ""},
		{"open", call{method: post, path: "/api/v1/sealing/open", body: `{"ciphertext": "AA=="}`}, nil, 200, ""},
		{"decrypt", call{method: post, path: "/api/v1/sealing/decrypt", body: `{"padding": "pkcs1"}`}, nil, 200, ""},
		{"open nothing", call{method: post, path: "/api/v1/sealing/open", body: `{}`}, nil, 400, "bad-ciphertext"},
		{"AWS KMS", call{method: post, path: "/", body: "{}", noToken: true}, nil, 200, ""},
		{"access key", call{path: "/api/v1/sealing/access-key"}, nil, 200, ""},
		{"sealing keys", call{path: "/api/v1/sealing/keys"}, nil, 200, ""},
		{"sealing key", call{path: "/api/v1/sealing/keys/k"}, nil, 200, ""},
		{"to seal again", call{path: "/api/v1/sealing/keys/k/pending?version=1"}, nil, 200, ""},
		{"ciphertext", call{path: "/api/v1/sealing/ciphertexts/ab"}, nil, 200, ""},
		{"Vault", call{path: "/v1/directory"}, nil, 200, ""},
		{"XKS", call{path: "/xks/directory"}, nil, 200, ""},
		{"landing", call{path: "/", noToken: true}, nil, 200, ""},
		{"problems", call{path: "/problems", noToken: true}, nil, 200, ""},
		{"problem", call{path: "/problems/bad-csr", noToken: true}, nil, 200, ""},
		{"no problem", call{path: "/problems/luck", noToken: true}, nil, 404, "not-found"},
		{"css", call{path: "/static/chancery.css", noToken: true}, nil, 200, ""},
		{"console", call{path: "/console/directory", noToken: true}, nil, 200, ""},
		{"console form", call{method: post, path: "/console/login", body: "a=b", noToken: true}, nil, 200, ""},
		{"acme", call{path: "/acme/directory", noToken: true}, nil, 200, ""},
		{"acme post", call{method: post, path: "/acme/new-order", body: "{}", noToken: true}, nil, 200, ""},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			k.t = t
			f.ca.fail = c.fail
			w, r := f.roundTrip(c.call)
			if c.slug != "" {
				wantProblem(t, w, c.status, c.slug)
			} else if w.Code != c.status {
				t.Errorf("status %d, want %d: %s", w.Code, c.status, w.Body)
			}
			k.check(r, w)
		})
	}
	for _, r := range f.Routes() {
		if m := strings.Replace(r.Method, "*", "GET", 1); !k.seen[m+" "+r.Path] {
			t.Errorf("no case for %s %s", m, r.Path)
		}
	}
}

// Every error that a lower layer may return has a line in the table, so that none of them ends as 500; and every type that a
// response names has its help page.
func TestEveryErrorHasItsProblem(t *testing.T) {
	wrap := func(err error) error { return errors.Join(errors.New("path /var/lib/secret"), err) }
	f := newFixture(t)
	for _, err := range []error{
		audit.ErrUnavailable, audit.ErrBusy, audit.ErrTampered, hsmstore.ErrUnavailable, hsmstore.ErrBusy, hsmstore.ErrPIN,
		hsmstore.ErrModule, hsmstore.ErrToken, hsmstore.ErrNoKey, hsmstore.ErrClosed, context.DeadlineExceeded, context.Canceled,
	} {
		f.ca.fail = wrap(err)
		w := f.do(call{method: "POST", path: "/api/v1/certificates", body: f.issueBody()})
		if w.Code != 503 || w.Header().Get("Retry-After") == "" || strings.Contains(w.Body.String(), "secret") {
			t.Errorf("%v: %d %s", err, w.Code, w.Body)
		}
	}
	status := map[refusal.Code]int{
		refusal.BadCSR: 400, refusal.BadPublicKey: 400, refusal.BadName: 400, refusal.BadProfile: 400, refusal.BadReason: 400,
		refusal.AlreadyRevoked: 409, refusal.NotHeld: 409,
		refusal.NotFound: 404, refusal.IssuerUnavailable: 503, refusal.Code("new one"): 400,
	}
	for _, code := range slices.Sorted(maps.Keys(status)) {
		f.ca.fail = &refusal.Error{Code: code, Field: "csr.subjectAltName", Detail: "the detail"}
		w := f.do(call{method: "POST", path: "/api/v1/certificates", body: f.issueBody()})
		m := decode(t, w)
		if w.Code != status[code] || m["field"] != "/csr" || m["detail"] != "csr.subjectAltName: the detail" {
			t.Errorf("%s: %d %s", code, w.Code, w.Body)
		}
		page := f.do(call{path: strings.TrimPrefix(m["type"].(string), publicURL), noToken: true})
		if page.Code != 200 || !strings.Contains(page.Body.String(), "<h1>") {
			t.Errorf("%s has no help page: %d", m["type"], page.Code)
		}
	}
}

func TestOpenAPIIsServedAsItIs(t *testing.T) {
	want, err := os.ReadFile("openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	w := newFixture(t).do(call{path: "/api/v1/openapi.yaml", noToken: true})
	if w.Body.String() != string(want) || w.Header().Get("Content-Type") != "application/yaml" {
		t.Errorf("%s, %d bytes", w.Header().Get("Content-Type"), w.Body.Len())
	}
}

func TestNewRefusesHalfAConfig(t *testing.T) {
	good := newFixture(t).cfg
	for name, edit := range map[string]func(*parts){
		"no CA":         func(c *parts) { c.CA = nil },
		"no ACME":       func(c *parts) { c.ACME = nil },
		"no token":      func(c *parts) { c.AdminToken = nil },
		"no readiness":  func(c *parts) { c.Ready = nil },
		"plain public":  func(c *parts) { c.PublicURL = "http://ca.example" },
		"path":          func(c *parts) { c.PublicURL = "https://ca.example/pki" },
		"no host":       func(c *parts) { c.PublicURL = "https://:8443" },
		"user":          func(c *parts) { c.PublicURL = "https://u@ca.example" },
		"secure http":   func(c *parts) { c.PublicHTTPURL = "https://ca.example" },
		"no public URL": func(c *parts) { c.PublicHTTPURL = "" },
	} {
		c := good
		edit(&c)
		if _, err := c.edge(); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

// statement is what a client says of a file.
func statement(format string) string {
	sum := strings.Repeat("A", 43) + "="
	return `{"format": "` + format + `", "hash": "sha256", "digest": "` + sum + `", "artefact": "` + sum + `", "size": 5}`
}

func stampQuery() []byte {
	return must(timestamp.Request{Imprint: timestamp.Imprint{Hash: crypto.SHA256, Digest: make([]byte, 32)}, Certificates: true}.Encode())
}

// jsign is the first request of jsign 7, written down from its source: it asks for a signature of
// nothing, to learn the certificate.
func jsign(hashed string) string {
	return `{"data": "47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=", "encoding": "BASE64", "metaData": {"USING_CLIENTSUPPLIED_HASH": "` +
		hashed + `", "CLIENTSIDE_HASHDIGESTALGORITHM": "SHA-256"}}`
}
