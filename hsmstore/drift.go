package hsmstore

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"chancery/audit"
	"chancery/hsmstore/drift"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
)

// DriftChecker compares the tokens with the database and the ledger. [Store.Run] calls it every hour.
type DriftChecker struct {
	ledger      *audit.Ledger
	log         *slog.Logger
	keys        *keyring
	cluster     *cluster
	door        *door
	coordinator *coordinator

	latest drifts
}

const (
	driftFirst    = time.Second
	driftInterval = time.Hour
	// maxFindings is how many findings one leaf lists; the rest are only counted.
	maxFindings = 100
)

// drifts is the last result.
type drifts struct {
	mu       sync.Mutex
	last     *Drift
	recorded string // the findings as the ledger has them
}

// LastDrift returns the result of the last [DriftChecker.Verify]; ok is false before the first.
func (dc *DriftChecker) LastDrift() (d Drift, ok bool) {
	dc.latest.mu.Lock()
	defer dc.latest.mu.Unlock()
	if dc.latest.last == nil {
		return Drift{}, false
	}
	return *dc.latest.last, true
}

// Verify checks every enrolled key against the tokens and the ledger: presence, pinned public half, attributes and binding as
// the worker finds them; its origin in the ledger; a challenge through the door, except for ceremony-only keys; and it lists
// what else is there under a label of ours. A key that differs on a member is no longer used there until it is repaired or
// the next Verify finds it intact. Members that are not up are left out. When the findings change, a leaf says so.
//
// The findings are in the result; an error means that the check could not be made.
func (dc *DriftChecker) Verify(ctx context.Context) (Drift, error) {
	if dc.ledger.ID() == (audit.LedgerID{}) {
		return Drift{}, fmt.Errorf("%w: there is no ledger yet", ErrUnavailable)
	}
	unlock, err := dc.coordinator.lock(ctx, shortLockTimeout)
	if err != nil {
		return Drift{}, err
	}
	defer unlock()
	d := Drift{At: time.Now().UTC(), Findings: []Finding{}}
	recorded, err := dc.verifyOrigins(ctx, &d)
	if err != nil {
		return d, err
	}
	for _, m := range dc.cluster.list() {
		l := m.worker()
		if l == nil || m.sealed.Load() {
			d.Unasked = append(d.Unasked, m.cfg.Name)
			continue
		}
		if err := dc.verifyMember(ctx, m, l, recorded, &d); err != nil {
			if ctx.Err() != nil || m.worker() == l {
				return d, fmt.Errorf("checking the keys of member %s: %w", m.cfg.Name, err)
			}
			d.Unasked = append(d.Unasked, m.cfg.Name) // its worker ended meanwhile
			continue
		}
		d.Asked = append(d.Asked, m.cfg.Name)
	}
	for _, name := range d.Unasked {
		st := dc.cluster.member(name).publicStatus()
		if st.State != Out && st.State != Inactive && st.State != Joining && st.Standing != StandingFenced {
			d.Unreachable = append(d.Unreachable, name)
		}
	}
	for i, f := range d.Findings {
		d.Findings[i].Cure = drift.Cures[f.Kind]
	}
	slices.SortFunc(d.Findings, func(a, b Finding) int { return strings.Compare(a.String(), b.String()) })
	return d, dc.recordDrift(ctx, d)
}

// verifyOrigins looks for the leaf of each key's origin and returns the keys that have one.
func (dc *DriftChecker) verifyOrigins(ctx context.Context, d *Drift) (recorded map[KeyID]bool, err error) {
	recorded = map[KeyID]bool{}
	for _, k := range dc.keys.all() {
		if k.State() == KeyDestroyed {
			continue
		}
		why, err := dc.missingOrigin(ctx, k)
		if err != nil {
			return nil, err
		}
		if why == "" {
			recorded[k.id] = true
			continue
		}
		d.Findings = append(d.Findings, Finding{Kind: drift.NoOrigin, Key: k.name, Detail: why})
	}
	return recorded, nil
}

// missingOrigin reports why the ledger does not show where a key comes from, or "".
func (dc *DriftChecker) missingOrigin(ctx context.Context, k *Key) (string, error) {
	l, err := dc.ledger.Leaf(ctx, k.creationEntry)
	if errors.Is(err, audit.ErrNotFound) {
		return fmt.Sprintf("the ledger has no leaf %d", k.creationEntry), nil
	}
	if err != nil {
		return "", fmt.Errorf("reading the leaf of key %q: %w", k.name, err)
	}
	switch l.Op {
	case audit.OpGenesis:
		list, _ := l.Get(audit.TagCheckpointKeys)
		if items, err := audit.ParseList(list); err == nil &&
			slices.ContainsFunc(items, func(b []byte) bool { return string(b) == string(k.spki) }) {
			return "", nil
		}
	case audit.OpKeyGenerate, audit.OpKeyAdopt, audit.OpKeyImport, audit.OpRestore:
		key, _ := l.Hash(audit.TagKey)
		purpose, ok := l.Uint(audit.TagPurpose)
		if key == k.spkiHash && (!ok || audit.Purpose(purpose) == k.purpose) {
			return "", nil
		}
	}
	return fmt.Sprintf("leaf %d (%s) is not the birth of this key with this purpose", k.creationEntry, l.Op), nil
}

// verifyMember checks one member.
func (dc *DriftChecker) verifyMember(ctx context.Context, m *member, l *process.Link, recorded map[KeyID]bool, d *Drift) error {
	ask, cancel := context.WithTimeout(ctx, process.StartTimeout)
	defer cancel()
	// Earlier marks are re-evaluated. An interrupted check leaves them in place, and a key with no recorded origin stays
	// marked throughout.
	before := m.resetDrift(recorded)
	judged := false
	defer func() {
		if !judged {
			m.restoreDrift(before)
		}
	}()
	if err := m.load(ask, l, dc.cluster.loadRequest(m.cfg.Name)); err != nil {
		return err
	}
	bad := m.status().Bad
	for _, k := range dc.keys.all() {
		if !k.isOn(m) || k.State() == KeyDestroyed || k.State() == KeyUnproved {
			continue
		}
		f := Finding{Key: k.name, Member: m.cfg.Name}
		switch why := bad[k.id]; {
		case !recorded[k.id]:
			m.markDrift(k, "the ledger does not show its birth")
		case strings.HasPrefix(why, protocol.ErrAbsent.Error()):
			f.Kind, f.Detail = drift.Absent, why
		case why != "":
			f.Kind, f.Detail = drift.Changed, why
		case dc.door.provedHourly(k):
			err := dc.door.proveOn(ctx, nil, k, m)
			switch {
			case err == nil:
			case errors.Is(err, errKeyFault), errors.Is(err, errBadSig), errors.Is(err, ErrRefused):
				f.Kind, f.Detail = drift.Unproved, err.Error()
				m.markDrift(k, f.Detail)
			case (errors.Is(err, ErrBusy) || errors.Is(err, ErrUnavailable)) && ctx.Err() == nil && m.worker() == l:
				dc.log.Warn("key was not proved because no HSM was free; the next check will retry",
					"key", k.name, "member", m.cfg.Name, "err", err)
			default:
				return err
			}
		}
		if f.Kind != "" {
			d.Findings = append(d.Findings, f)
		}
	}
	judged = true
	objects, err := dc.cluster.objectsOn(ctx, m.cfg.Name, protocol.ObjectsRequest{})
	if err != nil {
		return err
	}
	d.Findings = append(d.Findings, dc.unexplained(m, objects)...)
	return nil
}

// unexplained returns the findings among all objects of a token.
func (dc *DriftChecker) unexplained(m *member, objects []TokenObject) (out []Finding) {
	byID := map[string]*Key{}
	for _, k := range dc.keys.all() {
		byID[hex.EncodeToString(k.objectsRequest().CKAID)] = k
	}
	private := map[string]int{}
	for _, o := range objects { // private keys come first
		if o.Class == "public-key" && private[o.CKAID] > 0 && !o.Trusted {
			continue // goes with its private key
		}
		f := Finding{Member: m.cfg.Name, Detail: fmt.Sprintf("%s with CKA_ID %s, label %q", o.Class, o.CKAID, audit.Text(o.Label, 100))}
		k := byID[o.CKAID]
		if k != nil && o.CKAID != "" {
			f.Key = k.name
		}
		ours := k != nil && k.adopted == nil && o.Label == protocol.KeyLabel(k.purpose, k.name)
		switch {
		case o.Trusted, o.Class == "secret-key" && o.Wrap && o.Decrypt:
			f.Kind = drift.Wrapping
		case ours && k.State() == KeyDestroyed:
			f.Kind = drift.Returned
		case ours && !k.isOn(m):
			f.Kind = drift.Misplaced
		case strings.HasPrefix(o.Label, protocol.BackupLabel) && o.Class == "secret-key" && !o.Wrap && !o.Decrypt:
			// the token received backups before it became a member
		case !ours && strings.HasPrefix(o.Label, "chancery:"):
			f.Kind = drift.Unknown
		}
		if (o.Class == "private-key" || o.Class == "secret-key") && o.CKAID != "" {
			if private[o.CKAID]++; private[o.CKAID] == 2 && f.Kind == "" && k != nil {
				f.Kind = drift.Duplicate
			}
		}
		if f.Kind != "" {
			out = append(out, f)
		}
	}
	return out
}

// recordDrift logs the findings and, if they have changed, writes the leaf.
func (dc *DriftChecker) recordDrift(ctx context.Context, d Drift) error {
	dc.latest.mu.Lock()
	defer dc.latest.mu.Unlock()
	dc.latest.last = &d
	var lines []string
	for _, f := range d.Findings {
		lines = append(lines, audit.Text(f.String(), 300))
		dc.log.Error("key drift", "kind", f.Kind, "key", f.Key, "member", f.Member, "detail", f.Detail, "cure", f.Cure)
	}
	told := strings.Join(lines, "\n")
	if told == dc.latest.recorded {
		return nil
	}
	var f audit.Fields
	if len(lines) == 0 {
		f.Text(audit.TagState, "clean")
	} else {
		f.Text(audit.TagState, "drift")
		f.Text(audit.TagReason, fmt.Sprintf("%d findings", len(lines)))
		f.List(audit.TagFindings, texts(lines[:min(len(lines), maxFindings)])...)
	}
	if _, err := dc.ledger.Append(ctx, audit.Event(audit.OpKeyDrift, f)); err != nil {
		return fmt.Errorf("recording key drift: %w", err)
	}
	dc.latest.recorded = told
	return nil
}

// verifyAndLog is Verify for [Store.Run], unless one is in progress.
func (dc *DriftChecker) verifyAndLog(ctx context.Context) {
	if dc.ledger.ID() == (audit.LedgerID{}) {
		return // genesis is in progress
	}
	if _, err := dc.Verify(ctx); err != nil && ctx.Err() == nil {
		dc.log.Error("keys could not be verified", "err", err)
	}
}

// markDrift takes a key out of use on this member, also across loads.
func (m *member) markDrift(k *Key, why string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.drift == nil {
		m.drift = map[KeyID]string{}
	}
	m.drift[k.id], m.bad[k.id] = why, why
	m.publish()
}

// publish makes the current m.bad visible to signing; m.mu is held.
func (m *member) publish() {
	if l := m.live.Load(); l != nil {
		m.live.Store(&live{l.link, maps.Clone(m.bad)})
	}
}

// resetDrift clears the marks, except on keys with no recorded origin, and returns all of them.
func (m *member) resetDrift(recorded map[KeyID]bool) map[KeyID]string {
	m.mu.Lock()
	defer m.mu.Unlock()
	old := maps.Clone(m.drift)
	maps.DeleteFunc(m.drift, func(id KeyID, _ string) bool { return recorded[id] })
	return old
}

// restoreDrift restores earlier marks.
func (m *member) restoreDrift(old map[KeyID]string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, why := range old {
		if m.drift == nil {
			m.drift = map[KeyID]string{}
		}
		if _, marked := m.drift[id]; !marked {
			m.drift[id], m.bad[id] = why, why
		}
	}
	m.publish()
}

// clearDrift clears the marks; the next load decides again.
func (m *member) clearDrift() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.drift = nil
}
