package signing

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"chancery/internal/refusal"
	"chancery/test/kit/expect"
)

// SIG-22, SIG-23: whatever comes in and however it ends, no file has a name, and the space is released.
//
// Threat SIG-23 (signing): Huge or many uploads. Defence: streamed, and limited to the caller's share. See also TestAttack_SIG_23*.
func TestAttack_SIG_23_Spool(t *testing.T) {
	dir := t.TempDir()
	s := NewSpool(dir, 10)
	empty := func() {
		t.Helper()
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("the folder holds %v, %v; want nothing", left, err)
		}
	}

	f, err := s.Keep(Upload{Body: strings.NewReader("0123456789"), Size: -1, Name: "../../etc/cron.d/x\n"})
	if err != nil {
		t.Fatalf("Keep: %v", err)
	}
	expect.Equal(t, "the name of the kept file", f.Name(), "x\uFFFD")

	empty()
	if err := f.Close(); err != nil {
		t.Error(err)
	}

	for name, u := range map[string]Upload{
		"long":           {Body: strings.NewReader("0123456789a"), Size: -1},
		"as announced":   {Body: nil, Size: 11},
		"for its policy": {Body: strings.NewReader("0123"), Size: -1, Most: 3},
	} {
		if _, err := s.Keep(u); !refusal.Is(err, refusal.TooLarge) {
			t.Errorf("Keep of an upload that is too long (%s) = %v, want the refusal %s", name, err, refusal.TooLarge)
		}
	}

	s.open = func() (int, error) { return unix.Open("/dev/full", unix.O_RDWR|unix.O_CLOEXEC, 0) }
	for range 2 {
		_, err := s.Keep(Upload{Body: strings.NewReader("0")})
		expect.ErrorIs(t, "Keep on a full disk", err, ErrDiskFull)
	}

	empty()
}
