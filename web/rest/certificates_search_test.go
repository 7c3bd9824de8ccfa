package rest_test

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
	. "chancery/test/kit/webtest"
)

// No cell of an export is a formula (OWASP, CSV injection), whatever someone had certified.
//
// Threat (API and console): Spreadsheet formula in a name. Defence: escaped on export.
func TestAttack_CSVFormulas(t *testing.T) {
	f := NewFixture(t)
	odd := []string{
		`=HYPERLINK("http://evil.example")`, "+1", "-1", "@SUM(A1)", "\t=1", "\r=1", `a","=1+1`, "a\n=1",
		`uri:https://a/;=cmd|'/c calc'!A1`, "\uff1d1+1", "dns:a;\t@x",
	}
	f.CA.Newest = nil
	for i, r := range odd {
		f.CA.Newest = append(f.CA.Newest, &ca.Certificate{Serial: "4f2a", Issuer: r, Profile: r, Requester: r, Done: uint64(100 - i)})
	}

	w := f.Do(Call{Path: "/api/v1/certificates.csv"})
	rows, err := csv.NewReader(w.Body).ReadAll()
	if err != nil || len(rows) != len(odd)+1 || !strings.HasPrefix(w.Header().Get("Content-Type"), "text/csv") {
		t.Fatalf("got %d rows, %v; want %d as text/csv", len(rows), err, len(odd)+1)
	}

	for _, row := range rows {
		// as spreadsheets in many languages split it
		for _, cell := range strings.FieldsFunc(strings.Join(row, ";"), func(r rune) bool { return r == ';' }) {
			if cell != "" && strings.ContainsRune("=+-@\t\r\uff1d", []rune(cell)[0]) {
				t.Errorf("ATTACK WORKED: %q", cell)
			}
		}
	}
}

// An export that breaks off does not look complete to the receiver.
func TestExportBreaksOff(t *testing.T) {
	f := NewFixture(t)
	f.CA.Newest = nil
	for i := range 1200 {
		f.CA.Newest = append(f.CA.Newest, &ca.Certificate{Serial: "4f2a", Done: uint64(5000 - i)})
	}

	n := strings.Count(f.Do(Call{Path: "/api/v1/certificates.jsonl"}).Body.String(), "\n")
	expect.Equal(t, "certificates.jsonl: lines", n, 1200)
	defer func() {
		if err, _ := recover().(error); !errors.Is(err, http.ErrAbortHandler) {
			t.Errorf("the answer ends as if it were whole: %v", err)
		}
	}()

	f.CA.FailAfter = 2
	f.Do(Call{Path: "/api/v1/certificates.jsonl"})
}

// openssl reads what is downloaded, and finds the whole chain in it.
func TestPKCS7(t *testing.T) {
	tier.Journey(t)
	f := NewFixture(t)
	file := filepath.Join(t.TempDir(), "chain.p7c")
	if err := os.WriteFile(file, f.Do(Call{Path: "/api/v1/certificates/4f2a/certificate.p7c"}).Body.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("openssl", "pkcs7", "-inform", "DER", "-in", file, "-print_certs").CombinedOutput()
	if err != nil || strings.Count(string(out), "BEGIN CERTIFICATE") != 2 {
		t.Errorf("openssl pkcs7 = %v, want it to find two certificates:\n%s", err, out)
	}
}

func TestExpiryByWeek(t *testing.T) {
	f := NewFixture(t)
	today := func() string { return time.Now().UTC().Format(time.DateOnly) }
	before := today()
	m := Decode(t, f.Do(Call{Path: "/api/v1/certificates/expiry"}))
	rows := m["expiry"].([]any)
	row := rows[0].(map[string]any)
	if len(rows) != 1 {
		t.Errorf("the expiry by week: got %d rows, want 1: %+v", len(rows), rows)
	}
	expect.Equal(t, "the expiry by week: certificates", row["certificates"], 5.0)
	expect.Equal(t, "the expiry by week: renewed", row["renewed"], 3.0)
	if row["from"] != before && row["from"] != today() {
		t.Errorf("the expiry by week: it begins on %v, want today", row["from"])
	}
}

// counting revokes what a search finds, as the CA does, and says which.
type counting struct {
	*FakeCA
	revoked *[]string
}

func (c counting) RevokeFound(ctx context.Context, r revocation.BulkRequest, q ca.Query) (res revocation.BulkResult, err error) {
	// issued concurrently
	c.Newest = append([]*ca.Certificate{
		{Serial: "99", Issuer: "issuing", Profile: "tls-server", DER: PKI().Leaf, NotAfter: time.Now().Add(time.Hour), Done: 99},
	}, c.Newest...)
	q.Limit = 100

	page, err := c.Certificates(ctx, q)
	for _, f := range page.Certificates {
		if r.May(f) == nil && r.Counted(f) == nil {
			*c.revoked = append(*c.revoked, f.Serial)
		}
	}

	return res, err
}

// One person revokes exactly the certificates that were counted: none that has expired, none that is issued while the request
// runs.
func TestRevokesWhatWasCounted(t *testing.T) {
	var revoked []string
	f := NewFixture(t, func(c *Parts) { c.CA = counting{c.CA.(*FakeCA), &revoked} })
	f.CA.Newest = nil

	for i, end := range []time.Duration{time.Hour, -time.Hour, -2 * time.Hour} {
		f.CA.Newest = append(f.CA.Newest, &ca.Certificate{
			Serial: fmt.Sprint(50 - i), Issuer: "issuing", Profile: "tls-server", DER: PKI().Leaf, NotAfter: time.Now().Add(end),
			Done: uint64(50 - i),
		})
	}

	if w := f.Do(Call{
		Method: "POST", Path: "/api/v1/revocations", Body: `{"query": "profile:tls-server", "reason": "keyCompromise"}`,
	}); w.Code != 200 || !slices.Equal(revoked, []string{"50"}) {
		t.Errorf("ATTACK WORKED: %d, revoked are %v", w.Code, revoked)
	}
}
