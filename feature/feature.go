package feature

import (
	"context"
	"net/http"

	"chancery/admin"
	"chancery/admin/signlimit"
	"chancery/feature/connect"
	"chancery/feature/healthcheck"
	"chancery/feature/lineage"
	"chancery/feature/recoverypolicy"
	"chancery/feature/request"
)

// Declaration describes a feature without a server.
type Declaration struct {
	Name Name

	// Profiles are the built-in certificate profiles that only this feature has a use for.
	Profiles []string
	// PolicyKinds are the kinds of documents with which officers govern it.
	PolicyKinds []PolicyKind
	// Purposes are the purposes of the keys that only this feature uses.
	Purposes []Purpose
	// Allowances derives the signing limits of all that it has keys sign, apart from certificates under profiles. It may be nil.
	Allowances func(Stock) signlimit.Needs
	// Requests are the requests that the feature makes to officers, besides policies and keys.
	Requests request.List
	// Templates are the templates for its uses of the request that connects a program.
	Templates []connect.Template
	// Records are its audit log operations and rows, with what becomes of them when the database is lost.
	Records []recoverypolicy.Kind
	// Manifest is its part of a backup, or nil.
	Manifest *ManifestMember
	// Endings say how chancery trace revokes what its [Running].Tracer finds.
	Endings []lineage.Ending
}

// List is the declarations of several features, in the order in which they are asked.
type List []Declaration

// WithheldProfiles returns the built-in profiles of the features that are off, each with the refusal that names the setting.
func (l List) WithheldProfiles(on Set) map[string]error {
	withheld := map[string]error{}
	for _, d := range l {
		off := on.Require(d.Name)
		if off == nil {
			continue
		}
		for _, profile := range d.Profiles {
			withheld[profile] = off
		}
	}

	return withheld
}

// Running is a feature's behaviour in a running server.
type Running struct {
	Name Name

	Routes []Route
	Loops  []Loop

	// Policies evaluates changes of policies before the vote.
	Policies Reviewer
	// Actions carry out the requests of its declaration, by their names.
	Actions map[string]admin.Action
	// Assessors add what only the server knows to the descriptions of these requests.
	Assessors map[string]request.Assessor
	// Connect plans the uses that it offers.
	Connect connect.Handler
	// Tracer finds what descends from a leaked credential, also while the feature is off.
	Tracer lineage.Tracer
	// Fixes lists what the server requests by itself for this feature; it may be nil.
	Fixes Fixes
	// Health is its part in the report of the server's health.
	Health healthcheck.Check
}

// Route is a protocol that a feature serves itself, and whose callers it authenticates. Its parts of the REST API and of the console
// are adapters below web, which the server names beside it.
type Route struct {
	Prefix  string // with both slashes, such as "/acme/"
	Handler http.Handler
	Plain   bool // the route is served on the HTTP listener too
}

// Loop is background work. It returns nil when its context is done; an error ends the server.
type Loop func(ctx context.Context) error

// Objection is an error in the form of a feature's own protocol, which an administrator can get too.
type Objection interface {
	error
	// Objection returns the words for a person, and whether the request conflicts with the current state or is wrong in itself.
	Objection() (detail string, conflict bool)
}
