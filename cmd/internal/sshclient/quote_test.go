package sshclient

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/sshca/sshapi"
	"chancery/test/kit/program"
	"chancery/test/kit/tier"
)

// ssh and sshd split their lines with the same function, and ssh -G prints what it has read.
func TestOpenSSHReadsThePrintedLines(t *testing.T) {
	tier.Real(t)
	trust := sshapi.Trust{CA: "default", UserKeys: []string{"user"}, KnownHosts: []string{"host"}}

	for _, folder := range []string{"/plain", "/jane's", `/a "b"`, `/a\b\\c\`, `/a\'b`, "/a #b", "/a=b", "/$a", "/Zoë 山田"} {
		var printed bytes.Buffer
		new(setup).printLines(&printed, trust, folder)
		_, clientLines, _ := strings.Cut(printed.String(), "in ssh_config:\n")
		clientLines, _, _ = strings.Cut(clientLines, "\n\n")
		config := filepath.Join(t.TempDir(), "ssh_config")
		if err := os.WriteFile(config, []byte(clientLines+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}

		read := program.Must(t, nil, "ssh", "-G", "-F", config, "127.0.0.1")
		for _, want := range []string{"revokedhostkeys " + folder + "/revoked.krl\n", "ssh_known_hosts " + folder + "/known_hosts\n"} {
			if !strings.Contains(read, want) {
				t.Errorf("ssh does not read %q from\n%s", want, clientLines)
			}
		}
	}
}

func TestAPercentSignIsDoubledOnlyWhereSSHExpandsIt(t *testing.T) {
	var printed bytes.Buffer
	new(setup).printLines(&printed, sshapi.Trust{UserKeys: []string{"user"}, KnownHosts: []string{"host"}}, "/100%")

	for _, want := range []string{"\nRevokedKeys /100%/revoked.krl\n", "\nRevokedHostKeys /100%%/revoked.krl\n", "before 9.4"} {
		if !strings.Contains(printed.String(), want) {
			t.Errorf("got\n%s\nwant %q in it", &printed, want)
		}
	}
}

func TestAFolderThatNoLineCanNameIsRefused(t *testing.T) {
	for _, folder := range []string{"/a\nPermitRootLogin yes", "/a\rb", "/${HOME}"} {
		if err := checkNameable(folder); err == nil || !strings.Contains(err.Error(), "cannot name") {
			t.Errorf("checkNameable(%q) = %v, want a refusal", folder, err)
		}
	}
}
