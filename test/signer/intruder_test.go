package signer

import (
	"bufio"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/hsmstore/protocol/statelog"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// intruder plays a server that has been broken into. It knows all that the database has, and has the server's user.
type intruder struct {
	*site.WithSigner
	t        testing.TB
	ledger   string
	origin   string
	keys     map[string]hsmstore.KeyRecord
	serials  map[string]string // of the members' tokens
	officers []*admin.OfficerKey
}

// takeOver founds a CA, and then stops its server in order to take its place.
func takeOver(t *testing.T, before func(*site.WithSigner)) *intruder {
	t.Helper()

	p := site.NewWithSigner(t)
	p.Found()
	before(p)

	in := &intruder{WithSigner: p, t: t, keys: map[string]hsmstore.KeyRecord{}, serials: map[string]string{}}
	in.ledger = must(statelog.Read(p.Folder.Authority())).Ledger
	in.origin = audit.Origin("localhost", audit.LedgerID(must(hex.DecodeString(in.ledger))))
	for _, name := range []string{"alice", "bob"} {
		in.officers = append(in.officers, must(admin.LoadOfficerKey(name, filepath.Join(p.Dir, name+".pem"))))
	}

	p.S.Stop()
	p.S.DatabaseURL = p.Database
	cluster := p.S.Database().Cluster()
	for _, k := range must(cluster.Keys(t.Context())) {
		in.keys[k.Name] = k
	}
	for _, m := range must(cluster.HSMs(t.Context())) {
		in.serials[m.Name] = m.Serial
	}
	return in
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// asServer calls do on a thread that has the server's user, and that ends with the call.
func (in *intruder) asServer(do func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread()

		uid, gid := uintptr(in.User.Uid), uintptr(in.User.Gid)
		noGroups := unix.Setgroups(nil)
		_, _, groupErr := unix.RawSyscall(unix.SYS_SETRESGID, gid, gid, gid)
		_, _, userErr := unix.RawSyscall(unix.SYS_SETRESUID, uid, uid, 0) // the saved ID lets this thread be root again
		if noGroups != nil || groupErr != 0 || userErr != 0 {
			panic("the thread cannot become the server's user")
		}

		err := do()
		_, _, _ = unix.RawSyscall(unix.SYS_SETRESUID, 0, 0, 0)
		result <- err
	}()
	return <-result
}

// peer is a connection to the service, or to a process that it has started.
type peer struct {
	conn   *net.UnixConn
	reader *bufio.Reader
}

func (in *intruder) peerOn(conn *net.UnixConn) *peer {
	in.t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(await.Deadline(in.t))
	return &peer{conn: conn, reader: bufio.NewReader(conn)}
}

// exchange sends a frame, and returns the payload of the answer or the reason for a refusal.
func (p *peer) exchange(frame []byte) ([]byte, error) {
	_, _ = p.conn.Write(frame) // a process that has ended has left its reason
	f, err := protocol.ReadFrame(p.reader)
	switch {
	case err != nil:
		return nil, err
	case f.Op == protocol.StatusFatal:
		return nil, protocol.FatalError(f.Payload)
	case f.Op != protocol.StatusOK:
		return nil, errors.New(string(f.Payload))
	}
	return f.Payload, nil
}

// ask is exchange with JSON both ways. reply may be nil.
func (p *peer) ask(op byte, q, reply any) error {
	answer, err := p.exchange(protocol.FinishFrame(append(protocol.NewFrame(1, op, 0), must(json.Marshal(q))...)))
	if err != nil || reply == nil {
		return err
	}
	return json.Unmarshal(answer, reply)
}

func (in *intruder) service() *peer {
	in.t.Helper()

	var conn *net.UnixConn
	err := in.asServer(func() (err error) {
		conn, err = net.DialUnix("unix", nil, &net.UnixAddr{Name: in.Socket, Net: "unix"})
		return err
	})
	if err != nil {
		in.t.Fatal(err)
	}
	return in.peerOn(conn)
}

func (in *intruder) launch(q protocol.ServiceRequest) (*peer, error) {
	service := in.service()
	if err := service.ask(protocol.OpLaunch, q, nil); err != nil {
		return nil, err
	}

	must(service.conn.Write([]byte{0}))
	return in.peerOn(must(protocol.SocketOf(must(protocol.ReceiveFile(service.conn))))), nil
}

// pinned returns a key as an honest server names it to a worker.
func (in *intruder) pinned(name string) protocol.PinnedKey {
	k := in.keys[name]
	return protocol.PinnedKey{ID: k.ID, Name: name, SPKI: k.SPKI, Algorithm: k.Algorithm, Purpose: k.Purpose, Subject: k.Subject}
}

// worker starts a worker with keys, and returns why it refuses each of those that it does. Close its connection before the next one.
func (in *intruder) worker(member string, keys ...protocol.PinnedKey) (w *peer, refused string) {
	in.t.Helper()

	w = must(in.launch(protocol.ServiceRequest{HSM: member, Command: protocol.WorkerCommand, PINs: protocol.PINs{User: true}}))
	var reply protocol.LoadReply
	if err := w.ask(protocol.OpLoad, protocol.LoadRequest{Ledger: in.ledger, Origin: in.origin, Keys: keys}, &reply); err != nil {
		in.t.Fatal(err)
	}

	for _, why := range reply.Bad {
		refused += why
	}
	return w, refused
}

// ceremony starts a ceremony process with both PINs.
func (in *intruder) ceremony(member string, m protocol.Approval) (*peer, error) {
	q := protocol.ServiceRequest{HSM: member, Command: protocol.CeremonyCommand, PINs: protocol.PINs{User: true, SO: true}}
	c := must(in.launch(q))
	return c, c.ask(protocol.CmdOpen, protocol.OpenCeremony{Approval: m}, nil)
}

// approved returns the approval of a request that the real officers have approved, and whose grant the signer has read. The test
// puts that into the signer's folder, so that the real server can still continue its audit log.
func (in *intruder) approved(acts ...string) protocol.Approval {
	m := in.signedBy(in.officers, "generate-key", nil, acts...)

	granted := spentapprovals.Request{State: spentapprovals.Granted}
	expect.ErrorIs(in.t, "the grant", spentapprovals.Of(in.Folder).SetRequest(quorum.ProposalHash(m.SignedApproval.Proposal), granted), nil)
	program.Must(in.t, nil, "chown", "-R", "--reference", string(in.Folder), string(in.Folder))
	return m
}

// signedBy returns the approval of a request for which all of these people have voted, as if they were the officers.
func (in *intruder) signedBy(people []*admin.OfficerKey, action string, parameters []byte, acts ...string) protocol.Approval {
	userList := quorum.UserList{Quorum: len(people)}
	for _, key := range people {
		userList.Officers = append(userList.Officers, must(key.Officer()))
	}

	ledger := [32]byte(must(hex.DecodeString(in.ledger)))
	terms := admin.Terms{Ledger: ledger, UserListDigest: userList.Digest(), PolicyDigest: userList.PolicyDigest()}
	proposal := terms.Draft(action, acts, parameters, quorum.AdminToken, time.Now(), time.Hour)

	w := &quorum.SignedApproval{Proposal: must(proposal.Encode()), UserList: userList}
	for i, key := range people {
		w.Votes = append(w.Votes, quorum.VoteRecord{
			Officer: key.Name, SPKI: userList.Officers[i].SPKI, Decision: quorum.Approve,
			Signature: must(key.SignVote(quorum.Approve, w.Proposal)), Leaf: uint64(i),
		})
	}

	chain := protocol.NewUserListChain(ledger, userList.Digest(), nil)
	return protocol.Approval{Acts: acts, SignedApproval: w, Session: rand.Text(), UserListChain: chain}
}

// refused expects that an attempt has failed for a reason, and that the signer tells the operator so.
func (in *intruder) refused(attempt string, err error, reason string) {
	in.t.Helper()

	expect.Error(in.t, attempt, err, reason)
	expect.Contains(in.t, "chancery-hsm status after "+attempt, in.Signer(7, "status"), reason)
	expect.Contains(in.t, "the signer's log after "+attempt, in.SignerLog.String(), reason)

	in.Signer(0, "acknowledge")
	in.Signer(0, "status")
}
