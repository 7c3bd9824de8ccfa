package drift

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery/audit"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
)

// MissingOrigin checks that the entry which a key's row names records the creation of that key. It returns what is wrong, or "".
func MissingOrigin(ctx context.Context, ledger *audit.Ledger, k record.KeyRecord) (string, error) {
	l, err := ledger.Leaf(ctx, k.CreationEntry)
	if errors.Is(err, audit.ErrNotFound) {
		return fmt.Sprintf("the ledger has no entry %d", k.CreationEntry), nil
	}
	if err != nil {
		return "", fmt.Errorf("reading the entry that created key %q: %w", k.Name, err)
	}

	switch l.Op {
	case audit.OpGenesis:
		// The first checkpoint keys are older than the ledger, and entry 0 lists them.
		list, _ := l.Get(audit.TagCheckpointKeys)
		if items, err := audit.ParseList(list); err == nil &&
			slices.ContainsFunc(items, func(b []byte) bool { return string(b) == string(k.SPKI) }) {
			return "", nil
		}
	case audit.OpKeyGenerate, audit.OpKeyAdopt, audit.OpKeyImport, audit.OpRestore:
		key, _ := l.Hash(audit.TagKey)
		purpose, hasPurpose := l.Uint(audit.TagPurpose)
		sameKey := key == sha256.Sum256(k.SPKI)
		samePurpose := !hasPurpose || audit.Purpose(purpose) == k.Purpose
		if sameKey && samePurpose {
			return "", nil
		}
	}

	return fmt.Sprintf("entry %d (%s) does not record the creation of this key with this purpose", k.CreationEntry, l.Op), nil
}

// Unexplained returns a finding for each object on a member's token that should not be there. objects are all that the token has,
// with the private keys first.
func Unexplained(member string, objects []protocol.TokenObject, keys []record.KeyRecord) (out []Finding) {
	byID := map[string]*record.KeyRecord{}
	for _, k := range keys {
		id := k.ID[:]
		if k.Adopted != nil {
			id = k.Adopted.CKAID
		}
		byID[hex.EncodeToString(id)] = &k
	}

	keysWithID := map[string]int{} // private and secret keys so far, by CKA_ID
	for _, o := range objects {
		// A public key is not reported apart from its private key, unless it is trusted and could wrap other keys.
		hasPrivateHalf := o.Class == "public-key" && keysWithID[o.CKAID] > 0
		if hasPrivateHalf && !o.Trusted {
			continue
		}

		f := Finding{Member: member, Detail: fmt.Sprintf("%s with CKA_ID %s, label %q", o.Class, o.CKAID, audit.Text(o.Label, 100))}
		k := byID[o.CKAID]
		if k != nil && o.CKAID != "" {
			f.Key = k.Name
		}

		f.Kind = classify(o, k, member)

		// A shared CKA_ID is reported once, at the second key that has it.
		signs := o.Class == "private-key" || o.Class == "secret-key"
		if signs && o.CKAID != "" {
			keysWithID[o.CKAID]++
			secondOfKnownKey := keysWithID[o.CKAID] == 2 && k != nil
			if secondOfKnownKey && f.Kind == "" {
				f.Kind = Duplicate
			}
		}

		if f.Kind != "" {
			out = append(out, f)
		}
	}

	return out
}

// classify returns what is wrong with one object on a member's token, or "". k is the key that has its CKA_ID, or nil.
func classify(o protocol.TokenObject, k *record.KeyRecord, member string) Kind {
	createdHere := k != nil && k.Adopted == nil
	ours := createdHere && o.Label == protocol.KeyLabel(k.Purpose, k.Name)
	secret := o.Class == "secret-key"

	// A key that both wraps and decrypts can reveal what it has wrapped.
	wrapsAndDecrypts := o.Wrap && o.Decrypt
	backupKEK := secret && strings.HasPrefix(o.Label, protocol.BackupLabel)
	cannotExtract := !o.Wrap && !o.Decrypt

	switch {
	case o.Trusted, secret && wrapsAndDecrypts:
		return Wrapping
	case ours && k.State == record.KeyDestroyed:
		return Returned
	case ours && !slices.Contains(k.Members, member):
		return Misplaced
	case backupKEK && cannotExtract:
		// The token received backups before it became a member.
		return ""
	case k == nil && o.IsCandidate():
		// The key was generated for a replacement of lost HSMs that never took place. No ledger gives it any authority.
		return ""
	case !ours && strings.HasPrefix(o.Label, "chancery:"):
		return Unknown
	}

	return ""
}
