// Package record reads and checks the records that package provenance finds. The server and the command line both do that, so it needs no
// database.
package record

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"slices"

	"golang.org/x/crypto/ssh"

	"chancery/audit"
)

// TimeFormat is RFC 3339 with microseconds, which RFC 5424 §6.2.3 accepts as well.
const TimeFormat = "2006-01-02T15:04:05.000000Z07:00"

// PositionOfSignature reports whether an entry has released a signature with one of some hashes, and which use of its batch that was.
func PositionOfSignature(done audit.Leaf, hashes [][]byte) (position int, ok bool) {
	if done.Kind != audit.KindDone {
		return 0, false
	}

	released, _ := done.Get(audit.TagSignature)
	if done.Op.ListsUses() {
		released, _ = done.Get(audit.TagResults)
	}

	for result := range slices.Chunk(released, sha256.Size) {
		isWanted := slices.ContainsFunc(hashes, func(h []byte) bool { return bytes.Equal(h, result) })
		if isWanted && !done.Withheld(position) {
			return position, true
		}
		position++
	}

	return 0, false
}

// ParseSSHCertificate reads the wire format of a certificate, and returns with it what its CA has signed: all fields before the
// signature (OpenSSH, PROTOCOL.certkeys).
func ParseSSHCertificate(wire []byte) (cert *ssh.Certificate, signed []byte, err error) {
	key, err := ssh.ParsePublicKey(wire)
	if err != nil {
		return nil, nil, err
	}
	cert, ok := key.(*ssh.Certificate)
	if !ok {
		return nil, nil, errors.New("it is a key without a certificate")
	}

	bare := *cert
	bare.Signature = nil
	whole := bare.Marshal()

	const lengthOfEmptySignature = 4
	return cert, whole[:len(whole)-lengthOfEmptySignature], nil
}
