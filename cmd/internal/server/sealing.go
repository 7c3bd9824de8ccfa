package server

import (
	"context"
	"time"

	"chancery/kms"
)

func (s *server) newSealing() *kms.Service {
	return kms.New(kms.Config{Cluster: s.hsm, Ledger: s.ledger, Entries: s.db.Searched(), Events: s.db.Events, Storage: s.db.Uses(),
		Policies: s.policies.InForce, Recipients: s.hsm.Backups.Recipients, Recoveries: s.db.Recoveries, Dev: s.dev, Now: time.Now,
		OlderNodes: s.db.OlderNodes})
}

// protectsData says why data may still depend on a key, or returns "".
func (s *server) protectsData(name string) string {
	if s.sealer == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := s.sealer.CheckDestroy(ctx, name); err != nil {
		return err.Error()
	}
	return ""
}
