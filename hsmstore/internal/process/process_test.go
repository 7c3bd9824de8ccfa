package process

import (
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

func reread(started, now hsmconfig.HSM) Launcher {
	return Launcher{HSM: started, Reread: func(string) (hsmconfig.HSM, error) { return now, nil }}.Current()
}

func TestSOSettingsStayWithTheirToken(t *testing.T) {
	started := hsmconfig.HSM{Module: "a.so", TokenLabel: "alpha", TokenSerial: "1"}
	for _, c := range []struct {
		module, label, serial string
		taken                 bool
	}{
		{"a.so", "alpha", "", true},
		{"a.so", "alpha", "1", true},
		{"a.so", "alpha", "2", false},
		{"a.so", "beta", "", false},
		{"b.so", "alpha", "", false},
	} {
		now := hsmconfig.HSM{Module: c.module, TokenLabel: c.label, TokenSerial: c.serial, SplitSO: true}
		if got := reread(started, now).SplitSO; got != c.taken {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestAnySerialNeedsLabel(t *testing.T) {
	now := hsmconfig.HSM{TokenLabel: "alpha",
		Replacement: protocol.AnySerial}
	for label, want := range map[string]string{"": "", "alpha": protocol.AnySerial} {
		if got := reread(hsmconfig.HSM{TokenLabel: label}, now).Replacement; got != want {
			t.Errorf("started with label %q: replacement %q, want %q", label, got, want)
		}
	}
}

func TestLastLinesKeepTheLast(t *testing.T) {
	chatter := strings.Repeat("x", 300)
	for output, want := range map[string]string{
		"a\nb\nc\nd\n":                          "b | c | d",
		chatter + "\n" + chatter + "\ndenied\n": chatter + " | denied",
		chatter + "\n" + chatter[:197]:          chatter + " | " + chatter[:197],
		"a\n" + chatter + chatter:               strings.Repeat("x", maxLastLines),
	} {
		var tail Tail
		fmt.Fprint(&tail, output)
		expect.Equal(t, "LastLines(3)", tail.LastLines(3), want)
	}
}

func TestUnreadableFileChangesNoSetting(t *testing.T) {
	started := Launcher{
		HSM:    hsmconfig.HSM{Replacement: "2"},
		Reread: func(string) (hsmconfig.HSM, error) { return hsmconfig.HSM{}, fs.ErrNotExist },
	}
	expect.Equal(t, "the replacement", started.Current().Replacement, "2")
}
