package transfer_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"io"
	"log/slog"
	"math/big"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/hsmstore/internal/scripttest"
	"chancery/hsmstore/internal/transfer"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

func TestMain(m *testing.M) { scripttest.Main(m) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var (
	none    = struct{}{}
	discard = slog.New(slog.DiscardHandler)
	token   = protocol.TokenInfo{Serial: "1", Mechanisms: []uint{protocol.MechAESKeyWrapPad, protocol.MechRSAAESKeyWrap}}

	source = scripttest.Script{
		protocol.CmdOpen: token, protocol.CmdTransport: none, protocol.CmdImportKEKs: none, protocol.CmdHopImport: none,
		protocol.CmdWrapTest: none, protocol.CmdWrap: []protocol.WrappedKey{{Blob: []byte("blob")}},
	}
	recipient = scripttest.Script{
		protocol.CmdOpen: token, protocol.CmdBackupOpen: []any{none}, protocol.CmdBackupTest: none, protocol.CmdBackupDrop: none,
	}
)

func newKey(t *testing.T) (*ecdsa.PrivateKey, protocol.KeyObject) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	spki, err := x509.MarshalPKIXPublicKey(private.Public())
	check(t, err)
	return private, protocol.KeyObject{Name: "key", Algorithm: "P-256", SPKI: spki}
}

func targetOf(key protocol.KeyObject) scripttest.Script {
	return scripttest.Script{
		protocol.CmdOpen: token, protocol.CmdNewKEKs: []any{}, protocol.CmdHopPair: []any{}, protocol.CmdUnwrapTest: none,
		protocol.CmdUnwrap: []protocol.CreatedKey{{SPKI: key.SPKI}},
	}
}

// copyKey copies a key between two processes. reported is the result of recording the copy.
func copyKey(t *testing.T, from, to scripttest.Script, key protocol.KeyObject, reported error) error {
	src, err := transfer.OpenSource(t.Context(), from.Launcher(t), "", protocol.Approval{})
	if err != nil {
		return err
	}
	defer src.End()
	if err := src.Wait(); err != nil {
		return err
	}

	report := func(protocol.KeyObject, string, protocol.CreatedKey) error { return reported }
	copier := transfer.NewCopier(discard)
	return copier.Copy(t.Context(), src, to.Launcher(t), "", protocol.Approval{}, []protocol.KeyObject{key}, report)
}

func TestCopyReportsEachFailedCommand(t *testing.T) {
	_, key := newKey(t)
	target := targetOf(key)
	try := func(from, to scripttest.Script) error { return copyKey(t, from, to, key, nil) }

	expect.ErrorIs(t, "without a failure", try(source, target), nil)
	for command := range source {
		expect.Error(t, "a failure at the source", try(source.With(command, nil), target), scripttest.FailureOf(command))
	}
	for command := range target {
		expect.Error(t, "a failure at the target", try(source, target.With(command, nil)), scripttest.FailureOf(command))
	}

	expect.ErrorIs(t, "a failed report", copyKey(t, source, target, key, io.EOF), io.EOF)
	key.Algorithm = "unknown"
	expect.Error(t, "an unknown algorithm", try(source, target), `"unknown"`)
}

func TestCopyNeedsAKnownAndStrictMethod(t *testing.T) {
	_, key := newKey(t)
	for verdict, reason := range map[protocol.TestVerdict]string{
		{Way: -1}:                     "no wrapping method works",
		{Way: len(protocol.Ways) - 1}: "",
		{Way: len(protocol.Ways)}:     "no wrapping method works",
		{Weak: true}:                  "ignores CKA_UNWRAP_TEMPLATE",
	} {
		err := copyKey(t, source, targetOf(key).With(protocol.CmdUnwrapTest, verdict), key, nil)
		expect.Outcome(t, "Copy", err, reason)
	}
}

func backUp(t *testing.T, from, to scripttest.Script, key protocol.KeyObject) (log string, err error) {
	src, err := transfer.OpenSource(t.Context(), from.Launcher(t), "", protocol.Approval{})
	check(t, err)
	defer src.End()

	var logged strings.Builder
	r := &transfer.Recipient{Name: "far", Proc: to.Start(t)}
	wrapped, err := r.Wrap(t.Context(), src, []protocol.KeyObject{key}, slog.New(slog.NewTextHandler(&logged, nil)))
	if err == nil {
		expect.Equal(t, "the blob", string(wrapped[0].Blob), "blob")
	}
	return logged.String(), err
}

func TestBackupReportsEachFailedCommandAndRemovesItsKEKs(t *testing.T) {
	_, key := newKey(t)

	// This recipient keeps its KEKs, so that the log shows whether it was asked to destroy them.
	keeps := recipient.With(protocol.CmdBackupDrop, nil)
	unknownWay := protocol.BackupVerdict{Way: len(protocol.Ways)}
	for name, c := range map[string]struct {
		from, to scripttest.Script
		reason   string
		removes  bool
	}{
		"no failure":    {source, keeps, "", false},
		"transport key": {source.With(protocol.CmdTransport, nil), keeps, scripttest.FailureOf(protocol.CmdTransport), false},
		"KEKs":          {source, keeps.With(protocol.CmdBackupOpen, nil), scripttest.FailureOf(protocol.CmdBackupOpen), false},
		"throwaway key": {source.With(protocol.CmdWrapTest, nil), keeps, scripttest.FailureOf(protocol.CmdWrapTest), true},
		"verdict":       {source, keeps.With(protocol.CmdBackupTest, nil), scripttest.FailureOf(protocol.CmdBackupTest), true},
		"wrapping":      {source.With(protocol.CmdWrap, nil), keeps, scripttest.FailureOf(protocol.CmdWrap), true},

		"no method":      {source, keeps.With(protocol.CmdBackupTest, protocol.BackupVerdict{Way: -1}), "no wrapping method", true},
		"unknown method": {source, keeps.With(protocol.CmdBackupTest, unknownWay), "no wrapping", true},
		"weak method":    {source, keeps.With(protocol.CmdBackupTest, protocol.BackupVerdict{Weak: []string{"A"}}), "different A", true},
	} {
		log, err := backUp(t, c.from, c.to, key)
		expect.Outcome(t, name, err, c.reason)
		expect.Equal(t, "whether the KEKs are removed after "+name, strings.Contains(log, "unused KEKs remain"), c.removes)
	}

	key.Algorithm = "unknown"
	_, err := backUp(t, source, recipient, key)
	expect.Error(t, "an unknown algorithm", err, `"unknown"`)
}

func TestTrialOfARecipientReportsEachFailedCommand(t *testing.T) {
	forAllTypes := recipient.With(protocol.CmdBackupOpen, []any{none, none, none})
	for reason, to := range map[string]scripttest.Script{
		"": forAllTypes,
		scripttest.FailureOf(protocol.CmdBackupOpen): forAllTypes.With(protocol.CmdBackupOpen, nil),
		scripttest.FailureOf(protocol.CmdBackupTest): forAllTypes.With(protocol.CmdBackupTest, nil),
	} {
		src, err := transfer.OpenSource(t.Context(), source.Launcher(t), "", protocol.Approval{})
		check(t, err)
		r := &transfer.Recipient{Proc: to.Start(t)}
		expect.Outcome(t, "Test", r.Test(t.Context(), src, discard), reason)
		src.End()
	}
}

func TestProofPassesOnlyWithAValidSignatureAndNoWeakness(t *testing.T) {
	private, key := newKey(t)
	malformed := key
	malformed.Algorithm = "unknown"
	q := transfer.NewProof(audit.LedgerID{1}, []protocol.WrappedKey{{Key: key}, {Key: key}, {Key: key}, {Key: malformed}})
	sign := func(i int) []byte {
		digest := sha256.Sum256(transfer.ProofText(q, i, token.Serial))
		signature, err := ecdsa.SignASN1(rand.Reader, private, digest[:])
		check(t, err)
		return signature
	}

	proofs := []protocol.BackupProof{{Signature: sign(0)}, {Signature: sign(0)}, {Signature: sign(2), Weak: []string{"A"}}, {}}
	checks, _, err := transfer.RunProof(t.Context(), recipient.With(protocol.CmdProve, proofs).Start(t), q)
	check(t, err)
	for i, why := range []string{"", "does not verify", "comes out with another A", `"unknown"`} {
		expect.Equal(t, "whether the proof passes", checks[i].OK, why == "")
		expect.Contains(t, "the reason", checks[i].Why, why)
	}

	_, _, err = transfer.RunProof(t.Context(), recipient.Start(t), q)
	expect.Error(t, "RunProof", err, scripttest.FailureOf(protocol.CmdProve))
}

func TestLimitsOfAnImport(t *testing.T) {
	var pair transfer.ImportPair
	open := func(reply any) (err error) {
		pair, err = transfer.NewImportPair(t.Context(), recipient.With(protocol.CmdImportPair, reply).Start(t), "alpha")
		return err
	}
	expect.Error(t, "a failed command", open(nil), scripttest.FailureOf(protocol.CmdImportPair))
	expect.Error(t, "no wrapping key", open(none), "wrapping key of HSM alpha: ")

	withBits := func(bits uint) error {
		spki, err := x509.MarshalPKIXPublicKey(&rsa.PublicKey{N: new(big.Int).Lsh(big.NewInt(1), bits-1), E: 65537})
		check(t, err)
		return open(protocol.ImportPair{SPKI: spki, Mechanisms: []string{protocol.ImportRSAAES}})
	}
	expect.Boundary(t, "the shortest wrapping key", 3072, 3071, withBits)

	check(t, withBits(3072))
	expect.Boundary(t, "the shortest wrapped key", 24, 16, func(length int) error {
		return pair.CheckBlob("key", "P-256", nil, protocol.ImportRSAAES, make([]byte, 384+length))
	})
}
