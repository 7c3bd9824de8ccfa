package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/signing"
	"chancery/signing/examine"
	"chancery/web"
	"chancery/web/console"
	signingpages "chancery/web/console/signing"
	"chancery/web/console/wiring"
	signingrest "chancery/web/rest/signing"
)

func (s *servingCA) buildSigning(context.Context) (servedFeature, error) {
	tsa, stamps, err := s.stamping()
	if err != nil {
		return servedFeature{}, err
	}
	schedules := signing.Schedules(s.policies.InForce)
	s.files = signing.New(signing.Config{
		Keys: s.hsm, CA: s.authority, Validator: s.crls, Ledger: s.ledger, Storage: s.db.Signing(),
		Policy: schedules.Policy, Schedules: schedules, Users: s.db.Users(), Blocked: s.authority.Inventory.BlockedKey,
		Stamps: stamps, CheckClock: tsa.CheckClock, StampCertificate: tsa.Certificate,
		Spool: signing.NewSpool(s.cfg.Signing.Spool, s.cfg.Signing.MaxFileBytes()), API: s.cfg.PublicURL,
	})

	handlers := func(shared *wiring.Services) ([]web.Handlers, []console.Handlers) {
		api := []web.Handlers{
			&signingrest.Signing{
				Approvals: s.approvals, OpenPGP: s.files, Signer: s.files, Releases: s.releases, Refused: s.ledger.Refused,
				Catalog:  signing.Catalog{Source: s.files},
				Requests: signing.Requests{Approvals: s.approvals, Signatures: s.files},
			},
			&signingrest.Verification{Spool: s.files, Examiner: s.examiner()},
			&signingrest.Timestamps{
				TSA: tsa, Earlier: signing.EarlierTimestampPolicies(s.cfg.Signing.TSAPolicy, s.ledger.ID()),
				TSARate: s.cfg.Signing.StampsPerSecond(),
			},
		}

		pages := &signingpages.Handlers{
			Core: shared.Core, Signer: s.files, Examine: s.examineUpload(),
			Releases: s.releases, Ledger: shared.Reader(),
		}
		return api, []console.Handlers{pages}
	}
	return servedFeature{Running: s.files.Running(), handlers: handlers}, nil
}

// stamping returns the source of time-stamps for signatures, ours or external.
func (s *openCA) stamping() (*signing.Authority, signing.Stamping, error) {
	policy, err := signing.TimestampPolicy(s.cfg.Signing.TSAPolicy, s.ledger.ID())
	if err != nil {
		return nil, signing.Stamping{}, err
	}
	if new(certprofile.OID).UnmarshalText([]byte(policy.String())) != nil {
		s.log.Warn("signing.tsa_policy has a number above 2147483647, so programs in Go cannot read the timestamps")
	}

	cfg := signing.AuthorityConfig{Keys: s.hsm, CA: s.authority, Ledger: s.ledger, Policy: policy, Synchronized: synchronized,
		Schedules: s.policies.InForce}
	if s.dev { // a development machine often has no time service
		cfg.Synchronized = nil
	}

	own := signing.NewAuthority(cfg)
	return own, signing.Stamping{Own: own, Client: s.outbound.stamps.Client(20 * time.Second)}, nil
}

// synchronized returns why the clock is unreliable, or nil.
var synchronized = askKernelAboutClock

// askKernelAboutClock asks whether a time service is synchronizing the clock (adjtimex(2)).
func askKernelAboutClock() error {
	var t unix.Timex
	state, err := unix.Adjtimex(&t)
	if err != nil {
		return fmt.Errorf("asking the kernel for the state of the clock: %w", err)
	}
	const unsynchronized = 0x40 // STA_UNSYNC
	if state == 5 || t.Status&unsynchronized != 0 {
		return errors.New("no time service is synchronizing it: see chronyc tracking or timedatectl")
	}
	return nil
}

func (s *servingCA) examiner() *examine.Examiner {
	authority := struct {
		*ca.Registry
		*ca.Inventory
	}{s.authority.Registry, s.authority.Inventory}
	return &examine.Examiner{CA: authority, Signatures: s.files, Client: s.outbound.stamps.Client(20 * time.Second), Log: s.log}
}

// examineUpload spools an uploaded file to disk and reports on its signatures.
func (s *servingCA) examineUpload() signingpages.Examine {
	examiner := s.examiner()
	return func(ctx context.Context, requester string, u signing.Upload, detached signingpages.Detached) (*examine.Report, error) {
		file, err := s.files.Keep(u)
		if err != nil {
			return nil, err
		}
		defer file.Close()

		signature, err := detached()
		if err != nil {
			return nil, err
		}

		return examiner.File(ctx, requester, file.File, "", signature)
	}
}

// uploadName finds the name of the file that an entry signed, until it is erased.
func (s *storage) uploadName(ctx context.Context, done uint64) (name string, err error) {
	var intent uint64
	err = s.db.Leaves(ctx, done, done+1, func(_ uint64, raw []byte) error {
		leaf, err := audit.DecodeLeaf(raw)
		intent = leaf.Closes
		return err
	})
	if err != nil {
		return "", err
	}

	err = s.db.Openings(ctx, audit.OpeningsAt(intent), func(stored audit.StoredOpenings) error {
		name = signing.FileName(stored.Openings)
		return nil
	})
	return name, err
}
