package server

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ops/notices"
	"chancery/ops/requests"
)

// newBoard makes the board on which officers decide, with all that it can carry out.
func (s *server) newBoard(ctx context.Context) (*admin.Board, error) {
	rosters, err := s.rosters(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.announceRosters(ctx, rosters); err != nil {
		return nil, err
	}
	issuers := requests.Issuers{
		HSM: s.hsm, Authority: s.authority, Adoptions: s.adoptions, Log: s.log, PublicURL: s.cfg.PublicURL, OlderNodes: s.db.OlderNodes,
	}
	keys := requests.Keys{HSM: s.hsm, Authority: s.authority, Life: keyLife(s), InUse: s.keyInUse, OlderNodes: s.db.OlderNodes}
	var board *admin.Board
	s.connections = newConnections(s, keys, func() *admin.Machines { return s.machines(board) })
	actions := requests.Table(
		keys,
		s.connections,
		requests.KeyRotations{Keys: keys, Book: s.policies, Signer: s.files, Log: s.log},
		requests.Members{HSM: s.hsm, Tokens: s.tokens(), Rosters: s.db.Admin().Rosters, DeviceSO: s.cfg.DeviceSO, Log: s.log},
		requests.Backups{HSM: s.hsm, Tokens: s.tokens(), Ledger: s.ledger, Checkpoints: s.checkpoint},
		issuers,
		requests.Rotations{Issuers: issuers, Policies: policyActs(s), OlderNodes: s.db.OlderNodes, HandOver: s.planner.HandOver},
		requests.Machines{Service: func() *admin.Machines { return s.machines(board) }},
		requests.Certificates{Authority: s.authority, PublicURL: s.cfg.PublicURL},
		policyActs(s),
		requests.Signatures{Signer: s.files},
	)

	if s.files != nil { // init and restore write no manifests
		actions = requests.WithManifests(actions, s.hsm, func(ctx context.Context) { saveManifests(ctx, s) })
	}
	cfg := admin.Config{
		Ledger:          s.ledger,
		Storage:         s.db.Admin(),
		Rosters:         rosters,
		RosterChanged:   s.hsm.Membership.RosterChanged,
		Ended:           s.proposalEnded,
		AwaitOtherNodes: s.hsm.AwaitOtherNodes,
		Log:             s.log,
		Actions:         actions,
	}
	cfg.RequesterRevoked = func(ctx context.Context, p admin.Proposal) (bool, error) {
		accounts := admin.Machines{Storage: s.db.Admin()} // init has a board before it has a CA
		return accounts.RequesterRevoked(ctx, p)
	}
	if s.shortcuts != nil && s.shortcuts.approveAll {
		cfg.Proposed = func(ctx context.Context, id string) { s.shortcuts.approveOrWarn(ctx, id) }
	}
	board, err = admin.NewBoard(cfg)
	if s.shortcuts != nil {
		s.shortcuts.board = board
	}
	return board, err
}

// saveManifests writes manifests to hsm.backup_dir, if that is set. Health reports the keys that a failure leaves without one.
func saveManifests(ctx context.Context, s *server) {
	dir := backupDir(s)
	if dir == "" {
		return
	}
	if _, err := s.backups().SaveAll(ctx, dir); err != nil {
		s.log.Error("ALARM: backup failed", "err", err)
	}
}

// backupDir returns hsm.backup_dir as the configuration has it now, like the backup tokens.
func backupDir(s *server) string {
	cfg, err := s.reload()
	if err != nil {
		return s.cfg.HSM.BackupDir
	}
	return cfg.HSM.BackupDir
}

func policyActs(s *server) requests.Policies {
	hasIssuer := func(name string) bool { return s.authority.Registry.HasIssuer(name) } // init has a board before it has a CA
	route := func(p *certprofile.Profile, issuer string) (ca.Route, error) {
		return s.authority.Registry.Route(p, issuer)
	}
	try := func(ctx context.Context, p *certprofile.Profile) error { return s.authority.TryProfile(ctx, p) }
	return requests.Policies{
		Book: s.policies, HasIssuer: hasIssuer, Route: route, Try: try, Sealing: s.sealer, ACMENames: acmeNames(s),
		Requests: s.db.Admin().Proposals, Dev: s.dev, Write: s.ledger.Write, Keys: s.hsm.Keys, ESTListener: hasESTListener(s),
		BriefCAs: func(a ca.StandingApproval) error { return ca.MaySignBriefCAs(s.authority.Registry, a) },
	}
}

func acmeNames(s *server) acme.Names {
	return acme.Names{Permit: s.cfg.ACME.Names.Permit, Deny: s.cfg.ACME.Names.Deny}
}

// announceRosters updates the HSM members that were unavailable when the officers changed. Members that know of later
// officers than the database mean that someone deleted rows; after a recovery the officers gave up what was lost, and only
// ceremonies are refused.
func (s *server) announceRosters(ctx context.Context, rosters admin.History) error {
	err := s.hsm.Membership.RosterChanged(ctx, rosters)
	if errors.Is(err, audit.ErrTampered) {
		recovered, rerr := s.db.Recoveries(ctx)
		if rerr != nil {
			return fmt.Errorf("reading recoveries: %w", rerr)
		}
		if len(recovered) == 0 {
			return err
		}
	}
	if err != nil {
		s.log.Error("some HSM members could not be sent the roster; they will refuse ceremonies, or receive it at the next one",
			"err", err)
	}
	return nil
}

// enrolments is where officers get their passkeys.
func (s *server) enrolments(board *admin.Board) *admin.Enrolments {
	e := &admin.Enrolments{Ledger: s.ledger, Storage: s.db.Admin(), Board: board, Origins: []string{s.cfg.PublicURL}}
	if u, err := url.Parse(s.cfg.PublicURL); err == nil {
		e.RPID = u.Hostname()
	}
	if s.dev { // in dev the console is on the HTTP listener too
		e.Origins = append(e.Origins, s.cfg.PublicHTTPURL)
	}
	return e
}

// machines is where programs get access.
func (s *server) machines(board *admin.Board) *admin.Machines {
	return &admin.Machines{
		Ledger: s.ledger, Storage: s.db.Admin(), Board: board, TokenOver: s.adminTokenRefused(board), Lineage: s.authority.Registry,
		CheckKey: func(ctx context.Context, spki [32]byte, created time.Time) error {
			return checkAccountKey(ctx, s, spki, created)
		},
	}
}

// adminTokenRefused reports whether the admin token is refused: in production, once an administrator has a passkey. Before that
// nobody else could let the officers in, and nothing could be decided. If that cannot be determined, the token is refused.
func (s *server) adminTokenRefused(board *admin.Board) func(context.Context) (bool, error) {
	return func(ctx context.Context) (bool, error) {
		if s.dev {
			return false, nil
		}
		rosters, err := board.Rosters(ctx)
		if err != nil { // unknown, so refuse the token
			return true, err
		}
		return rosters.Current().Administered(), nil
	}
}

// rosters reads the officers and checks them against the ledger.
func (s *server) rosters(ctx context.Context) (admin.History, error) {
	h, err := s.db.Admin().Rosters(ctx)
	if err != nil {
		return h, fmt.Errorf("reading the officers: %w", err)
	}
	return h, h.Check(ctx, s.ledger.Leaf)
}

// invite opens an enrolment without a server, for init and dev, and returns its link.
func (s *server) invite(ctx context.Context, name string, roles []admin.Assignment, base string) (string, error) {
	board, err := s.newBoard(ctx)
	if err != nil {
		return "", err
	}
	secret, _, err := s.enrolments(board).Open(ctx, name, roles, admin.AdminToken, 0)
	if err != nil {
		return "", err
	}
	return base + "/console/enrol#" + secret, nil
}

// proposalEnded tells anyone waiting, as for a signature, that the officers have decided.
func (s *server) proposalEnded(rec admin.Record, to admin.State, reason string) []audit.Projection {
	p, err := admin.DecodeProposal(rec.Proposal)
	if s.successors != nil { // one decision may make the next request possible
		s.successors.Wake()
	}
	if err != nil || p.Action != admin.SignFile {
		return nil
	}
	o, err := requests.SigningOrder(rec.Parameters)
	if err != nil { // an older version may have accepted what this one does not; nobody waits for that any more
		return nil
	}
	id := admin.ProposalID(rec.Hash)
	return s.outbound.notices.SigningDecided(notices.Request{
		ID:        id,
		State:     string(to),
		URL:       s.cfg.PublicURL + "/api/v1/sign/requests/" + url.PathEscape(id),
		Key:       o.Key,
		Format:    o.Statement.Format,
		Artefact:  hex.EncodeToString(o.Statement.Artefact),
		Requester: o.Requester,
		Stated:    []string{"artefact"},
	}, reason)
}
