package policies

import (
	"bytes"
	"cmp"
	"context"
	jsonv1 "encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strings"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/ops/requests"
	"chancery/web/console/kit"
)

// askPolicy is POST /console/policies/{kind}/{name}/ask: it drafts the request to activate a version or retire the policy.
func (h *Handlers) askPolicy(w http.ResponseWriter, r *kit.Request) error {
	kind, name := r.PathValue("kind"), r.PathValue("name")
	found, err := h.versions(r.Context(), kind, name)
	if err != nil {
		return err
	}

	change := policy.Change{Kind: kind, Name: name}
	switch r.Fields.Get("act") {
	case "activate":
		at, err := findVersion(found, r.Fields.Get("version"))
		if err != nil {
			return err
		}
		if len(found) == 0 {
			return kit.ErrNotFound
		}
		change.Document = found[at].JSON
	case "retire":
	default:
		return kit.ErrBadForm
	}

	return h.draftPolicy(w, r, change)
}

// draftPolicy shows the request to the officers.
func (h *Handlers) draftPolicy(w http.ResponseWriter, r *kit.Request, change policy.Change) error {
	change, err := h.Kinds.Complete(change) // the user may have chosen an old version
	if err != nil {
		return err
	}

	j, err := jsonv1.Marshal(policy.Parameters{Changes: []policy.Change{change}}) // v2 would leave a document that is {} out
	if err != nil {
		return fmt.Errorf("encoding a change of policies: %w", err)
	}
	parameters, err := quorum.CanonicalParameters(j)
	if err != nil {
		return kit.InvalidRequest(err)
	}
	page := h.policyView(r, change.Kind, change.Name).Page
	return h.Drafts.ShowEncoded(w, r, page, admin.ChangePolicy, []string{change.Act()}, parameters)
}

// refusalText tells the user why a document is invalid. It returns "" for any other error.
func refusalText(l kit.Lang, err error) kit.Untrusted {
	if r, ok := errors.AsType[*refusal.Error](err); ok {
		return kit.Untrusted(audit.Text(strings.TrimPrefix(l.Phrase(phrase.OfError(r)), "document: "), 1024))
	}
	return ""
}

// compare shows officers how changes differ from the policies that are active, or were when their request was decided.
func (h *Handlers) compare(ctx context.Context, v *kit.View, changes []policy.Change) (out []kit.Explanation, _ error) {
	for _, change := range changes {
		e := kit.Explanation{Title: heading(v, change.Kind, change.Name)}
		before, err := h.textBefore(ctx, change, v.DecidedAt)
		if err != nil {
			return nil, err
		}

		e.IsNew = before == nil
		endsAccess := h.kind(change.Kind).EndsAccess(change)
		if !endsAccess { // otherwise its rules would seem to be lifted
			e.Changes = changedFields(v, h.kind(change.Kind), before, change.Document)
		}

		if change.Document == nil {
			if !endsAccess {
				v.AddRows(&e, "policy.change", v.Lang.Text("policy.leaves"))
			}
			e.Diff = diffLines(indentJSON(before), "")
		} else {
			text := ""
			if before != nil {
				text = indentJSON(before)
			}
			e.Diff = diffLines(text, indentJSON(change.Document))
			e.Same = e.Diff == nil
			e.RequestTitle = h.retirement(change, before)
		}

		out = append(out, e)
	}

	return out, nil
}

// retirement returns the title of a change that does nothing but retire versions of an encryption key.
func (h *Handlers) retirement(change policy.Change, before []byte) phrase.Phrase {
	if !h.kind(change.Kind).RetiresVersions {
		return phrase.Phrase{}
	}

	now, then := parseObject(cmp.Or(string(before), "{}")), parseObject(string(change.Document))
	was, _ := now["oldest_version"].(float64)
	oldest, _ := then["oldest_version"].(float64)
	delete(now, "oldest_version")
	delete(then, "oldest_version")
	if oldest <= max(was, 1) || !reflect.DeepEqual(now, then) {
		return phrase.Phrase{}
	}

	return requests.RetirementTitle(change.Name, int(oldest)-1)
}

// textBefore returns the text that a change replaced at an audit log entry, or with 0 the text that it would replace now.
func (h *Handlers) textBefore(ctx context.Context, change policy.Change, entry uint64) ([]byte, error) {
	if entry == 0 {
		return h.activeText(ctx, change.Kind, change.Name)
	}

	all, err := h.Policies.Versions(ctx, change.Kind, change.Name)
	if err != nil {
		return nil, err
	}

	var last, next policy.Document // activated just before and just after the entry
	for _, d := range all {
		if d.Leaf < entry && d.Leaf > last.Leaf {
			last = d
		}
		if d.Leaf > entry && (next.Leaf == 0 || d.Leaf < next.Leaf) {
			next = d
		}
	}

	// Had it still been active when this change took effect, it would be marked as replaced.
	retiredEarlier := last.State == policy.Retired && change.Document != nil && bytes.Equal(next.JSON, change.Document)
	if last.Leaf != 0 && !retiredEarlier {
		return last.JSON, nil
	}

	for _, p := range certprofile.Shipped() {
		if change.Kind == ca.ProfilePolicy && p.Name == change.Name {
			return p.JSON, nil
		}
	}

	return nil, nil
}
