package server

import (
	"context"
	"time"

	"chancery/audit/activity"
	"chancery/cmd/features"
	"chancery/internal/phrase"
	"chancery/ops/keys"
)

func (s *storage) useCounter() *activity.Counter {
	return &activity.Counter{
		Storage: s.db.Uses(), Size: func() uint64 { return s.ledger.Head().Size }, Leaves: s.db.Leaves, Write: s.ledger.Write, Log: s.log,
	}
}

func (s *servingCA) keyService() keys.Service {
	ifDisabled := func(ctx context.Context, key string) []phrase.Phrase { return s.health.Report(ctx).StopsWith(key) }

	return keys.Service{
		Keys: s.hsm.Keys, Policies: s.policies, Standings: s.encryption.Inventory().Standings, Activity: s.useCounter(),
		IfDisabled: ifDisabled, Purposes: keys.Purposes(features.All()), Now: time.Now,
	}
}
