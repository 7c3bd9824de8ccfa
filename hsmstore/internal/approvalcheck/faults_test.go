package approvalcheck_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/approvalcheck"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/statelog"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

// server has an audit log and a signer. Each of its reads is a point of package inject.
type server struct {
	approvalcheck.Source
	t        *testing.T
	officers *officertest.Officers

	changes     []quorum.UserListChange
	resolutions []quorum.Resolution
	requests    map[string]admin.Record
}

type faultyStorage struct{ *storetest.Memory }

func (s faultyStorage) Leaves(ctx context.Context, from, to uint64, fn func(uint64, []byte) error) error {
	if err := inject.Point("reading entries"); err != nil {
		return err
	}
	return s.Memory.Leaves(ctx, from, to, fn)
}

func newServer(t *testing.T) *server {
	s := &server{t: t, officers: officertest.New(t), requests: map[string]admin.Record{}}
	s.Signer = &hsmconfig.Signer{Folder: protocol.SignerFolder(t.TempDir())}
	check(t, s.Signer.Folder.Create())

	var err error
	s.Ledger, err = audit.Open(t.Context(), faultyStorage{storetest.Empty(t.TempDir()).DB}, audit.Options{KeepRecent: true})
	check(t, err)
	var running sync.WaitGroup
	running.Go(func() { _ = s.Ledger.Run(t.Context()) }) // it ends with the test
	t.Cleanup(running.Wait)

	genesis := audit.Genesis{Random: [32]byte{1}, Domain: "ca.example", CheckpointKeys: [][]byte{{1}}}
	genesis.UserList = s.officers.UserList.Digest()
	check(t, s.Ledger.Genesis(t.Context(), genesis))
	s.officers.Ledger = s.Ledger.ID()

	s.History = func(context.Context) (admin.History, error) {
		return admin.History{Base: s.officers.UserList, Changes: s.changes}, inject.Point("reading the users")
	}
	s.Resolutions = func(context.Context, admin.History) ([]quorum.Resolution, error) {
		return s.resolutions, inject.Point("reading the resolutions")
	}
	s.Request = func(_ context.Context, id string) (admin.Record, error) {
		return s.requests[id], inject.Point("reading a request")
	}
	s.Start = func(context.Context) (protocol.Start, error) {
		return protocol.Start{}, inject.Point("finding the start")
	}
	return s
}

// useService has an operator name the audit log to the signer, and then plays the signer's service.
func (s *server) useService() {
	check(s.t, s.Deliver(s.t.Context()))

	folder, err := os.MkdirTemp("", "signer") // the path of a socket must be short
	check(s.t, err)
	s.Signer.Socket = filepath.Join(folder, "socket")
	listener, err := net.Listen("unix", s.Signer.Socket)
	check(s.t, err)

	var serving sync.WaitGroup
	serving.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			if err := s.answer(conn); err != nil {
				_, _ = conn.Write(protocol.FatalFrame(protocol.ExitGrant, err)) // the server reports a lost answer too
			}
			conn.Close()
		}
	})
	s.t.Cleanup(func() {
		check(s.t, errors.Join(listener.Close(), os.RemoveAll(folder)))
		serving.Wait()
	})
}

func (s *server) answer(conn net.Conn) error {
	f, err := protocol.ReadFrame(bufio.NewReader(conn))
	if err != nil {
		return err
	}
	var q protocol.ServiceRequest
	if err := json.Unmarshal(f.Payload, &q); err != nil {
		return err
	}

	var reply any = struct{}{}
	if f.Op == protocol.OpStart {
		err = follower.Start(s.Signer.Folder, *q.Start, follower.ByServer)
	} else {
		reply, err = follower.Follow(s.Signer.Folder, *q.Entries, time.Now())
	}
	if err != nil {
		return err
	}
	return protocol.WriteJSON(conn, 1, protocol.StatusOK, reply)
}

func (s *server) record(op audit.Op, tag audit.Tag, hash [32]byte) {
	var f audit.Fields
	f.Hash(tag, hash)
	_, err := s.Ledger.Append(s.t.Context(), audit.Event(op, f))
	check(s.t, err)
}

// grant records the grant of a request, which the database has.
func (s *server) grant(r quorum.Resolution) {
	hash := quorum.ProposalHash(r.SignedApproval.Proposal)
	s.requests[quorum.ProposalID(hash)] = admin.Record{Proposal: r.SignedApproval.Proposal, Parameters: r.Parameters}
	s.record(audit.OpGrant, audit.TagProposalHash, hash)
}

// approved returns a request with the parameters {}.
func (s *server) approved(action string, like *quorum.SignedApproval) quorum.Resolution {
	p, err := quorum.DecodeProposal(like.Proposal)
	check(s.t, err)
	p.Action = action
	p.Parameters = quorum.ParametersDigest([]byte("{}"))
	return quorum.Resolution{SignedApproval: *s.officers.Signed(s.t, p), Parameters: []byte("{}")}
}

func (s *server) retirement() quorum.Resolution {
	return s.approved(admin.RetireCluster, s.officers.SignedApproval(s.t, 1, quorum.RetireAct()))
}

func (s *server) eachFault(what string, operation func(context.Context) error) {
	s.t.Helper()
	expect.ErrorIs(s.t, what, inject.EachFault(s.t, what, func() error { return operation(s.t.Context()) }), nil)
}

func (s *server) follow(ctx context.Context) error { return s.Follow(ctx, nil) }

func (s *server) signerKnows() *statelog.Account {
	a, err := statelog.Read(s.Signer.Folder.Authority())
	check(s.t, err)
	return a
}

// obstruct replaces a file of the signer with a link to itself, which not even root can open.
func (s *server) obstruct(file string) {
	path := filepath.Join(string(s.Signer.Folder), file)
	check(s.t, errors.Join(os.RemoveAll(path), os.Symlink(path, path)))
}

func TestDeliveryReportsEachFault(t *testing.T) {
	s := newServer(t)
	s.resolutions = []quorum.Resolution{s.retirement()}
	s.eachFault("Deliver", s.Deliver)
	expect.Equal(t, "whether the signer has the resolution", s.signerKnows().Approved(quorum.RetireAct()), true)

	s.obstruct("private/deliveries.lock")
	expect.ErrorIs(t, "Deliver without the lock", s.Deliver(t.Context()), syscall.ELOOP)

	malformed := audit.Leaf{Fields: audit.Fields{{Tag: audit.TagActs, Value: []byte{9}}}}
	err := s.Found(t.Context(), s.Ledger.ID(), malformed, protocol.Start{}, follower.ByOperator)
	expect.Error(t, "Found with malformed acts", err, "reading the acts of genesis")
}

func TestShowingDecisionsReportsEachFault(t *testing.T) {
	s := newServer(t)
	s.useService()
	s.eachFault("the start", s.follow)
	expect.Equal(t, "FollowedWithin", s.FollowedWithin(time.Hour), true)

	s.resolutions = []quorum.Resolution{s.retirement()}
	s.grant(s.resolutions[0])
	expect.Equal(t, "HasUnreadDecision before", s.HasUnreadDecision(), true)
	s.eachFault("a resolution", s.follow)
	expect.Equal(t, "HasUnreadDecision afterwards", s.HasUnreadDecision(), false)
	expect.Equal(t, "whether the signer has the resolution", s.signerKnows().Approved(quorum.RetireAct()), true)

	change := s.officers.Successor(t, 2, officertest.Without("ada"))
	request := s.approved(quorum.ChangeUserList, &change.SignedApproval)
	change.SignedApproval = request.SignedApproval
	s.changes = []quorum.UserListChange{change}
	s.grant(request)
	s.record(audit.OpUserList, audit.TagRoster, change.UserList.Digest())
	s.eachFault("a change of the users", s.follow)
	expect.Equal(t, "the signer's user list", s.signerKnows().Tenure.InForce(), change.UserList.Digest())
}

func TestMissingDecisionStopsFollowingUnlessTheStartHadIt(t *testing.T) {
	for reason, record := range map[string]func(*server){
		"as the audit log has it": func(s *server) { s.record(audit.OpGrant, audit.TagProposalHash, [32]byte{1}) },
		"the votes on request":    func(s *server) { s.grant(s.retirement()) },
		"the list of users":       func(s *server) { s.record(audit.OpUserList, audit.TagRoster, [32]byte{1}) },
	} {
		for sizeAtStart, want := range map[uint64]string{1: reason, 2: ""} {
			s := newServer(t)
			s.Start = func(context.Context) (protocol.Start, error) { return protocol.Start{Size: sizeAtStart}, nil }
			s.useService()
			record(s)
			expect.Outcome(t, fmt.Sprint("Follow after a start at ", sizeAtStart), s.follow(t.Context()), want)
		}
	}
}

func TestSignerIsShownOnlyItsOwnAuditLog(t *testing.T) {
	s := newServer(t)
	s.useService()
	s.record(audit.OpConfig, audit.TagSubject, [32]byte{1})
	check(t, s.follow(t.Context()))

	forged := &audit.Checkpoint{Size: 1}
	expect.Error(t, "a checkpoint of another tree", s.Follow(t.Context(), forged), "proving checkpoint 1")

	other := newServer(t)
	other.Signer = s.Signer
	expect.Error(t, "another audit log", other.follow(t.Context()), "the signer serves audit log")

	s.obstruct("journals/hsm-alpha.journal")
	expect.ErrorIs(t, "without a journal", s.follow(t.Context()), syscall.ELOOP)

	check(t, os.Remove(filepath.Join(s.Signer.Folder.Journals(), "hsm-signer.position")))
	other.Start = nil // it must not come so far
	expect.Error(t, "a start with another audit log", other.follow(t.Context()), "the signer serves audit log")
	s.obstruct("journals/hsm-signer.mandates")
	expect.ErrorIs(t, "a start without the state log", s.follow(t.Context()), syscall.ELOOP)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
