package certprofile

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"chancery/admin/patterns"
	"chancery/ca/san"
	"chancery/internal/dn"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// SubjectSpec specifies the subject (RFC 5280 §4.1.2.6). The attributes are DC, C, ST, L, STREET, postalCode, O,
// organizationIdentifier, businessCategory, OU, CN, GN, SN, initials, generationQualifier, pseudonym, title, description, UID,
// serialNumber, dnQualifier, unstructuredName, unstructuredAddress and emailAddress. Long names such as givenName and OIDs work too.
type SubjectSpec struct {
	// Take lists the attributes that are taken from the request, each as often as it occurs there. Other attributes are left out with
	// a warning. If emailAddress is taken and email names are allowed, the address also becomes an alternative name.
	Take []string `json:"take,omitzero"`

	// Require lists the attributes that the request must have.
	Require []string `json:"require,omitzero"`

	// Fixed holds attributes that are added to every subject, as in {"O": "Lab"} or "/DC=example/DC=corp".
	Fixed dn.Name `json:"fixed,omitzero"`

	// CommonName is "name" to keep a CN that repeats one of the certificate's names, or "any" to keep any text. In a profile for
	// servers, a CN that looks like a host name or IP address must pass the rules for names in either case. If CN is only listed in
	// take, it must repeat a name if the profile allows hosts, and can otherwise be any text.
	CommonName CommonNameRule `json:"common_name,omitzero"`

	// Order is "request" to always keep the order of the request. By default that order is kept too, with one exception: if the
	// profile takes only C, ST, L, STREET, postalCode, O, OU, CN, GN, SN, title, UID and serialNumber, and the request repeats none of
	// them except OU, the attributes are sorted into this order.
	Order string `json:"order,omitzero"`

	// Permit lists the allowed values of attributes, such as "CN=app-*". Once an attribute has a rule, its values must match a rule.
	Permit []string `json:"permit,omitzero"`

	// Deny lists forbidden values, such as "O=system:*". Case is ignored.
	Deny []string `json:"deny,omitzero"`
}

// CommonNameRule says which CN a request may have. Either value takes it from the request. Without a rule, a CN must repeat a name if the
// profile allows hosts, and is any text otherwise.
type CommonNameRule string

// The rules for a CN.
const (
	MatchingName CommonNameRule = "name" // the CN repeats one of the certificate's names
	AnyText      CommonNameRule = "any"
)

const orderOfRequest = "request"

// maxAttributes bounds what is taken from the subject of a request.
const maxAttributes = 32

// subjectRules is a checked [SubjectSpec], with one name for each type.
type subjectRules struct {
	take, require []string
	permit, deny  dn.Name
}

func (p *Profile) checkSubject() (err error) {
	s := &p.Subject
	r := &p.subject
	if r.take, err = typesNamed(s.Take); err != nil {
		return err
	}
	if r.require, err = typesNamed(s.Require); err != nil {
		return err
	}

	switch s.CommonName {
	case "":
	case MatchingName, AnyText:
		if !p.Takes(dn.CN) {
			r.take = append(r.take, dn.CN)
		}
	default:
		return fmt.Errorf("subject.common_name: %q is unknown; allowed: name, any", refusal.Clip(string(s.CommonName)))
	}

	if s.Order != "" && s.Order != orderOfRequest {
		return fmt.Errorf("subject.order: %q is unknown; allowed: request", refusal.Clip(s.Order))
	}

	for _, name := range r.require {
		if !p.Takes(name) {
			return phrase.Errorf("subject.require: %s is not among the attributes taken from requests (take)", name)
		}
	}

	for _, a := range s.Fixed {
		if _, err := dn.TypeNamed(a.Type); err != nil {
			return fmt.Errorf("subject: %w", err)
		}
		if why := a.Problem(); why != "" {
			return fmt.Errorf("subject.fixed.%s: %s", a.Type, why)
		}

		// A CN that only common_name takes is not a conflict. Copies of built-in profiles have that member, and a fixed CN wins.
		takenByRuleOnly := a.Type == dn.CN && !slices.Contains(s.Take, dn.CN)
		if p.Takes(a.Type) && !takenByRuleOnly {
			return phrase.Errorf("subject: %s is both fixed and taken from requests", a.Type)
		}
		if a.Type == dn.CN {
			r.take = slices.DeleteFunc(r.take, func(name string) bool { return name == dn.CN })
		}
	}

	if r.permit, err = p.parseValueRules(s.Permit); err != nil {
		return err
	}

	r.deny, err = p.parseValueRules(s.Deny)
	return err
}

func typesNamed(names []string) (out []string, err error) {
	for _, name := range names {
		known, err := dn.TypeNamed(name)
		if err != nil {
			return nil, fmt.Errorf("subject: %w", err)
		}
		out = append(out, known)
	}
	return out, nil
}

// parseValueRules reads the rules of subject.permit or subject.deny, as attributes whose values are patterns.
func (p *Profile) parseValueRules(texts []string) (out dn.Name, err error) {
	for _, text := range texts {
		name, pattern, _ := strings.Cut(text, "=")
		name, _ = dn.TypeNamed(name) // an unknown type becomes "", which no profile takes
		innerStar := strings.Contains(strings.TrimSuffix(pattern, "*"), "*")
		validPattern := pattern != "" && !innerStar
		if !p.Takes(name) || !validPattern {
			return nil, fmt.Errorf("subject: the rule %q needs an attribute that is taken from requests and a value, as CN=app or CN=app-*",
				refusal.Clip(text))
		}
		out = append(out, dn.Attribute{Type: name, Value: pattern})
	}
	return out, nil
}

// Taken lists the types of attributes that come from requests.
func (p *Profile) Taken() []string { return p.subject.take }

// Takes reports whether attributes of a type come from requests.
func (p *Profile) Takes(typ string) bool { return slices.Contains(p.subject.take, typ) }

// FreeCommonName reports whether the CN of requests may be any text. Unless the profile says so, a profile that names hosts can only repeat
// a name there (CA/Browser Forum BR §7.1.4.2.2 a).
func (p *Profile) FreeCommonName() bool {
	if p.Subject.CommonName != "" {
		return p.Subject.CommonName == AnyText
	}
	return !slices.Contains(p.Names.Kinds, san.DNS) && !slices.Contains(p.Names.Kinds, san.IP)
}

// CommonNameIsOptional reports whether the CN only repeats a name, and may be left out.
func (p *Profile) CommonNameIsOptional() bool {
	repeatsName := p.Subject.CommonName == MatchingName && p.Template == ""
	return repeatsName && !slices.Contains(p.subject.require, dn.CN)
}

// SubjectOf builds the DER of a certificate's subject from what was asked for and its checked names; nil if it is empty.
func (p *Profile) SubjectOf(asked dn.Name, names []san.Name) ([]byte, error) {
	taken := asked.Filter(func(a dn.Attribute) bool { return p.Takes(a.Type) })
	if p.Subject.CommonName != "" {
		taken = p.withCommonName(taken, names)
	}
	if len(taken) > maxAttributes {
		return nil, refusal.New(refusal.BadCSR, "csr.subject", "it has %d attributes, at most %d are allowed", len(taken), maxAttributes)
	}

	for i, a := range taken {
		if err := p.checkAttribute(a); err != nil {
			return nil, err
		}

		// A mailbox that is among the names has their spelling, with its host in lower case.
		if mailbox, err := san.Parse(san.Email, a.Value); err == nil && a.Type == dn.Email && slices.Contains(names, mailbox) {
			taken[i].Value = mailbox.Value
		}
	}

	// A profile that takes only the CN takes it as the holder's identity. With several CNs, servers would disagree on which one counts.
	if len(taken) > 1 && slices.Equal(p.subject.take, []string{dn.CN}) {
		return nil, refusal.New(refusal.BadCSR, "csr.subject."+dn.CN,
			"there are %d of them, and profile %s takes one; give only the holder's, or use a profile for directory names, such as person",
			len(taken), p.Name)
	}
	if err := p.checkRequired(taken, names); err != nil {
		return nil, err
	}

	if !p.keepsOrder(taken) {
		taken = taken.Sorted()
	}

	return taken.Merge(p.Subject.Fixed).DER()
}

func (p *Profile) checkRequired(taken dn.Name, names []san.Name) error {
	for _, name := range p.subject.require {
		if len(taken.Values(name)) > 0 {
			continue
		}

		// withCommonName would have used one of the names, if any fitted.
		freeCN := name == dn.CN && p.Subject.CommonName == AnyText
		if freeCN && len(names) > 0 {
			return refusal.New(refusal.BadCSR, "csr.subject."+name,
				"it is missing, and a SID or a name of more than %d characters cannot stand in for it; add a subject such as CN=Jane Doe",
				maxCommonName)
		}

		return refusal.New(refusal.BadCSR, "csr.subject."+name, "it is missing; profile %s needs %s in the subject",
			p.Name, strings.Join(p.Subject.Require, ", "))
	}

	return nil
}

// withCommonName leaves out a CN that is empty, or that repeats none of the names although it must. If a CN is required and none
// is left, the first name that fits becomes the CN.
func (p *Profile) withCommonName(taken dn.Name, names []san.Name) dn.Name {
	taken = taken.Filter(func(a dn.Attribute) bool {
		if a.Type != dn.CN {
			return true
		}
		_, repeatsName := nameRepeatedBy(names, a.Value)
		allowed := repeatsName || p.FreeCommonName()
		return a.Value != "" && allowed
	})

	fits := slices.IndexFunc(names, func(n san.Name) bool { return n.Kind != san.SID && len(n.Value) <= maxCommonName })
	missing := taken.CommonName() == "" && slices.Contains(p.subject.require, dn.CN)
	if missing && fits >= 0 {
		return taken.WithCommonName(names[fits].Value)
	}
	return taken
}

// keepsOrder reports whether attributes stay in the order of the request. They do, except in a subject that release 0.2.0, which sorted
// them, would have issued too: servers that know a client by its whole subject must see the same subject after an upgrade.
func (p *Profile) keepsOrder(taken dn.Name) bool {
	if p.Subject.Order == orderOfRequest || slices.ContainsFunc(p.subject.take, func(name string) bool { return !dn.Classic(name) }) {
		return true
	}
	return len(taken.Values("OU")) > 4 || taken.Filter(func(a dn.Attribute) bool { return a.Type != "OU" }).Repeats()
}

func (p *Profile) checkAttribute(a dn.Attribute) error {
	field := "csr.subject." + a.Type
	if why := a.Problem(); why != "" {
		return refusal.New(refusal.BadCSR, field, "%q cannot be used in a certificate: %s", refusal.Clip(a.Value), phrase.Message(why))
	}
	if why := p.refusesAttribute(a); !why.IsZero() {
		return refusal.New(refusal.BadName, field, "profile %s does not allow %q: %s", p.Name, refusal.Clip(a.Value), why)
	}
	return nil
}

// refusesAttribute returns the rule that refuses an attribute, if there is one.
func (p *Profile) refusesAttribute(a dn.Attribute) phrase.Phrase {
	for _, pattern := range p.subject.deny.Values(a.Type) {
		if patterns.FinalStar.Match(strings.ToLower(pattern), strings.ToLower(a.Value)) {
			return phrase.Of("the rule deny %s", a.Type+"="+pattern)
		}
	}

	permitted := p.subject.permit.Values(a.Type)
	if len(permitted) > 0 && !patterns.FinalStar.MatchAny(permitted, a.Value) {
		return phrase.Of("no rule permits it; permitted: %s", refusal.Clip(strings.Join(permitted, ", ")))
	}
	if a.Type != dn.CN || p.Subject.CommonName != AnyText {
		return phrase.Phrase{}
	}

	// What remains is a CN that may be any text. Clients may still read it as a name, so the rules for names must not be avoided
	// through it.
	n, err := san.Typed(strings.TrimSuffix(a.Value, "."))
	isName := err == nil
	if p.forServers() {
		// OpenSSL matches w*.example with www.example.
		if strings.Contains(san.AsHost(a.Value), "*") && !n.Wildcard() {
			return phrase.Of("clients would take it for a wildcard")
		}

		// Clients also compare their host with a text that is not a valid name.
		isHost := n.Kind == san.DNS || n.Kind == san.IP
		if isHost || !isName {
			return p.refusesAsHost(san.AsHost(a.Value))
		}
	}

	// Outside the certificate of a server, a CN like jane.doe is not a host.
	if !isName || n.Kind == san.DNS {
		return phrase.Phrase{}
	}
	return p.Names.refusesByKind(n)
}

// dottedHost matches what clients can compare with a host of several labels, valid or not.
var dottedHost = regexp.MustCompile(`^[\w*-]+(\.[\w*-]*)+$`)

// refusesAsHost returns the rule that refuses the CN of a server, if there is one. Clients take it for the host or address if the
// certificate has no such names, so the rules for names must not be avoided that way.
func (p *Profile) refusesAsHost(cn string) phrase.Phrase {
	if n, ok := san.AddressIn(cn); ok {
		why := p.Names.Refuses(n)
		if len(p.Names.Kinds) > 0 && !p.allowsKind(san.IP) {
			why = phrase.Of("it allows no names of kind %s, only %v", n.Kind, p.Names.Kinds)
		}
		if why.IsZero() {
			return phrase.Phrase{}
		}
		return phrase.Of("clients read it as the address %s: %s", n.Value, why)
	}

	host := strings.ToLower(strings.TrimSuffix(cn, "."))
	switch {
	case !dottedHost.MatchString(host):
		return phrase.Phrase{}
	case strings.Contains(host, "*") && !p.Names.Wildcards:
		return phrase.Of("it allows no wildcards")
	}

	return p.Names.Refuses(san.Name{Kind: san.DNS, Value: host})
}

// nameRepeatedBy finds the name that a CN repeats.
func nameRepeatedBy(names []san.Name, cn string) (san.Name, bool) {
	for _, kind := range san.Kinds {
		if n, err := san.ParsePrivate(kind, cn); err == nil && slices.Contains(names, n) {
			return n, true
		}
	}
	return san.Name{}, false
}

// SubjectDER makes the subject of a CA. The error names the attribute and what is allowed.
func SubjectDER(subject dn.Name) ([]byte, error) {
	if subject.CommonName() == "" {
		return nil, errors.New("subject: a CA needs a CN")
	}
	return subject.DER()
}
