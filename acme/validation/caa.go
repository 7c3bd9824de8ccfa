package validation

import (
	"context"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// CAAQuery asks whether the CAA records of a domain let this CA issue for it to an
// account that has proved it by a method (RFC 8659, RFC 8657).
type CAAQuery struct {
	Domain   string   // without "*."
	Wildcard bool     // the certificate is for all names below it
	Issuers  []string // this CA's issuer domain names
	Accounts []string // URLs of the account; any of them identifies it
	Method   Method
}

// CheckCAA climbs from the domain towards the root, and lets the first domain with CAA records decide. If none has any, every CA may issue.
// It fails closed: a query that fails forbids the issuance.
func (v *Validator) CheckCAA(ctx context.Context, q CAAQuery) Report {
	ctx, a, end := v.beginAttempt(ctx, Task{Host: q.Domain})
	defer end()
	return Report{Failure: a.checkCAA(ctx, q), Steps: a.steps}
}

// maxLabels bounds the queries for one name: a domain can have 127 labels.
const maxLabels = 20

func (a *attempt) checkCAA(ctx context.Context, q CAAQuery) *Failure {
	if strings.Count(q.Domain, ".") >= maxLabels {
		return failure(CAA, "%s has more than %d labels; its CAA records are not looked up, and nothing is issued", q.Domain, maxLabels)
	}

	for domain := q.Domain; domain != ""; {
		in, err := a.lookup(ctx, domain, dns.TypeCAA)
		if err != nil {
			return failure(CAA,
				"looking up who may issue for %s: the CAA query for %s: %s; without an answer nothing is issued (RFC 8659 §3)",
				q.Domain, domain, err)
		}

		var set []*dns.CAA
		for _, rr := range in.msg.Answer {
			if r, ok := rr.(*dns.CAA); ok {
				set = append(set, r)
			}
		}

		if len(set) > 0 {
			if q.permitted(set) {
				return nil
			}
			return failure(CAA,
				"the CAA records of %s do not let this CA issue for %s by %s with this account; "+
					"its CAA identity is %s (RFC 8659, RFC 8657)", domain, q.Domain, q.Method, strings.Join(q.Issuers, ", "))
		}

		_, domain, _ = strings.Cut(domain, ".")
	}

	return nil
}

// permitted evaluates a relevant RRset (RFC 8659 §4).
func (q CAAQuery) permitted(set []*dns.CAA) bool {
	var issue, wild []string
	for _, r := range set {
		switch strings.ToLower(r.Tag) {
		case "issue":
			issue = append(issue, r.Value)
		case "issuewild":
			wild = append(wild, r.Value)
		case "iodef", "issuemail", "contactemail", "contactphone", "issuevmc": // known, and not about these certificates
		default:
			if r.Flag&128 != 0 {
				return false // a critical property that we do not understand (§4.1)
			}
		}
	}

	// For a wildcard, issuewild replaces issue if there is any. A set without a property that applies restricts nobody.
	rules := issue
	if q.Wildcard && len(wild) > 0 {
		rules = wild
	}

	return len(rules) == 0 || slices.ContainsFunc(rules, q.matches)
}

// matches reads the value of one property: an issuer's domain name and parameters (RFC 8659 §4.2, RFC 8657). Parameters are
// the issuer's to define, so one that this CA does not know is an error in the record and lets nobody issue.
func (q CAAQuery) matches(value string) bool {
	parts := strings.Split(value, ";")
	if !slices.ContainsFunc(q.Issuers, func(s string) bool { return strings.EqualFold(s, strings.Trim(parts[0], " \t")) }) {
		return false
	}

	seen := map[string]bool{}
	for i, p := range parts[1:] {
		p = strings.Trim(p, " \t")
		if p == "" && i == len(parts)-2 {
			break // a final semicolon, as in "ca.example;"
		}

		tag, val, ok := strings.Cut(p, "=")
		tag = strings.ToLower(strings.TrimRight(tag, " \t"))
		val = strings.TrimLeft(val, " \t")

		// Each parameter narrows the permission, so each must be known, appear once, and be satisfied.
		switch {
		case !ok || seen[tag]:
			return false
		case tag == "accounturi" && slices.Contains(q.Accounts, val):
		case tag == "validationmethods" && slices.Contains(strings.Split(val, ","), string(q.Method)):
		default:
			return false
		}

		seen[tag] = true
	}

	return true
}
