package acme

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// address is a current or former address at which clients reach the server.
type address struct {
	host string // as the Host field of a request names it, lower case and without a default port
	base string // https://ca.example/acme
}

func parseAddress(text string) (address, error) {
	malformedURL := errors.New("must look like https://ca.example:8443, without path and query")
	u, err := url.Parse(text)
	if err != nil {
		return address{}, malformedURL
	}

	hasPathOrQuery := strings.Trim(u.Path, "/") != "" || u.RawQuery != ""
	onlyOrigin := !hasPathOrQuery && u.User == nil
	if !isWebURL(u) || !onlyOrigin {
		return address{}, malformedURL
	}
	return address{plainHost(u.Host), u.Scheme + "://" + u.Host + "/acme"}, nil
}

// isWebURL reports whether a URL has the scheme https or http, and a host.
func isWebURL(u *url.URL) bool {
	web := u.Scheme == "https" || u.Scheme == "http"
	return web && u.Host != ""
}

func plainHost(host string) string {
	return strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(host), ":443"), ":80")
}

// isRequestURL reports whether the signed URL text is the URL of the request (RFC 8555 §6.4). It may always begin with the
// current address, even if a proxy has rewritten Host.
//
// The URL may begin with an earlier address, because clients keep their account's URL, but only if the request was sent to that host.
// Otherwise a request that was signed for a host that someone else may own by now would be valid here.
func (ds *directories) isRequestURL(r *http.Request, text string) bool {
	rest := strings.TrimPrefix(r.URL.EscapedPath(), "/acme")
	if r.URL.RawQuery != "" || r.URL.ForceQuery {
		rest += "?" + r.URL.RawQuery
	}
	return text == ds.base+rest || slices.ContainsFunc(ds.earlier, func(a address) bool {
		return a.host == plainHost(r.Host) && text == a.base+rest
	})
}
