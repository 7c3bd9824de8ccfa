package kmstest

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json/v2"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/enrol/mounts"
	"chancery/hsmstore"
	"chancery/signing"
	"chancery/test/fake/stub"
	"chancery/test/kit/await"
	"chancery/web/bodies"
	"chancery/web/compat/gateway"
)

// Gateway is what a protocol of another product is served from. It knows two machines, whose names are also their tokens and
// access key IDs: "app" seals, opens and signs, and "writer" only seals.
type Gateway struct {
	*Fixture
	Backend       *gateway.Backend
	SigningPolicy string   // of every digest key, in JSON; "": none
	NotReady      error    // what the check of readiness finds
	Refusals      []string // the kinds that were counted for the ledger
}

// OpenPolicy lets a sealing key seal without a backup, and every machine open.
const OpenPolicy = `{"vendor_backup": true, "openers": ["machine:*"]}`

// NewGateway starts a service with these keys, each under [OpenPolicy].
func NewGateway(t testing.TB, keys ...hsmstore.KeySpec) *Gateway {
	t.Helper()

	pepper := hsmstore.KeySpec{Name: "aws-access", Purpose: audit.PurposeSecret, Algorithm: "AES-256"}
	g := &Gateway{Fixture: New(t, append(keys, pepper)...)}
	var policies []policy.Document
	for _, k := range keys {
		policies = append(policies, Policy(k.Name, OpenPolicy))
	}

	g.SetPolicies(policies...)
	tokens := workload.New(workload.Config{
		Ledger: g.ledger, Storage: g.db.Logins(), ServiceAccounts: serviceAccounts{}, Policies: stub.Policies(g.inForce), Now: time.Now,
		Secret:     func(context.Context) (workload.Secret, error) { return workload.Secret{Key: make([]byte, 32)}, nil },
		AdminToken: func(string) bool { return false },
	})

	g.Backend = &gateway.Backend{
		Tokens:     tokens,
		Bodies:     bodies.New(bodies.DefaultLimits(1 << 30)),
		Mounts:     mounts.New(mounts.Config{Policies: stub.Policies(g.inForce)}),
		Encryption: g.Service,
		Signer: signing.New(signing.Config{
			Keys: g.HSM, Ledger: g.ledger, Storage: g.db.Signing(), Policy: g.signingPolicy, Schedules: g.inForce,
		}),
		ServiceAccounts: serviceAccounts{},
		Refused:         func(r audit.Refusal) { g.Refusals = append(g.Refusals, r.Kind) },
		Ready:           func(context.Context) error { return g.NotReady },
		Timeout:         await.Patience,
		Log:             discard,
	}

	return g
}

func (g *Gateway) signingPolicy(context.Context, string) (*signing.Policy, error) {
	if g.SigningPolicy == "" {
		return nil, nil
	}
	return signing.ReadPolicy([]byte(g.SigningPolicy))
}

const secret = "secret"

type serviceAccounts struct{ workload.ServiceAccounts }

func (serviceAccounts) ByToken(_ context.Context, name string) (admin.Principal, error) {
	p := admin.Principal{Kind: admin.ByServiceAccount, Name: name, Assignments: []rbac.Assignment{{Role: rbac.Encrypter}}}
	p.Credential = name
	p.Created = time.Now()
	p.Expires = p.Created.Add(time.Hour)

	switch name {
	case "writer":
		return p, nil
	case "app":
		p.Assignments = append(p.Assignments, rbac.Assignment{Role: rbac.Decrypter}, rbac.Assignment{Role: rbac.Signer})
		return p, nil
	}

	return admin.Principal{}, admin.ErrUnknownServiceAccount
}

func (m serviceAccounts) ByID(ctx context.Context, id string) (admin.Principal, error) {
	return m.ByToken(ctx, id)
}

func (m serviceAccounts) ByAccessKey(ctx context.Context, id string, _ []byte, signed func(string) bool) (admin.Principal, error) {
	if !signed(secret) {
		return admin.Principal{}, admin.ErrUnknownServiceAccount
	}
	return m.ByToken(ctx, id)
}

// SignV4 signs a request as a machine, for the region eu-west-1.
func SignV4(t testing.TB, r *http.Request, body, serviceAccount, service string) {
	t.Helper()
	credentials := aws.Credentials{AccessKeyID: serviceAccount, SecretAccessKey: secret}
	sum := fmt.Sprintf("%x", sha256.Sum256([]byte(body)))
	check(t, v4.NewSigner().SignHTTP(t.Context(), credentials, r, sum, service, "eu-west-1", time.Now()))
}

// Answer is a response in JSON.
type Answer struct {
	t      testing.TB
	status int
	body   any
}

// Serve has a handler answer a request.
func Serve(t testing.TB, h http.Handler, r *http.Request) Answer {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	a := Answer{t: t, status: w.Code}
	check(t, json.Unmarshal(w.Body.Bytes(), &a.body))
	return a
}

// Without returns the answer without some members at its top level.
func (a Answer) Without(members ...string) Answer {
	object, _ := a.body.(map[string]any)
	object = maps.Clone(object)
	for _, name := range members {
		delete(object, name)
	}
	a.body = object
	return a
}

// Is ends the test unless the answer has this status and exactly these members. The value "*" stands for any but null and "".
func (a Answer) Is(status int, format string, args ...any) Answer {
	a.t.Helper()
	text := fmt.Sprintf(format, args...)
	var want any
	check(a.t, json.Unmarshal([]byte(text), &want))
	if a.status != status || !matches(a.body, want) {
		got, _ := json.Marshal(a.body, json.Deterministic(true)) // it came from JSON
		a.t.Fatalf("got  %d %s\nwant %d %s", a.status, got, status, text)
	}
	return a
}

func matches(got, want any) bool {
	switch want := want.(type) {
	case map[string]any:
		object, ok := got.(map[string]any)
		return ok && maps.EqualFunc(object, want, matches)
	case []any:
		list, ok := got.([]any)
		return ok && slices.EqualFunc(list, want, matches)
	}

	if want == "*" {
		return got != nil && got != ""
	}

	return got == want
}

// At returns the value at a path such as "data.batch_results.0.ciphertext", or nil.
func (a Answer) At(path string) any {
	value := a.body
	for member := range strings.SplitSeq(path, ".") {
		if list, ok := value.([]any); ok {
			i, err := strconv.Atoi(member)
			check(a.t, err)
			value = list[i]
			continue
		}
		object, _ := value.(map[string]any)
		value = object[member]
	}

	return value
}

// Has fails the test unless the answer has this status, and this value at a path.
func (a Answer) Has(status int, path string, want any) {
	a.t.Helper()
	if got := a.At(path); a.status != status || got != want {
		a.t.Errorf("got %d with %s = %v, want %d with %v", a.status, path, got, status, want)
	}
}

// Text returns the string at a path.
func (a Answer) Text(path string) string {
	a.t.Helper()
	text, ok := a.At(path).(string)
	if !ok {
		a.t.Fatalf("no string at %s in %d %v", path, a.status, a.body)
	}
	return text
}

// Bytes returns what the string at a path encodes in base64.
func (a Answer) Bytes(path string) []byte {
	a.t.Helper()
	b, err := base64.StdEncoding.DecodeString(a.Text(path))
	check(a.t, err)
	return b
}
