package keyuse

import (
	"crypto"
	"crypto/sha256"
	"slices"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/internal/pgptrailer"
	"chancery/test/kit/expect"
)

func concat(parts ...string) string { return strings.Join(parts, "") }

func TestCheckpointKeySignsOnlyItsOwnLog(t *testing.T) {
	checkParts(t, audit.PurposeCheckpoint, concat, []string{"log\n", "7\n", strings.Repeat("A", 43) + "=\n"}, map[string]replacement{
		"other log":    {0, "other\n", "origin is not"},
		"leading zero": {1, "07\n", "plain decimal number"},
		"short root":   {2, "AAAA\n", "base64 of 32 bytes"},
		"extra line":   {3, "\n", "three lines"},
		"extra text":   {3, "x", "three lines"},
	})
}

func TestKeyProofNamesThisLogKeyAndToken(t *testing.T) {
	b := bindingFor(audit.PurposeIssuer)
	lines := slices.Collect(strings.Lines(string(ProofText(b.Ledger, b.SPKIHash, b.Serial, [32]byte{}))))
	zeros := lines[4]

	checkParts(t, b.Purpose, concat, lines, map[string]replacement{
		"other log":   {1, zeros, "must be this audit log"},
		"other key":   {2, zeros, "this key"},
		"other token": {3, "18\n", "this token"},
		"short nonce": {4, "00\n", "hex of 32 bytes"},
		"extra line":  {5, "\n", "five lines"},
		"extra text":  {5, "x", "five lines"},
	})
}

func TestProbeKeySignsOnlyForItsToken(t *testing.T) {
	checkParts(t, audit.PurposeProbe, concat, []string{probeMagic, "17\n"}, map[string]replacement{
		"other token": {1, "18\n", "probe text of this token"},
	})
}

func TestSecretKeyDerivesOnlyLabelledSecrets(t *testing.T) {
	const reason = "the text of a secret is expected"
	checkParts(t, audit.PurposeSecret, concat, []string{secretMagic, "2\n", "label\n", "256\n"}, map[string]replacement{
		"third block":   {1, "3\n", reason},
		"invalid label": {2, "Label\n", reason},
		"other length":  {3, "128\n", reason},
	})
}

func TestEncryptionKeyDerivesOnlyMessageKeys(t *testing.T) {
	const reason = "the input of a key derivation is expected"
	checkParts(t, audit.PurposeEncryption, concat, []string{sealHead, "\x01", strings.Repeat("n", 20), sealTail}, map[string]replacement{
		"no label":     {0, "", reason},
		"other domain": {1, "\x03", reason},
		"short nonce":  {2, "n", reason},
		"no length":    {3, "", reason},
	})
}

func TestRawInputsNeedTheirPrefixAndSize(t *testing.T) {
	checkParts(t, audit.PurposeDecrypt, concat, []string{decryptMagic, strings.Repeat("c", 256)}, map[string]replacement{
		"bare ciphertext": {0, "", "an RSA ciphertext"},
		"long ciphertext": {2, "c", "an RSA ciphertext"},
	})
	checkParts(t, audit.PurposeDigest, concat, []string{digestMagic, strings.Repeat("d", 32)}, map[string]replacement{
		"bare digest": {0, "", "the key's own hash function"},
		"long digest": {2, "d", "the key's own hash function"},
	})
}

func TestOpenPGPKeySignsOnlyWithItsOwnHash(t *testing.T) {
	state, err := pgptrailer.Save(sha256.New())
	if err != nil {
		t.Fatal(err)
	}
	trailer := pgptrailer.Trailer{Type: pgptrailer.Binary, Algorithm: pgptrailer.ECDSA, Hash: crypto.SHA256, Time: 1}

	for hash, reason := range map[crypto.Hash]string{crypto.SHA256: "", crypto.SHA384: "the trailer says SHA-256"} {
		b := Binding{Purpose: audit.PurposeOpenPGP, Hash: hash}
		_, err := b.Parse(slices.Concat(state, trailer.Bytes()))
		expect.Outcome(t, hash.String(), err, reason)
	}
}

func TestIncompleteBindingDoesNotMatchEmptyFields(t *testing.T) {
	for _, c := range []struct {
		purpose audit.Purpose
		message []byte
		reason  string
	}{
		{audit.PurposeCheckpoint, []byte("\n7\n" + strings.Repeat("A", 43) + "=\n"), "origin is not"},
		{audit.PurposeProbe, ProbeText(""), "probe text of this token"},
		{audit.PurposeIssuer, ProofText(audit.LedgerID{}, [32]byte{}, "17", [32]byte{}), "must be this audit log"},
	} {
		_, err := (&Binding{Purpose: c.purpose}).Parse(c.message)
		expect.Error(t, c.purpose.String(), err, c.reason)
	}
}
