package dbstore_test

import (
	"errors"
	"slices"
	"testing"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/record"
	"chancery/test/kit/expect"
)

// A recipient and its keys, and what a second designation does to them.
func TestBackupRows(t *testing.T) {
	r := newACMERoom(t)
	ctx := t.Context()
	if err := r.led.Genesis(ctx, audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "d.example", Acts: []string{"x"}}); err != nil {
		t.Fatal(err)
	}

	recipient := func(want error, p audit.RowChange) {
		t.Helper()
		var f audit.Fields
		f.Text(audit.TagRecipient, "far")
		if _, err := r.led.Append(ctx, audit.Event(audit.OpBackup, f), p); !errors.Is(err, want) {
			t.Fatalf("%T: got %v, want %v", p, err, want)
		}
	}

	far := hsmstore.RecipientRecord{Name: "far", Serial: "5e71a1", Label: "far away"}
	blob := record.BackupRecord{
		Key: hsmstore.KeyID{9}, Recipient: "far", Way: 2, KEK: hsmstore.BackupKEK{KeyType: 3, CKAID: []byte{1}, KCV: []byte{2}},
		Blob: []byte("wrapped"),
	}
	recipient(nil, record.PutRecipient{RecipientRecord: far})
	recipient(nil, record.PutBackup{BackupRecord: blob})
	recipient(audit.ErrExists, record.PutBackup{BackupRecord: blob})

	all, err := r.store.Cluster().Recipients(ctx)
	if err != nil {
		t.Fatalf("Recipients: %v", err)
	}
	if len(all) != 1 {
		t.Fatalf("Recipients: got %d recipients, want 1: %+v", len(all), all)
	}
	expect.Equal(t, "Recipients: Serial", all[0].Serial, far.Serial)
	expect.Equal(t, "Recipients: Label", all[0].Label, far.Label)
	expect.Equal(t, "Recipients: Removed", all[0].Removed, false)
	if all[0].Leaf == 0 {
		t.Error("Recipients: Leaf is 0, want it set")
	}

	backups, err := r.store.Cluster().Backups(ctx, "far")
	if err != nil {
		t.Fatalf("Backups: %v", err)
	}
	if len(backups) != 1 {
		t.Fatalf("Backups: got %d backups, want 1: %+v", len(backups), backups)
	}
	expect.Equal(t, "Backups: Key", backups[0].Key, blob.Key)
	expect.Equal(t, "Backups: Way", backups[0].Way, 2)
	expect.Equal(t, "Backups: KEK.KeyType", backups[0].KEK.KeyType, 3)
	expect.Equal(t, "Backups: Blob", string(backups[0].Blob), "wrapped")

	blob.Blob = []byte("locked again")
	recipient(nil, record.PutBackup{BackupRecord: blob, Replaces: true})
	replaced, err := r.store.Cluster().Backups(ctx, "far")
	expect.ErrorIs(t, "Backups after a replacement", err, nil)
	expect.Equal(t, "its Blob", replaced[0].Blob, blob.Blob)
	expect.Equal(t, "its Leaf", replaced[0].Leaf, backups[0].Leaf+1)

	if got, err := r.store.Cluster().BackupHolders(ctx, blob.Key); err != nil || !slices.Equal(got, []string{"far"}) {
		t.Fatalf("BackupHolders = %q, %v; want far", got, err)
	}

	recipient(nil, record.RecipientRemoved{Name: "far"})
	recipient(audit.ErrConflict, record.RecipientRemoved{Name: "far"})
	if all, err = r.store.Cluster().Recipients(ctx); err != nil || !all[0].Removed {
		t.Fatalf("Recipients after the removal = %+v, %v; want it marked as removed", all, err)
	}

	// Designated again it still has what it had; another token does not take its name.
	first := all[0].Leaf
	recipient(nil, record.PutRecipient{RecipientRecord: far})
	other := far
	other.Serial = "0"
	recipient(audit.ErrExists, record.PutRecipient{RecipientRecord: other})
	if got, err := r.store.Cluster().Backups(ctx, "far"); err != nil || len(got) != 1 {
		t.Fatalf("Backups of a recipient that is designated again = %+v, %v; want the one that it had", got, err)
	}

	all, err = r.store.Cluster().Recipients(ctx)
	if err != nil {
		t.Fatalf("Recipients after the second designation: %v", err)
	}
	if len(all) != 1 {
		t.Fatalf("Recipients after the second designation: got %d recipients, want 1: %+v", len(all), all)
	}
	expect.Equal(t, "Recipients after the second designation: Removed", all[0].Removed, false)
	if all[0].Leaf <= first {
		t.Errorf("Recipients after the second designation: Leaf is %v, want more than %v", all[0].Leaf, first)
	}
}
