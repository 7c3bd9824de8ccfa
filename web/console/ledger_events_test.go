package console_test

import (
	"encoding/csv"
	"fmt"
	"html"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery/audit"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/expect"
)

var (
	rowPattern  = regexp.MustCompile(`(?s)<th scope="row"><a href="/console/ledger/(\d+)">.*?</tr>`)
	nextPattern = regexp.MustCompile(`rel="next" href="([^"]+)"`)
)

// allRows follows the links to older pages, and returns the HTML of each row by its entry.
func allRows(t *testing.T, f *Fixture, path string) map[string]string {
	t.Helper()
	v := f.SignedIn(t)
	rows := map[string]string{}
	for {
		page := Has(t, v.Get(path), 200)
		for _, match := range rowPattern.FindAllStringSubmatch(page, -1) {
			if rows[match[1]] != "" {
				t.Errorf("entry %s is listed twice", match[1])
			}
			rows[match[1]] = match[0]
		}

		next := nextPattern.FindStringSubmatch(page)
		if next == nil {
			return rows
		}
		path = html.UnescapeString(next[1])
	}
}

// begin adds an intent, and returns its index and a function that closes it.
func begin(f *Fixture, op audit.Op) (index string, end func(kind audit.Kind, reason string)) {
	id := audit.NewOpID()
	intent := f.Ledger.Add(audit.Leaf{Kind: audit.KindIntent, Op: op, ID: id, Time: Start, Closes: audit.NoIndex})
	return fmt.Sprint(intent), func(kind audit.Kind, reason string) {
		fields := []audit.Field{{Tag: audit.TagReason, Value: []byte(reason)}}
		f.Ledger.Add(audit.Leaf{Kind: kind, Op: op, ID: id, Time: Start, Closes: intent, Fields: fields})
	}
}

func TestASignatureIsOneRowWithTheNameOfItsCertificate(t *testing.T) {
	f := Filled(t)
	c := f.CA.Certs[len(f.CA.Certs)-1]
	rows := allRows(t, f, "/console/ledger")

	expect.Equal(t, "the row of the done entry", rows[fmt.Sprint(c.Done)], "")
	row := rows[fmt.Sprint(c.Done-1)]
	for _, want := range []string{">Issued certificate</a>", ">tea.corp.example</a>", `href="/console/certificates/` + c.Serial} {
		expect.Contains(t, "the row of the intent", row, want)
	}
	expect.Lacks(t, "the row of the intent", row, ">"+c.Serial+"<")

	details := f.SignedIn(t).Get(fmt.Sprint("/console/ledger/", c.Done-1))
	Has(t, details, 200, ">issuing</a>", "Done</span>", fmt.Sprintf(`<dd><a href="/console/ledger/%d">`, c.Done))
}

func TestOnlySelfTestsThatPassedAreHidden(t *testing.T) {
	f := Filled(t)
	passed, end := begin(f, audit.OpKeyProof)
	end(audit.KindDone, "fine")
	failed, end := begin(f, audit.OpKeyProof)
	end(audit.KindFailed, "the token has lost the key")

	rows := allRows(t, f, "/console/ledger")
	expect.Equal(t, "the row of a test that passed", rows[passed], "")
	expect.Contains(t, "the row of a test that failed", rows[failed], "Failed")
	expect.Contains(t, "the row of a test that failed", rows[failed], "the token has lost the key")
	for index, row := range rows {
		expect.Lacks(t, "the row of entry "+index, row, "Hourly counts")
	}
}

func TestAnOrphanIsShownHoweverLateItWasClosed(t *testing.T) {
	f := Filled(t)
	orphan, endOrphan := begin(f, audit.OpCRL)
	open, _ := begin(f, audit.OpCRL)
	for range 700 {
		_, end := begin(f, audit.OpKeyProof)
		end(audit.KindDone, "fine")
	}
	endOrphan(audit.KindOrphan, "the node was away")

	rows := allRows(t, f, "/console/ledger")
	expect.Contains(t, "the row of the orphan", rows[orphan], "Not delivered")
	expect.Contains(t, "the row of the orphan", rows[orphan], "the node was away")
	expect.Contains(t, "the row of an open intent", rows[open], "In progress")
}

func TestEveryEntryCanBeListed(t *testing.T) {
	f := Filled(t)
	rows := allRows(t, f, "/console/ledger?show=entries")
	expect.Equal(t, "the number of rows", uint64(len(rows)), f.Ledger.Head().Size)

	c := f.CA.Certs[0]
	expect.Contains(t, "the row of an intent", rows[fmt.Sprint(c.Done-1)], ">"+c.Serial+"<")

	details := f.SignedIn(t).Get(fmt.Sprint("/console/ledger/", c.Done-1))
	Has(t, details, 200, ">issuing</a>", "Done</span>", fmt.Sprintf(`<dd><a href="/console/ledger/%d">`, c.Done))
}

func TestExportHasColumnsForKeySerialAndRequester(t *testing.T) {
	f := Filled(t)
	c := f.CA.Certs[0]
	sheet := Has(t, f.SignedIn(t).Get("/console/ledger/export?format=csv&op=certificate&certificate="+c.Serial), 200)
	table, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(sheet, "\ufeff"))).ReadAll()
	if err != nil || len(table) != 2 {
		t.Fatalf("reading the CSV: %v; want a header and one row:\n%s", err, sheet)
	}

	released := []string{"Entry", "Time (UTC)", "Operation", "Result", "Details", "Leaf hash"}
	expect.Equal(t, "the header", table[0], slices.Concat(released, []string{"Key", "Serial", "Requested by"}))
	expect.Contains(t, "the details", table[1][4], "Serial: "+c.Serial)
	expect.Equal(t, "the new cells", table[1][6:], []string{"issuing", c.Serial, c.Requester})
}
