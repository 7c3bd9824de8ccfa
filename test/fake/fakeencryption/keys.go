package fakeencryption

import (
	"context"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/audit/activity"
	"chancery/cmd/features"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/internal/phrase"
	"chancery/kms"
	"chancery/ops/keys"
	"chancery/test/fake/stub"
)

// KeyService describes some keys, none of which has a schedule. The same two programs use them all.
func KeyService(list func() []hsmstore.KeyInfo) keys.Service {
	standings := func(ctx context.Context) (map[string]feature.Standing, error) {
		all, err := Service{}.List(ctx, admin.Principal{Kind: admin.ByAdminToken})
		return kms.Descriptions(all).Standings(), err
	}

	return keys.Service{
		Keys: list, Standings: standings, Activity: Service{}, Now: func() time.Time { return when },
		Purposes:   keys.Purposes(features.All()),
		Policies:   stub.Policies(func(context.Context) (*policy.Set, error) { return policy.NewSet(), nil }),
		IfDisabled: func(context.Context, string) []phrase.Phrase { return nil },
	}
}

// Report has uses on the last day of every period.
func (s Service) Report(_ context.Context, _ [][32]byte, p activity.Period) (activity.Report, error) {
	at := p.To.Time()
	return activity.Report{Period: p, Total: 4800, Days: []activity.DayCount{{Day: p.To, Count: 4800}}, Uses: []activity.Use{
		{Requester: "machine:app/officer:ada", Action: "decrypt", Count: 4711, First: at, Last: at},
		{Requester: "=machine:ci" + s.Text, Action: "sign", Count: 89, First: at, Last: at},
	}}, nil
}

// Totals has some of each kind on the last day.
func (Service) Totals(_ context.Context, p activity.Period) (map[string]map[activity.Day]uint64, uint64, error) {
	return map[string]map[activity.Day]uint64{
		"certificate": {p.To: 1200, p.To - 1: 34}, "sign": {p.To: 89}, activity.Failure: {p.To: 1},
	}, 0, nil
}

// LastUses knows none.
func (Service) LastUses(context.Context, [][32]byte) (map[[32]byte]time.Time, error) { return nil, nil }
