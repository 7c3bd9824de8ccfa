package evidence

import (
	"bytes"
	_ "embed"
	"html/template"
	"slices"

	"chancery/verifier/check"
)

const reportFile = "report.html"

//go:embed report.html
var reportText string

var reportTemplate = template.Must(template.New(reportFile).Funcs(template.FuncMap{
	"counted": counted,
	"grouped": grouped,
	"time":    timeText,
	"visible": visible,
}).Parse(reportText))

// reportData is what the template shows. It has nothing that depends on who verifies, or with which options.
type reportData struct {
	Summary
	Verdict  string
	Manifest Manifest

	Origin, Ledger, Root string
	Size                 uint64
	Begins               string
	Succeeds             string

	InSoftware   uint64 // keys
	MissingTexts uint64 // of policies and signing limits

	Tables map[string]excerpt
}

// excerpt is the part of a table that the report shows.
type excerpt struct {
	File    string
	Columns []string
	Rows    [][]string
	More    uint64 // rows that only the file has
}

// notInReport are the columns that are too wide to print.
var notInReport = []string{"SHA-256 of the public key", "Digest of the credential", "What was signed"}

func (t *table) excerpt() excerpt {
	printed := func(cells []string) (kept []string) {
		for i, cell := range cells {
			if !slices.Contains(notInReport, t.columns[i]) {
				kept = append(kept, cell)
			}
		}
		return kept
	}

	x := excerpt{File: t.name + ".csv", Columns: printed(t.columns), More: t.rows - uint64(len(t.head))}
	for _, row := range t.head {
		x.Rows = append(x.Rows, printed(row))
	}
	return x
}

func renderReport(t *tables, s Summary, log check.Report) ([]byte, error) {
	data := reportData{
		Summary:  s,
		Verdict:  s.Verdict(),
		Manifest: t.manifest,
		Origin:   log.Origin,
		Ledger:   log.Ledger,
		Root:     log.Root.String(),
		Size:     log.Size,
		Begins:   timeText(t.span.begins),
		Succeeds: log.Succeeds,
		Tables:   map[string]excerpt{},
	}
	if t.manifest.Version > 1 {
		data.InSoftware = t.keys.inSoftware
		data.MissingTexts = t.rules.missing
	}

	for _, one := range t.all {
		data.Tables[one.name] = one.excerpt()
	}
	data.Tables["findings"] = excerpt{
		File:    "sample.csv",
		Columns: []string{"Entry", "Serial number", "Findings"},
		Rows:    t.sample.flagged,
		More:    t.sample.withFindings - uint64(len(t.sample.flagged)),
	}

	var page bytes.Buffer
	err := reportTemplate.Execute(&page, data)
	return page.Bytes(), err
}

// WithGaps returns the keys whose uses are not all accounted for.
func (s Summary) WithGaps() []KeySummary {
	return slices.DeleteFunc(slices.Clone(s.Keys), func(k KeySummary) bool { return len(k.Gaps) == 0 })
}

// Verdict says in one sentence whether the log accounts for every use of a key in the period.
func (s Summary) Verdict() string {
	uses := counted(s.Uses, "use of a key", "uses of keys")
	if s.Failed > 0 {
		uses += " (" + grouped(s.Failed) + " failed)"
	}
	if !s.Over {
		uses += " up to " + timeText(s.LogEnds) + " UTC"
	}

	if len(s.SignerGaps) > 0 {
		return uses + "; the log cannot account for everything: " + s.SignerGaps.String() + "."
	}
	if n := len(s.WithGaps()); n > 0 {
		return uses + "; for " + counted(uint64(n), "key", "keys") + ", the log cannot account for everything."
	}
	return uses + ", all accounted for."
}
