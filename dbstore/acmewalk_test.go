package dbstore_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"chancery/acme"
	"chancery/audit"
	"chancery/test/kit/tier"
)

// walker does random things to the objects of one account and knows what RFC 8555 §7.1.6 says should happen to them, in an
// independent model.
type walker struct {
	*acmeFixture
	rnd     *rand.Rand
	account string
	left    bool
	authzs  []*modelAuthz
	orders  []*modelOrder
	serial  int
}

type modelAuthz struct {
	real       acme.Authz
	status     string
	challenges []string
}

type modelOrder struct {
	id, status, serial string
	needs              []*modelAuthz
}

func (w *walker) fail(a *modelAuthz) {
	for _, o := range w.orders {
		for _, n := range o.needs {
			if n == a && (o.status == "pending" || o.status == "ready") {
				o.status = "invalid"
			}
		}
	}
}

func (o *modelOrder) entitled() bool {
	for _, a := range o.needs {
		if a.status != "valid" {
			return false
		}
	}
	return true
}

// step makes one change; want reports whether it must succeed.
func (w *walker) step() (p audit.RowChange, want bool) {
	if len(w.orders) == 0 || w.rnd.IntN(12) == 0 {
		return w.order()
	}

	o := w.orders[len(w.orders)-1-w.rnd.IntN(min(len(w.orders), 6))]
	a := o.needs[w.rnd.IntN(len(o.needs))]
	c := w.rnd.IntN(len(a.challenges))
	id, authz, state := a.real.Challenges[c].ID, a.real.ID, &a.challenges[c]
	switch w.rnd.IntN(16) {
	case 0, 1, 2, 3:
		if want = *state == "pending" && a.status == "pending" && a.challenges[1-c] != "processing"; want {
			*state = "processing"
		}
		return acme.ChallengeProcessing{ID: id, Authz: authz, Now: w.now}, want

	case 4, 5, 6, 7:
		if want = *state == "processing"; want {
			*state, a.status = "valid", "valid"
			for _, o := range w.orders {
				if o.status == "pending" && o.entitled() {
					o.status = "ready"
				}
			}
		}
		return acme.ChallengeValid{ID: id, Authz: authz, Validated: w.now, Expires: w.now.Add(24 * time.Hour)}, want

	case 8:
		if want = *state == "processing"; want {
			*state, a.status = "invalid", "invalid"
			w.fail(a)
		}
		return acme.ChallengeInvalid{ID: id, Authz: authz, Error: &acme.Problem{Type: acme.DNS}}, want

	case 9:
		if w.rnd.IntN(4) > 0 {
			break
		}

		if want = a.status == "pending" || a.status == "valid"; want {
			a.status = "deactivated"
			for i, s := range a.challenges {
				if s == "pending" || s == "processing" {
					a.challenges[i] = "invalid"
				}
			}
			w.fail(a)
		}

		return acme.DeactivateAuthz{ID: authz, Account: w.account, Error: &acme.Problem{Type: acme.Unauthorized}}, want

	case 10, 11, 12:
		w.serial++
		next := fmt.Sprintf("%s-%d", w.account, w.serial)
		p := acme.OrderProcessing{ID: o.id, Account: w.account, CSR: []byte("csr"), Serial: next, Now: w.now}
		if o.status == "processing" && w.rnd.IntN(2) == 0 {
			p.Old = o.serial
		}
		if want = !w.left && o.entitled() && (o.status == "ready" && p.Old == "" || o.status == "processing" && p.Old != ""); want {
			o.status, o.serial = "processing", next
		}
		return p, want

	case 13, 14:
		if want = o.status == "processing"; want {
			o.status = "valid"
		}
		return acme.OrderValid{ID: o.id, Serial: o.serial}, want
	}

	if want = o.status == "processing" || o.status == "ready"; want {
		o.status = "invalid"
	}

	return acme.OrderInvalid{ID: o.id, Serial: o.serial, Error: &acme.Problem{Type: acme.ServerInternal}}, want
}

// order makes one with new authorizations and existing ones.
func (w *walker) order() (audit.RowChange, bool) {
	o := &modelOrder{status: "ready"}
	var reuse []acme.Authz
	want := !w.left
	if len(w.authzs) > 0 && w.rnd.IntN(2) == 0 {
		a := w.authzs[w.rnd.IntN(len(w.authzs))]
		reuse, o.needs, want = append(reuse, a.real), append(o.needs, a), want && a.status == "valid"
	}

	var fresh []string
	for i := range w.rnd.IntN(3) {
		fresh = append(fresh, fmt.Sprintf("n%d.lab", i))
	}
	if len(fresh)+len(reuse) == 0 {
		fresh = []string{"a.lab"}
	}

	p := w.newOrder(w.account, reuse, fresh...)
	o.id, o.status = p.Order.ID, string(p.Order.Status)
	for _, a := range p.New {
		o.needs = append(o.needs, &modelAuthz{real: a, status: "pending", challenges: []string{"pending", "pending"}})
	}
	if want {
		w.orders, w.authzs = append(w.orders, o), append(w.authzs, o.needs[len(reuse):]...)
	}

	return p, want
}

// Random events leave every object in the state that the RFC says: 20,000 of them, with
// CHANCERY_ALL=1 a million.
//
// Requirement (RFC 8555 §7.3.6, SHOULD): the pending orders of a deactivated account are not fulfilled.
func TestACMEStateMachine(t *testing.T) {
	tier.Slow(t)

	t.Run("unprotected", func(t *testing.T) { walkACME(t, newACMERoom(t)) })
	t.Run("protected", func(t *testing.T) {
		r := newForgeryRoom(t, true)
		walkACME(t, r.acmeFixture)
		r.wantDamaged()
	})
}

func walkACME(t *testing.T, r *acmeFixture) {
	steps := 20_000
	if os.Getenv("CHANCERY_ALL") != "" {
		steps = 1_000_000
	}

	const walkers = 100 // accounts, which share commits
	var all sync.WaitGroup
	for n := range walkers {
		room := *r
		room.n = n * 1e9
		w := &walker{acmeFixture: &room, rnd: rand.New(rand.NewPCG(uint64(n), 7)), account: r.account().ID}
		all.Go(func() {
			for i := range steps / walkers {
				if i == steps/walkers*9/10 && n%10 == 0 {
					w.left = true
					if err := r.led.Write(t.Context(), acme.DeactivateAccount{ID: w.account}); err != nil {
						t.Error(err)
					}
				}

				p, want := w.step()
				if err := r.led.Write(t.Context(), p); (err == nil) != want || err != nil && !errors.Is(err, audit.ErrConflict) {
					t.Errorf("walker %d, step %d: %T: %v, want success: %v", n, i, p, err, want)
					return
				}
			}

			w.compare()
		})
	}
	all.Wait()
}

func (w *walker) compare() {
	for _, m := range w.orders {
		if o, err := w.store.ACME().ACMEOrder(w.t.Context(), m.id); err != nil || string(o.Status) != m.status || o.Serial != m.serial {
			w.t.Errorf("order is %s with serial %q, not %s with %q; %v", o.Status, o.Serial, m.status, m.serial, err)
		}
	}

	for _, m := range w.authzs {
		if a, err := w.store.ACME().ACMEAuthzByChallenge(w.t.Context(), m.real.Challenges[0].ID); err != nil || a.ID != m.real.ID {
			w.t.Errorf("the challenge belongs to authorization %q, not %q; %v", a.ID, m.real.ID, err)
		}

		list, err := w.store.ACME().ACMEAuthzs(w.t.Context(), m.real.ID)
		if err != nil || string(list[0].Status) != m.status {
			w.t.Errorf("authorization: %+v, not %s; %v", list, m.status, err)
			continue
		}

		for _, c := range list[0].Challenges {
			for i, real := range m.real.Challenges {
				if real.ID == c.ID && string(c.Status) != m.challenges[i] {
					w.t.Errorf("challenge is %s, not %s", c.Status, m.challenges[i])
				}
			}
		}
	}
}
