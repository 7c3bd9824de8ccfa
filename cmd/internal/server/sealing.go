package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"chancery/admin"
	"chancery/internal/ops/notices"
	"chancery/kms"
)

func (s *server) newSealing() *kms.Service {
	return kms.New(kms.Config{Cluster: s.hsm, Ledger: s.ledger, Entries: s.db.Searched(), Storage: s.db.Uses(),
		Policies: s.policies.InForce, Recipients: s.hsm.Backups.Recipients, Dev: s.dev, Now: time.Now})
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

// expiringOpeners warns of machines that decrypt and will soon lose access. A database or an API server that has its key
// notices nothing until its next start fails.
func expiringOpeners(live []admin.Machine, now time.Time) (out []notices.Trouble) {
	for _, m := range live {
		opens := slices.ContainsFunc(m.Roles, func(a admin.Assignment) bool { return a.Role == admin.Opener })
		if opens && m.Expires.Sub(now) < min(30*24*time.Hour, m.Expires.Sub(m.Created)/3) {
			out = append(out, notices.Trouble{Event: notices.MachineExpiring, Subject: m.Name,
				Text: fmt.Sprintf("The access of the machine %s ends at %s. After that it cannot decrypt, and may fail to start.",
					m.Name, m.Expires.UTC().Format(time.RFC3339)),
				Cure: "Give the program new access, then revoke the old one: chancery machine --help."})
		}
	}
	return out
}
