package cas

import (
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chancery/admin/adminapi"
	"chancery/admin/policy"
	"chancery/api"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/feature"
	"chancery/internal/plaintext"
)

// document is a policy's JSON. Members that a rotation does not know are carried along.
type document = map[string]any

// editor collects changes to the policies in force.
type editor struct {
	policies []adminapi.Policy
	changes  []policy.Change
	err      error
}

// read returns a copy of a policy; it is empty if there is none.
func (e *editor) read(kind, name string) document {
	doc := document{}
	for _, p := range e.policies {
		if p.Kind != kind || p.Name != name {
			continue
		}
		if err := json.Unmarshal(p.Document, &doc); err != nil {
			e.err = fmt.Errorf("reading %s %s: %w", kind, plaintext.Visible(name), err)
		}
	}
	return doc
}

func (e *editor) put(kind, name string, doc document) {
	b, err := json.Marshal(doc)
	v := jsontext.Value(b)
	e.err = errors.Join(e.err, err, v.Canonicalize())
	e.changes = append(e.changes, policy.Change{Kind: kind, Name: name, Document: v})
}

// names returns the policies of a kind, in an order that does not depend on who listed them.
func (e *editor) names(kind string) (out []string) {
	for _, p := range e.policies {
		if p.Kind == kind {
			out = append(out, p.Name)
		}
	}
	slices.Sort(out)
	return out
}

// inherit gives a successor the settings of an issuer, and more, unless it has its own settings.
func (e *editor) inherit(old, to string, more document) {
	settings := e.read(ca.IssuerPolicy, to)
	before := len(settings)
	if before == 0 {
		settings = e.read(ca.IssuerPolicy, old)
		for _, own := range []string{"closed", "successor", "overlap", "last", "chain_via"} {
			delete(settings, own)
		}
	}

	maps.Copy(settings, more)
	if len(settings) > before {
		e.put(ca.IssuerPolicy, to, settings)
	}
}

// listInProfiles puts a successor before an issuer in the profiles that list it; with replace, in its place.
func (e *editor) listInProfiles(old, to string, replace bool) {
	for _, name := range e.names(ca.ProfilePolicy) {
		doc := e.read(ca.ProfilePolicy, name)
		list, _ := doc["issuers"].([]any)
		at := slices.Index(list, any(old))
		has := slices.Contains(list, any(to))
		if at < 0 || has && !replace {
			continue
		}

		if replace {
			list = slices.Delete(list, at, at+1)
		}
		if !has {
			list = slices.Insert(list, at, any(to))
		}

		doc["issuers"] = list
		e.put(ca.ProfilePolicy, name, doc)
	}
}

// redirect has everything that names an issuer name its successor.
func (e *editor) redirect(old api.Issuer, to string) {
	e.listInProfiles(old.Name, to, true)
	for _, name := range e.names(feature.ProvisionerPolicy) {
		if doc := e.read(feature.ProvisionerPolicy, name); doc["issuer"] == old.Name {
			doc["issuer"] = to
			e.put(feature.ProvisionerPolicy, name, doc)
		}
	}
	if old.Default {
		e.put(ca.ServerPolicy, ca.ServerPolicy, document{"issuer": to})
	}
}

// isNamed reports whether an issuer is the default, or a profile or provisioner names it.
func isNamed(i api.Issuer, policies []adminapi.Policy) bool {
	e := editor{policies: policies}
	e.redirect(i, "-")
	return len(e.changes) > 0
}

// handOverTerms say how an issuer makes way for its successor.
type handOverTerms struct {
	follow  bool          // roles and requests that name the old issuer follow it
	overlap bool          // the old issuer signs client certificates until servers have the successor's CRL
	waited  time.Duration // see [unannouncedTime]
}

// handOver returns the changes that put a successor in an issuer's place, in an order in which every state between them works: the
// successor gets the settings, policies name it, and the old issuer is closed.
func handOver(policies []adminapi.Policy, old api.Issuer, to string, terms handOverTerms) ([]policy.Change, error) {
	e := editor{policies: policies}
	if !old.Closed {
		e.inherit(old.Name, to, nil)
	}
	e.redirect(old, to)

	settings := e.read(ca.IssuerPolicy, old.Name)
	_, overlaps := settings["overlap"]
	mustStop := overlaps && !terms.overlap
	if old.Closed && !mustStop {
		return e.changes, e.err
	}

	settings["closed"] = true
	delete(settings, "overlap")
	if terms.follow {
		settings["successor"] = to
		delete(settings, "last")
	}
	if terms.overlap && !old.Lost {
		settings["overlap"] = certprofile.Duration(terms.waited + e.crlValidity(settings)).String()
	}

	e.put(ca.IssuerPolicy, old.Name, settings)
	return e.changes, e.err
}

// crlValidity returns how long the CRLs of an issuing CA with these settings are valid.
func (e *editor) crlValidity(settings document) time.Duration {
	var typed ca.IssuerSettings
	text, err := json.Marshal(settings)
	e.err = errors.Join(e.err, err, json.Unmarshal(text, &typed))
	return cmp.Or(typed.CRL.Validity.Std(), ca.IssuingCRLValidity)
}

// succession returns the changes of a rotation in one vote. A root stays open, since it signs issuers for years to come.
func succession(policies []adminapi.Policy, old api.Issuer, to string) ([]policy.Change, error) {
	if old.Parent != old.Name {
		return handOver(policies, old, to, handOverTerms{follow: true, overlap: true})
	}

	e := editor{policies: policies}
	e.inherit(old.Name, to, document{"chain_via": old.Name})
	e.listInProfiles(old.Name, to, false)
	settings := e.read(ca.IssuerPolicy, old.Name)
	settings["successor"] = to
	delete(settings, "last")
	e.put(ca.IssuerPolicy, old.Name, settings)
	return e.changes, e.err
}
