package urls

import (
	"cmp"
	"net/http"
	neturl "net/url"
	"slices"
	"strings"
)

// Return is a return address: the page that sign-in, step-up and a change of language lead back to. Only [ReturnPages] creates
// one, so it is always a page of the console and never a URL from outside. The zero value is the overview.
type Return struct {
	address string
	path    Path
}

// String is the address as it travels in the parameter "to": the path below /console/, and after a colon the value of the
// page's [KeptQuery].
func (r Return) String() string { return r.address }

// Path is the path of the page.
func (r Return) Path() Path { return cmp.Or(r.path, root) }

// KeptQuery names the query parameter that a page keeps in its return address. All other parameters are dropped.
type KeptQuery string

// The parameters that a return address can carry.
const (
	KeepSearch KeptQuery = "q"  // a search of at most maxSearch bytes
	KeepTicked KeptQuery = "id" // the IDs of at most [MaxTicked] rows
)

const (
	maxSearch = 2100 // a page of ticked serials
	maxDepth  = 8    // segments of a path; it bounds the work for a long URL
)

// ReturnPages knows which routes of the console are pages to return to. The zero value has none.
type ReturnPages struct {
	routes http.ServeMux // of [returnRoute]
}

// returnRoute is a handler only so that the router can hold it.
type returnRoute struct {
	http.Handler
	isPage bool
	keeps  KeptQuery
}

// Add declares a route by its pattern. Routes that are not pages must be added too, so that keys/live is not read as keys/{name}.
func (p *ReturnPages) Add(pattern string, isPage bool, keeps KeptQuery) {
	p.routes.Handle(pattern, returnRoute{isPage: isPage, keeps: keeps})
}

// Parse reads what [Return.String] writes. Anything else is the overview.
func (p *ReturnPages) Parse(address string) Return {
	path, value, _ := strings.Cut(address, ":")
	route := p.find(path)
	if !route.isPage {
		return Return{}
	}
	return route.returnAddress(path, value)
}

// Of returns the return address of a URL, or else of the nearest page above it.
func (p *ReturnPages) Of(u *neturl.URL) Return {
	segments := strings.SplitN(strings.TrimPrefix(u.Path, root), "/", maxDepth)
	for n := len(segments); n > 0; n-- {
		path := strings.Join(segments[:n], "/")
		route := p.find(path)
		if !route.isPage {
			continue
		}

		value := ""
		switch route.keeps {
		case KeepSearch:
			value = u.Query().Get(string(KeepSearch))
		case KeepTicked:
			value = strings.Join(u.Query()[string(KeepTicked)], ",")
		}
		return route.returnAddress(path, value)
	}

	return Return{}
}

// find returns the route of a path below /console/. Each segment must be a plain name, so the path needs no escaping and
// cannot lead out of the console.
func (p *ReturnPages) find(path string) returnRoute {
	for segment := range strings.SplitSeq(path, "/") {
		if !IsName(segment) || segment == "." || segment == ".." {
			return returnRoute{}
		}
	}

	found, _ := p.routes.Handler(&http.Request{Method: http.MethodGet, URL: &neturl.URL{Path: root + path}})
	route, _ := found.(returnRoute)
	return route
}

// returnAddress adds the value of the kept parameter to a path. It returns the overview if the page cannot take the value.
func (route returnRoute) returnAddress(path, value string) Return {
	page := Return{path, Path(root + path)}
	switch {
	case value == "":
		return page

	case route.keeps == KeepSearch && len(value) <= maxSearch:
		return Return{path + ":" + value, page.path.With(string(KeepSearch), value)}

	case route.keeps == KeepTicked:
		ids := strings.Split(value, ",")
		if len(ids) > MaxTicked || slices.ContainsFunc(ids, func(id string) bool { return !IsName(id) }) {
			return page
		}
		return Return{path + ":" + value, page.path.Ticked(ids)}
	}

	return Return{}
}
