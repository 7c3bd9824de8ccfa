// Package firedrill asks what would become of the certificates of an issuer if its key were compromised now.
//
// Each certificate is prepared again, for the same names, subject and public key, as the issuer's successor would issue it, with
// all checks and lints. A [ca.StandIn] decides, so nothing is signed and nothing changes. The result is an [Impact]: what would renew
// automatically, what waits for somebody, and what the rules would refuse.
//
// A [Report] adds the steps of the replacement and how long it would take. Its hash is recorded in the audit log, so that a signed
// checkpoint covers it. Package ops/cas knows the steps, and runs drills for the console and the API. The renewal waves that a [Pace]
// proposes are one row of package acme: the serial determines the wave, so the cost is independent of the number of certificates, and
// nothing has to keep running until the last wave.
package firedrill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// Service runs drills and keeps their reports.
type Service struct {
	authority *ca.Authority
	cfg       ca.Config
}

// New returns the service for an authority. cfg is the configuration of that authority.
func New(a *ca.Authority, cfg ca.Config) *Service {
	return &Service{authority: a, cfg: cfg.WithDefaults()}
}

// Impact is the result of a drill. Certificates that a later certificate has replaced do not count, nor do the certificates of the issuer's
// OCSP responder, which its successor does not need.
type Impact struct {
	Certificates int `json:"certificates"` // the issuer's certificates that are good and in use
	Renewing     int `json:"renewing"`     // their ACME clients renew when they are told to (RFC 9773)
	Waiting      int `json:"waiting"`      // would be issued, but someone has to ask
	Refused      int `json:"refused"`      // would not be issued as they are
	Replaced     int `json:"replaced"`     // in use, and signed by the successor

	Rules  []ImpactCount `json:"rules"`  // the rules that refuse some, the most common first
	People []ImpactCount `json:"people"` // who must reapply, largest count first
	Cases  []ImpactCase  `json:"cases"`  // refused and waiting ones, newest first
	More   int           `json:"more"`   // cases that are not listed
}

// ImpactCount is how many certificates have something in common.
type ImpactCount struct {
	What         string `json:"what"`
	Certificates int    `json:"certificates"`
	Example      string `json:"example"` // serial, or why
}

// ImpactCase is a certificate that does not renew automatically.
type ImpactCase struct {
	Serial    string   `json:"serial"`
	Names     []string `json:"names"`
	Profile   string   `json:"profile"`
	Requester string   `json:"requester"`
	Rule      string   `json:"rule,omitempty"` // the field of the request that is refused
	Why       string   `json:"why"`
}

// Why a certificate waits, in [ImpactCase].
const (
	WaitsElsewhere = "another CA, or this CA under an earlier audit log, issued it: its holder asks for a new one"
	WaitsCA        = "it is the certificate of a CA: officers decide about the new one"
	WaitsHSM       = "it is for a key of the HSMs: revoke it, and the server gets a new one with the next signature"
	WaitsOfficers  = "officers decide about each certificate of this profile"
	WaitsPerson    = "it did not come by ACME: who asked for it has to ask again"
	WaitsClient    = "its ACME client should have renewed it already, and has not: look whether it still runs"
)

// Limits on an [Impact]: however many certificates there are, it stays readable.
const (
	maxCases      = 10_000
	maxCaseText   = 4 << 20 // bytes of all their texts
	maxCaseNames  = 20
	maxTollCounts = 200
	drillPage     = 200
)

// Drill finds out what would become of an issuer's certificates. If successor does not exist yet, it is assumed to be like the
// issuer. progress, if not nil, is called periodically with the number examined so far.
func (s *Service) Drill(ctx context.Context, issuer, successor string, progress func(int)) (*Impact, error) {
	standIn, err := s.authority.StandIn(ctx, issuer, successor)
	if err != nil {
		return nil, err
	}

	d := drill{
		keys: s.cfg.Keys, successor: standIn, now: s.cfg.Now(),
		impact: &Impact{}, rules: map[string]*ImpactCount{}, people: map[string]*ImpactCount{},
	}
	if progress == nil {
		progress = func(int) {}
	}

	q := ca.Query{
		At:    d.now,
		Limit: drillPage,
		Terms: []certsearch.Term{{Key: certsearch.ByIssuer, Text: issuer}, {Key: certsearch.ByState, Text: string(certsearch.Good)}},
	}
	for {
		begin := time.Now()
		page, err := s.authority.Inventory.Certificates(ctx, q)
		if err != nil {
			return nil, fmt.Errorf("reading the certificates of %s: %w", issuer, err)
		}

		for _, c := range page.Certificates {
			if c.Renewed || c.Profile == ca.OCSPProfile {
				continue
			}
			if err := d.examine(ctx, c); err != nil {
				return nil, fmt.Errorf("preparing the successor of certificate %s: %w", c.Serial, err)
			}
		}

		progress(d.impact.Certificates)
		if q.Before = page.Next; q.Before == 0 {
			break
		}

		// Issuance continues during a drill. Pausing for as long as the page took keeps the drill to half a processor.
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(time.Since(begin)):
		}
	}

	d.impact.Rules = ranked(d.rules)
	d.impact.People = ranked(d.people)
	if d.impact.Replaced, err = s.InUse(ctx, successor); err != nil {
		return nil, err
	}

	return d.impact, nil
}

// InUse counts the certificates of an issuer that are good and have no later certificate of the same names and profile; 0 if there is no
// such issuer. It sums a few hundred rows and lags by a second.
func (s *Service) InUse(ctx context.Context, issuer string) (n int, err error) {
	now := s.cfg.Now()
	ends, err := s.authority.Inventory.Expiry(ctx, now, now.AddDate(100, 0, 0), []ca.Scope{{Issuer: issuer}})
	if err != nil {
		return 0, fmt.Errorf("counting the certificates of %s: %w", issuer, err)
	}

	for _, e := range ends {
		if e.Profile != ca.OCSPProfile {
			n += e.Certificates - e.Renewed
		}
	}

	return n, nil
}

// Share returns how far the replacement of an issuer by its successor has come: how many certificates in use each of them has
// signed.
func (s *Service) Share(ctx context.Context, issuer, successor string) (left, replaced int, err error) {
	if left, err = s.InUse(ctx, issuer); err != nil {
		return 0, 0, err
	}
	replaced, err = s.InUse(ctx, successor)
	return left, replaced, err
}

// drill is the state of a running drill.
type drill struct {
	keys          ca.Keys
	successor     *ca.StandIn
	now           time.Time
	impact        *Impact
	rules, people map[string]*ImpactCount
	text          int // bytes of the cases
}

// examine counts one certificate as refused, waiting or renewing.
func (d *drill) examine(ctx context.Context, c *ca.Certificate) error {
	d.impact.Certificates++
	waits, err := d.prepareSuccessor(ctx, c)
	var denial *refusal.Error
	switch {
	case errors.As(err, &denial):
		d.impact.Refused++
		addToGroup(d.rules, cmp.Or(denial.Field, string(denial.Code)), denial.Detail)
		d.addCase(c, denial.Field, denial.Detail)
	case err != nil:
		return err
	case waits != "":
		d.impact.Waiting++
		addToGroup(d.people, c.Requester, c.Serial)
		d.addCase(c, "", waits)
	default:
		d.impact.Renewing++
	}

	return nil
}

// prepareSuccessor prepares the successor of a certificate and returns what it would wait for, or "". If the rules refuse it, the
// error is a *refusal.Error.
func (d *drill) prepareSuccessor(ctx context.Context, c *ca.Certificate) (waits string, err error) {
	if c.Predecessor {
		return WaitsElsewhere, nil
	}
	cert, err := certfile.Parse(c.DER)
	if err != nil {
		return "", fmt.Errorf("reading it: %w", err)
	}
	if cert.IsCA {
		return WaitsCA, nil
	}
	if d.keys.PurposeOf(ca.KeyOf(cert)) != 0 {
		return WaitsHSM, nil
	}

	needsApproval, err := d.successor.Try(ctx, c, cert)
	if err != nil {
		return "", err
	}
	switch {
	case needsApproval:
		return WaitsOfficers, nil
	case strings.HasPrefix(c.Requester, "server:"):
		// The server renews its own certificate when another issuer takes over.
	case !strings.HasPrefix(c.Requester, "acme:"):
		return WaitsPerson, nil
	case c.Is(certsearch.Overdue, d.now):
		return WaitsClient, nil
	}
	return "", nil
}

// addCase lists a certificate that does not renew automatically, or only counts it once the list is full.
func (d *drill) addCase(c *ca.Certificate, rule, why string) {
	if len(d.impact.Cases) == maxCases || d.text > maxCaseText {
		d.impact.More++
		return
	}

	one := ImpactCase{Serial: c.Serial, Names: []string{}, Profile: c.Profile, Requester: c.Requester, Rule: rule, Why: why}
	for i, n := range c.Names {
		if i == maxCaseNames {
			one.Names = append(one.Names, fmt.Sprintf("and %d more", len(c.Names)-i))
			break
		}
		one.Names = append(one.Names, n.String())
		d.text += len(n.Value)
	}

	d.text += len(one.Requester) + len(one.Why)
	d.impact.Cases = append(d.impact.Cases, one)
}

// addToGroup increments a group's count. There are few rules, but there may be as many users as certificates. To bound the memory, users
// after the first 100,000 share one group.
func addToGroup(in map[string]*ImpactCount, what, example string) {
	c, ok := in[what]
	if !ok && len(in) >= 100_000 {
		c, ok = in["others"]
		what = "others"
	}
	if !ok {
		c = &ImpactCount{What: what, Example: example}
		in[what] = c
	}
	c.Certificates++
}

// ranked lists the largest groups first.
func ranked(in map[string]*ImpactCount) []ImpactCount {
	out := []ImpactCount{}
	for _, c := range in {
		out = append(out, *c)
	}
	slices.SortFunc(out, func(a, b ImpactCount) int {
		return cmp.Or(b.Certificates-a.Certificates, strings.Compare(a.What, b.What))
	})
	return out[:min(len(out), maxTollCounts)]
}
