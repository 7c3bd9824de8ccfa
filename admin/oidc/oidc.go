// Package oidc lets users sign in at the console with an OpenID provider (OpenID Connect Core 1.0, authorization code with PKCE). The
// provider says who someone is and in which groups; the configuration says which roles a group gives. It never counts as an approval: such
// a person neither asks the officers nor votes, see admin.ByOIDC.
//
// A sign-in is two requests. [Provider.Start] redirects the browser with a [Flow], which the browser keeps in a cookie of its
// own; [Provider.Finish] checks what comes back against it. What the provider says counts only as its signed ID token, for
// our client, with our nonce: no e-mail address, no name, nothing from the browser.
package oidc

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
)

// Config configures a [Provider]. Every field without a comment must be set.
type Config struct {
	Issuer       string // URL, https
	ClientID     string
	ClientSecret string
	RedirectURL  string                       // of our callback, as it is registered there
	GroupsClaim  string                       // "": groups
	UserClaim    string                       // the name under which users log in by SSH; "": they cannot
	Roles        map[string][]rbac.Assignment // by group
	Scopes       []string                     // besides openid
	Client       *http.Client                 // nil: a client with a time limit
	Loopback     bool                         // http://127.0.0.1 and http://localhost are allowed, for tests and dev
}

// Limits on a provider's responses and timing.
const (
	requestTimeout = 10 * time.Second
	maxAnswer      = 1 << 20
	maxSubject     = 255 // OpenID Connect Core 1.0 §2, sub
	flowTime       = 10 * time.Minute
	leeway         = time.Minute // between the provider's clock and ours
	loginAge       = 120         // seconds: recent enough for dangerous operations
)

// ErrRefused is wrapped by every refusal of a callback. The rest of the message is for the log, not for the user.
var ErrRefused = errors.New("the sign-in with the provider was refused")

// Provider is one OpenID provider.
type Provider struct {
	cfg Config

	mu    sync.Mutex
	ready *endpoints
}

type endpoints struct {
	oauth    oauth2.Config
	verifier *oidc.IDTokenVerifier
	provider *oidc.Provider
	loopback bool
}

// New checks cfg; the provider is asked for its endpoints when someone signs in.
func New(cfg Config) (*Provider, error) {
	if err := checkIssuer(cfg.Issuer, cfg.Loopback); err != nil {
		return nil, fmt.Errorf("oidc: %w", err)
	}
	if slices.Contains([]string{cfg.ClientID, cfg.ClientSecret, cfg.RedirectURL}, "") || len(cfg.Roles) == 0 {
		return nil, errors.New("oidc: client_id, client_secret and roles must be set")
	}

	for group, roles := range cfg.Roles {
		if len(roles) == 0 {
			return nil, fmt.Errorf("oidc: roles of group %q: name at least one role", group)
		}
		if err := rbac.CheckAssignments(roles); err != nil {
			return nil, fmt.Errorf("oidc: roles of group %q: %w", group, err)
		}
	}

	if cfg.GroupsClaim == "" {
		cfg.GroupsClaim = "groups"
	}
	cfg.Client = limitedClient(cfg.Client)
	return &Provider{cfg: cfg}, nil
}

// Fingerprint returns a digest of the settings that decide who gets which roles. Sessions are revoked when it changes.
func (p *Provider) Fingerprint() [32]byte {
	var b strings.Builder
	for _, s := range append([]string{p.cfg.Issuer, p.cfg.ClientID, p.cfg.GroupsClaim}, p.cfg.Scopes...) {
		fmt.Fprintf(&b, "%q\n", s)
	}

	for _, group := range slices.Sorted(maps.Keys(p.cfg.Roles)) {
		fmt.Fprintf(&b, "%q %q\n", group, p.cfg.Roles[group])
	}
	if p.cfg.UserClaim != "" {
		fmt.Fprintf(&b, "user %q\n", p.cfg.UserClaim)
	}

	return audit.Digest("oidc-settings", []byte(b.String()))
}

// discover asks the provider for its endpoints (OpenID Connect Discovery 1.0 §4), once.
// Keys come only from there, whatever a token names.
func (p *Provider) discover(ctx context.Context) (*endpoints, error) {
	p.mu.Lock()
	have := p.ready
	p.mu.Unlock()
	if have != nil {
		return have, nil
	}

	// The keys are fetched again later with this context, so it must not end.
	keep := oidc.ClientContext(context.WithoutCancel(ctx), p.cfg.Client)
	found, err := fetchMetadata(keep, p.cfg.Issuer, p.cfg.Loopback)
	if err != nil {
		return nil, err
	}

	e := &endpoints{
		oauth: oauth2.Config{
			ClientID:     p.cfg.ClientID,
			ClientSecret: p.cfg.ClientSecret,
			RedirectURL:  p.cfg.RedirectURL,
			Endpoint:     found.Endpoint(),
			Scopes:       append([]string{oidc.ScopeOpenID}, p.cfg.Scopes...),
		},
		verifier: found.VerifierContext(keep, &oidc.Config{ClientID: p.cfg.ClientID, SupportedSigningAlgs: algorithms,
			Now: func() time.Time { return time.Now().Add(-leeway) }}),
		provider: found, loopback: p.cfg.Loopback,
	}

	for _, u := range []string{e.oauth.Endpoint.AuthURL, e.oauth.Endpoint.TokenURL} {
		if err := requireHTTPS(u, p.cfg.Loopback); err != nil {
			return nil, err
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()

	p.ready = e
	return e, nil
}

// Flow is a sign-in in progress. The browser keeps it, in a cookie that scripts cannot read.
type Flow struct {
	State    string
	Nonce    string
	Verifier string // RFC 7636 §4.1
	Begun    int64  // seconds since 1970
}

// Encode returns the text of the cookie, DecodeFlow reads it.
func (f Flow) Encode() string {
	return fmt.Sprintf("%s.%s.%s.%d", f.State, f.Nonce, f.Verifier, f.Begun)
}

// DecodeFlow reads what [Flow.Encode] wrote.
func DecodeFlow(text string) (f Flow, err error) {
	errNoFlow := fmt.Errorf("%w: there is no sign-in in progress in this browser", ErrRefused)
	parts := strings.Split(text, ".")
	if len(parts) != 4 || len(text) > 512 {
		return Flow{}, errNoFlow
	}

	// An empty state or nonce would match a response that has none.
	if slices.Contains(parts, "") {
		return Flow{}, errNoFlow
	}

	f = Flow{State: parts[0], Nonce: parts[1], Verifier: parts[2]}
	if _, err := fmt.Sscan(parts[3], &f.Begun); err != nil {
		return Flow{}, errNoFlow
	}
	return f, nil
}

// Start returns the URL to send the browser to, and the flow that it keeps. fresh forces the user to authenticate again,
// whatever session they have at the provider (OpenID Connect Core §3.1.2.1, prompt and max_age). Entra expires the ID token
// max_age after the authentication, so 0 would yield an expired one.
func (p *Provider) Start(ctx context.Context, now time.Time, fresh bool) (to string, f Flow, err error) {
	e, err := p.discover(ctx)
	if err != nil {
		return "", f, err
	}
	f = Flow{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), Begun: now.Unix()}
	opts := []oauth2.AuthCodeOption{oidc.Nonce(f.Nonce), oauth2.S256ChallengeOption(f.Verifier)}
	if fresh {
		opts = append(opts, oauth2.SetAuthURLParam("prompt", "login"), oauth2.SetAuthURLParam("max_age", strconv.Itoa(loginAge)))
	}
	return e.oauth.AuthCodeURL(f.State, opts...), f, nil
}

// Person is a user whom the provider has authenticated.
type Person struct {
	Subject string // of the ID token; the provider never gives it to someone else
	Roles   []rbac.Assignment
	User    string // see [admin.Principal]
	Groups  []string
	At      time.Time // of the last authentication at the provider (auth_time); zero: unknown
}

// Principal returns the user at the console.
func (p Person) Principal() admin.Principal {
	return admin.Principal{Kind: admin.ByOIDC, Name: p.Subject, Assignments: p.Roles, User: p.User, Groups: p.Groups}
}

// Finish checks the query of the callback against the flow and fetches the ID token. Errors wrap [ErrRefused], or come from
// contacting the provider.
func (p *Provider) Finish(ctx context.Context, now time.Time, f Flow, query url.Values) (Person, error) {
	refuse := func(format string, args ...any) (Person, error) {
		return Person{}, fmt.Errorf("%w: "+format, append([]any{ErrRefused}, args...)...)
	}

	// The state ties the response to this browser, which prevents cross-site request forgery. The issuer, if the response names
	// one, prevents a mix-up of providers (RFC 9207 §2.4).
	begun := time.Unix(f.Begun, 0)
	switch {
	case len(query["state"]) != 1 || subtle.ConstantTimeCompare([]byte(query.Get("state")), []byte(f.State)) != 1:
		return refuse("the response belongs to another sign-in")
	case now.Before(begun.Add(-leeway)) || now.Sub(begun) > flowTime:
		return refuse("it took too long")
	case query.Get("error") != "":
		return refuse("the provider says %q", audit.Text(query.Get("error"), 100))
	case len(query["code"]) != 1:
		return refuse("the response has no code")
	case len(query["iss"]) > 0 && query.Get("iss") != p.cfg.Issuer:
		return refuse("the response is from another provider")
	}

	e, err := p.discover(ctx)
	if err != nil {
		return Person{}, err
	}

	ctx, cancel := context.WithTimeout(oidc.ClientContext(ctx, p.cfg.Client), 2*requestTimeout)
	defer cancel()

	token, err := e.oauth.Exchange(ctx, query.Get("code"), oauth2.VerifierOption(f.Verifier))
	if err != nil {
		return refuse("the code was not accepted: %s", audit.Text(err.Error(), 200))
	}

	raw, ok := token.Extra("id_token").(string)
	if !ok {
		return refuse("the provider sent no ID token")
	}

	id, err := e.verifier.Verify(ctx, raw)
	if err != nil {
		return refuse("the ID token: %s", audit.Text(err.Error(), 200))
	}

	// The nonce ties the ID token to this sign-in, so that an earlier token cannot be replayed.
	if subtle.ConstantTimeCompare([]byte(id.Nonce), []byte(f.Nonce)) != 1 {
		return refuse("the ID token was issued for another sign-in")
	}

	return p.person(now, id, func() (claims, error) { return e.userInfo(ctx, token, id.Subject) })
}

// person reads the claims of a verified ID token. more asks for the claims that it does not hold.
func (p *Provider) person(now time.Time, id *oidc.IDToken, more func() (claims, error)) (Person, error) {
	refuse := func(format string, args ...any) (Person, error) {
		return Person{}, fmt.Errorf("%w: "+format, append([]any{ErrRefused}, args...)...)
	}
	var raw claims
	if err := id.Claims(&raw.all); err != nil {
		return refuse("its claims cannot be read")
	}
	if own := raw.duplicateClaim(); own != "" {
		return refuse("it has the claim %s in another spelling too", own)
	}
	if id.Subject == "" || audit.Text(id.Subject, maxSubject) != id.Subject {
		return refuse("its subject is not plain text of 1 to %d bytes", maxSubject)
	}

	// A token that has several audiences, or that names an authorized party, must name us as that party (§2, azp).
	azp := raw.text("azp")
	mustNameUs := len(id.Audience) > 1 || azp != ""
	if mustNameUs && azp != p.cfg.ClientID {
		return refuse("the ID token was issued for %q", audit.Text(azp, 100))
	}

	who := Person{Subject: id.Subject}

	// A time in the future would make the sign-in count as recent for too long, so it is treated as unknown.
	at, isNumber := raw.number("auth_time")
	inThePast := at > 0 && !time.Unix(at, 0).After(now.Add(leeway))
	if isNumber && inThePast {
		who.At = time.Unix(at, 0)
	}

	more = sync.OnceValues(more)
	who.User = raw.user(p.cfg.UserClaim, more)
	groups, err := raw.groups(p.cfg.GroupsClaim, more)
	if err != nil {
		return refuse("the groups of %s: %w", id.Subject, err)
	}

	for _, group := range groups {
		keepsGroup := who.User != "" && p.cfg.Roles[group] != nil
		if keepsGroup && !slices.Contains(who.Groups, group) {
			who.Groups = append(who.Groups, group)
		}
		for _, a := range p.cfg.Roles[group] {
			if !slices.Contains(who.Roles, a) {
				who.Roles = append(who.Roles, a)
			}
		}
	}

	if len(who.Roles) == 0 {
		return refuse("%s is in no group that has a role here, of %d that the provider named", id.Subject, len(groups))
	}
	if err := rbac.CheckAssignments(who.Roles); err != nil {
		return refuse("the groups of %s: %v", id.Subject, err)
	}

	return who, nil
}

// claims are the claims of a token, in whatever types the provider has them.
type claims struct{ all map[string]any }

// registered are the claims on which the validity of a token depends (RFC 7519 §4.1, OpenID Connect Core 1.0 §2).
var registered = []string{"iss", "sub", "aud", "exp", "nbf", "iat", "nonce"}

// duplicateClaim returns a registered claim that also appears in another spelling, such as "SUB", or "". The library takes the last of
// them, and a provider may let others add claims to its tokens.
func (c claims) duplicateClaim() string {
	for name := range c.all {
		for _, own := range registered {
			if name != own && strings.EqualFold(name, own) {
				return own
			}
		}
	}
	return ""
}

// user returns the claim that names a person, or "". An address counts only if the provider does not call it unverified
// (OpenID Connect Core 1.0 §5.1); Entra does not say.
func (c claims) user(name string, more func() (claims, error)) string {
	if name == "" {
		return ""
	}
	if _, there := c.find(name); !there {
		// If this fails the person has no user name, and can still do everything but get SSH certificates.
		c, _ = more()
	}

	verdict, hasVerdict := c.all["email_verified"]
	verified := verdict == true || verdict == "true"
	calledUnverified := hasVerdict && !verified
	if name == "email" && calledUnverified {
		return ""
	}

	user := c.text(name)
	if audit.Text(user, maxSubject) != user {
		return ""
	}
	return user
}

// find returns a claim. If there is none of that name, a name that begins with a slash is a JSON pointer (RFC 6901) through objects.
func (c claims) find(name string) (value any, there bool) {
	value, there = c.all[name]
	if there || !strings.HasPrefix(name, "/") {
		return value, there
	}

	value = c.all
	for member := range jsontext.Pointer(name).Tokens() {
		object, _ := value.(map[string]any)
		value, there = object[member]
	}
	return value, there
}

// text returns a claim that is a string, or "".
func (c claims) text(name string) string {
	value, _ := c.find(name)
	s, _ := value.(string)
	return s
}

func (c claims) number(name string) (int64, bool) {
	n, ok := c.all[name].(float64)
	return int64(n), ok && n == float64(int64(n))
}

// texts returns a claim that is a list of texts, or one text.
func (c claims) texts(name string) (out []string) {
	if s := c.text(name); s != "" {
		return []string{s}
	}

	value, _ := c.find(name)
	list, _ := value.([]any)
	for _, v := range list {
		if s, ok := v.(string); ok {
			out = append(out, s)
		}
	}
	return out
}
