package integrity

import (
	"context"
	"crypto/sha256"
	"slices"

	"chancery/audit"
)

// cluster follows what the entries say about keys, the HSMs of the cluster, and backups.
type cluster struct {
	keys         map[[32]byte]keyOrigin // by SHA-256 of the SPKI
	states       map[[32]byte]string    // of keys, as the last entry about each says
	hsms         map[string]bool        // every name and token serial that ever joined, separated by a line feed
	joined       map[string]string      // by name: serial of the token that joined last
	standings    map[string]string      // by name; absent if no entry has changed it since the HSM joined
	roles        map[string]string      // by token serial
	offline      map[[32]byte]bool      // the keys that belong on offline HSMs
	hasOtherKeys map[string]bool        // serials of the tokens that have keys other than for checkpoints and probes
	retired      bool                   // the officers have retired the whole cluster
	recipients   map[string]RecipientRow
	backups      map[backupOf]BackupRow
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
		keys:         map[[32]byte]keyOrigin{},
		states:       map[[32]byte]string{},
		hsms:         map[string]bool{},
		joined:       map[string]string{},
		standings:    map[string]string{},
		roles:        map[string]string{},
		hasOtherKeys: map[string]bool{},
		offline:      map[[32]byte]bool{},
		recipients:   map[string]RecipientRow{},
		backups:      map[backupOf]BackupRow{},
	}
}

// intent checks that nothing is signed after the officers have retired the cluster, and that a key is used only for the purpose
// that it was generated for (P8: a key serves one purpose).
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

// event follows origins and states of keys, HSMs, and backups.
func (c *cluster) event(index uint64, l audit.Leaf) error {
	text := func(t audit.Tag) string { b, _ := l.Get(t); return string(b) }
	key, named := l.Hash(audit.TagKey)
	if err := c.checkRole(index, l); err != nil {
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
		if blob, ok := l.Hash(audit.TagSubject); ok && named && l.Op == audit.OpRestore { // an offline key stays in its backup
			name := text(audit.TagRecipient)
			c.recipients[name] = RecipientRow{Name: name, Serial: text(audit.TagSerialNumber), Leaf: index, Removed: true}
			c.backups[backupOf{key, name}] = BackupRow{Key: key, Recipient: name, Blob: blob, Leaf: index}
		}

	case audit.OpKeyState:
		was := c.states[key]
		now := text(audit.TagState)
		if !validKeyTransition(was, now) {
			return violate(index, "a key that is %q becomes %q", was, now)
		}
		c.states[key] = now

	case audit.OpKeyDestroy:
		c.states[key] = "destroyed"

	case audit.OpHSMAdd:
		c.joined[text(audit.TagMember)] = text(audit.TagSerialNumber)
		c.hsms[text(audit.TagMember)+"\n"+text(audit.TagSerialNumber)] = true
		delete(c.standings, text(audit.TagMember))

	case audit.OpHSMState:
		// An entry without a state records that the HSM's SO PIN was split into shares.
		if state := text(audit.TagState); state != "" {
			was := c.standings[text(audit.TagMember)]
			final := was == "removed" || was == "retired"
			if final && state != was {
				return violate(index, "an HSM that was %s is %s again", was, state)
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

// validKeyTransition reports whether an audit.OpKeyState entry may take a key from one state to another. Destruction is final,
// a quarantine ends only in destruction, and only a disabled key can be enabled.
func validKeyTransition(was, now string) bool {
	switch {
	case was == "destroyed":
		return false
	case was == "quarantined":
		return now == "quarantined" || now == "destroyed"
	case now == "usable":
		return was == "disabled"
	}
	return true
}

// checkRole enforces the roles of HSMs. A token with the role checkpoint has only checkpoint and probe keys, before it joins and after. A
// token with the role offline may also have issuer keys that were generated or adopted there, or that it has taken over from the
// backup of another offline HSM. No other token gets such a key.
func (c *cluster) checkRole(index uint64, l audit.Leaf) error {
	text := func(t audit.Tag) string { b, _ := l.Get(t); return string(b) }
	serial := text(audit.TagSerialNumber)
	role := text(audit.TagRole)
	switch l.Op {
	case audit.OpHSMAdd:
		knownRole := role == "checkpoint" || role == "offline"
		mayHaveRole := knownRole && !c.hasOtherKeys[serial]
		if role != "" && !mayHaveRole {
			return violate(index, "an HSM joins with role %q, which is not known or not for a token that has other keys", role)
		}
		c.roles[serial] = role

	case audit.OpKeyGenerate, audit.OpKeyAdopt, audit.OpKeyImport, audit.OpRestore, audit.OpKeyReplicate:
		key, named := l.Hash(audit.TagKey)
		n, hasPurpose := l.Uint(audit.TagPurpose)
		if !hasPurpose {
			n = uint64(c.keys[key].purpose)
		}
		purpose := audit.Purpose(n)
		allowedEverywhere := purpose == audit.PurposeCheckpoint || purpose == audit.PurposeProbe
		if !named || allowedEverywhere {
			return nil
		}

		if l.Op == audit.OpRestore && role == "offline" { // no token gets the key yet
			c.offline[key] = true
			return nil
		}

		takesOver := l.Op == audit.OpKeyReplicate && role == "offline" && c.offline[key]
		role = c.roles[serial]
		originatesThere := l.Op == audit.OpKeyGenerate || l.Op == audit.OpKeyAdopt
		ownIssuerKey := originatesThere && purpose == audit.PurposeIssuer
		allowedByRole := role == "offline" && (ownIssuerKey || takesOver)

		// A token can get keys before it joins, and must then not join with a role.
		c.hasOtherKeys[serial] = true
		if role != "" && !allowedByRole {
			return violate(index, "token %q has the role %s and gets another key", serial, role)
		}
		if from := text(audit.TagSource); l.Op == audit.OpKeyReplicate && c.roles[c.joined[from]] == "offline" {
			return violate(index, "a key leaves the offline HSM %s", from)
		}
		if c.offline[key] && !allowedByRole {
			return violate(index, "a key of an offline HSM is copied to token %q", serial)
		}
		if allowedByRole {
			c.offline[key] = true
		}
	}

	return nil
}

// matchesLastState reports whether the state in a row is the state that the last entry about the row gave, or, if no entry gave a state,
// one of the initial states.
func matchesLastState[K comparable](states map[K]string, id K, stored string, initial ...string) bool {
	if last, ok := states[id]; ok {
		return stored == last
	}
	return slices.Contains(initial, stored)
}

// finish checks the rows of keys, HSMs and backups against the entries, in both directions.
func (c *cluster) finish(ctx context.Context, src Source, checkpointKeys [][]byte) error {
	stored := map[[32]byte]bool{}
	err := src.Cluster.KeyRows(ctx, func(k KeyRow) error {
		hash := sha256.Sum256(k.SPKI)
		stored[hash] = true

		origin, ok := c.keys[hash]
		hasEntry := ok && origin == keyOrigin{k.Name, k.Purpose}
		ofGenesis := k.Purpose == audit.PurposeCheckpoint &&
			slices.ContainsFunc(checkpointKeys, func(c []byte) bool { return string(c) == string(k.SPKI) })
		if !hasEntry && !ofGenesis {
			return violate(0, "no entry records the origin of key %q for %s", k.Name, k.Purpose)
		}

		// The state of a probe key is not compared, because the key is removed together with its HSM.
		if k.Purpose != audit.PurposeProbe && !matchesLastState(c.states, hash, k.State, "born", "usable") {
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
	err = src.Cluster.HSMRows(ctx, func(m HSMRow) error {
		there[m.Name] = true
		if !c.hsms[audit.Text(m.Name, 1024)+"\n"+audit.Text(m.Serial, 1024)] {
			return violate(0, "no entry records that HSM %q joined with token %q", m.Name, m.Serial)
		}
		if m.Role != c.roles[m.Serial] {
			return violate(0, "HSM %q has role %q in the database, %q according to the entries", m.Name, m.Role, c.roles[m.Serial])
		}

		if !matchesLastState(c.standings, m.Name, m.Standing, "active", "drained") {
			return violate(0, "HSM %q is %q in the database, which does not match the entries", m.Name, m.Standing)
		}

		return nil
	})
	if err != nil {
		return err
	}

	// The row of a removed HSM may be gone: it is deleted when its token rejoins under another name.
	for name := range c.joined {
		if !there[name] && c.standings[name] != "removed" {
			return violate(0, "HSM %q is not in the database", name)
		}
	}

	return c.finishBackups(ctx, src)
}

// finishBackups checks the rows of backup recipients and wrapped keys. It crosses off what it finds, so anything left has no row.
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
