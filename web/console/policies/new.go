package policies

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/feature"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// usualProfile is what a new profile starts from, unless its author chooses another.
const usualProfile = "tls-server"

// newPolicyData is the page that asks for a name.
type newPolicyData struct {
	Kind, Name string
	Home       home
	From       []kit.Choice // the profiles that a new profile can start from
}

// newPolicyPage is GET /console/policies/new. Its form is submitted to the same URL, which then redirects to the editor.
func (h *Handlers) newPolicyPage(w http.ResponseWriter, r *kit.Request) error {
	q := r.URL.Query()
	kind, name, from := cmp.Or(q.Get("kind"), ca.ProfilePolicy), strings.TrimSpace(q.Get("name")), q.Get("from")
	if _, err := h.editable(r, kind); err != nil {
		return err
	}

	v := r.View("", "newpolicy."+kind, nil)
	if urls.IsName(name) {
		found, err := h.versions(r.Context(), kind, name)
		if err != nil {
			return err
		}

		// The editor would open the profile that exists, and the author would take it for the copy.
		if from == "" || len(found) == 0 {
			return kit.Redirect(w, urls.Policies.Edit(kind, name).With("from", from))
		}
		v.Reject("name", v.Lang.Text("newpolicy.taken"))
	} else if q.Has("name") {
		v.Reject("name", v.Lang.Text("newpolicy.badName"))
	}

	if !r.Lang.Has("newpolicy." + kind) { // the others begin on the page of their key or CA
		return kit.Redirect(w, urls.Policies.Governed(kind, ""))
	}

	d := newPolicyData{Kind: kind, Name: kit.Sanitize(name, 64), Home: h.homeOf(v, kind, "")}
	v.Page = d.Home.Page
	if kind == ca.ProfilePolicy {
		var err error
		if d.From, err = h.profilesToCopy(r.Context(), v, cmp.Or(from, usualProfile)); err != nil {
			return err
		}
	}

	return bundle.Show(w, http.StatusOK, "newpolicy", v.With(d))
}

func (h *Handlers) profilesToCopy(ctx context.Context, v *kit.View, chosen string) (choices []kit.Choice, err error) {
	all, err := h.inForce(ctx)
	if err != nil {
		return nil, err
	}

	for _, d := range all {
		if d.Kind != ca.ProfilePolicy {
			continue
		}

		text := d.Name
		if about := newPolicyRow(v, d).About; about != "" {
			text += " – " + about.String()
		}
		choices = append(choices, kit.Choice{Value: d.Name, Text: text, Chosen: d.Name == chosen})
	}
	return choices, nil
}

// firstText returns what a new policy begins with: for a profile the active profile that from names, and otherwise its kind's example.
func (h *Handlers) firstText(ctx context.Context, kind feature.PolicyKind, from string) ([]byte, error) {
	if kind.Name != ca.ProfilePolicy {
		return []byte(kind.Example), nil
	}

	text, err := h.activeText(ctx, kind.Name, cmp.Or(from, usualProfile))
	switch {
	case err != nil:
		return nil, err
	case text != nil:
		return text, nil
	case from != "":
		return nil, kit.ErrNotFound
	}
	return certprofile.ShippedProfiles()[usualProfile], nil
}
