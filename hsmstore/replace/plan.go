// Package replace lets a backup HSM take the place of HSMs that are all lost, in the same audit log. No server runs meanwhile.
//
// No key is left that could vouch for a new checkpoint key. So that key is generated first, and the officers sign it together
// with the tree that it continues. Until then it has no authority. The steps are:
//
//  1. [NewPlan] finds out which keys the token can bring back.
//  2. [Plan.Generate] generates the new HSM's own keys, and [Plan.Parameters] gives the officers what they sign.
//  3. [Plan.Unwrap] has a ceremony process check their signed approval and unwrap the keys.
//  4. [Unwrapped.Record] commits all entries in one transaction, so an interrupted replacement leaves the database as it was.
//
// The officers cannot tell from the request that the new checkpoint key was generated on the token, so they should watch while the
// request is made. Only the journal and the officers vouch for the entries after the last checkpoint of the lost HSMs. Without the
// journals, the anchors and the token's .mandates file, a replacement trusts the database about who the officers are.
package replace

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"fmt"
	"slices"

	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/keybackup"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
	"chancery/internal/exit"
)

// Rows reads the cluster from a database that was verified.
type Rows interface {
	keybackup.Store
	Keys(ctx context.Context) ([]record.KeyRecord, error)
	HSMs(ctx context.Context) ([]record.HSMRecord, error)
}

// Plan is what a replacement would do.
type Plan struct {
	hsm       hsmconfig.HSM
	token     protocol.TokenInfo
	recipient record.RecipientRecord
	lost      []record.HSMRecord
	keys      []record.KeyRecord // all, by age
	backed    []keybackup.Key    // the keys whose backups have passed a proof on the token
	failed    int                // how many backups have failed it
	notBack   []string           // the keys that do not come back, each with the reason
}

// NewPlan inspects the configured HSM of that name, which must be a backup HSM, and proves the keys that it holds. Every enrolled HSM
// except the offline HSMs counts as lost. It changes nothing.
func NewPlan(ctx context.Context, ledger audit.LedgerID, rows Rows, configured []hsmconfig.HSM, name string) (*Plan, error) {
	at := slices.IndexFunc(configured, func(m hsmconfig.HSM) bool { return m.Name == name })
	if at < 0 {
		return nil, exit.Errorf(exit.Config, "hsm.members has no %q; move the backup HSM there from hsm.backups", audit.Text(name, 64))
	}

	p := &Plan{hsm: configured[at]}
	wrapsKeys := p.hsm.Replication != hsmconfig.ReplicateNative && !p.hsm.WeakUnwrap
	if p.hsm.Role != protocol.RoleAll || !wrapsKeys {
		return nil, exit.Errorf(exit.Config, "omit role, replication and weak_unwrap of HSM %s", name)
	}
	if err := p.findLost(ctx, rows, configured); err != nil {
		return nil, err
	}
	if err := p.findRecipient(ctx, rows); err != nil {
		return nil, err
	}

	return p, p.proveKeys(ctx, ledger, rows)
}

// Recipient returns the token's name as a backup HSM.
func (p *Plan) Recipient() string { return p.recipient.Name }

// NotBack names the keys that are lost, and why.
func (p *Plan) NotBack() []string { return slices.Clone(p.notBack) }

// Proved counts the keys that have signed a proof on the token, and the keys that the token should have had and that failed the proof.
func (p *Plan) Proved() (passed, failed int) { return len(p.backed), p.failed }

// Label returns the token's label.
func (p *Plan) Label() string { return p.token.Label }

// findLost lists the HSMs that count as lost. It refuses while one of them is still configured, and so may work.
func (p *Plan) findLost(ctx context.Context, rows Rows, configured []hsmconfig.HSM) error {
	hsms, err := rows.HSMs(ctx)
	if err != nil {
		return err
	}

	for _, m := range hsms {
		switch {
		case m.Standing == record.StandingRetired:
			return protocol.ErrRetired
		case m.Name == p.hsm.Name:
			return exit.Errorf(exit.Config, "%s is or was in the cluster. If it has replaced the lost HSMs, start the server; "+
				"otherwise give the backup HSM a new name in hsm.members", m.Name)
		case m.Standing == record.StandingRemoved, m.Role == protocol.RoleOffline:
		case slices.ContainsFunc(configured, func(c hsmconfig.HSM) bool { return c.Name == m.Name }):
			return exit.Errorf(exit.Config,
				"hsm.members still lists %s. If it is lost, delete it there; if it works, use chancery hsm add", m.Name)
		default:
			p.lost = append(p.lost, m)
		}
	}

	return nil
}

// findRecipient finds out, by its serial number, which backup recipient the token is.
func (p *Plan) findRecipient(ctx context.Context, rows Rows) error {
	if err := p.hsm.Validate(); err != nil {
		return err
	}

	c, err := process.StartCeremony(ctx, process.Launcher{HSM: p.hsm}, p.hsm.TokenSerial, protocol.Approval{}, false)
	if err != nil {
		return err
	}
	p.token = c.Token
	c.End()

	all, err := rows.Recipients(ctx)
	if err != nil {
		return err
	}

	at := slices.IndexFunc(all, func(r record.RecipientRecord) bool { return r.Serial == p.token.Serial })
	if at < 0 {
		return fmt.Errorf("%w: token %s of HSM %s is not a backup HSM of this CA", protocol.ErrToken, p.token.Serial, p.hsm.Name)
	}
	if slices.ContainsFunc(p.lost, func(m record.HSMRecord) bool { return m.Serial == p.token.Serial }) {
		return exit.Errorf(exit.Config, "token %s is already in the cluster; list it under that name and start the server", p.token.Serial)
	}

	p.recipient = all[at]
	p.hsm.TokenSerial = p.token.Serial
	return nil
}

// proveKeys sorts the keys into the keys that can be recovered and the keys that cannot.
func (p *Plan) proveKeys(ctx context.Context, ledger audit.LedgerID, rows Rows) (err error) {
	if p.keys, err = rows.Keys(ctx); err != nil {
		return err
	}

	slices.SortFunc(p.keys, func(a, b record.KeyRecord) int {
		return cmp.Or(cmp.Compare(a.CreationEntry, b.CreationEntry), cmp.Compare(a.Name, b.Name))
	})

	blobs, err := rows.Backups(ctx, p.recipient.Name)
	if err != nil {
		return err
	}

	var wrapped []keybackup.Key
	for _, k := range p.keys {
		switch at := slices.IndexFunc(blobs, func(b record.BackupRecord) bool { return b.Key == k.ID }); {
		case k.State == record.KeyDestroyed, k.State == record.KeyUnproved, ownedByHSM(k), !p.losesAllCopies(k):
		case at < 0:
			p.notBack = append(p.notBack, fmt.Sprintf("key %s (%s): the backup HSM does not have it", k.Name, k.Purpose))
		case protocol.IsLocked(blobs[at].Blob):
			p.notBack = append(p.notBack, fmt.Sprintf("key %s (%s), until a new offline HSM is added", k.Name, k.Purpose))
		default:
			wrapped = append(wrapped, keybackup.Key{KeyRecord: k, Way: blobs[at].Way, KEK: blobs[at].KEK, Blob: blobs[at].Blob})
		}
	}

	// A key counts as coming back only if its blob has signed a proof on the token, so the officers decide on a tested list.
	checks, err := keybackup.Rehearse(ctx, p.hsm, p.recipient, ledger, wrapped)
	if err != nil {
		return err
	}

	for i, c := range checks {
		if c.OK {
			p.backed = append(p.backed, wrapped[i])
		} else {
			p.failed++
			p.notBack = append(p.notBack, audit.Text(fmt.Sprintf("key %s (%s): %s", c.Key, wrapped[i].Purpose, c.Why), 240))
		}
	}

	if len(p.backed) == 0 {
		return fmt.Errorf("%w: backup HSM %s can restore no key: %q", protocol.ErrToken, p.recipient.Name, p.notBack)
	}

	return nil
}

func ownedByHSM(k record.KeyRecord) bool {
	return k.Purpose == audit.PurposeProbe || k.Purpose == audit.PurposeCheckpoint
}

// losesAllCopies reports whether every HSM that holds a key is lost.
func (p *Plan) losesAllCopies(k record.KeyRecord) bool {
	return !slices.ContainsFunc(k.Members, func(name string) bool {
		return !slices.ContainsFunc(p.lost, func(m record.HSMRecord) bool { return m.Name == name })
	})
}

// digest returns the hash by which the officers' act names the wrapped keys, with everything that they are bound to.
func (p *Plan) digest() ([32]byte, error) {
	b, err := json.Marshal(p.backed, json.Deterministic(true))
	return audit.Digest("replacement", b), err
}
