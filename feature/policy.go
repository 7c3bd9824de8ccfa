package feature

import (
	"cmp"
	"slices"

	"chancery/admin/patterns"
	"chancery/admin/policy"
	"chancery/admin/requesters"
	"chancery/audit"
	"chancery/ca"
	"chancery/internal/phrase"
)

// PolicyKind is one kind of document that officers put into force.
type PolicyKind struct {
	Name    string // as requests, the API and the audit log spell it
	Shown   string // what the command line calls it, if that differs
	Folder  string // in which chancery apply finds its files; "": no file sets it
	Feature Name   // by default, [List.PolicyKinds] fills in the feature that declares it

	// Called names such a document in a sentence, as "the certificate profile %s" does.
	Called phrase.Form

	// Read refuses a document that could not be used. What depends on other policies or on keys is for a [Reviewer] to refuse.
	Read policy.Check
	// Complete writes a default into a new document, where stored documents without that member mean something else. It returns other
	// documents unchanged, and may be nil.
	Complete func(policy.Change) (policy.Change, error)
	// Requesters returns the lists of requesters in a document; it may be nil.
	Requesters func(name string, document []byte) []requesters.List
	// Mistakes returns the other patterns in a document that can match nothing, as far as Read accepts them; it may be nil.
	Mistakes func(name string, document []byte) []patterns.Mistake
	// Activated returns the rows that end what the policies no longer allow, after any change; it may be nil.
	Activated func(before, after *policy.Set) []audit.RowChange

	// Issuance reads which certificates a document lets its clients choose; it may be nil.
	Issuance func(name string, document []byte) (Issuance, error)
	// Signers reads whom a document lets sign with its key; it may be nil.
	Signers func(document []byte) (admits func(requester string) bool, err error)

	// RetiresVersions is set if the member oldest_version retires the earlier versions of its key.
	RetiresVersions bool
	// AdmitsClients is set if clients have no access without the document, unless it is implied.
	AdmitsClients bool
	// OfKey is set if a document is named after the key that it governs.
	OfKey bool
	// Implied reports whether the named object exists without a document. If it is nil, only keys do.
	Implied func(name string) bool
	// ForeignIssuer is set if the member issuer does not name a CA, as it does in all other kinds.
	ForeignIssuer bool

	// Example is the initial text of a new document in the console. A kind without an example has no pages there.
	Example string
	// Form lists the members that the console has fields for. Without any, a document is edited as text.
	Form []Field
	// Forms replaces Form for the documents of some names, which have other members.
	Forms map[string][]Field
}

// Named returns the kind with the form of one document.
func (k PolicyKind) Named(name string) PolicyKind {
	if form, has := k.Forms[name]; has {
		k.Form = form
	}
	return k
}

// EndsAccess reports whether a change takes away the access of a policy's clients.
func (k PolicyKind) EndsAccess(c policy.Change) bool {
	isImplied := k.Implied != nil && k.Implied(c.Name)
	return c.Document == nil && k.AdmitsClients && !isImplied
}

// Issuance is which certificates the clients of a policy can choose.
type Issuance struct {
	Issuer   string            // that signs all of them, or ""
	Default  string            // the profile of a client that names none
	Profiles map[string]string // the profiles that the document lists by name, with their descriptions
}

// Reads makes [PolicyKind.Read] of the parser of a kind.
func Reads[D any](parse func(name string, document []byte) (D, error)) policy.Check {
	return func(name string, document []byte) error {
		_, err := parse(name, document)
		return err
	}
}

// ListsOf makes [PolicyKind.Requesters] of the parser of a kind. A document that cannot be read has no lists, and is reported for that.
func ListsOf[D interface{ RequesterLists() []requesters.List }](
	parse func(name string, document []byte) (D, error),
) func(string, []byte) []requesters.List {
	return func(name string, document []byte) []requesters.List {
		parsed, err := parse(name, document)
		if err != nil {
			return nil
		}
		return parsed.RequesterLists()
	}
}

// MistakesOf makes [PolicyKind.Mistakes] of the parser of a kind, like [ListsOf].
func MistakesOf[D interface{ Mistakes() []patterns.Mistake }](
	parse func(name string, document []byte) (D, error),
) func(string, []byte) []patterns.Mistake {
	return func(name string, document []byte) []patterns.Mistake {
		parsed, err := parse(name, document)
		if err != nil {
			return nil
		}
		return parsed.Mistakes()
	}
}

// PolicyKinds is a list of kinds.
type PolicyKinds []PolicyKind

// PolicyKinds returns the kinds of all features.
func (l List) PolicyKinds() (all PolicyKinds) {
	for _, d := range l {
		for _, kind := range d.PolicyKinds {
			kind.Feature = cmp.Or(kind.Feature, d.Name)
			all = append(all, kind)
		}
	}
	return all
}

// Find returns the kind of a name.
func (ks PolicyKinds) Find(name string) (PolicyKind, bool) {
	at := slices.IndexFunc(ks, func(k PolicyKind) bool { return k.Name == name })
	if at < 0 {
		return PolicyKind{}, false
	}
	return ks[at], true
}

// Complete applies [PolicyKind.Complete] to a change. Whatever writes a request for a user's document calls it.
func (ks PolicyKinds) Complete(c policy.Change) (policy.Change, error) {
	k, _ := ks.Find(c.Kind)
	if k.Complete == nil || c.Document == nil {
		return c, nil
	}
	return k.Complete(c)
}

// Checks returns how each kind is read, as a [policy.Book] takes it.
func (ks PolicyKinds) Checks() map[string]policy.Check {
	checks := map[string]policy.Check{}
	for _, k := range ks {
		checks[k.Name] = k.Read
	}
	return checks
}

// RequesterMistakes returns the patterns of requesters in a document that match nobody.
func (ks PolicyKinds) RequesterMistakes(kind, name string, document []byte) []requesters.Mistake {
	k, _ := ks.Find(kind)
	if k.Requesters == nil {
		return nil
	}
	return requesters.Mistakes(k.Requesters(name, document)...)
}

// PatternMistakes returns the other patterns in a document that match nothing.
func (ks PolicyKinds) PatternMistakes(kind, name string, document []byte) []patterns.Mistake {
	k, _ := ks.Find(kind)
	if k.Mistakes == nil {
		return nil
	}
	return k.Mistakes(name, document)
}

// IsWithheld reports whether a document is a built-in profile that [List.WithheldProfiles] has named.
func IsWithheld(withheld map[string]error, d policy.Document) bool {
	builtIn := d.Kind == ca.ProfilePolicy && d.Version == 0
	return builtIn && withheld[d.Name] != nil
}

// Field is a member of a policy in the console's form. Its label is the text "field.KIND.PATH".
type Field struct {
	Path      string // with dots; in roles.*.ttl, the * stands for each of any number of roles, which the author names
	Control   Control
	Values    string // the options, separated by spaces; or else an example. If that is a duration, the field also takes "7 days"
	Templates Source
	AllIfNone bool // no tick means all options, so the form shows them ticked
	Folded    bool // few users change the field, so the form shows it only on request
}

// Control is how a member is entered.
type Control string

// The controls.
const (
	OneLine Control = "text"
	Number  Control = "number"
	Flag    Control = "flag"
	Lines   Control = "lines" // a list of texts
	Pairs   Control = "pairs" // lists of texts by name, as lines of NAME=TEXT; NAME alone has an empty list
	Ticks   Control = "ticks" // a list from the options
	Menu    Control = "menu"  // one of the options
)

// Source is a kind of object that a field names, so that the form can offer the objects that exist.
type Source int

// The sources.
const (
	Typed Source = iota // the field has no list
	ProfileNames
	IssuerNames
	OCSPKeys
	EncryptionKeys
	AccountNames
	RequesterNames // the requesters that the list can match
	ApproverNames
	GrantedRoles // the roles that a login can give to a program
)
