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

// MissingOrigin reports why the ledger does not show where a key comes from, or "".
func MissingOrigin(ctx context.Context, ledger *audit.Ledger, k record.KeyRecord) (string, error) {
	l, err := ledger.Leaf(ctx, k.CreationEntry)
	if errors.Is(err, audit.ErrNotFound) {
		return fmt.Sprintf("the ledger has no leaf %d", k.CreationEntry), nil
	}
	if err != nil {
		return "", fmt.Errorf("reading the leaf of key %q: %w", k.Name, err)
	}

	switch l.Op {
	case audit.OpGenesis:
		list, _ := l.Get(audit.TagCheckpointKeys)
		if items, err := audit.ParseList(list); err == nil &&
			slices.ContainsFunc(items, func(b []byte) bool { return string(b) == string(k.SPKI) }) {
			return "", nil
		}
	case audit.OpKeyGenerate, audit.OpKeyAdopt, audit.OpKeyImport, audit.OpRestore:
		key, _ := l.Hash(audit.TagKey)
		purpose, ok := l.Uint(audit.TagPurpose)
		if key == sha256.Sum256(k.SPKI) && (!ok || audit.Purpose(purpose) == k.Purpose) {
			return "", nil
		}
	}

	return fmt.Sprintf("leaf %d (%s) is not the birth of this key with this purpose", k.CreationEntry, l.Op), nil
}

// Unexplained returns the findings among all objects of the token of a member.
func Unexplained(member string, objects []protocol.TokenObject, keys []record.KeyRecord) (out []Finding) {
	byID := map[string]*record.KeyRecord{}
	for _, k := range keys {
		id := k.ID[:]
		if k.Adopted != nil {
			id = k.Adopted.CKAID
		}
		byID[hex.EncodeToString(id)] = &k
	}

	private := map[string]int{}
	for _, o := range objects { // private keys come first
		if o.Class == "public-key" && private[o.CKAID] > 0 && !o.Trusted {
			continue // goes with its private key
		}

		f := Finding{Member: member, Detail: fmt.Sprintf("%s with CKA_ID %s, label %q", o.Class, o.CKAID, audit.Text(o.Label, 100))}
		k := byID[o.CKAID]
		if k != nil && o.CKAID != "" {
			f.Key = k.Name
		}

		ours := k != nil && k.Adopted == nil && o.Label == protocol.KeyLabel(k.Purpose, k.Name)
		switch {
		case o.Trusted, o.Class == "secret-key" && o.Wrap && o.Decrypt:
			f.Kind = Wrapping
		case ours && k.State == record.KeyDestroyed:
			f.Kind = Returned
		case ours && !slices.Contains(k.Members, member):
			f.Kind = Misplaced
		case strings.HasPrefix(o.Label, protocol.BackupLabel) && o.Class == "secret-key" && !o.Wrap && !o.Decrypt:
			// the token received backups before it became a member
		case k == nil && o.IsCandidate():
			// of a request for a replacement that was never used: no ledger gives it authority
		case !ours && strings.HasPrefix(o.Label, "chancery:"):
			f.Kind = Unknown
		}

		if (o.Class == "private-key" || o.Class == "secret-key") && o.CKAID != "" {
			if private[o.CKAID]++; private[o.CKAID] == 2 && f.Kind == "" && k != nil {
				f.Kind = Duplicate
			}
		}

		if f.Kind != "" {
			out = append(out, f)
		}
	}

	return out
}
