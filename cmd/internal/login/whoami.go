package login

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/connection"
	"chancery/internal/plaintext"
)

func (cs Commands) identify(ctx context.Context, to connection.Target) (who api.Whoami, err error) {
	resp, err := cs.Send(ctx, to, api.ShowCaller.Operation, nil)
	if err != nil {
		return who, err
	}
	err = decode(resp, &who)
	return who, err
}

func decode(resp *http.Response, into any) error {
	defer resp.Body.Close()
	if err := json.UnmarshalRead(io.LimitReader(resp.Body, 1<<20), into); err != nil {
		return fmt.Errorf("reading the server's response: %w", err)
	}
	return nil
}

func until(expires time.Time) string {
	if expires.IsZero() {
		return ""
	}
	return ", until " + expires.UTC().Format(time.RFC3339)
}

// Getter sends a GET request as the flags of a command say, and returns where it went.
type Getter func(ctx context.Context, op api.Operation) (connection.Target, *http.Response, error)

// Whoami returns the command whoami.
func Whoami(get Getter) *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use: "whoami", Short: "Show who you are, on which server, and what you may do", Args: cobra.NoArgs,
		Example: "  whoami\n  whoami --context test --json",
		RunE: func(c *cobra.Command, _ []string) error {
			to, resp, err := get(c.Context(), api.ShowCaller.Operation)
			if err != nil {
				return err
			}

			var raw jsontext.Value
			if err := decode(resp, &raw); err != nil {
				return err
			}
			if asJSON {
				return printJSON(c, raw)
			}

			var who api.Whoami
			if err := json.Unmarshal(raw, &who); err != nil {
				return fmt.Errorf("reading the server's response: %w", err)
			}

			return plaintext.Printf(c.OutOrStdout(), "%s\nroles        %s\npermissions  %s\nserver       %s (%s)%s\n",
				cmdline.RequesterWithNotation(who.Requester), plaintext.Roles(who.Roles),
				rbac.Join(who.Permissions, " "), to.Server, to.Source, until(who.Expires))
		},
	}

	c.Flags().BoolVar(&asJSON, "json", false, "print the server's response")
	return c
}

func printJSON(c *cobra.Command, v any) error {
	text, err := json.Marshal(v, jsontext.WithIndent("  "))
	if err != nil {
		return err
	}
	return plaintext.Printf(c.OutOrStdout(), "%s\n", plaintext.Verbatim(plaintext.ShowControls(string(text))))
}
