package oidc

import (
	"context"
	"encoding/base64"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/coreos/go-oidc/v3/oidc"

	"chancery/admin"
	"chancery/audit"
)

// Workload is a build that may sign without a secret of ours: its CI system vouches for it.
type Workload struct {
	Issuer   string // URL of the CI system, as it names itself in tokens
	Audience string // the only audience that the token may have
	// Claims must all be in the token, each with one of its values; a * at the end of a value stands for any suffix. An
	// issuer vouches for all its customers, so there must be some.
	Claims map[string][]string
	Roles  []admin.Assignment
}

// Limits on a token's content.
const (
	maxToken   = 16 << 10
	maxName    = 255 // of the subject
	maxClaim   = 256
	maxClaims  = 4 << 10 // of all claims together: they travel in a header with every request
	maxUnasked = 8       // audiences that are shown
)

// Workloads exchanges ID tokens of builds for passes. The same ID token can be exchanged again until it expires: GitLab gives
// a job only one, and a job signs more than one file.
type Workloads struct {
	admin.Passes
	client   *http.Client
	loopback bool
	rules    []Workload

	mu        sync.Mutex
	verifiers map[string]*oidc.IDTokenVerifier // by issuer, once it was asked
}

// NewWorkloads checks the rules; issuers are asked for their keys when the first token comes. client may be
// nil; loopback allows http on this machine, for tests and dev.
func NewWorkloads(rules []Workload, passes admin.Passes, client *http.Client, loopback bool) (*Workloads, error) {
	for i, r := range rules {
		if err := r.check(loopback); err != nil {
			return nil, fmt.Errorf("workloads[%d]: %w", i, err)
		}
	}
	return &Workloads{
		Passes:    passes,
		client:    limitedClient(client),
		loopback:  loopback,
		rules:     rules,
		verifiers: map[string]*oidc.IDTokenVerifier{},
	}, nil
}

func (w Workload) check(loopback bool) error {
	if err := checkIssuer(w.Issuer, loopback); err != nil {
		return err
	}
	if w.Audience == "" {
		return errors.New("audience is missing: tokens for others must not work here")
	}
	if len(w.Claims) == 0 {
		return errors.New(
			"claims is empty: the issuer vouches for everybody who builds there; name your repository, like repository: [example/app]")
	}
	for name, values := range w.Claims {
		if len(values) == 0 || slices.Contains(values, "*") || slices.Contains(values, "") {
			return fmt.Errorf("claims.%s: list values; * is allowed only at the end of a value, like refs/tags/*", audit.Text(name, 64))
		}
	}
	return admin.CheckWorkload(w.Roles)
}

// TokenError tells the sender what is wrong with an ID token. It does not say what was expected, because anyone can send one.
type TokenError struct {
	Claim  string // "": the token as a whole
	Detail string
}

func (e *TokenError) Error() string { return e.Detail }

func tokenErrorf(claim, format string, args ...any) error {
	return &TokenError{claim, fmt.Sprintf(format, args...)}
}

// ErrAway means that an issuer's keys cannot be fetched.
var ErrAway = errors.New("the keys of the token's issuer cannot be fetched")

// Exchange exchanges a build's ID token for a pass. Errors: *TokenError, ErrAway.
func (w *Workloads) Exchange(ctx context.Context, token string) (pass string, err error) {
	issuer, err := issuerOf(token)
	if err != nil {
		return "", err
	}
	if !slices.ContainsFunc(w.rules, func(r Workload) bool { return r.Issuer == issuer }) {
		return "", tokenErrorf("iss", "no workload of the issuer %q gets access here; operators name issuers in signing.workloads",
			audit.Text(issuer, 200))
	}
	verifier, err := w.verifier(ctx, issuer)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrAway, err)
	}
	id, err := verifier.Verify(ctx, token)
	var expired *oidc.TokenExpiredError
	if errors.As(err, &expired) {
		return "", tokenErrorf("exp", "the token expired at %s; ask the CI system for a new one",
			expired.Expiry.UTC().Format("15:04:05 UTC"))
	}
	if err != nil {
		return "", tokenErrorf("", "the token is not valid: %s", audit.Text(err.Error(), 200))
	}
	who, err := w.principal(id)
	if err != nil {
		return "", err
	}
	return w.Issue(who)
}

// issuerOf reads the issuer of a token without verifying it, only to choose the keys.
func issuerOf(token string) (string, error) {
	parts := strings.Split(token, ".")
	if len(parts) != 3 || len(token) > maxToken {
		return "", tokenErrorf("", "it is not a signed JWT of at most %d bytes (RFC 7519): three parts in base64url with dots between them",
			maxToken)
	}
	var says struct {
		Issuer string `json:"iss"`
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err == nil {
		err = json.Unmarshal(payload, &says)
	}
	if err != nil {
		return "", tokenErrorf("", "its claims cannot be read; send the token as the CI system gave it")
	}
	return says.Issuer, nil
}

func (w *Workloads) verifier(ctx context.Context, issuer string) (*oidc.IDTokenVerifier, error) {
	w.mu.Lock()
	have := w.verifiers[issuer]
	w.mu.Unlock()
	if have != nil {
		return have, nil
	}
	keep := oidc.ClientContext(context.WithoutCancel(ctx), w.client)
	found, err := fetchMetadata(keep, issuer, w.loopback)
	if err != nil {
		return nil, err
	}
	// Each rule has an audience of its own, which principal checks.
	have = found.VerifierContext(keep, &oidc.Config{SkipClientIDCheck: true, SupportedSigningAlgs: algorithms, Now: w.Now})
	w.mu.Lock()
	defer w.mu.Unlock()
	w.verifiers[issuer] = have
	return have, nil
}

// principal returns the roles of all rules that a verified token matches.
func (w *Workloads) principal(id *oidc.IDToken) (who admin.Principal, err error) {
	var raw claims
	if err := id.Claims(&raw.all); err != nil {
		return who, tokenErrorf("", "its claims cannot be read")
	}
	if own := raw.duplicateClaim(); own != "" {
		return who, tokenErrorf(own, "the token has the claim %s in another spelling too; remove it", own)
	}
	if id.Subject == "" || audit.Text(id.Subject, maxName) != id.Subject {
		return who, tokenErrorf("sub", "sub must be plain text of 1 to %d bytes", maxName)
	}
	var closest error
	for _, r := range w.rules {
		if r.Issuer != id.Issuer {
			continue
		}
		if err := r.checkClaims(id.Audience, raw); err != nil {
			closest = err
			continue
		}
		for _, a := range r.Roles {
			if !slices.Contains(who.Assignments, a) {
				who.Assignments = append(who.Assignments, a)
			}
		}
	}
	if len(who.Assignments) == 0 {
		return who, closest
	}
	name, err := issuerName(id.Issuer)
	who.Kind, who.Name, who.Claims = admin.ByWorkload, name+"/"+id.Subject, raw.forPolicies()
	return who, err
}

// issuerName returns the issuer in the name of a workload. Many CI systems have an issuer for each customer, differing only
// in the path. Slashes in it are escaped: what follows the first one is the subject, whatever it contains.
func issuerName(issuer string) (string, error) {
	u, err := url.Parse(issuer)
	if err != nil {
		return "", fmt.Errorf("reading the issuer: %w", err)
	}
	return u.Host + strings.ReplaceAll(u.EscapedPath(), "/", "%2F"), nil
}

// checkClaims checks a token against the rule.
func (w Workload) checkClaims(audience []string, raw claims) error {
	if len(audience) != 1 || audience[0] != w.Audience { // a token for several audiences could be replayed by any of them
		return tokenErrorf("aud", "aud is %q; ask the CI system for a token for %q alone",
			audience[:min(len(audience), maxUnasked)], w.Audience)
	}
	for _, name := range slices.Sorted(maps.Keys(w.Claims)) {
		value, there := raw.scalar(name)
		if !there || !slices.ContainsFunc(w.Claims[name], func(want string) bool {
			begin, open := strings.CutSuffix(want, "*")
			return value == want || open && strings.HasPrefix(value, begin)
		}) {
			return tokenErrorf(name, "%s is %q, which gets no access here; operators list the allowed values in signing.workloads",
				name, audit.Text(value, 200))
		}
	}
	return nil
}

// scalar returns a string, integer or boolean claim as text. Numbers that a float64 cannot hold exactly are refused, because a
// neighbouring value would match.
func (c claims) scalar(name string) (string, bool) {
	switch v := c.all[name].(type) {
	case string:
		return v, true
	case bool:
		return strconv.FormatBool(v), true
	case float64:
		if v == math.Trunc(v) && math.Abs(v) < 1<<53 {
			return strconv.FormatFloat(v, 'f', -1, 64), true
		}
	}
	return "", false
}

// forPolicies returns the claims that policies of keys can ask for. What is too long is left out: a policy then does not find
// it, and refuses.
func (c claims) forPolicies() map[string]string {
	out, size := map[string]string{}, 0
	for _, name := range slices.Sorted(maps.Keys(c.all)) {
		value, ok := c.scalar(name)
		if !ok || len(name)+len(value) > maxClaim || audit.Text(value, maxClaim) != value ||
			slices.Contains([]string{"iss", "aud", "exp", "iat", "nbf", "jti"}, name) {
			continue
		}
		if size += len(name) + len(value); size > maxClaims {
			break
		}
		out[name] = value
	}
	return out
}
