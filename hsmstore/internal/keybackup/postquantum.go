package keybackup

import (
	"context"
	"errors"
	"fmt"

	"chancery/admin"
	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/record"
)

// A restore begins with one recipient as the only HSM, so each recipient must be able to hold every key. Unlike the HSMs of the cluster,
// recipients without ML-DSA are therefore not skipped.

func checkHolds(recipient string, p device.Profile, key, algorithm string) error {
	if !keyalg.IsMLDSA(algorithm) || p.Has(algorithm) {
		return nil
	}
	return fmt.Errorf("backup recipient %s has no %s, so key %s could not be restored there; designate a token that has it and "+
		"remove this one, or name the key's HSMs, which leaves it without a backup", recipient, algorithm, key)
}

// CanHold refuses a new key that one of the recipients could not hold.
func (o OpenRecipients) CanHold(key, algorithm string) error {
	for _, r := range o.list {
		if err := checkHolds(r.Name, r.Proc.Token.Profile, key, algorithm); err != nil {
			return err
		}
	}
	return nil
}

// ReadyToHold is [OpenRecipients.CanHold] before the vote. Tokens that cannot be reached are left to [Service.CheckRecipients].
func (s *Service) ReadyToHold(ctx context.Context, effort admin.Effort, key, algorithm string, recipients []record.RecipientRecord) error {
	if !keyalg.IsMLDSA(algorithm) {
		return nil
	}

	var lacking []error
	for _, r := range recipients {
		if effort == admin.Probe {
			s.probeProfile(ctx, r)
		}
		if p, known := s.profiles.Load(r.Serial); known {
			lacking = append(lacking, checkHolds(r.Name, p.(device.Profile), key, algorithm))
		}
	}

	return errors.Join(lacking...)
}

func (s *Service) probeProfile(ctx context.Context, r record.RecipientRecord) {
	cfg, err := s.cfg.Token(r.Name)
	if err != nil {
		return
	}
	if token, err := s.cfg.Cluster.Identify(ctx, cfg); err == nil {
		s.profiles.Store(token.Serial, token.Profile)
	}
}

// CheckDevice refuses as a new recipient a device that could not hold one of the existing keys.
func (s *Service) CheckDevice(name string, p device.Profile) error {
	for _, k := range s.toBackUp() {
		if keyalg.IsMLDSA(k.Algorithm) && !p.Has(k.Algorithm) {
			return fmt.Errorf("the token of %s has no %s, so key %s could not be restored there; choose one that has it",
				name, k.Algorithm, k.Name)
		}
	}
	return nil
}
