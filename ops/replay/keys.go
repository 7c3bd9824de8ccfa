package replay

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/feature/recoverypolicy"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/record"
	"chancery/hsmstore/rollback"
)

// key is a key of the cluster as the pass has it.
type key struct {
	record.KeyRecord
	hash        [32]byte // of its SPKI
	wasDisabled bool     // in the database
	from        *entry   // the lost entry that made the key; nil: the database has the key
}

var liveStates = []record.KeyState{record.KeyUnproved, record.KeyUsable, record.KeyDisabled, record.KeyQuarantined}

// keyOf returns the key that an entry names; recoverypolicy.ErrNothing if the key was not recovered, which has been reported.
func (r *run) keyOf(e *entry) (*key, error) {
	for _, k := range r.keys {
		if k.hash == e.Digest(audit.TagKey) && k.State != record.KeyDestroyed {
			return k, nil
		}
	}
	return nil, recoverypolicy.ErrNothing
}

// becomes is the change that moves a key to a state.
func (k *key) becomes(to record.KeyState, says string) recoverypolicy.Change {
	return recoverypolicy.Change{
		Rows: rows{record.SetKeyState{ID: k.ID, From: []record.KeyState{k.State}, To: to}},
		Says: says,
		Then: func(uint64) { k.State = to },
	}
}

func (r *run) newKey(e *entry) (recoverypolicy.Change, error) {
	q, err := r.granted(e)
	if err != nil {
		return recoverypolicy.Change{}, err
	}

	m := r.hsmOf(e)
	row, _ := recoverypolicy.First[record.PutKey](e.Rows)
	purpose, _ := e.Uint(audit.TagPurpose)
	spki, _ := e.Get(audit.TagSPKI)
	if m == nil || sha256.Sum256(spki) != e.Digest(audit.TagKey) {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}

	k := &key{hash: sha256.Sum256(spki), from: e}
	k.KeyRecord = record.KeyRecord{
		ID:        row.ID,
		Name:      e.Text(audit.TagKeyName),
		Purpose:   audit.Purpose(purpose),
		Algorithm: row.Algorithm,
		SPKI:      spki,
		Subject:   row.Subject,
		Origin:    m.Name,
		Members:   []string{m.Name},
		State:     record.KeyUnproved,
	}

	if _, _, err := keyalg.ParseSPKI(k.SPKI, k.Algorithm); err != nil || !k.completeFrom(q, row.KeyRecord) {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}

	c := recoverypolicy.Change{Rows: rows{record.PutKey{KeyRecord: k.KeyRecord}}, Then: func(uint64) { r.keys = append(r.keys, k) }}
	if k.Purpose != audit.PurposeProbe {
		c.Says = fmt.Sprintf("key %s (%s, %s)", k.Name, k.Purpose, k.Algorithm)
	}

	return c, nil
}

// completeFrom reports whether a request is for exactly this key, and takes from it where the key may be.
func (k *key) completeFrom(q *request, row record.KeyRecord) bool {
	purpose := k.Purpose.String()
	switch k.from.Op {
	case audit.OpKeyAdopt:
		k.Confined, k.Adopted = true, row.Adopted
		return k.Adopted != nil && q.allows(quorum.AdoptKeyAct(k.Name, purpose, k.Algorithm, k.Subject, k.hash, k.Adopted.Weak...))
	case audit.OpKeyImport:
		p, err := admin.DecodeParameters[admin.ImportParameters](q.Parameters)
		k.Confined = len(p.HSMs) > 0
		return err == nil && q.allows(quorum.ImportKeyAct(k.Name, purpose, k.Algorithm, k.Subject, k.hash))
	}

	anywhere := quorum.GenerateKeyAct(k.Name, purpose, k.Algorithm, k.Subject)
	if q.allows(anywhere) {
		return true
	}

	k.Confined = true
	return slices.ContainsFunc(q.asked.Acts, func(act string) bool {
		hsms, ok := strings.CutPrefix(act, anywhere+" on ")
		return ok && slices.Contains(strings.Split(hsms, ","), k.Origin)
	})
}

// NotChecked begins the line of [Outcome].Back about a key that no HSM could be asked for.
const NotChecked = "NOT CHECKED, because its HSM is unavailable:"

// checkKeys leaves out the generated keys that the HSMs contradict. Others would trust a false public half, and with the
// identifier of another key, the users of this name could use that key. The officers signed the public half of a key that was
// adopted, imported or destroyed.
func (r *run) checkKeys(check KeyCheck) error {
	var keys []*key
	var records []record.KeyRecord
	for _, k := range r.keys {
		if k.from == nil || k.from.Op != audit.OpKeyGenerate || k.State == record.KeyDestroyed {
			continue
		}

		rec := k.KeyRecord
		rec.Members = []string{k.Origin}

		if !k.Confined { // so that a false line cannot hide behind an HSM that is unavailable
			rec.Members = nil
			for _, m := range r.HSMs {
				rec.Members = append(rec.Members, m.Name)
			}
		}

		keys, records = append(keys, k), append(records, rec)
	}

	if len(keys) == 0 {
		return nil
	}

	found, err := check(r.ctx, records, r.HSMs)
	if err != nil {
		return err
	}

	for _, k := range keys {
		switch found[k.Name] {
		case rollback.Present:
		case rollback.Absent:
			r.lost.skip(k.from.hash, fmt.Sprintf("key %s: no HSM has it as the journal describes it", k.Name))
		default:
			r.Unchecked = append(r.Unchecked, k.Name)
			r.Back = slices.Insert(r.Back, 0, fmt.Sprintf("%s that the public key of %s has the SHA-256 %x", NotChecked, k.Name, k.hash))
		}
	}

	return nil
}

// copiedTo adds an HSM to the HSMs that hold a key. A worker uses no copy that differs from the pinned public half.
func (r *run) copiedTo(k *key, hsm string, c recoverypolicy.Change) (recoverypolicy.Change, error) {
	if r.hsm(hsm) == nil {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}
	c.Rows = append(c.Rows, record.KeyCopied{ID: k.ID, Member: hsm})
	c.Then = func(uint64) { k.Members = append(k.Members, hsm) }
	return c, nil
}

func (r *run) keyCopy(e *entry) (recoverypolicy.Change, error) {
	k, err := r.keyOf(e)
	if err != nil {
		return recoverypolicy.Change{}, err
	}
	if _, ok := recoverypolicy.First[record.KeyCopied](e.Rows); !ok { // the copy's proof adds the HSM
		return recoverypolicy.Change{}, nil
	}
	return r.copiedTo(k, e.Text(audit.TagMember), recoverypolicy.Change{})
}

// proof repeats the proof with which a key became usable, or a joining HSM got it.
func (r *run) proof(intent, done *entry) (recoverypolicy.Change, error) {
	k, err := r.keyOf(intent)
	if err != nil {
		return recoverypolicy.Change{}, err
	}
	if purpose, _ := intent.Uint(audit.TagPurpose); audit.Purpose(purpose) != k.Purpose || intent.Has(audit.TagSerial) {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}

	if row, ok := recoverypolicy.First[record.KeyCopied](done.Rows); ok {
		return r.copiedTo(k, row.Member, recoverypolicy.Change{})
	}
	if k.State != record.KeyUnproved {
		return recoverypolicy.Change{}, recoverypolicy.ErrNothing
	}

	return k.becomes(record.KeyUsable, ""), nil
}

func (r *run) keyState(e *entry) (recoverypolicy.Change, error) {
	k, err := r.keyOf(e)
	if err != nil {
		return recoverypolicy.Change{}, err
	}

	to := record.KeyState(e.Text(audit.TagState))
	holdsData := k.Purpose == audit.PurposeEncryption || k.Purpose == audit.PurposeDecrypt || k.Purpose == audit.PurposeSecret
	switch {
	case e.Has(audit.TagGrant):
		return r.keyEnded(e, k, to)
	case to == k.State:
		return recoverypolicy.Change{}, recoverypolicy.ErrNothing
	case to == record.KeyDisabled && k.State == record.KeyUsable:
		return k.becomes(to, fmt.Sprintf("key %s is disabled", k.Name)), nil
	case to == record.KeyQuarantined && !holdsData: // only a key that signs can repeat a nonce, and a quarantine is final
		return k.becomes(to, fmt.Sprintf("key %s is quarantined", k.Name)), nil
	case to == record.KeyUsable && k.wasDisabled:
		r.notBack("that key %s was enabled; it stays disabled: chancery key enable %[1]s", k.Name)
		return recoverypolicy.Change{}, recoverypolicy.ErrNothing
	case to == record.KeyUsable && k.State == record.KeyDisabled:
		return k.becomes(to, fmt.Sprintf("key %s is enabled again", k.Name)), nil
	case to == record.KeyDestroyed && k.State == record.KeyUnproved && k.from != nil && k.from.Op == audit.OpKeyImport:
		return k.withoutCopies(e, k.becomes(to, fmt.Sprintf("the import of key %s failed", k.Name))), nil
	}

	return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
}

// keyEnded repeats a destruction that left some copies, or the end of the checkpoint key of an HSM that leaves.
func (r *run) keyEnded(e *entry, k *key, to record.KeyState) (recoverypolicy.Change, error) {
	q, err := r.granted(e)
	if err != nil {
		return recoverypolicy.Change{}, err
	}
	if to == k.State && q.allows(quorum.DestroyKeyAct(k.Name, k.hash)) {
		return k.withoutCopies(e, recoverypolicy.Change{Says: fmt.Sprintf("some copies of key %s are destroyed", k.Name)}), nil
	}

	m := r.hsm(k.Origin)
	if to == record.KeyDestroyed && k.Purpose == audit.PurposeCheckpoint && m != nil && q.allows(quorum.RemoveHSMAct(m.Name, m.Serial)) {
		return k.becomes(to, ""), nil
	}

	return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
}

// withoutCopies adds to a change the copies that an entry says are gone.
func (k *key) withoutCopies(e *entry, c recoverypolicy.Change) recoverypolicy.Change {
	for _, row := range e.Rows {
		if gone, ok := row.(record.KeyGone); ok {
			c.Rows = append(c.Rows, record.KeyGone{ID: k.ID, Member: gone.Member})
		}
	}
	return c
}

func (r *run) keyDestroyed(e *entry) (recoverypolicy.Change, error) {
	k, err := r.keyOf(e)
	if err != nil {
		return recoverypolicy.Change{}, err
	}
	return k.withoutCopies(e, k.becomes(record.KeyDestroyed, fmt.Sprintf("key %s is destroyed", k.Name))), nil
}

func (r *run) keyExported(e *entry) (recoverypolicy.Change, error) {
	return recoverypolicy.Change{Says: fmt.Sprintf("the record that key %s was exported", e.Text(audit.TagKeyName))}, nil
}

func (r *run) backup(e *entry) (recoverypolicy.Change, error) {
	name, serial := e.Text(audit.TagRecipient), e.Text(audit.TagSerialNumber)
	switch state := e.Text(audit.TagState); {
	case state == "designated" && !e.Has(audit.TagKey):
		row, _ := recoverypolicy.First[record.PutRecipient](e.Rows)
		put := record.PutRecipient{Name: name, Serial: serial, Label: row.Label}
		return recoverypolicy.Change{Rows: rows{put}, Says: fmt.Sprintf("backup HSM %s (%s)", name, serial)}, nil
	case state == "removed" && !e.Has(audit.TagKey):
		return recoverypolicy.Change{
			Rows: rows{record.RecipientRemoved{Name: name}}, Says: fmt.Sprintf("backup HSM %s is removed", name),
		}, nil
	case state != "":
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	case !e.Has(audit.TagKey): // a manifest was written, so the keys in it may encrypt
		return recoverypolicy.Change{}, nil
	}

	k, err := r.keyOf(e)
	if err != nil {
		return recoverypolicy.Change{}, err
	}

	row, _ := recoverypolicy.First[record.PutBackup](e.Rows)
	blob := sha256.Sum256(row.Blob)
	if recorded, _ := e.Get(audit.TagSubject); !bytes.Equal(recorded, blob[:]) {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}

	row.Key, row.Recipient = k.ID, name
	return recoverypolicy.Change{Rows: rows{row}}, nil
}
