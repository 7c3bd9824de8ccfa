package refusals

import (
	"os"
	"testing"

	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

func TestDamagedRecordIsNotAcknowledged(t *testing.T) {
	folder := protocol.SignerFolder(t.TempDir())
	expect.ErrorIs(t, "creating the folder", folder.Create(), nil)
	expect.ErrorIs(t, "writing the record", os.WriteFile(path(folder), []byte(`{"count": 1, "last": 1}`), 0o600), nil)

	_, err := Acknowledge(folder)
	expect.Error(t, "Acknowledge", err, "reading the signer's refusals")
}
