package server

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/ca"
	"chancery/cmd/features"
	"chancery/dbstore/tables"
	"chancery/feature"
	"chancery/hsmstore/protocol/statelog"
	"chancery/internal/exit"
	"chancery/internal/refusal"
	"chancery/ops/requests"
	"chancery/ops/successors"
)

// Signing limits come to a signer in two ways. A new audit log has its first limits from the command that begins it: entry 0 names their
// digest, and a setting has their text. If an earlier release has begun the audit log without limits, the server asks the officers.

func (s *servingCA) signingLimits() requests.SigningLimits {
	return requests.SigningLimits{HSM: s.hsm, Book: s.policies, Issuers: s.authority.Registry.Facts, Features: features.All(), Dev: s.dev}
}

// firstSigningLimitsSetting has the digest in its name, because an attempt that failed before entry 0 may have left others.
func firstSigningLimitsSetting(digest string) string { return "first-ceilings " + digest }

// storeFirstSigningLimits stores the signing limits that a new audit log needs, and returns the acts by which its entry 0 must name them.
func (s *storage) storeFirstSigningLimits(ctx context.Context, stock feature.Stock) (acts []string, err error) {
	stock.Dev = s.dev
	first := signlimit.Entries{}.ChangeTo(features.All().Needs(stock))
	if _, err := signlimit.NewSet(first); err != nil {
		return nil, err
	}
	text, err := json.Marshal(first, json.Deterministic(true))
	if err != nil {
		return nil, fmt.Errorf("encoding the first signing limits: %w", err)
	}

	err = s.ledger.Write(ctx, ca.PutSetting{Name: firstSigningLimitsSetting(first.Digest()), Value: text})
	if err != nil && !errors.Is(err, audit.ErrExists) {
		return nil, fmt.Errorf("storing the first signing limits: %w", err)
	}
	return []string{quorum.FirstSigningLimitsAct(first.Digest())}, nil
}

// readFirstSigningLimits returns the signing limits that entry 0 names, or nil if it names none.
func readFirstSigningLimits(ctx context.Context, db *tables.Store, genesis audit.Leaf) (first signlimit.Entries, err error) {
	list, _ := genesis.Get(audit.TagActs)
	acts, err := audit.ParseList(list)
	if err != nil {
		return nil, fmt.Errorf("reading the acts of genesis: %w", err)
	}

	for _, act := range acts {
		digest, namesThem := quorum.FirstSigningLimitsIn(string(act))
		if !namesThem {
			continue
		}

		text, err := db.Setting(ctx, firstSigningLimitsSetting(digest))
		if err != nil && !errors.Is(err, audit.ErrNotFound) {
			return nil, fmt.Errorf("reading the first signing limits: %w", err)
		}
		if json.Unmarshal(text, &first) != nil || first.Digest() != digest {
			return nil, fmt.Errorf("%w: the table setting lacks the signing limits that entry 0 names", audit.ErrTampered)
		}
	}
	return first, nil
}

// firstSigningLimits returns the first signing limits of this audit log.
func (s *storage) firstSigningLimits(ctx context.Context) (signlimit.Entries, error) {
	if s.ledger.Head().Size == 0 {
		return nil, nil
	}

	genesis, err := s.ledger.Leaf(ctx, 0)
	if err != nil {
		return nil, err
	}
	return readFirstSigningLimits(ctx, s.db, genesis)
}

// checkSignerAwaitsGenesis refuses a genesis behind a signer that has ever been given signing limits. These come last, so only the database
// says that more is left to do than to record the end. That is done here, and nothing else is taken from the database or shown.
func (s *storage) checkSignerAwaitsGenesis(ctx context.Context) error {
	a, err := statelog.Read(s.cfg.SignerFolder().Authority())
	if err != nil {
		return err
	}
	if !a.HasSigningLimits {
		return nil
	}

	genesis, err := s.ledger.Leaf(ctx, 0)
	if err != nil {
		return err
	}
	if err := notRestored(genesis); err != nil {
		return err
	}
	if err := s.recordEndOfGenesis(ctx); err != nil {
		return err
	}
	return exit.With(exit.Config, errGenesisWasOver)
}

var errGenesisWasOver = errors.New("the signer already has its CA, and the services can be started. If that CA has served before, " +
	"somebody has changed the database")

// checkResumedSigner refuses to finish a genesis without signing limits behind a separate signer, which would then sign nothing.
func (s *storage) checkResumedSigner(ctx context.Context) error {
	first, err := s.firstSigningLimits(ctx)
	if err != nil {
		return err
	}
	if first == nil && !s.cfg.HasChildSigner() {
		return exit.Errorf(exit.Config, "an earlier release has started the audit log without signing limits; "+
			"finish it with hsm.signer: child, and then separate the signer")
	}
	return nil
}

// enforceFirstSigningLimits comes at the end of a genesis or a restore, because the certificates of the first CAs have no signed approval.
// From here on, a command that is made to repeat a genesis gets no such certificate either.
func (s *storage) enforceFirstSigningLimits(ctx context.Context, officers quorum.UserList) error {
	if err := s.noteSigningLimitsOffered(ctx); err != nil {
		return err
	}

	decisions, err := ReadDecisions(ctx, s.db)
	if err != nil {
		return err
	}
	return decisions.Found(ctx, s.cfg, quorum.HexHash(s.ledger.ID()), officers.Digest())
}

// signingLimitsOfferedSetting exists once this version has begun the audit log, or has offered the officers the signing limits that it
// needs.
func (n *node) signingLimitsOfferedSetting() string { return "ceilings-offered " + n.build }

func (s *storage) noteSigningLimitsOffered(ctx context.Context) error {
	err := s.ledger.Write(ctx, ca.PutSetting{Name: s.signingLimitsOfferedSetting(), Value: []byte{1}})
	if err != nil && !errors.Is(err, audit.ErrExists) {
		return fmt.Errorf("noting that this version has offered its signing limits: %w", err)
	}
	return nil
}

// offerSigningLimits asks the officers for the signing limits that today's policies need: once after each upgrade, and at each start while
// there are none. While that is refused, as it is beside older nodes, it tries again.
func (s *servingCA) offerSigningLimits(ctx context.Context) error {
	if s.dev {
		return nil
	}

	for {
		err := s.askForSigningLimits(ctx)
		if err == nil {
			return nil
		}
		if refusal.As(err) == nil && ctx.Err() == nil {
			s.log.Warn("the request for the signing limits could not be prepared", "err", err)
		}

		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Minute):
		}
	}
}

const reasonForSigningLimits = "These are the signing limits that today's policies need. " +
	"A signer enforces them, whatever the server asks for. Read docs/operating/signer.md#signing-limits before you vote."

func (s *servingCA) askForSigningLimits(ctx context.Context) error {
	_, err := s.db.Setting(ctx, s.signingLimitsOfferedSetting())
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return err
	}
	offered := err == nil

	report, err := s.signingLimits().Report(ctx)
	if err != nil {
		return err
	}
	lacking := report.Digest == ""
	if offered && !lacking {
		return nil
	}

	pending, err := s.approvals.List(ctx, admin.Pending)
	if err != nil {
		return err
	}
	isAsked := slices.ContainsFunc(pending, func(a *admin.Approval) bool { return a.Asked.Action == admin.SetSigningLimits })
	if isAsked || len(report.Needed) == 0 {
		return s.noteSigningLimitsOffered(ctx)
	}

	parameters, err := json.Marshal(admin.Why{Reason: reasonForSigningLimits})
	if err != nil {
		return err
	}
	ask := admin.Ask{Action: admin.SetSigningLimits, Parameters: parameters, Lifetime: quorum.MaxLifetime, Requester: successors.Requester}
	asked, err := s.approvals.Propose(ctx, ask)
	if err != nil {
		return err
	}

	s.log.Warn("a request for the signing limits waits for the officers", "id", asked.ID)
	return s.noteSigningLimitsOffered(ctx)
}
