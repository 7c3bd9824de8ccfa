package kit

import (
	"net/http"
	"strings"
	"time"

	"chancery/admin"
	"chancery/feature/connect"
)

// Site returns the object that writes the lines that connect a program.
func (s Shell) Site() connect.Site {
	return connect.Site{
		URL: s.URL, HTTPURL: s.HTTPURL, RootSHA256: s.RootSHA256, BinDir: s.BinDir, HTTP01Port: s.HTTP01Port, DevDir: s.DevDir,
		WithoutVault: s.WithoutVault, RootPEM: s.RootPEM, Clients: s.Clients,
	}
}

// Pane is what to paste for one client. Several are shown as tabs: {{template "panes" (.With .Data.Panes)}}.
type Pane struct {
	Client, Title string
	Parts         []PanePart
}

// PanePart is lines with what to do with them, if that needs saying.
type PanePart struct {
	Text string
	Code Snippet
}

// ACMEInstructions says what to do with the commands of a [connect.ACMEClient].
func (v *View) ACMEInstructions() string {
	if v.Site.Shell.DevDir != "" {
		return v.Lang.Text("recipe.acmeDev")
	}
	return v.Lang.Text("recipe.acme")
}

// Panes returns snippets as a page shows them, each with the text recipe.CLIENT if there is one.
func (v *View) Panes(snippets []connect.Snippet) (out []Pane) {
	for _, r := range snippets {
		part := PanePart{Code: Snippet(r.Lines)}
		if key := "recipe." + r.Client; v.Lang.Has(key) {
			part.Text = v.Lang.Text(key)
		}
		if r.IsForACME() {
			part.Text = v.ACMEInstructions()
		}
		if r.NeedsClients {
			part.Text = v.Lang.Text("recipe.needsClients")
		}
		out = append(out, Pane{Client: r.Client, Title: r.Title, Parts: []PanePart{part}})
	}
	return out
}

// An API token that a request will make valid stays in the requester's browser, so that the server stores nothing that could
// authenticate with it. It is dropped after KeptTokenTime, and at sign-out.
const (
	KeptTokenTime   = time.Hour
	keptTokenCookie = CookieName + "-token-"
)

func keptToken(digest, token string, age int) *http.Cookie {
	id, _, _ := strings.Cut(digest, "-")
	c := sessionCookie(token, age)
	c.Name = keptTokenCookie + id
	return c
}

// KeepToken has the browser keep a token.
func KeepToken(w http.ResponseWriter, token string) {
	http.SetCookie(w, keptToken(admin.TokenDigest(token), token, int(KeptTokenTime/time.Second)))
}

// KeptToken returns the token with a digest, or "" if the browser does not have it.
func (r *Request) KeptToken(digest string) string {
	for _, c := range r.CookiesNamed(keptToken(digest, "", 0).Name) {
		if admin.TokenDigest(c.Value) == digest {
			return c.Value
		}
	}
	return ""
}

// DropToken has the browser forget the token with a digest.
func DropToken(w http.ResponseWriter, digest string) { http.SetCookie(w, keptToken(digest, "", -1)) }

func dropAllTokens(w http.ResponseWriter, r *Request) {
	for _, c := range r.Cookies() {
		if id, ok := strings.CutPrefix(c.Name, keptTokenCookie); ok {
			DropToken(w, id)
		}
	}
}
