package client

import (
	"context"
	"encoding/json"
	"fmt"
	"github.com/spf13/cobra"
	"io"
	"net/url"
	"strconv"

	"chancery/api"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// maxPage is the most items that the server puts on a page.
const maxPage = 500

// Pages reads a list page by page until it has enough items, and joins the pages. member is the JSON member that holds the items.
func (r *Remote) Pages[Page any](
	ctx context.Context, op api.Query[Page], query url.Values, member string, limit int,
) (joined Reply[Page], more bool, err error) {
	if limit < 1 {
		return joined, false, exit.Errorf(exit.Usage, "--limit must be at least 1")
	}

	found := []json.RawMessage{}
	for more = true; more && len(found) < limit; {
		query.Set("limit", strconv.Itoa(min(limit-len(found), maxPage)))
		text, err := r.read(ctx, op.Where(query).Operation, nil)
		if err != nil {
			return joined, false, err
		}

		items, next, err := splitPage(text, member)
		if err != nil {
			return joined, false, fmt.Errorf("reading the server's response: %w", err)
		}

		found = append(found, items...)
		more = next.String() != ""
		query.Set("before", next.Query().Get("before"))
	}

	text, err := json.Marshal(map[string]any{member: found, "more": more})
	if err != nil {
		return joined, false, err
	}
	joined, err = Decode[Page](text)
	return joined, more, err
}

// splitPage returns the items of a page as the server wrote them, and the link to the next page, which is empty on the last page.
func splitPage(text []byte, member string) (items []json.RawMessage, next *url.URL, err error) {
	var page map[string]json.RawMessage
	if err := json.Unmarshal(text, &page); err != nil {
		return nil, nil, err
	}

	var link string
	for name, into := range map[string]any{member: &items, "next": &link} {
		if page[name] == nil {
			continue
		}
		if err := json.Unmarshal(page[name], into); err != nil {
			return nil, nil, err
		}
	}

	next, err = url.Parse(link)
	return items, next, err
}

// List prints what [Remote.Pages] reads.
func (v *View) List[Page any](
	c *cobra.Command, op api.Query[Page], query url.Values, member string, limit int, table func(io.Writer, Page),
) error {
	joined, more, err := v.API.Pages(c.Context(), op, query, member, limit)
	if err != nil {
		return err
	}
	if err := v.Print(c, joined, table); err != nil {
		return err
	}

	if more && !v.JSON {
		plaintext.Printf(c.ErrOrStderr(), "there are more: --limit\n")
	}
	return nil
}
