package acme_test

import (
	"crypto"
	"crypto/ed25519"
	"crypto/mldsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"net/http"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"chancery/acme"
	"chancery/test/kit/expect"
)

// Unsigned requests get the directory and nonces, and nothing else; signed ones may fetch these too.
//
// Requirement (RFC 8555 §6.1, SHOULD): `Access-Control-Allow-Origin: *`, for clients in browsers.
//
// Requirement (RFC 8555 §6.3, MUST): GET of other resources gets 405 malformed.
//
// Requirement (RFC 8555 §6.3, MUST): POST-as-GET returns what GET would.
//
// Requirement (RFC 8555 §6.3, MUST): the directory and newNonce support both GET and POST-as-GET.
//
// Requirement (RFC 9773 §3, MUST): renewalInfo is in the directory.
func TestUnsignedRequests(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	o := c.ready("a.lab")
	challenge := c.authz(o.Authorizations[0]).Challenges[0].URL
	c.post(o.Finalize, csrFor(t, "a.lab")).into(t, 200, &o)

	get := func(r *http.Request) { r.Method = http.MethodGet }
	for _, url := range []string{c.kid, c.kid + "/orders", o.url, o.Finalize, o.Authorizations[0], challenge, o.Certificate,
		h.url + "/acme/new-account", h.url + "/acme/new-order", h.url + "/acme/new-authz", h.url + "/acme/key-change",
		h.url + "/acme/revoke-cert"} {
		a := c.send(url, nil, get)
		a.wants(t, 405, "malformed")
		expect.Equal(t, "Allow of "+url, a.header.Get("Allow"), "POST")
	}

	for path, status := range map[string]int{"/acme/directory": 200, "/acme/new-nonce": 204} {
		signed, plain := c.post(path, nil), c.send(h.url+path, nil, get)
		if status == 200 && !strings.Contains(string(plain.body), `"renewalInfo":"`+h.url+`/acme/renewal-info"`) {
			t.Errorf("the directory is %s, want renewalInfo in it", plain.body)
		}
		signed.wantStatus(t, status)
		plain.wantStatus(t, status)
		expect.Equal(t, "the body of POST-as-GET "+path, string(signed.body), string(plain.body))
		expect.Equal(t, "Access-Control-Allow-Origin of "+path, signed.header.Get("Access-Control-Allow-Origin"), "*")
		c.post(path, header{}).wants(t, 400, "malformed")
		c.send(h.url+path, nil).wants(t, 400, "malformed")
		c.send(h.url+path, body(sign(newKey(t), c.header(h.url+path), nil))).wants(t, 400, "malformed")
	}
}

// An account has what the client may set, and nothing that the server does not know.
//
// Requirement (RFC 8555 §7.1.1, MUST): `meta` is an object.
//
// Requirement (RFC 8555 §7.3, MUST): `orders` and unknown fields of a new account are ignored.
//
// Requirement (RFC 8555 §7.3, MUST NOT): unknown fields are shown in the account.
//
// Requirement (RFC 8555 §7.3, MUST): terms that must be agreed to are in the directory.
//
// Requirement (RFC 8555 §7.3, MUST): a client that does not agree gets no account.
//
// Requirement (RFC 8555 §7.3.2, MUST): changes to `orders`, `termsOfServiceAgreed`, unknown fields and, except for deactivation,
// `status` are ignored.
//
// Requirement (RFC 8555 §7.3.2, MUST): an update gets 200 and the account.
//
// Requirement (RFC 8555 §7.3.3, MUST): a client that must agree to terms gets 403 userActionRequired with a Link to them. Only new
// accounts are asked.
//
// Requirement (RFC 8555 §7.3.3, MUST): `instance` is a URL of a human-readable page.
//
// Requirement (RFC 8555 §7.3.4, MUST): if bindings are required, the directory says so.
//
// Requirement (RFC 8555 §7.3.4, MUST): the new account is returned with its `externalAccountBinding`.
func TestAccountObject(t *testing.T) {
	t.Parallel()

	const terms = "https://ca.example/terms/2"
	h := newHouse(t, with(printers), func(c *acme.Config) { c.TermsOfService = terms })
	c := h.client()
	bound := c.bind(h.binding(nil), nil, nil)
	options := header{
		"contact": []string{"mailto:a@b.c"}, "orders": "https://evil.example/", "status": "revoked", "surprise": 1,
		"externalAccountBinding": bound,
	}
	a := c.post("/acme/new-account", options)
	a.wants(t, 403, "userActionRequired")
	if !strings.Contains(string(a.body), `"instance":"`+terms+`"`) {
		t.Errorf("the problem is %s, want the instance %s", a.body, terms)
	}
	if links := a.header.Values("Link"); !strings.Contains(strings.Join(links, ""), "<"+terms+`>;rel="terms-of-service"`) {
		t.Errorf("the links are %q, want one to the terms of service", links)
	}

	options["termsOfServiceAgreed"] = true
	var got header
	a = c.post("/acme/new-account", options)
	a.into(t, 201, &got)
	c.kid = a.header.Get("Location")

	want := header{
		"status": "valid", "contact": []any{"mailto:a@b.c"}, "termsOfServiceAgreed": true, "orders": c.kid + "/orders",
		"externalAccountBinding": bound,
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the new account is %v, want %v", got, want)
	}

	delete(want, "externalAccountBinding")
	got = nil
	c.post(c.kid, header{"orders": "x", "termsOfServiceAgreed": false, "status": "revoked", "surprise": 1}).into(t, 200, &got)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the updated account is %v, want %v", got, want)
	}

	var dir struct {
		Meta struct {
			TermsOfService          string
			ExternalAccountRequired bool
		}
	}
	c.get(h.url+"/acme/directory", &dir)
	expect.Equal(t, "the directory's termsOfService", dir.Meta.TermsOfService, terms)
	expect.Equal(t, "the directory's externalAccountRequired", dir.Meta.ExternalAccountRequired, true)
}

// An account key is changed and nothing else; an Ed25519 key is as good as another. Deactivating an account does not revoke
// its certificates.
//
// Requirement (RFC 8555 §6.2, SHOULD): EdDSA with Ed25519 is accepted, and so is ML-DSA (RFC 9964). See also TestMLDSAAccount.
//
// Requirement (RFC 8555 §7.3.5, SHOULD NOT): a key change has other effects.
//
// Requirement (RFC 8555 §7.3.5, MUST NOT): a key change invalidates orders or authorizations.
//
// Requirement (RFC 8555 §7.3.6, SHOULD NOT): the certificates of a deactivated account are revoked.
func TestNewKeyOfAccount(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	ready, pending := c.ready("ready.lab"), c.order("pending.lab")
	_, next, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}

	link := h.url + "/acme/key-change"
	inner := sign(next, header{"alg": "EdDSA", "url": link, "jwk": jwk(next.Public())},
		body(header{"account": c.kid, "oldKey": jwk(c.key.Public())}))
	if a := c.post(link, inner); a.status != 200 {
		t.Fatalf("keyChange got the status %d, want 200: %s", a.status, a.body)
	}

	c.key = next
	c.prove(pending.Authorizations[0])
	for name, o := range map[string]order{"ready.lab": ready, "pending.lab": pending} {
		c.post(o.Finalize, csrFor(t, name)).into(t, 200, &o)
		o.mustBe(t, "valid")
	}

	c.post(c.kid, header{"status": "deactivated"})
	h.ca.mu.Lock()
	defer h.ca.mu.Unlock()

	for serial, cert := range h.ca.issued {
		if cert.Revoked != nil {
			t.Errorf("%s was revoked", serial)
		}
	}
}

// The largest request there is changes one ML-DSA-87 key for another. The new key orders, and the old one is refused.
func TestMLDSAAccount(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	link := h.url + "/acme/key-change"

	var previous crypto.Signer
	for range 2 {
		next, err := mldsa.GenerateKey(mldsa.MLDSA87())
		if err != nil {
			t.Fatal(err)
		}

		inner := sign(next, header{"alg": "ML-DSA-87", "url": link, "jwk": jwk(next.Public())},
			body(header{"account": c.kid, "oldKey": jwk(c.key.Public())}))
		if a := c.post(link, inner); a.status != 200 {
			t.Fatalf("keyChange got the status %d, want 200: %s", a.status, a.body)
		}
		previous, c.key = c.key, next
	}

	c.ready("pq.lab")
	c.key = previous
	c.post(c.kid, header{}).wants(t, 400, "malformed").wantDetail(t, "the signature does not verify")
}

// Orders, authorizations and challenges at each stage, member by member.
//
// Requirement (RFC 8555 §6.5, MUST): each successful response to a POST has a Replay-Nonce.
//
// Requirement (RFC 8555 §7.1.2.1, MUST): the list of orders is an object with the URLs of the account's orders. See also
// TestOrdersList.
//
// Requirement (RFC 8555 §7.1.2.1, SHOULD): pending orders are listed.
//
// Requirement (RFC 8555 §7.1.2.1, SHOULD NOT): invalid orders are listed.
//
// Requirement (RFC 8555 §7.1.3, MUST): pending and valid orders have `expires`.
//
// Requirement (RFC 8555 §7.1.3, MUST NOT): `identifiers` and `authorizations` of an order change.
//
// Requirement (RFC 8555 §7.1.4, MUST): valid authorizations have `expires`.
//
// Requirement (RFC 8555 §7.1.4, MUST): `wildcard` is absent from authorizations for other names.
//
// Requirement (RFC 8555 §7.5.1, MUST): unknown fields of a challenge response are ignored.
//
// Requirement (RFC 8555 §7.5.1, MUST): an authorization that became valid has `expires`.
//
// Requirement (RFC 8555 §7.5.1, SHOULD NOT): invalid challenges are removed from an authorization that became valid.
//
// Requirement (RFC 8555 §7.5.1, MUST): polling gets 200 while a validation is in progress.
//
// Requirement (RFC 8555 §8, MUST): a valid challenge has `validated`.
//
// Requirement (RFC 8555 §8, MUST): a challenge with `error` is invalid.
//
// Requirement (RFC 8555 §8, SHOULD): an invalid challenge has `error`. See also TestFailedChallengeEndsOrderAtOnce.
//
// Requirement (RFC 8555 §8.2, MUST): clients see the retry state through Retry-After and `error`. DIFFERS: `error` comes with the last
// attempt, as §8 allows it in invalid challenges only; administrators see each attempt. See also TestInspector.
//
// Requirement (RFC 8555 §8.2, SHOULD): Retry-After indicates when the state may change.
//
// Requirement (RFC 8555 §8.3, MUST): a token has at least 128 random bits: it has 256.
//
// Requirement (RFC 8555 §8.3, MUST NOT): a token has characters outside base64url.
//
// Requirement (RFC 8555 §8.4, MUST): the token of dns-01 is generated like that of http-01.
//
// Requirement (RFC 8737 §3, MUST): the token has at least 128 random bits.
//
// Requirement (RFC 8737 §3, MUST NOT): the token has characters outside base64url.
//
// Requirement (RFC 8738 §3, MUST): the authorization for an address has the type `ip`.
//
// Requirement (RFC 8738 §3, MUST): an address is written as in RFC 1123 or RFC 5952.
//
// Requirement (RFC 8738 §7, MUST NOT): dns-01 validates an address.
func TestOrderObjects(t *testing.T) {
	t.Parallel()
	h := newHouse(t)
	c := h.member()
	show := func(a answer, status int) (object header) {
		t.Helper()
		a.into(t, status, &object)
		return object
	}
	a := c.post("/acme/new-order", dnsNames("a.lab"))
	o, url := show(a, 201), a.header.Get("Location")
	link := o["authorizations"].([]any)[0].(string)
	expires := func(object header) {
		t.Helper()
		if at, err := time.Parse(time.RFC3339, object["expires"].(string)); err != nil || !at.After(time.Now()) {
			t.Errorf("the object is %v, want that it expires in the future", object)
		}
	}
	expires(o)
	z := show(c.post(link, nil), 200)
	if _, there := z["wildcard"]; there || len(z["challenges"].([]any)) != 3 {
		t.Errorf("the authorization is %v, want three challenges and no member wildcard", z)
	}
	for _, ch := range z["challenges"].([]any) {
		ch := ch.(header)
		if !regexp.MustCompile(`^[A-Za-z0-9_-]{43}$`).MatchString(ch["token"].(string)) || ch["status"] != "pending" || len(ch) != 4 {
			t.Errorf("a challenge is %v, want it pending, with four members and a token of 43 characters", ch)
		}
	}
	first := c.authz(link).Challenges[0]

	// While a validation is in progress, clients are told when to poll again.
	id := func(url string) string { return url[strings.LastIndexByte(url, '/')+1:] }
	if err := h.ledger.Write(t.Context(), acme.ChallengeProcessing{ID: id(first.URL), Authz: id(link), Now: time.Now()}); err != nil {
		t.Fatal(err)
	}
	a = c.post(first.URL, header{}) // a second response starts nothing
	ch := show(a, 200)
	expect.Equal(t, "the challenge's status", ch["status"], "processing")
	expect.Equal(t, "the challenge's error", ch["error"], nil)
	expect.Equal(t, "Retry-After", a.header.Get("Retry-After"), "1")
	expect.Equal(t, "the second Link", a.header.Values("Link")[1], "<"+link+`>;rel="up"`)
	show(c.post(link, nil), 200)

	good, failed := c.order("good.lab"), c.order("failed.lab")
	challenge := c.authz(good.Authorizations[0]).Challenges[0]
	c.provision(challenge)
	c.post(challenge.URL, header{"keyAuthorization": "x", "status": "invalid", "type": 5}) // members that it does not have
	proved := c.settle(good.Authorizations[0])
	proved.mustBe(t, "valid")
	proved.wantChallenges(t, 1, challenge.Type)
	z = show(c.post(good.Authorizations[0], nil), 200)
	expires(z)
	if at, err := time.Parse(time.RFC3339, z["challenges"].([]any)[0].(header)["validated"].(string)); err != nil ||
		time.Since(at) > time.Minute {
		t.Errorf("the authorization is %v, want a challenge that was validated just now", z)
	}
	c.post(c.authz(failed.Authorizations[0]).Challenges[0].URL, header{})
	invalid := c.settle(failed.Authorizations[0])
	invalid.failure(t)
	invalid.wantChallenges(t, 1, "http-01")

	var list struct{ Orders []string }
	c.get(c.kid+"/orders", &list)
	expect.Equal(t, "the account's orders", list.Orders, []string{good.url, url})

	// An address is named in one way, and no DNS record proves it.
	ip := c.authz(c.order("FD00:0::0:1").Authorizations[0])
	expect.Equal(t, "the address's identifier", ip.Identifier, acme.Identifier{Type: "ip", Value: "fd00::1"})
	ip.wantChallenges(t, 2, "http-01")
	expect.Equal(t, "its second challenge", ip.Challenges[1].Type, "tls-alpn-01")

	// The lists of an order never change; its names may appear in the commonName.
	var done order
	c.post(good.Finalize, header{"csr": csr(t, newKey(t), &x509.CertificateRequest{Subject: pkix.Name{CommonName: "good.lab"}})}).
		into(t, 200, &done)
	done.mustBe(t, "valid")
	expect.Equal(t, "the order's identifiers", done.Identifiers, good.Identifiers)
	expect.Equal(t, "the order's authorizations", done.Authorizations, good.Authorizations)
	expires(show(c.post(good.url, nil), 200))
}

// Error types are those of IANA's registry, and one of a draft that clients know.
//
// Requirement (RFC 8555 §6.7, MUST NOT): types that IANA did not register are used in ACME's namespace. DIFFERS: invalidProfile
// (draft-ietf-acme-profiles) and badAttestationStatement (draft-ietf-acme-device-attest), which clients expect.
func TestErrorTypes(t *testing.T) {
	source, err := os.ReadFile("problem.go")
	if err != nil {
		t.Fatal(err)
	}

	registered := " accountDoesNotExist alreadyReplaced alreadyRevoked badCSR badNonce badPublicKey badRevocationReason " +
		"badSignatureAlgorithm caa compound connection dns externalAccountRequired incorrectResponse invalidContact malformed " +
		"orderNotReady rateLimited rejectedIdentifier serverInternal tls unauthorized unsupportedContact unsupportedIdentifier " +
		"userActionRequired invalidProfile badAttestationStatement "
	all := regexp.MustCompile(`= errorNS \+ "(\w+)"`).FindAllSubmatch(source, -1)
	for _, m := range all {
		if !strings.Contains(registered, " "+string(m[1])+" ") {
			t.Errorf("%s is not registered", m[1])
		}
	}

	if len(all) != len(strings.Fields(registered)) {
		t.Errorf("%d types", len(all))
	}
}

// A credential for one interface works for no other: a binding's key, bearer tokens, names of policies.
//
// Threat ACME-27 (ACME): Credential used at another endpoint. Defence: denied by default. See also TestAttack_ACME_27*.
func TestAttack_ACME_27_CredentialOfAnotherInterface(t *testing.T) {
	t.Parallel()

	two := printers
	h := newHouse(t, withText(&two))
	b := h.binding(func(b *acme.Binding) { b.Reusable = true })
	c := h.client()
	there := h.url + "/acme/web/new-account"

	// of another provisioner
	c.post(there, header{"externalAccountBinding": c.bind(b, header{"url": there}, nil)}).wants(t, 401, "unauthorized")
	c.post("/acme/new-account", header{"externalAccountBinding": header{"kid": b.ID, "key": b64(b.Key)}}).wants(t, 400, "malformed")

	for _, bearer := range []string{"Bearer " + b64(b.Key), "Bearer " + b.ID, "Basic " + b64([]byte(b.ID+":"+b64(b.Key)))} {
		text := body(sign(c.key, c.header(h.url+"/acme/new-account"), []byte("{}")))
		c.send(h.url+"/acme/new-account", text, func(r *http.Request) { r.Header.Set("Authorization", bearer) }).
			wants(t, 403, "externalAccountRequired")
	}

	for _, kid := range []string{b.ID, h.url + "/acme/account/" + b.ID, "default", "printers", h.url + "/acme/directory"} {
		c.kid = kid
		c.post("/acme/new-order", dnsNames("a.lab")).wants(t, 400, "accountDoesNotExist")
		mac := c.bind(b, header{"kid": kid, "nonce": c.nonce(), "url": h.url + "/acme/new-order"}, body(dnsNames("a.lab")))
		c.send(h.url+"/acme/new-order", body(mac)).wants(t, 400, "badSignatureAlgorithm")
	}

	c.kid = ""
	c.enrol(b)
	for _, profile := range []string{"default", "printers", "tls-server", b.ID} { // tls-server is the provisioner's, but not offered
		options := dnsNames("a.lab")
		options["profile"] = profile
		c.post("/acme/new-order", options).wants(t, 400, "invalidProfile")
	}

	if h.ca.prepared.Load() != 0 {
		t.Error("a certificate was prepared")
	}
}

// Challenges that nobody offered or knows, and odd answers, prove nothing and break nothing.
//
// Threat ACME-28 (ACME): Unknown challenge or odd response. Defence: never counts as a validation.
//
// Requirement (RFC 8555 §7.5.1, MUST): a response that is not an object gets an HTTP error.
func TestAttack_ACME_28_UnknownChallenges(t *testing.T) {
	t.Parallel()

	provisioner := `{}`
	h := newHouse(t, withText(&provisioner))
	c := h.member()
	o := c.order("a.lab")
	first := c.authz(o.Authorizations[0]).Challenges[0]
	for _, odd := range []string{`[]`, `null`, `"x"`, `5`, `{`, `{}{}`, `{"a":1,"a":2}`, "\xa0", "\x80"} {
		c.post(first.URL, odd).wants(t, 400, "malformed")
	}

	for _, path := range []string{"device-attest-01", "AAAAAAAAAAAAAAAAAAAAAA", first.Token, ""} {
		c.post("/acme/challenge/"+path, header{}).wants(t, 404, "unauthorized")
	}

	// A type that this version does not know, as another one may have left it.
	account := strings.TrimPrefix(c.kid, h.url+"/acme/account/")
	one := func(n string) string { return strings.Repeat(n, 21) + "A" }
	for i, odd := range []string{
		`{}`, `{"attObj":""}`, `{"attObj":"oA"}`, `{"attObj":null}`, `{"attObj":{"fmt":{},"attStmt":{"x5c":[]}}}`,
	} {
		authz, challenge := one(string(rune('B'+i))), one(string(rune('b'+i)))
		err := h.ledger.Write(t.Context(), acme.CreateAuthz{
			Authz: acme.Authz{
				ID: authz, Account: account, Name: authzOf(t, h, o).Name, Status: acme.Pending, Created: time.Now(),
				Expires: time.Now().Add(time.Hour),
				Challenges: []acme.Challenge{
					{ID: challenge, Authz: authz, Type: "device-attest-01", Token: first.Token, Status: acme.Pending},
				},
			},
		})
		if err != nil {
			t.Fatal(err)
		}

		c.post("/acme/challenge/"+challenge, json.RawMessage(odd))
		c.settle(h.url+"/acme/authz/"+authz).failure(t).wantKind(t, "the response "+odd, "unauthorized")
	}

	provisioner = `{"challenges": ["dns-01"]}` // http-01 is not offered any more
	c.prove(o.Authorizations[0]).mustBe(t, "invalid")
	expect.Equal(t, "the number of connections to the target", h.web.conns.Load(), 0)
}
