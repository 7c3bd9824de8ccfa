package evidence

import (
	"archive/zip"
	"encoding/csv"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/verifier/check"
)

// Evidence that somebody has kept must verify for good. If this test fails, do not write the file again: compute version 1 as before,
// and give the change a new version.
func TestVersion1IsFrozen(t *testing.T) {
	z, err := zip.OpenReader("testdata/version1.zip")
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()

	summary, report, err := Verify(z, check.Options{})
	if err != nil {
		t.Fatalf("Verify(version1.zip) = %v, want nil", err)
	}
	if summary.Certificates == 0 || summary.Revocations == 0 {
		t.Errorf("the summary is %+v, want certificates and revocations", summary)
	}

	// A server could write version 1 in order to hide an incident.
	if notes := strings.Join(report.Notes, "\n"); !strings.Contains(notes, "omits incidents") {
		t.Errorf("the notes are %q, want a note about what version 1 omits", notes)
	}
}

// The same holds for version 2, once it is released. The file is the evidence of eventfulDay in the tests of chancery-verify.
func TestVersion2IsFrozen(t *testing.T) {
	z := must(zip.OpenReader("testdata/version2.zip"))
	defer z.Close()

	summary, _, err := Verify(z, check.Options{})
	if err != nil {
		t.Fatalf("Verify(version2.zip) = %v, want nil", err)
	}
	if summary.Incidents != 2 || len(summary.SignerGaps) != 1 {
		t.Errorf("the summary is %+v, want 2 incidents and a signer's alarm", summary)
	}
}

func TestALongTableContinuesInAnotherFile(t *testing.T) {
	dir := t.TempDir()
	long := newTable(toFolder(dir), "long", "Number")
	long.rows = rowsPerFile - 1
	long.add("last")
	long.add("first")
	if err := long.close(); err != nil {
		t.Fatal(err)
	}

	for name, want := range map[string]string{"long.csv": "\ufeffNumber\r\nlast\r\n", "long-2.csv": "\ufeffNumber\r\nfirst\r\n"} {
		if got, err := os.ReadFile(filepath.Join(dir, name)); string(got) != want {
			t.Errorf("%s = %q, %v; want %q", name, got, err, want)
		}
	}
}

func TestARecoveryIsAGapOfEachPeriodThatItTouches(t *testing.T) {
	period := span{first: 100, last: 200}
	for _, c := range []struct {
		kept, entry uint64
		gap         bool
	}{
		{kept: 50, entry: 99, gap: false},
		{kept: 50, entry: 100, gap: true},
		{kept: 150, entry: 150, gap: true},
		{kept: 201, entry: 201, gap: true}, // What was lost followed the period's last entry, and may have been in the period.
		{kept: 202, entry: 202, gap: false},
	} {
		gaps := gapsOfRecoveries([]check.Recovery{{Entry: c.entry, Kept: c.kept}}, period, Version)
		if got := len(gaps) > 0; got != c.gap {
			t.Errorf("a recovery at %d that kept %d entries is a gap: %v, want %v", c.entry, c.kept, got, c.gap)
		}
	}
}

func TestARecoveryWithoutAKnownLossClaimsNone(t *testing.T) {
	for _, c := range []struct {
		version int
		known   uint64
		want    string
	}{
		{2, 150, "lost no known entry"},
		{2, 151, "gave up entries"},
		{1, 150, "gave up entries"}, // Released files must still verify.
	} {
		gaps := gapsOfRecoveries([]check.Recovery{{Entry: 150, Kept: 150, Known: c.known}}, span{first: 100, last: 200}, c.version)
		if !strings.Contains(gaps.String(), c.want) {
			t.Errorf("version %d with %d known entries says %q, want %q", c.version, c.known, gaps, c.want)
		}
	}
}

func FuzzManifest(f *testing.F) {
	f.Add([]byte(`{"version":1,"from":"2026-12-01","to":"2026-12-31","seed":"s","stated":{"findings":{"7":"e_x"}}}`))
	f.Add([]byte(`{"version":3,"from":7}`))

	f.Fuzz(func(t *testing.T, text []byte) {
		m, err := parseManifest(text)
		if err != nil {
			return
		}

		encoded, err := m.encode()
		if err != nil {
			t.Fatalf("a manifest that was read cannot be written: %v", err)
		}
		if _, err := parseManifest(encoded); err != nil {
			t.Errorf("a manifest that was written cannot be read: %v", err)
		}
	})
}

func FuzzCell(f *testing.F) {
	for _, seed := range []string{"=1", `a;"=1`, "a\n=1", "; +1", "\xff"} {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, text string) {
		var file strings.Builder
		w := csv.NewWriter(&file)
		if err := w.WriteAll([][]string{{"first", inert(visible(text))}}); err != nil {
			t.Fatal(err)
		}

		if lines := strings.Count(file.String(), "\n"); lines != 1 {
			t.Errorf("%q takes %d lines, want 1", text, lines)
		}
		for cell := range strings.SplitSeq(strings.TrimPrefix(file.String(), "first,"), ";") {
			if startsFormula(cell) {
				t.Errorf("%q gives the formula %q", text, cell)
			}
		}
	})
}
