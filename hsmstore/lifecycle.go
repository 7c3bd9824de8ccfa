package hsmstore

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"chancery/audit"
	"chancery/hsmstore/internal/approvalcheck"
	"chancery/hsmstore/internal/transfer"
	"chancery/hsmstore/record"
	"chancery/internal/phrase"
)

// Lifecycle generates, adopts, copies, disables, repairs and destroys keys.
type Lifecycle struct {
	ledger      *audit.Ledger
	log         *slog.Logger
	keys        *keyring
	cluster     *cluster
	approvals   *approvalcheck.Source
	signingPath *signingPath
	coordinator *coordinator
	backups     *Backups

	inUse        func(key string) (why string) // may be nil
	recipientsOf func(key KeyID) []string      // may be nil
	copier       *transfer.Copier
	exportCAKeys bool
}

// Refresh reads which keys other nodes have disabled or enabled. Unlike a sync, it does not wait for a ceremony.
func (lc *Lifecycle) Refresh(ctx context.Context) error {
	co := lc.coordinator
	if co.nodes == nil {
		return nil
	}

	was := co.snapshot()
	rows, _, err := co.nodes.Rows(ctx)
	if err != nil {
		return fmt.Errorf("reading the states of keys: %w", err)
	}

	switchable := []KeyState{KeyUsable, KeyDisabled}
	for _, row := range rows {
		old := was.keys[row.Name]
		switched := old != nil && *old != row.State && slices.Contains(switchable, *old) && slices.Contains(switchable, row.State)
		if k := co.keys.lookup(row.Name); switched && k != nil {
			co.syncKey(k, row, old)
		}
	}
	return nil
}

// Disable takes a key out of use until [Lifecycle.Enable]: operations in progress may finish, but no new operation starts. It is recorded
// in the audit log before it takes effect. The key of the log's checkpoints and the probe keys cannot be disabled: the server depends on
// them.
//
// Errors: ErrNoKey (also if the key is not usable now), and the errors of the audit log.
func (lc *Lifecycle) Disable(ctx context.Context, name, reason string) error {
	k, err := lc.keys.require(name)
	if err != nil {
		return err
	}
	if isHSMsOwn(k.purpose) {
		return phrase.Errorf("key %q is for %s: without it nothing else is signed; to stop an HSM, drain it instead", name, k.purpose)
	}
	return lc.changeState(ctx, k, KeyUsable, KeyDisabled, reason)
}

// Enable puts a key that was disabled into use again. It returns the errors of [Lifecycle.Disable]; a key with copies that were destroyed
// stays disabled.
func (lc *Lifecycle) Enable(ctx context.Context, name, reason string) error {
	k, err := lc.keys.require(name)
	if err != nil {
		return err
	}

	// A lost version of an encryption key can be enabled, because it stops the other versions while it is disabled.
	if k.Lost() && k.purpose != audit.PurposeEncryption {
		return phrase.Errorf("%w: key %q was lost with its HSMs", ErrNoKey, name)
	}
	return lc.changeState(ctx, k, KeyDisabled, KeyUsable, reason)
}

// wrongStateError is [ErrNoKey] for a key that exists, so its text does not say "no such key".
type wrongStateError struct{ error }

func (wrongStateError) Unwrap() error { return ErrNoKey }

// changeState moves a key from one state to another, first in the audit log and then in memory.
func (lc *Lifecycle) changeState(ctx context.Context, k *Key, from, to KeyState, reason string, p ...audit.RowChange) error {
	old := k.state.Load()
	if *old != from {
		return wrongStateError{phrase.Errorf("key %q is %s; only a key that is %s can become %s", k.name, k.ShownState(), from, to)}
	}

	p = append([]audit.RowChange{record.SetKeyState{ID: k.id, From: []KeyState{from}, To: to}}, p...)
	if _, err := lc.ledger.Append(context.WithoutCancel(ctx), audit.Event(audit.OpKeyState, k.stateFields(to, reason)), p...); err != nil {
		return fmt.Errorf("recording that key %q is %s: %w", k.name, to, err)
	}

	// Other nodes' earlier entries may have changed the state meanwhile. That must not keep a key in use, whereas enabling it can wait
	// for the sync.
	if !k.state.CompareAndSwap(old, &to) {
		k.applyRecordedState(to)
	}
	lc.cluster.requestSync() // another node may have recorded a later decision
	lc.log.Warn("state of a key changed", "key", k.name, "from", from, "to", to, "reason", reason)
	return nil
}

// stateFields returns the fields of an entry about a key's state.
func (k *Key) stateFields(to KeyState, reason string) audit.Fields {
	var f audit.Fields
	f.Hash(audit.TagKey, k.spkiHash)
	f.Text(audit.TagKeyName, k.name)
	f.Text(audit.TagState, string(to))
	f.Text(audit.TagReason, audit.Text(reason, 500))
	return f
}

// maxDescription bounds a description, in bytes.
const maxDescription = 500

// Describe sets a key's description. That binds nothing and has no entry in the audit log. What a key is for appears in its CKA_LABEL,
// which never changes.
func (lc *Lifecycle) Describe(ctx context.Context, name, text string) error {
	k, err := lc.keys.require(name)
	if err != nil {
		return err
	}
	text = audit.Text(text, maxDescription)
	if err := lc.ledger.Write(ctx, record.KeyDescribed{ID: k.id, Description: text}); err != nil {
		return fmt.Errorf("describing key %q: %w", name, err)
	}
	k.description.Store(&text)
	return nil
}
