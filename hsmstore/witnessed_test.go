package hsmstore_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/audit/cosign"
	"chancery/hsmstore"
	"chancery/test/fake/fakewitness"
	"chancery/test/kit/expect"
)

// oneWitness cosigns the head of an audit log.
type oneWitness struct {
	*simulated
	key *fakewitness.Witness
}

func (w *oneWitness) Ready(*cosign.Quorum) error { return w.Take("ask whether the witness is ready") }

func (w *oneWitness) Await(ctx context.Context, _ *cosign.Quorum, e cosign.Entry) ([]cosign.Sighting, error) {
	head := w.Ledger.Head()
	body := string(head.Body(e.Origin))
	proof, err := audit.Proof(ctx, w.DB, e.Index, head.Size)

	sighting := cosign.Sighting{Note: body + "\n" + w.key.Cosign(body, uint64(time.Now().Unix())), Proof: proof}
	return []cosign.Sighting{sighting}, errors.Join(err, w.Take("wait for the witness"))
}

// withWitness returns a store whose key papers signs only what the witness has seen. The store does not know how to reach it yet.
func withWitness(t *testing.T) *oneWitness {
	w := &oneWitness{key: fakewitness.New("witness.example")}
	allowance := signlimit.Allowance{Keys: []string{"papers"}, Witnessed: &signlimit.Witnessed{Witnesses: []string{w.key.Key()}, Quorum: 1}}
	limits := limitOf("papers")
	limits[signlimit.WitnessedEntry("papers")] = signlimit.Entry{Version: 1, Allowances: []signlimit.Allowance{allowance}}

	w.simulated = behindSigner(t, limits)
	w.drain("m2")
	expect.Equal(t, "HasSigningLimits", w.Store.HasSigningLimits(w.ctx), true)
	return w
}

func TestWitnessedSignatureSurvivesEachFault(t *testing.T) {
	faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		w := withWitness(t)
		w.Store.UseWitnesses(w)
		return w.simulated, w.signPapers
	}, logged: []string{"m1: sign with evidence"}}.run(t)
}

func TestKeyWithWitnessesSignsNothingThatTheyHaveNotSeen(t *testing.T) {
	t.Parallel()
	w := withWitness(t)
	papers := w.Key(t, "papers")
	expect.Error(t, "ReadyForWitnesses before the server has started", papers.ReadyForWitnesses(), "only a server that has started")

	w.Store.UseWitnesses(w)
	expect.ErrorIs(t, "ReadyForWitnesses", papers.ReadyForWitnesses(), nil)

	w.key = fakewitness.New("stranger.example")
	expect.ErrorIs(t, "a signature that a stranger has seen", w.signPapers(), hsmstore.ErrUnwitnessed)
	expect.ErrorIs(t, "a batch that a stranger has seen", errorOf(w.signUses(2)), hsmstore.ErrUnwitnessed)
	expect.Equal(t, "the requests to the worker", w.Count("m1: sign")+w.Count("m1: sign with evidence"), 0)
}
