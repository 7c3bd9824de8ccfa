package e2e

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/go-webauthn/webauthn/protocol/webauthncbor"

	"chancery/admin/adminapi"
	"chancery/test/fake/idp"
	"chancery/test/kit/consoletest"
)

// person uses the console by plain HTTP, with a passkey in software.
type person struct {
	base    string
	browser *http.Client
	passkey *consoletest.Authenticator

	formToken string // of the session
}

// enrolPerson invites a person, who creates a passkey, and has the officers approve that.
func (c *fullCA) enrolPerson(name string, roles []string) *person {
	p := &person{base: c.front.URL(""), browser: c.front.Client(), passkey: consoletest.NewAuthenticator(name)}
	p.browser.Jar = must1(cookiejar.New(nil))

	var invitation adminapi.Enrolment
	c.call("POST", "enrolments", adminapi.InviteRequest{Name: name, Roles: roles}, &invitation)
	_, secret, _ := strings.Cut(invitation.Link, "#")

	options, err := p.submit("enrol/options", url.Values{"secret": {secret}})
	c.check(err)
	_, err = p.submit("enrol/passkey", url.Values{"secret": {secret}, "label": {"phone"}, "assertion": {p.createPasskey(options)}})
	c.check(err)
	_, err = p.submit("enrol/finish", url.Values{"secret": {secret}, "passkeys": {"1"}, "alone": {"yes"}})
	c.check(err)

	var pending adminapi.ApprovalList
	c.call("GET", "approvals?state=pending", nil, &pending)
	if len(pending.Approvals) != 1 {
		c.t.Fatalf("%d requests are pending, want only that for %s", len(pending.Approvals), name)
	}
	c.Approve(pending.Approvals[0].ID)
	return p
}

// passkeyOptions is what the server tells a browser before it creates or uses a passkey.
type passkeyOptions struct {
	Challenge string
	User      struct{ ID string }
}

func readPasskeyOptions(text string) (o passkeyOptions) {
	if err := json.Unmarshal([]byte(text), &o); err != nil {
		panic(err)
	}
	return o
}

// createPasskey answers as navigator.credentials.create does, with the attestation format none (WebAuthn §6.5, §8.7).
func (p *person) createPasskey(options string) string {
	o := readPasskeyOptions(options)
	p.passkey.Handle = must1(base64.RawURLEncoding.DecodeString(o.User.ID))

	const presentVerifiedAttested = 0x45
	point := must1(p.passkey.Key.PublicKey.Bytes())
	es256 := must1(webauthncbor.Marshal(map[int]any{1: 2, 3: -7, -1: 1, -2: point[1:33], -3: point[33:]})) // RFC 9053 §7.1.1
	rp := sha256.Sum256([]byte("localhost"))
	id := p.passkey.ID
	counterAndAAGUID := make([]byte, 4+16)
	data := slices.Concat(rp[:], []byte{presentVerifiedAttested}, counterAndAAGUID, []byte{0, byte(len(id))}, id, es256)

	attestation := must1(webauthncbor.Marshal(members{"fmt": "none", "attStmt": members{}, "authData": data}))
	client := must1(json.Marshal(members{"type": "webauthn.create", "challenge": o.Challenge, "origin": p.base}))
	return string(must1(json.Marshal(members{
		"id": idp.B64(id), "rawId": idp.B64(id), "type": "public-key",
		"response": members{"clientDataJSON": idp.B64(client), "attestationObject": idp.B64(attestation)},
	})))
}

// signIn begins a new session, so that no page asks for the passkey again.
func (p *person) signIn() error {
	p.formToken = ""
	options, err := p.read(p.browser.Get(p.base + "/console/sign-in/options"))
	if err != nil {
		return err
	}

	challenge := must1(base64.RawURLEncoding.DecodeString(readPasskeyOptions(options).Challenge))
	assertion := p.passkey.Answer(challenge, func(a *consoletest.Assertion) {
		a.RP = "localhost"
		a.Origin = p.base
	})
	page, err := p.submit("sign-in", url.Values{"assertion": {assertion}, "to": {"/console/account"}})
	p.formToken = hiddenField(page, "form_token")
	return err
}

func hiddenField(page, name string) string {
	if field := regexp.MustCompile(`name="` + name + `" value="([^"]*)"`).FindStringSubmatch(page); field != nil {
		return field[1]
	}
	return ""
}

// submit sends a form, and returns the page to which that leads.
func (p *person) submit(path string, form url.Values) (string, error) {
	if p.formToken != "" {
		form.Set("form_token", p.formToken)
	}
	return p.read(p.browser.PostForm(p.base+"/console/"+path, form))
}

// read returns a page, or an error with the text of one that refuses or asks to sign in.
func (p *person) read(answer *http.Response, err error) (string, error) {
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()

	page, err := io.ReadAll(answer.Body)
	if err != nil {
		return "", err
	}
	if answer.StatusCode != http.StatusOK || answer.Request.URL.Path == "/console/sign-in" {
		return "", fmt.Errorf("%d %s: %s", answer.StatusCode, answer.Request.URL.Path, pageText(string(page)))
	}
	return string(page), nil
}

var (
	alertOnPage = regexp.MustCompile(`(?s)role="alert"[^>]*>(.*?)</p>`)
	mainOfPage  = regexp.MustCompile(`(?s)<main[^>]*>(.*)</main>`)
	markupTag   = regexp.MustCompile(`<[^>]*>`)
)

// pageText returns the alert of a page, or else all its content.
func pageText(page string) string {
	for _, part := range []*regexp.Regexp{alertOnPage, mainOfPage} {
		if found := part.FindStringSubmatch(page); found != nil {
			words := strings.Fields(html.UnescapeString(markupTag.ReplaceAllString(found[1], " ")))
			if len(words) > 0 {
				return strings.Join(words, " ")
			}
		}
	}
	return page
}

// confirmLogin confirms the code that chancery login shows.
func (p *person) confirmLogin(code string) error {
	form := url.Values{"code": {code}}
	page, err := p.submit("cli", form)
	if err != nil {
		return err
	}

	form.Set("confirm", hiddenField(page, "confirm"))
	_, err = p.submit("cli", form)
	return err
}
