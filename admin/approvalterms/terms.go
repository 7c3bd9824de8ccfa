// Package approvalterms holds what a signer must know about a request beyond its acts.
//
// The terms are the member "terms" of a request's parameters. Votes sign the digest of the parameters, so they sign the terms too, and
// the acts stay as the verifiers know them. The server derives the terms, and the officers' own command shows all of them in words. It
// refuses terms that it does not wholly understand, as commands from before the terms refuse the member itself.
//
// A request has terms only once the installation has signing limits, or if it asks for the first ones.
//
// Terms change the signing limits, or say which certificates and signatures a request approves. Such a request with its votes is a
// [SignedApproval], and an [Evaluator] compares it with the message that a key is asked to sign.
//
// To add a kind of term, give it a member in [Terms], and a line each in [Terms.Check] and [Terms.Words].
package approvalterms

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"slices"

	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/internal/plaintext"
)

// Terms are the terms of one request.
type Terms struct {
	// SigningLimits are the entries that come into force with the grant.
	SigningLimits signlimit.Entries `json:"ceilings,omitempty"`

	// Each of these may be signed once, under the request's signed approval.
	Certificates []signlimit.Approved `json:"certificates,omitempty"`
	Signatures   *Signatures          `json:"signatures,omitzero"`
}

const member = "terms"

// changesSigningLimits lists the actions whose terms may have signing limits. Only a quorum of the officers decides on any of them.
var changesSigningLimits = []string{
	"set-ceilings", "change-policy", "connect-program", "generate-key", "adopt-key", "import-key", "rotate-key", "make-issuer",
	"adopt-issuer", "rotate-issuer",
}

const (
	issueCertificate = "issue-certificate"
	signFile         = "sign-file"
	signRelease      = "sign-release"
)

// mostCertificates says how many certificates the terms of an action may have.
var mostCertificates = map[string]int{"make-issuer": 1, "rotate-issuer": 2, "cross-sign": 1, "sign-subordinate": 1, issueCertificate: 1}

// MayChangeSigningLimits reports whether the terms of an action may have signing limits.
func MayChangeSigningLimits(action string) bool { return slices.Contains(changesSigningLimits, action) }

// IsResolution reports whether a signer keeps the effect of a request. Changes of the user list reach it as a chain of their own.
func IsResolution(action string, parameters []byte) bool {
	return MayChangeSigningLimits(action) && In(parameters) || action == "adopt-key" || action == "retire-cluster"
}

// Check refuses terms that an action may not have, or that this version does not wholly understand.
func (t Terms) Check(action string) error {
	if len(t.SigningLimits) > 0 && !MayChangeSigningLimits(action) {
		return fmt.Errorf("terms: a request to %.64q cannot change signing limits", action)
	}
	if _, err := signlimit.NewSet(t.SigningLimits); err != nil {
		return fmt.Errorf("terms: %w", err)
	}

	if err := t.checkCertificates(action); err != nil {
		return fmt.Errorf("terms: %w", err)
	}
	if err := t.checkSignatures(action); err != nil {
		return fmt.Errorf("terms: %w", err)
	}
	return nil
}

func (t Terms) checkCertificates(action string) error {
	if most := mostCertificates[action]; len(t.Certificates) > most {
		return fmt.Errorf("a request to %.64q approves at most %d certificates", action, most)
	}

	forCAs := action != issueCertificate
	for _, a := range t.Certificates {
		isCA, err := a.Check()
		if err != nil {
			return err
		}
		if isCA != forCAs {
			return fmt.Errorf("a request to %.64q cannot approve a certificate of this kind", action)
		}
	}
	return nil
}

func (t Terms) checkSignatures(action string) error {
	if t.Signatures == nil {
		return nil
	}
	if action != signFile && action != signRelease {
		return fmt.Errorf("a request to %.64q cannot approve signatures", action)
	}
	return t.Signatures.check()
}

// The kinds of a [Line].
const (
	OfSigningLimit   = "signing limit"
	OfSignedApproval = "signed approval"
)

// Line is one term in words.
type Line struct {
	Kind    string // [OfSigningLimit] or [OfSignedApproval]
	Subject string // what it is about
	Text    string
}

// Words returns all that the terms say. They must have passed [Terms.Check].
func (t Terms) Words() (lines []Line) {
	for _, entry := range t.SigningLimits.Words() {
		for _, allowance := range entry.Allowances {
			lines = append(lines, Line{Kind: OfSigningLimit, Subject: entry.Entry, Text: allowance})
		}
	}

	for _, a := range t.Certificates {
		lines = append(lines, Line{Kind: OfSignedApproval, Subject: "issuer " + plaintext.Visible(a.Issuer), Text: a.Words()})
	}
	if s := t.Signatures; s != nil {
		text := fmt.Sprintf("signatures: %d, each once; the tree of their digests has the root %s", s.Count, s.Root)
		lines = append(lines, Line{Kind: OfSignedApproval, Subject: plaintext.Visible(s.SigningLimit), Text: text})
	}
	return lines
}

// Of returns the checked terms of a request, which are empty if it has none.
func Of(action string, parameters []byte) (Terms, error) {
	var t Terms
	text, has := membersOf(parameters)[member]
	if !has {
		return t, nil
	}

	if err := json.Unmarshal(text, &t, json.RejectUnknownMembers(true)); err != nil {
		return Terms{}, fmt.Errorf("terms: this version cannot read them: %w", err)
	}
	return t, t.Check(action)
}

// In reports whether parameters have terms, readable or not.
func In(parameters []byte) bool {
	_, has := membersOf(parameters)[member]
	return has
}

// Without returns parameters as their action reads them. Parameters that have no terms are returned as they are.
func Without(parameters []byte) []byte {
	members := membersOf(parameters)
	if _, has := members[member]; !has {
		return parameters
	}

	delete(members, member)
	own, err := canonical(members)
	if err != nil { // the parameters are too long, and their action refuses them
		return parameters
	}
	return own
}

// With returns canonical parameters with these terms in place of their own. Empty terms are left out.
func With(parameters []byte, t Terms) ([]byte, error) {
	text, err := json.Marshal(t)
	if err != nil {
		return nil, fmt.Errorf("encoding the terms: %w", err)
	}
	if string(text) == "{}" {
		return Without(parameters), nil
	}

	var members map[string]jsontext.Value
	isObject := json.Unmarshal(parameters, &members) == nil && members != nil
	if !isObject {
		return nil, fmt.Errorf("parameters: not a JSON object: %.40q", parameters)
	}
	members[member] = text
	return canonical(members)
}

// membersOf returns the members of parameters that may have terms, and otherwise nil. Canonical JSON has one spelling of each name.
func membersOf(parameters []byte) (members map[string]jsontext.Value) {
	if !bytes.Contains(parameters, []byte(`"`+member+`"`)) || json.Unmarshal(parameters, &members) != nil {
		return nil
	}
	return members
}

func canonical(members map[string]jsontext.Value) ([]byte, error) {
	text, err := json.Marshal(members)
	if err != nil {
		return nil, fmt.Errorf("parameters: %w", err)
	}
	return quorum.CanonicalParameters(text)
}
