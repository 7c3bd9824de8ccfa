package server

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"time"

	"maps"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/logins"
	"chancery/admin/quorum"
	"chancery/admin/requesters"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/cmd/features"
	"chancery/feature/request"
	"chancery/ops/notifications"
	"chancery/ops/requests"
	"chancery/signing"
	"chancery/signing/signapi"
)

// buildApprovals builds the approvals service through which officers decide, with all that it can carry out.
func (s *servingCA) buildApprovals(ctx context.Context) error {
	cfg, err := s.approvalsConfig(ctx)
	if err != nil {
		return err
	}
	cfg.Actions = s.actions()
	cfg.SignerTerms = s.signingLimits()
	cfg.Ended = s.proposalEnded
	cfg.RequesterWithdrawn = s.serviceAccounts.RequesterWithdrawn
	cfg.CheckUserList = s.hsm.Membership.CheckUserList
	cfg.TokenOver = s.adminToken.Stopped
	cfg.HoldStoppedNode = s.db.HoldStoppedNode
	cfg.Nodes = s.db
	if s.shortcuts != nil && s.shortcuts.approveAll {
		cfg.Proposed = func(ctx context.Context, id string) { s.shortcuts.approveOrWarn(ctx, id) }
	}

	if s.approvals, err = admin.NewApprovals(cfg); err != nil {
		return err
	}

	// Officers decide about service accounts, and an account's rights depend on the officers, so the circle is closed here.
	s.serviceAccounts.Approvals = s.approvals
	s.releases = signing.NewReleases(s.files, s.approvals)
	if s.shortcuts != nil {
		s.shortcuts.approvals = s.approvals
	}

	s.enrolments = s.newEnrolments(s.approvals)
	s.logins = &logins.Service{Ledger: s.ledger, Storage: s.db.Logins(), Users: s.approvals, Now: time.Now}
	return nil
}

// approvalsConfig returns what an approvals service needs to know who the officers are, after it has checked them against the audit log and
// the HSMs.
func (s *storage) approvalsConfig(ctx context.Context) (admin.Config, error) {
	userLists, err := s.db.Users().UserLists(ctx)
	if err != nil {
		return admin.Config{}, fmt.Errorf("reading the officers: %w", err)
	}
	if err := userLists.Check(ctx, s.ledger.Leaf); err != nil {
		return admin.Config{}, err
	}
	if err := s.announceUserLists(ctx, userLists); err != nil {
		return admin.Config{}, err
	}

	return admin.Config{
		Ledger:          s.ledger,
		Storage:         s.db.Users(),
		UserLists:       userLists,
		UserListChanged: s.hsm.Membership.UserListChanged,
		AwaitOtherNodes: s.hsm.AwaitOtherNodes,
		Log:             s.log,
	}, nil
}

// actions returns all that officers can decide.
func (s *servingCA) actions() map[string]admin.Action {
	issuers := requests.Issuers{
		HSM: s.hsm, Authority: s.authority, Revoker: s.revoker, Publisher: s.crls, Adoptions: s.adoptions,
		Log: s.log, PublicURL: s.cfg.PublicURL,
	}
	keys := requests.Keys{
		HSM: s.hsm, Authority: s.authority, Revoker: s.revoker, KeyService: s.keyService(), InUse: s.keyInUse, On: s.on,
	}
	s.connections = s.newConnections(keys)

	hsms := requests.HSMs{HSM: s.hsm, Tokens: s.tokens(), Users: s.db.Users(), DeviceSO: s.cfg.DeviceSO, Log: s.log}
	central := requests.Services{
		Features:      features.All(),
		Accounts:      s.serviceAccounts,
		Backups:       requests.Backups{HSM: s.hsm, Tokens: s.tokens(), Ledger: s.ledger, Checkpoints: s.checkpoint},
		SigningLimits: s.signingLimits(),
		Certificates:  requests.Certificates{Authority: s.authority, Revoker: s.revoker, PublicURL: s.cfg.PublicURL},
		Issuers:       issuers,
		KeyRotations:  requests.KeyRotations{Keys: keys, Book: s.policies, Certify: s.files.Certify, Log: s.log},
		Keys:          keys,
		HSMs:          hsms,
		Policies:      s.policyActs(),
		Rotations:     requests.Rotations{Issuers: issuers, Policies: s.policyActs(), HandOver: s.planner.HandOver},
	}

	actions := requests.Table(central, s.connections, requests.Features{All: s.allFeatures(), On: s.on})
	return requests.WithManifests(actions, s.hsm, s.saveManifests)
}

// describer puts requests into words, for the console and the API.
func (s *servingCA) describer() *requests.Describer {
	ofFeatures := map[string]request.Assessor{}
	for _, f := range s.allFeatures() {
		maps.Copy(ofFeatures, f.Assessors)
	}

	return requests.NewDescriber(requests.Sources{
		Features: features.All(), OfFeatures: ofFeatures, Keys: s.keyService(), Plan: s.policyActs().Plan,
		Certificate: s.authority.Inventory.Certificate, Report: s.authority.Archive.Report,
		Accounts: s.serviceAccounts.List, UserLists: s.approvals.UserLists, Requests: s.approvals.List,
		Issuers: s.authority.Registry.Issuers, InUse: s.drill.InUse, HSMs: s.hsm.HSMs, Recipients: s.hsm.Backups.Recipients,
		WhyNoBackup: s.hsm.Lifecycle.WhyNoBackup,
		Log:         s.log,
		Approvers: func(ctx context.Context) (map[string][]string, error) {
			set, err := s.policies.InForce(ctx)
			if err != nil {
				return nil, err
			}
			return signing.KeysOfApprovers(set), nil
		},
	})
}

func (s *servingCA) policyActs() requests.Policies {
	return requests.Policies{
		Book: s.policies, Kinds: policyKinds(), Features: s.allFeatures(), On: s.on, Withheld: features.All().WithheldProfiles(s.on),
		CA: s.authority, HSM: s.hsm, Ledger: s.ledger, Requests: s.db.Users().Proposals,
		OwnNames: s.ownNames(), Witnesses: s.auditLog.Cosigned.Keys,
		WithTerms: func(ctx context.Context, action string, parameters []byte) ([]byte, error) { // the approvals service is created later
			return s.approvals.WithTerms(ctx, action, parameters)
		},
	}
}

// announceUserLists updates the HSMs that were unavailable when the officers changed. Members that know of later officers than the database
// mean that someone deleted rows; after a recovery the officers gave up what was lost, and only ceremonies are refused.
func (s *storage) announceUserLists(ctx context.Context, userLists admin.History) error {
	err := s.hsm.Membership.UserListChanged(ctx, userLists)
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
		s.log.Error("some HSMs could not be sent the list of users; they will refuse ceremonies, or receive the list at the next ceremony",
			"err", err)
	}

	return nil
}

// newEnrolments returns where officers get their passkeys.
func (s *storage) newEnrolments(approvals *admin.Approvals) *admin.Enrolments {
	e := &admin.Enrolments{Ledger: s.ledger, Storage: s.db.Users(), Approvals: approvals, Origins: []string{s.cfg.PublicURL}}
	if u, err := url.Parse(s.cfg.PublicURL); err == nil {
		e.RPID = u.Hostname()
	}
	if s.dev { // in dev the console is on the HTTP listener too
		e.Origins = append(e.Origins, s.cfg.PublicHTTPURL)
	}
	return e
}

// offlineEnrolments returns the enrolments of a CA that does not serve. Their approvals service knows the officers, and carries nothing
// out.
func (s *storage) offlineEnrolments(ctx context.Context) (*admin.Enrolments, error) {
	cfg, err := s.approvalsConfig(ctx)
	if err != nil {
		return nil, err
	}
	approvals, err := admin.NewApprovals(cfg)
	if err != nil {
		return nil, err
	}
	return s.newEnrolments(approvals), nil
}

// invite opens an enrolment without a server, for init and dev, and returns its link.
func (s *storage) invite(ctx context.Context, name string, roles []rbac.Assignment, base string) (string, error) {
	enrolments, err := s.offlineEnrolments(ctx)
	if err != nil {
		return "", err
	}
	secret, _, err := enrolments.Open(ctx, name, roles, quorum.AdminToken, 0)
	if err != nil {
		return "", err
	}
	return base + "/console/enrol#" + secret, nil
}

// proposalEnded tells anyone waiting, as for a signature, that the officers have decided.
func (s *servingCA) proposalEnded(rec admin.Record, to admin.State, reason string) []audit.RowChange {
	p, err := quorum.DecodeProposal(rec.Proposal)
	if s.successors != nil { // one decision may make the next request possible
		s.successors.Wake()
	}
	if err != nil {
		return nil
	}

	r, ok := signingNotification(p.Action, rec.Parameters)
	if !ok {
		return nil
	}

	r.ID = quorum.ProposalID(rec.Hash)
	r.State = string(to)
	r.URL = s.cfg.PublicURL + signapi.ShowRequest.For(r.ID).Path

	description := requests.Declared(features.All()).Describe(p.Action, approvalterms.Without(rec.Parameters))
	sentence := description.Sentence(requesters.InWords(r.Requester).String())
	return s.outbound.notifications.SigningDecided(r, sentence.String(), reason)
}

// signingNotification describes a request for signatures. Parameters that only an older version accepted count as none, since nobody waits
// for that any more.
func signingNotification(action string, parameters []byte) (notifications.Request, bool) {
	switch action {
	case admin.SignFile:
		o, err := signing.SignFile.Decode(parameters)
		artefact := hex.EncodeToString(o.Statement.Artefact)
		return notifications.Request{
			Key: o.Key, Format: o.Statement.Format, Artefact: artefact, Requester: o.Requester, Stated: []string{"artefact"},
		}, err == nil

	case admin.SignRelease:
		p, err := signing.SignRelease.Decode(parameters)
		return notifications.Request{Key: p.Key, Requester: p.Requester, Signatures: p.Signatures, Stated: []string{}}, err == nil
	}
	return notifications.Request{}, false
}
