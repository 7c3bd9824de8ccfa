package acme

import (
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"chancery/acme"
	"chancery/audit"
)

// liveOrders follows new ACME orders on their way to a certificate. One that leaves this way is forgotten, and so read from the
// database. Only commits add to it, so no slow read can bring back an old state.
type liveOrders struct {
	mu         sync.Mutex
	orders     *simplelru.LRU[string, *order]
	authzs     map[string]*authz
	challenges map[string]*authz
	names      int // in all orders
	limit      int
}

// order has the authorizations that were created with it. Its others were valid already.
type order struct {
	acme.Order
	own []*authz
}

type authz struct {
	acme.Authz
	order *order
}

// newLiveOrders keeps the newest orders, with at most that many names in all.
func newLiveOrders(names int) *liveOrders {
	l := &liveOrders{authzs: map[string]*authz{}, challenges: map[string]*authz{}, limit: names}
	l.orders, _ = simplelru.NewLRU(math.MaxInt, func(_ string, o *order) { // it refuses only sizes below 1
		l.names -= len(o.Names)
		for _, a := range o.own {
			delete(l.authzs, a.ID)
			for _, c := range a.Challenges {
				delete(l.challenges, c.ID)
			}
		}
	})

	return l
}

// ByID returns an order if it is kept. Callers must not modify its lists.
func (l *liveOrders) ByID(id string) (acme.Order, bool) {
	if l == nil {
		return acme.Order{}, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if o, ok := l.orders.Peek(id); ok {
		return o.Order, true
	}
	return acme.Order{}, false
}

// Authz returns an authorization if it is kept.
func (l *liveOrders) Authz(id string) (acme.Authz, bool) {
	if l == nil {
		return acme.Authz{}, false
	}
	return l.copyOf(l.authzs, id)
}

// AuthzOf returns the authorization of a challenge if it is kept.
func (l *liveOrders) AuthzOf(challenge string) (acme.Authz, bool) {
	if l == nil {
		return acme.Authz{}, false
	}
	return l.copyOf(l.challenges, challenge)
}

func (l *liveOrders) copyOf(in map[string]*authz, id string) (out acme.Authz, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a, ok := in[id]
	if ok {
		out = a.Authz
		out.Challenges = slices.Clone(a.Challenges)
	}
	return out, ok
}

// Clear forgets everything, after a commit whose outcome is unknown.
func (l *liveOrders) Clear() {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.orders.Purge()
}

// Follow applies the changes of one commit.
func (l *liveOrders) Follow(changes []audit.Projection) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range changes {
		l.follow(p)
	}
}

func (l *liveOrders) follow(p audit.Projection) {
	switch p := p.(type) {
	case acme.CreateOrder:
		l.add(p)
	case acme.ChallengeProcessing:
		if a, ok := l.challenges[p.ID]; ok {
			a.challenge(p.ID).Status = acme.Answered.Challenge.To
		}
	case acme.ChallengeValid:
		if a, ok := l.challenges[p.ID]; ok {
			a.proved(p)
		}
	case acme.OrderProcessing:
		if o, ok := l.orders.Peek(p.ID); ok {
			o.Status, o.CSR, o.Serial = acme.Finalized.Order.To, p.CSR, p.Serial
		}
	case acme.OrderValid:
		if o, ok := l.orders.Peek(p.ID); ok {
			o.Status, o.CSR = acme.Issued.Order.To, nil
		}
	case acme.OrderInvalid:
		l.orders.Remove(p.ID)
	case acme.ChallengeInvalid: // only one order waits for a pending authorization
		if a, ok := l.authzs[p.Authz]; ok {
			l.orders.Remove(a.order.ID)
		}
	case acme.DeactivateAuthz:
		for _, o := range l.orders.Values() {
			if slices.Contains(o.Authzs, p.ID) {
				l.orders.Remove(o.ID)
			}
		}
	case acme.PurgeOrders:
		for _, id := range p.IDs {
			l.orders.Remove(id)
		}
	}
}

func (l *liveOrders) add(p acme.CreateOrder) {
	o := &order{Order: p.Order}
	asStored(&o.Created, &o.Expires, &o.NotBefore, &o.NotAfter)

	for _, fresh := range p.New {
		a := &authz{fresh, o}
		asStored(&a.Created, &a.Expires)
		a.Challenges = slices.SortedFunc(slices.Values(a.Challenges),
			func(x, y acme.Challenge) int { return strings.Compare(x.Type, y.Type) })
		o.own, l.authzs[a.ID] = append(o.own, a), a
		for _, c := range a.Challenges {
			l.challenges[c.ID] = a
		}
	}

	l.orders.Add(o.ID, o)
	for l.names += len(o.Names); l.names > l.limit; {
		l.orders.RemoveOldest()
	}
}

func (a *authz) challenge(id string) *acme.Challenge {
	return &a.Challenges[slices.IndexFunc(a.Challenges, func(c acme.Challenge) bool { return c.ID == id })]
}

func (a *authz) proved(p acme.ChallengeValid) {
	asStored(&p.Validated, &p.Expires)
	c := a.challenge(p.ID)
	c.Status, c.Validated, c.Steps = acme.Proved.Challenge.To, p.Validated, p.Steps
	c.Attested = p.Attested
	a.Status, a.Expires = acme.Proved.Authz.To, p.Expires
	if !slices.ContainsFunc(a.order.own, func(b *authz) bool { return b.Status != acme.Valid }) {
		a.order.Status = acme.Proved.Order.To
	}
}

// asStored gives times the precision and zone that they have when read from the database.
func asStored(times ...*time.Time) {
	for _, t := range times {
		*t = t.Truncate(time.Microsecond).UTC()
	}
}
