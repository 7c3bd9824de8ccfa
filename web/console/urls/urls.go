// Package urls builds every URL of the console, and checks return addresses ([Return]).
//
// html/template protects href and action, but treats hx-get and similar attributes as plain text. So handlers and templates
// take their URLs only from here, where every value is encoded: urls.Keys.Show(name), or {{url.Keys.Show .Name}}.
package urls

import (
	"fmt"
	neturl "net/url"
	"strconv"
	"strings"

	"chancery/internal/doclink"
)

// Path is the path, with query, of a page of this console. Only urls makes one, so
// that neither a link nor a redirect can lead elsewhere, and no value can add a
// parameter to it.
type Path string

const root = "/console/"

func join(segments ...string) Path {
	for i, s := range segments {
		segments[i] = neturl.PathEscape(s)
	}
	return Path(root + strings.Join(segments, "/"))
}

// FromPattern fills in the pattern of a route, such as /console/keys/{name}, with the value of each wildcard.
func FromPattern(pattern string, value func(wildcard string) string) Path {
	segments := strings.Split(strings.TrimPrefix(pattern, root), "/")
	for i, segment := range segments {
		if strings.HasPrefix(segment, "{") {
			segments[i] = value(strings.Trim(segment, "{}"))
		}
	}
	return join(segments...)
}

// Manual is a cited page or section of the manual, such as docs/operating/backup.md#test-a-backup.
func Manual(cited string) Path { return Path(doclink.Path(cited)) }

// With adds a query from pairs of name and value, leaving out empty values.
func (p Path) With(pairs ...string) Path {
	v := neturl.Values{}
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			v.Set(pairs[i], pairs[i+1])
		}
	}
	if len(v) == 0 {
		return p
	}
	return p + Path("?"+v.Encode())
}

func number(n uint64) string { return strconv.FormatUint(n, 10) }

// cursor is a position in a list; 0 is its beginning.
func cursor[N int64 | uint64](n N) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprint(n)
}

// joinNamed is a page of something with a name, or the list if nothing can have that name.
func joinNamed(list, name string, page ...string) Path {
	if !isHSMName(name) {
		return join(list)
	}
	return join(append([]string{list, name}, page...)...)
}

// CSV is the URL of a printable report with the format changed to CSV.
func (p Path) CSV() Path {
	if strings.Contains(string(p), "?") {
		return p + "&format=csv"
	}
	return p + "?format=csv"
}
