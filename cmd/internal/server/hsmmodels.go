package server

import (
	"context"
	"errors"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/cmd/internal/export"
)

// storeHSMModels stores the manufacturer and model of each HSM that has been reached. Evidence needs them when no server runs, when an HSM
// is offline, and after an HSM was removed.
func (s *storage) storeHSMModels(ctx context.Context) {
	for _, hsm := range s.hsm.HSMs() {
		if hsm.Model == "" {
			continue
		}

		name := export.HSMModelSetting + hsm.Name + " " + hsm.Serial
		_, err := s.db.Setting(ctx, name)
		if errors.Is(err, audit.ErrNotFound) {
			err = s.ledger.Write(ctx, ca.PutSetting{Name: name, Value: []byte(hsm.Profile.Manufacturer + ", " + hsm.Profile.Model)})
		}

		// Another node may have been faster. Any other failure has its own health check, and the next round tries again.
		if err != nil {
			s.log.Debug("the model of an HSM was not stored", "hsm", hsm.Name, "err", err)
		}
	}
}

// followHSMModels stores the models of the HSMs that join or are activated while the server runs.
func (s *storage) followHSMModels(ctx context.Context) error {
	for {
		s.storeHSMModels(ctx)

		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Minute):
		}
	}
}
