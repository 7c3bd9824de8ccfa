package replace

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/keybackup"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/record"
	"chancery/hsmstore/rollback"
)

// Generate generates the HSM's checkpoint key and probe key. As at genesis this needs no signed approval: the HSM is new.
func (p *Plan) Generate(ctx context.Context, officers protocol.UserListChain) (checkpoint, probe admin.OwnKey, err error) {
	algorithm := "P-256"
	if keyalg.HasEdwards(p.token.Mechanisms, false) && p.token.Profile.Has(keyalg.Ed25519) {
		algorithm = keyalg.Ed25519
	}

	objects := []protocol.KeyObject{p.newObject(audit.PurposeCheckpoint, algorithm), p.newObject(audit.PurposeProbe, keyalg.Probe)}
	auth := protocol.Approval{Acts: []string{objects[0].Act, objects[1].Act}, UserListChain: officers}
	c, err := process.StartCeremony(ctx, process.Launcher{HSM: p.hsm}, p.token.Serial, auth, false)
	if err != nil {
		return checkpoint, probe, err
	}
	defer c.End()

	var created []protocol.CreatedKey
	if err := c.Do(ctx, protocol.CmdGenerate, objects, &created); err != nil {
		return checkpoint, probe, err
	}
	if len(created) != len(objects) {
		return checkpoint, probe, fmt.Errorf("%d keys were requested, %d were generated", len(objects), len(created))
	}

	own := func(o protocol.KeyObject, made protocol.CreatedKey) admin.OwnKey {
		return admin.OwnKey{
			Name: o.Name, Algorithm: o.Algorithm, ID: hex.EncodeToString(o.ID[:]), SPKI: made.SPKI, Attributes: made.Attributes,
		}
	}

	return own(objects[0], created[0]), own(objects[1], created[1]), nil
}

// newObject describes a key of the HSM, under a name that no key had.
func (p *Plan) newObject(purpose audit.Purpose, algorithm string) protocol.KeyObject {
	base := purpose.String() + "-" + p.hsm.Name
	o := protocol.KeyObject{ID: protocol.NewCandidateID(), Name: base, Purpose: purpose, Algorithm: algorithm}
	for n := 2; slices.ContainsFunc(p.keys, func(k record.KeyRecord) bool { return k.Name == o.Name }); n++ {
		o.Name = fmt.Sprintf("%s-%d", base, n)
	}
	o.Act = quorum.GenerateKeyAct(o.Name, purpose.String(), algorithm, nil, p.hsm.Name)
	return o
}

// Parameters returns what the officers decide on.
func (p *Plan) Parameters(size uint64, root string, checkpoint, probe admin.OwnKey) (admin.ReplaceParameters, error) {
	digest, err := p.digest()
	out := admin.ReplaceParameters{
		Size: size, Root: root,
		HSM: p.hsm.Name, Recipient: p.recipient.Name, Designated: !p.recipient.Removed, Serial: p.token.Serial,
		Checkpoint: checkpoint, Probe: probe,
		Keys: len(p.backed), Wrapped: hex.EncodeToString(digest[:]), NotBack: p.NotBack(),
	}
	for _, m := range p.lost {
		out.Lost = append(out.Lost, admin.RemoveParameters{Name: m.Name, Serial: m.Serial})
	}

	return out, err
}

// Decision is the officers' approval of the [Plan.Parameters].
type Decision struct {
	Parameters     admin.ReplaceParameters
	SignedApproval *quorum.SignedApproval
	Officers       protocol.UserListChain
	// Journal is the token's journal path as a backup HSM. The state log beside it, if it is left, knows the officers.
	Journal string
	// Checkpoint is the newest checkpoint that a key of entry 0 signed.
	Checkpoint string
}

// Unwrapped is a replacement whose keys are all on the token.
type Unwrapped struct {
	plan    *Plan
	decided Decision
	own     []ownKey
	copies  []protocol.CreatedKey // of plan.backed
}

type ownKey struct {
	record.KeyRecord
	attributes []string
}

// Unwrap stores the keys on the token. It can be repeated for two hours with the same signed approval.
func (p *Plan) Unwrap(ctx context.Context, d Decision) (*Unwrapped, error) {
	checkpoint, err := p.findOwn(ctx, d.Parameters.Checkpoint, audit.PurposeCheckpoint)
	if err != nil {
		return nil, err
	}

	probe, err := p.findOwn(ctx, d.Parameters.Probe, audit.PurposeProbe)
	if err != nil {
		return nil, err
	}

	digest, err := p.digest()
	if err != nil {
		return nil, err
	}

	// The session is derived from the signed approval, so that the token treats a repetition as the same use of the approval.
	grant := d.SignedApproval.Grant()
	auth := protocol.Approval{
		Acts: []string{quorum.RestoreAct(digest)}, SignedApproval: d.SignedApproval, Session: hex.EncodeToString(grant[:]),
		UserListChain: d.Officers,
	}
	token := process.Launcher{HSM: p.hsm}
	token.JournalPath = d.Journal

	copies, err := keybackup.Unwrap(ctx, token, p.recipient, auth, digest, p.backed)
	if err != nil {
		return nil, err
	}

	return &Unwrapped{plan: p, decided: d, own: []ownKey{checkpoint, probe}, copies: copies}, nil
}

// findOwn checks that the token still has a key of [Plan.Generate].
func (p *Plan) findOwn(ctx context.Context, k admin.OwnKey, purpose audit.Purpose) (ownKey, error) {
	id, err := hex.DecodeString(k.ID)
	wellFormed := err == nil && len(id) == len(protocol.KeyID{})
	if !wellFormed {
		return ownKey{}, fmt.Errorf("key %s: cka_id must be 32 hex digits", audit.Text(k.Name, 64))
	}

	rec := record.KeyRecord{
		ID: protocol.KeyID(id), Name: k.Name, Purpose: purpose, Algorithm: k.Algorithm, SPKI: k.SPKI,
		Origin: p.hsm.Name, Members: []string{p.hsm.Name}, Confined: true, State: record.KeyUsable,
	}
	found, err := rollback.FindKeys(ctx, []hsmconfig.HSM{p.hsm}, []record.KeyRecord{rec})
	if err != nil {
		return ownKey{}, fmt.Errorf("nothing was changed, so run the same command again: %w", err)
	}
	if found[k.Name] != rollback.Present {
		return ownKey{}, fmt.Errorf("%w: HSM %s does not have key %s of the request; make a new request",
			protocol.ErrToken, p.hsm.Name, audit.Text(k.Name, 64))
	}

	return ownKey{rec, k.Attributes}, nil
}
