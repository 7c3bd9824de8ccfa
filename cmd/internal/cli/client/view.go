package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/exit"
)

// View is a command that shows what the server says.
type View struct {
	API  Remote
	JSON bool
}

// Flags adds the flags of [Remote], and --json.
func (v *View) Flags(c *cobra.Command) {
	v.API.Flags(c)
	c.Flags().BoolVar(&v.JSON, "json", false, "print the server's response")
}

// Show fetches a response into a value and prints it, as JSON or as a table.
func (v *View) Show(c *cobra.Command, path string, into any, table func(io.Writer)) error {
	var raw json.RawMessage
	if err := v.API.Get(c.Context(), path, &raw); err != nil {
		return err
	}
	return v.Print(c, raw, into, table)
}

// Print prints a response as JSON, or decodes it into a value and prints the table.
func (v *View) Print(c *cobra.Command, raw json.RawMessage, into any, table func(io.Writer)) error {
	if v.JSON {
		return command.PrintJSON(c.OutOrStdout(), raw)
	}
	if err := json.Unmarshal(raw, into); err != nil {
		return fmt.Errorf("reading the server's response: %w", err)
	}
	w := cmdline.NewTable(c.OutOrStdout())
	table(w)
	return w.Flush()
}

// PrintItem prints an item that was taken from a list, as JSON or as a table.
func (v *View) PrintItem(c *cobra.Command, item any, table func(io.Writer)) error {
	raw, err := json.Marshal(item)
	if err != nil {
		return err
	}
	return v.Print(c, raw, &struct{}{}, table)
}

// Pages reads a list page by page until it has enough items.
func (v *View) Pages(c *cobra.Command, path string, q url.Values, member string, limit int) (raw json.RawMessage, more bool, err error) {
	if limit < 1 {
		return nil, false, exit.Errorf(exit.Usage, "--limit must be at least 1")
	}

	found := []json.RawMessage{}
	for {
		q.Set("limit", strconv.Itoa(min(limit-len(found), 500)))
		var page map[string]json.RawMessage
		if err := v.API.Get(c.Context(), path+"?"+q.Encode(), &page); err != nil {
			return nil, false, err
		}

		var items []json.RawMessage
		var link string
		for name, into := range map[string]any{member: &items, "next": &link} {
			if text, ok := page[name]; ok {
				err = errors.Join(err, json.Unmarshal(text, into))
			}
		}

		next, err2 := url.Parse(link)
		if err = errors.Join(err, err2); err != nil {
			return nil, false, fmt.Errorf("reading the server's response: %w", err)
		}

		found = append(found, items...)
		if more = link != ""; !more || len(found) >= limit {
			break
		}
		q.Set("before", next.Query().Get("before"))
	}

	raw, err = json.Marshal(map[string]any{member: found, "more": more})
	return raw, more, err
}

// List prints what [View.Pages] reads.
func (v *View) List(c *cobra.Command, path string, q url.Values, member string, limit int, into any, table func(io.Writer)) error {
	raw, more, err := v.Pages(c, path, q, member, limit)
	if err != nil {
		return err
	}
	if err := v.Print(c, raw, into, table); err != nil || !more || v.JSON {
		return err
	}
	_, err = fmt.Fprintln(c.ErrOrStderr(), "there are more: --limit")
	return err
}

// ActCommand builds the command for an act that needs no officers: the admin token does it, the ledger records it with its
// reason. act names both the command and the last part of its route.
func (r *Remote) ActCommand(act, arguments, short, what, base string, names command.Words) *cobra.Command {
	var reason string
	c := &cobra.Command{Use: act + " " + arguments, Short: short, RunE: func(c *cobra.Command, args []string) error {
		name, err := command.OneName(c, args)
		if err != nil {
			return err
		}

		body := map[string]any{"reason": reason}
		if force, err := c.Flags().GetBool("force"); err == nil && force {
			body["force"] = true
		}

		var none struct{}
		if err := r.Post(c.Context(), base+url.PathEscape(name)+"/"+act, body, &none); err != nil {
			return err
		}

		_, err = fmt.Fprintf(c.OutOrStdout(), "%s %s: %s done\n", what, name, act)
		return err
	}}

	r.Flags(c)
	c.Flags().StringVar(&reason, "reason", "", "the reason, recorded in the audit log")
	command.CompleteArg(c, names)
	return c
}
