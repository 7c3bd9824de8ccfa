package verify

import (
	"context"
	"crypto/sha256"
	"slices"

	"chancery/audit"
)

// cluster is what the leaves record about keys, members and backups.
type cluster struct {
	keys       map[[32]byte]keyOrigin
	states     map[[32]byte]string // of keys, as the last leaf about one says
	members    map[string]bool     // name, line feed, token serial
	joined     map[string]string   // names, with the token that joined last
	standings  map[string]string   // by name; none: active, or it was joining
	roles      map[string]string   // by token serial
	others     map[string]bool     // token serials with keys that are not for checkpoints or probes
	retired    bool
	recipients map[string]RecipientRow
	backups    map[backupOf]BackupRow
}

type keyOrigin struct {
	name    string
	purpose audit.Purpose
}

type backupOf struct {
	key       [32]byte
	recipient string
}

func newCluster() cluster {
	return cluster{
		keys:       map[[32]byte]keyOrigin{},
		states:     map[[32]byte]string{},
		members:    map[string]bool{},
		joined:     map[string]string{},
		standings:  map[string]string{},
		roles:      map[string]string{},
		others:     map[string]bool{},
		recipients: map[string]RecipientRow{},
		backups:    map[backupOf]BackupRow{},
	}
}

// intent checks that nothing is signed after the officers have retired a cluster, nor for a purpose other than the one the
// key was generated for (P8).
func (c *cluster) intent(index uint64, l audit.Leaf) error {
	if c.retired {
		return violate(index, "it is an intent to sign, after the cluster was retired")
	}
	key, _ := l.Hash(audit.TagKey)
	purpose, _ := l.Uint(audit.TagPurpose)
	if generated, known := c.keys[key]; known && generated.purpose != audit.Purpose(purpose) {
		return violate(index, "key %q, which was generated for %s, is used for %s",
			generated.name, generated.purpose, audit.Purpose(purpose))
	}
	return nil
}

// event follows origins and states of keys, members, and backups.
func (c *cluster) event(index uint64, l audit.Leaf) error {
	text := func(t audit.Tag) string { b, _ := l.Get(t); return string(b) }
	key, named := l.Hash(audit.TagKey)
	if err := c.role(index, l); err != nil {
		return err
	}

	switch l.Op {
	case audit.OpKeyGenerate, audit.OpKeyAdopt, audit.OpKeyImport, audit.OpRestore:
		purpose, _ := l.Uint(audit.TagPurpose)
		if named {
			c.keys[key] = keyOrigin{text(audit.TagKeyName), audit.Purpose(purpose)}
		}
		if named && l.Op == audit.OpRestore { // as it was in the predecessor
			c.states[key] = text(audit.TagState)
		}

	case audit.OpKeyState:
		was, now := c.states[key], text(audit.TagState)
		if was == "destroyed" || was == "quarantined" && now != "destroyed" && now != was || now == "usable" && was != "disabled" {
			return violate(index, "a key that is %q becomes %q", was, now)
		}
		c.states[key] = now

	case audit.OpKeyDestroy:
		c.states[key] = "destroyed"

	case audit.OpMemberAdd:
		c.joined[text(audit.TagMember)] = text(audit.TagSerialNumber)
		c.members[text(audit.TagMember)+"\n"+text(audit.TagSerialNumber)] = true
		delete(c.standings, text(audit.TagMember))

	case audit.OpMemberState:
		if state := text(audit.TagState); state != "" { // else its SO PIN was split
			if was := c.standings[text(audit.TagMember)]; was != state && (was == "removed" || was == "retired") {
				return violate(index, "a member that was %s is %s again", was, state)
			}
			c.standings[text(audit.TagMember)] = state
			c.retired = c.retired || state == "retired"
		}

	case audit.OpBackup:
		name := text(audit.TagRecipient)
		switch text(audit.TagState) {
		case "designated":
			c.recipients[name] = RecipientRow{Name: name, Serial: text(audit.TagSerialNumber), Leaf: index}
		case "removed":
			r := c.recipients[name]
			r.Removed = true
			c.recipients[name] = r
		}
		if blob, ok := l.Hash(audit.TagSubject); ok && named {
			c.backups[backupOf{key, name}] = BackupRow{Key: key, Recipient: name, Blob: blob, Leaf: index}
		}
	}

	return nil
}

// role enforces a member's role: a token of role checkpoint has no other keys, before it joins and after; one of role offline
// has none but those that were generated there, and exports none.
func (c *cluster) role(index uint64, l audit.Leaf) error {
	text := func(t audit.Tag) string { b, _ := l.Get(t); return string(b) }
	serial, role := text(audit.TagSerialNumber), text(audit.TagRole)
	switch l.Op {
	case audit.OpMemberAdd:
		if role != "" && (role != "checkpoint" && role != "offline" || c.others[serial]) {
			return violate(index, "a member joins with role %q, which is not known or not for a token that has other keys", role)
		}
		c.roles[serial] = role

	case audit.OpKeyGenerate, audit.OpKeyAdopt, audit.OpKeyImport, audit.OpRestore, audit.OpKeyReplicate:
		key, named := l.Hash(audit.TagKey)
		n, told := l.Uint(audit.TagPurpose)
		if !told {
			n = uint64(c.keys[key].purpose)
		}
		if p := audit.Purpose(n); !named || p == audit.PurposeCheckpoint || p == audit.PurposeProbe {
			return nil
		}

		role = c.roles[serial]
		generated := (l.Op == audit.OpKeyGenerate || l.Op == audit.OpKeyAdopt) && role == "offline" &&
			audit.Purpose(n) == audit.PurposeIssuer
		c.others[serial] = true
		if role != "" && !generated {
			return violate(index, "token %q has the role %s and gets another key", serial, role)
		}
		if from := text(audit.TagSource); l.Op == audit.OpKeyReplicate && c.roles[c.joined[from]] == "offline" {
			return violate(index, "a key leaves the offline member %s", from)
		}
	}

	return nil
}

// finish checks the rows of keys, members and backups against the leaves.
func (c *cluster) finish(ctx context.Context, src Source, checkpointKeys [][]byte) error {
	stored := map[[32]byte]bool{}
	err := src.Cluster.KeyRows(ctx, func(k KeyRow) error {
		hash := sha256.Sum256(k.SPKI)
		stored[hash] = true
		generated, ok := c.keys[hash]
		genesis := k.Purpose == audit.PurposeCheckpoint &&
			slices.ContainsFunc(checkpointKeys, func(c []byte) bool { return string(c) == string(k.SPKI) })
		if !genesis && (!ok || generated != (keyOrigin{k.Name, k.Purpose})) {
			return violate(0, "no entry records the origin of key %q for %s", k.Name, k.Purpose)
		}

		state, told := c.states[hash]
		switch {
		case k.Purpose == audit.PurposeProbe: // it is removed with its member
		case told && k.State != state, !told && k.State != "born" && k.State != "usable":
			return violate(0, "key %q is %q in the database, which does not match the entries", k.Name, k.State)
		}

		return nil
	})
	if err != nil {
		return err
	}

	for hash, k := range c.keys {
		if !stored[hash] {
			return violate(0, "key %q is not in the database", k.name)
		}
	}

	there := map[string]bool{}
	err = src.Cluster.MemberRows(ctx, func(m MemberRow) error {
		there[m.Name] = true
		if !c.members[audit.Text(m.Name, 1024)+"\n"+audit.Text(m.Serial, 1024)] {
			return violate(0, "no entry records that HSM member %q joined with token %q", m.Name, m.Serial)
		}
		if m.Role != c.roles[m.Serial] {
			return violate(0, "HSM member %q has role %q in the database, %q according to the entries", m.Name, m.Role, c.roles[m.Serial])
		}

		want, told := c.standings[m.Name]
		if told && m.Standing != want || !told && m.Standing != "active" && m.Standing != "drained" {
			return violate(0, "HSM member %q is %q in the database, which does not match the entries", m.Name, m.Standing)
		}

		return nil
	})
	if err != nil {
		return err
	}

	for name := range c.joined {
		if !there[name] && c.standings[name] != "removed" { // a removed member's row is deleted when its token rejoins under another name
			return violate(0, "HSM member %q is not in the database", name)
		}
	}

	return c.finishBackups(ctx, src)
}

func (c *cluster) finishBackups(ctx context.Context, src Source) error {
	err := src.Cluster.RecipientRows(ctx, func(r RecipientRow) error {
		if c.recipients[r.Name] != r {
			return violate(r.Leaf, "backup recipient %q with token %q is in the database but no entry matches its row", r.Name, r.Serial)
		}
		delete(c.recipients, r.Name)
		return nil
	})
	if err != nil {
		return err
	}

	for name, r := range c.recipients {
		return violate(r.Leaf, "it designates backup recipient %q, which the database does not have", name)
	}

	err = src.Cluster.BackupRows(ctx, func(b BackupRow) error {
		at := backupOf{b.Key, b.Recipient}
		if c.backups[at] != b {
			return violate(b.Leaf, "a key of backup recipient %q is in the database but no entry matches its row", b.Recipient)
		}
		delete(c.backups, at)
		return nil
	})
	if err != nil {
		return err
	}

	for _, b := range c.backups {
		return violate(b.Leaf, "it wraps a key to backup recipient %q, which the database does not have", b.Recipient)
	}

	return nil
}
