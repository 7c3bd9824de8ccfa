package main_test

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/verifier/evidence"
)

// signerReport records the report of a signer that has read all entries. more has the other members of its statement.
func (l *made) signerReport(key *ecdsa.PrivateKey, more string) {
	root := audit.Head{Size: l.size, Range: l.rng}.Root()
	statement := fmt.Appendf(nil, `{"ledger":"%x","time":"2026-09-22T10:00:00Z","size":%d,"root":"%s",%s}`,
		l.id[:], l.size, base64.StdEncoding.EncodeToString(root[:]), more)

	digest := audit.Digest("signer-report", statement)
	signature, err := ecdsa.SignASN1(rand.Reader, key, digest[:])
	expect.ErrorIs(l.t, "signing the report", err, nil)

	l.event(audit.OpCounts, func(f *audit.Fields) {
		f.Text(audit.TagNode, "node-1")
		f.List(audit.TagSignerReport, statement, spkiOf(l.t, key), signature)
	})
}

// belowVerdict returns the first part of the report, from its verdict on.
func (p pack) belowVerdict() string {
	_, rest, _ := strings.Cut(p.read("report.html"), `<p class="verdict">`)
	part, _, _ := strings.Cut(rest, "<h2>")
	return part
}

func TestEvidenceSaysThatNothingHappenedAndNoSignerChecked(t *testing.T) {
	l := aDay(t)
	l.doc(documentKey)
	l.finish()

	p := l.evidence(t, "seed")
	top := p.belowVerdict()
	expect.Contains(t, "the report", top, "records no alarm, repair, adoption of rows or recovery")
	expect.Contains(t, "the report", top, "No signer checked this period")
	out := program.Must(t, nil, program.Verifier(t), "--any-ledger", p.dir)
	expect.Contains(t, "the output", out, "note         no signer checked this period")
}

func TestEvidenceShowsASignersCheck(t *testing.T) {
	l := aDay(t)
	key := newECDSA(t)
	l.doc(documentKey)
	size := l.size
	l.signerReport(key, `"confirmed":1,"waiting":2`)
	l.nextDay()
	l.finish()

	p := l.evidence(t, "seed")
	fingerprint := fmt.Sprintf("%x", sha256.Sum256(spkiOf(t, key)))
	expect.Equal(t, "signers.csv", p.rows("signers.csv"),
		[][]string{{fingerprint, "node-1", "2026-09-22 10:00:00", fmt.Sprint(size), "1", "2", "0"}})
	expect.Equal(t, "the verdict", p.Verdict(), "1 use of a key, all accounted for.")
	expect.Lacks(t, "the report", p.belowVerdict(), "No signer checked")
	expect.Lacks(t, "the output", program.Must(t, nil, program.Verifier(t), "--any-ledger", p.dir), "no signer checked")
	program.VerifyExport(t, 0, p.zipped(nil))
}

const (
	releasePolicy = `{"approval":true,"description":"<script>"}`
	releaseLimits = `{"terms":{"ceilings":{"signing release":{"allowances":[{"per_hour":37}],"version":1}}}}`
)

// eventfulDay returns evidence with a policy, signing limits, a software HSM, a witness, a repair and a signer's alarm.
func eventfulDay(t *testing.T) pack {
	l := aDay(t)
	l.putInForce(releasePolicy)

	limits := quorum.ParametersDigest([]byte(releaseLimits))
	raw := l.proposal(func(p *quorum.Proposal) {
		p.Action = admin.SetSigningLimits
		p.Acts = []string{quorum.SetSigningLimitsAct()}
		p.Parameters = limits
	})
	l.decide(raw, l.cliVoter(0), l.cliVoter(1))

	// The evidence is not given the text of this request, which could have changed the signing limits.
	grant := l.grantFor("add-member gamma 77", "generate-key soft document P-256")
	l.member(grant, "77", "")
	l.event(audit.OpKeyGenerate, func(f *audit.Fields) {
		f.Hash(audit.TagKey, [32]byte{9})
		f.Uint8(audit.TagPurpose, uint8(audit.PurposeDocument))
		f.Text(audit.TagKeyName, "soft")
		f.Text(audit.TagMember, "gamma")
		f.Hash(audit.TagGrant, grant)
	})

	l.event(audit.OpConfig, func(f *audit.Fields) { *f = audit.RepairRows{Tables: []string{"revocation"}}.Entry("node-1").Fields })
	l.signerReport(newECDSA(t), `"alarm_count":1,"alarms":[`+
		`{"number":1,"time":"2026-09-22T09:00:00Z","kind":"missing","hsm":"gamma","text":"serial 2a;=1+1<script>\n"}]`)
	l.nextDay()
	l.finish()

	return l.evidenceOf(t, evidence.Order{
		Manifest: evidence.Manifest{Seed: "seed", Stated: evidence.Stated{
			Devices:   map[string]evidence.Device{"gamma 77": {Model: "SoftHSM <script>", Software: true}},
			Witnesses: []string{"=witness.example"},
		}},
		Texts: map[[32]byte][]byte{
			policy.Digest("signing", "release", []byte(releasePolicy)): []byte(releasePolicy),
			limits: []byte(releaseLimits),
		},
	})
}

func TestEvidenceHasRulesDevicesAndIncidents(t *testing.T) {
	p := eventfulDay(t)
	program.VerifyExport(t, 0, p.zipped(nil))

	expect.Lacks(t, "the verdict", p.Verdict(), "all accounted for")
	expect.Contains(t, "the verdict", p.Verdict(), "a key use that is missing from the log")
	expect.Equal(t, "the gap of docs", p.key("docs").Gaps[0].Cause, evidence.MissingUse)
	for _, want := range []string{
		"2 incidents", "rows were repaired", "findings revocation", "serial 2a", "1 key was in a software HSM", "1 text is missing",
	} {
		expect.Contains(t, "the beginning of the report", p.belowVerdict(), want)
	}

	expect.Contains(t, "the policy", p.rows("policies.csv")[0][5], `"approval": true`)
	expect.Equal(t, "the signing limit", p.rows("signing-limits.csv")[0][5], `[{"per_hour": 37}]`)
	expect.Equal(t, "the witnesses", p.rows("witnesses.csv"), [][]string{{"'=witness.example", "no"}})

	expect.Contains(t, "the alarm", p.rows("incidents.csv")[1][3], "serial 2a;'=1+1<script>\uFFFD")
	expect.Lacks(t, "the report", p.read("report.html"), "<script>")
}

func TestForgedRulesAndIncidentsAreRefused(t *testing.T) {
	fileOf := func(p pack, table string) string { return p.rows(table)[0][4] }

	for name, c := range map[string]struct {
		forge func(pack)
		file  string
	}{
		"a policy":        {func(p pack) { p.replace(fileOf(p, "policies.csv"), "true", "false") }, "policies.csv"},
		"a signing limit": {func(p pack) { p.replace(fileOf(p, "signing-limits.csv"), "37", "10") }, "signing-limits.csv"},
		"a removed policy": {
			func(p pack) { expect.ErrorIs(p.t, "removing", os.RemoveAll(filepath.Join(p.dir, "policies")), nil) }, "policies.csv",
		},
		"an added policy": {func(p pack) { write(p.t, p.dir, "policies/7-profile-web.json", []byte("{}")) }, "policies/7-profile-web.json"},
		"an incident":     {func(p pack) { p.replace("incidents.csv", "repaired", "checked") }, "incidents.csv"},
	} {
		t.Run(name, func(t *testing.T) {
			p := eventfulDay(t)
			c.forge(p)
			if v := program.VerifyExport(t, 7, p.dir).Violation; v == nil || v.File != c.file {
				t.Errorf("the violation is %+v, want one about %s", v, c.file)
			}
		})
	}
}
