package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/plaintext"
)

// Listing is a list of the API in which resources that have IDs are looked up by a name, which several of them may share.
type Listing[T any] struct {
	Noun   string // as in "there is no ACME order for www.example"
	List   api.Operation
	Member string // of the response that holds the items
	Table  cmdline.Table[T]
}

// maxSearched bounds the items that are read to find a name.
const maxSearched = 5000

// Only returns the one item that matches. If there are several, it lists them on standard error and fails.
func (l Listing[T]) Only(c *cobra.Command, r *Remote, name string, query url.Values, matches func(T) bool) (none T, _ error) {
	found, err := l.Find(c, r, query, matches)
	if err != nil {
		return none, err
	}
	return l.Choose(c, name, found)
}

// Find returns the items that match. query narrows what the server sends.
func (l Listing[T]) Find(c *cobra.Command, r *Remote, query url.Values, matches func(T) bool) ([]T, error) {
	joined, more, err := r.Pages(c.Context(), api.Query[map[string]json.RawMessage]{Operation: l.List}, query, l.Member, maxSearched)
	if err != nil {
		return nil, err
	}
	if more { // the only match so far need not be the only one
		return nil, fmt.Errorf("there are more than %d to search for that name; give the ID or serial of the %s", maxSearched, l.Noun)
	}

	var items []T
	if err := json.Unmarshal(joined.Value[l.Member], &items); err != nil {
		return nil, fmt.Errorf("reading the server's response: %w", err)
	}

	return slices.DeleteFunc(items, func(item T) bool { return !matches(item) }), nil
}

// Choose is [Listing.Only] for items that were found already.
func (l Listing[T]) Choose(c *cobra.Command, name string, found []T) (none T, _ error) {
	if len(found) == 0 {
		return none, fmt.Errorf("there is no %s for %s", l.Noun, plaintext.Visible(name))
	}
	if len(found) == 1 {
		return found[0], nil
	}

	const maxListed = 20
	if err := l.Table.Write(c.ErrOrStderr(), found[:min(len(found), maxListed)]); err != nil {
		return none, err
	}

	return none, fmt.Errorf("%s has %d matches; give the ID or serial of one %s", plaintext.Visible(name), len(found), l.Noun)
}

// ByIDOrName runs an operation with a word as its ID. If the server has no such ID, it runs the operation with the ID that find returns for
// that name. So an ID needs neither a search nor the permission for one.
func ByIDOrName(word string, act func(id string) error, find func() (id string, err error)) error {
	asID := act(word)
	if !IsNotFound(asID) {
		return asID
	}

	id, err := find()
	if _, mayNotSearch := errors.AsType[StatusError](err); mayNotSearch {
		return asID
	}
	if err != nil {
		return err
	}

	return act(id)
}

var requestInAddress = regexp.MustCompile(`/(?:console|api/v1)/(?:[a-z-]+/)+([0-9a-f]{16})\b`)

// RequestID returns the ID of a request that a word means. Users also paste the address of a page about the request, or the end of a
// sentence.
func RequestID(word string) string {
	word = strings.ToLower(strings.TrimSpace(word))
	if found := requestInAddress.FindStringSubmatch(word); found != nil {
		return found[1]
	}
	return strings.TrimSuffix(word, ".")
}
