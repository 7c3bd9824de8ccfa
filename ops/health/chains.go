package health

import (
	"context"
	"fmt"
	"strings"
	"time"

	"chancery/ca"
	"chancery/ca/credential"
	"chancery/ca/revocation"
	"chancery/feature/healthcheck"
	"chancery/internal/certfile"
	"chancery/internal/event"
	"chancery/internal/phrase"
	"chancery/internal/plaintext"
)

// What is wrong with renewal chains.
var (
	// RevocationEscaped reports valid certificates that an earlier revocation covers, because they belong to the same renewal chain or have
	// the same compromised key. See docs/certificates/revocation.md.
	RevocationEscaped = &healthcheck.Kind{Name: "revocation-escaped", Job: healthcheck.Revocation, Event: event.CRLOld}

	// RenewalOrphaned reports certificates that can no longer renew themselves, because their requester has lost access. See
	// docs/certificates/issuing.md.
	RenewalOrphaned = &healthcheck.Kind{Name: "renewal-orphaned", Job: healthcheck.Access, Event: event.Expiring}

	// RenewalEndless reports certificates that renew themselves beyond the end that was chosen for them, because a version up to 0.5.0
	// issued them. See docs/certificates/issuing.md.
	RenewalEndless = &healthcheck.Kind{Name: "renewal-endless", Job: healthcheck.Access}
)

// Chains are the facts about renewal chains.
type Chains struct {
	credential.Survey
	Escaped []*ca.Certificate
	Unread  error
}

// ChainSurvey collects [Chains]. That reads every revocation and renewal, so a large CA does it in the background, and seldom.
type ChainSurvey struct {
	Revoker     *revocation.Revoker
	Credentials *credential.Checker
	Inventory   *ca.Inventory

	last    Chains
	next    time.Time      // when the last result is too old
	running chan chainsRun // nil while none is under way
}

type chainsRun struct {
	Chains
	took time.Duration
}

const (
	surveyWait    = time.Second      // a survey that ends sooner is repeated for each report
	surveyShare   = 100              // any other is followed by a pause that is so many times as long
	surveyTimeout = 10 * time.Minute // it does not end with the report that has started it
)

// recent returns the newest result. It is called by one goroutine at a time.
func (s *ChainSurvey) recent(ctx context.Context) Chains {
	if s.running == nil && time.Now().Before(s.next) {
		return s.last
	}
	if s.running == nil {
		s.running = make(chan chainsRun, 1)
		go s.run(context.WithoutCancel(ctx), s.running)
	}

	select {
	case run := <-s.running:
		s.running = nil
		s.last = run.Chains
		if run.took > surveyWait && run.Unread == nil {
			s.next = time.Now().Add(surveyShare * run.took)
		}
	case <-time.After(surveyWait):
	}
	return s.last
}

func (s *ChainSurvey) run(ctx context.Context, done chan<- chainsRun) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()

	begun := time.Now()
	found, err := s.survey(ctx)
	found.Unread = err
	done <- chainsRun{Chains: found, took: time.Since(begun)}
}

func (s *ChainSurvey) survey(ctx context.Context) (found Chains, err error) {
	escaped, err := s.Revoker.Escaped(ctx)
	if err != nil {
		return found, err
	}
	for _, c := range escaped {
		found.Escaped = append(found.Escaped, c.Certificate)
	}

	found.Survey, err = s.Credentials.Survey(ctx, s.Inventory)
	return found, err
}

func (e revocationChecks) escaped() {
	f := healthcheck.Finding{Kind: RevocationEscaped, Severity: healthcheck.Warning}
	switch {
	case len(e.Chains.Escaped) > 0:
		f.Text = phrase.Of("Certificates that are valid although their renewal chain or key was revoked: %d, among them %s",
			len(e.Chains.Escaped), someCertificates(e.Chains.Escaped))
		f.Remedy = phrase.Of("List them with --dry-run, replace those whose holders are to keep access, and revoke them: %s",
			"chancery cert revoke --escaped")
	case e.Chains.Unread != nil && e.Unread == nil:
		f.Text = phrase.Of("Renewal chains cannot be checked: %s", e.Chains.Unread)
		f.Remedy = phrase.Literal("chancery doctor")
		f.Err = e.Chains.Unread
	default:
		return
	}
	e.add(f)
}

func (e accessChecks) renewals() {
	if orphaned := e.Chains.Orphaned; len(orphaned) > 0 {
		f := healthcheck.Finding{Kind: RenewalOrphaned, Severity: healthcheck.Warning, Ends: orphaned[0].NotAfter}
		for _, c := range orphaned {
			if c.NotAfter.Before(f.Ends) {
				f.Ends = c.NotAfter
			}
		}

		f.Text = phrase.Of("Certificates that no longer renew, because their requester has lost access: %d, among them %s",
			len(orphaned), someCertificates(orphaned))
		f.Remedy = phrase.Of("Before %s, issue new certificates to the holders that are to keep access, and revoke the others: %s",
			healthcheck.Date(f.Ends), listCommand(orphaned))
		e.add(f)
	}

	if endless := e.Chains.Endless; len(endless) > 0 {
		e.add(healthcheck.Finding{
			Kind: RenewalEndless, Severity: healthcheck.Warning,
			Text: phrase.Of("Certificates that renew beyond the end that was chosen for them: %d, among them %s",
				len(endless), someCertificates(endless)),
			Remedy: phrase.Of("Issue those that are to renew again with --renewable, and revoke the others: %s",
				listCommand(endless)),
		})
	}
}

// someCertificates names the first few, each with its serial.
func someCertificates(all []*ca.Certificate) string {
	const read, longestName = 6, 80

	var names []string
	for _, c := range all[:min(len(all), read)] {
		name := certfile.CommonName(c.DER)
		if len(c.Names) > 0 {
			name = c.Names[0].Value
		}
		names = append(names, fmt.Sprintf("%s (%s)", plaintext.Normalize(name, longestName), c.Serial))
	}
	return someOf(names)
}

// listCommand returns the command that lists the first certificates.
func listCommand(all []*ca.Certificate) string {
	const most = 20

	var serials []string
	for _, c := range all[:min(len(all), most)] {
		serials = append(serials, c.Serial)
	}
	return "chancery cert list serial:0x" + strings.Join(serials, ",")
}
