// Package refusals is the list of why programs, devices and users of SSH were refused. Each of their handler sets shows its own as a tab.
package refusals

import (
	"context"
	"embed"
	"strings"

	"chancery/admin/workload"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

// Bundle has the template "refusals", which takes a [List].
var Bundle = kit.NewBundle(files)

// Source returns the newest refusals, newest first; [workload.Service.Refusals] is such a function.
type Source func(ctx context.Context) ([]workload.Refusal, error)

// List is a search with its results.
type List struct {
	To    urls.Path // the form goes there
	Query string
	Rows  []row
}

type row struct {
	At                           kit.Timestamp
	ID, Path, Requester, Address kit.Untrusted
	Told, Cause                  kit.Verbatim // they are short, and end with the remedy
}

// shown bounds the page; a search finds the others.
const shown = 100

// Search lists the refusals that have the text which the URL asks for. page is that URL without its query.
func Search(r *kit.Request, v *kit.View, page urls.Path, all []workload.Refusal) List {
	list := List{To: page, Query: kit.Sanitize(strings.TrimSpace(r.URL.Query().Get("q")), 200)}
	for _, one := range all {
		told := v.Lang.Message(one.Told)
		text := strings.Join([]string{one.ID, one.Path, one.Requester, one.Address, one.Told, told}, "\n")
		if !strings.Contains(strings.ToLower(text), strings.ToLower(list.Query)) {
			continue
		}

		list.Rows = append(list.Rows, row{
			At: v.Timestamp(one.At), ID: kit.Untrusted(one.ID), Path: kit.Untrusted(one.Path), Requester: v.Requester(one.Requester),
			Address: kit.Untrusted(one.Address), Told: kit.Verbatim(told), Cause: kit.Verbatim(v.Lang.Message(one.Cause)),
		})
		if len(list.Rows) == shown {
			break
		}
	}

	return list
}
