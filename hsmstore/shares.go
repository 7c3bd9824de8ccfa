package hsmstore

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"chancery/audit"
	"chancery/hsmstore/internal/mandate"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
)

// shareCollector relays officers' sealed shares to ceremony processes and stores the new ones. It can open none of them.
type shareCollector struct {
	ledger   *audit.Ledger
	log      *slog.Logger
	mandates *mandate.Source

	stored      ShareStore // nil: no PIN is split
	collections collections
}

// ShareStore reads the sets of a member. next is one whose PIN may have come into force just before a crash. Both may be nil.
type ShareStore interface {
	Shares(ctx context.Context, member string, of PINOf) (current, next *ShareSet, err error)
}

// Collection is a ceremony that waits for people: for shares, or for the vendor's quorum at the device.
type Collection struct {
	ID      string     `json:"id"`
	Member  string     `json:"member"`
	Key     []byte     `json:"key"` // SPKI of the ceremony process
	Sets    []ShareSet `json:"sets"`
	Have    []string   `json:"have"` // officers whose shares have arrived
	Expires time.Time  `json:"expires"`
	Device  bool       `json:"device,omitempty"` // it waits at the device, not for shares
	Token   string     `json:"token,omitempty"`  // which device: label and serial number
	Minutes int        `json:"minutes,omitzero"` // of an activation: how long the member can be used
	Reason  string     `json:"reason,omitempty"` // … and why
}

// Lasts returns how long the shares let an offline member sign; 0: they are for something else.
func (c Collection) Lasts() time.Duration { return time.Duration(c.Minutes) * time.Minute }

// shareTimeout is how long a ceremony waits for its officers.
const shareTimeout = 15 * time.Minute

// collections are the ceremonies that wait.
type collections struct {
	mu   sync.Mutex
	open map[string]*collection
}

type collection struct {
	Collection
	proc *process.Ceremony
	full chan struct{}
	once sync.Once
	dead chan struct{} // the process has ended
	gone sync.Once
	mu   sync.Mutex // one share at a time
	over bool       // the ceremony has its shares; mu
}

// collect has a ceremony process recover a PIN from officers' shares, log in and change the PIN at once. It is the SO PIN, or
// the user PIN for an activation.
func (sc *shareCollector) collect(ctx context.Context, cfg MemberConfig, p *process.Ceremony, w *activationRequest) error {
	of := PINOfSO
	if w != nil {
		of = PINOfUser
	}
	current, next, err := sc.stored.Shares(ctx, cfg.Name, of)
	if err != nil {
		return err
	}
	var sets []ShareSet
	for _, set := range []*ShareSet{current, next} {
		if set != nil {
			sets = append(sets, *set)
		}
	}
	if len(sets) == 0 && of == PINOfUser {
		return fmt.Errorf("%w: member %s: its user PIN was never split; remove the member and add it again", ErrPIN, cfg.Name)
	}
	if len(sets) == 0 {
		return fmt.Errorf(
			"%w: member %s: so_pin says shares, but its SO PIN was never split; give it as a file once and split it: "+
				"chancery hsm split-so-pin", ErrPIN, cfg.Name)
	}
	c := &collection{
		Collection: Collection{ID: rand.Text(), Member: cfg.Name, Sets: sets, Have: []string{}, Expires: time.Now().Add(shareTimeout)},
		proc:       p,
		full:       make(chan struct{}),
		dead:       make(chan struct{}),
	}
	if w != nil {
		c.Minutes, c.Reason = w.minutes(), audit.Text(w.reason, 500)
	}
	var takes protocol.OpenedForShares
	if err := p.Do(ctx, protocol.CmdShareKey, sets, &takes); err != nil {
		return err
	}
	c.Key = takes.Key
	c.Sets = slices.DeleteFunc(c.Sets, func(set ShareSet) bool { return !slices.Contains(takes.Sets, set.ID) })
	sc.collections.add(c)
	sc.log.Warn("a ceremony is waiting for the officers' shares: chancery hsm share",
		"member", cfg.Name, "pin", of.String(), "of", sets[0].Threshold)
	defer sc.collections.remove(c)
	if w != nil {
		w.waiting(c.Collection)
	}
	select {
	case <-c.full:
	case <-c.dead:
		return fmt.Errorf("%w: the ceremony process of member %s exited while officers were submitting their shares",
			ErrUnavailable, cfg.Name)
	case <-time.After(shareTimeout):
		return fmt.Errorf("%w: member %s: fewer than %d officers gave their shares within %v",
			ErrPIN, cfg.Name, sets[0].Threshold, shareTimeout)
	case <-ctx.Done():
		return ctx.Err()
	}
	sc.collections.remove(c)
	c.mu.Lock() // wait for a share that is being checked
	defer c.mu.Unlock()
	var in protocol.Joined
	if err := p.Do(ctx, protocol.CmdJoin, struct{}{}, &in); err != nil {
		return err
	}
	if next != nil && in.Set == next.ID {
		// A crash occurred after the PIN was changed. Before another one is generated and replaces the next set, record this
		// one as the one in force.
		if err := sc.recordShares(ctx, cfg.Name, *next); err != nil {
			return err
		}
	}
	c.over = true
	threshold := 0 // of the set that opened the token
	for _, set := range sets {
		if set.ID == in.Set {
			threshold = set.Threshold
		}
	}
	return sc.rotatePIN(context.WithoutCancel(ctx), cfg.Name, p, of, threshold)
}

// rotatePIN gives the member a new PIN, split again among the officers in force. The new set is
// durable before the PIN changes: a crash in between leaves both, and the next ceremony
// tries both.
func (sc *shareCollector) rotatePIN(ctx context.Context, member string, p *process.Ceremony, of PINOf, threshold int) error {
	rosters, err := sc.mandates.History(ctx)
	if err != nil {
		return fmt.Errorf("reading the officers who hold shares: %w", err)
	}
	roster := rosters.Current()
	if of == PINOfUser { // the quorum may have risen since the last split
		threshold = max(threshold, protocol.MinShares(roster))
	}
	var set ShareSet
	if err := p.Do(ctx, protocol.CmdNewShares, protocol.NewShares{
		Of:        of,
		Member:    member,
		Officers:  roster.ShareHolders(),
		Threshold: threshold,
		Roster:    roster,
	}, &set); err != nil {
		return err
	}
	if err := sc.ledger.Write(ctx, record.PutShares{Set: set}); err != nil {
		return fmt.Errorf("storing the new shares of member %s: %w", member, err)
	}
	if err := p.Do(ctx, protocol.CmdRotate, struct{}{}, &struct{}{}); err != nil {
		return err
	}
	return sc.recordShares(ctx, member, set)
}

// recordShares records which set of shares is in force.
func (sc *shareCollector) recordShares(ctx context.Context, member string, set ShareSet) error {
	var f audit.Fields
	f.Text(audit.TagReason, set.Of.String()+" changed and split")
	f.Text(audit.TagMember, member)
	f.Text(audit.TagSerialNumber, set.Serial)
	b, err := json.Marshal(set)
	if err != nil {
		return err
	}
	f.Hash(audit.TagSubject, sha256.Sum256(b))
	if _, err := sc.ledger.Append(ctx, audit.Event(audit.OpMemberState, f), record.PutShares{Set: set, Current: true}); err != nil {
		return fmt.Errorf("recording the new shares of member %s: %w", member, err)
	}
	return nil
}

func (c *collections) add(one *collection) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil {
		c.open = map[string]*collection{}
	}
	c.open[one.ID] = one
}

func (c *collections) remove(one *collection) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.open, one.ID)
}

// A vendor can keep the SO's login for itself: M of N cards or keys are given at the device (Luna's PED, operator cards of a
// Security World), and no PIN exists that we could hold. Such a token shows CKF_PROTECTED_AUTHENTICATION_PATH (PKCS#11 v2.40
// §3.2, CK_TOKEN_INFO). A member with so_pin: device has its SO logged in that way, in ceremonies only; the ceremony process
// tells the store when it starts and stops waiting.

// waitAtDevice puts a ceremony that waits for the vendor's quorum on the list of [Custody.Collecting] and notifies people.
// done takes it off again.
func (sc *shareCollector) waitAtDevice(member, token string) (done func()) {
	sc.log.Warn("member "+member+" waits for the vendor's quorum at the device (token "+token+")", "member", member,
		"at_most", process.DeviceTimeout)
	one := &collection{
		Collection: Collection{
			ID:      rand.Text(),
			Member:  member,
			Device:  true,
			Token:   token,
			Key:     []byte{},
			Sets:    []ShareSet{},
			Have:    []string{},
			Expires: time.Now().Add(process.DeviceTimeout),
		},
	}
	sc.collections.add(one)
	return func() { sc.collections.remove(one) }
}
