package hsmstore

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
)

// InspectKey reports the attributes of one private key that is not ours yet, and what is weak about it. It only reads. The
// key is found by CKA_ID, by label, or by both; an error says so if none or more than one is found.
func (lc *Lifecycle) InspectKey(ctx context.Context, hsm string, ckaID []byte, label string) (AdoptReport, error) {
	report := AdoptReport{HSM: hsm}
	q := protocol.ObjectsRequest{CKAID: ckaID, Label: label, Identify: true}
	if q.WantsAll() {
		return report, errors.New("give the CKA_ID or the label of the key on the token")
	}

	// Private keys are searched first, and secret keys only if none matches.
	objects, err := lc.cluster.objectsOn(ctx, hsm, q)
	if err == nil && len(objects) == 0 {
		q.Secret = true
		objects, err = lc.cluster.objectsOn(ctx, hsm, q)
	}
	if err != nil {
		return report, err
	}

	switch len(objects) {
	case 0:
		return report, lc.errNothingToAdopt(hsm, q)
	case 1:
	default:
		var ids []string
		for _, o := range objects {
			ids = append(ids, fmt.Sprintf("CKA_ID %s label %q", o.CKAID, o.Label))
		}
		return report, fmt.Errorf("HSM %s has %d private keys that match; name one by CKA_ID and label: %s",
			hsm, len(objects), strings.Join(ids, "; "))
	}

	report.Object = objects[0]
	report.Assess()
	return report, nil
}

// Adopt takes a key that another program has generated into the cluster. The key stays where it is, on one HSM, and its SPKI is pinned. Its
// purpose is bound by the act of the grant, by the audit log entry, and by the worker's own journal. It is usable once it has signed a
// proof.
//
// The report is complete even with an error. Errors wrap quorum.ErrNotGranted, audit.ErrExists, ErrNoKey, ErrUnavailable, ErrWeak.
//
// No ceremony process checks the grant again. The server checks it, the signer does too, and "audit verify" does later.
func (lc *Lifecycle) Adopt(ctx context.Context, grant *admin.Grant, spec AdoptSpec) (AdoptReport, error) {
	unlock, err := lc.coordinator.lock(ctx, lockTimeout(grant))
	if err != nil {
		return AdoptReport{}, err
	}
	defer unlock()

	report, err := lc.InspectKey(ctx, spec.HSM, spec.CKAID, spec.Label)
	if err != nil {
		return report, fmt.Errorf("key %q: %w", spec.Name, err)
	}
	if err := lc.checkAdoption(spec, &report); err != nil {
		return report, err
	}
	if spec.DryRun {
		return report, nil
	}

	// The act names the public key and the weaknesses that were found just now, so the grant fits only if the key is still the key that the
	// officers saw.
	if err := grant.Spend(report.Act); err != nil {
		return report, fmt.Errorf("key %q: %w", spec.Name, err)
	}

	m := lc.cluster.hsm(spec.HSM)
	rec := KeyRecord{Name: spec.Name, Purpose: spec.Purpose, Algorithm: spec.Algorithm, SPKI: report.Object.SPKI, Subject: spec.Subject,
		Origin: spec.HSM, Members: []string{spec.HSM}, Confined: true, State: KeyUnproved}
	rec.Adopted = report.Locator(len(spec.CKAID) > 0 && spec.Label != "")
	rec.Adopted.Weak = report.Weak

	if k, err := lc.keys.require(spec.Name); err == nil {
		// An earlier adoption was recorded, and interrupted before its proof. checkAdoption has made sure that it is this key.
		rec = k.record()
	} else {
		rand.Read(rec.ID[:])
		if rec.CreationEntry, err = lc.recordAdoption(ctx, grant, m, rec, report, spec.Attestation); err != nil {
			return report, err
		}
	}

	_, err = lc.proveKeys(ctx, grant, []*pendingKey{{spec: KeySpec{Name: spec.Name}, hsms: []*hsm{m}, origin: m, rec: rec}})
	return report, err
}

// checkAdoption checks a spec against what was found, and fills in the act.
func (lc *Lifecycle) checkAdoption(spec AdoptSpec, report *AdoptReport) error {
	if err := (KeySpec{Name: spec.Name, Purpose: spec.Purpose, Algorithm: spec.Algorithm, Subject: spec.Subject}).validate(); err != nil {
		return err
	}

	if isHSMsOwn(spec.Purpose) || spec.Purpose == audit.PurposeSecret {
		return fmt.Errorf("key %q: keys of %s must be generated here (those of secret may be imported) and cannot be adopted",
			spec.Name, spec.Purpose)
	}

	m := lc.cluster.hsm(spec.HSM)
	if m != nil && !m.mayHold(spec.Purpose) {
		return fmt.Errorf("key %q: HSM %s has the role %s and holds no keys for %s",
			spec.Name, spec.HSM, m.cfg.Role, spec.Purpose)
	}
	if m != nil && !m.vendor().SignsWith(spec.Algorithm) {
		return fmt.Errorf("key %q: HSM %s cannot sign with %s; choose another algorithm", spec.Name, spec.HSM, spec.Algorithm)
	}

	if err := report.Check(spec); err != nil {
		return err
	}

	hash := sha256.Sum256(report.Object.SPKI)
	report.Act = quorum.AdoptKeyAct(spec.Name, spec.Purpose.String(), spec.Algorithm, spec.Subject, hash, report.Weak...)

	// Names are never reused, and one key must not serve under two names. The exception is this same adoption, if it was
	// interrupted before its proof.
	for _, k := range lc.keys.all() {
		sameName := k.name == spec.Name
		sameKey := k.spkiHash == hash
		unfinishedAdoption := k.adopted != nil && k.isUnprovedAs(spec.Purpose, spec.Algorithm, spec.Subject)
		identical := sameName && sameKey
		if identical && unfinishedAdoption {
			continue
		}

		keyInUse := sameKey && k.State() != KeyDestroyed
		if sameName || keyInUse {
			return fmt.Errorf("key %q with SPKI %x is already in the cluster: %w", k.name, k.spkiHash[:8], audit.ErrExists)
		}
	}

	return nil
}

// recordAdoption writes the entry of an adoption and returns its index.
func (lc *Lifecycle) recordAdoption(
	ctx context.Context, grant *admin.Grant, m *hsm, rec KeyRecord, report AdoptReport, attestation []byte,
) (uint64, error) {
	f, err := creationFields(grant, &pendingKey{rec: rec}, m, report.Object.Attributes)
	if err != nil {
		return 0, err
	}

	if len(report.Weak) > 0 {
		f.List(audit.TagWeak, listItems(report.Weak)...)
	}
	if len(attestation) > 0 {
		f.Bytes(audit.TagAttestation, attestation)
	}

	a, err := lc.ledger.Append(ctx, audit.Event(audit.OpKeyAdopt, f), record.PutKey{KeyRecord: rec})
	if err != nil {
		return 0, fmt.Errorf("recording the adoption of key %q: %w", rec.Name, err)
	}

	return a.Index, nil
}

// errNothingToAdopt names what a search that has found no key asked for.
func (lc *Lifecycle) errNothingToAdopt(hsm string, q protocol.ObjectsRequest) error {
	var asked []string
	if len(q.CKAID) > 0 {
		asked = append(asked, fmt.Sprintf("CKA_ID %x", q.CKAID))
	}
	if q.Label != "" {
		asked = append(asked, fmt.Sprintf("label %q", q.Label))
	}

	err := fmt.Errorf("%w: HSM %s has no private key with %s", ErrNoKey, hsm, strings.Join(asked, ", "))
	if m := lc.cluster.hsm(hsm); m != nil && m.vendor().Manual != "" {
		return fmt.Errorf("%w; to make a key visible, see %s", err, m.vendor().Manual)
	}
	return err
}
