package hsmstore

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/internal/phrase"
)

// ErrNoWrapper refuses an export because no HSM can wrap the key. Unlike other refusals, this refusal may clear when an HSM is available
// again.
var ErrNoWrapper = errors.New("no HSM that is up can wrap it")

// MayExport reports why a key cannot be exported like this, before the officers are asked.
func (lc *Lifecycle) MayExport(p admin.ExportParameters) error {
	_, _, err := lc.planExport(p)
	return err
}

// planExport checks that a key may leave the cluster, and returns the command for it and the HSM that will wrap it.
func (lc *Lifecycle) planExport(p admin.ExportParameters) (q protocol.Export, from *hsm, err error) {
	k, err := lc.keys.require(p.Name)
	if err != nil {
		return q, nil, err
	}
	q = protocol.Export{Key: k.record().Object(), WrappingKey: p.WrappingKey, Mechanism: p.Mechanism, Hash: p.Hash, CAKeys: lc.exportCAKeys}
	if _, err := q.Check(); err != nil {
		return q, nil, err
	}

	from = lc.cluster.wrappingSource(k)
	mayBeServersOwn := q.Key.Purpose == audit.PurposeSecret && lc.inUse != nil
	switch {
	case !k.usable():
		err = phrase.Errorf("name: key %s is %s; only a usable key can be exported", k.name, k.State())
	case mayBeServersOwn && lc.inUse(k.name) != "":
		err = fmt.Errorf("name: key %s is the server's own: %s", k.name, lc.inUse(k.name))
	case lc.signingPath.signingLimits.witnessesOf(k.name) != nil:
		err = fmt.Errorf("name: key %s has witnesses, and a copy could sign without them; change the policy server/witnessed first", k.name)
	case lc.cluster.offlineHolder(k) != nil:
		err = phrase.Errorf("name: key %s is on an offline HSM, which it never leaves", k.name)
	case protocol.IsCAPurpose(q.Key.Purpose) && k.record().Confined:
		err = phrase.Errorf("name: key %s was generated for named HSMs, and never leaves them", k.name)
	case from == nil || k.adopted != nil:
		err = fmt.Errorf("name: key %s: %w; adopted keys and those of native HSMs never leave", k.name, ErrNoWrapper)
	}

	return q, from, err
}

// Export wraps a key to a public key outside the cluster, and returns the blob once the audit log has recorded it. The key stays usable
// here. It needs the SO of one HSM, whose shares can take minutes to arrive; so all conditions, and the caller's conditions in allowed, are
// checked before and after the ceremony.
//
// The audit log cannot see what the exported copy does. The configuration keeps the keys of CAs, OCSP responders and timestamp
// authorities from being exported, but without a separate signer a compromised server can ignore it, so officers must read which key a
// request names.
func (lc *Lifecycle) Export(
	ctx context.Context, grant *admin.Grant, p admin.ExportParameters, allowed func() error,
) (*protocol.Exported, error) {
	unlock, err := lc.coordinator.lock(ctx, lockTimeout(grant))
	if err != nil {
		return nil, err
	}
	defer unlock()

	q, from, err := lc.planExport(p)
	if err != nil {
		return nil, err
	}
	if err := allowed(); err != nil {
		return nil, err
	}
	if err := grant.Spend(q.Act()); err != nil {
		return nil, fmt.Errorf("key %q: %w", p.Name, err)
	}

	c, err := process.StartCeremony(ctx, from.cfg, from.status().Serial, lc.approvals.ForGrant(ctx, grant).For(q.Act()), true)
	if err != nil {
		return nil, err
	}
	defer c.End()

	var out protocol.Exported
	if err := c.Do(ctx, protocol.CmdExport, q, &out); err != nil {
		return nil, err
	}

	// The key may have been disabled while the ceremony waited (TOCTOU). That no HSM can wrap it any more does not matter, because the blob
	// exists.
	if err := lc.MayExport(p); err != nil && !errors.Is(err, ErrNoWrapper) {
		return nil, err
	}
	if err := allowed(); err != nil {
		return nil, err
	}

	// The blob is released only after this entry is durable.
	var f audit.Fields
	f.Hash(audit.TagKey, sha256.Sum256(q.Key.SPKI))
	f.Text(audit.TagKeyName, p.Name)
	f.Text(audit.TagMember, from.cfg.Name)
	f.Hash(audit.TagGrant, grant.Hash())
	f.Text(audit.TagRecipient, fmt.Sprintf("%x", sha256.Sum256(q.WrappingKey)))
	f.Text(audit.TagMechanism, q.Mechanism+", OAEP "+out.Hash)
	f.Hash(audit.TagSubject, sha256.Sum256(out.Blob))

	if _, err := lc.ledger.Append(ctx, audit.Event(audit.OpKeyExport, f)); err != nil {
		return nil, fmt.Errorf("recording the export of key %q: %w", p.Name, err)
	}

	return &out, nil
}
