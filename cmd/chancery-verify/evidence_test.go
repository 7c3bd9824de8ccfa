package main_test

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca/pkcs7"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/verifier/evidence"
)

// The day after the one on which a made ledger begins.
const theDay = "2026-09-22"

var documentKey = []byte("key of documents")

// aDay returns a ledger with a root and the key docs, whose clock is at the beginning of [theDay].
func aDay(t *testing.T) *made {
	l := newMade(t, nil)
	l.event(audit.OpKeyGenerate, func(f *audit.Fields) {
		f.Hash(audit.TagKey, sha256.Sum256(spkiOf(t, l.issuerKey)))
		f.Uint8(audit.TagPurpose, uint8(audit.PurposeIssuer))
		f.Text(audit.TagKeyName, "root")
		f.Hash(audit.TagGrant, genesisGrant())
	})
	l.root()
	l.born(l.granted(), documentKey, audit.PurposeDocument)
	l.doc(documentKey)

	l.now = time.Date(2026, 9, 22, 0, 0, 0, 0, time.UTC)
	return l
}

// nextDay ends [theDay] with an entry after it.
func (l *made) nextDay() {
	l.now = time.Date(2026, 9, 23, 0, 0, 0, 0, time.UTC)
	l.doc(documentKey)
}

// pack is unpacked evidence.
type pack struct {
	t   *testing.T
	dir string
	evidence.Summary
}

func (l *made) evidence(t *testing.T, seed string) pack {
	t.Helper()
	return l.evidenceOf(t, evidence.Order{Manifest: evidence.Manifest{Seed: seed}})
}

// evidenceOf completes an order for [theDay], and writes its evidence.
func (l *made) evidenceOf(t *testing.T, order evidence.Order) pack {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, evidence.LogFolder), os.DirFS(l.dir)); err != nil {
		t.Fatal(err)
	}

	order.Manifest.From = theDay
	order.Manifest.To = theDay
	order.Lint = func([]byte, string) string { return "" }
	order.Progress = func(_, _ uint64) error { return nil }

	summary, err := evidence.Write(dir, order)
	if err != nil {
		t.Fatalf("Write: %v", err)
	}
	return pack{t, dir, summary}
}

func (p pack) read(name string) string {
	b, err := os.ReadFile(filepath.Join(p.dir, name))
	expect.ErrorIs(p.t, "reading "+name, err, nil)
	return string(b)
}

// rows returns a table without its heading.
func (p pack) rows(name string) [][]string {
	rows, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(p.read(name), "\ufeff"))).ReadAll()
	expect.ErrorIs(p.t, "reading "+name, err, nil)
	return rows[1:]
}

func (p pack) replace(name, old, with string) {
	p.t.Helper()
	text := p.read(name)
	expect.Contains(p.t, name, text, old)
	write(p.t, p.dir, name, []byte(strings.Replace(text, old, with, 1)))
}

// zipped packs the files. more may add members.
func (p pack) zipped(more func(*zip.Writer)) string {
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	expect.ErrorIs(p.t, "packing", z.AddFS(os.DirFS(p.dir)), nil)
	if more != nil {
		more(z)
	}
	expect.ErrorIs(p.t, "packing", z.Close(), nil)

	dir := p.t.TempDir()
	write(p.t, dir, "evidence.zip", b.Bytes())
	return filepath.Join(dir, "evidence.zip")
}

func (p pack) key(name string) evidence.KeySummary {
	for _, k := range p.Keys {
		if k.Name == name {
			return k
		}
	}
	p.t.Fatalf("the summary has no key %s: %+v", name, p.Keys)
	return evidence.KeySummary{}
}

func TestEvidenceCountsOnlyThePeriod(t *testing.T) {
	l := aDay(t)
	for serial := range int64(67) {
		l.issue(100 + serial)
	}
	l.revoke(100)
	l.doc(documentKey)

	// This one is announced in the period, and done after it.
	l.now = time.Date(2026, 9, 22, 23, 59, 59, 998e6, time.UTC)
	l.doc(documentKey)
	l.nextDay()
	l.finish()

	p := l.evidence(t, "a seed")
	expect.Equal(t, "the verdict", p.Verdict(), "69 uses of keys, all accounted for.")
	expect.Equal(t, "uses of docs", p.key("docs").Uses, 2)
	expect.Equal(t, "certificates, revocations, sample", []uint64{p.Certificates, p.Revocations, p.Sampled}, []uint64{67, 1, 3})
	expect.Equal(t, "rows of signatures.csv", len(p.rows("signatures.csv")), 69)
	expect.Equal(t, "the first certificate's names", p.rows("certificates.csv")[0][9], "host.example")
	expect.Equal(t, "people with a role", len(p.rows("roles.csv")), 3)
	expect.Equal(t, "ceremonies, which were all the day before", len(p.rows("ceremonies.csv")), 0)

	program.VerifyExport(t, 0, p.dir)
	program.VerifyExport(t, 0, p.zipped(nil))

	if other := l.evidence(t, "another seed"); other.read("sample.csv") == p.read("sample.csv") {
		t.Error("another seed draws the same sample")
	}
}

func TestEvidenceNamesWhatIsNotAccountedFor(t *testing.T) {
	announce := func(l *made) uint64 {
		return l.intent(audit.OpCMS, audit.PurposeDocument, documentKey, []byte("text"), nil)
	}

	for name, c := range map[string]struct {
		story func(l *made)
		want  []evidence.Cause
		says  string
	}{
		"a failure has a known outcome": {
			func(l *made) { l.issue(7); l.closing(audit.KindFailed, announce(l), nil, nil, nil); l.nextDay() },
			nil, "2 uses of keys (1 failed)",
		},
		"a crash": {
			func(l *made) { l.closing(audit.KindOrphan, announce(l), nil, nil, nil); l.nextDay() },
			[]evidence.Cause{evidence.UnknownOutcome}, "not known whether the HSM signed for 1 use",
		},
		"the log ends first": {
			func(l *made) { announce(l) },
			[]evidence.Cause{evidence.NoOutcomeYet}, "The log in this file ends before the period does",
		},
		"an export of the key": {
			func(l *made) { l.exportKey(); l.nextDay() },
			[]evidence.Cause{evidence.Exported}, "does not see what that copy does",
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := aDay(t)
			c.story(l)
			l.finish()

			p := l.evidence(t, "seed")
			var causes []evidence.Cause
			for _, gap := range p.key("docs").Gaps {
				causes = append(causes, gap.Cause)
			}
			expect.Equal(t, "the gaps of docs", causes, c.want)
			expect.Contains(t, "the report", p.read("report.html"), c.says)
			program.VerifyExport(t, 0, p.dir)
		})
	}
}

func (l *made) exportKey() {
	key := sha256.Sum256(documentKey)
	raw := l.proposal(func(p *quorum.Proposal) { p.Acts = []string{fmt.Sprintf("export-key docs %x ab", key)} })
	l.propose(raw)
	_, grant := l.grant(raw, l.approve(raw, 0), l.approve(raw, 2))

	l.event(audit.OpKeyExport, func(f *audit.Fields) {
		f.Hash(audit.TagKey, key)
		f.Text(audit.TagKeyName, "docs")
		f.Text(audit.TagRecipient, "ab")
		f.Hash(audit.TagGrant, grant)
	})
}

func TestEvidenceNamesWhoApproved(t *testing.T) {
	l := aDay(t)
	l.exportKey()
	l.finish()

	p := l.evidence(t, "seed")
	ceremony := p.rows("ceremonies.csv")[0]
	expect.Equal(t, "the ceremony", []string{ceremony[2], ceremony[3], ceremony[6]},
		[]string{"key exported", "docs", "officer-1, officer-3"})
	expect.Equal(t, "the second vote", p.rows("votes.csv")[1][2:4], []string{"officer-3", "approves"})
}

func TestASignatureCannotHideBehindAnotherDate(t *testing.T) {
	l := aDay(t)
	l.doc(documentKey)

	then := l.now
	l.now = then.AddDate(0, -1, 0)
	l.doc(documentKey)
	l.now = then

	l.doc(documentKey)
	l.nextDay()
	l.finish()

	p := l.evidence(t, "seed")
	expect.Equal(t, "uses of docs", p.key("docs").Uses, 3)
	expect.Contains(t, "the report", p.read("report.html"), "2 are dated outside the period")
}

func TestASignatureCannotHideBetweenTwoPeriods(t *testing.T) {
	l := aDay(t)
	l.doc(documentKey)
	for _, year := range []int{2099, 2020} {
		l.now = time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)
		l.doc(documentKey)
	}
	l.nextDay()
	l.finish()

	p := l.evidence(t, "seed")
	expect.Equal(t, "uses of docs, and misdated entries", []uint64{p.key("docs").Uses, p.Misdated}, []uint64{3, 4})
}

func TestACRLThatLostARaceIsAccountedFor(t *testing.T) {
	l := aDay(t)
	issuer := spkiOf(t, l.issuerKey)
	intent := l.intent(audit.OpCRL, audit.PurposeIssuer, issuer, []byte("tbs"), func(f *audit.Fields) {
		f.Hash(audit.TagIssuer, sha256.Sum256(issuer))
		f.Uint64(audit.TagCRLNumber, 1)
		f.Uint64(audit.TagThisUpdate, uint64(l.now.Unix()))
		f.Uint64(audit.TagCovers, l.size)
	})
	l.closing(audit.KindOrphan, intent, nil, nil, func(_ *audit.Leaf, f *audit.Fields) {
		f.Text(audit.TagReason, "a signature was made and not released")
	})
	l.nextDay()
	l.finish()

	expect.Equal(t, "the verdict", l.evidence(t, "seed").Verdict(), "1 use of a key (1 failed), all accounted for.")
}

func TestAKeyFromNowhereIsNotAccountedFor(t *testing.T) {
	l := aDay(t)
	l.doc([]byte("a key that no entry names"))
	l.finish()

	gaps := l.evidence(t, "seed").WithGaps()
	expect.Equal(t, "keys with gaps", len(gaps), 1)
	expect.Equal(t, "its gaps", gaps[0].Gaps, evidence.Gaps{{Cause: evidence.Unnamed, Uses: 1}})
}

func TestAnEntryCannotBorrowApprovers(t *testing.T) {
	l := aDay(t)
	unrelated := l.granted()
	l.event(audit.OpKeyState, func(f *audit.Fields) {
		f.Hash(audit.TagKey, sha256.Sum256(documentKey))
		f.Text(audit.TagState, "disabled")
		f.Hash(audit.TagGrant, unrelated)
	})
	l.finish()

	expect.Contains(t, "who approved", l.evidence(t, "seed").rows("ceremonies.csv")[0][6], "not checked")
}

func TestAServiceAccountIsFollowedThroughItsCredentials(t *testing.T) {
	l := aDay(t)
	entry := func(digest byte, state, reason string) {
		l.event(audit.OpServiceAccount, func(f *audit.Fields) {
			f.Hash(audit.TagSubject, [32]byte{digest})
			f.Text(audit.TagState, state)
			f.Text(audit.TagReason, reason)
			f.List(audit.TagRoles, []byte("signer"))
			f.Uint64(audit.TagExpires, 1900000000)
		})
	}

	entry(1, "granted", "")
	entry(2, "granted", "credential b of ci replaces a")
	entry(1, "revoked", "switched")
	entry(3, "granted", "credential c of ci replaces b")
	entry(3, "revoked", "leaked")
	l.finish()

	rows := l.evidence(t, "seed").rows("service-accounts.csv")
	expect.Equal(t, "the number of accounts", len(rows), 1)
	expect.Equal(t, "its name, revocation and last entry", []string{rows[0][0], rows[0][5], rows[0][7]},
		[]string{"ci", "2026-09-22 00:00:00", fmt.Sprint(l.size - 1)})
}

func TestEvidenceStatesTheQuorumAndWhatACrashRevoked(t *testing.T) {
	l := aDay(t)
	l.orphan(0x77)
	l.finish()

	p := l.evidence(t, "seed")
	expect.Equal(t, "the quorum", p.rows("quorum.csv")[0][2:4], []string{"2", "officer-1, officer-2, officer-3"})
	expect.Equal(t, "the revoked serial", p.rows("revocations.csv")[0][4], "77")
}

func TestFilesAsPeopleBringThemAreNoViolation(t *testing.T) {
	l := aDay(t)
	c := l.certificate(100, l.now.AddDate(0, 1, 0))
	l.record(c, nil, nil)
	l.finish()
	p := l.evidence(t, "seed")
	dir := t.TempDir()

	note := l.note()
	wide := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(note)) {
		wide = binary.LittleEndian.AppendUint16(wide, unit)
	}
	for _, kept := range []string{"\ufeff" + strings.ReplaceAll(note, "\n", "\r\n"), strings.TrimSpace(note), note + "\n", string(wide)} {
		write(t, dir, "kept.txt", []byte(kept))
		program.VerifyExport(t, 0, "--trusted-checkpoint", filepath.Join(dir, "kept.txt"), p.dir)
	}

	chain, err := pkcs7.CertsOnly(c.Raw, l.issuer.Raw)
	expect.ErrorIs(t, "bundling the chain", err, nil)
	write(t, dir, "chain.p7b", chain)
	expect.Equal(t, "recorded certificates", len(program.VerifyExport(t, 0, p.dir, filepath.Join(dir, "chain.p7b")).Files), 2)

	whole, err := zip.OpenReader(p.zipped(nil))
	expect.ErrorIs(t, "opening the zip file", err, nil)
	defer whole.Close()

	var dotted bytes.Buffer
	z := zip.NewWriter(&dotted)
	_, err = z.Create("./")
	expect.ErrorIs(t, "listing the folder", err, nil)
	for _, member := range whole.File {
		member.Name = "./" + member.Name
		expect.ErrorIs(t, "copying a member", z.Copy(member), nil)
	}
	expect.ErrorIs(t, "packing", z.Close(), nil)
	write(t, dir, "dotted.zip", dotted.Bytes())
	program.VerifyExport(t, 0, filepath.Join(dir, "dotted.zip"))
}

func TestAKeptCheckpointMayComeThroughAPipe(t *testing.T) {
	l := aDay(t)
	dir := l.finish()
	program.Must(t, nil, "bash", "-c", `"$0" --any-ledger --trusted-checkpoint <(cat "$1/checkpoint") "$1"`, program.Verifier(t), dir)
}

func TestUsersTextStaysTextInEvidence(t *testing.T) {
	l := aDay(t)
	l.issue(100)
	l.event(audit.OpRevoke, func(f *audit.Fields) {
		f.Hash(audit.TagIssuer, sha256.Sum256(spkiOf(t, l.issuerKey)))
		f.Bytes(audit.TagSerial, []byte{100})
		f.Text(audit.TagRequester, "=1+1;@x<script>\u202e")
	})
	l.finish()

	p := l.evidence(t, "<b>")
	expect.Equal(t, "the cell", p.rows("revocations.csv")[0][7], "'=1+1;'@x<script>\uFFFD")
	expect.Lacks(t, "the report", p.read("report.html"), "<script>")
	expect.Lacks(t, "the report", p.read("report.html"), "<b>")
}

func TestForgedEvidenceIsRefused(t *testing.T) {
	l := aDay(t)
	l.issue(100)
	hidden, _ := l.doc(documentKey)
	l.nextDay()
	l.finish()
	bundle := "log/" + tilePath("entries", 0, l.size)

	withoutRow := func(p pack, name, beginning string) {
		_, rest, _ := strings.Cut(p.read(name), "\n"+beginning)
		row, _, _ := strings.Cut(rest, "\n")
		p.replace(name, beginning+row+"\n", "")
	}
	withoutEntry := func(p pack) {
		rest := []byte(p.read(bundle))
		var kept []byte
		for index := uint64(0); len(rest) > 0; index++ {
			n := 2 + int(rest[0])<<8 + int(rest[1])
			if index != hidden {
				kept = append(kept, rest[:n]...)
			}
			rest = rest[n:]
		}
		write(p.t, p.dir, bundle, kept)
	}
	remove := func(name string) func(pack) {
		return func(p pack) { expect.ErrorIs(p.t, "removing", os.Remove(filepath.Join(p.dir, name)), nil) }
	}

	for name, c := range map[string]struct {
		forge      func(pack)
		file, says string
	}{
		"a figure of a table": {
			func(p pack) { p.replace("signatures-by-key.csv", "docs,document,1,", "docs,document,0,") },
			"signatures-by-key.csv", "line 3 is not what the log gives",
		},
		"a figure of the report": {
			func(p pack) { p.replace("report.html", "2 uses", "1 uses") },
			"report.html", "is not what the log gives",
		},
		"a hidden row": {func(p pack) { withoutRow(p, "signatures.csv", fmt.Sprint(hidden, ",")) }, "signatures.csv", "line 3"},
		"an added row": {
			func(p pack) { write(p.t, p.dir, "votes.csv", []byte(p.read("votes.csv")+"9,,eve,approves,,\r\n")) },
			"votes.csv", "more than the log gives",
		},
		"no people":                {remove("log/chancery/roster.json"), "", "does not have the people"},
		"a missing table":          {remove("keys.csv"), "keys.csv", "it is missing"},
		"a missing entry":          {withoutEntry, "", "does not have the hash"},
		"a missing bundle":         {remove(bundle), "", "it is missing"},
		"a missing certificate":    {func(p pack) { write(p.t, p.dir, "log/chancery/certificates.bin", nil) }, "", "not in the export"},
		"another period":           {func(p pack) { p.replace("evidence.json", theDay, "2026-09-21") }, "", "line"},
		"a report of its own":      {func(p pack) { write(p.t, p.dir, "summary.html", nil) }, "summary.html", "nothing vouches for it"},
		"a report beside the log":  {func(p pack) { write(p.t, p.dir, "log/report.html", nil) }, "log/report.html", "nothing vouches"},
		"a finding that is hidden": {func(p pack) { p.replace("sample.csv", "passed", "fine") }, "sample.csv", "line 2"},
	} {
		t.Run(name, func(t *testing.T) {
			p := l.evidence(t, "seed")
			c.forge(p)

			for _, input := range []string{p.dir, p.zipped(nil)} {
				v := program.VerifyExport(t, 7, input).Violation
				if v == nil || c.file != "" && v.File != c.file || !strings.Contains(v.What, c.says) {
					t.Errorf("the violation is %+v, want %q about %q", v, c.says, c.file)
				}
			}
		})
	}
}

func TestFilesOfAFileManagerAreIgnoredWithANote(t *testing.T) {
	l := aDay(t)
	l.issue(100)
	l.finish()

	p := l.evidence(t, "seed")
	for _, name := range []string{".DS_Store", "._report.html", "log/Thumbs.db", "Desktop.ini"} {
		write(t, p.dir, name, []byte("icons"))
	}

	for _, input := range []string{p.dir, p.zipped(nil)} {
		notes := strings.Join(program.VerifyExport(t, 0, input).Notes, "\n")
		expect.Contains(t, "the notes", notes, "were ignored: 4")
	}
}

// The CA has signed something, let the auditor see a checkpoint, and then continued from before that signature.
func TestEvidenceOfALogThatHidesASignatureIsRefused(t *testing.T) {
	l := aDay(t)
	honest := *l
	honest.rng = append(honest.rng[:0:0], l.rng...)
	honest.bundle = nil
	honest.tiles = nil
	honest.doc(documentKey)
	seen := filepath.Join(t.TempDir(), "seen.txt")
	write(t, filepath.Dir(seen), "seen.txt", []byte(honest.note()))

	l.issue(100)
	l.nextDay()
	l.finish()
	packed := l.evidence(t, "seed").zipped(nil)

	program.VerifyExport(t, 0, "--trusted-checkpoint", packed, packed)
	broken(t, 0, "are not those of", "--trusted-checkpoint", seen, packed)
}

func TestEvidenceLacksACertificateThatWasSignedPastTheLog(t *testing.T) {
	l := aDay(t)
	l.issue(100)
	unrecorded := l.certificate(101, l.now.AddDate(0, 1, 0))
	l.finish()

	dir := t.TempDir()
	write(t, dir, "field.der", unrecorded.Raw)
	broken(t, l.size, "no done entry", l.evidence(t, "seed").zipped(nil), filepath.Join(dir, "field.der"))
}

func TestAnAmbiguousZipFileIsRefused(t *testing.T) {
	l := aDay(t)
	l.issue(100)
	l.finish()
	p := l.evidence(t, "seed")

	link := &zip.FileHeader{Name: "log/chancery/archived"}
	link.SetMode(fs.ModeSymlink)
	for says, header := range map[string]*zip.FileHeader{
		"has it twice":       {Name: "report.html"},
		"different programs": {Name: "../report.html"},
		"different things":   {Name: "log/chancery/archived", Extra: []byte("\x75\x70\x10\x00\x01crc_report.html")},
		"its name means":     {Name: "./", Extra: []byte("\x75\x70\x10\x00\x01crc_report.html")},
		"it is a link":       link,
	} {
		broken(t, 0, says, p.zipped(func(z *zip.Writer) {
			_, err := z.CreateHeader(header)
			expect.ErrorIs(t, "adding a member", err, nil)
		}))
	}
}

func TestEvidenceThatCannotBeJudged(t *testing.T) {
	l := aDay(t)
	l.issue(100)
	l.finish()
	p := l.evidence(t, "seed")

	whole, err := os.ReadFile(p.zipped(nil))
	expect.ErrorIs(t, "reading the zip file", err, nil)
	dir := t.TempDir()
	write(t, dir, "cut.zip", whole[:len(whole)/2])
	expect.Contains(t, "a cut file", program.VerifyExport(t, 1, filepath.Join(dir, "cut.zip")).Error, "download")

	later, _ := json.Marshal(map[string]any{"version": evidence.Version + 1, "from": 7})
	write(t, p.dir, evidence.ManifestFile, later)
	expect.Contains(t, "a later version", program.VerifyExport(t, 1, p.dir).Error, "newer than this program")
}
