package follower_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"chancery/audit"
	"chancery/hsmstore/protocol/follower"
	"chancery/test/kit/expect"
)

// The server shows each entry once. So the signer may pass an entry only when all its effects are on the disk.
func TestFailedRoundKeepsThePositionAndIsRepeated(t *testing.T) {
	for name, file := range map[string]string{
		"the round":       "hsm-signer.round",
		"the revocations": fmt.Sprintf("hsm-signer.revoked-%x", issuingKey),
		"a journal":       "hsm-beta.journal",
	} {
		t.Run(name, func(t *testing.T) {
			s := newSigner(t)
			before := s.next()
			entry := revocation(audit.OpRevoke, 1, s.now, 0)

			// Not even root can use a folder as a file.
			obstacle := filepath.Join(s.folder.Journals(), file)
			expect.ErrorIs(t, "removing the file", os.RemoveAll(obstacle), nil)
			expect.ErrorIs(t, "creating the obstacle", os.Mkdir(obstacle, 0o700), nil)
			if err := s.show(entry); err == nil {
				t.Error("Follow = nil, want an error")
			}
			expect.Equal(t, "the position after the failure", s.next(), before)

			expect.ErrorIs(t, "removing the obstacle", os.Remove(obstacle), nil)
			expect.ErrorIs(t, "Follow without the obstacle", s.show(entry), nil)
			expect.Equal(t, "the position after the repetition", s.next(), before+1)

			revoked, _, err := follower.Revoked(s.folder, issuingKey)
			expect.ErrorIs(t, "Revoked", err, nil)
			expect.Equal(t, "the revoked serial", revoked["01"].Serial, []byte{1})
		})
	}
}
