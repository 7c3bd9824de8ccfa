package login

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/v2"
	"net/url"
	"os"
	"os/exec"
	"os/user"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"chancery/api"
	"chancery/cmd/internal/connection"
	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/plaintext"
)

// The server's side of this file is package admin/logins.
const (
	pollEvery = time.Second
	// maxFailures is how many polls in a row may fail, as they do while a node restarts.
	maxFailures = 30
)

func (cs Commands) post[In, Out any](ctx context.Context, to connection.Target, op api.Action[In, Out], body In) (out Out, err error) {
	text, err := json.Marshal(body)
	if err != nil {
		return out, err
	}
	resp, err := cs.Send(ctx, to, op.Operation, text)
	if err != nil {
		return out, err
	}

	err = decode(resp, &out)
	return out, err
}

// inBrowser generates a token, and returns it once the user has confirmed its code in the console.
func (a *attempt) inBrowser(c *cobra.Command) (string, error) {
	var secret [32]byte
	rand.Read(secret[:]) // never fails
	token := connection.BrowserTokenPrefix + hex.EncodeToString(secret[:])
	digest := sha256.Sum256([]byte(token))
	ask := api.LoginRequest{TokenSHA256: hex.EncodeToString(digest[:]), Device: deviceName()}
	shown, err := a.post(c.Context(), a.Target, api.StartLogin, ask)
	if err != nil {
		return "", err
	}

	plaintext.Printf(c.ErrOrStderr(), "Open this page, on any device:  %s\nEnter this code:                %s\n\n"+
		"Waiting up to %d minutes for you to confirm. A program logs in with --token-file instead.\n",
		shown.URL, shown.Code, shown.ExpiresIn/60)
	if !a.noBrowser {
		openBrowser(shown.URL, a.Server)
	}

	return token, a.awaitConfirmation(c.Context(), token)
}

func (a *attempt) awaitConfirmation(ctx context.Context, token string) error {
	for failures := 0; ; {
		select {
		case <-ctx.Done():
			return interrupt.Err(ctx)
		case <-time.After(pollEvery):
		}

		answer, err := a.post(ctx, a.Target, api.PollLogin, api.LoginPoll{Token: token})
		switch {
		case err != nil && failures < maxFailures:
			failures++
		case err != nil:
			return err
		case answer.State == "waiting":
			failures = 0
		case answer.State == "confirmed":
			return nil
		default:
			return exit.Errorf(exit.Auth, "the login was denied, or its code has expired")
		}
	}
}

// deviceName helps the person to recognise this terminal.
func deviceName() string {
	name, _ := os.Hostname()
	if u, err := user.Current(); err == nil {
		name = u.Username + "@" + name
	}
	return strings.ToValidUTF8(name, "?")
}

// openBrowser tries to show the server's page to a user at this machine's own screen. The link is printed anyway.
func openBrowser(link, server string) {
	own, _ := url.Parse(server) // ParseServer made it
	u, err := url.Parse(link)
	if err != nil {
		return
	}

	isPage := (u.Scheme == "https" || u.Scheme == "http") && u.Hostname() == own.Hostname()
	if !isPage || !term.IsTerminal(int(os.Stderr.Fd())) || os.Getenv("SSH_CONNECTION") != "" {
		return
	}

	page := u.Scheme + "://" + u.Host + "/console/cli" // nothing else that the server chose reaches another program
	var opener *exec.Cmd
	switch {
	case runtime.GOOS == "darwin":
		opener = exec.Command("open", page)
	case runtime.GOOS == "windows":
		opener = exec.Command("rundll32", "url.dll,FileProtocolHandler", page)
	case os.Getenv("DISPLAY") != "" || os.Getenv("WAYLAND_DISPLAY") != "":
		opener = exec.Command("xdg-open", page)
	default:
		return
	}

	_ = opener.Start()
}

// endAtServer revokes the login of a context, if a person confirmed it in the browser and it still works.
func (cs Commands) endAtServer(ctx context.Context, stored *connection.Context) error {
	if !stored.FromBrowser() {
		return nil
	}

	to := connection.Target{Server: stored.Server, Roots: stored.RootsFile(), Credential: stored.Credential, Source: connection.LoggingIn}
	who, err := cs.identify(ctx, to)
	if err == nil {
		_, err = cs.post(ctx, to, api.RevokeLogin.For(who.Login), api.ReasonRequest{})
	}
	if exit.Code(err) == exit.Auth { // it has ended already
		return nil
	}

	return err
}
