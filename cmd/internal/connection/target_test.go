package connection_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/cmd/internal/connection"
)

// store makes the contexts prod and test, of which prod is the current one.
func store(t *testing.T) {
	t.Helper()

	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "CHANCERY_") {
			t.Setenv(name, "")
		}
	}

	t.Setenv("CHANCERY_CONFIG_DIR", t.TempDir())
	for _, name := range []string{"test", "prod"} {
		c := connection.Context{Name: name, Server: "https://" + name + ".example", Token: name + "-token"}
		if err := c.Save([]byte("roots")); err != nil {
			t.Fatal(err)
		}
		if err := c.Use(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestPrecedence(t *testing.T) {
	type target = connection.Target
	const elsewhere = "URL=https://other.example TOKEN=variable ROOT=variable.pem"
	for name, c := range map[string]struct {
		flags     target
		variables string
		options   connection.Options
		want      string // server, token and roots
	}{
		"current context":         {want: "https://prod.example prod-token prod.pem"},
		"variables":               {variables: elsewhere, want: "https://other.example variable variable.pem"},
		"named context":           {flags: target{Context: "Test"}, variables: elsewhere, want: "https://test.example test-token test.pem"},
		"context in a variable":   {variables: "CONTEXT=test " + elsewhere, want: "https://test.example test-token test.pem"},
		"server before context":   {flags: target{Server: "https://x"}, variables: "CONTEXT=test", want: "https://x  ."},
		"context of the server":   {flags: target{Server: "https://TEST.example:443/"}, want: "https://test.example test-token test.pem"},
		"another port":            {flags: target{Server: "https://prod.example:8443"}, want: "https://prod.example:8443  ."},
		"without TLS":             {variables: "URL=http://prod.example", want: "http://prod.example  ."},
		"host as a user name":     {variables: "URL=https://prod.example@x", want: "https://prod.example@x  ."},
		"token in a variable":     {variables: "TOKEN=variable", want: "https://prod.example variable prod.pem"},
		"roots of another server": {variables: "ROOT=variable.pem", want: "https://prod.example prod-token prod.pem"},
		"flag before variable":    {flags: target{Token: "flag"}, variables: "CLIENT_CERT=c", want: "https://prod.example flag prod.pem"},
		"CI system":               {options: connection.Options{Vouched: true}, want: "https://prod.example  prod.pem"},
		"chancery-sign": {
			flags: target{TokenFile: "file"}, variables: elsewhere, options: connection.Options{MixVariables: true},
			want: "https://other.example variable variable.pem",
		},
	} {
		t.Run(name, func(t *testing.T) {
			store(t)
			for pair := range strings.FieldsSeq(c.variables) {
				name, value, _ := strings.Cut(pair, "=")
				t.Setenv("CHANCERY_"+name, value)
			}

			if err := c.flags.Resolve(c.options); err != nil {
				t.Fatal(err)
			}

			token, err := c.flags.Bearer()
			if got := c.flags.Server + " " + token + " " + filepath.Base(c.flags.Roots); got != c.want || err != nil {
				t.Errorf("got %q, %v; want %q", got, err, c.want)
			}
		})
	}
}

func TestRunningProgramFollowsItsContext(t *testing.T) {
	store(t)
	var running connection.Target
	if err := running.Resolve(connection.Options{}); err != nil {
		t.Fatal(err)
	}

	for _, next := range []struct{ server, want string }{{"https://prod.example", "next"}, {"https://other.example", ""}} {
		c := connection.Context{Name: "prod", Server: next.server, Token: "next"}
		if err := c.Save(nil); err != nil {
			t.Fatal(err)
		}
		if token, err := running.Bearer(); token != next.want {
			t.Errorf("after a login to %s it sends %q, %v", next.server, token, err)
		}
	}
}

func FuzzParseServer(f *testing.F) {
	for _, seed := range []string{"ca.example", "HTTPS://CA.example:443/console/keys?q=1", "https://[::1]:8443/", "http://x", "a@b"} {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, text string) {
		server, err := connection.ParseServer(text)
		if err != nil {
			return
		}
		if again, err := connection.ParseServer(server); again != server {
			t.Errorf("%q is %q, and then %q, %v", text, server, again, err)
		}
	})
}
