package e2e

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// TestExport makes a CA, has officers approve a key, issues, signs and revokes, exports
// the ledger, has chancery-verify check it, and changes the export in many ways.
func TestExport(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.Start()
	at := []string{"--dir", s.Dir}
	cli := site.CommandLine{T: t, S: s}
	c, token := s.Client(), s.Token()
	cli.Approve(nil, "key", "create", "contracts", "--purpose", "document", "--algorithm", "P-256")
	out := filepath.Join(t.TempDir(), "export")
	export := func(args ...string) string {
		s.AwaitCheckpoint()
		t.Helper()
		return program.Must(t, nil, program.Chancery,
			append([]string{"audit", "export", "--dir", s.Dir, "--config", s.OverlayFile, "--out", out}, args...)...)
	}
	var certs []string // files
	save := func(i site.Issued) string {
		name := filepath.Join(t.TempDir(), i.Serial+".pem")
		if err := os.WriteFile(name, []byte(i.Certificate), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	issue := func(n int) (last site.Issued) {
		t.Helper()
		for k := range n {
			i, err := s.Issue(c, token, fmt.Sprintf("host%d.example.com", k))
			if err != nil {
				t.Fatal(err)
			}
			certs, last = append(certs, save(i)), i
		}
		return last
	}
	revoked := issue(3)
	if _, err := s.API(c, token, "POST", "/api/v1/certificates/"+revoked.Serial+"/revoke", map[string]any{"reason": "superseded"},
		nil); err != nil {
		t.Fatal(err)
	}
	s.AwaitRevoked(revoked.Serial)
	doc := filepath.Join(t.TempDir(), "contract.txt")
	if err := os.WriteFile(doc, []byte("a contract"), 0o600); err != nil {
		t.Fatal(err)
	}
	program.Must(t, nil, program.Chancery, append([]string{"sign", doc, "--key", "contracts"}, at...)...)

	var first program.Verdict
	t.Step("an export verifies", func() {
		export()
		first = program.VerifyExport(t, 0, append([]string{out, doc + ".p7s"}, certs...)...)
		expect.Equal(t, "the verdict: Grants", first.Grants, 1)
		if first.Certificates < 5 {
			t.Errorf("the verdict: Certificates is %v, want at least 5", first.Certificates)
		}
		expect.Equal(t, "the verdict: Revocations", first.Revocations, 1)
		expect.Equal(t, "the verdict: CRLs", first.CRLs, 2)
		if len(first.Files) != 4 {
			t.Fatalf("the verdict: got %d files, want 4: %+v", len(first.Files), first.Files)
		}
		if first.Files[0].Index == 0 {
			t.Error("the verdict: entry of the first file is 0, want it set")
		}
		if len(first.Notes) > 0 {
			t.Errorf("the verdict: got the notes %+v, want none", first.Notes)
		}

		if rep := s.AuditVerify(); rep.Ledger != first.Ledger || rep.Origin != first.Origin || rep.Certificates != first.Certificates {
			t.Errorf("audit verify says %+v, chancery-verify %+v", rep, first)
		}

		program.VerifyExport(t, 0, "--ledger", first.Ledger, out)
		broken(t, 0, "not the expected one", "--ledger", strings.Repeat("0", 64), out)
		foreignTiles(t, out)
	})

	t.Step("audit why explains a certificate", func() {
		why := program.Must(t, nil, program.Chancery, append([]string{"audit", "why", certs[2]}, at...)...)
		for _, want := range []string{revoked.Serial, "api:admin-token", "superseded", "key", "checked", "digest"} {
			if !strings.Contains(why, want) {
				t.Errorf("audit why lacks %q:\n%s", want, why)
			}
		}

		stranger := filepath.Join(t.TempDir(), "stranger.pem")
		if err := os.WriteFile(stranger, []byte(foreignCertificate(t, revoked.Serial)), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, code := program.Run(t, nil, program.Chancery, append([]string{"audit", "why", stranger}, at...)...); code != 1 ||
			!strings.Contains(out, "no issuer of this audit log signed it") {
			t.Errorf("audit why of a foreign certificate: %d %s", code, out)
		}
		program.VerifyExport(t, 7, out, stranger)
	})

	var second program.Verdict
	t.Step("a verification continues from the last one", func() {
		// A later export into the same folder, and a verification that continues.
		state := filepath.Join(t.TempDir(), "state")
		program.VerifyExport(t, 0, "--state", state, out)
		trusted := filepath.Join(t.TempDir(), "checkpoint")
		site.CopyFile(t, filepath.Join(out, "checkpoint"), trusted)

		old := filepath.Join(t.TempDir(), "old")
		copyTree(t, out, old)
		issue(150) // beyond a bundle of 256 entries
		export()
		second = program.VerifyExport(t, 0, "--state", state, "--trusted-checkpoint", trusted, out)
		full := program.VerifyExport(t, 0, "--trusted-checkpoint", trusted, out)
		if second.From != first.Size || second.Size <= 256 || full.Size != second.Size || full.Root != second.Root ||
			full.Certificates != second.Certificates || full.Revocations != second.Revocations {
			t.Errorf("the incremental run must continue the first beyond entry 256, and agree:\nincremental %+v\nwhole       %+v",
				second, full)
		}
		if v := program.VerifyExport(t, 0, "--state", state, "--trusted-checkpoint", trusted, out); v.From != second.Size { // nothing new
			t.Errorf("with nothing new the verifier begins at entry %d, want %d", v.From, second.Size)
		}

		_, err := os.Stat(filepath.Join(out, "tile", "entries", fmt.Sprintf("000.p/%d", first.Size)))
		expect.ErrorIs(t, "the partial bundle of the older export", err, os.ErrNotExist)

		newer := filepath.Join(t.TempDir(), "newer")
		site.CopyFile(t, filepath.Join(out, "checkpoint"), newer)
		broken(t, first.Size, "cut off", "--trusted-checkpoint", newer, old)
		broken(t, first.Size, "cut off", "--state", state, old)
		broken(t, first.Size, "cut off", "--state", state, old, certs[0]) // all is read, and checked against the earlier run too
	})

	whole.Run("a changed export is noticed", func(t *testing.T) { tamperExport(t, out, second.Size, c2spEntry(t, out)) })
	t.Step("entries are exported as lines", func() { exportLines(t, s, second.Size) })

	var broke string
	t.Step("an interrupted export is refused, then finished", func() {
		// An export that was interrupted is refused, and finished by the next one.
		broke = filepath.Join(t.TempDir(), "broke")
		copyTree(t, out, broke)
		edit(t, broke, "chancery/export.json", func(b []byte) []byte {
			return bytes.Replace(b, []byte(`"complete": true`), []byte(`"complete": false`), 1)
		})
		edit(t, broke, "tile/entries/000", func(b []byte) []byte { b[100] ^= 1; return b })

		program.VerifyExport(t, 1, broke)
		out = broke
		export()
		program.VerifyExport(t, 0, broke)
		if out, code := program.Run(t, nil, program.Chancery, "audit", "export", "--dir", s.Dir, "--out", s.Dir); code != 1 ||
			!strings.Contains(out, "not empty") {
			t.Errorf("export into another folder: %d %s", code, out)
		}
	})

	t.Step("another history is never replaced", func() {
		// What shows another history, or another ledger, is never replaced.
		for _, witness := range []struct {
			file string
			edit func([]byte) []byte
			code int
			says string
		}{
			{"checkpoint", func(b []byte) []byte { // with another root
				lines := strings.SplitAfterN(string(b), "\n", 4)
				lines[2] = strings.Repeat("A", 43) + "=\n"
				return []byte(strings.Join(lines, ""))
			}, 7, "other entries under the same audit log ID"},
			{"chancery/export.json", func(b []byte) []byte {
				return bytes.Replace(b, []byte(second.Ledger), []byte(strings.Repeat("0", 64)), 1)
			}, 1, "another audit log"},
		} {
			kept := filepath.Join(t.TempDir(), "kept")
			copyTree(t, broke, kept)
			edit(t, kept, witness.file, witness.edit)

			before := program.Must(t, nil, "sh", "-c", "cd "+kept+" && find . -type f -exec sha256sum {} + | sort")
			if out, code := program.Run(t, nil, program.Chancery, "audit", "export", "--dir", s.Dir, "--out", kept); code != witness.code ||
				!strings.Contains(out, witness.says) {
				t.Errorf("export over another %s: %d %s", witness.file, code, out)
			}
			if after := program.Must(t, nil, "sh", "-c", "cd "+kept+" && find . -type f -exec sha256sum {} + | sort"); after != before {
				t.Errorf("the export with another %s was changed", witness.file)
			}
		}
	})
}

// foreignTiles reads an export with package tlog alone, as any reader of tlog-tiles may.
func foreignTiles(t testing.TB, dir string) {
	t.Helper()

	entry := c2spEntry(t, dir)
	_, origin, keys, err := audit.OpenGenesis(entry(0))
	if err != nil {
		t.Fatal(err)
	}

	key, err := audit.NoteVerifier(origin, keys[0])
	if err != nil {
		t.Fatal(err)
	}

	text, err := os.ReadFile(filepath.Join(dir, "checkpoint"))
	if err != nil {
		t.Fatal(err)
	}
	n, err := note.Open(text, note.VerifierList(key))
	if err != nil {
		t.Fatal(err)
	}

	var size int64
	var root string
	if _, err := fmt.Sscanf(n.Text, origin+"\n%d\n%s\n", &size, &root); err != nil {
		t.Fatal(err)
	}

	hash, err := tlog.ParseHash(root)
	if err != nil {
		t.Fatal(err)
	}

	r := tlog.TileHashReader(tlog.Tree{N: size, Hash: hash}, foreignReader(dir))
	for _, i := range []int64{0, 1, size / 2, size - 1} {
		proof, err := tlog.ProveRecord(size, i, r)
		if err == nil {
			err = tlog.CheckRecord(proof, size, hash, i, tlog.RecordHash(entry(uint64(i))))
		}
		if err != nil {
			t.Errorf("entry %d: %v", i, err)
		}
	}
}

type foreignReader string

func (d foreignReader) Height() int                     { return 8 }
func (d foreignReader) SaveTiles([]tlog.Tile, [][]byte) {}
func (d foreignReader) ReadTiles(want []tlog.Tile) (out [][]byte, err error) {
	for _, w := range want {
		b, err := os.ReadFile(filepath.Join(string(d), "tile", strings.TrimPrefix(w.Path(), "tile/8/"))) // C2SP leaves the height out
		if err != nil {
			return nil, err
		}
		out = append(out, b)
	}
	return out, nil
}

// c2spEntry reads single entries of an export.
func c2spEntry(t testing.TB, dir string) func(uint64) []byte {
	return func(i uint64) []byte {
		t.Helper()
		b, _ := bundleOf(t, dir, i)
		for range i % 256 {
			b = b[2+binary.BigEndian.Uint16(b):]
		}
		return b[2 : 2+binary.BigEndian.Uint16(b)]
	}
}

// bundleOf returns the bundle of an entry and its name in the folder.
func bundleOf(t testing.TB, dir string, i uint64) (b []byte, name string) {
	t.Helper()

	name = fmt.Sprintf("tile/entries/%03d", i/256)
	b, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		found, _ := filepath.Glob(filepath.Join(dir, name+".p", "*"))
		if len(found) != 1 {
			t.Fatalf("no bundle %s: %v", name, err)
		}
		name = name + ".p/" + filepath.Base(found[0])
		if b, err = os.ReadFile(found[0]); err != nil {
			t.Fatal(err)
		}
	}

	return b, name
}

// tamperExport changes copies of an export and expects the first bad entry named.
func tamperExport(t *testing.T, dir string, size uint64, entry func(uint64) []byte) {
	fresh := func(t *testing.T) string {
		d := filepath.Join(t.TempDir(), "x")
		copyTree(t, dir, d)
		return d
	}

	split := func(b []byte) (out [][]byte) {
		for len(b) > 0 {
			n := 2 + int(binary.BigEndian.Uint16(b))
			out, b = append(out, b[:n:n]), b[n:]
		}
		return out
	}

	bundle := func(t *testing.T, d string, i uint64, fn func([][]byte) [][]byte) {
		b, name := bundleOf(t, dir, i)
		write(t, d, name, bytes.Join(fn(split(b)), nil))
	}

	var cert, crl uint64 // done entries
	for i := range size {
		l, err := audit.DecodeLeaf(entry(i))
		if err != nil {
			t.Fatal(err)
		}

		if l.Kind == audit.KindDone && l.Op == audit.OpCertificate {
			cert = i
		}
		if l.Kind == audit.KindDone && l.Op == audit.OpCRL {
			crl = i
		}
	}

	records := func(t *testing.T, d string, fn func(index uint64, der []byte) [][]byte) {
		edit(t, d, "chancery/certificates.bin", func(b []byte) (out []byte) {
			for len(b) > 0 {
				n := 12 + int(binary.BigEndian.Uint32(b[8:]))
				for _, r := range fn(binary.BigEndian.Uint64(b), b[:n:n]) {
					out = append(out, r...)
				}
				b = b[n:]
			}
			return out
		})
	}

	const i = 77
	for name, x := range map[string]struct {
		index uint64
		says  string
		do    func(t *testing.T, d string)
	}{
		"an octet of an entry": {i, "hash", func(t *testing.T, d string) {
			bundle(t, d, i, func(e [][]byte) [][]byte { e[i] = flip(e[i]); return e })
		}},
		"an entry deleted": {i, "hash", func(t *testing.T, d string) {
			bundle(t, d, i, func(e [][]byte) [][]byte { return append(e[:i:i], e[i+1:]...) })
		}},
		"two entries swapped": {i, "hash", func(t *testing.T, d string) {
			bundle(t, d, i, func(e [][]byte) [][]byte { e[i], e[i+3] = e[i+3], e[i]; return e })
		}},
		"an entry inserted": {i, "hash", func(t *testing.T, d string) {
			bundle(t, d, i, func(e [][]byte) [][]byte { return append(e[:i:i], append([][]byte{e[3]}, e[i:]...)...) })
		}},
		"an entry twice": {i + 1, "hash", func(t *testing.T, d string) {
			bundle(t, d, i, func(e [][]byte) [][]byte { return append(e[:i+1:i+1], e[i:]...) })
		}},
		"the last entry cut off": {size - 1, "missing", func(t *testing.T, d string) {
			bundle(t, d, size-1, func(e [][]byte) [][]byte { return e[:len(e)-1] })
		}},
		"the last bundle cut off": {size / 256 * 256, "missing", func(t *testing.T, d string) {
			_, name := bundleOf(t, dir, size-1)
			if err := os.Remove(filepath.Join(d, name)); err != nil {
				t.Fatal(err)
			}
		}},
		"an entry behind the last": {size, "bytes follow", func(t *testing.T, d string) {
			bundle(t, d, size-1, func(e [][]byte) [][]byte { return append(e, e[0]) })
		}},
		"an entry and its tile": {0, "", func(t *testing.T, d string) {
			bundle(t, d, i, func(e [][]byte) [][]byte { e[i] = flip(e[i]); return e })
			e := flip(append([]byte{0, 0}, entry(i)...))[2:]
			edit(t, d, "tile/0/000", func(b []byte) []byte { h := tlog.RecordHash(e); copy(b[32*i:], h[:]); return b })
		}},
		"an octet of a tile": {i, "hash", func(t *testing.T, d string) {
			edit(t, d, "tile/0/000", func(b []byte) []byte { b[32*i] ^= 1; return b })
		}},
		"an octet of an upper tile": {0, "tile 1/0", func(t *testing.T, d string) {
			edit(t, d, fmt.Sprintf("tile/1/000.p/%d", size/256), func(b []byte) []byte { b[0] ^= 1; return b })
		}},
		"the checkpoint's root": {size, "not signed", func(t *testing.T, d string) {
			edit(t, d, "checkpoint", func(b []byte) []byte {
				l := bytes.SplitN(b, []byte("\n"), 4)
				l[2] = base64.StdEncoding.AppendEncode(nil, flip(must1(base64.StdEncoding.AppendDecode(nil, l[2]))))
				return bytes.Join(l, []byte("\n"))
			})
		}},
		"a certificate added": {3, "names it as its done", func(t *testing.T, d string) {
			records(t, d, func(index uint64, r []byte) [][]byte {
				if index == cert {
					return [][]byte{r, r}
				}
				return [][]byte{r}
			})

			edit(t, d, "chancery/certificates.bin", func(b []byte) []byte {
				extra := append(binary.BigEndian.AppendUint64(nil, 3), b[8:12+binary.BigEndian.Uint32(b[8:])]...)
				return append(extra, b...)
			})
		}},
		"a certificate twice": {cert, "two certificates", func(t *testing.T, d string) {
			records(t, d, func(index uint64, r []byte) [][]byte {
				if index == cert {
					return [][]byte{r, r}
				}
				return [][]byte{r}
			})
		}},
		"a certificate taken away": {cert, "not in the export", func(t *testing.T, d string) {
			records(t, d, func(index uint64, r []byte) [][]byte {
				if index == cert {
					return nil
				}
				return [][]byte{r}
			})
		}},
		"a certificate changed": {cert, "not the one that was recorded", func(t *testing.T, d string) {
			records(t, d, func(index uint64, r []byte) [][]byte {
				if index == cert {
					r[len(r)-1] ^= 1
				}
				return [][]byte{r}
			})
		}},
		"the CRLs taken away": {0, "not in the export", func(t *testing.T, d string) { write(t, d, "chancery/crls.bin", nil) }},
		"a CRL changed": {crl, "not the one that it records",
			func(t *testing.T, d string) { edit(t, d, "chancery/crls.bin", lastCRL) }},
		"a quorum of one": {0, "officers or the quorum", func(t *testing.T, d string) {
			edit(t, d, "chancery/roster.json", func(b []byte) []byte {
				return bytes.Replace(b, []byte(`"quorum": 2`), []byte(`"quorum": 1`), 1)
			})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			d := fresh(t)
			x.do(t, d)
			switch v := program.VerifyExport(t, 7, d); {
			case v.Violation == nil:
			case !strings.Contains(v.Violation.What, x.says):
				t.Errorf("entry %d: %s; want %q", v.Violation.Index, v.Violation.What, x.says)
			case x.index > 0 && v.Violation.Index != x.index: // 0: it depends on which checkpoints there are
				t.Errorf("entry %d: %s; want entry %d", v.Violation.Index, v.Violation.What, x.index)
			}
		})
	}

	// A certificate that nobody recorded, and files that are not certificates.
	stray := filepath.Join(t.TempDir(), "stray.pem")
	if err := os.WriteFile(stray, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("0\x03abc")}), 0o600); err != nil {
		t.Fatal(err)
	}
	if v := program.VerifyExport(t, 7, dir, stray); v.Violation != nil && v.Violation.File != stray {
		t.Errorf("got the violation %+v, want one about %s", v.Violation, stray)
	}

	program.VerifyExport(t, 1, dir, filepath.Join(dir, "checkpoint"))
	program.VerifyExport(t, 1, filepath.Join(dir, "nothing"))
}

func flip(b []byte) []byte { b = bytes.Clone(b); b[len(b)-1] ^= 1; return b }

// lastCRL flips a bit in the last of crls.bin; the order there is that of issuers' names.
func lastCRL(b []byte) []byte {
	first := 4 + int(binary.BigEndian.Uint32(b))
	b[first-1] ^= 1
	return b
}

// exportLines checks the exports for log systems.
func exportLines(t testing.TB, s *site.Site, size uint64) {
	t.Helper()

	args := []string{"audit", "export", "--dir", s.Dir, "--config", s.OverlayFile, "--format"}
	stdout := func(args ...string) []byte {
		t.Helper()
		out, err := exec.Command(program.Chancery, args...).Output()
		if err != nil {
			t.Fatal(err)
		}
		return out
	}

	sc := bufio.NewScanner(bytes.NewReader(stdout(append(args, "jsonl")...)))
	entry := c2spEntryOf(s, t) // afterwards, as the ledger may grow
	sc.Buffer(nil, 1<<20)

	var n uint64
	for ; sc.Scan(); n++ {
		var l struct {
			Index    uint64
			TreeSize uint64 `json:"tree_size"`
			Time     time.Time
			Kind, Op string
			LeafHash string `json:"leaf_hash"`
			Fields   map[string]any
		}
		if err := json.Unmarshal(sc.Bytes(), &l); err != nil {
			t.Fatal(err)
		}

		h := sha256.Sum256(append([]byte{0}, entry(n)...))
		if l.Index != n || l.TreeSize < size || l.Time.IsZero() || l.Kind == "" || l.Op == "" || l.LeafHash != hex.EncodeToString(h[:]) {
			t.Fatalf("line %d must have that index, a tree, a time, a kind, an operation and the entry's hash: %s", n, sc.Text())
		}
		if n == 0 && (l.Kind != "genesis" || l.Fields["mode"] != 1.0 || l.Fields["acts"] == nil) {
			t.Errorf("the first line must be the genesis, with its mode and acts: %s", sc.Text())
		}
	}

	if n < size {
		t.Errorf("%d lines of %d entries", n, size)
	}

	file := filepath.Join(t.TempDir(), "siem.log")
	program.Must(t, nil, program.Chancery, append(args, "syslog", "--from", "7", "--out", file)...)
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}

	rfc5424 := regexp.MustCompile(
		`^<(110|108)>1 \d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z \S+ chancery - [a-z-]+ \[chancery@32473 index="\d+" tree_size="\d+"( ` +
			`[a-z_0-9]+="([^"\\\]]|\\["\\\]])*")+\] entry `)

	k := 7
	for l := range strings.Lines(string(b)) {
		if !rfc5424.MatchString(l) || !strings.Contains(l, fmt.Sprintf(`index="%d"`, k)) {
			t.Fatalf("line of entry %d: %s", k, l)
		}
		k++
	}

	if uint64(k) < size {
		t.Errorf("syslog ends at entry %d of %d", k, size)
	}
}

func c2spEntryOf(s *site.Site, t testing.TB) func(uint64) []byte {
	db := s.Database()
	head, err := db.Head(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	var all [][]byte
	err = db.Leaves(t.Context(), 0, head.Size, func(_ uint64, b []byte) error { all = append(all, bytes.Clone(b)); return nil })
	if err != nil {
		t.Fatal(err)
	}

	return func(i uint64) []byte { return all[i] }
}

func copyTree(t testing.TB, from, to string) {
	t.Helper()
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
}

func edit(t testing.TB, dir, name string, fn func([]byte) []byte) {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, filepath.FromSlash(name)))
	if err != nil {
		t.Fatal(err)
	}
	write(t, dir, name, fn(b))
}
