// Package gateway has what the handlers that speak other products' protocols share: AWS KMS, Vault and XKS. Each of them authenticates by
// itself and reports errors in its own form, so the HTTP server only mounts them.
package gateway

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json/v2"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"chancery/admin"
	"chancery/admin/workload"
	"chancery/api"
	"chancery/audit"
	"chancery/ca/clienterror"
	"chancery/enrol/mounts"
	"chancery/feature"
	"chancery/formats"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/signing"
	"chancery/sshca"
	"chancery/web"
	"chancery/web/bodies"
	"chancery/web/compat/sigv4"
	"chancery/web/problem"
)

// ServiceAccounts authenticates programs. Errors: admin.ErrUnknownServiceAccount, or the errors of the storage.
type ServiceAccounts interface {
	ByAccessKey(ctx context.Context, id string, pepper []byte, signed func(secret string) bool) (admin.Principal, error)
}

// Backend holds the services that the handlers use.
type Backend struct {
	Features        feature.Set // one protocol may lead to several of them
	Encryption      *kms.Service
	Signer          *signing.Signer
	ServiceAccounts ServiceAccounts
	Tokens          *workload.Service
	Mounts          *mounts.Service
	SSH             *sshca.Service
	Bodies          *bodies.Budget
	// ByCertificate returns the service account of a request's client certificate, or a *workload.Denial.
	ByCertificate func(*http.Request) (admin.Principal, *x509.Certificate, error)
	Refused       func(audit.Refusal)
	Ready         func(context.Context) error // the verdict of /readyz
	Timeout       time.Duration               // clients retry by themselves, so an early error serves them better than a late answer
	Log           *slog.Logger
}

// Codes that only these handlers use.
const (
	Unauthenticated refusal.Code = "unauthenticated"
	Unsupported     refusal.Code = "unsupported"
	Unavailable     refusal.Code = "unavailable"
	Internal        refusal.Code = "internal"
)

// Failure is how a protocol reports a code.
type Failure struct {
	Status int
	Name   string
}

// Answer returns what is sent as JSON, with the status 200 unless it is a [WithStatus]. It does not write to w.
type Answer func(w http.ResponseWriter, r *http.Request) (any, error)

// WithStatus is an answer that chooses its status.
type WithStatus struct {
	Status int
	Body   any
}

// Raw is an answer that is sent as it is.
type Raw struct {
	Status      int
	ContentType string
	Body        []byte
}

// Protocol describes the protocol of a set of handlers.
type Protocol struct {
	Name        string
	ContentType string
	IDHeader    string // the header that repeats the ID of the request, if any
	Answer      Answer
	Failures    map[refusal.Code]Failure // a missing code is reported as refusal.Invalid
	ErrorBody   func(name, message string) any
}

// Handler serves a protocol.
func (b *Backend) Handler(p Protocol) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		status := http.StatusOK
		body, err := p.Answer(w, r)
		if own, ok := body.(WithStatus); ok {
			status = own.Status
			body = own.Body
		}
		if err != nil {
			code, message := b.explain(w, r, p.Name, err)
			failure := cmp.Or(p.Failures[code], p.Failures[refusal.Invalid])
			status = failure.Status
			body = p.ErrorBody(failure.Name, problem.PrintableText(message))
		}

		if p.IDHeader != "" {
			h.Set(p.IDHeader, RequestID(w))
		}

		h.Set("Content-Type", p.ContentType)
		h.Set("Cache-Control", "no-store")
		if raw, ok := body.(Raw); ok {
			h.Set("Content-Type", cmp.Or(raw.ContentType, p.ContentType))
			w.WriteHeader(raw.Status)
			_, _ = w.Write(raw.Body) // the client has gone
			return
		}

		w.WriteHeader(status)
		if err := json.MarshalWrite(w, body); err != nil {
			b.Log.Debug("response not sent", "err", err)
		}
	})
}

// RequestID returns the ID under which the log has a request.
func RequestID(w http.ResponseWriter) string { return w.Header().Get("X-Request-Id") }

// WithBody reads a body of ordinary size, as a signature over it requires, and then gives serve the time of one request.
func (b *Backend) WithBody(serve func(r *http.Request, body []byte) (any, error)) Answer {
	return func(w http.ResponseWriter, r *http.Request) (any, error) {
		body, err := bodies.ReadSmall(w, r)
		if err != nil {
			return nil, kms.Refuse(refusal.Invalid, "the body is incomplete, or longer than %d bytes", bodies.Small)
		}
		ctx, cancel := context.WithTimeout(r.Context(), b.Timeout)
		defer cancel()
		return serve(r.WithContext(ctx), body)
	}
}

// explain returns what the client is told, sets Retry-After, and reports to the log and the audit log.
func (b *Backend) explain(w http.ResponseWriter, r *http.Request, handlers string, err error) (code refusal.Code, message string) {
	id := RequestID(w)
	refused := refusal.As(err)
	if refused == nil {
		b.Log.Warn("request failed", "id", id, "err", err)

		told := clienterror.For(err)
		if !told.Transient() {
			return Internal, "the server failed; its log has the cause under the ID " + id
		}
		told.SetRetryAfter(w.Header())
		return Unavailable, told.Message
	}

	code = refused.Code
	if code.Source() == refusal.Signing && code != refusal.QuotaSpent { // these protocols have one error for all of a key's policy
		code = refusal.Denied
	}
	if code == Unavailable {
		clienterror.Unavailable.SetRetryAfter(w.Header())
	}
	if code != refusal.DryRun && code != Unsupported {
		b.Refused(audit.Refusal{Kind: "kms:" + string(code), Detail: handlers, Client: address(r)})
	}
	if code == refusal.BadCiphertext { // many clients show only the name of the error
		b.Log.Info("not opened", "id", id, "why", refused.Detail)
	}
	return code, refused.Detail
}

func address(r *http.Request) string {
	host, _, _ := net.SplitHostPort(r.RemoteAddr) // without one, no address is recorded
	return host
}

// Caller returns the caller of an authenticated request.
func Caller(r *http.Request, p admin.Principal) kms.Caller {
	return kms.Caller{Principal: p, Note: audit.AddressNote(address(r))}
}

// ErrCredentials is the one answer to an unknown, expired or revoked access key and to a wrong signature.
var ErrCredentials = kms.Refuse(Unauthenticated,
	"the signature does not match a valid access key: the ID or secret is wrong, the API token has expired or was revoked, "+
		"or the key aws-access was generated after they were printed; chancery service-account aws-key prints them again")

// BySignature authenticates a request by AWS Signature Version 4, and returns the region that it was signed for.
func (b *Backend) BySignature(
	r *http.Request, body []byte, service string, skew time.Duration,
) (c kms.Caller, region string, err error) {
	sig, err := sigv4.Parse(r, body, service, time.Now(), skew)
	if err != nil {
		return c, "", kms.Refuse(Unauthenticated, "%v", err)
	}
	if token := r.Header.Get("X-Amz-Security-Token"); workload.IsToken(token) {
		c, err = b.bySessionToken(r, token, sig.MadeWith(token))
		return c, sig.Region, err
	}

	pepper, err := b.Encryption.Pepper(r.Context())
	if err != nil {
		return c, "", err
	}

	p, err := b.ServiceAccounts.ByAccessKey(r.Context(), sig.KeyID, pepper, sig.MadeWith)
	if errors.Is(err, admin.ErrUnknownServiceAccount) {
		return c, "", ErrCredentials
	}
	if err != nil {
		return c, "", err
	}

	return Caller(r, p), sig.Region, nil
}

// bySessionToken authenticates a program that has logged in. Its short token is both its session token and its secret.
func (b *Backend) bySessionToken(r *http.Request, token string, signed bool) (kms.Caller, error) {
	if !signed {
		return kms.Caller{}, kms.Refuse(Unauthenticated, "with a short token as the session token, the secret access key is that token too")
	}

	p, err := b.Tokens.Principal(r.Context(), token)
	if denied, ok := errors.AsType[*workload.Denial](err); ok {
		return kms.Caller{}, kms.Refuse(Unauthenticated, "%s", denied.Told)
	}
	if err != nil {
		return kms.Caller{}, err
	}

	return Caller(r, p), nil
}

// Decode reads a JSON object and ignores unknown members, which newer clients add. Its error quotes no value.
// A refusal from a member's own decoder continues a sentence that begins with the member's name.
func Decode(body []byte, into any) error {
	if len(body) == 0 {
		return nil
	}

	err := json.Unmarshal(body, into)
	if semantic, ok := errors.AsType[*json.SemanticError](err); ok {
		for member := range semantic.JSONPointer.Tokens() {
			if refused := refusal.As(semantic.Err); refused != nil {
				return kms.Refuse(refusal.Invalid, "%s %s", problem.Quote(member), refused.Detail)
			}
			return kms.Refuse(refusal.Invalid, "%s has the wrong type, or is not valid base64", problem.Quote(member))
		}
	}
	if err != nil {
		return kms.Refuse(refusal.Invalid, "the body is not a JSON object in UTF-8, or repeats a member")
	}

	return nil
}

// Latest returns the version that a key's description names: the version that encrypts, or the newest if none does.
func (b *Backend) Latest(ctx context.Context, k *kms.Key) (kms.Version, error) {
	if k.Purpose != audit.PurposeEncryption {
		return k.Newest(), nil
	}
	current, err := b.Encryption.Current(ctx, k)
	if refusal.Is(err, refusal.WrongState) {
		return k.Newest(), nil
	}
	return current, err
}

// Digest returns the algorithm of a digest key, and what it signs for an input.
func Digest(k *kms.Key, input []byte, hashed bool) (*keyalg.Algorithm, []byte, error) {
	alg, err := keyalg.ByName(k.Newest().Algorithm())
	switch {
	case err != nil:
		return nil, nil, err
	case k.Purpose != audit.PurposeDigest:
		return nil, nil, kms.Refuse(refusal.WrongUsage, "key %s does not sign digests", k.Name)
	case !k.Enabled():
		return nil, nil, kms.Refuse(refusal.KeyDisabled, "key %s is %s", k.Name, k.Newest().ShownState())
	case alg.Scheme == keyalg.SchemeEdDSA && (hashed || len(input) == 0 || len(input) > keyuse.MaxWhole):
		return nil, nil, kms.Refuse(refusal.Invalid,
			"key %s signs a whole message of 1 to %d bytes, and no digest", k.Name, keyuse.MaxWhole)
	case !hashed:
		return alg, alg.Digest(input), nil
	case len(input) != alg.Hash.Size():
		return nil, nil, kms.Refuse(refusal.Invalid, "the digest has %d bytes; key %s signs with %v", len(input), k.Name, alg.Hash)
	}

	return alg, input, nil
}

// Sign signs a digest with the current version of a key, under the key's signing policy.
func (b *Backend) Sign(ctx context.Context, c kms.Caller, k *kms.Key, current kms.Version, digest []byte) ([]byte, error) {
	if err := b.Features.Require(feature.Signing); err != nil {
		return nil, err
	}

	order := signing.Order{
		Key: k.Name, Statement: signing.DigestStatement(formats.HashName(k.Newest().Hash()), digest),
		Expect: fmt.Sprintf("%x", current.SPKIHash()),
	}
	order, err := order.For(admin.Caller{Principal: c.Principal, Address: c.Note.Get("address")})
	if err != nil {
		return nil, kms.Refuse(refusal.Denied, "%s needs the role signer,key=%s", c.Requester(), k.Name)
	}
	order.Requester = c.Requester() // as released, these APIs record the admin token without the prefix "api:"
	if current.Algorithm() == keyalg.Ed25519 {
		order = order.OfMessage(digest)
	}

	if c.DryRun {
		if _, err := b.Signer.Check(ctx, order); err != nil {
			return nil, signingError(k, err)
		}
		return nil, kms.ErrDryRun
	}

	result, err := b.Signer.SignBatched(ctx, order)
	if err != nil {
		return nil, signingError(k, err)
	}

	return result.Value, nil
}

// signingError explains why the signer does not find a key that was usable a moment ago. Other errors stay as they are.
func signingError(k *kms.Key, err error) error {
	if errors.Is(err, signing.ErrNoKey) {
		return kms.Refuse(refusal.KeyDisabled, "key %s is disabled", k.Name)
	}
	return err
}

// Root is the handler set that serves POST /, because some AWS clients take a host but no path.
type Root struct{ Handler http.Handler }

// Routes implements [web.Handlers].
func (f *Root) Routes(web.Site) []web.Route {
	return []web.Route{web.Post("/", api.Public, func(c web.Context) error {
		f.Handler.ServeHTTP(c.Response(), c.Request())
		return nil
	})}
}
