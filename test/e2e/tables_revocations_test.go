package e2e

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/crypto/acme"
	"golang.org/x/crypto/ocsp"

	"chancery/api"
	"chancery/test/kit/await"
	"chancery/test/kit/site"
)

// access is something that a client can do until it is withdrawn. Each round starts from the same state, so use may spend it.
type access struct {
	use      func() error
	withdraw func()
}

// twins are two accesses of a kind. One is withdrawn. The other is the control: while it works, a refusal is not just an outage.
type twins struct {
	kind       string
	kept, gone access
}

// grantAll creates twins of every kind that can be withdrawn.
func (c *exposedCA) grantAll() {
	grant := func(kind string, create func(name string) access) {
		c.twins = append(c.twins, twins{kind, create("kept"), create("gone")})
	}

	revoke := sync.OnceFunc(func() { c.Run(0, "service-account", "revoke", c.leaked.name, "--reason", "leaked") })
	for _, d := range slices.Concat(accountTokens, invitations, acmeExternalKey) {
		c.twins = append(c.twins, twins{
			kind: "service account at " + d.name,
			kept: access{use: c.equipped(d, c.desk).knockAfresh},
			gone: access{c.equipped(d, c.leaked).knockAfresh, revoke},
		})
	}

	spend := func(v *visit) { c.check(v.knockAfresh()) }
	for _, one := range []struct {
		kind     string
		at       column
		withdraw func(*visit)
	}{
		{"key", slices.Concat(restAPI, sshAPI), func(v *visit) { blockKey(keyToCertify).apply(c.fullCA, []*visit{v}) }},
		{"certificate", slices.Concat(selfRenewal, estRenewal, spareLogin, adminListener), func(v *visit) { c.revoke(v.certificate) }},
		{"certificate", sshRenewal, func(v *visit) { c.Run(0, "ssh", "revoke", fmt.Sprint(v.sshCertificate.Serial)) }},
		{"single use", slices.Concat(estInvitation, sshInvitation, acmeExternalKey), func(v *visit) {
			spend(v)
			v.key = v.newKey() // the same request again would get the same certificate
		}},
		{"key", acmeExternalKey, func(v *visit) { c.Run(0, "acme", "eab", "revoke", v.externalKeys[0].KID) }},
		{"account", acmeAccount, func(v *visit) { c.check(v.acme.DeactivateReg(c.t.Context())) }},
		{"account key", acmeAccount, func(v *visit) { c.check(withoutNonces(v.acme).AccountKeyRollover(c.t.Context(), v.newKey())) }},
		{"login", personLogin, c.logOut},
	} {
		for _, d := range one.at {
			grant(one.kind+" at "+d.name, func(string) access {
				v := c.equipped(d, c.desk)
				return access{v.knockAfresh, func() { one.withdraw(v) }}
			})
		}
	}

	grant("short token", c.grantShortToken)
	grant("invitation", c.grantInvitation)
	grant("ACME authorization", c.grantAuthorization)
	grant("ACME order", c.grantOrder)
	grant("session", c.grantSession)
	grant("person", c.grantPerson)
	grant("signing key", c.grantSigningKey)
	grant("tenant key", c.grantTenantKey)
	grant("policy", c.grantPolicy)
	grant("request", c.grantRequest)

	for source, isGood := range map[string]func(*x509.Certificate) error{
		"OCSP": c.goodByOCSP, "the CRL": c.goodByCRL, "the API": c.goodByAPI, "a search": c.goodBySearch,
	} {
		grant("good status by "+source, func(string) access {
			certificate := c.equipped(selfRenewal[0], c.desk).certificate
			return access{func() error { return isGood(certificate) }, func() { c.revoke(certificate) }}
		})
	}
}

// equipped returns a client that has its credential.
func (c *exposedCA) equipped(at *entryPoint, who caller) *visit {
	v := c.newVisit(at, who)
	c.check(v.equip())
	c.noteSecretsOf(v)
	return v
}

// knockAfresh leaves the client as it was, with all its passwords.
func (v *visit) knockAfresh() error {
	again := *v
	if v.acme != nil {
		again.acme = withoutNonces(v.acme)
	}
	return v.entryPoint.knock(&again)
}

// withoutNonces copies a client, which would otherwise be refused for a nonce from before a restart.
func withoutNonces(c *acme.Client) *acme.Client {
	return &acme.Client{Key: c.Key, KID: c.KID, DirectoryURL: c.DirectoryURL, HTTPClient: c.HTTPClient, RetryBackoff: c.RetryBackoff}
}

func (c *exposedCA) revoke(certificate *x509.Certificate) {
	c.call("POST", "certificates/"+hexSerial(certificate)+"/revoke", members{"reason": "cessationOfOperation"}, nil)
	c.revoked = append(c.revoked, certificate)
}

func (c *exposedCA) logOut(v *visit) {
	var list api.LoginList
	must1(c.front.API(c.web, v.token, "GET", "/api/v1/logins", nil, &list))
	own := slices.IndexFunc(list.Logins, func(l api.Login) bool { return l.Current })
	c.check(v.post(v.token, "/api/v1/logins/"+list.Logins[own].ID+"/revoke", members{}, nil))
}

func (c *exposedCA) grantShortToken(string) access {
	v := c.newVisit(signingUpload[0], c.desk)
	v.token = must1(v.shortToken("", "approle/login", v.appRole()))
	c.noteSecretsOf(v)
	return access{v.knockAfresh, func() { c.check(writeVault(c.web, c.front.URL(""), v.token, "auth/token/revoke-self", nil).failure()) }}
}

func (c *exposedCA) grantInvitation(string) access {
	v := c.newVisit(estInvitation[0], c.desk)
	var got api.Invitation
	c.call("POST", "enrol/invitations", api.InvitationRequest{Provisioner: "doors", Names: []string{v.host}}, &got)
	v.passwords = []string{got.Password}
	return access{v.knockAfresh, func() { c.call("POST", "enrol/invitations/"+got.ID+"/revoke", members{}, nil) }}
}

func (c *exposedCA) grantAuthorization(string) access {
	v := c.equipped(acmeAccount[0], c.desk)
	order := must1(v.acme.AuthorizeOrder(c.t.Context(), acme.DomainIDs(v.host)))
	return access{
		use:      func() error { return v.finalize(order) },
		withdraw: func() { c.check(v.acme.RevokeAuthorization(c.t.Context(), order.AuthzURLs[0])) },
	}
}

// grantOrder makes an order that is ready, and that its first certificate uses up.
func (c *exposedCA) grantOrder(string) access {
	v := c.equipped(acmeAccount[0], c.desk)
	order := must1(v.acme.AuthorizeOrder(c.t.Context(), acme.DomainIDs(v.host)))
	use := func() error { return v.finalize(order) }
	return access{use, func() { c.check(use()) }}
}

func (v *visit) finalize(order *acme.Order) error {
	_, _, err := withoutNonces(v.acme).CreateOrderCert(v.ca.t.Context(), order.FinalizeURL, v.csr(v.key, ""), false)
	return err
}

// grantSession keeps the cookie, which a browser would drop when it signs out.
func (c *exposedCA) grantSession(string) access {
	console := must1(url.Parse(c.front.URL("/console/")))
	browserWith := func(cookies []*http.Cookie) *http.Client {
		jar := must1(cookiejar.New(nil))
		jar.SetCookies(console, cookies)
		return &http.Client{Transport: c.web.Transport, Jar: jar}
	}

	who := c.desk
	who.person = &person{base: who.person.base, passkey: who.person.passkey, browser: browserWith(nil)}
	v := c.equipped(consoleEncrypt[0], who)
	cookies := v.person.browser.Jar.Cookies(console)
	return access{
		use: func() error {
			v.person.browser = browserWith(cookies)
			return v.knockAfresh()
		},
		withdraw: func() { _, _ = v.person.submit("sign-out", url.Values{}) }, // it leads to the sign-in page, which counts as an error
	}
}

func (c *exposedCA) grantPerson(name string) access {
	p := c.enrolPerson(name, clientRoles)
	p.browser.Transport = c.web.Transport
	return access{p.signIn, func() { c.enact("people", "remove", name) }}
}

func (c *exposedCA) grantSigningKey(name string) access {
	key := map[string]string{"kept": "digests", "gone": "misused"}[name]
	v := c.newVisit(nil, c.desk)
	return access{
		use: func() error {
			return v.post(v.token, "/v1/transit/sign/"+key, members{"input": []byte(rand.Text())}, nil)
		},
		withdraw: func() { c.Run(0, "key", "disable", key, "--reason", "misused") },
	}
}

func (c *exposedCA) grantTenantKey(name string) access {
	v := c.newVisit(kmsREST[0], c.desk)
	v.tenant = "ours-" + name
	c.Run(0, "encryption", "tenant", "create", v.tenant+"-key")
	return access{v.knockAfresh, func() { c.Run(0, "encryption", "tenant", "disable", v.tenant+"-key", "--reason", "left") }}
}

// grantRequest makes a request on which an officer can vote.
func (c *exposedCA) grantRequest(name string) access {
	ask := c.applying(map[string]string{"profiles/asked-" + name: c.policies["profiles/doors"]})
	id := waitingRequest.FindStringSubmatch(c.Run(5, ask...))[1]

	// The removal of a person cancels all requests, so the control is asked for again.
	if name == "kept" {
		c.askAgain = func() { id = waitingRequest.FindStringSubmatch(c.Run(5, ask...))[1] }
	}

	return access{
		use: func() error {
			out, code := c.Try("approve", "sign", id, "--officer", "alice", "--officer-key", filepath.Join(c.Dir, "alice.pem"))
			if code != 0 && code != 5 {
				return errors.New(out)
			}
			return nil
		},
		withdraw: func() { c.Run(0, "approve", "cancel", id) },
	}
}

func (c *exposedCA) grantPolicy(name string) access {
	v := c.newVisit(restAPI[0], c.desk)
	v.profile = name
	put := func(patch string) {
		c.putInForce(map[string]string{"profiles/" + name: patched(c.policies["profiles/doors"], patch)})
	}

	put(`{}`)
	return access{v.knockAfresh, func() { put(`{"requesters": ["nobody"]}`) }}
}

var errNotGood = errors.New("the certificate is not shown as good")

func goodIf(good bool) error {
	if good {
		return nil
	}
	return errNotGood
}

func bodyOf(answer *http.Response, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	return io.ReadAll(answer.Body)
}

func (c *exposedCA) goodByOCSP(certificate *x509.Certificate) error {
	request := must1(ocsp.CreateRequest(certificate, c.issuing, nil))
	der, err := bodyOf(c.web.Post("http://"+c.listeners.http+"/ocsp", "application/ocsp-request", bytes.NewReader(request)))
	if err != nil {
		return err
	}

	answer, err := ocsp.ParseResponse(der, c.issuing)
	if err != nil {
		return err
	}
	return goodIf(answer.Status == ocsp.Good)
}

func (c *exposedCA) goodByCRL(certificate *x509.Certificate) error {
	der, err := bodyOf(c.web.Get("http://" + c.listeners.http + "/crl/issuing.crl"))
	if err != nil {
		return err
	}

	list, err := x509.ParseRevocationList(der)
	if err != nil {
		return fmt.Errorf("%w: %.200q", err, der)
	}
	return goodIf(!site.Revokes(list, hexSerial(certificate)))
}

func (c *exposedCA) goodByAPI(certificate *x509.Certificate) error {
	var shown api.Summary
	if _, err := c.front.API(c.web, c.reader.token, "GET", "/api/v1/certificates/"+hexSerial(certificate), nil, &shown); err != nil {
		return err
	}
	return goodIf(shown.Revoked == nil)
}

// goodBySearch reads all pages, because a slow search stops early and says where to continue.
func (c *exposedCA) goodBySearch(certificate *x509.Certificate) error {
	isGood := func(s api.Summary) bool { return s.Serial == hexSerial(certificate) && s.Revoked == nil }

	for next := "/api/v1/certificates?q=" + certificate.DNSNames[0]; next != ""; {
		var found api.CertificatePage
		if _, err := c.front.API(c.web, c.reader.token, "GET", must1(url.Parse(next)).RequestURI(), nil, &found); err != nil {
			return err
		}
		if slices.ContainsFunc(found.Certificates, isGood) {
			return nil
		}
		next = found.Next
	}
	return errNotGood
}

// useEverything fills the tables. It leaves the newest rows, which are those that get damaged, to clients that no control depends on.
func (c *exposedCA) useEverything() {
	for _, d := range allEntryPoints {
		c.check(c.equipped(d, c.desk).knockAfresh())
	}

	_, csr := caRequest(c.t, "Mesh")
	c.enact("ca", "sign", "elsewhere", "--csr", csr, "--issuer", "root", "--permit", "any", "--valid-for", "360d")

	v := c.newVisit(nil, c.desk)
	body := must1(json.Marshal(members{"csr": v.csrPEM(v.key), "profile": v.profile}))
	request := newPost(c.front.URL("/api/v1/certificates"), v.token, "application/json", body)
	request.Header.Set("Idempotency-Key", rand.Text())
	var held site.Issued
	c.check(send(c.web, request, &held))
	c.Run(0, "cert", "hold", held.Serial)
	c.Run(0, "cert", "release", held.Serial)
}

// withdrawAll ends one of each pair. It goes backwards, so that the request is cancelled before a person is removed.
func (c *exposedCA) withdrawAll() {
	for _, pair := range slices.Backward(c.twins) {
		pair.gone.withdraw()
	}
	c.askAgain()

	last := c.revoked[len(c.revoked)-1]
	await.Until(c.t, "the CRL has all revocations", func() bool { return errors.Is(c.goodByCRL(last), errNotGood) })
}

// expectRefusals tries all that was withdrawn.
func (c *exposedCA) expectRefusals() {
	for _, pair := range c.twins {
		if pair.gone.use() == nil {
			c.t.Errorf("%s: the withdrawn one works again", pair.kind)
		}
	}
}

// expectService tries all that was not. Coming after the refusals, it shows that the server had not halted then.
func (c *exposedCA) expectService() {
	for _, pair := range c.twins {
		// Damage may cost a request, whereas a halt lasts.
		if pair.kept.use() == nil {
			continue
		}
		if err := pair.kept.use(); err != nil {
			c.t.Errorf("%s: the control fails: %s", pair.kind, c.explain(err))
		}
	}
}
