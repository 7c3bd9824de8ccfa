package hsmstore_test

import (
	"context"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/rates"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// limitOf returns the signing limit that lets a key sign digests.
func limitOf(key string, change ...func(*signlimit.Allowance)) signlimit.Entries {
	allowance := signlimit.Allowance{Keys: []string{key}, PerHour: 1000, Use: signlimit.Signatures}
	for _, c := range change {
		c(&allowance)
	}
	return signlimit.Entries{"key " + key: {Version: 1, Allowances: []signlimit.Allowance{allowance}}}
}

func tenAnHour(a *signlimit.Allowance) { a.PerHour = 10 }

func needingApproval(a *signlimit.Allowance) { a.Approval = true }

// firstLimits are the signing limits that entry 0 of a simulated CA names. Its signer has them only if a test delivers them.
var firstLimits = limitOf("first")

func (s *simulated) withFirstLimits(cfg *hsmstore.Config) {
	cfg.SigningLimits = func(context.Context) (signlimit.Entries, error) { return firstLimits, s.Take("read the first limits") }
}

// resolution returns a request with the officers' votes.
func (s *simulated) resolution(action string, parameters []byte) quorum.Resolution {
	officers := simulatedCA.officers
	proposal := quorum.Proposal{
		Ledger: officers.Ledger, Action: action, Parameters: quorum.ParametersDigest(parameters), Acts: []string{quorum.Act(action)},
		Policy: officers.UserList.PolicyDigest(), UserList: officers.UserList.Digest(), Requester: "admin-token",
		NotBefore: officers.Now, Expires: officers.Now.Add(24 * time.Hour),
	}
	return quorum.Resolution{SignedApproval: *officers.Signed(s.t, proposal), Parameters: parameters}
}

func parametersOf(terms approvalterms.Terms) []byte {
	parameters, err := approvalterms.With([]byte("{}"), terms)
	must(err)
	return parameters
}

// store puts an approved request into the database, and returns its hash.
func (s *simulated) store(r quorum.Resolution) [32]byte {
	hash := quorum.ProposalHash(r.SignedApproval.Proposal)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.resolutions = append(s.resolutions, r)
	s.requests[quorum.ProposalID(hash)] = admin.Record{Proposal: r.SignedApproval.Proposal, Parameters: r.Parameters}
	return hash
}

func (s *simulated) approveLimits(entries signlimit.Entries) [32]byte {
	return s.store(s.resolution("set-ceilings", parametersOf(approvalterms.Terms{SigningLimits: entries})))
}

// awaitRoomInHour keeps the counts of a test from beginning again in its middle.
func awaitRoomInHour(t *testing.T) {
	await.Until(t, "a minute of the hour is left", func() bool { return rates.Hour(time.Now()) == rates.Hour(time.Now().Add(time.Minute)) })
}

func TestReadingTheSigningLimitsSurvivesEachFault(t *testing.T) {
	faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := copySimulated(t)
		s.approveLimits(limitOf("second"))
		s.KeepRecent = true
		must(s.found(protocol.Start{FirstSigningLimits: firstLimits}))
		s.open(s.withSigner, s.withFirstLimits)

		return s, func() error {
			approved, enforced, err := s.Store.SigningLimits(s.ctx)
			if err == nil {
				expect.Equal(t, "the approved limits", approved, firstLimits.With(limitOf("second")))
				expect.Equal(t, "the enforced limits", enforced, approved)
			}
			return err
		}
	}}.run(t)
}

func TestGrantBringsItsSigningLimitsIntoForce(t *testing.T) {
	t.Parallel()

	t.Run("on this node", func(t *testing.T) {
		s := newSimulated(t)
		expect.Equal(t, "HasSigningLimits at first", s.Store.HasSigningLimits(s.ctx), false)

		before := s.Count("read the resolutions")
		s.approveLimits(limitOf("another"))
		s.Store.NoteGrant(s.ctx)

		// They are read once for this node, and once for its signer.
		expect.Equal(t, "the reads of the resolutions", s.Count("read the resolutions"), before+2)
		expect.Error(t, "signing with a key that has no limit", s.signPapers(), "above the signing limit of key papers")
	})

	t.Run("on another node", func(t *testing.T) {
		s := newNode(t)
		expect.Equal(t, "HasSigningLimits at first", s.Store.HasSigningLimits(s.ctx), false)

		s.writeElsewhere(audit.OpGrant, fields{audit.TagProposalHash: hashField(s.approveLimits(limitOf("another")))})

		expect.Equal(t, "HasSigningLimits afterwards", s.Store.HasSigningLimits(s.ctx), true)
	})
}

func TestFailureToReadTheSigningLimitsDoesNotSlowDownEachSignature(t *testing.T) {
	withoutWorkers(t, func(t *testing.T, s *simulated) {
		s.Reset()
		s.Always("read the resolutions", storetest.Failing)
		readsAfter := func(d time.Duration) int {
			pass(d)
			s.Store.HasSigningLimits(s.ctx)
			return s.Count("read the resolutions")
		}

		expect.Equal(t, "the reads at first", readsAfter(0), 1)
		s.expectLog("the signing limits could not be read")
		expect.Equal(t, "the reads within ten seconds", readsAfter(10*time.Second-1), 1)
		expect.Equal(t, "the reads after ten seconds", readsAfter(1), 2)

		s.Store.NoteGrant(s.ctx)
		expect.Equal(t, "the reads after a grant", s.Count("read the resolutions"), 3)

		_, _, err := s.Store.SigningLimits(cancelled())
		expect.Error(t, "SigningLimits for a caller who has left", err, "waiting for the signing limits")
	})
}

func TestSigningLimitsThatTheOfficersHaveNotSignedAreLeftOut(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)

	forged := s.resolution("set-ceilings", []byte("{}"))
	forged.Parameters = parametersOf(approvalterms.Terms{SigningLimits: limitOf("forged")})
	s.store(forged)
	s.store(s.resolution("set-ceilings", []byte(`{"terms":{"unknown":1}}`)))

	expect.Equal(t, "HasSigningLimits", s.Store.HasSigningLimits(s.ctx), false)
	s.expectLog("the parameters are not those that were signed")
	s.expectLog("this version cannot read them")
}

func TestOnlyRequestsWithAnIntentCountAgainstTheRate(t *testing.T) {
	t.Parallel()
	awaitRoomInHour(t)
	s := behindSigner(t, limitOf("papers", tenAnHour))

	s.Fail("entry digest-batch intent")
	expect.Error(t, "a batch without an intent", errorOf(s.signUses(9)), injected)
	expect.ErrorIs(t, "nine tenths of the rate", errorOf(s.signUses(9)), nil)
	expect.ErrorIs(t, "one more", s.signPapers(), hsmstore.ErrRate)
	s.expectInOrder()
}

func TestResumedIntentIsCheckedAgainstTheSigningLimits(t *testing.T) {
	t.Parallel()
	resume := func(s *simulated) error {
		return errorOf(s.Store.Resume(s.ctx, s.leaveOpen(s.Ledger, 3), digestRequest().Message))
	}

	s := behindSigner(t, limitOf("another"))
	expect.Error(t, "Resume without a limit", resume(s), "above the signing limit of key papers")

	s = behindSigner(t, limitOf("papers", needingApproval))
	expect.Error(t, "Resume without an approval", resume(s), "only with a signed approval")

	s.Fail("read the resolutions")
	expect.Error(t, "Resume without the resolutions", resume(s), injected)
}
