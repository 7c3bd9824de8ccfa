package health

import (
	"context"
	"fmt"
	"time"

	"chancery/admin"
	"chancery/feature/checkup"
	"chancery/hsmstore/gather"
	"chancery/hsmstore/versions"
	"chancery/signing"
)

// QuotaSpent is a key whose policy allows no more uses.
var QuotaSpent = &checkup.Kind{Name: "quota-spent", Job: checkup.Keys}

func (p *Parts) readQuotas(ctx context.Context, s *Stored) error {
	limits, err := p.limits(ctx)
	if err != nil {
		return err
	}
	var counters [][32]byte
	for _, q := range limits {
		if q.PerHour > 0 || q.Total > 0 {
			s.Quotas = append(s.Quotas, q)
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

// limits returns those of the keys that encrypt or decrypt, and of those with a signing policy.
func (p *Parts) limits(ctx context.Context) (all []checkup.Quota, err error) {
	keys, err := p.Sealer.Keys(ctx, admin.Principal{Kind: admin.ByAdminToken})
	if err != nil {
		return nil, err
	}
	for _, k := range keys {
		all = append(all, checkup.Quota{Key: k.Name, Quota: k.Quota()})
	}
	set, err := p.Policies.InForce(ctx)
	if err != nil {
		return nil, err
	}
	for _, d := range set.Kind(signing.PolicyKind) {
		key, err := versions.Find(p.HSM, set, d.Name, time.Now())
		if err != nil { // a policy may precede its key
			continue
		}
		if rules, err := signing.ReadPolicy(d.JSON); err == nil {
			limit := gather.Quota{Counter: key.Counter, PerHour: rules.PerHour, Total: rules.Total}
			all = append(all, checkup.Quota{Key: d.Name, Quota: limit})
		}
	}
	return all, nil
}

// quotas finds the keys that have used up theirs. A total never frees, and reaching it is how some keys are meant to end.
func (j *judge) quotas() {
	for _, q := range j.Quotas {
		switch {
		case q.Total > 0 && q.InAll >= q.Total:
			j.add(checkup.Finding{
				Kind: QuotaSpent, Severity: checkup.Warning, Subject: q.Key,
				Text: checkup.Say("Requests that need %s are refused: %s", q.Key,
					checkup.Say("it has made all the signatures that its policy allows (%d)", q.Total)),
				Cure: checkup.Say("Raise %s in the policy of the key: %s", "total", "chancery apply -f DIR"),
			})
		case q.PerHour > 0 && q.InHour >= q.PerHour && j.Now.Before(j.QuotasFree):
			j.add(checkup.Finding{
				Kind: QuotaSpent, Severity: checkup.Broken, Subject: q.Key, Public: checkup.SomeKey,
				Text: checkup.Say("Requests that need %s are refused until %s: its policy has an hourly limit of %d",
					q.Key, checkup.Date(j.QuotasFree), q.PerHour),
				Cure: checkup.Say("Raise %s in the policy of the key: %s", "per_hour", "chancery apply -f DIR"),
			})
		}
	}
}
