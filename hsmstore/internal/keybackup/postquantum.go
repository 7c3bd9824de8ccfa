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

// DependsOnDevice reports whether a key is created even if the devices turn out unable to back it up. That is so for keys that need not be
// copied between HSMs and that many devices cannot wrap: Ed25519 keys, and ML-DSA keys whose HSMs were named.
func DependsOnDevice(algorithm string, pinned bool) bool {
	return algorithm == keyalg.Ed25519 || pinned && keyalg.IsMLDSA(algorithm)
}

// WhyNotHeld reports why such a key gets no backup although its HSM could wrap it, or "".
func (s *Service) WhyNotHeld(algorithm string, pinned bool) string {
	if !DependsOnDevice(algorithm, pinned) {
		return ""
	}

	for _, p := range s.profiles.Range {
		if !p.(device.Profile).Has(algorithm) {
			return "a backup HSM lacks its algorithm"
		}
	}
	return ""
}

// LearnProfiles finds out, as far as their tokens are connected, which algorithms the recipients have.
func (s *Service) LearnProfiles(ctx context.Context) {
	all, _ := s.Recipients(ctx) // the operation itself reports a database that fails
	for _, r := range all {
		if !r.Removed {
			s.learnProfile(ctx, r)
		}
	}
}

// learnProfile asks a token only once, because it may stay in its safe. Opening it for a ceremony tells its profile too.
func (s *Service) learnProfile(ctx context.Context, r record.RecipientRecord) {
	if _, before := s.asked.LoadOrStore(r.Serial, true); !before {
		s.probeProfile(ctx, r)
	}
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
		if keyalg.IsMLDSA(k.Algorithm) && !k.Confined && !p.Has(k.Algorithm) {
			return fmt.Errorf("the token of %s has no %s, so key %s could not be restored there; choose one that has it",
				name, k.Algorithm, k.Name)
		}
	}
	return nil
}
