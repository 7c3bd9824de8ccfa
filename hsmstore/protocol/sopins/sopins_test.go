package sopins_test

import (
	"os"
	"path/filepath"
	"testing"

	"chancery/hsmstore/protocol/sopins"
	"chancery/test/kit/expect"
)

func always(sopins.Lease) bool { return true }

func filesIn(t *testing.T, folder string) int {
	files, err := os.ReadDir(folder)
	expect.ErrorIs(t, "ReadDir", err, nil)
	return len(files)
}

func TestASecondSupplyTakesTheLeaseOver(t *testing.T) {
	folder := t.TempDir()
	file := filepath.Join(folder, "pin")
	first := sopins.Lease{Request: [32]byte{1}}
	expect.ErrorIs(t, "Supply", sopins.Supply(file, []byte("wrong"), first), nil)
	expect.ErrorIs(t, "Supply again", sopins.Supply(file, []byte("right"), sopins.Lease{Request: [32]byte{2}}), nil)

	leased, err := sopins.RemoveIf(file, func(l sopins.Lease) bool { return l.Request == first.Request })
	expect.ErrorIs(t, "RemoveIf(first)", err, nil)
	expect.Equal(t, "whether a lease remains", leased, true)
	pin, _ := os.ReadFile(file)
	expect.Equal(t, "the PIN", string(pin), "right")

	_, err = sopins.RemoveIf(file, always)
	expect.ErrorIs(t, "RemoveIf(always)", err, nil)
	expect.Equal(t, "the files", filesIn(t, folder), 0)
}

func TestAPINWithoutALeaseIsNeverChanged(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pin")
	expect.ErrorIs(t, "WriteFile", os.WriteFile(file, []byte("the only copy"), 0o600), nil)

	expect.ErrorIs(t, "Supply", sopins.Supply(file, []byte("other"), sopins.Lease{}), sopins.ErrNotSupplied)
	_, err := sopins.RemoveIf(file, always)
	expect.ErrorIs(t, "RemoveIf", err, nil)
	pin, _ := os.ReadFile(file)
	expect.Equal(t, "the PIN", string(pin), "the only copy")
}

func TestADamagedLeaseIsOver(t *testing.T) {
	folder := t.TempDir()
	file := filepath.Join(folder, "pin")
	expect.ErrorIs(t, "Supply", sopins.Supply(file, []byte("pin"), sopins.Lease{}), nil)
	expect.ErrorIs(t, "Truncate", os.Truncate(file+".lease", 3), nil)

	_, err := sopins.RemoveIf(file, func(sopins.Lease) bool { return false })
	expect.ErrorIs(t, "RemoveIf", err, nil)
	expect.Equal(t, "the files", filesIn(t, folder), 0)
}
