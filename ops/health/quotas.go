package health

import (
	"context"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/hsmstore/batching"
	"chancery/internal/phrase"
)

// QuotaSpent reports that a key has reached the limit `per_hour` of its policy, or the hourly rate of its signing limit on this node.
// The key works again at the next full hour. Reaching the limit `total` is a warning. See docs/operating/signer.md.
var QuotaSpent = &healthcheck.Kind{Name: "quota-spent", Job: healthcheck.Keys}

// Quota is the limit in the policy of a key, with what has been used of it.
type Quota struct {
	healthcheck.Quota
	batching.Used
}

// readQuotas reads how much has been used of the quotas that set a limit.
func (p *Parts) readQuotas(ctx context.Context, s *Stored, quotas []healthcheck.Quota) error {
	var counters [][32]byte
	for _, q := range quotas {
		if q.PerHour > 0 || q.Total > 0 {
			s.Quotas = append(s.Quotas, Quota{Quota: q})
			counters = append(counters, q.Counter)
		}
	}

	now := time.Now()
	used, err := p.Quotas.QuotasUsed(ctx, counters, now)
	if err != nil {
		return fmt.Errorf("reading quotas: %w", err)
	}
	for i := range s.Quotas {
		s.Quotas[i].Used = used[s.Quotas[i].Counter]
	}
	s.QuotasFree = now.Truncate(time.Hour).Add(time.Hour)
	return nil
}

// quotas finds the keys that have used up theirs. A total never frees, and reaching it is how some keys are meant to end.
func (e keyChecks) quotas() {
	for _, q := range e.Quotas {
		switch {
		case q.Total > 0 && q.InAll >= q.Total:
			e.add(healthcheck.Finding{
				Kind: QuotaSpent, Severity: healthcheck.Warning, Subject: q.Key,
				Text: phrase.Of("Requests that need %s are refused: %s", q.Key,
					phrase.Of("it has made all the signatures that its policy allows (%d)", q.Total)),
				Remedy: phrase.Of("Raise %s in the policy of the key: %s", "total", "chancery apply -f DIR"),
			})
		case q.PerHour > 0 && q.InHour >= q.PerHour && e.Now.Before(e.QuotasFree):
			e.add(healthcheck.Finding{
				Kind: QuotaSpent, Severity: healthcheck.Broken, Subject: q.Key, Public: healthcheck.SomeKey,
				Text: phrase.Of("Requests that need %s are refused until %s: its policy has an hourly limit of %d",
					q.Key, healthcheck.Date(e.QuotasFree), q.PerHour),
				Remedy: phrase.Of("Raise %s in the policy of the key: %s", "per_hour", "chancery apply -f DIR"),
			})
		}
	}

	e.spentRates()
}

// spentRates finds the keys that have reached the rate of their signing limits, unless that is reported already.
func (e keyChecks) spentRates() {
	for _, counter := range e.SpentRates {
		if e.isReportedAsStopped(counter) || e.isOutOfUse(counter) {
			continue
		}

		o := e.rateObstacle(counter)
		e.add(healthcheck.Finding{
			Kind: QuotaSpent, Severity: healthcheck.Broken, Subject: counter, Remedy: o.Remedy, Public: healthcheck.SomeKey,
			Text: phrase.Of("Requests that need %s are refused: %s", counter, o.Why),
		})
	}
}

// isReportedAsStopped reports whether the policy of a key, its issuer or its SSH CA has a finding that says that it signs nothing.
func (e keyChecks) isReportedAsStopped(key string) bool {
	ofPolicy := e.hasFinding(QuotaSpent, key)
	ofIssuer := slices.ContainsFunc(e.Issuers, func(i Issuer) bool { return i.Key == key && e.hasFinding(IssuerStopped, i.Name) })
	ofRoute := slices.ContainsFunc(e.Routes, func(r healthcheck.Route) bool { return r.Key == key && e.hasFinding(RouteBroken, nameOf(r)) })
	return ofPolicy || ofIssuer || ofRoute
}

// isOutOfUse reports whether the key of a counter was stopped or replaced, so that its rate holds nobody up.
func (e keyChecks) isOutOfUse(counter string) bool {
	k := e.keyByName[counter]
	if k == nil {
		return false // the rate counts CRLs, which go on after a rotation
	}

	retired, superseded := e.resting()[k.Name]
	isForEncryption := k.Purpose == audit.PurposeEncryption || k.Purpose == audit.PurposeDecrypt
	decrypts := isForEncryption && !retired
	if k.State != hsmstore.KeyUsable || superseded && !decrypts {
		return true
	}

	// An issuer that has a successor serves the requests that name it until it is closed.
	return slices.ContainsFunc(e.Issuers, func(i Issuer) bool { return i.Key == k.Name && i.Closed })
}

func (e *evaluation) hasFinding(kind *healthcheck.Kind, subject string) bool {
	return slices.ContainsFunc(e.report.Findings, func(f healthcheck.Finding) bool { return f.Kind == kind && f.Subject == subject })
}

func (e *evaluation) rateObstacle(counter string) *healthcheck.Obstacle {
	remedy := phrase.Of("Stop the client that sends too many requests, or raise %s in the key's policy, or %s in the CA's policy: %s",
		"per_hour", "ceiling.per_hour", "chancery apply -f DIR")

	// Neither setting raises the rate of CRLs or of OCSP responses.
	k := e.keyByName[counter]
	if k == nil || k.Purpose == audit.PurposeOCSP {
		remedy = phrase.Of("Stop the client that sends too many requests")
	}

	return &healthcheck.Obstacle{
		Why:    phrase.Of("the key %s has reached its hourly signing limit, until the next full hour", counter),
		Remedy: remedy,
		Until:  e.Now.Truncate(time.Hour).Add(time.Hour),
	}
}
