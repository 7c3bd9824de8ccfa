package ca_test

import (
	"strings"
	"testing"

	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/test/kit/expect"
)

func TestNoteIsLimitedInCharacters(t *testing.T) {
	for what, c := range map[string]struct {
		note catalog.Note
		want bool
	}{
		"the longest owner and text": {catalog.Note{Owner: strings.Repeat("é", 100), Text: strings.Repeat("é", 2000)}, true},
		"a longer owner":             {catalog.Note{Owner: strings.Repeat("é", 101)}, false},
		"a longer text":              {catalog.Note{Text: strings.Repeat("é", 2001)}, false},
	} {
		expect.Equal(t, "Valid with "+what, c.note.Valid(), c.want)
	}
}

func TestTableOfCertificatesIsWholeAtItsEnd(t *testing.T) {
	var out strings.Builder
	table := catalog.NewCSV(&out)
	expect.ErrorIs(t, "Add", table.Add(&ca.Certificate{Serial: "4f", Issuer: "issuing", Profile: "mtls", Names: hosts("a.lab")}), nil)
	expect.ErrorIs(t, "End", table.End(), nil)

	expect.Contains(t, "the table", out.String(), ",common_name\r\n4f,issuing,mtls,dns:a.lab,")
}
