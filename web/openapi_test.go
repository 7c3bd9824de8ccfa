package web_test

import (
	"context"
	"crypto"
	"encoding/base64"
	"encoding/json/v2"
	"errors"
	"fmt"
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

	"chancery/api"
	"chancery/audit"
	"chancery/formats/timestamp"
	"chancery/hsmstore"
	"chancery/internal/refusal"
	"chancery/signing"
	"chancery/sshca/sshapi"
	"chancery/test/fake/fakeclients"
	"chancery/test/fake/fakeprograms"
	"chancery/test/kit/expect"
	"chancery/test/kit/manual"
	"chancery/test/kit/openapi"
	. "chancery/test/kit/webtest"
)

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

func TestDocsGeneratedOpenAPI(t *testing.T) {
	var operations []api.Operation
	for _, r := range NewFixture(t).Routes() {
		operations = append(operations, r.Operation)
	}
	manual.Update(t, "web/openapi.yaml", openapi.Generate(t, operations))
}

// Requirement (RFC 8555 §6.1, MUST): ACME is served only over HTTPS.
func TestEveryRouteIsServedWhereTheTableSays(t *testing.T) {
	f := NewFixture(t, func(p *Parts) { p.Clients = fakeclients.New(t) })
	fill := strings.NewReplacer("/sign/keys/{name}", "/sign/keys/document", "/sign/requests/{id}", "/sign/requests/"+SignatureID,
		"/certificate-requests/{id}", "/certificate-requests/"+RequestID, "/members/{name}", "/members/alpha", "{serial}", f.Leaf,
		"/ssh/{name}", "/ssh/default", "/tasks/{id}", "/tasks/done", "/connections/{id}", "/connections/"+ConnectionID,
		"/docs/{path}", "/docs/index.html", "/downloads/{file}", "/downloads/SHA256SUMS",
		"{issuer}", "issuing", "{slug}", "bad-csr", "/tile/{path}", "/tile/0/000", "{path}", "directory", "{index}", "7", "{entry}", "7",
		"{file}", "all.pem", "{key}", strings.Repeat("ab", 32), "{id}", ApprovalID, "{name}", "issuing", "{target}", "ops", "{use}", "0")

	for _, r := range f.Routes() {
		for _, plain := range []bool{false, true} {
			here := r.HTTPS && !plain || r.HTTP && plain
			m := strings.Replace(r.Method, "*", "GET", 1)
			w := f.Do(Call{Method: m, Path: fill.Replace(r.Path), Plain: plain, Body: map[string]string{"POST": "{}"}[m]})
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
		"application/timestamp-reply", "application/xml",
	} {
		openapi3filter.RegisterBodyDecoder(ct,
			func(r io.Reader, _ http.Header, _ *openapi3.SchemaRef, _ openapi3filter.EncodingFn) (any, error) {
				b, err := io.ReadAll(r)
				return string(b), err
			})
	}

	openapi3filter.RegisterBodyDecoder("application/vnd.cyclonedx+json", openapi3filter.JSONBodyDecoder)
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
		k.t.Errorf("%s %s is not in the description: %v", r.Method, r.URL.Path, err)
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
	f := NewFixture(t, func(p *Parts) { p.Clients = fakeclients.New(t) })
	post, certs := "POST", "/api/v1/certificates"
	ok := f.IssueBody()
	revoke := `{"reason": "keyCompromise"}`
	const approvals = "/api/v1/approvals"
	const sshAPI = "/api/v1/ssh/"
	hostCertificate := fakeprograms.SSHCertificates()[1]
	sshKey := `{"public_key": "` + sshapi.Line(hostCertificate.Key) + `"`
	sshRenewal := `{"certificate": "` + sshapi.Line(hostCertificate) + `", "time": 1, "signature": "AAAAAXgAAAABeA=="}`
	const invitations = "/api/v1/enrol/invitations"

	const keyBody = `{"name": "k1", "purpose": "code", "algorithm": "P-256", "members": ["alpha"]}`
	const voteBody = `{"officer": "ada", "decision": "approve", "signature": "MAA="}`
	foreignBody := `{"source_sha256": "` + strings.Repeat("ab", 32) + `", "certificates": [{"serial": "02"}, {"serial": "01", ` +
		`"not_after": "2027-01-02T03:04:05Z", "revoked_at": "2026-01-02T03:04:05Z", "reason": 4}]}`
	shadowBody := string(Must(json.Marshal(map[string][][]byte{"certificates": {PKI().Old, PKI().Leaf}})))
	cases := []struct {
		name   string
		call   Call
		fail   error
		status int
		slug   string
	}{
		{"revoke so many that officers decide", Call{
			Method: post, Path: "/api/v1/revocations", Body: `{"query": "-san:nowhere", "reason": "cessationOfOperation"}`,
		}, nil, 202, ""},
		{"issue", Call{Method: post, Path: certs, Body: ok}, nil, 201, ""},
		{"issue without token", Call{Method: post, Path: certs, Body: ok, NoToken: true}, nil, 401, "unauthorized"},
		{"issue from elsewhere", Call{Method: post, Path: certs, Body: ok, Header: map[string]string{"Origin": "https://evil.example"}},
			nil, 403, "cross-origin"},
		{"issue text", Call{Method: post, Path: certs, Body: ok, Header: map[string]string{"Content-Type": "text/plain"}}, nil, 415,
			"unsupported-media-type"},
		{"issue too much", Call{Method: post, Path: certs, Body: `{"csr": "` + strings.Repeat("x", 70000)}, nil, 413, "too-large"},
		{"issue nonsense", Call{Method: post, Path: certs, Body: `{"csr": "x", "profile": "tls-server"}`}, nil, 400, "bad-csr"},
		{"issue other profile", Call{Method: post, Path: certs, Body: strings.Replace(ok, "tls-server", "root", 1)}, nil,
			400, "bad-profile"},
		{"issue without HSM", Call{Method: post, Path: certs, Body: ok}, hsmstore.ErrUnavailable, 503, "unavailable"},
		{"issue on a node that stalled", Call{Method: post, Path: certs, Body: ok}, audit.ErrIntentClosed, 503, "unavailable"},
		{"issue without ledger", Call{Method: post, Path: certs, Body: ok}, audit.ErrBusy, 503, "busy"},
		{"issue with a defect", Call{Method: post, Path: certs, Body: ok}, errors.New("pq: password secret"), 500, "internal"},
		{"list", Call{Path: certs}, nil, 200, ""},
		{"list page", Call{Path: certs + "?limit=2&name=example"}, nil, 200, ""},
		{"sort too many", Call{Path: certs + "?sort=name"}, nil, 400, "bad-parameter"},
		{"sort by nothing", Call{Path: certs + "?sort=size"}, nil, 400, "bad-parameter"},
		{"list too many", Call{Path: certs + "?limit=501"}, nil, 400, "bad-parameter"},
		{"list while the database is away", Call{Path: certs}, errors.New("disk I/O error"), 500, "internal"},
		{"search", Call{Path: certs + "?q=state:good+www"}, nil, 200, ""},
		{"search what is no state", Call{Path: certs + "?q=state:bad"}, nil, 400, "bad-parameter"},
		{"export CSV", Call{Path: certs + ".csv?q=www"}, nil, 200, ""},
		{"export CSV by page", Call{Path: certs + ".csv?limit=2"}, nil, 400, "bad-parameter"},
		{"export JSONL", Call{Path: certs + ".jsonl"}, nil, 200, ""},
		{"expiry", Call{Path: certs + "/expiry?by=day&days=30"}, nil, 200, ""},
		{"expiry by year", Call{Path: certs + "/expiry?by=year"}, nil, 400, "bad-parameter"},
		{"PEM", Call{Path: certs + "/4f2a/certificate.pem"}, nil, 200, ""},
		{"DER", Call{Path: certs + "/4f2a/certificate.der"}, nil, 200, ""},
		{"PKCS#7", Call{Path: certs + "/4f2a/certificate.p7c"}, nil, 200, ""},
		{"PKCS#7 of none", Call{Path: certs + "/4f2aff/certificate.p7c"}, nil, 404, "not-found"},
		{"show", Call{Path: certs + "/4f2a"}, nil, 200, ""},
		{"show none", Call{Path: certs + "/4f2aff"}, nil, 404, "not-found"},
		{"revoke", Call{Method: post, Path: certs + "/4f2a/revoke", Body: revoke}, nil, 200, ""},
		{"revoke again", Call{Method: post, Path: certs + "/4f2a/revoke", Body: `{"reason": "superseded"}`}, nil, 200, ""},
		{"revoke a CA", Call{Method: post, Path: certs + "/51/revoke", Body: revoke}, nil, 403, "needs-officers"},
		{"revoke none", Call{Method: post, Path: certs + "/00/revoke", Body: revoke}, nil, 404, "not-found"},
		{"revoke a predecessor's", Call{
			Method: post, Path: certs + "/00/revoke",
			Body: `{"reason": "superseded", "certificate": "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n"}`,
		}, nil, 404, "not-found"},
		{"revoke a predecessor's by itself", Call{
			Method: post, Path: certs + "/77/revoke",
			Body: string(Must(json.Marshal(map[string]string{"reason": "superseded", "certificate": PEMOf("CERTIFICATE", PKI().Old)}))),
		}, nil, 202, ""},
		{"revoke by bad PEM", Call{Method: post, Path: certs + "/00/revoke", Body: `{"reason": "superseded", "certificate": "x"}`}, nil,
			400, "bad-parameter"},
		{"revoke for fun", Call{Method: post, Path: certs + "/4f2b/revoke", Body: `{"reason": "fun"}`}, nil, 400, "bad-revocation-reason"},
		{"revoke without ledger", Call{Method: post, Path: certs + "/4f2b/revoke", Body: revoke}, audit.ErrUnavailable, 503, "unavailable"},
		{"show revoked", Call{Path: certs + "/4f2a"}, nil, 200, ""},
		{"hold", Call{Method: post, Path: certs + "/4f2b/revoke", Body: `{"reason": "certificateHold"}`}, nil, 200, ""},
		{"release", Call{Method: post, Path: certs + "/4f2b/release", Body: `{}`}, nil, 200, ""},
		{"release again", Call{Method: post, Path: certs + "/4f2b/release", Body: `{}`}, nil, 409, "not-on-hold"},
		{"release none", Call{Method: post, Path: certs + "/00/release", Body: `{}`}, nil, 404, "not-found"},
		{"ACME orders", Call{Path: "/api/v1/acme/orders?status=invalid"}, nil, 200, ""},
		{"ACME orders of no status", Call{Path: "/api/v1/acme/orders?status=bad"}, nil, 400, "bad-parameter"},
		{"ACME orders from nowhere", Call{Path: "/api/v1/acme/orders?before=x"}, nil, 400, "bad-parameter"},
		{"ACME order", Call{Path: "/api/v1/acme/orders/" + ACMEID}, nil, 200, ""},
		{"no ACME order", Call{Path: "/api/v1/acme/orders/x"}, nil, 404, "not-found"},
		{"test a challenge", Call{Method: post, Path: "/api/v1/acme/challenges/" + ACMEID + "/test", Body: "{}"}, nil, 200, ""},
		{"ACME accounts", Call{Path: "/api/v1/acme/accounts"}, nil, 200, ""},
		{"ACME account", Call{Path: "/api/v1/acme/accounts/" + ACMEID}, nil, 200, ""},
		{"deactivate", Call{Method: post, Path: "/api/v1/acme/accounts/" + ACMEID + "/deactivate", Body: "{}"}, nil, 200, ""},
		{"deactivate again", Call{Method: post, Path: "/api/v1/acme/accounts/over/deactivate", Body: "{}"}, nil, 409, "conflict"},
		{"bindings", Call{Path: "/api/v1/acme/eab"}, nil, 200, ""},
		{"make a binding", Call{Method: post, Path: "/api/v1/acme/eab", Body: `{"label": "web", "lifetime": 3600}`}, nil, 201, ""},
		{"make a binding forever", Call{Method: post, Path: "/api/v1/acme/eab", Body: `{"label": "web", "lifetime": 0}`}, nil,
			400, "bad-parameter"},
		{"make a binding of no group", Call{Method: post, Path: "/api/v1/acme/eab", Body: `{"group": "x", "lifetime": 3600}`}, nil,
			400, "bad-parameter"},
		{"revoke a binding", Call{Method: post, Path: "/api/v1/acme/eab/" + ACMEID + "/revoke", Body: "{}"}, nil, 200, ""},
		{"ACME problem", Call{Path: "/api/v1/acme/problems/" + ACMEID}, nil, 200, ""},
		{"ACME problem that is not kept", Call{Path: "/api/v1/acme/problems/x"}, nil, 404, "not-found"},
		{"renew early", Call{
			Method: post, Path: "/api/v1/renewals",
			Body: `{"serials": ["4f2a"], "start": "2026-01-02T03:04:05Z", "end": "2099-01-02T03:04:05Z"}`,
		}, nil, 200, ""},
		{"renew before yesterday", Call{
			Method: post, Path: "/api/v1/renewals",
			Body: `{"issuer": "issuing", "start": "2026-01-02T03:04:05Z", "end": "2026-01-03T03:04:05Z"}`,
		}, nil, 400, "bad-parameter"},
		{"renew in waves", Call{
			Method: post, Path: "/api/v1/renewals",
			Body: `{"issuer": "issuing", "start": "2026-01-02T03:04:05Z", "end": "2099-01-02T03:04:05Z", "waves": 4}`,
		}, nil, 200, ""},
		{"renew a few in waves", Call{
			Method: post, Path: "/api/v1/renewals",
			Body: `{"serials": ["4f2a"], "start": "2026-01-02T03:04:05Z", "end": "2099-01-02T03:04:05Z", "waves": 4}`,
		}, nil, 400, "bad-parameter"},
		{"replacement", Call{Path: "/api/v1/issuers/issuing/replacement"}, nil, 200, ""},
		{"replacement of none", Call{Path: "/api/v1/issuers/none/replacement"}, nil, 404, "not-found"},
		{"drill", Call{Method: post, Path: "/api/v1/issuers/issuing/reports", Body: `{"reason": "exercise"}`}, nil, 201, ""},
		{"drill without ledger", Call{Method: post, Path: "/api/v1/issuers/issuing/reports", Body: `{}`}, audit.ErrUnavailable,
			503, "unavailable"},
		{"report", Call{Path: "/api/v1/reports/7"}, nil, 200, ""},
		{"list to revoke", Call{Path: "/api/v1/reports/8"}, nil, 200, ""},
		{"report of nothing", Call{Path: "/api/v1/reports/9"}, nil, 404, "not-found"},
		{"revoke many", Call{Method: post, Path: "/api/v1/revocations", Body: `{"serials": ["4f2b", "51", "00"], "reason": "superseded"}`},
			nil, 200, ""},
		{"date a compromise", Call{
			Method: post, Path: "/api/v1/revocations",
			Body: `{"serials": ["4f2b"], "reason": "keyCompromise", "since": "2026-01-31T08:00:00+01:00"}`,
		}, nil, 200, ""},
		{"date what is no compromise", Call{
			Method: post, Path: "/api/v1/revocations",
			Body: `{"serials": ["4f2b"], "reason": "superseded", "since": "2026-01-31T08:00:00Z"}`,
		}, nil, 400, "bad-parameter"},
		{"date a search", Call{
			Method: post, Path: "/api/v1/revocations", Body: `{"query": "a", "reason": "keyCompromise", "since": "2026-01-31T08:00:00Z"}`,
		}, nil, 400, "bad-parameter"},
		{"preview a compromise", Call{
			Method: post, Path: "/api/v1/revocations/preview", Body: `{"keys": ["` + strings.Repeat("ab", 32) + `"]}`,
		}, nil, 200, ""},
		{"preview a revocation", Call{
			Method: post, Path: "/api/v1/revocations/coverage", Body: `{"serials": ["4f2a"], "reason": "keyCompromise"}`,
		}, nil, 200, ""},
		{"escaped with a reason", Call{
			Method: post, Path: "/api/v1/revocations", Body: `{"escaped": true, "reason": "superseded"}`,
		}, nil, 400, "bad-parameter"},
		{"preview nothing", Call{Method: post, Path: "/api/v1/revocations/preview", Body: `{}`}, nil, 400, "bad-parameter"},
		{"revoke a key", Call{
			Method: post, Path: "/api/v1/revocations", Body: `{"key": "` + strings.Repeat("ab", 32) + `", "reason": "keyCompromise"}`,
		}, nil, 200, ""},
		{"revoke what is found", Call{
			Method: post, Path: "/api/v1/revocations", Body: `{"query": "san:lab.example state:good", "reason": "cessationOfOperation"}`,
		}, nil, 200, ""},
		{"revoke what cannot be searched", Call{
			Method: post, Path: "/api/v1/revocations", Body: `{"query": "state:blue", "reason": "cessationOfOperation"}`,
		}, nil, 400, "bad-parameter"},
		{"revoke no key", Call{Method: post, Path: "/api/v1/revocations", Body: `{"key": "x", "reason": "keyCompromise"}`}, nil, 400,
			"bad-public-key"},
		{"revoke key and serials", Call{
			Method: post, Path: "/api/v1/revocations", Body: `{"key": "x", "serials": ["51"], "reason": "superseded"}`,
		}, nil, 400, "bad-parameter"},
		{"revoke nothing", Call{Method: post, Path: "/api/v1/revocations", Body: `{"serials": [], "reason": "superseded"}`}, nil,
			400, "bad-parameter"},
		{"revoke many without ledger", Call{
			Method: post, Path: "/api/v1/revocations", Body: `{"serials": ["4f2b"], "reason": "superseded"}`,
		}, audit.ErrUnavailable, 503, "unavailable"},
		{"blocked keys", Call{Path: "/api/v1/blocked-keys"}, nil, 200, ""},
		{"blocked keys by name", Call{Path: "/api/v1/blocked-keys?name=x"}, nil, 400, "bad-parameter"},
		{"block a key", Call{
			Method: post, Path: "/api/v1/blocked-keys",
			Body: `{"key": "` + strings.Repeat("cd", 32) + `", "reason": "found on a web site"}`,
		}, nil, 200, ""},
		{"block a key for no reason", Call{
			Method: post, Path: "/api/v1/blocked-keys", Body: `{"key": "` + strings.Repeat("cd", 32) + `", "reason": ""}`,
		}, nil, 400, "bad-parameter"},
		{"unblock a key", Call{
			Method: post, Path: "/api/v1/blocked-keys/" + strings.Repeat("cd", 32) + "/unblock", Body: `{"reason": "a mistake"}`,
		}, nil, 200, ""},
		{"unblock it again", Call{
			Method: post, Path: "/api/v1/blocked-keys/" + strings.Repeat("cd", 32) + "/unblock", Body: `{"reason": "a mistake"}`,
		}, nil, 404, "not-found"},
		{"unblock no key", Call{Method: post, Path: "/api/v1/blocked-keys/x/unblock", Body: `{"reason": "a mistake"}`}, nil,
			404, "not-found"},
		{"proof", Call{Path: certs + "/4f2a/proof", NoToken: true}, nil, 200, ""},
		{"proof with keys", Call{Path: certs + "/4f2a/proof.json", NoToken: true}, nil, 200, ""},
		{"proof too early", Call{Path: certs + "/4f2b/proof", NoToken: true}, nil, 503, "proof-pending"},
		{"proof of none", Call{Path: certs + "/00/proof", NoToken: true}, nil, 404, "not-found"},
		{"exchange a token", Call{Method: post, Path: "/api/v1/token", NoToken: true, Body: ExchangeBody("good")}, nil, 200, ""},
		{"exchange a bad token", Call{Method: post, Path: "/api/v1/token", NoToken: true, Body: ExchangeBody("bad")}, nil,
			400, "token-refused"},
		{"exchange while the issuer is away", Call{Method: post, Path: "/api/v1/token", NoToken: true, Body: ExchangeBody("away")}, nil,
			503, "unavailable"},
		{"sign a file", Call{Method: post, Path: "/api/v1/sign/file?timestamp=true&field.reason=x", Body: "text", Header: Octets}, nil, 201,
			""},
		{"sign a file twice at once", Call{Method: post, Path: "/api/v1/sign/file?key=a&key=b", Body: "text", Header: Octets}, nil,
			400, "bad-parameter"},
		{"sign a long file", Call{Method: post, Path: "/api/v1/sign/file", Body: strings.Repeat("x", 1001), Header: Octets}, nil,
			413, "too-large"},
		{"sign a file that officers approve", Call{Method: post, Path: "/api/v1/sign/file?format=jar", Body: "text", Header: Octets}, nil,
			403, "needs-officers"},
		{"sign a file on a full disk", Call{Method: post, Path: "/api/v1/sign/file", Body: "text", Header: Octets}, signing.ErrDiskFull,
			507, "disk-full"},
		{"verify an unsigned file", Call{Method: post, Path: "/api/v1/verify?name=x.txt", Body: "text", Header: Octets}, nil, 200, ""},
		{"verify as nonsense", Call{Method: post, Path: "/api/v1/verify?format=x", Body: "text", Header: Octets}, nil,
			400, "bad-parameter"},
		{"verify a long file", Call{Method: post, Path: "/api/v1/verify", Body: strings.Repeat("x", 1001), Header: Octets}, nil,
			413, "too-large"},
		{"sign", Call{Method: post, Path: "/api/v1/sign/cms", Body: `{"sha256": "` + strings.Repeat("ab", 32) + `"}`}, nil, 201, ""},
		{"sign with key", Call{
			Method: post, Path: "/api/v1/sign/cms", Body: `{"sha256": "` + strings.Repeat("AB", 32) + `", "key": "document"}`,
		}, nil, 201, ""},
		{"sign SHA-1", Call{Method: post, Path: "/api/v1/sign/cms", Body: `{"sha256": "` + strings.Repeat("ab", 20) + `"}`}, nil,
			400, "bad-digest"},
		{"sign with an issuer's key", Call{
			Method: post, Path: "/api/v1/sign/cms", Body: `{"sha256": "` + strings.Repeat("ab", 32) + `", "key": "issuing"}`,
		}, nil, 404, "not-found"},
		{"sign a whole document", Call{Method: post, Path: "/api/v1/sign/cms", Body: `{"document": "x"}`}, nil, 400, "bad-json"},
		{"sign without token", Call{Method: post, Path: "/api/v1/sign/cms", Body: `{}`, NoToken: true}, nil, 401, "unauthorized"},
		{"sign without HSM", Call{Method: post, Path: "/api/v1/sign/cms", Body: `{"sha256": "` + strings.Repeat("ab", 32) + `"}`},
			hsmstore.ErrUnavailable, 503, "unavailable"},
		{"sign a file", Call{
			Method: post, Path: "/api/v1/sign/attributes",
			Body: `{"key": "document", "statement": ` + statement("cms") + `, "timestamp": true}`,
		}, nil, 201, ""},
		{"sign a file that officers decide about", Call{
			Method: post, Path: "/api/v1/sign/attributes", Body: `{"statement": ` + statement("jar") + `, "reason": "release 2"}`,
		}, nil, 202, ""},
		{"try to sign a file", Call{
			Method: post, Path: "/api/v1/sign/attributes", Body: `{"statement": ` + statement("jar") + `, "dry_run": true}`,
		}, nil, 200, ""},
		{"sign with an unknown key", Call{
			Method: post, Path: "/api/v1/sign/attributes", Body: `{"key": "other", "statement": ` + statement("cms") + `}`,
		}, nil, 404, "not-found"},
		{"sign against the policy", Call{Method: post, Path: "/api/v1/sign/attributes", Body: `{"statement": ` + statement("cms") + `}`},
			&refusal.Error{Code: refusal.AgainstPolicy, Field: "/statement/format", Detail: "no"}, 403, "signing-refused"},
		{"sign too often", Call{Method: post, Path: "/api/v1/sign/attributes", Body: `{"statement": ` + statement("cms") + `}`},
			&refusal.Error{Code: refusal.QuotaSpent, Detail: "no"}, 429, "quota-spent"},
		{"sign nonsense", Call{Method: post, Path: "/api/v1/sign/attributes", Body: `{"statement": ` + statement("cms") + `}`},
			&refusal.Error{Code: refusal.BadStatement, Field: "/statement", Detail: "no"}, 400, "bad-statement"},
		{"sign a digest", Call{Method: post, Path: "/api/v1/sign/digest", Body: `{"key": "document", "hash": "sha256", "digest": "AAAA"}`},
			nil, 201, ""},
		{"sign in a batch", Call{
			Method: post, Path: "/api/v1/sign/batched", Body: `{"key": "document", "hash": "sha256", "digests": ["AAAA"]}`,
		},
			nil, 200, ""},
		{"sign for jsign", Call{Method: post, Path: "/signserver/rest/v1/workers/document/process", Body: jsign("true")}, nil, 200, ""},
		{"sign a file for jsign", Call{Method: post, Path: "/signserver/rest/v1/workers/document/process", Body: jsign("false")}, nil,
			400, "bad-digest"},
		{"no worker", Call{Method: post, Path: "/signserver/rest/v1/workers/issuing/process", Body: jsign("true")}, nil, 404, "not-found"},
		{"validation data", Call{
			Method: post, Path: "/api/v1/sign/validation",
			Body: `{"key": "document", "certificates": ["` + base64.StdEncoding.EncodeToString(PKI().Leaf) + `"]}`,
		}, nil, 200, ""},
		{"validation data of nothing", Call{
			Method: post, Path: "/api/v1/sign/validation", Body: `{"key": "document", "certificates": ["AAAA"]}`,
		}, nil, 400, "bad-statement"},
		{"stamp a document", Call{
			Method: post, Path: "/api/v1/sign/timestamp",
			Body: `{"key": "document", "hash": "sha256", "digest": "` + base64.StdEncoding.EncodeToString(make([]byte, 32)) + `"}`,
		}, nil, 201, ""},
		{"ask for a release", Call{Method: post, Path: "/api/v1/sign/releases",
			Body: `{"key": "document", "recipe": {}, "files": [{"name": "a.jar", "statement": ` + statement("jar") + `}]}`}, nil, 202, ""},
		{"files of a release", Call{Path: "/api/v1/sign/releases/" + ApprovalID}, nil, 200, ""},
		{"files that differ", Call{Path: "/api/v1/sign/releases/" + ApprovalID + "/mismatches"}, nil, 200, ""},
		{"report a file that differs", Call{Method: post, Path: "/api/v1/sign/releases/" + ApprovalID + "/mismatches",
			Body: `{"differing": [0]}`}, nil, 200, ""},
		{"sign under no release", Call{
			Method: post, Path: "/api/v1/sign/attributes", Body: `{"release": "x", "statement": ` + statement("jar") + `}`,
		}, nil, 404, ""},
		{"check a file", Call{
			Method: post, Path: "/api/v1/sign/checks", Header: map[string]string{"Content-Type": "multipart/form-data; boundary=b"},
			Body: "--b\r\nContent-Disposition: form-data; name=request\r\n\r\n" +
				`{"recipe": {}, "file": {"name": "a.jar", "statement": ` + statement("jar") + "}}\r\n" +
				"--b\r\nContent-Disposition: form-data; name=file; filename=a\r\n\r\ntext\r\n--b--\r\n",
		}, nil, 204, ""},
		{"check without a form", Call{Method: post, Path: "/api/v1/sign/checks", Body: "{}"}, nil, 415, ""},
		{"signing keys", Call{Path: "/api/v1/sign/keys"}, nil, 200, ""},
		{"signing key", Call{Path: "/api/v1/sign/keys/document"}, nil, 200, ""},
		{"no signing key", Call{Path: "/api/v1/sign/keys/issuing"}, nil, 404, "not-found"},
		{"signatures", Call{Path: "/api/v1/sign/requests?limit=1"}, nil, 200, ""},
		{"signatures from nowhere", Call{Path: "/api/v1/sign/requests?before=x"}, nil, 400, "bad-parameter"},
		{"status", Call{Path: "/api/v1/status"}, nil, 200, ""},
		{"settings", Call{Path: "/api/v1/settings"}, nil, 200, ""},
		{"evidence", Call{Path: certs + "/4f2a/evidence"}, nil, 200, ""},
		{"evidence of none", Call{Path: certs + "/00/evidence"}, nil, 404, "not-found"},
		{"signing request", Call{Path: "/api/v1/sign/requests/" + SignatureID}, nil, 200, ""},
		{"no signing request", Call{Path: "/api/v1/sign/requests/" + strings.Repeat("00", 32)}, nil, 404, "not-found"},
		{"time-stamp", Call{
			Method: post, Path: "/tsa", Plain: true, Body: string(stampQuery()),
			Header: map[string]string{"Content-Type": "application/timestamp-query"},
		}, nil, 200, ""},
		{"time-stamp of nonsense", Call{
			Method: post, Path: "/tsa", Plain: true, Body: "a request",
			Header: map[string]string{"Content-Type": "application/timestamp-query"},
		}, nil, 200, ""},
		{"time-stamp of JSON", Call{Method: post, Path: "/tsa", Plain: true, Body: "{}"}, nil, 415, "unsupported-media-type"},
		{"test a target", Call{Method: post, Path: "/api/v1/notices/ops/test", Body: `{}`}, nil, 200, ""},
		{"test a target that is away", Call{Method: post, Path: "/api/v1/notices/away/test", Body: `{}`}, nil, 200, ""},
		{"test no target", Call{Method: post, Path: "/api/v1/notices/none/test", Body: `{}`}, nil, 404, "not-found"},
		{"ask for evidence", Call{Method: post, Path: tasks, Body: `{"kind": "evidence", "period": "2026-Q4"}`}, nil, 202, ""},
		{"ask for evidence of no period", Call{Method: post, Path: tasks, Body: `{"kind": "evidence"}`}, nil, 400, "bad-parameter"},
		{"a running task", Call{Path: tasks + "/running"}, nil, 200, ""},
		{"a task that is done", Call{Path: tasks + "/done"}, nil, 200, ""},
		{"no task", Call{Path: tasks + "/other"}, nil, 404, "not-found"},
		{"a task's file", Call{Path: tasks + "/done/file"}, nil, 200, ""},
		{"the rest of it", Call{Path: tasks + "/done/file", Header: map[string]string{"Range": "bytes=3-"}}, nil, 206, ""},
		{"the file of a running task", Call{Path: tasks + "/running/file"}, nil, 409, "conflict"},
		{"discard a task", Call{Method: post, Path: tasks + "/done/discard", Body: `{}`}, nil, 200, ""},
		{"why", Call{Method: post, Path: "/api/v1/ledger/why", Body: `{"serial": "4f2a"}`}, nil, 200, ""},
		{"why of nothing", Call{Method: post, Path: "/api/v1/ledger/why", Body: `{}`}, nil, 400, "bad-parameter"},
		{"why of two things", Call{Method: post, Path: "/api/v1/ledger/why", Body: `{"serial": "4f2a", "certificate": "MAA="}`},
			nil, 400, "bad-parameter"},
		{"why with a short hash", Call{Method: post, Path: "/api/v1/ledger/why", Body: `{"signature": {"key": "k", "hashes": ["AA=="]}}`},
			nil, 400, "bad-parameter"},
		{"why with a key alone", Call{Method: post, Path: "/api/v1/ledger/why", Body: `{"signature": {"key": "k"}}`},
			nil, 400, "bad-parameter"},
		{"events", Call{Method: post, Path: "/api/v1/ledger/events", Body: `{"follow": true, "cursor": {"next": 0}}`}, nil, 200, ""},
		{"keys for why", Call{Path: "/api/v1/ledger/why/keys"}, nil, 200, ""},
		{"erase an entry", Call{Method: post, Path: "/api/v1/ledger/erase", Body: `{"entry": 0, "reason": "asked for"}`}, nil, 200, ""},
		{"erase a value", Call{Method: post, Path: "/api/v1/ledger/erase", Body: `{"value": "192.0.2.7", "reason": "asked for"}`}, nil, 200,
			""},
		{"erase what is not there", Call{Method: post, Path: "/api/v1/ledger/erase", Body: `{"entry": 9, "reason": "nothing there"}`}, nil,
			404, "not-found"},
		{"erase nothing", Call{Method: post, Path: "/api/v1/ledger/erase", Body: `{"reason": "asked for"}`}, nil, 400, "bad-parameter"},
		{"erase both", Call{Method: post, Path: "/api/v1/ledger/erase", Body: `{"entry": 1, "value": "x", "reason": "asked for"}`}, nil,
			400, "bad-parameter"},
		{"erase an odd entry", Call{Method: post, Path: "/api/v1/ledger/erase", Body: `{"entry": "1", "reason": "asked for"}`},
			nil, 400, "bad-json"},
		{"erase for no reason", Call{Method: post, Path: "/api/v1/ledger/erase", Body: `{"entry": 1}`}, nil, 400, "bad-parameter"},
		{"erase and say it again", Call{
			Method: post, Path: "/api/v1/ledger/erase", Body: `{"value": "Jane Roe", "reason": "Jane Roe wrote"}`,
		}, nil, 400, "bad-parameter"},
		{"erase and say it again in small letters", Call{
			Method: post, Path: "/api/v1/ledger/erase", Body: `{"value": "Jane Roe", "reason": "jane roe wrote"}`,
		}, nil, 400, "bad-parameter"},
		{"erase too long a value", Call{
			Method: post, Path: "/api/v1/ledger/erase", Body: `{"value": "` + strings.Repeat("x", 2000) + `", "reason": "asked for"}`,
		}, nil, 400, "bad-parameter"},
		{"erase without ledger", Call{Method: post, Path: "/api/v1/ledger/erase", Body: `{"entry": 1, "reason": "asked for"}`},
			audit.ErrUnavailable, 503, "unavailable"},
		{"erase without token", Call{Method: post, Path: "/api/v1/ledger/erase", Body: `{}`, NoToken: true}, nil, 401, "unauthorized"},
		{"key", Call{Method: post, Path: "/api/v1/keys", Body: keyBody}, nil, 202, ""},
		{"key for an issuer", Call{Method: post, Path: "/api/v1/keys", Body: strings.Replace(keyBody, "code", "issuer", 1)}, nil,
			400, "bad-proposal"},
		{"key with a flag", Call{Method: post, Path: "/api/v1/keys", Body: `{"name": "k", "approved": true}`}, nil, 400, "bad-json"},
		{"key on one text", Call{Method: post, Path: "/api/v1/keys", Body: `{"name": "k", "members": "alpha"}`}, nil, 400, "bad-json"},
		{"key without ledger", Call{Method: post, Path: "/api/v1/keys", Body: keyBody}, audit.ErrUnavailable, 503, "unavailable"},
		{"key without token", Call{Method: post, Path: "/api/v1/keys", Body: keyBody, NoToken: true}, nil, 401, "unauthorized"},
		{"members", Call{Path: "/api/v1/hsm/members"}, nil, 200, ""},
		{"one member", Call{Path: "/api/v1/hsm/members/alpha"}, nil, 200, ""},
		{"no member", Call{Path: "/api/v1/hsm/members/other"}, nil, 404, "not-found"},
		{"members without token", Call{Path: "/api/v1/hsm/members", NoToken: true}, nil, 401, "unauthorized"},
		{"drain", Call{Method: post, Path: "/api/v1/hsm/members/alpha/drain", Body: `{"reason": "maintenance", "force": true}`}, nil, 200,
			""},
		{"drain the last", Call{Method: post, Path: "/api/v1/hsm/members/alpha/drain", Body: `{}`}, hsmstore.ErrStanding,
			409, "hsm-conflict"},
		{"drain by wish", Call{Method: post, Path: "/api/v1/hsm/members/alpha/drain", Body: `{"why": ""}`}, nil, 400, "bad-json"},
		{"fence", Call{Method: post, Path: "/api/v1/hsm/members/alpha/fence", Body: `{"reason": "odd"}`}, nil, 200, ""},
		{"fence nobody", Call{Method: post, Path: "/api/v1/hsm/members/beta/fence", Body: `{}`}, hsmstore.ErrNoHSM, 404, "not-found"},
		{"admit", Call{Method: post, Path: "/api/v1/hsm/members/alpha/admit", Body: `{}`}, nil, 200, ""},
		{"admit with a wrong PIN", Call{Method: post, Path: "/api/v1/hsm/members/alpha/admit", Body: `{}`}, hsmstore.ErrPIN,
			409, "hsm-fault"},
		{"activate", Call{Method: post, Path: "/api/v1/hsm/members/vault/activate", Body: `{"reason": "new root", "minutes": 30}`}, nil,
			202, ""},
		{"activate forever", Call{Method: post, Path: "/api/v1/hsm/members/vault/activate", Body: `{"minutes": 100000}`}, nil, 400,
			"malformed-request"},
		{"activate what is online", Call{Method: post, Path: "/api/v1/hsm/members/alpha/activate", Body: `{}`}, hsmstore.ErrStanding,
			409, "hsm-conflict"},
		{"deactivate", Call{Method: post, Path: "/api/v1/hsm/members/vault/deactivate", Body: `{"reason": "done"}`}, nil, 200, ""},
		{"issue from an offline issuer", Call{Method: post, Path: "/api/v1/hsm/members/vault/deactivate", Body: `{}`},
			&hsmstore.InactiveError{HSM: "vault"}, 409, "hsm-conflict"},
		{"doctor", Call{Method: post, Path: "/api/v1/hsm/members/alpha/doctor", Body: "{}"}, nil, 200, ""},
		{"doctor for nobody", Call{Method: post, Path: "/api/v1/hsm/members/beta/doctor", Body: "{}"}, hsmstore.ErrNoHSM,
			404, "not-found"},
		{"candidates", Call{Path: "/api/v1/hsm/candidates"}, nil, 200, ""},
		{"entries", Call{Path: "/api/v1/ledger/entries?op=certificate&outcome=done&since=2026-01-01T00:00:00Z&limit=5"}, nil, 200, ""},
		{"entries of no operation", Call{Path: "/api/v1/ledger/entries?op=luck"}, nil, 400, "bad-parameter"},
		{"entries of no key", Call{Path: "/api/v1/ledger/entries?key=ab"}, nil, 400, "bad-parameter"},
		{"entries of no day", Call{Path: "/api/v1/ledger/entries?until=today"}, nil, 400, "bad-parameter"},
		{"records", Call{Path: "/ledger/records?from=1024&to=2048"}, nil, 200, ""},
		{"records of too many entries", Call{Path: "/ledger/records?from=0&to=1025"}, nil, 400, "bad-parameter"},
		{"records of no entries", Call{Path: "/ledger/records?from=7&to=7"}, nil, 400, "bad-parameter"},
		{"records from nowhere", Call{Path: "/ledger/records?to=7"}, nil, 400, "bad-parameter"},
		{"records without a token", Call{Path: "/ledger/records?from=0&to=1", NoToken: true}, nil, 401, "unauthorized"},
		{"authorities", Call{Path: "/ledger/authorities"}, nil, 200, ""},
		{"proof bundle", Call{Path: "/ledger/bundle/7"}, nil, 200, ""},
		{"proof of a use", Call{Path: "/ledger/bundle/7/0"}, nil, 200, ""},
		{"proof of no use", Call{Path: "/ledger/bundle/7/256"}, nil, 404, "not-found"},
		{"proof bundle too early", Call{Path: "/ledger/bundle/31"}, nil, 503, "proof-pending"},
		{"candidate", Call{Path: "/api/v1/hsm/candidates/gamma"}, nil, 200, ""},
		{"candidate without a token", Call{Path: "/api/v1/hsm/candidates/gamma"}, hsmstore.ErrToken, 409, "hsm-fault"},
		{"backups", Call{Path: "/api/v1/hsm/backups"}, nil, 200, ""},
		{"backup candidate", Call{Path: "/api/v1/hsm/backup-candidates/far"}, nil, 200, ""},
		{"backup candidate not configured", Call{Path: "/api/v1/hsm/backup-candidates/far"}, hsmstore.ErrNoRecipient, 404, "not-found"},
		{"manifest", Call{Method: post, Path: "/api/v1/hsm/backups/far/manifest", Body: `{}`}, nil, 200, ""},
		{"confirm a backup", Call{Method: post, Path: "/api/v1/keys/issuing/confirm-backup", Body: `{"reason": "tape 7"}`}, nil, 200, ""},
		{"verify a backup", Call{Method: post, Path: "/api/v1/hsm/backups/far/verify", Body: `{}`}, nil, 200, ""},
		{"back up the database", Call{Method: post, Path: "/api/v1/backups", Body: `{}`}, nil, 200, ""},
		{"verify", Call{Method: post, Path: "/api/v1/hsm/verify", Body: `{}`}, nil, 200, ""},
		{"ceremonies", Call{Path: "/api/v1/hsm/ceremonies"}, nil, 200, ""},
		{"share", Call{Method: post, Path: "/api/v1/hsm/ceremonies/x/shares", Body: `{"officer": "ada", "set": "y", "box": "MAA="}`}, nil,
			200, ""},
		{"wrong share", Call{Method: post, Path: "/api/v1/hsm/ceremonies/x/shares", Body: `{"officer": "ada", "set": "y", "box": "MAA="}`},
			hsmstore.ErrRefused, 409, "hsm-conflict"},
		{"keys", Call{Path: "/api/v1/keys"}, nil, 200, ""},
		{"descendants", Call{Path: "/api/v1/descendants?of=officer:ada&since=2026-01-02T03:04:05Z"}, nil, 200, ""},
		{"descendants of nobody", Call{Path: "/api/v1/descendants?of=officer:eve"}, nil, 404, "not-found"},
		{"algorithms", Call{Path: "/api/v1/algorithms"}, nil, 200, ""},
		{"bill of materials", Call{Path: "/api/v1/algorithms/cbom"}, nil, 200, ""},
		{"one key", Call{Path: "/api/v1/keys/issuing"}, nil, 200, ""},
		{"no key", Call{Path: "/api/v1/keys/other"}, nil, 404, "not-found"},
		{"inspect", Call{Method: post, Path: "/api/v1/keys/inspect", Body: `{"member": "alpha", "label": "old"}`}, nil, 200, ""},
		{"inspect no hex", Call{Method: post, Path: "/api/v1/keys/inspect", Body: `{"member": "alpha", "cka_id": "zz"}`}, nil,
			400, "bad-proposal"},
		{"inspect nothing", Call{Method: post, Path: "/api/v1/keys/inspect", Body: `{"member": "alpha"}`}, nil, 400, "bad-proposal"},
		{"inspect nowhere", Call{Method: post, Path: "/api/v1/keys/inspect", Body: `{"member": "other", "label": "old"}`}, nil,
			400, "bad-proposal"},
		{"inspect what is not there", Call{Method: post, Path: "/api/v1/keys/inspect", Body: `{"member": "alpha", "label": "old"}`},
			hsmstore.ErrNoKey, 404, "not-found"},
		{"inspect two", Call{Method: post, Path: "/api/v1/keys/inspect", Body: `{"member": "alpha", "label": "old"}`},
			errors.New("two keys fit"), 409, "hsm-conflict"},
		{"import", Call{Method: post, Path: "/api/v1/keys/import-sessions", Body: `{"member": "alpha"}`}, nil, 200, ""},
		{"import nowhere", Call{Method: post, Path: "/api/v1/keys/import-sessions", Body: `{"member": "other"}`}, nil, 400, "bad-proposal"},
		{"import on one that is down", Call{Method: post, Path: "/api/v1/keys/import-sessions", Body: `{"member": "alpha"}`},
			hsmstore.ErrUnavailable, 409, "hsm-conflict"},
		{"second import", Call{Method: post, Path: "/api/v1/keys/import-sessions", Body: `{"member": "alpha"}`}, hsmstore.ErrImportOpen,
			409, "hsm-conflict"},
		{"end an import", Call{Method: post, Path: "/api/v1/keys/import-sessions/close", Body: `{}`}, nil, 200, ""},
		{"disable", Call{Method: post, Path: "/api/v1/keys/issuing/disable", Body: `{"reason": "lost trust"}`}, nil, 200, ""},
		{"certificate request", Call{Method: post, Path: "/api/v1/keys/issuing/certificate-request", Body: `{}`}, nil, 200, ""},
		{"certificate request of none", Call{Method: post, Path: "/api/v1/keys/other/certificate-request", Body: `{}`}, nil,
			404, "not-found"},
		{"revoke what another CA issued", Call{Method: post, Path: certs + "/78/revoke", Body: `{"reason": "superseded"}`}, nil, 200, ""},
		{"what another CA issued", Call{Path: certs + "/78"}, nil, 200, ""},
		{"disable none", Call{Method: post, Path: "/api/v1/keys/other/disable", Body: `{}`}, hsmstore.ErrNoKey, 404, "not-found"},
		{"disable twice", Call{Method: post, Path: "/api/v1/keys/issuing/disable", Body: `{}`}, hsmstore.ErrNoKey, 409, "hsm-conflict"},
		{"disable what lives", Call{Method: post, Path: "/api/v1/keys/issuing/disable", Body: `{}`}, errors.New("key is for checkpoint"),
			409, "hsm-conflict"},
		{"disable without ledger", Call{Method: post, Path: "/api/v1/keys/issuing/disable", Body: `{}`}, audit.ErrUnavailable,
			503, "unavailable"},
		{"enable", Call{Method: post, Path: "/api/v1/keys/issuing/enable", Body: `{}`}, nil, 200, ""},
		{"key versions", Call{Method: "GET", Path: "/api/v1/keys/issuing/versions"}, nil, 200, ""},
		{"key activity", Call{Method: "GET", Path: "/api/v1/keys/issuing/activity?period=last-month"}, nil, 200, ""},
		{"key activity, no date", Call{Method: "GET", Path: "/api/v1/keys/issuing/activity?from=May"}, nil, 400, "bad-parameter"},
		{"key impact", Call{Method: "GET", Path: "/api/v1/keys/issuing/impact?of=destroy"}, nil, 200, ""},
		{"rotate a key", Call{Method: post, Path: "/api/v1/keys/orders/rotate", Body: `{"every_days": 90}`}, nil, 202, ""},
		{"describe", Call{Method: post, Path: "/api/v1/keys/issuing/describe", Body: `{"reason": "for the shop"}`}, nil, 200, ""},
		{"propose", Call{Method: post, Path: approvals, Body: `{"action": "generate-key", "parameters": ` + keyBody + `}`}, nil, 202, ""},
		{"terms", Call{Method: post, Path: approvals + "/terms", Body: `{"action": "set-ceilings", "parameters": {}}`}, nil, 200, ""},
		{"terms of nonsense", Call{Method: post, Path: approvals + "/terms", Body: `{"action": 7}`}, nil, 400, "bad-json"},
		{"ceilings", Call{Path: "/api/v1/hsm/ceilings"}, nil, 200, ""},
		{"propose nonsense", Call{Method: post, Path: approvals, Body: `{"action": 7}`}, nil, 400, "bad-json"},
		{"propose without token", Call{Method: post, Path: approvals, Body: `{}`, NoToken: true}, nil, 401, "unauthorized"},
		{"officers", Call{Path: "/api/v1/officers"}, nil, 200, ""},
		{"officers without token", Call{Path: "/api/v1/officers", NoToken: true}, nil, 401, "unauthorized"},
		{"invite", Call{Method: post, Path: "/api/v1/enrolments", Body: `{"name": "dan", "roles": ["crypto-officer"], "lifetime": 3600}`},
			nil, 201, ""},
		{"invite with an odd role", Call{Method: post, Path: "/api/v1/enrolments", Body: `{"name": "dan", "roles": ["god"]}`}, nil,
			400, "bad-proposal"},
		{"invite forever", Call{Method: post, Path: "/api/v1/enrolments", Body: `{"name": "dan", "lifetime": 99999999999}`}, nil,
			400, "bad-proposal"},
		{"enrolment", Call{Path: "/api/v1/enrolments/" + ApprovalID}, nil, 200, ""},
		{"no enrolment", Call{Path: "/api/v1/enrolments/00"}, nil, 404, "not-found"},
		{"withdraw", Call{Method: post, Path: "/api/v1/enrolments/" + ApprovalID + "/withdraw", Body: `{}`}, nil, 200, ""},
		{"whoami", Call{Path: "/api/v1/whoami"}, nil, 200, ""},
		{"start a login", Call{
			Method: post, Path: "/api/v1/logins", Body: `{"token_sha256": "` + strings.Repeat("ab", 32) + `"}`, NoToken: true,
		}, nil, 201, ""},
		{"start a login badly", Call{Method: post, Path: "/api/v1/logins", Body: `{"token_sha256": "ab"}`}, nil, 400, "bad-parameter"},
		{"poll a login", Call{Method: post, Path: "/api/v1/logins/poll", Body: `{"token": "chl_x"}`, NoToken: true}, nil, 200, ""},
		{"logins of programs", Call{Path: "/api/v1/auth"}, nil, 200, ""},
		{"their refusals", Call{Path: "/api/v1/auth/refusals"}, nil, 200, ""},
		{"end of their tokens", Call{Method: post, Path: "/api/v1/auth/revoke", Body: `{"scope":"login:k8s","reason":"x"}`}, nil, 200, ""},
		{"refusals of devices", Call{Path: "/api/v1/enrol/refusals"}, nil, 200, ""},
		{"provisioners of devices", Call{Path: "/api/v1/enrol"}, nil, 200, ""},
		{"invitations", Call{Path: invitations + "?limit=2"}, nil, 200, ""},
		{"invitations from nowhere", Call{Path: invitations + "?before=x"}, nil, 400, "bad-parameter"},
		{"invite a device", Call{Method: post, Path: invitations, Body: `{"names": ["sw1.net.example"]}`}, nil, 201, ""},
		{"invite no device", Call{Method: post, Path: invitations, Body: `{"names": []}`}, nil, 400, "rejected-name"},
		{"invite a device forever", Call{Method: post, Path: invitations, Body: `{"names": ["a.example"], "lifetime": 99999999999}`}, nil,
			400, ""},
		{"revoke an invitation", Call{Method: post, Path: invitations + "/" + ApprovalID + "/revoke", Body: `{}`}, nil, 200, ""},
		{"revoke no invitation", Call{Method: post, Path: invitations + "/00/revoke", Body: `{}`}, nil, 404, "not-found"},
		{"SSH certificates", Call{Path: sshAPI + "certificates?limit=2&expired=true&ends_within=60"}, nil, 200, ""},
		{"revoked SSH certificates", Call{Path: sshAPI + "certificates?q=bob"}, nil, 200, ""},
		{"SSH certificates of no type", Call{Path: sshAPI + "certificates?type=x"}, nil, 400, "bad-parameter"},
		{"sign an SSH key", Call{Method: post, Path: sshAPI + "certificates", Body: sshKey + "}"}, nil, 201, ""},
		{"sign no SSH key", Call{Method: post, Path: sshAPI + "certificates", Body: `{"public_key": "x"}`}, nil, 400, ""},
		{"invite an SSH host", Call{Method: post, Path: sshAPI + "invitations", Body: `{"names": ["a.net.example"]}`}, nil, 201, ""},
		{"enrol an SSH host", Call{Method: post, Path: sshAPI + "enrol", NoToken: true,
			Body: sshKey + `, "password": "` + fakeprograms.Password + `"}`}, nil, 201, ""},
		{"enrol a stranger", Call{Method: post, Path: sshAPI + "enrol", NoToken: true, Body: sshKey + `, "password": "x"}`}, nil, 403, ""},
		{"renew an SSH host", Call{Method: post, Path: sshAPI + "renew", NoToken: true, Body: sshRenewal}, nil, 201, ""},
		{"revoke an SSH key", Call{Method: post, Path: sshAPI + "revoke", Body: `{"key": "SHA256:x"}`}, nil, 200, ""},
		{"revoke two things", Call{Method: post, Path: sshAPI + "revoke", Body: `{"key": "SHA256:x", "serial": "1"}`}, nil, 400, ""},
		{"import a KRL", Call{Method: post, Path: sshapi.ImportKRL.Path, Body: ValidBodies[sshapi.ImportKRL.Path]}, nil, 200, ""},
		{"import no KRL", Call{Method: post, Path: sshapi.ImportKRL.Path, Body: `{"krl": "AAAA"}`}, nil, 400, ""},
		{"KRL with expired entries", Call{Path: "/ssh/revoked.krl?expired=true", NoToken: true}, nil, 200, ""},
		{"SSH roles", Call{Path: sshAPI + "roles"}, nil, 200, ""},
		{"SSH trust", Call{Path: sshAPI + "trust", NoToken: true}, nil, 200, ""},
		{"KRL", Call{Path: "/ssh/revoked.krl", NoToken: true}, nil, 200, ""},
		{"SSH CA of users", Call{Path: "/ssh/default/user_ca.pub", NoToken: true}, nil, 200, ""},
		{"SSH CA of hosts", Call{Path: "/ssh/default/known_hosts", NoToken: true}, nil, 200, ""},
		{"no SSH CA", Call{Path: "/ssh/other/known_hosts", NoToken: true}, nil, 404, "not-found"},
		{"EST", Call{Path: "/.well-known/est/directory", NoToken: true}, nil, 200, ""},
		{"SCEP", Call{Path: "/scep/directory", Plain: true}, nil, 200, ""},
		{"logins", Call{Path: "/api/v1/logins"}, nil, 200, ""},
		{"end of a login", Call{Method: post, Path: "/api/v1/logins/" + ApprovalID + "/revoke", Body: `{}`}, nil, 200, ""},
		{"end of no login", Call{Method: post, Path: "/api/v1/logins/00/revoke", Body: `{}`}, nil, 404, "not-found"},
		{"plan a connection", Call{Method: post, Path: "/api/v1/connections/plan", Body: `{"name": "shop"}`}, nil, 200, ""},
		{"plan for nobody", Call{Method: post, Path: "/api/v1/connections/plan", Body: `{"name": ""}`}, nil, 400, "bad-proposal"},
		{"lines of a connection", Call{Path: "/api/v1/connections/" + ConnectionID}, nil, 200, ""},
		{"machines", Call{Path: "/api/v1/machines"}, nil, 200, ""},
		{"machines by a signer", Call{Path: "/api/v1/machines", Header: map[string]string{"Authorization": "Bearer role:signer"}}, nil,
			403, "forbidden"},
		{"a token", Call{Method: post, Path: "/api/v1/machines", Body: `{"name": "ci", "roles": ["signer,key=release"], "lifetime": 3600}`},
			nil, 201, ""},
		{"a token that may not be given", Call{
			Method: post, Path: "/api/v1/machines", Body: `{"name": "ci", "roles": ["crypto-officer"], "lifetime": 3600}`,
		}, &refusal.Error{Code: refusal.NotAllowed, Field: "roles", Detail: "not by you"}, 403, "forbidden"},
		{"a certificate that is none", Call{
			Method: post, Path: "/api/v1/machines", Body: `{"name": "ci", "roles": ["signer"], "lifetime": 3600, "certificate": "-"}`,
		}, nil, 400, "bad-parameter"},
		{"end of a token", Call{Method: post, Path: "/api/v1/machines/" + ApprovalID + "/revoke", Body: `{"reason": "lost"}`}, nil, 200,
			""},
		{"next token", Call{Method: post, Path: "/api/v1/machines/" + ApprovalID + "/rotate", Body: `{"overlap": 60}`}, nil, 201, ""},
		{"next token of nobody", Call{Method: post, Path: "/api/v1/machines/00/rotate", Body: `{}`}, nil, 404, "not-found"},
		{"own next token", Call{Method: post, Path: "/api/v1/token/renew", Body: `{}`}, nil, 201, ""},
		{"end of no token", Call{Method: post, Path: "/api/v1/machines/00/revoke", Body: `{"reason": "lost"}`}, nil, 404, "not-found"},
		{"approvals", Call{Path: approvals}, nil, 200, ""},
		{"approvals pending", Call{Path: approvals + "?state=pending"}, nil, 200, ""},
		{"approvals in no state", Call{Path: approvals + "?state=wild"}, nil, 400, "bad-proposal"},
		{"approvals by name", Call{Path: approvals + "?name=x"}, nil, 400, "bad-parameter"},
		{"approvals without token", Call{Path: approvals, NoToken: true}, nil, 401, "unauthorized"},
		{"approval", Call{Path: approvals + "/" + ApprovalID}, nil, 200, ""},
		{"proof of an approval", Call{Path: approvals + "/" + ApprovalID + "/proof.json"}, nil, 200, ""},
		{"proof of no approval", Call{Path: approvals + "/00/proof.json"}, nil, 404, "not-found"},
		{"no approval", Call{Path: approvals + "/00"}, nil, 404, "not-found"},
		{"vote", Call{Method: post, Path: approvals + "/" + ApprovalID + "/votes", Body: voteBody}, nil, 200, ""},
		{"vote of nobody", Call{
			Method: post, Path: approvals + "/" + ApprovalID + "/votes", Body: strings.Replace(voteBody, "ada", "eve", 1),
		}, nil, 403, "vote-refused"},
		{"vote perhaps", Call{
			Method: post, Path: approvals + "/" + ApprovalID + "/votes", Body: strings.Replace(voteBody, "approve", "perhaps", 1),
		}, nil, 400, "bad-proposal"},
		{"vote in no base64", Call{
			Method: post, Path: approvals + "/" + ApprovalID + "/votes", Body: strings.Replace(voteBody, "MAA=", "?", 1),
		}, nil, 400, "bad-json"},
		{"vote on none", Call{Method: post, Path: approvals + "/00/votes", Body: voteBody}, nil, 404, "not-found"},
		{"vote without token", Call{Method: post, Path: approvals + "/" + ApprovalID + "/votes", Body: voteBody, NoToken: true}, nil,
			401, "unauthorized"},
		{"vote without ledger", Call{Method: post, Path: approvals + "/" + ApprovalID + "/votes", Body: voteBody},
			audit.ErrBusy, 503, "busy"},
		{"cancel", Call{Method: post, Path: approvals + "/" + ApprovalID + "/cancel"}, nil, 200, ""},
		{"cancel none", Call{Method: post, Path: approvals + "/00/cancel"}, nil, 404, "not-found"},
		{"cancel too late", Call{Method: post, Path: approvals + "/" + ApprovalID + "/cancel"},
			&refusal.Error{Code: refusal.Closed, Detail: "the proposal is done"}, 409, "approval-closed"},
		{"request", Call{Path: "/api/v1/certificate-requests/" + RequestID}, nil, 200, ""},
		{"request to revoke", Call{Path: "/api/v1/certificate-requests/" + RevocationID}, nil, 200, ""},
		{"request of another kind", Call{Path: "/api/v1/certificate-requests/" + ApprovalID}, nil, 404, "not-found"},
		{"renew without certificate", Call{
			Method: post, Path: "/api/v1/renew", Admin: true, NoToken: true,
			Body: string(Must(json.Marshal(map[string]string{"csr": f.CSR}))),
		}, nil, 401, "unauthorized"},
		{"renewal status without certificate", Call{Path: "/api/v1/renew", Admin: true, NoToken: true}, nil, 401, "unauthorized"},
		{"cfssl info", Call{Method: post, Path: "/api/v1/cfssl/info", NoToken: true, Body: `{"label": "issuing"}`}, nil, 200, ""},
		{"cfssl sign", Call{
			Method: post, Path: "/api/v1/cfssl/sign",
			Body: string(Must(json.Marshal(map[string]any{"certificate_request": f.CSR, "hosts": nil, "profile": ""}))),
		}, nil, 200, ""},
		{"cfssl info of a profile", Call{
			Method: post, Path: "/api/v1/cfssl/info", NoToken: true, Body: `{"label": "issuing", "profile": "tls-client"}`,
		}, nil, 200, ""},
		{"cfssl sign, what its client sends", Call{
			Method: post, Path: "/api/v1/cfssl/sign",
			Body: string(Must(json.Marshal(signer.SignRequest{Request: f.CSR, Hosts: []string{"a.example"}}))),
		}, nil, 200, ""},
		{"cfssl sign by a signer", Call{
			Method: post, Path: "/api/v1/cfssl/sign", Body: `{}`, Header: map[string]string{"Authorization": "Bearer role:signer"},
		}, nil, 403, "forbidden"},
		{"cfssl sign with a serial", Call{
			Method: post, Path: "/api/v1/cfssl/sign",
			Body: string(Must(json.Marshal(map[string]any{"certificate_request": f.CSR, "serial": 5}))),
		}, nil, 400, "bad-profile"},
		{"cfssl authsign, off", Call{
			Method: post, Path: "/api/v1/cfssl/authsign", NoToken: true, Body: `{"token": "AAAA", "request": "e30="}`,
		}, nil, 401, "unauthorized"},
		{"issuers", Call{Path: "/api/v1/issuers"}, nil, 200, ""},
		{"foreign", Call{Method: post, Path: "/api/v1/issuers/issuing/foreign-certificates", Body: foreignBody}, nil, 200, ""},
		{"foreign of none", Call{Method: post, Path: "/api/v1/issuers/other/foreign-certificates", Body: foreignBody}, nil,
			404, "not-found"},
		{"foreign without source", Call{
			Method: post, Path: "/api/v1/issuers/issuing/foreign-certificates", Body: `{"certificates": [{"serial": "01"}]}`,
		}, nil, 400, "bad-parameter"},
		{"foreign with an odd serial", Call{
			Method: post, Path: "/api/v1/issuers/issuing/foreign-certificates", Body: strings.Replace(foreignBody, `"02"`, `"x"`, 1),
		}, nil, 400, "bad-parameter"},
		{"CRL", Call{Method: post, Path: "/api/v1/issuers/issuing/crl", Body: `{"crl": "MAMCAQE="}`}, nil, 200, ""},
		{"CRL of none", Call{Method: post, Path: "/api/v1/issuers/other/crl", Body: `{"crl": "MAMCAQE="}`}, nil, 404, "not-found"},
		{"no CRL", Call{Method: post, Path: "/api/v1/issuers/issuing/crl", Body: `{"crl": "", "dry_run": true}`}, nil, 400, ""},
		{"CRL by a signer", Call{
			Method: post, Path: "/api/v1/issuers/issuing/crl", Body: `{"crl": "MAMCAQE="}`,
			Header: map[string]string{"Authorization": "Bearer role:signer"},
		}, nil, 403, "forbidden"},
		{"foreign by a signer", Call{
			Method: post, Path: "/api/v1/issuers/issuing/foreign-certificates", Body: foreignBody,
			Header: map[string]string{"Authorization": "Bearer role:signer"},
		}, nil, 403, "forbidden"},
		{"plan", Call{
			Method: post, Path: "/api/v1/policies/plan", Body: `{"changes": [{"kind": "sealing", "name": "k", "document": {}}]}`,
		}, nil, 200, ""},
		{"shadow", Call{Method: post, Path: "/api/v1/profiles/web/shadow", Body: shadowBody}, nil, 200, ""},
		{"shadow of nothing", Call{Method: post, Path: "/api/v1/profiles/web/shadow", Body: `{"certificates": []}`}, nil,
			400, "bad-parameter"},
		{"shadow by no profile", Call{Method: post, Path: "/api/v1/profiles/none/shadow", Body: shadowBody}, nil, 400, "bad-profile"},
		{"policies", Call{Path: "/api/v1/policies"}, nil, 200, ""},
		{"policies by a signer", Call{Path: "/api/v1/policies", Header: map[string]string{"Authorization": "Bearer role:signer"}}, nil,
			403, "forbidden"},
		{"policy", Call{Path: "/api/v1/policies/profile/web"}, nil, 200, ""},
		{"no policy", Call{Path: "/api/v1/policies/profile/none"}, nil, 404, "not-found"},
		{"draft", Call{
			Method: post, Path: "/api/v1/policies/profile/x",
			Body: `{"document": {"keys": ["P-256"], "validity": "1d", "key_usage": ["digitalSignature"]}}`,
		}, nil, 201, ""},
		{"draft of nonsense", Call{Method: post, Path: "/api/v1/policies/profile/x", Body: `{"document": {"keys": []}}`}, nil,
			400, "bad-policy"},
		{"preview", Call{
			Method: post, Path: "/api/v1/profiles/web/preview", Body: string(Must(json.Marshal(map[string]string{"csr": f.CSR}))),
		}, nil, 200, ""},
		{"preview of nothing", Call{Method: post, Path: "/api/v1/profiles/web/preview", Body: `{"csr": "x"}`}, nil, 400, "bad-csr"},
		{"leaf proof", Call{Path: "/ledger/proof/7"}, nil, 200, ""},
		{"leaf proof too early", Call{Path: "/ledger/proof/31"}, nil, 503, "proof-pending"},
		{"leaf proof beyond", Call{Path: "/ledger/proof/99"}, nil, 404, "not-found"},
		{"leaf proof of nonsense", Call{Path: "/ledger/proof/07"}, nil, 404, "not-found"},
		{"leaf proof without token", Call{Path: "/ledger/proof/7", NoToken: true}, nil, 401, "unauthorized"},
		{"no tile", Call{Path: "/ledger/tile/x"}, nil, 404, "not-found"},
		{"tile without token", Call{Path: "/ledger/tile/x", NoToken: true}, nil, 401, "unauthorized"},
		{"openapi", Call{Path: "/api/v1/openapi.yaml", NoToken: true}, nil, 200, ""},
		{"checkpoint", Call{Path: "/ledger/checkpoint", NoToken: true}, nil, 200, ""},
		{"healthz", Call{Path: "/healthz", NoToken: true}, nil, 200, ""},
		{"readyz", Call{Path: "/readyz", NoToken: true}, nil, 200, ""},
		{"roots", Call{Path: "/roots.pem", Plain: true}, nil, 200, ""},
		{"roots for Windows", Call{Path: "/roots.p7c", Plain: true}, nil, 200, ""},
		{"roots for Apple", Call{Path: "/roots.mobileconfig", Plain: true}, nil, 200, ""},
		{"ocsp", Call{
			Method: post, Path: "/ocsp", Plain: true, Body: "a request",
			Header: map[string]string{"Content-Type": "application/ocsp-request"},
		}, nil, 200, ""},
		{"ocsp for caches", Call{Path: "/ocsp/MAMKAQA%3D", Plain: true}, nil, 200, ""},
		{"crl", Call{Path: "/crl/issuing.crl", Plain: true}, nil, 200, ""},
		{"no crl", Call{Path: "/crl/other.crl", Plain: true}, nil, 404, "not-found"},
		{"crl of a shard", Call{Path: "/crl/issuing/1.crl", Plain: true}, nil, 200, ""},
		{"delta crl", Call{Path: "/crl/issuing/0-delta.crl", Plain: true}, nil, 200, ""},
		{"all crls", Call{Path: "/crl/issuing/all.pem", Plain: true}, nil, 200, ""},
		{"crl of no shard", Call{Path: "/crl/issuing/7.crl", Plain: true}, nil, 404, "not-found"},
		{"crl by an odd number", Call{Path: "/crl/issuing/01.crl", Plain: true}, nil, 404, "not-found"},
		{"issuer", Call{Path: "/ca/issuing.cer", Plain: true}, nil, 200, ""},
		{"no issuer", Call{Path: "/ca/other.cer", Plain: true}, nil, 404, "not-found"},
		{"seal", Call{Method: post, Path: "/api/v1/sealing/seal", Body: `{"plaintext": ""}`}, nil, 200, ""},
		{"data-key", Call{Method: post, Path: "/api/v1/sealing/data-key", Body: `{"key": "k"}`}, nil, 200, ""},
		{"reseal", Call{Method: post, Path: "/api/v1/sealing/reseal", Body: `{"ciphertext": "AA=="}`}, nil, 200, ""},
		{"open", Call{Method: post, Path: "/api/v1/sealing/open", Body: `{"ciphertext": "AA=="}`}, nil, 200, ""},
		{"decrypt", Call{Method: post, Path: "/api/v1/sealing/decrypt", Body: `{"padding": "pkcs1"}`}, nil, 200, ""},
		{"open nothing", Call{Method: post, Path: "/api/v1/sealing/open", Body: `{}`}, nil, 400, "bad-ciphertext"},
		{"AWS KMS", Call{Method: post, Path: "/", Body: "{}", NoToken: true}, nil, 200, ""},
		{"access key", Call{Path: "/api/v1/sealing/access-key"}, nil, 200, ""},
		{"objects", Call{Path: "/api/v1/sealing/objects?family=k"}, nil, 200, ""},
		{"create object", Call{Method: post, Path: "/api/v1/sealing/objects/create", Body: `{"family": "k"}`}, nil, 200, ""},
		{"read object", Call{Method: post, Path: "/api/v1/sealing/objects/read", Body: `{"key": "k"}`}, nil, 200, ""},
		{"use object", Call{Method: post, Path: "/api/v1/sealing/objects/use", Body: `{"key": "k", "data": "AA=="}`}, nil, 200, ""},
		{"tenant keys", Call{Path: "/api/v1/sealing/tenant-keys"}, nil, 200, ""},
		{"tenant key", Call{Path: "/api/v1/sealing/tenant-keys/show?key=k"}, nil, 200, ""},
		{"create tenant", Call{Method: post, Path: "/api/v1/sealing/tenant-keys/create", Body: `{"key": "k"}`}, nil, 200, ""},
		{"rotate tenant", Call{Method: post, Path: "/api/v1/sealing/tenant-keys/rotate", Body: `{"key": "k"}`}, nil, 200, ""},
		{"destroy tenant", Call{Method: post, Path: "/api/v1/sealing/tenant-keys/destroy", Body: `{"key": "k"}`}, nil, 200, ""},
		{"disable tenant", Call{Method: post, Path: "/api/v1/sealing/tenant-keys/disable", Body: `{"key": "k"}`}, nil, 200, ""},
		{"enable tenant", Call{Method: post, Path: "/api/v1/sealing/tenant-keys/enable", Body: `{"key": "k"}`}, nil, 200, ""},
		{"recover tenant", Call{Method: post, Path: "/api/v1/sealing/tenant-keys/recover", Body: `{"key": "k"}`}, nil, 200, ""},
		{"sealing keys", Call{Path: "/api/v1/sealing/keys"}, nil, 200, ""},
		{"sealing key", Call{Path: "/api/v1/sealing/keys/k"}, nil, 200, ""},
		{"to seal again", Call{Path: "/api/v1/sealing/keys/k/pending?version=1"}, nil, 200, ""},
		{"ciphertext", Call{Path: "/api/v1/sealing/ciphertexts/ab"}, nil, 200, ""},
		{"content keys", Call{Method: post, Path: "/api/v1/cpix/k", Body: `<CPIX xmlns="urn:dashif:org:cpix" contentId="a">` +
			`<ContentKeyList><ContentKey kid="00000000-0000-0000-0000-000000000001"/></ContentKeyList></CPIX>`}, nil, 200, ""},
		{"content keys for no document", Call{Method: post, Path: "/api/v1/cpix/k", Body: "{}"}, nil, 400, "bad-parameter"},
		{"Vault", Call{Path: "/v1/directory"}, nil, 200, ""},
		{"XKS", Call{Path: "/xks/directory"}, nil, 200, ""},
		{"landing", Call{Path: "/", NoToken: true}, nil, 200, ""},
		{"manual", Call{Path: "/docs", NoToken: true}, nil, 302, ""},
		{"page of the manual", Call{Path: "/docs/index.html", NoToken: true}, nil, 200, ""},
		{"client", Call{Path: "/downloads/" + fakeclients.Linux, NoToken: true}, nil, 200, ""},
		{"no client", Call{Path: "/downloads/luck", NoToken: true}, nil, 404, "not-found"},
		{"problems", Call{Path: "/problems", NoToken: true}, nil, 200, ""},
		{"problem", Call{Path: "/problems/bad-csr", NoToken: true}, nil, 200, ""},
		{"no problem", Call{Path: "/problems/luck", NoToken: true}, nil, 404, "not-found"},
		{"css", Call{Path: "/static/chancery.css", NoToken: true}, nil, 200, ""},
		{"console", Call{Path: "/console/directory", NoToken: true}, nil, 200, ""},
		{"console form", Call{Method: post, Path: "/console/login", Body: "a=b", NoToken: true}, nil, 200, ""},
		{"acme", Call{Path: "/acme/directory", NoToken: true}, nil, 200, ""},
		{"acme post", Call{Method: post, Path: "/acme/new-order", Body: "{}", NoToken: true}, nil, 200, ""},
	}

	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			k.t = t
			f.CA.Fail = c.fail
			w, r := f.RoundTrip(c.call)
			if c.slug != "" {
				WantProblem(t, w, c.status, c.slug)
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
	f := NewFixture(t)
	for _, err := range []error{
		audit.ErrUnavailable, audit.ErrBusy, audit.ErrTampered, hsmstore.ErrUnavailable, hsmstore.ErrBusy, hsmstore.ErrPIN,
		hsmstore.ErrModule, hsmstore.ErrToken, hsmstore.ErrNoKey, hsmstore.ErrClosed, context.DeadlineExceeded, context.Canceled,
	} {
		f.CA.Fail = wrap(err)
		w := f.Do(Call{Method: "POST", Path: "/api/v1/certificates", Body: f.IssueBody()})
		expect.Equal(t, fmt.Sprintf("the answer to %v: status", err), w.Code, 503)
		if w.Header().Get("Retry-After") == "" {
			t.Errorf("the answer to %v: Retry-After is empty, want it set", err)
		}
		expect.Lacks(t, fmt.Sprintf("the answer to %v: body", err), w.Body.String(), "secret")
	}

	status := map[refusal.Code]int{
		refusal.BadCSR: 400, refusal.BadPublicKey: 400, refusal.BadName: 400, refusal.BadProfile: 400, refusal.BadReason: 400,
		refusal.AlreadyRevoked: 409, refusal.NotHeld: 409, refusal.Unpublished: 409,
		refusal.NotFound: 404, refusal.IssuerUnavailable: 503, refusal.Code("new one"): 400,
	}

	for _, code := range slices.Sorted(maps.Keys(status)) {
		f.CA.Fail = &refusal.Error{Code: code, Field: "csr.subjectAltName", Detail: "the detail"}
		w := f.Do(Call{Method: "POST", Path: "/api/v1/certificates", Body: f.IssueBody()})
		m := Decode(t, w)
		what := fmt.Sprintf("the answer to %v", code)
		expect.Equal(t, what+": status", w.Code, status[code])
		expect.Equal(t, what+": field", m["field"], "/csr")
		expect.Equal(t, what+": detail", m["detail"], "csr.subjectAltName: the detail")

		page := f.Do(Call{Path: strings.TrimPrefix(m["type"].(string), PublicURL), NoToken: true})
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
	w := NewFixture(t).Do(Call{Path: "/api/v1/openapi.yaml", NoToken: true})
	if w.Body.String() != string(want) || w.Header().Get("Content-Type") != "application/yaml" {
		t.Errorf("got %s of %d bytes, want openapi.yaml as application/yaml", w.Header().Get("Content-Type"), w.Body.Len())
	}
}

func TestNewRefusesHalfAConfig(t *testing.T) {
	good := NewFixture(t).Parts
	const badURL, badHTTPURL = "web: PublicURL: ", "web: PublicHTTPURL: "
	for name, c := range map[string]struct {
		edit   func(*Parts)
		reason string
	}{
		"no CA":         {func(c *Parts) { c.CA = nil }, "Registry of web.Config must be set"},
		"no HSM":        {func(c *Parts) { c.HSM = nil }, "Cluster of *rest.HSMHandlers must be set"},
		"no ACME":       {func(c *Parts) { c.ACME = nil }, "Handler of *web.Mount must be set"},
		"no token":      {func(c *Parts) { c.AdminToken = nil }, "AdminToken of web.Config must be set"},
		"no readiness":  {func(c *Parts) { c.Ready = nil }, "Ready of web.Config must be set"},
		"plain public":  {func(c *Parts) { c.PublicURL = "http://ca.example" }, badURL},
		"path":          {func(c *Parts) { c.PublicURL = "https://ca.example/pki" }, badURL},
		"no host":       {func(c *Parts) { c.PublicURL = "https://:8443" }, badURL},
		"user":          {func(c *Parts) { c.PublicURL = "https://u@ca.example" }, badURL},
		"secure http":   {func(c *Parts) { c.PublicHTTPURL = "https://ca.example" }, badHTTPURL},
		"no public URL": {func(c *Parts) { c.PublicHTTPURL = "" }, badHTTPURL},
	} {
		t.Run(name, func(t *testing.T) {
			parts := good
			c.edit(&parts)
			_, err := parts.NewServer()
			expect.Error(t, "NewServer", err, c.reason)
		})
	}
}

// statement is what a client says of a file.
func statement(format string) string {
	sum := strings.Repeat("A", 43) + "="
	return `{"format": "` + format + `", "hash": "sha256", "digest": "` + sum + `", "artefact": "` + sum + `", "size": 5}`
}

func stampQuery() []byte {
	return Must(timestamp.Request{Imprint: timestamp.Imprint{Hash: crypto.SHA256, Digest: make([]byte, 32)}, Certificates: true}.Encode())
}

// jsign is the first request of jsign 7, written down from its source: it asks for a signature of
// nothing, to learn the certificate.
func jsign(hashed string) string {
	return `{"data": "47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=", "encoding": "BASE64", "metaData": {"USING_CLIENTSUPPLIED_HASH": "` +
		hashed + `", "CLIENTSIDE_HASHDIGESTALGORITHM": "SHA-256"}}`
}

const tasks = "/api/v1/ledger/tasks"
