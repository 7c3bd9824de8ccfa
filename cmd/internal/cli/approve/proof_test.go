package approve

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/cmd/internal/cli/internal/clitest"
	"chancery/internal/exit"
	"chancery/test/kit/expect"
)

type checkpointKey struct {
	private ed25519.PrivateKey
	spki    []byte
}

func newCheckpointKey() checkpointKey {
	public, private, _ := ed25519.GenerateKey(nil)
	return checkpointKey{private, must(x509.MarshalPKIXPublicKey(public))}
}

// testLog is an audit log whose checkpoints cover entry 0 and any one other entry.
type testLog struct {
	id      audit.LedgerID
	genesis []byte
	key     checkpointKey // which entry 0 names
}

func newTestLog() testLog {
	log := testLog{key: newCheckpointKey()}

	var f audit.Fields
	f.Text(audit.TagDomain, "ca.example")
	f.List(audit.TagCheckpointKeys, log.key.spki)
	genesis := audit.Leaf{Kind: audit.KindGenesis, Op: audit.OpGenesis, Time: time.Now(), Closes: audit.NoIndex, Fields: f.Sorted()}

	log.id = audit.Digest("ledger", must(genesis.Encode()))
	genesis.Ledger = log.id
	log.genesis = must(genesis.Encode())
	return log
}

func (l testLog) event(op audit.Op, f audit.Fields) []byte {
	leaf := audit.Leaf{Kind: audit.KindEvent, Op: op, Ledger: l.id, Time: time.Now(), Closes: audit.NoIndex, Fields: f.Sorted()}
	return must(leaf.Encode())
}

func (l testLog) end(op audit.Op, a adminapi.Approval, outcome admin.State) []byte {
	var f audit.Fields
	f.Hash(audit.TagProposalHash, quorum.ProposalHash(a.Proposal))
	f.Text(audit.TagOutcome, string(outcome))
	return l.event(op, f)
}

func (l testLog) generation(key checkpointKey, purpose audit.Purpose) []byte {
	var f audit.Fields
	f.Bytes(audit.TagSPKI, key.spki)
	f.Hash(audit.TagKey, sha256.Sum256(key.spki))
	f.Uint8(audit.TagPurpose, uint8(purpose))
	f.Hash(audit.TagGrant, [32]byte{1})
	return l.event(audit.OpKeyGenerate, f)
}

func (l testLog) proof(entry []byte, key checkpointKey) string {
	encode := base64.StdEncoding.EncodeToString
	origin := audit.Origin("ca.example", l.id)
	sibling := audit.LeafHash(l.genesis)
	root := tlog.NodeHash(sibling, audit.LeafHash(entry))

	body := fmt.Sprintf("%s\n2\n%s\n", origin, encode(root[:]))
	signature := binary.BigEndian.AppendUint32(nil, must(audit.NoteVerifier(origin, key.spki)).KeyHash())
	signature = append(signature, ed25519.Sign(key.private, []byte(body))...)

	const format = "c2sp.org/tlog-proof@v1\nextra %s\nindex 1\n%s\n\n%s\n— %s %s\n"
	return fmt.Sprintf(format, encode(entry), encode(sibling[:]), body, origin, encode(signature))
}

func (l testLog) bundle(entry []byte, key checkpointKey, laterKeys ...string) http.HandlerFunc {
	return sends(string(must(audit.Bundle{Genesis: l.genesis, Proof: l.proof(entry, key), Keys: laterKeys}.Encode())))
}

func (l testLog) request(t *testing.T, action, parameters string) adminapi.Approval {
	a := pendingRequest(t, action, []byte(parameters))
	a.Proposal = must(admin.Terms{Ledger: l.id}.Draft(action, a.Acts, a.Parameters, a.Requester, time.Now(), 0).Encode())
	a.ID = quorum.ProposalID(quorum.ProposalHash(a.Proposal))
	return a
}

func (l testLog) keyRequest(t *testing.T) adminapi.Approval {
	return l.request(t, admin.GenerateKey, `{"algorithm":"P-256","name":"k1","purpose":"document"}`)
}

func sends(body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) }
}

func refuses(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
}

func inState(a adminapi.Approval, state admin.State) adminapi.Approval {
	a.State = state
	return a
}

// claimingServer sends first in its first response about a request, and later in the others.
type claimingServer struct {
	first, later adminapi.Approval
	proof        http.HandlerFunc
}

// run runs a command on a request, and returns its output and its exit code. stderr includes the error.
func (s claimingServer) run(t *testing.T, c *cobra.Command, args ...string) (stdout, stderr string, code int) {
	usual := proofTime
	proofTime = 4 * PollEvery
	t.Cleanup(func() { proofTime = usual })

	next := s.first
	flags := clitest.ServeAPI(t, func(w http.ResponseWriter, r *http.Request) {
		if path.Base(r.URL.Path) == "proof.json" {
			s.proof(w, r)
			return
		}
		response := must(json.Marshal(next))
		next = s.later
		sends(string(response))(w, r)
	})

	var out, diagnostics strings.Builder
	c.SilenceUsage = true
	c.SetArgs(append(flags, args...))
	c.SetIn(strings.NewReader(""))
	c.SetOut(&out)
	c.SetErr(&diagnostics)
	if err := c.ExecuteContext(t.Context()); err != nil {
		code = exit.Code(err)
	}
	return out.String(), diagnostics.String(), code
}

func TestOnlyAValidProofIsAccepted(t *testing.T) {
	log, otherLog := newTestLog(), newTestLog()
	a := inState(log.keyRequest(t), admin.Done)
	done := log.end(audit.OpGrantResult, a, admin.Done)
	failed := log.end(audit.OpGrantResult, a, admin.Failed)

	second, third := newCheckpointKey(), newCheckpointKey()
	addsSecond := log.generation(second, audit.PurposeCheckpoint)
	addsThird := log.generation(third, audit.PurposeCheckpoint)

	encode := base64.StdEncoding.EncodeToString
	swapped := audit.Bundle{Genesis: log.genesis, Proof: strings.Replace(log.proof(failed, log.key), encode(failed), encode(done), 1)}
	replaced := audit.Bundle{Genesis: log.genesis, Proof: log.proof(done, second), Replacement: []byte(`{"entry":"` + encode(done) + `"}`)}

	const mismatch, unknownKey, laterKey = "another request or another outcome", "no verifiable signatures", "added later"
	for _, c := range []struct {
		name  string
		proof http.HandlerFunc
		code  int
		says  string
	}{
		{"valid", log.bundle(done, log.key), 0, ""},
		{"later key", log.bundle(done, second, log.proof(addsSecond, log.key)), 0, laterKey},
		{"chain of keys", log.bundle(done, third, log.proof(addsSecond, log.key), log.proof(addsThird, second)), 0, laterKey},
		{"key listed twice", log.bundle(done, second, log.proof(addsSecond, log.key), log.proof(addsSecond, second)), 0, laterKey},

		{"no proof", refuses(http.StatusServiceUnavailable), exit.Unavailable, "as done, but has not proved it"},
		{"proof not found", refuses(http.StatusNotFound), exit.Unavailable, "as done, but has not proved it"},
		{"proof refused", refuses(http.StatusForbidden), exit.Unavailable, "as done, but has not proved it"},
		{"no answer", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, exit.Unavailable, "did not answer in time"},

		{"empty bundle", sends("{}"), exit.Verify, "does not verify"},
		{"another request", log.bundle(log.end(audit.OpGrantResult, log.keyRequest(t), admin.Done), log.key), exit.Verify, mismatch},
		{"another outcome", log.bundle(failed, log.key), exit.Verify, mismatch},
		{"another operation", log.bundle(log.end(audit.OpProposalEnd, a, admin.Done), log.key), exit.Verify, mismatch},
		{"another log", otherLog.bundle(otherLog.end(audit.OpGrantResult, a, admin.Done), otherLog.key), exit.Verify, "another audit log"},
		{"entry not in the checkpoint", sends(string(must(swapped.Encode()))), exit.Verify, "does not contain the entry"},
		{"wrong key", log.bundle(done, second), exit.Verify, unknownKey},
		{"key that vouches for itself", log.bundle(done, second, log.proof(addsSecond, second)), exit.Verify, unknownKey},
		{"key of another purpose", log.bundle(done, second, log.proof(log.generation(second, audit.PurposeDocument), log.key)),
			exit.Verify, unknownKey},
		{"false replacement", sends(string(must(replaced.Encode()))), exit.Verify, "the replacement of its HSMs"},
	} {
		t.Run(c.name, func(t *testing.T) {
			stdout, stderr, code := claimingServer{a, a, c.proof}.run(t, approveShow(), a.ID)
			expect.Equal(t, "the exit code", code, c.code)
			expect.Equal(t, "whether stdout says done", strings.Contains(stdout, "done"), c.code == 0)
			expect.Contains(t, "stderr", stderr, c.says)
			expect.Equal(t, "whether stderr is empty", stderr == "", c.says == "")
		})
	}
}

// followCommand waits for a request, as the commands with --wait do.
func followCommand() *cobra.Command {
	var g Request
	c := &cobra.Command{RunE: func(c *cobra.Command, args []string) error { return g.Follow(c, args[0]) }}
	g.Flags(c)
	return c
}

func TestEveryCommandNeedsTheProofOfItsOwnRequest(t *testing.T) {
	log := newTestLog()
	a, other := log.keyRequest(t), log.keyRequest(t)

	keyFile := filepath.Join(t.TempDir(), "ada.pem")
	if err := must(admin.NewOfficerKey("ada")).Save(keyFile); err != nil {
		t.Fatal(err)
	}
	asAda := "--officer ada --officer-key " + keyFile
	sign := func() *cobra.Command { return approveVote("sign", quorum.Approve) }
	reject := func() *cobra.Command { return approveVote("reject", quorum.Reject) }

	for _, c := range []struct {
		name         string
		command      func() *cobra.Command
		flags        string
		first, later admin.State
		op           audit.Op
	}{
		{"show", approveShow, "", admin.Cancelled, admin.Cancelled, audit.OpProposalEnd},
		{"show expired", approveShow, "", admin.Expired, admin.Expired, audit.OpProposalEnd},
		{"show failed", approveShow, "", admin.Failed, admin.Failed, audit.OpGrantResult},
		{"reject too late", reject, asAda, admin.Pending, admin.Expired, audit.OpProposalEnd},
		{"show --json", approveShow, "--json", admin.Done, admin.Done, audit.OpGrantResult},
		{"sign", sign, asAda, admin.Pending, admin.Done, audit.OpGrantResult},
		{"sign --json", sign, asAda + " --json", admin.Pending, admin.Done, audit.OpGrantResult},
		{"sign --wait", sign, asAda + " --wait", admin.Pending, admin.Done, audit.OpGrantResult},
		{"reject", reject, asAda, admin.Pending, admin.Rejected, audit.OpProposalEnd},
		{"cancel", approveCancel, "", admin.Cancelled, admin.Cancelled, audit.OpProposalEnd},
		{"cancel --yes", approveCancel, "--yes", admin.Cancelled, admin.Cancelled, audit.OpProposalEnd},
		{"cancel too late", approveCancel, "", admin.Expired, admin.Expired, audit.OpProposalEnd},
		{"wait", followCommand, "--wait", admin.Approved, admin.Done, audit.OpGrantResult},
		{"wait --json", followCommand, "--wait --json", admin.Done, admin.Done, audit.OpGrantResult},
	} {
		t.Run(c.name, func(t *testing.T) {
			args := append(strings.Fields(c.flags), a.ID)
			server := claimingServer{inState(a, c.first), inState(a, c.later), log.bundle(log.end(c.op, a, c.later), log.key)}
			stdout, _, code := server.run(t, c.command(), args...)
			expect.Equal(t, "the exit code with a valid proof", code, 0)
			expect.Contains(t, "stdout with a valid proof", stdout, string(c.later))

			server.proof = log.bundle(log.end(c.op, other, c.later), log.key)
			stdout, _, code = server.run(t, c.command(), args...)
			expect.Equal(t, "the exit code with the proof of another request", code, exit.Verify)
			expect.Equal(t, "stdout with the proof of another request", stdout, "")

			// The server now also answers with the request that it can prove.
			server.later = inState(other, c.later)
			if c.first == c.later {
				server.first = server.later
			}
			stdout, _, code = server.run(t, c.command(), args...)
			expect.Equal(t, "the exit code with another request", code, exit.Verify)
			expect.Equal(t, "stdout with another request", stdout, "")
		})
	}
}

func TestARejectionThatLeavesTheRequestPendingIsConfirmed(t *testing.T) {
	a := newTestLog().keyRequest(t)
	keyFile := filepath.Join(t.TempDir(), "ada.pem")
	expect.ErrorIs(t, "saving the key", must(admin.NewOfficerKey("ada")).Save(keyFile), nil)

	server := claimingServer{a, a, refuses(http.StatusNotFound)}
	stdout, stderr, code := server.run(t, approveVote("reject", quorum.Reject), "--officer", "ada", "--officer-key", keyFile, a.ID)
	expect.Equal(t, "the exit code", code, 0)
	expect.Contains(t, "stderr", stderr, "Your rejection was recorded")
	expect.Lacks(t, "stdout", stdout, "rejection")
}

func TestTheCommandWaitsForALateProof(t *testing.T) {
	log := newTestLog()
	a := inState(log.keyRequest(t), admin.Done)

	next := refuses(http.StatusServiceUnavailable)
	late := func(w http.ResponseWriter, r *http.Request) {
		answer := next
		next = log.bundle(log.end(audit.OpGrantResult, a, admin.Done), log.key)
		answer(w, r)
	}

	_, stderr, code := claimingServer{a, a, late}.run(t, approveShow(), a.ID)
	expect.Equal(t, "the exit code", code, 0)
	expect.Equal(t, "stderr", stderr, "")
}

func TestTheReasonOfAFailureIsShownWithoutAProof(t *testing.T) {
	a := inState(newTestLog().keyRequest(t), admin.Failed)
	a.Reason = "no HSM is up"

	_, stderr, code := claimingServer{a, a, refuses(http.StatusServiceUnavailable)}.run(t, approveShow(), a.ID)
	expect.Equal(t, "the exit code", code, exit.Unavailable)
	expect.Contains(t, "stderr", stderr, a.Reason)
}

func TestARetiredHSMProvesOnlyTheRetirementOfTheCluster(t *testing.T) {
	log := newTestLog()
	retirement := log.request(t, admin.RetireCluster, `{"reason":"moved"}`)

	for _, c := range []struct {
		name     string
		request  adminapi.Approval
		standing string
		code     int
	}{
		{"retirement", inState(retirement, admin.Done), "retired", 0},
		{"only drained", inState(retirement, admin.Done), "drained", exit.Verify},
		{"cancelled retirement", inState(retirement, admin.Cancelled), "retired", exit.Verify},
		{"another action", inState(log.keyRequest(t), admin.Done), "retired", exit.Verify},
	} {
		t.Run(c.name, func(t *testing.T) {
			var f audit.Fields
			f.Text(audit.TagState, c.standing)
			server := claimingServer{c.request, c.request, log.bundle(log.event(audit.OpHSMState, f), log.key)}

			_, _, code := server.run(t, approveShow(), c.request.ID)
			expect.Equal(t, "the exit code", code, c.code)
		})
	}
}
