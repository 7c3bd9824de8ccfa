package signing

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery/admin/oidc"
	"chancery/admin/patterns"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/admin/requesters"
	"chancery/audit"
	"chancery/formats"
	"chancery/formats/registry"
	"chancery/internal/certfile"
	"chancery/internal/jsondoc"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// PolicyKind is the kind of document that says what a signing key may do. Its name is the key's.
const PolicyKind = "signing"

// Policy restricts a signing key: what it signs, for whom, how often, and who must approve. The policy has the name of its key, and
// every field is optional. A key without a policy signs whatever its purpose allows, for anyone who has the role signer for the key.
type Policy struct {
	// Formats lists the signature formats that the key may produce, for example [pe, msi, jar]. The default is every format of the
	// key's purpose. "chancery sign --help" lists the names.
	Formats []string `json:"formats,omitzero"`
	// Hashes lists the allowed hash algorithms, out of sha256, sha384 and sha512. The default is all three.
	Hashes []string `json:"hashes,omitzero"`
	// Requesters lists who may sign, as the audit log names them: "machine:ci/*" is the service account ci, and "login:app/*" is
	// every CI job of the login app. A final * matches any ending. The default is anyone who has the role.
	Requesters []string `json:"requesters,omitzero"`
	// Claims lists the claims that a CI job's ID token must contain, each with its allowed values, for example
	// {ref: [refs/heads/main]}.
	Claims map[string][]string `json:"claims,omitzero"`
	// Glob makes each * in the values of claims match any text. The default is false.
	Glob bool `json:"glob,omitzero"`
	// Hours restricts signing to certain days and times. By default the key signs at any time.
	Hours *Hours `json:"hours,omitzero"`
	// PerHour is the maximum number of signatures in one clock hour. An attempt is counted before the HSM is called, so it also
	// counts if an external timestamp authority then fails. The default, 0, sets no quota.
	PerHour uint64 `json:"per_hour,omitzero"`
	// Total is the maximum number of signatures in the life of the key. The default, 0, sets no quota.
	Total uint64 `json:"total,omitzero"`
	// MaxSize is the size of the largest file, in bytes. Unless the file is uploaded, the server relies on the size that the
	// requester states. The default, 0, allows any size.
	MaxSize int64 `json:"max_size,omitzero"`
	// Stamp is "always" or "never", and decides whether signatures get an RFC 3161 timestamp. By default they get one wherever the format
	// allows, unless the requester declines it.
	Stamp string `json:"stamp,omitzero"`
	// StampURL is the URL of an external timestamp authority. The default is Chancery's own timestamp key. A key with
	// certificates from another CA gets no timestamps by default without this URL.
	StampURL string `json:"stamp_url,omitzero"`
	// UserID is the user ID of an OpenPGP key, for example "Releases <releases@example.org>".
	UserID string `json:"user_id,omitzero"`
	// Certificates holds the key's certificate from another CA, followed by its chain, in PEM. You must renew this certificate
	// yourself. By default Chancery issues and renews the certificate.
	Certificates string `json:"certificates,omitzero"`
	// Profile names the profile of the key's certificate from Chancery, and cannot be combined with certificates. The default is
	// code-signing or document-signing, depending on the key's purpose.
	Profile string `json:"profile,omitzero"`
	// Approval requires a quorum of officers to approve each release. The default is false.
	Approval bool `json:"approval,omitzero"`
	// Checked requires the server or each approver to compute the digests from the files again. Without an approval, the key then
	// signs whatever a requester uploads. Approval and approvers imply true, which Chancery writes into the policy. Write false to have
	// bare digests approved; such requests show no file hash. A policy from 0.5.0 or earlier that omits the field means false.
	Checked *bool `json:"checked,omitzero"`
	// Approvers names the people who approve each release instead of the officers. It implies approval.
	Approvers *quorum.Panel `json:"approvers,omitzero"`
	// Builders lists at least two independent build systems, written like requesters. A file is signed without a vote once two of
	// them have sent it with the same options within a day. Only these builders can use the key, and no caller may match two entries.
	// The signed files contain neither a signing time nor a name, because the builders would differ in those.
	Builders []string `json:"builders,omitzero"`

	document []byte // the JSON that it was read from
}

// Hours are the days and times at which a key signs, in UTC.
type Hours struct {
	// Days lists the days of the week, from "mon" to "sun". The default is every day.
	Days []string `json:"days,omitzero"`
	// From is the time of day at which signing starts, for example "08:00".
	From string `json:"from"`
	// To is the time of day at which signing stops, for example "18:00". If it is earlier than from, the period spans midnight.
	To string `json:"to"`
}

var (
	weekdays  = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"} // as time.Weekday counts
	clockTime = regexp.MustCompile(`^([01][0-9]|2[0-3]):[0-5][0-9]$`)
)

// ReadPolicy reads the JSON of a policy, strictly.
func ReadPolicy(text []byte) (*Policy, error) {
	p := &Policy{document: text}
	if err := jsondoc.Decode(text, p); err != nil {
		return nil, err
	}

	for _, f := range p.Formats {
		if !slices.Contains(Formats(), f) {
			return nil, phrase.Errorf("formats: %q is unknown; allowed: %s", audit.Text(f, 64), strings.Join(Formats(), ", "))
		}
	}

	for _, h := range p.Hashes {
		if formats.Hashes[h] == 0 {
			return nil, phrase.Errorf("hashes: %q is unknown; allowed: sha256, sha384, sha512", audit.Text(h, 64))
		}
	}

	if p.MaxSize < 0 {
		return nil, errors.New("max_size must be a number of bytes")
	}
	if !slices.Contains([]string{"", "always", "never"}, p.Stamp) {
		return nil, errors.New(`stamp must be "always", "never", or omitted to let the requester decide`)
	}

	if u, err := url.Parse(p.StampURL); p.StampURL != "" && (err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "") {
		return nil, errors.New("stamp_url must be the URL of a time-stamping authority, http or https")
	}
	if _, err := p.chain(); err != nil {
		return nil, err
	}
	if p.Profile != "" && p.Certificates != "" {
		return nil, errors.New("profile is for a certificate from this CA; omit either profile or certificates")
	}

	if err := p.checkDeciders(); err != nil {
		return nil, err
	}

	p.Approval = p.Approval || p.Approvers != nil
	return p, p.Hours.check()
}

// maxPanelPolicy bounds the JSON of a policy with approvers, in bytes, because the audit log entry of each release holds it.
const maxPanelPolicy = 40_000

// checkDeciders checks the approvers or the builders.
func (p *Policy) checkDeciders() error {
	if p.Approvers != nil {
		if err := p.Approvers.Check(); err != nil {
			return fmt.Errorf("approvers: %w", err)
		}
		if len(p.document) > maxPanelPolicy {
			return fmt.Errorf("a policy with approvers has at most %d bytes", maxPanelPolicy)
		}
	}

	switch {
	case p.Builders == nil:
		return nil
	case p.Approval || p.Approvers != nil:
		return errors.New("builders take the place of a vote; leave out either builders, or approval and approvers")
	case len(p.Builders) < 2:
		return errors.New("builders must list at least two, which nobody can control together")
	}

	// If one caller matched two entries, it could agree with itself.
	for i, one := range p.Builders {
		isAdmitted := slices.ContainsFunc(p.Requesters, func(listed string) bool { return overlap(one, listed) })
		if len(p.Requesters) > 0 && !isAdmitted {
			return fmt.Errorf("builders: requesters excludes %q; only builders can sign anyway, so omit requesters", audit.Text(one, 200))
		}

		for _, other := range p.Builders[:i] {
			if overlap(one, other) {
				return fmt.Errorf("builders: one caller could be both %q and %q", audit.Text(other, 200), audit.Text(one, 200))
			}
		}
	}
	return nil
}

// overlap reports whether some name matches both of two patterns that may end in a star.
func overlap(a, b string) bool {
	covers := func(pattern, other string) bool {
		return patterns.FinalStar.MatchAny([]string{pattern}, strings.TrimSuffix(other, "*"))
	}
	return covers(a, b) || covers(b, a)
}

// builderOf returns the position of a requester among the builders, or -1.
func (p *Policy) builderOf(requester string) int {
	return slices.IndexFunc(p.Builders, func(pattern string) bool { return patterns.FinalStar.MatchAny([]string{pattern}, requester) })
}

// needsRelease reports whether approval is only of releases. A request for a single signature can neither be checked, nor be
// decided by the key's own approvers.
func (p *Policy) needsRelease() bool { return p.Approvers != nil || p.Approval && p.IsChecked() }

// IsChecked reports whether somebody besides the requester must derive the digests from the files.
func (p *Policy) IsChecked() bool { return p.Checked != nil && *p.Checked }

// omitsChecked reports whether the policy needs approval, and does not say whether the files are checked.
func (p *Policy) omitsChecked() bool { return p.Approval && p.Checked == nil }

// completePolicy writes out that an approval implies checked. A stored policy without the field keeps the meaning that officers approved.
func completePolicy(c policy.Change) (policy.Change, error) {
	if p, err := ReadPolicy(c.Document); err == nil && p.omitsChecked() {
		return c.With("checked", true)
	}
	return c, nil
}

func (h *Hours) check() error {
	if h == nil {
		return nil
	}

	for _, d := range h.Days {
		if !slices.Contains(weekdays, d) {
			return phrase.Errorf("hours: %q is not a day; write mon, tue, wed, thu, fri, sat, sun", audit.Text(d, 16))
		}
	}

	endsWell := clockTime.MatchString(h.To) || h.To == "24:00" // otherwise no policy could allow a whole day
	if !clockTime.MatchString(h.From) || !endsWell || h.From == h.To {
		return errors.New(`hours: from and to must be two times of day in UTC, like "08:00" and "18:00"`)
	}

	return nil
}

// chain reads the certificates from another CA; nil: there are none.
func (p *Policy) chain() (chain []*x509.Certificate, err error) {
	if strings.TrimSpace(p.Certificates) == "" {
		return nil, nil
	}

	all, err := certfile.Objects([]byte(p.Certificates))
	if err != nil {
		return nil, fmt.Errorf("certificates: %w", err)
	}

	for _, one := range all {
		if one.Kind != certfile.Certificate { // a private key would be in the audit log permanently
			return nil, errors.New("certificates: PEM blocks of certificates are expected, the key's own first")
		}

		c, err := certfile.Parse(one.Bytes)
		if err != nil {
			return nil, fmt.Errorf("certificates: %w", err)
		}
		if len(chain) > 0 && !bytes.Equal(chain[len(chain)-1].RawIssuer, c.RawSubject) {
			return nil, phrase.Errorf("certificates: %s is not issued by %s, which follows it", chain[len(chain)-1].Subject, c.Subject)
		}
		chain = append(chain, c)
	}

	return chain, nil
}

// contains reports whether a key signs at a time. A night belongs to the day on which it begins.
func (h *Hours) contains(at time.Time) bool {
	if h == nil {
		return true
	}

	at = at.UTC()
	now, day := at.Format("15:04"), at
	within := h.From <= now && now < h.To
	if h.From > h.To {
		within = now >= h.From || now < h.To
		if now < h.To {
			day = at.AddDate(0, 0, -1)
		}
	}

	return within && (len(h.Days) == 0 || slices.Contains(h.Days, weekdays[day.Weekday()]))
}

// Formats lists what can be signed: files by their formats, and [Digest].
func Formats() []string { return append(registry.Names(), Digest) }

// Digest is the format of a bare digest whose origin nobody knows here. Only keys that were generated for it sign these.
const Digest = "digest"

// permits checks an order against the policy.
func (p *Policy) permits(o Order, at time.Time) error {
	s := o.Statement
	if len(p.Formats) > 0 && !slices.Contains(p.Formats, s.Format) {
		return refusal.New(refusal.AgainstPolicy, "/statement/format", "key %s signs %s, not %s",
			o.Key, strings.Join(p.Formats, ", "), s.Format)
	}
	if len(p.Hashes) > 0 && !slices.Contains(p.Hashes, s.Hash) {
		return refusal.New(refusal.AgainstPolicy, "/statement/hash", "key %s signs digests of %s, not %s",
			o.Key, strings.Join(p.Hashes, ", "), s.Hash)
	}

	if p.MaxSize > 0 && s.Size > p.MaxSize {
		return refusal.New(refusal.AgainstPolicy, "/statement/size", "the file has %d bytes; key %s signs files of at most %d",
			s.Size, o.Key, p.MaxSize)
	}
	if len(p.Builders) > 0 && p.builderOf(o.Requester) < 0 {
		return refusal.New(refusal.AgainstPolicy, "", "key %s does not sign for %s, who is not one of its builders", o.Key, o.Requester)
	}
	if !p.Admits(o.Requester) {
		return refusal.New(refusal.AgainstPolicy, "",
			"key %s does not sign for %s; the officers can add %s to the requesters in its policy",
			o.Key, o.Requester, listedAs(o.Requester))
	}

	if err := p.checkClaims(o); err != nil {
		return err
	}

	if !p.Hours.contains(at) {
		return refusal.New(refusal.AgainstPolicy, "", "key %s signs from %s to %s UTC%s",
			o.Key, p.Hours.From, p.Hours.To, days(p.Hours.Days))
	}
	if o.Stamp && p.Stamp == "never" {
		return refusal.New(refusal.AgainstPolicy, "/timestamp", "signatures of key %s get no time-stamp; omit timestamp", o.Key)
	}

	return nil
}

func (p *Policy) claimSyntax() patterns.Syntax { return patterns.Exact.OrGlob(p.Glob) }

func (p *Policy) checkClaims(o Order) error {
	for _, name := range slices.Sorted(maps.Keys(p.Claims)) {
		allowed := strings.Join(p.Claims[name], " or ")
		value, kept := o.Claims[name]

		// The ID token may have had the claim, as a list for instance, so the refusal does not say that it lacked it.
		if !kept {
			return refusal.New(refusal.AgainstPolicy, "", "key %s signs for workloads whose token says %s is %s; "+
				"your credential carries no such claim: a login keeps only those with one short value", o.Key, name, allowed)
		}
		if !p.claimSyntax().MatchAny(p.Claims[name], value) {
			return refusal.New(refusal.AgainstPolicy, "", "key %s signs for workloads whose token says %s is %s; yours says %q",
				o.Key, name, allowed, value)
		}
	}
	return nil
}

// Mistakes returns the claims that no workload can have.
func (p *Policy) Mistakes() (mistakes []patterns.Mistake) {
	const (
		noValues = "it has no values; list those that may sign"
		notKept  = "a login does not keep this claim; require it in the login's role, and name that role in requesters"
	)
	for _, name := range slices.Sorted(maps.Keys(p.Claims)) {
		values := p.Claims[name]
		isKept := func(value string) bool { return oidc.KeptForPolicies(name, value) }

		switch {
		case len(values) == 0:
			mistakes = append(mistakes, patterns.Mistake{Member: "claims", Pattern: name, Why: noValues})
		case !slices.ContainsFunc(values, isKept):
			mistakes = append(mistakes, patterns.Mistake{Member: "claims", Pattern: name, Why: notKept})
		}
		mistakes = append(mistakes, p.claimSyntax().LiteralStars("claims."+name, values, patterns.NeedsGlob)...)
	}
	return mistakes
}

// RequesterLists returns the lists that name callers.
func (p *Policy) RequesterLists() []requesters.List {
	callers := []requesters.Kind{
		requesters.ServiceAccount, requesters.Login, requesters.Officer, requesters.SingleSignOn, requesters.APIAdminToken,
		requesters.AdminToken, requesters.Nobody,
	}
	return []requesters.List{
		{Member: "requesters", Patterns: p.Requesters, Callers: callers},
		{Member: "builders", Patterns: p.Builders, Callers: callers},
	}
}

// Admits reports whether a requester is among those who may ask.
func (p *Policy) Admits(requester string) bool {
	isListed := len(p.Requesters) == 0 || patterns.FinalStar.MatchAny(p.Requesters, requester)
	isBuilder := len(p.Builders) == 0 || p.builderOf(requester) >= 0
	return isListed && isBuilder
}

func days(d []string) string {
	if len(d) == 0 {
		return ""
	}
	return " on " + strings.Join(d, ", ")
}

// SuppliedUntil returns when the certificates in the JSON of a policy end; zero if it has none or cannot be read.
func SuppliedUntil(json []byte) (end time.Time) {
	p, err := ReadPolicy(json)
	if err != nil {
		return end
	}

	chain, _ := p.chain() // ReadPolicy has checked it
	for _, c := range chain {
		if end.IsZero() || c.NotAfter.Before(end) {
			end = c.NotAfter
		}
	}

	return end
}
