package e2e

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json/v2"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/kms/blob"
	"chancery/ops/requests"
	"chancery/test/kit/await"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// withinLostTime runs lost between a backup of the database and putting it back, and returns the path of the decision journal.
func (p *past) withinLostTime(lost func()) (decisions string) {
	database, old := filepath.Join(p.Dir, "chancery.db"), filepath.Join(p.T.TempDir(), "old.db")
	p.Stop()
	site.CopyDatabase(p.T, database, old)
	p.Start()
	lost()
	p.Stop()
	site.CopyDatabase(p.T, old, database)
	return filepath.Join(p.Dir, "journal", "intents"+audit.DecisionsSuffix)
}

// Someone who can write the journal, but is no officer, gains nothing from a recovery.
func TestAttack_AUD_04_forgedJournal(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	p := newPast(t, "", 1)
	p.happen(p.disabling())
	const approved, wanted = `{"per_hour":3}`, `{"per_hour":9}`
	var intruder site.KMSClient
	var ours []byte
	var unsigned string
	path := p.withinLostTime(func() {
		intruder = p.Machine("intruder", "sealer")
		p.Command(0, "key", "enable", "doubtful", "--reason", "nobody signs this")
		p.PutInForce(map[string]string{"sealing/orders": approved})
		p.Generate("swapped", "digest", "P-256")
		ours = p.app.Do("GetPublicKey", toSign("swapped")).PublicKey
		unsigned = p.Asked("key", "create", "unsigned", "--purpose", "digest", "--algorithm", "P-256")
		p.Approve(unsigned)
		p.happen(p.signingKey)
	})
	if secret := sha256.Sum256([]byte(strings.Split(intruder.Token, "_")[2])); strings.Contains(p.ReadFile(path),
		base64.StdEncoding.EncodeToString(secret[:])) {
		t.Error("the journal holds the hash of a token")
	}

	theirs, err := x509.MarshalPKIXPublicKey(newECDSA(t).Public())
	p.Check(err)
	decided, err := audit.ReadDecisions(strings.NewReader(p.ReadFile(path)))
	p.Check(err)
	forged := []byte(`{"since":0}` + "\n")
	for _, e := range decided.Entries {
		replace := func(a, b []byte) {
			e.Leaf = bytes.ReplaceAll(e.Leaf, a, b)
			e.Rows = bytes.ReplaceAll(e.Rows, base64.StdEncoding.AppendEncode(nil, a), base64.StdEncoding.AppendEncode(nil, b))
		}
		hashes := func(a, b [32]byte) { replace(a[:], b[:]) }
		leaf, err := audit.DecodeLeaf(e.Leaf)
		p.Check(err)

		proposal, _ := leaf.Hash(audit.TagProposalHash)
		switch signature, _ := leaf.Get(audit.TagVote); {
		case leaf.Op == audit.OpPolicy:
			replace([]byte(approved), []byte(wanted))
			hashes(policy.Digest("sealing", "orders", []byte(approved)), policy.Digest("sealing", "orders", []byte(wanted)))
		case leaf.Op == audit.OpVote && quorum.ProposalID(proposal) == unsigned:
			other := bytes.Clone(signature)
			other[len(other)-1] ^= 1
			replace(signature, other)
		default:
			replace(ours, theirs)
			hashes(sha256.Sum256(ours), sha256.Sum256(theirs))
		}

		line, err := json.Marshal(members{"entry": e})
		p.Check(err)
		forged = append(append(forged, line...), '\n')
	}
	p.Check(os.WriteFile(path, forged, 0o600))

	said := p.recover()
	t.Log(said)
	back, _, _ := strings.Cut(said, "Will be lost")
	for _, word := range []string{"intruder", "doubtful", "sealing orders", "swapped", "unsigned"} {
		if strings.Contains(back, word) {
			t.Errorf("ATTACK WORKED: %s comes back", word)
		}
	}
	intruder.Fails("403", "transit/encrypt/orders", members{"plaintext": ""})
	for _, key := range []string{"swapped", "unsigned"} {
		p.app.Fails("NotFound", "GetPublicKey", toSign(key))
	}
	for range 10 { // neither quota is in force
		p.app.Seals(1)
	}
	p.holds(p.KMS)
}

// Anyone who carries the request to the officers cannot have them sign other words than what its entries do.
func TestAttack_AUD_04_changedWords(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	p := newPast(t, "", 1)
	p.withinLostTime(func() {
		p.Machine("unsigned", "sealer")
		p.PutInForce(map[string]string{"sealing/orders": `{"per_hour":3000}`})
	})

	honest := filepath.Join(t.TempDir(), "request.json")
	p.Command(0, "recover", "audit-log-only", "--config", p.OverlayFile, "--request", honest, "--reason", "the disk died")

	for want, change := range map[string]func(*admin.RecoverParameters){
		`does not tell the officers "sealing orders`: func(d *admin.RecoverParameters) {
			d.Back = slices.DeleteFunc(d.Back, func(line string) bool { return strings.HasPrefix(line, "sealing") })
		},
		`does not tell the officers "service account unsigned`: func(d *admin.RecoverParameters) { d.NotBack = nil },
		"which would not be restored": func(d *admin.RecoverParameters) {
			d.Back = append(d.Back, "service account thief is revoked")
		},
	} {
		w, err := requests.ReadSignedApprovalFile(honest)
		p.Check(err)
		var decided admin.RecoverParameters
		p.Check(json.Unmarshal(w.Parameters, &decided))

		change(&decided)
		text, err := json.Marshal(decided)
		p.Check(err)

		w.Parameters, err = quorum.CanonicalParameters(text)
		p.Check(err)
		proposal, err := quorum.DecodeProposal(w.SignedApproval.Proposal)
		p.Check(err)

		proposal.Parameters = quorum.ParametersDigest(w.Parameters)
		w.SignedApproval.Proposal, err = proposal.Encode()
		p.Check(err)
		changed := filepath.Join(t.TempDir(), "request.json")
		p.Check(w.Save(changed))

		p.signFile(changed)
		if out := p.Command(4, "recover", "audit-log-only", "--config", p.OverlayFile, "--warrant", changed); !strings.Contains(out, want) {
			t.Errorf("the refusal lacks %q:\n%s", want, out)
		}
	}

	p.recover()
}

// A decision journal that came back with the database lacks what the intent journal knows.
func TestP12OldDecisionJournal(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	p := newPast(t, "", 1)
	path := p.withinLostTime(func() { p.happen(p.disabling()) })
	request := func() string {
		file := filepath.Join(t.TempDir(), "request.json")
		return p.Command(0, "recover", "audit-log-only", "--config", p.OverlayFile, "--request", file, "--reason", "the disk died")
	}
	if said := request(); strings.Contains(said, "WARNING") {
		t.Errorf("with the whole journal:\n%s", said)
	}

	whole := p.ReadFile(path)
	lastLine := strings.LastIndex(strings.TrimSuffix(whole, "\n"), "\n") + 1
	p.Check(os.Truncate(path, int64(lastLine)))
	if said := request(); !strings.Contains(said, "lacks at least 1 decisions") {
		t.Errorf("without its last line:\n%s", said)
	}
	p.Check(os.WriteFile(path, []byte(whole), 0o600))

	p.recover()
	p.Alarms = true
	p.Check(os.Remove(path))

	await.Until(t, "its removal raises an alarm", func() bool {
		out, _ := p.Try("status")
		return strings.Contains(out, "the decision journal was removed")
	})
}

// Without a decision journal a version of the lost time stays lost, but it is neither called a leftover nor numbered again.
func TestP12WithoutDecisionJournal(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	p := newPast(t, "", 1)
	p.Check(os.Remove(p.withinLostTime(func() { p.rotation(p.KMS) })))
	if said := p.recover(); !strings.Contains(said, "there is no decision journal") {
		t.Errorf("the request does not warn:\n%s", said)
	}
	if out := p.Command(7, "hsm", "check"); !strings.Contains(out, "orders.v2") || strings.Contains(out, "destroy") {
		t.Errorf("hsm check:\n%s", out)
	}

	id := p.Asked("key", "rotate", "orders")
	for _, officer := range []string{"officer-1", "officer-2"} {
		p.Command(0, append([]string{"approve", "sign", id}, site.CommandLine{T: t, S: p.Site}.Officer(officer)...)...)
	}

	await.Until(t, "the rotation is refused", func() bool { return strings.Contains(p.Command(0, "approve", "show", id), "may hold data") })
	p.Generate("orders.v3", "sealing", "HMAC-256")
	p.manifest()
	await.Until(t, "version 3 seals", func() bool {
		h, _ := blob.Parse(p.app.Do("Encrypt", site.ToEncrypt).CiphertextBlob)
		return h.Version == 3
	})
}

// A CA that was taken over in the lost time goes on with its revocations, and one below an outside root with its newest certificate.
func TestP12AdoptedCAs(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	p := newPast(t, "", 1)
	old, first, second := newOldCA(t, "Corp CA"), newOldCA(t, "Outer Root"), newOldCA(t, "Next Root")
	gone := old.issue("gone.corp.example")
	old.ca("-revoke", gone, "-crl_reason", "superseded")
	old.ca("-gencrl", "-out", old.in("crl.pem"))

	crl := func() (l *x509.RevocationList) {
		await.Until(t, "the CRL lists what the old CA revoked", func() bool {
			l = p.crlOrNil("corp")
			return l != nil && site.Revokes(l, serialIn(t, gone))
		})
		return l
	}

	var lost *x509.RevocationList
	p.withinLostTime(func() {
		old.adoptKey(p.Site)
		p.Decided("ca", "adopt", "corp", "--cert", old.in("ca.pem"), "--crl", old.in("crl.pem"))
		lost = crl()
		p.Decided("key", "create", "inner", "--purpose", "issuer", "--subject", "O=Corp,CN=Inner CA")
		for _, root := range []*oldCA{first, second} {
			p.Command(0, "ca", "csr", "inner", "--out", root.in("inner.csr"))
			root.ca("-in", root.in("inner.csr"), "-extensions", "below", "-notext", "-out", root.in("inner.pem"))
			p.Decided("ca", "import", "inner", "--cert", root.in("inner.pem"), "--chain", root.in("ca.pem"))
		}
	})

	t.Log(p.recover())
	if now := crl(); now.Number.Cmp(lost.Number) <= 0 || reasonOf(now, serialIn(t, gone)) != 4 {
		t.Errorf("CRL %v follows the lost %v, with %+v", now.Number, lost.Number, now.RevokedCertificateEntries)
	}

	for issuer, root := range map[string]*oldCA{"corp": old, "inner": second} {
		p.Command(0, "cert", "issue", "new.corp.example", "--issuer", issuer, "--out", root.in("new"))
		program.Must(t, nil, "openssl", "verify", "-CAfile", root.in("ca.pem"), "-untrusted", root.in("new.pem"), root.in("new.pem"))
	}

	p.holds(p.KMS)
}

// crlOrNil returns the CRL of an issuer, if it has one yet.
func (p *past) crlOrNil(issuer string) *x509.RevocationList {
	resp, err := await.Client.Get("http://" + p.HTTP + "/crl/" + issuer + ".crl")
	p.Check(err)
	defer resp.Body.Close()
	der, err := io.ReadAll(resp.Body)
	p.Check(err)
	l, _ := x509.ParseRevocationList(der)
	return l
}

func TestP12MembersAndShares(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	p := newPast(t, "", 1)
	gamma := strings.ReplaceAll("\n"+site.NewBackupToken(t, "gamma"), "\n  ", "\n")
	p.withinLostTime(func() {
		config := strings.Replace(p.Read("chancery.yaml"), "\nacme:", gamma+"acme:", 1)
		p.Check(os.WriteFile(filepath.Join(p.Dir, "chancery.yaml"), []byte(config), 0o600))
		p.Decided("hsm", "add", "gamma")
		p.happen(p.rotation)
		p.Command(0, "hsm", "drain", "alpha", "--reason", "it is old")
		p.Decided("hsm", "remove", "alpha")
		p.Decided("hsm", "split-so-pin", "beta")
	})

	said := p.recover()
	t.Log(said)
	p.Command(0, "hsm", "fence", "beta", "--reason", "only gamma is left")
	p.holds(p.KMS)
	if out := p.Command(0, "hsm", "list"); strings.Contains(out, "alpha") || !strings.Contains(said, "shares of the SO PIN") {
		t.Errorf("hsm list:\n%s", out)
	}
}
