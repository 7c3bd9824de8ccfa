package hsmstore_test

import (
	"crypto"
	"crypto/sha256"
	"encoding/asn1"
	"slices"
	"strings"
	"testing"

	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/device"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/test/kit/expect"
)

func TestInvalidRequestsGetNoIntent(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	issuing := c.Key(t, "issuing")
	spec := hsmstore.KeySpec{Name: "code", Purpose: audit.PurposeCode, Algorithm: "P-256", HSMs: []string{"m1"}}
	_, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
	must(err)

	type request = hsmstore.SignRequest
	certificate := issue(t, issuing)
	list := request{Op: audit.OpCRL, Message: crl(t, "Issuing CA"), CRL: &audit.CRLScope{Number: 1}}
	document := request{Op: audit.OpCMS, Message: attributes(asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 1}, 32)}
	code := request{Op: audit.OpCode, Message: document.Message}

	for name, tc := range map[string]struct {
		key     string
		request request
		change  func(*request)
		reason  string
	}{
		"event":           {"issuing", certificate, func(r *request) { r.Op = audit.OpRevoke }, "signs no message"},
		"other operation": {"issuing", certificate, func(r *request) { r.Op = audit.OpKeyProof }, "not valid for operation"},
		"unlisted uses":   {"issuing", certificate, func(r *request) { r.Op = audit.OpSeal }, "the way it was begun"},
		"other serial":    {"issuing", certificate, func(r *request) { r.Serial = []byte{1} }, "of the TBSCertificate"},
		"SSH serial":      {"issuing", certificate, func(r *request) { r.SSHSerial = 1 }, "of the SSH certificate"},
		"too long":        {"issuing", list, func(r *request) { r.Message = make([]byte, protocol.MaxMessage+1) }, "at most"},
		"no scope":        {"issuing", list, func(r *request) { r.CRL = nil }, "needs its scope"},
		"code":            {"document", document, func(r *request) { r.Op = audit.OpCode }, "cannot perform operation code"},
		"document":        {"code", code, func(r *request) { r.Op = audit.OpCMS }, "cannot perform operation cms"},
	} {
		k := c.Key(t, tc.key)
		expect.Outcome(t, name+", unchanged", signAndCommit(t.Context(), k, tc.request), "")

		size := c.DB.Size()
		tc.change(&tc.request)
		expect.Error(t, name, signAndCommit(t.Context(), k, tc.request), tc.reason)
		expect.Equal(t, name+": the size of the audit log", c.DB.Size(), size)
	}

	_, err = issuing.Secret(t.Context(), "label", "test")
	expect.Error(t, "a secret from an issuer key", err, "cannot derive a secret")

	proof := keyuse.ProofText(c.Ledger.ID(), hsmstore.ForTest(c.Store).AnyKey("checkpoint-m1").SPKIHash(), "1", [32]byte{})
	_, err = c.Store.CheckpointSigner().SignCheckpoint(t.Context(), proof)
	expect.Error(t, "a key proof as a checkpoint", err, "is not a checkpoint")

	must(c.Store.Lifecycle.Disable(t.Context(), "issuing", "test"))
	expect.ErrorIs(t, "a disabled key", signAndCommit(t.Context(), issuing, certificate), hsmstore.ErrKeyStopped)
}

func TestBatchListsEveryUse(t *testing.T) {
	t.Parallel()
	k := newCluster(t).Key(t, "ocsp")
	response := [][]byte{responseData(t, 0)}
	long := audit.Use{Note: audit.Note(strings.Repeat("n", audit.MaxNotes/2+1))}

	for name, c := range map[string]struct {
		messages int
		uses     []audit.Use
		reason   string
	}{
		"one each":         {2, make([]audit.Use, 2), ""},
		"unlisted message": {2, make([]audit.Use, 1), "each with its message"},
		"too many":         {audit.MaxUses + 1, make([]audit.Use, audit.MaxUses+1), "1 to 256 uses"},
		"long notes":       {2, []audit.Use{long, long}, "the notes of a batch"},
	} {
		op, err := k.BeginUses(t.Context(), hsmstore.SignRequest{Op: audit.OpOCSPBatch}, slices.Repeat(response, c.messages), c.uses)
		expect.Outcome(t, name, err, c.reason)
		if err == nil {
			must(op.Close())
		}
	}
}

func TestOperationSignsItsOwnMessageOnce(t *testing.T) {
	t.Parallel()
	k := newCluster(t).Key(t, "issuing")
	op, err := k.Begin(t.Context(), issue(t, k))
	must(err)
	defer op.Close()

	_, err = op.SignAll()
	expect.Error(t, "as a batch", err, "is for one message")
	_, err = op.Sign(nil, make([]byte, 32), crypto.SHA256)
	expect.ErrorIs(t, "another digest", err, hsmstore.ErrOtherMessage)
	_, err = op.SignMessage(nil, op.Message(), crypto.SHA384)
	expect.ErrorIs(t, "another hash", err, hsmstore.ErrOtherMessage)

	for _, want := range []error{nil, hsmstore.ErrUsed} {
		_, err = op.SignMessage(nil, op.Message(), crypto.SHA256)
		expect.ErrorIs(t, "SignMessage", err, want)
	}
	for _, want := range []error{nil, hsmstore.ErrUsed} {
		_, err = op.Commit(t.Context(), audit.Done{})
		expect.ErrorIs(t, "Commit", err, want)
	}
}

func TestOnlyAMatchingOpenIntentIsResumed(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	k := c.Key(t, "issuing")
	req := issue(t, k)

	for name, tc := range map[string]struct {
		change func(*audit.Intent)
		reason string
	}{
		"unchanged":       {func(*audit.Intent) {}, ""},
		"other message":   {func(in *audit.Intent) { in.TBSHash[0]++ }, "does not match the intent"},
		"other serial":    {func(in *audit.Intent) { in.Serial = []byte{1} }, "of the TBSCertificate"},
		"no attempt left": {func(in *audit.Intent) { in.MaxAttempts = 0 }, "was already tried"},
	} {
		in := audit.Intent{Op: req.Op, Key: k.SPKIHash(), TBSHash: sha256.Sum256(req.Message), Serial: req.Serial, MaxAttempts: 3}
		tc.change(&in)
		opened, err := c.Ledger.Begin(t.Context(), in)
		must(err)

		op, err := c.Store.Resume(t.Context(), opened.Index, req.Message)
		expect.Outcome(t, name, err, tc.reason)
		if err == nil {
			must(op.Close())
			_, err = c.Store.Resume(t.Context(), opened.Index, req.Message)
			expect.ErrorIs(t, "a closed intent", err, hsmstore.ErrUsed)
		}
	}
}

// underOperator makes a store that of an operator's command outside a genesis, on a machine with a separate signer.
func underOperator(t *testing.T, c *cluster) {
	signer := &hsmconfig.Signer{Folder: protocol.SignerFolder(t.TempDir())}
	must(signer.Folder.Create())
	c.InGenesis = false
	for i := range c.HSMs {
		c.HSMs[i].Signer = signer
	}
}

func TestOperatorSignsNoCertificatesOutsideAGenesis(t *testing.T) {
	t.Parallel()
	c := copyCluster(t)
	underOperator(t, c)
	c.Start(t)
	k := c.Key(t, "issuing")

	list := hsmstore.SignRequest{Op: audit.OpCRL, Message: crl(t, "Issuing CA"), CRL: &audit.CRLScope{Number: 1}}
	expect.Outcome(t, "a CRL", signAndCommit(t.Context(), k, list), "")
	expect.Error(t, "a certificate", signAndCommit(t.Context(), k, issue(t, k)), "only while it creates the CA")
}

func TestGenesisRefusesUnlistedActsAndExistingKeys(t *testing.T) {
	t.Parallel()
	c := copyCluster(t)
	underOperator(t, c)
	keys := c.DB.Keys()
	c.DB = storetest.Empty(c.Dir).DB
	c.Start(t, func(cfg *hsmstore.Config) { cfg.Keys = keys })

	acts := c.Store.Bootstrap.GenesisActs(issuerSpec)
	for reason, listed := range map[string][]string{"entry 0 must list": acts[:len(acts)-1], "has keys, and no audit log": acts} {
		err := c.Store.Bootstrap.Genesis(t.Context(), granting(acts...), audit.Genesis{Domain: "ca.example", Acts: listed}, issuerSpec)
		expect.Error(t, "Genesis", err, reason)
	}

	_, err := c.Store.Drift.Verify(t.Context())
	expect.Error(t, "the drift check", err, "there is no audit log yet")
	expect.Equal(t, "the size of the audit log", c.DB.Size(), 0)
}

func TestChangesOfHSMsAndKeysNeedTheirOwnGrant(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	c := copyCluster(t)
	spare := c.NewToken(t, "spare")
	_, officers := people(t, 3)
	c.Start(t, func(cfg *hsmstore.Config) {
		cfg.Backup = c.DB
		cfg.Shares = sharesOf{c.DB}
		cfg.UserLists = userListOf(officers)
	})

	other := granting("something else")
	size := c.DB.Size()
	expect.Error(t, "SplitSOPIN", c.Store.Custody.SplitSOPIN(ctx, other, "m1", 2), "is not in the grant")
	expect.Error(t, "AddHSM", c.Store.Membership.AddHSM(ctx, other, spare, nil), "is not in the grant")
	expect.Error(t, "BackUp", c.Store.Bootstrap.BackUp(ctx, other, []hsmstore.HSMConfig{spare}, nil), "started with another token")
	_, err := c.Store.Bootstrap.TryRecipient(ctx, spare)
	expect.Error(t, "TryRecipient after genesis", err, "the audit log already exists")

	session := c.importing(t)
	_, err = session.Finish(ctx, other, hsmstore.ImportSpec{
		Name: "imported", Purpose: audit.PurposeCode, Algorithm: "P-256", SPKI: marshalSPKI(lintKey().Public()),
		Mechanism: hsmstore.ImportRSAAES, Blob: wrapFor(t, session, hsmstore.ImportRSAAES, lintKey()),
	})
	expect.Error(t, "an import", err, "is not in the grant")
	expect.Equal(t, "the size of the audit log", c.DB.Size(), size)

	must(c.Store.Membership.Drain(ctx, "m2", "test", false))
	expect.Error(t, "RemoveHSM", c.Store.Membership.RemoveHSM(ctx, other, "m2"), "is not in the grant")
}

func TestHSMGetsNoKeyThatItMayNotHold(t *testing.T) {
	t.Parallel()
	c := copyCluster(t)
	c.HSMs[0].Profile = &device.Profile{Manufacturer: "SoftHSM project", Model: "SoftHSM v2", NameLength: 5}
	c.Start(t)

	for name, reason := range map[string]string{"short": "", "longer": "key names of 5 characters"} {
		spec := hsmstore.KeySpec{Name: name, Purpose: audit.PurposeCode, Algorithm: "P-256", HSMs: []string{"m1"}}
		_, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
		expect.Outcome(t, "GenerateKey", err, reason)
	}

	hsmstore.ForTest(c.Store).SetRole("m2", hsmstore.RoleCheckpoint)
	spec := hsmstore.AdoptSpec{Name: "k", Purpose: audit.PurposeOCSP, Algorithm: "P-256", HSM: "m2", Label: "chancery:ocsp:ocsp"}
	_, err := c.Store.Lifecycle.Adopt(t.Context(), nil, spec)
	expect.Error(t, "Adopt", err, "holds no keys for ocsp")

	named := hsmstore.KeySpec{Name: "k", Purpose: audit.PurposeCode, Algorithm: "P-256", HSMs: []string{"m2"}}
	_, err = c.Store.Lifecycle.GenerateKey(t.Context(), granting(named.Act()), named)
	expect.Error(t, "GenerateKey", err, "holds no keys for code; name other HSMs")
}

func TestBatchAboveTheHourlyLimitIsRefused(t *testing.T) {
	t.Parallel()
	tenAnHour := signlimit.Allowance{Keys: []string{"orders"}, PerHour: 10, Use: signlimit.Encryption}
	entries := signlimit.Entries{"key orders": {Version: 1, Allowances: []signlimit.Allowance{tenAnHour}}}
	c := newCluster(t, storetest.WithSigningLimits(entries))
	spec := hsmstore.KeySpec{Name: "orders", Purpose: audit.PurposeEncryption, Algorithm: keyalg.HMAC256, HSMs: []string{"m1"}}
	k, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
	must(err)

	begin := func(n int) error {
		messages := slices.Repeat([][]byte{keyuse.DerivationInput(keyuse.DomainMessage, keyuse.DerivationNonce{})}, n)
		op, err := k.BeginUses(t.Context(), hsmstore.SignRequest{Op: audit.OpSeal}, messages, make([]audit.Use, n))
		if err != nil {
			return err
		}
		return op.Close()
	}

	// The server stops short of the signer's limit.
	expect.ErrorIs(t, "10 uses", begin(10), hsmstore.ErrRate)
	expect.Outcome(t, "9 uses", begin(9), "")
}

func TestReplacementDeviceNeedsAProbeKey(t *testing.T) {
	t.Parallel()
	for reason, omitted := range map[string]audit.Purpose{"": audit.PurposeOCSP, "without a probe key": audit.PurposeProbe} {
		f := copyFaulty(t)
		f.HSMs[1].Replication = hsmstore.ReplicateNative
		f.HSMs[1].Replacement = protocol.AnySerial
		f.ctl["m2"].SetSerial("0123456789abcdef")
		f.Start(t, func(cfg *hsmstore.Config) {
			cfg.Enrolled[1].Replication = hsmstore.ReplicateNative
			cfg.Keys = slices.DeleteFunc(cfg.Keys, func(k hsmstore.KeyRecord) bool { return k.Purpose == omitted })
		})

		expect.Outcome(t, "the replaced HSM", f.status("m2").Err, reason)
	}
}

func TestOCSPBatchIsBoundedAndSignedOnce(t *testing.T) {
	t.Parallel()
	k := newCluster(t).Key(t, "ocsp")
	request := hsmstore.SignRequest{Op: audit.OpOCSP}
	responses := [][]byte{responseData(t, 0)}

	for name, c := range map[string]struct {
		request hsmstore.SignRequest
		size    int
	}{
		"empty":           {request, 0},
		"too large":       {request, hsmstore.MaxBatch + 1},
		"other operation": {hsmstore.SignRequest{Op: audit.OpCertificate}, 1},
		"extra message":   {hsmstore.SignRequest{Op: audit.OpOCSP, Message: responses[0]}, 1},
	} {
		_, err := k.BeginBatch(t.Context(), c.request, slices.Repeat(responses, c.size))
		expect.Error(t, name, err, "a batch has 1 to")
	}

	op, err := k.BeginBatch(t.Context(), request, responses)
	must(err)
	_, err = op.SignMessage(nil, op.Message(), crypto.SHA256)
	expect.ErrorIs(t, "as a single message", err, hsmstore.ErrUsed)
	for _, want := range []error{nil, hsmstore.ErrUsed} {
		_, err = op.SignAll()
		expect.ErrorIs(t, "SignAll", err, want)
	}
	must(op.Close())

	closed, err := k.BeginBatch(t.Context(), request, responses)
	must(err)
	must(closed.Close())
	_, err = closed.SignAll()
	expect.ErrorIs(t, "SignAll after Close", err, hsmstore.ErrUsed)
}
