package oidc_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"chancery/admin/oidc"
	"chancery/api/rbac"
	"chancery/test/fake/idp"
	"chancery/test/kit/expect"
)

var now = time.Now().Truncate(time.Second)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func config(i *idp.Issuer) oidc.Config {
	return oidc.Config{
		Issuer: i.URL, ClientID: idp.ClientID, ClientSecret: idp.Secret,
		RedirectURL: "https://ca.example/console/oidc/callback", Loopback: true,
		Roles: map[string][]rbac.Assignment{"pki": {{Role: rbac.RegistrationOfficer}}, "watch": {{Role: rbac.Auditor}}},
	}
}

// authorize is what a browser does at the provider.
func authorize(t *testing.T, i *idp.Issuer, to string) {
	t.Helper()
	q := must(url.Parse(to)).Query()
	if q.Get("code_challenge_method") != "S256" || q.Get("code_challenge") == "" || q.Get("state") == "" || q.Get("nonce") == "" ||
		q.Get("response_type") != "code" || q.Get("client_id") != idp.ClientID {
		t.Fatalf("no PKCE, state or nonce: %s", to)
	}
	i.Authorize(q)
}

func TestSignIn(t *testing.T) {
	i := idp.New(t)
	i.Now = now
	p := must(oidc.New(config(i)))
	to, flow, err := p.Start(t.Context(), now, false)
	if err != nil {
		t.Fatal(err)
	}

	authorize(t, i, to)
	flow = must(oidc.DecodeFlow(flow.Encode()))
	who, err := p.Finish(t.Context(), now, flow, url.Values{"state": {flow.State}, "code": {"good"}, "iss": {i.URL}})
	if err != nil {
		t.Fatalf("Finish: %v", err)
	}
	expect.Equal(t, "the subject", who.Subject, "u-17")
	expect.Equal(t, "the number of roles", len(who.Roles), 1)
	expect.Equal(t, "the time of the sign-in", who.At, now)

	pr := who.Principal()
	expect.Equal(t, "the requester", pr.Requester(), "oidc:u-17")
	expect.Equal(t, "May(IssueCertificates)", pr.May(rbac.IssueCertificates, rbac.Resource{}), true)
	expect.Equal(t, "May(Vote)", pr.May(rbac.Vote, rbac.Resource{}), false)

	to, _, _ = p.Start(t.Context(), now, true)
	if q := must(url.Parse(to)).Query(); q.Get("prompt") != "login" || q.Get("max_age") != "120" {
		t.Errorf("a fresh sign-in asks for %v", q)
	}
}

// finish signs in at a provider that was changed first.
func finish(t *testing.T, change func(*idp.Issuer)) (oidc.Person, error) {
	t.Helper()

	i := idp.New(t)
	i.Now = now
	change(i)
	p := must(oidc.New(config(i)))
	to, flow, err := p.Start(t.Context(), now, true)
	if err != nil {
		t.Fatal(err)
	}

	authorize(t, i, to)
	return p.Finish(t.Context(), now, flow, url.Values{"state": {flow.State}, "code": {"good"}})
}

// Entra ends the ID token with max_age after the authentication: the way back to us may take a moment longer.
func TestTokenThatHasJustEnded(t *testing.T) {
	for ago, good := range map[time.Duration]bool{0: true, 30 * time.Second: true, 2 * time.Minute: false} {
		_, err := finish(t, func(i *idp.Issuer) { i.Claims = map[string]any{"exp": time.Now().Add(-ago).Unix()} })
		if !good {
			expect.Error(t, fmt.Sprintf("a token that ended %s ago", ago), err, "expired")
		} else if err != nil {
			t.Errorf("a token that ended %s ago: got %v, want a sign-in", ago, err)
		}
	}
}

// A subject may have 255 characters (OpenID Connect Core 1.0 §2).
func TestLongSubject(t *testing.T) {
	who, err := finish(t, func(i *idp.Issuer) { i.Claims = map[string]any{"sub": strings.Repeat("s", 255)} })
	if err != nil {
		t.Fatalf("a subject of 255 bytes: %v", err)
	}
	expect.Equal(t, "the length of the subject", len(who.Subject), 255)

	_, err = finish(t, func(i *idp.Issuer) { i.Claims = map[string]any{"sub": strings.Repeat("s", 256)} })
	expect.Error(t, "a subject of 256 bytes", err, "its subject is not plain text of 1 to 255 bytes")
}

func TestGroupsInANestedClaim(t *testing.T) {
	i := idp.New(t)
	i.Now = now
	i.Claims = map[string]any{"groups": nil, "realm_access": map[string]any{"roles": []string{"mail", "pki"}}}

	cfg := config(i)
	cfg.GroupsClaim = "/realm_access/roles"
	p := must(oidc.New(cfg))
	to, flow, err := p.Start(t.Context(), now, false)
	if err != nil {
		t.Fatal(err)
	}

	authorize(t, i, to)
	who, err := p.Finish(t.Context(), now, flow, url.Values{"state": {flow.State}, "code": {"good"}})
	expect.ErrorIs(t, "Finish", err, nil)
	expect.Equal(t, "the roles", who.Roles, cfg.Roles["pki"])
}

// Okta and Authelia name groups at UserInfo alone; Entra names none for a user who is in too many.
func TestGroupsElsewhere(t *testing.T) {
	for name, c := range map[string]struct {
		claims, info map[string]any
		says         string // "": signed in
	}{
		"at UserInfo":  {map[string]any{"groups": nil}, map[string]any{"sub": "u-17", "groups": []string{"pki"}}, ""},
		"one, as text": {map[string]any{"groups": nil}, map[string]any{"sub": "u-17", "groups": "pki"}, ""},
		"of somebody else": {map[string]any{"groups": nil}, map[string]any{"sub": "u-18", "groups": []string{"pki"}},
			"another person"},
		"of two people": {map[string]any{"groups": nil}, map[string]any{"sub": "u-17", "SUB": "u-18", "groups": []string{"pki"}},
			"another person"},
		"of nobody":         {map[string]any{"groups": nil}, map[string]any{"groups": []string{"pki"}}, "another person"},
		"none there either": {map[string]any{"groups": nil}, map[string]any{"sub": "u-17"}, "no group"},
		"no UserInfo": {map[string]any{"groups": nil}, nil,
			"no claim groups, and UserInfo gives none: the provider has no such endpoint"},
		"the token has the word": {map[string]any{"groups": []string{}},
			map[string]any{"sub": "u-17", "groups": []string{"pki"}}, "no group"},
		"too many": {map[string]any{
			"groups": nil, "_claim_names": map[string]any{"groups": "src1"},
			"_claim_sources": map[string]any{"src1": map[string]any{"endpoint": "https://graph.example/x"}},
		}, map[string]any{"sub": "u-17"}, "too many for its token"},
	} {
		t.Run(name, func(t *testing.T) {
			who, err := finish(t, func(i *idp.Issuer) { i.Claims, i.Info = c.claims, c.info })
			if c.says != "" {
				expect.ErrorIs(t, "Finish", err, oidc.ErrRefused)
				expect.Error(t, "Finish", err, c.says)
				return
			}

			if err != nil {
				t.Fatalf("Finish: %v", err)
			}
			expect.Equal(t, "the number of roles", len(who.Roles), 1)
		})
	}
}

// WEB-21: whatever is wrong with what comes back, nobody is signed in.
func TestAttack_WEB_21_SpoiledSignIn(t *testing.T) {
	const evil = "http://127.0.0.1:9/evil"
	for name, c := range map[string]struct {
		spoil func(i *idp.Issuer)
		query func(q url.Values)
		flow  func(f *oidc.Flow)
		says  string
	}{
		"alg none": {spoil: func(i *idp.Issuer) {
			i.Header = map[string]any{"alg": "none"}
			i.Sign = func(string) string { return "" }
		}, says: "the ID token"},
		"HMAC by the secret": {spoil: func(i *idp.Issuer) {
			i.Header = map[string]any{"alg": "HS256"}
			i.Sign = func(in string) string {
				m := hmac.New(sha256.New, []byte(idp.Secret))
				m.Write([]byte(in))
				return idp.B64(m.Sum(nil))
			}
		}, says: "the ID token"},
		"another key": {
			spoil: func(i *idp.Issuer) { i.Sign = func(in string) string { return idp.Signature(i.Other, in) } }, says: "the ID token",
		},
		"a key of its own, jku": {spoil: func(i *idp.Issuer) {
			i.Header = map[string]any{"jku": evil, "x5u": evil, "kid": "../../k1' OR 1=1 --"}
			i.Sign = func(in string) string { return idp.Signature(i.Other, in) }
		}, says: "the ID token"},
		"a key of its own, jwk": {spoil: func(i *idp.Issuer) {
			point := must(i.Other.PublicKey.Bytes())
			i.Header = map[string]any{
				"jwk": map[string]any{"kty": "EC", "crv": "P-256", "x": idp.B64(point[1:33]), "y": idp.B64(point[33:])},
			}
			i.Sign = func(in string) string { return idp.Signature(i.Other, in) }
		}, says: "the ID token"},
		"no signature":   {spoil: func(i *idp.Issuer) { i.Sign = func(string) string { return "" } }, says: "the ID token"},
		"another client": {spoil: func(i *idp.Issuer) { i.Claims = map[string]any{"aud": "other"} }, says: "the ID token"},
		"several, made for other": {
			spoil: func(i *idp.Issuer) {
				i.Claims = map[string]any{"aud": []string{"other", idp.ClientID}, "azp": "other"}
			}, says: "issued for",
		},
		"several, made for nobody": {
			spoil: func(i *idp.Issuer) { i.Claims = map[string]any{"aud": []string{"other", idp.ClientID}} }, says: "issued for",
		},
		"another issuer": {
			spoil: func(i *idp.Issuer) { i.Claims = map[string]any{"iss": "https://evil.example"} }, says: "the ID token",
		},
		"expired": {
			spoil: func(i *idp.Issuer) { i.Claims = map[string]any{"exp": now.Add(-time.Hour).Unix()} }, says: "the ID token",
		},
		"another sign-in": {spoil: func(i *idp.Issuer) { i.Claims = map[string]any{"nonce": "other"} }, says: "another sign-in"},
		"no nonce":        {spoil: func(i *idp.Issuer) { i.Claims = map[string]any{"nonce": nil} }, says: "another sign-in"},
		"no group of ours": {
			spoil: func(i *idp.Issuer) { i.Claims = map[string]any{"groups": []string{"staff"}} }, says: "no group",
		},
		"groups as an object": {
			spoil: func(i *idp.Issuer) { i.Claims = map[string]any{"groups": map[string]any{"pki": true}} }, says: "no group",
		},
		"an e-mail, unverified": {spoil: func(i *idp.Issuer) {
			i.Claims = map[string]any{"groups": nil, "email": "pki", "email_verified": false, "roles": []string{"pki"}}
		}, says: "no claim groups"},
		"auditor and more": {
			spoil: func(i *idp.Issuer) { i.Claims = map[string]any{"groups": []string{"pki", "watch"}} }, says: "auditor",
		},
		"a subject that lies": {spoil: func(i *idp.Issuer) { i.Claims = map[string]any{"sub": "admin\u202e\n"} }, says: "subject"},
		"two subjects": {
			spoil: func(i *idp.Issuer) { i.Claims = map[string]any{"\u017fub": "admin"} }, says: "another spelling",
		},
		"no subject":                 {spoil: func(i *idp.Issuer) { i.Claims = map[string]any{"sub": ""} }, says: "subject"},
		"another state":              {query: func(q url.Values) { q.Set("state", "other") }, says: "another sign-in"},
		"no state":                   {query: func(q url.Values) { q.Del("state") }, says: "another sign-in"},
		"two states":                 {query: func(q url.Values) { q.Add("state", "x") }, says: "another sign-in"},
		"another code":               {query: func(q url.Values) { q.Set("code", "stolen") }, says: "not accepted"},
		"no code":                    {query: func(q url.Values) { q.Del("code") }, says: "no code"},
		"mixed up":                   {query: func(q url.Values) { q.Set("iss", "https://evil.example") }, says: "another provider"},
		"refused there":              {query: func(q url.Values) { q.Set("error", "access_denied") }, says: "access_denied"},
		"code of another's verifier": {flow: func(f *oidc.Flow) { f.Verifier = strings.Repeat("x", 43) }, says: "not accepted"},
		"old":                        {flow: func(f *oidc.Flow) { f.Begun = now.Add(-time.Hour).Unix() }, says: "too long"},
		"from the future":            {flow: func(f *oidc.Flow) { f.Begun = now.Add(time.Hour).Unix() }, says: "too long"},
	} {
		t.Run(name, func(t *testing.T) {
			i := idp.New(t)
			p := must(oidc.New(config(i)))
			to, flow, err := p.Start(t.Context(), now, false)
			if err != nil {
				t.Fatal(err)
			}

			authorize(t, i, to)
			q := url.Values{"state": {flow.State}, "code": {"good"}}
			if c.spoil != nil {
				c.spoil(i)
			}
			if c.query != nil {
				c.query(q)
			}
			if c.flow != nil {
				c.flow(&flow)
			}

			who, err := p.Finish(t.Context(), now, flow, q)
			if !errors.Is(err, oidc.ErrRefused) || !strings.Contains(err.Error(), c.says) || who.Subject != "" {
				t.Errorf("ATTACK WORKED: %+v %v; want %q", who, err, c.says)
			}

			for _, path := range i.Asked() {
				if strings.Contains(path, "evil") {
					t.Errorf("it asked %s", path)
				}
			}
		})
	}
}

func TestConfig(t *testing.T) {
	i := idp.New(t)
	for name, c := range map[string]struct {
		edit   func(*oidc.Config)
		reason string
	}{
		"http":           {func(c *oidc.Config) { c.Loopback = false }, "must be an https URL"},
		"no issuer":      {func(c *oidc.Config) { c.Issuer = "" }, "must be an https URL"},
		"user in issuer": {func(c *oidc.Config) { c.Issuer = "https://u@idp.example" }, "must be an https URL"},
		"no secret":      {func(c *oidc.Config) { c.ClientSecret = "" }, "client_secret and roles must be set"},
		"no roles":       {func(c *oidc.Config) { c.Roles = nil }, "client_secret and roles must be set"},
		"empty role":     {func(c *oidc.Config) { c.Roles = map[string][]rbac.Assignment{"g": nil} }, "name at least one role"},
		"odd role":       {func(c *oidc.Config) { c.Roles = map[string][]rbac.Assignment{"g": {{Role: "god"}}} }, "there is no role"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := config(i)
			c.edit(&cfg)
			_, err := oidc.New(cfg)
			expect.Error(t, "New", err, c.reason)
		})
	}

	// A provider that is down is not a refusal: it may come back.
	unavailable := idp.New(t)
	c := config(unavailable)
	unavailable.Close()
	_, _, err := must(oidc.New(c)).Start(t.Context(), now, false)
	expect.Error(t, "Start with a provider that is down", err, "contacting the OpenID provider")
	if errors.Is(err, oidc.ErrRefused) {
		t.Errorf("Start with a provider that is down: got the refusal %v, want a failure", err)
	}
}

func FuzzDecodeFlow(f *testing.F) {
	f.Add("a.b.c.1")
	f.Add("....")
	f.Fuzz(func(t *testing.T, text string) {
		flow, err := oidc.DecodeFlow(text)
		if err == nil && (flow.State == "" || flow.Nonce == "" || flow.Verifier == "") {
			t.Errorf("DecodeFlow(%q) = %+v, want an error or a state, a nonce and a verifier", text, flow)
		}
	})
}

// WEB-21: every address that the provider names is https, that of its keys, too: someone who can change them in transit can
// forge ID tokens.
func TestAttack_WEB_21_PlainKeys(t *testing.T) {
	for name, c := range map[string]struct {
		auth, token, keys string
		refused           string // the endpoint that the error names; "": no error
	}{
		"all https":      {"https", "https", "https", ""},
		"sign-in page":   {"http", "https", "https", "http://idp.example/a"},
		"token endpoint": {"https", "http", "https", "http://idp.example/t"},
		"keys":           {"https", "https", "http", "http://idp.example/k"},
		"keys in a file": {"https", "https", "file", "file://idp.example/k"},
	} {
		t.Run(name, func(t *testing.T) {
			var srv *httptest.Server
			srv = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				fmt.Fprintf(w,
					`{"issuer":%q,"authorization_endpoint":"%s://idp.example/a","token_endpoint":"%s://idp.example/t",`+
						`"jwks_uri":"%s://idp.example/k"}`, srv.URL, c.auth, c.token, c.keys)
			}))
			defer srv.Close()

			cfg := config(idp.New(t))
			cfg.Issuer, cfg.Loopback, cfg.Client = srv.URL, false, srv.Client()
			_, _, err := must(oidc.New(cfg)).Start(t.Context(), now, false)
			if c.refused != "" {
				expect.Error(t, "Start", err, fmt.Sprintf("%q, which is not https", c.refused))
			} else if err != nil {
				t.Errorf("Start: %v", err)
			}
		})
	}
}

func TestFingerprintCoversAllThatDecidesOnRoles(t *testing.T) {
	provider := idp.New(t)
	original := must(oidc.New(config(provider))).Fingerprint()

	for name, change := range map[string]func(*oidc.Config){
		"issuer":       func(c *oidc.Config) { c.Issuer += "/other" },
		"client":       func(c *oidc.Config) { c.ClientID = "other" },
		"groups claim": func(c *oidc.Config) { c.GroupsClaim = "other" },
		"user claim":   func(c *oidc.Config) { c.UserClaim = "other" },
		"scopes":       func(c *oidc.Config) { c.Scopes = []string{"other"} },
		"roles":        func(c *oidc.Config) { c.Roles["pki"] = c.Roles["watch"] },
		"secret":       func(c *oidc.Config) { c.ClientSecret = "other" },
	} {
		cfg := config(provider)
		change(&cfg)
		expect.Equal(t, "whether it covers the "+name, must(oidc.New(cfg)).Fingerprint() != original, name != "secret")
	}
}

func TestFinishReportsAProviderThatIsDown(t *testing.T) {
	cfg := config(idp.New(t))
	cfg.Client = &http.Client{Transport: &inMemory{isDown: true}}
	flow := oidc.Flow{State: "own", Begun: now.Unix()}

	_, err := must(oidc.New(cfg)).Finish(t.Context(), now, flow, url.Values{"state": {"own"}, "code": {"good"}})
	expect.ErrorIs(t, "Finish", err, errNoRoute)
}

func TestAuthenticationTimeOfZeroIsUnknown(t *testing.T) {
	who, err := finish(t, func(i *idp.Issuer) { i.Claims = map[string]any{"auth_time": 0} })
	expect.Outcome(t, "Finish", err, "")
	expect.Equal(t, "the time of the sign-in", who.At, time.Time{})
}
