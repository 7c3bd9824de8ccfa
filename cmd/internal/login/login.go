// Package login has the commands that chancery and chancery-sign share for stored logins: login, logout, context and whoami.
package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"chancery/api"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/connection"
	"chancery/internal/certfile"
	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/plaintext"
)

// Sender sends a request to a resolved target, which may lack a credential. It returns only successful responses.
type Sender func(ctx context.Context, to connection.Target, op api.Operation, body []byte) (*http.Response, error)

// Commands builds the commands for one program.
type Commands struct {
	Send        Sender
	OfficerKeys bool        // Send can authenticate with an officer's CLI key
	HasDevDir   func() bool // reports whether a development folder comes before the current context; may be nil
}

// attempt is one run of login.
type attempt struct {
	Commands
	connection.Target
	fingerprints []string
	noBrowser    bool
}

// Login returns the command login.
func (cs Commands) Login() *cobra.Command {
	a := attempt{Commands: cs}
	c := &cobra.Command{
		Use: "login [URL] --fingerprint SHA256", Short: "Log in to a server, and make it the default of all commands",
		Long: "Stores the server, its root certificate and your credential as a named context. Get the root's fingerprint from\n" +
			"somebody you trust. Without URL or CHANCERY_URL, it logs in to the current context again.\n\n" +
			"Users get a link and a code, and confirm in a browser on any device. Programs give --token-file,\n" +
			"or set CHANCERY_TOKEN or CHANCERY_TOKEN_FILE.",
		Example: "  login https://ca.example --fingerprint AB:CD:…\n" +
			"  login https://ca.example --fingerprint AB:CD:… --token-file token.txt\n" +
			"  login https://test.example --roots root.pem --token-file - --context test",
		Args: cobra.MaximumNArgs(1), PreRunE: refuseInherited, RunE: a.run,
	}

	f := c.Flags()
	f.StringSliceVar(&a.fingerprints, "fingerprint", nil, "`SHA256` of the root certificate; repeat it while a root is being replaced")
	f.StringVar(&a.Roots, "roots", "", "PEM `FILE` of the roots, instead of --fingerprint; default: those stored before, or the system's")
	f.StringVar(&a.Server, "server", "", "`URL` of the server, instead of the argument (CHANCERY_URL)")
	f.StringVar(&a.Context, "context", "", "`NAME` for this login; default: the server's host")
	f.StringVar(&a.TokenFile, "token-file", "", "log in with the API token in this `FILE`, or - for standard input")
	f.StringVar(&a.ClientCert, "client-cert", "", "log in to listen.admin with the client certificate in this PEM `FILE`")
	f.StringVar(&a.ClientKey, "client-key", "", "PEM `FILE` of the client certificate's private key")
	f.BoolVar(&a.noBrowser, "no-browser", false, "only print the link; do not open it")

	if cs.OfficerKeys {
		f.StringVar(&a.As, "officer", "", "log in as the officer of this `NAME`, with a CLI key; it also signs your requests and votes")
		f.StringVar(&a.AsKey, "officer-key", "", "`FILE` with that key (0600)")
	}

	c.MarkFlagsMutuallyExclusive("fingerprint", "roots")
	return c
}

// refuseInherited refuses the connection flags that all commands of chancery-sign inherit, where they would have no effect.
func refuseInherited(c *cobra.Command, _ []string) (err error) {
	c.InheritedFlags().VisitAll(func(f *pflag.Flag) {
		if f.Changed {
			err = exit.Errorf(exit.Usage, "%s does not take --%s; see %[1]s --help", c.CommandPath(), f.Name)
		}
	})
	return err
}

func (a *attempt) run(c *cobra.Command, args []string) error {
	if err := a.checkCredential(); err != nil {
		return err
	}

	if a.Server != "" {
		args = append(args, a.Server)
	}
	if len(args) > 1 {
		return exit.Errorf(exit.Usage, "give the URL once: as the argument, or with --server")
	}

	previous, err := a.chooseContext(args)
	if err != nil {
		return err
	}
	if err := a.readTokenVariables(c, len(args) > 0); err != nil {
		return err
	}

	if _, err := connection.Prepare(); err != nil {
		return err
	}
	if a.RootsPEM, err = a.chooseRoots(c.Context(), previous); err != nil {
		return err
	}

	a.Source = connection.LoggingIn
	if err := a.getCredential(c); err != nil {
		return err
	}

	who, err := a.identify(c.Context(), a.Target)
	if err != nil {
		return err
	}

	stored := connection.Context{
		Name: a.Context, Server: a.Server, Credential: a.Credential, Identity: cmdline.Requester(who.Requester), Expires: who.Expires,
	}
	if err := stored.Save(a.RootsPEM); err != nil {
		return err
	}
	if err := a.announce(c, &stored, who); err != nil {
		return err
	}

	if previous != nil && previous.Identity != stored.Identity {
		plaintext.Printf(c.ErrOrStderr(), "It replaces the login as %s. To keep several, give each a name with --context.\n",
			previous.Identity)
	}
	if previous != nil && previous.Token != stored.Token {
		previous.Pinned = stored.Pinned
		_ = a.endAtServer(c.Context(), previous) // nobody has its token any more, and it expires
	}

	return nil
}

// announce makes a stored login the current one, and says so. A program's login that was given a name leaves a person's in place.
func (a *attempt) announce(c *cobra.Command, stored *connection.Context, who api.Whoami) error {
	done := fmt.Sprintf("Logged in to %s as %s%s.", a.Server, plaintext.Visible(stored.Identity), until(stored.Expires))
	ofProgram := strings.HasPrefix(who.Requester, "machine:") && !isPersons(stored)
	current, _ := connection.Current() // a context that cannot be read is replaced
	if ofProgram && c.Flags().Changed("context") && current != nil && isPersons(current) {
		plaintext.Printf(c.OutOrStdout(), "%s The current context is still %s.\n"+
			"To use this login, give --context %s, or run: %s context use %[3]s\n",
			done, current.Name, stored.Name, cmdline.Name())
		return nil
	}

	if err := stored.Use(); err != nil {
		return err
	}

	plaintext.Printf(c.OutOrStdout(), "%s The current context is %s.\n", done, stored.Name)
	a.noteOverrides(c, stored)
	return nil
}

func isPersons(stored *connection.Context) bool {
	return stored.FromBrowser() || stored.As != "" || strings.HasSuffix(stored.Identity, cmdline.Requester("admin-token"))
}

// readTokenVariables takes the token from the environment if no flag gives a credential, unless it may be for another server.
func (a *attempt) readTokenVariables(c *cobra.Command, urlGiven bool) error {
	token := os.Getenv(connection.TokenVariable)
	file := os.Getenv(connection.TokenFileVariable)
	if a.Credential != (connection.Credential{}) || token+file == "" {
		return nil
	}

	name := connection.TokenVariable
	if token == "" {
		name = connection.TokenFileVariable
	}

	variable := os.Getenv(connection.ServerVariable)
	meant, _ := connection.ParseServer(variable)
	current, _ := named("") // without the variable, other commands send the token there
	switch {
	case variable == "" && current != nil && current.Server != a.Server:
		return exit.Errorf(exit.Usage, "%s is set, and may be for %s; give --token-file, or unset %[1]s to log in with a browser",
			name, current.Server)
	case variable != "" && meant != a.Server:
		return exit.Errorf(exit.Usage, "%s is set, but %s names another server; give --token-file, or unset %[1]s to log in with a browser",
			name, connection.ServerVariable)
	case variable == "" && !urlGiven:
		return exit.Errorf(exit.Usage, "%s is set; give the server's URL to log in with it, or unset it to log in with a browser", name)
	}

	a.Token = token
	if token == "" {
		a.TokenFile = file
	}

	plaintext.Printf(c.ErrOrStderr(), "Using the token from %s.\n", name)
	return nil
}

func (a *attempt) checkCredential() error {
	given := 0
	for _, flag := range []string{a.TokenFile, a.ClientCert, a.As} {
		if flag != "" {
			given++
		}
	}
	if given > 1 {
		return exit.Errorf(exit.Usage, "give one credential: a token, a client certificate or a CLI key")
	}
	return a.Check()
}

// chooseContext sets the name and the server. It returns the context that will be replaced, if that is for the same server.
func (a *attempt) chooseContext(args []string) (previous *connection.Context, err error) {
	if len(args) == 0 {
		variable := os.Getenv(connection.ServerVariable)
		meant, _ := connection.ParseServer(variable)
		byName := cmp.Or(a.Context, os.Getenv(connection.ContextVariable)) != ""
		previous, err = named(a.Context)
		switch {
		case err == nil && (variable == "" || byName || meant == previous.Server):
			a.Context = previous.Name
			a.Server = previous.Server
			return previous, nil
		case variable == "":
			return nil, fmt.Errorf("give the URL of the server: %w", err)
		}

		args = []string{variable}
	}

	if a.Server, err = connection.ParseServer(args[0]); err != nil {
		return nil, err
	}
	if a.Context, err = connection.ParseName(cmp.Or(a.Context, connection.DefaultName(a.Server))); err != nil {
		return nil, err
	}
	if previous, _ = connection.Load(a.Context); previous != nil && previous.Server != a.Server {
		return nil, exit.Errorf(exit.Usage, "the context %s is for %s; choose another name with --context, or log out of it first",
			a.Context, previous.Server)
	}

	return previous, nil
}

// chooseRoots returns the roots to store, as PEM; nil stands for the system's roots.
func (a *attempt) chooseRoots(ctx context.Context, previous *connection.Context) ([]byte, error) {
	if len(a.fingerprints) > 0 {
		wanted, err := connection.ParseFingerprints(a.fingerprints)
		if err != nil {
			return nil, err
		}

		roots, err := connection.FetchRoots(ctx, a.Server, wanted)
		var text []byte
		for _, root := range roots {
			text = append(text, certfile.PEM(root.Raw)...)
		}

		return text, err
	}

	if previous == nil {
		previous, _ = connection.ForServer(a.Server)
	}
	if previous != nil {
		a.Roots = cmp.Or(a.Roots, previous.RootsFile())
	}

	if a.Roots == "" {
		return nil, nil
	}

	text, err := connection.ReadFile(a.Roots)
	if err != nil {
		return nil, fmt.Errorf("trusted roots: %w", err)
	}
	roots, err := certfile.Certificates(text)
	if err != nil {
		return nil, fmt.Errorf("trusted roots: %s: %w", a.Roots, err)
	}

	return certfile.PEM(roots...), nil
}

// getCredential reads the token, and makes the paths of other credentials work from any folder.
func (a *attempt) getCredential(c *cobra.Command) (err error) {
	for _, path := range []*string{&a.ClientCert, &a.ClientKey, &a.AsKey} {
		if *path == "" {
			continue
		}
		if *path, err = filepath.Abs(*path); err != nil {
			return err
		}
	}

	switch {
	case a.TokenFile == "-":
		a.Token, err = readToken(c)
	case a.TokenFile != "" || a.Token != "":
		a.Token, err = a.Bearer()
	case a.Credential == connection.Credential{}:
		a.Token, err = a.inBrowser(c)
	}

	a.TokenFile = ""
	return err
}

// readToken reads standard input. A terminal is asked for one line, which it does not show.
func readToken(c *cobra.Command) (string, error) {
	in := c.InOrStdin()
	if f, ok := in.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		text, err := cmdline.AskSecret(c, "Paste the API token")
		if err != nil {
			return "", fmt.Errorf("reading the API token: %w", err)
		}
		return connection.ParseToken([]byte(text))
	}

	text, err := interrupt.Call(c.Context(), func() ([]byte, error) { return io.ReadAll(io.LimitReader(in, 1<<20)) })
	if err != nil {
		return "", fmt.Errorf("reading the API token: %w", err)
	}
	return connection.ParseToken(text)
}

// noteOverrides says what would keep commands from using the current context.
func (cs Commands) noteOverrides(c *cobra.Command, current *connection.Context) {
	var first string
	name := strings.ToLower(os.Getenv(connection.ContextVariable))
	server, _ := connection.ParseServer(os.Getenv(connection.ServerVariable))
	switch {
	case name == current.Name:
		return
	case name != "":
		first = connection.ContextVariable
	case cs.HasDevDir != nil && cs.HasDevDir():
		first = "the development folder ./data"
	case os.Getenv(connection.ServerVariable) != "" && server != current.Server:
		first = connection.ServerVariable
	default:
		first = connection.CredentialVariable()
	}

	if first != "" {
		plaintext.Printf(c.ErrOrStderr(), "Note: here %s comes first. To use this context, set %s=%s or give --context.\n",
			first, connection.ContextVariable, current.Name)
	}
}

// named returns the context of that name; for "", the context that CHANCERY_CONTEXT names or the current context.
func named(name string) (*connection.Context, error) {
	name = cmp.Or(name, os.Getenv(connection.ContextVariable), connection.CurrentName())
	if name == "" {
		return nil, exit.With(exit.Usage, errors.New("there is no current context; see "+cmdline.Name()+" login --help"))
	}
	return connection.Load(name)
}

// Logout returns the command logout.
func (cs Commands) Logout() *cobra.Command {
	var name string
	c := &cobra.Command{
		Use: "logout [NAME]", Short: "Log out of a server",
		Long:    "Removes the context, and revokes a login that you confirmed in the browser. An API token stays valid.",
		Example: "  logout\n  logout test",
		Args:    cobra.MaximumNArgs(1), ValidArgsFunction: CompleteNames, PreRunE: refuseInherited,
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				if name != "" || args[0] == "" {
					return exit.Errorf(exit.Usage, "name one context: as the argument, or with --context")
				}
				name = args[0]
			}

			stored, err := named(name)
			if err != nil {
				return err
			}

			unrevoked := cs.endAtServer(c.Context(), stored)
			if err := stored.Remove(); err != nil {
				return err
			}
			if unrevoked != nil {
				return fmt.Errorf("the context is removed, but its login stays valid%s: %w", until(stored.Expires), unrevoked)
			}

			err = plaintext.Printf(c.OutOrStdout(), "Logged out of %s. The context %s is removed.\n", stored.Server, stored.Name)
			if variable := connection.CredentialVariable(); variable != "" {
				plaintext.Printf(c.ErrOrStderr(), "Note: %s is still set, and commands use it until you unset it.\n", variable)
			}

			return err
		},
	}

	c.Flags().StringVar(&name, "context", "", "`NAME` of the login; default: the current one")
	_ = c.RegisterFlagCompletionFunc("context", CompleteNames) // the flag exists
	return c
}
