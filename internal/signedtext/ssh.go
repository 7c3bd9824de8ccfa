package signedtext

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
)

const sshMagic = "SSHSIG"

// sshHashes are the allowed hash functions with the sizes of their digests.
var sshHashes = map[string]int{"sha256": 32, "sha512": 64}

// SSH returns what a signature of OpenSSH covers (PROTOCOL.sshsig, "Signed Data"): the digest of a file for one use, such as
// "file" or "git".
func SSH(namespace, hash string, digest []byte) ([]byte, error) {
	if !isPlainName(namespace, "@.-_+/") {
		return nil, fmt.Errorf("namespace %.40q: use file, git, or a name of your own such as release@example.org", namespace)
	}
	if n, ok := sshHashes[hash]; !ok || n != len(digest) {
		return nil, fmt.Errorf("%.20q with %d bytes: SSH signatures are over SHA-256 or SHA-512", hash, len(digest))
	}

	b := []byte(sshMagic)
	for _, s := range [][]byte{[]byte(namespace), nil, []byte(hash), digest} { // the second is reserved
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(s))), s...)
	}

	return b, nil
}

func checkSSH(message []byte) error {
	rest, ok := bytes.CutPrefix(message, []byte(sshMagic))
	if !ok {
		return errors.New("it does not begin with " + sshMagic)
	}

	var fields [4][]byte
	for i := range fields {
		if len(rest) < 4 || uint64(binary.BigEndian.Uint32(rest)) > uint64(len(rest)-4) {
			return errors.New("it is truncated")
		}
		n := binary.BigEndian.Uint32(rest)
		fields[i], rest = rest[4:4+n], rest[4+n:]
	}

	again, err := SSH(string(fields[0]), string(fields[2]), fields[3])
	if err == nil && !bytes.Equal(again, message) {
		err = errors.New("the reserved field is not empty, or bytes follow")
	}

	return err
}
