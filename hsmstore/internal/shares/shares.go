// Package shares is the server's part in PINs that are split among the officers by Shamir's scheme. It relays their encrypted shares to a
// ceremony process, and stores the new shares. It can decrypt none of them, and never sees the PIN.
//
// Each use changes the PIN and splits the new PIN, so shares that were handed in cannot be used again. Begin with [Collector.Collect];
// [Collector.RotatePIN] has the order of the durable steps.
package shares

import (
	"bytes"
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
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/approvalcheck"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
)

// Collector keeps the list of ceremonies that wait for officers, and passes their shares on.
type Collector struct {
	ledger    *audit.Ledger
	log       *slog.Logger
	approvals *approvalcheck.Source

	stored      Store // nil: no PIN is split
	collections collections
}

// NewCollector returns a collector. stored is nil if no PIN is split.
func NewCollector(ledger *audit.Ledger, log *slog.Logger, approvals *approvalcheck.Source, stored Store) *Collector {
	return &Collector{ledger: ledger, log: log, approvals: approvals, stored: stored}
}

// HasStore reports whether shares can be stored.
func (sc *Collector) HasStore() bool { return sc.stored != nil }

// Store reads the sets of an HSM. next is a set whose PIN may have come into force just before a crash. Both may be nil.
type Store interface {
	Shares(ctx context.Context, hsm string, of protocol.PINOf) (current, next *protocol.ShareSet, err error)
}

// Collection is a ceremony that waits for officers: for shares, or for the vendor's quorum at the device.
type Collection struct {
	ID      string              `json:"id"`
	HSM     string              `json:"member"`
	Key     []byte              `json:"key"` // SPKI of the ceremony process
	Sets    []protocol.ShareSet `json:"sets"`
	Have    []string            `json:"have"` // officers whose shares have arrived
	Expires time.Time           `json:"expires"`
	Device  bool                `json:"device,omitempty"` // the ceremony waits at the device, not for shares
	Token   string              `json:"token,omitempty"`  // which device: label and serial number
	Minutes int                 `json:"minutes,omitzero"` // of an activation: how long the HSM can be used
	Reason  string              `json:"reason,omitempty"` // … and why

	Endorsement *protocol.Endorsement `json:"endorsement,omitempty"` // of Key; nil in an operator's command
}

// Lasts returns how long the shares let an offline HSM sign; 0: the shares are for something else.
func (c Collection) Lasts() time.Duration { return time.Duration(c.Minutes) * time.Minute }

// Activation is what officers give the shares of a user PIN for.
type Activation struct {
	Reason  string
	Lasts   time.Duration
	Waiting func(Collection) // is called when shares can be given
}

// Minutes is Lasts, rounded up.
func (w *Activation) Minutes() int { return int((w.Lasts + time.Minute - 1) / time.Minute) }

// shareTimeout is how long a ceremony waits for its officers.
const shareTimeout = 15 * time.Minute

// collections are the ceremonies that wait.
type collections struct {
	mu   sync.Mutex
	open map[string]*collection
}

type collection struct {
	Collection
	proc     *process.Ceremony
	full     chan struct{} // closed when enough shares have arrived
	fullOnce sync.Once
	dead     chan struct{} // closed when the process has exited
	deadOnce sync.Once
	mu       sync.Mutex // one share at a time
	combined bool       // the shares have been combined; guarded by mu
}

// Collect has a ceremony process recover a PIN from officers' shares, log in and change the PIN at once. It is the SO PIN, or
// the user PIN for an activation.
func (sc *Collector) Collect(ctx context.Context, cfg hsmconfig.HSM, p *process.Ceremony, wanted *Activation) error {
	of := protocol.PINOfSO
	if wanted != nil {
		of = protocol.PINOfUser
	}

	// After a crash during a change of the PIN there are two sets of shares, and either may be in force.
	current, next, err := sc.stored.Shares(ctx, cfg.Name, of)
	if err != nil {
		return err
	}

	var sets []protocol.ShareSet
	for _, set := range []*protocol.ShareSet{current, next} {
		if set != nil {
			sets = append(sets, *set)
		}
	}

	if len(sets) == 0 && of == protocol.PINOfUser {
		return fmt.Errorf("%w: HSM %s: its user PIN was never split; remove the HSM and add it again", protocol.ErrPIN, cfg.Name)
	}
	if len(sets) == 0 {
		return fmt.Errorf(
			"%w: HSM %s: so_pin says shares, but its SO PIN was never split; give it as a file once and split it: "+
				"chancery hsm split-so-pin", protocol.ErrPIN, cfg.Name)
	}

	in, err := sc.combine(ctx, cfg.Name, p, sets, wanted)
	if err != nil {
		return err
	}

	if next != nil && in.Set == next.ID {
		// A crash occurred after the PIN was changed. Before another PIN is generated and replaces the next set, record this set as the set
		// in force.
		if err := sc.recordShares(ctx, cfg.Name, *next); err != nil {
			return err
		}
	}

	threshold := 0 // of the set that opened the token
	for _, set := range sets {
		if set.ID == in.Set {
			threshold = set.Threshold
		}
	}

	// The PIN has been reassembled, so it is changed even if the caller gives up.
	return sc.RotatePIN(context.WithoutCancel(ctx), cfg.Name, p, of, threshold)
}

// CollectBackupKey has a ceremony process recover the key of a locked backup from officers' shares.
func (sc *Collector) CollectBackupKey(ctx context.Context, p *process.Ceremony, set protocol.ShareSet) error {
	_, err := sc.combine(ctx, set.HSM, p, []protocol.ShareSet{set}, nil)
	return err
}

// combine waits until the officers have given enough shares to a ceremony process, and has it combine them.
func (sc *Collector) combine(
	ctx context.Context, hsm string, p *process.Ceremony, sets []protocol.ShareSet, wanted *Activation,
) (in protocol.Joined, err error) {
	c := &collection{
		ID: rand.Text(), HSM: hsm, Sets: slices.Clone(sets), Have: []string{}, Expires: time.Now().Add(shareTimeout),
		proc: p,
		full: make(chan struct{}),
		dead: make(chan struct{}),
	}
	if wanted != nil {
		c.Minutes = wanted.Minutes()
		c.Reason = audit.Text(wanted.Reason, 500)
	}

	// The process makes the key to which the officers encrypt their shares, and says which of the sets it accepts.
	var takes protocol.OpenedForShares
	if err := p.Do(ctx, protocol.CmdShareKey, protocol.AskShares{Sets: sets, Minutes: c.Minutes}, &takes); err != nil {
		return in, err
	}
	c.Key = takes.Key
	c.Endorsement = takes.Endorsement
	c.Sets = slices.DeleteFunc(c.Sets, func(set protocol.ShareSet) bool { return !slices.Contains(takes.Sets, set.ID) })
	sc.collections.add(c)
	sc.log.Warn("a ceremony is waiting for the officers' shares: chancery hsm share",
		"member", hsm, "pin", sets[0].Of.String(), "of", sets[0].Threshold)
	defer sc.collections.remove(c)

	if wanted != nil {
		wanted.Waiting(c.Collection)
	}

	select {
	case <-c.full:
	case <-c.dead:
		return in, fmt.Errorf("%w: the ceremony process of HSM %s exited while officers were submitting their shares",
			protocol.ErrUnavailable, hsm)
	case <-time.After(shareTimeout):
		return in, fmt.Errorf("%w: HSM %s: fewer than %d officers gave their shares within %v",
			protocol.ErrPIN, hsm, sets[0].Threshold, shareTimeout)
	case <-ctx.Done():
		return in, ctx.Err()
	}

	sc.collections.remove(c)
	c.mu.Lock() // wait for a share that is being checked
	defer c.mu.Unlock()

	if err := p.Do(ctx, protocol.CmdJoin, struct{}{}, &in); err != nil {
		return in, err
	}

	c.combined = true
	return in, nil
}

// RotatePIN gives the HSM a new PIN, split among the current officers.
func (sc *Collector) RotatePIN(ctx context.Context, hsm string, p *process.Ceremony, of protocol.PINOf, threshold int) error {
	userLists, err := sc.approvals.History(ctx)
	if err != nil {
		return fmt.Errorf("reading the officers who hold shares: %w", err)
	}

	userList := userLists.Current()
	if of == protocol.PINOfUser { // the quorum may have risen since the last split
		threshold = max(threshold, protocol.MinShares(userList))
	}

	var set protocol.ShareSet
	if err := p.Do(ctx, protocol.CmdNewShares, protocol.NewShares{
		Of:        of,
		HSM:       hsm,
		Officers:  userList.ShareHolders(),
		Threshold: threshold,
		UserList:  userList,
	}, &set); err != nil {
		return err
	}

	// The new shares must be durable before the token's PIN changes, or a crash would lose the PIN for good. They become the
	// current set only afterwards. A crash in between leaves both sets, and the next ceremony tries both.
	if err := sc.ledger.Write(ctx, record.PutShares{Set: set}); err != nil {
		return fmt.Errorf("storing the new shares of HSM %s: %w", hsm, err)
	}
	if err := p.Do(ctx, protocol.CmdRotate, struct{}{}, &struct{}{}); err != nil {
		return err
	}

	return sc.recordShares(ctx, hsm, set)
}

// recordShares records which set of shares is in force.
func (sc *Collector) recordShares(ctx context.Context, hsm string, set protocol.ShareSet) error {
	var f audit.Fields
	f.Text(audit.TagReason, set.Of.String()+" changed and split")
	f.Text(audit.TagMember, hsm)
	f.Text(audit.TagSerialNumber, set.Serial)

	b, err := json.Marshal(set)
	if err != nil {
		return fmt.Errorf("encoding the new shares of HSM %s: %w", hsm, err)
	}
	f.Hash(audit.TagSubject, sha256.Sum256(b))
	if _, err := sc.ledger.Append(ctx, audit.Event(audit.OpHSMState, f), record.PutShares{Set: set, Current: true}); err != nil {
		return fmt.Errorf("recording the new shares of HSM %s: %w", hsm, err)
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

// A vendor can keep the SO's login for itself: M of N cards or keys are given at the device (Luna's PED, operator cards of a Security
// World), and no PIN exists that we could hold. Such a token shows CKF_PROTECTED_AUTHENTICATION_PATH (PKCS#11 v2.40 §3.2, CK_TOKEN_INFO).
// An HSM with so_pin: device has its SO logged in that way, in ceremonies only; the ceremony process tells the store when it starts and
// stops waiting.

// WaitAtDevice puts a ceremony that waits for the vendor's quorum on the list of [Collector.Collecting] and notifies the officers. done
// removes it from the list.
func (sc *Collector) WaitAtDevice(hsm, token string) (done func()) {
	sc.log.Warn("HSM "+hsm+" waits for the vendor's quorum at the device (token "+token+")", "hsm", hsm,
		"at_most", process.DeviceTimeout)

	one := &collection{
		ID:      rand.Text(),
		HSM:     hsm,
		Device:  true,
		Token:   token,
		Key:     []byte{},
		Sets:    []protocol.ShareSet{},
		Have:    []string{},
		Expires: time.Now().Add(process.DeviceTimeout),
	}

	sc.collections.add(one)
	return func() { sc.collections.remove(one) }
}

// Collecting lists the ceremonies that are waiting for officers.
func (sc *Collector) Collecting() []Collection {
	sc.collections.mu.Lock()
	defer sc.collections.mu.Unlock()
	out := []Collection{}
	for _, c := range sc.collections.open {
		one := c.Collection
		one.Have = slices.Clone(c.Have)
		out = append(out, one)
	}
	slices.SortFunc(out, func(a, b Collection) int { return bytes.Compare([]byte(a.ID), []byte(b.ID)) })
	return out
}

// Give hands an officer's share, encrypted by [protocol.ShareSet.OpenFor], to the ceremony that waits for it. A share that does not match
// its commitment is refused and costs no PIN attempt. A caller who disconnects does not end the ceremony for the others.
func (sc *Collector) Give(ctx context.Context, id, officer, set string, box []byte) error {
	sc.collections.mu.Lock()
	c := sc.collections.open[id]
	sc.collections.mu.Unlock()
	if c == nil || c.Device {
		return fmt.Errorf("%w: no ceremony %q is waiting for shares; list them: chancery hsm share", record.ErrNoHSM, audit.Text(id, 64))
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	if c.combined {
		return fmt.Errorf("%w: ceremony %q already has its shares", record.ErrNoHSM, audit.Text(id, 64))
	}

	var v protocol.ShareVerdict
	if err := c.proc.Do(context.WithoutCancel(ctx), protocol.CmdShare, protocol.GivenShare{Set: set, Box: box}, &v); err != nil {
		c.deadOnce.Do(func() { close(c.dead) })
		return err
	}
	if v.Why != "" {
		return fmt.Errorf("%w: officer %s: %s", protocol.ErrRefused, audit.Text(officer, 64), v.Why)
	}

	sc.collections.mu.Lock()

	// The list of officers is only shown to users. The ceremony process decides when it has enough shares.
	holds := slices.ContainsFunc(c.Sets, func(set protocol.ShareSet) bool { return set.Boxes[officer] != nil })
	if holds && !slices.Contains(c.Have, officer) {
		c.Have = append(c.Have, officer)
	}
	sc.collections.mu.Unlock()
	if v.Enough {
		c.fullOnce.Do(func() { close(c.full) })
	}

	return nil
}
