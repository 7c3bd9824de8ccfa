package keyuse

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"chancery/audit/logformat"
)

// parseCheckpoint accepts the body of a checkpoint of this audit log without extension lines (C2SP tlog-checkpoint): origin, decimal size,
// base64 of 32 bytes. The worker, which knows what it has signed, checks that sizes only grow.
func parseCheckpoint(b *Binding, message []byte) (Parsed, error) {
	lines := strings.Split(string(message), "\n")
	if len(lines) != 4 || lines[3] != "" {
		return Parsed{}, fmt.Errorf("checkpoint: three lines expected")
	}
	if b.Origin == "" || lines[0] != b.Origin {
		return Parsed{}, fmt.Errorf("checkpoint: origin is not that of this audit log")
	}

	// Leading zeros are refused, so that a size has only one encoding.
	size, err := strconv.ParseUint(lines[1], 10, 63)
	canonical := err == nil && strconv.FormatUint(size, 10) == lines[1]
	if !canonical {
		return Parsed{}, fmt.Errorf("checkpoint: size is not a plain decimal number")
	}

	root, err := base64.StdEncoding.Strict().DecodeString(lines[2])
	isHash := err == nil && len(root) == 32
	if !isHash {
		return Parsed{}, fmt.Errorf("checkpoint: root hash is not the base64 of 32 bytes")
	}

	return Parsed{Kind: KindCheckpoint, Size: size}, nil
}

const probeMagic = "chancery/probe/v1\n"

// ProbeText returns what the probe key of the token with this serial number signs.
func ProbeText(serial string) []byte { return []byte(probeMagic + serial + "\n") }

func parseProbe(b *Binding, message []byte) (Parsed, error) {
	if b.Serial == "" || string(message) != string(ProbeText(b.Serial)) {
		return Parsed{}, fmt.Errorf("only the probe text of this token is signed")
	}
	return Parsed{Kind: KindProbe}, nil
}

const proofMagic = "chancery/key-proof/v1\n"

// ProofText returns the challenge by which a copy of a key proves that it is present (docs/reference/encodings.md, key proof).
// serial is the token's.
func ProofText(ledger logformat.LedgerID, spkiHash [32]byte, serial string, nonce [32]byte) []byte {
	return fmt.Appendf(nil, "%s%x\n%x\n%s\n%x\n", proofMagic, ledger[:], spkiHash[:], serial, nonce[:])
}

// parseProof accepts a [ProofText] for this audit log, this key and this token. The caller chooses nothing in it but the nonce.
func parseProof(b *Binding, message []byte) (Parsed, error) {
	lines := strings.Split(string(message), "\n")
	if len(lines) != 6 || lines[5] != "" {
		return Parsed{}, fmt.Errorf("key proof: five lines expected")
	}

	nonce, err := hex.DecodeString(lines[4])
	isNonce := err == nil && len(nonce) == 32
	if !isNonce {
		return Parsed{}, fmt.Errorf("key proof: nonce is not the hex of 32 bytes")
	}

	// The server checks a message before it chooses an HSM, and so accepts any token. The worker insists on its own token.
	serial := b.Serial
	if serial == "" {
		serial = lines[3]
	}

	ledgerKnown := b.Ledger != (logformat.LedgerID{})
	if !ledgerKnown || string(message) != string(ProofText(b.Ledger, b.SPKIHash, serial, [32]byte(nonce))) {
		return Parsed{}, fmt.Errorf("key proof: audit log, key and token must be this audit log, this key and this token")
	}

	return Parsed{Kind: KindProof}, nil
}

const secretMagic = "chancery/secret/v1\n"

// SecretLabel matches the labels from which secrets may be derived.
var SecretLabel = regexp.MustCompile(`^[a-z0-9][a-z0-9./_-]{0,99}$`)

// SecretText returns the input from which a secret is derived: one half each from counter 1 and 2 (the counter mode of NIST
// SP 800-108r1 §4.1, with its fields in text).
func SecretText(label string, counter int) []byte {
	return fmt.Appendf(nil, "%s%d\n%s\n256\n", secretMagic, counter, label)
}

// parseSecret accepts the only message that keys of purpose secret sign, apart from key proofs.
func parseSecret(_ *Binding, message []byte) (Parsed, error) {
	lines := bytes.Split(message, []byte("\n"))
	if len(lines) == 5 && SecretLabel.Match(lines[2]) {
		for counter := 1; counter <= 2; counter++ {
			if bytes.Equal(message, SecretText(string(lines[2]), counter)) {
				return Parsed{Kind: KindSecret}, nil
			}
		}
	}
	return Parsed{}, fmt.Errorf("the text of a secret is expected: %q, the counter 1 or 2, a label, 256, each on a line", secretMagic)
}
