package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/hsmstore"
	"chancery/internal/exit"
)

// offlineHSM is the HSM in which a genesis creates an offline root.
type offlineHSM struct {
	cfg  hsmstore.HSMConfig
	acts []string // under which it joins
}

// offlineRootSetting exists once an offline root has signed all that genesis needs: two certificates and a CRL.
const offlineRootSetting = "genesis-offline-root"

// planOfflineHSM returns the offline HSM of the configuration, or nil.
func (s *storage) planOfflineHSM(ctx context.Context) (*offlineHSM, error) {
	all, err := s.cfg.HSMs()
	if err != nil {
		return nil, err
	}

	offline := slices.DeleteFunc(all, func(m hsmstore.HSMConfig) bool { return m.Role != hsmstore.RoleOffline })
	if len(offline) == 0 {
		return nil, nil
	}
	if len(offline) > 1 {
		return nil, exit.Errorf(exit.Config, "config: a new CA has one offline HSM, for its root; add %s afterwards", offline[1].Name)
	}

	cfg := offline[0]
	found, err := s.hsm.Bootstrap.TryOffline(ctx, cfg)
	if err != nil {
		return nil, fmt.Errorf("offline HSM %s: %w", cfg.Name, err)
	}
	return &offlineHSM{cfg: cfg, acts: found.Acts}, nil
}

// activateOfflineHSM makes the plan's offline HSM usable, unless its work is done.
func (s *storage) activateOfflineHSM(ctx context.Context, g *admin.Grant, p *genesisPlan) error {
	if p.offline == nil {
		return nil
	}
	if _, err := s.db.Setting(ctx, offlineRootSetting); !errors.Is(err, audit.ErrNotFound) {
		return err
	}

	if err := s.hsm.Bootstrap.ActivateOffline(ctx, g, p.offline.cfg); err != nil {
		return fmt.Errorf("genesis: offline HSM %s: %w", p.offline.cfg.Name, err)
	}
	audit.Failpoint("genesis-offline-active")
	return nil
}

// handOverPINs ends the work of an offline root, and splits SO PINs. From then on, only the officers can use those tokens.
func (s *openCA) handOverPINs(ctx context.Context, g *admin.Grant, p *genesisPlan) error {
	if p.offline != nil {
		if err := s.finishOfflineRoot(ctx, p.offline.cfg.Name); err != nil {
			return err
		}
	}

	for _, name := range p.splitSOPINs {
		if err := s.hsm.Bootstrap.SplitSOPIN(ctx, g, s.db.Cluster(), name, p.threshold); err != nil {
			return fmt.Errorf("genesis: splitting the SO PIN of %s: %w", name, err)
		}
		audit.Failpoint("genesis-split")
	}
	return nil
}

func (s *openCA) finishOfflineRoot(ctx context.Context, hsm string) error {
	if _, err := s.db.Setting(ctx, offlineRootSetting); !errors.Is(err, audit.ErrNotFound) {
		return err
	}

	if err := s.crls.FreshCRLs(ctx); err != nil {
		return fmt.Errorf("genesis: the first CRLs: %w", err)
	}
	if err := s.hsm.Custody.Deactivate(ctx, hsm, "the CA has been created"); err != nil {
		return fmt.Errorf("genesis: %w", err)
	}
	return s.ledger.Write(ctx, ca.PutSetting{Name: offlineRootSetting, Value: []byte{1}})
}
