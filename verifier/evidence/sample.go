package evidence

import (
	"bytes"
	"cmp"
	"encoding/base64"

	"chancery/verifier/check"
	"chancery/verifier/leaf"
)

// groupSize makes the sample at least 3 % of the certificates, as the self-audits of the CA/Browser Forum's Baseline Requirements
// §8.7 have it.
const groupSize = 33

// linter returns the findings about the certificate of a done entry, or "". issuedUnder names the lints of its issuance.
type linter func(entry uint64, der []byte, issuedUnder string) string

// sample draws one certificate from each group of consecutive certificates: the certificate with the lowest hash of the seed and its bytes.
// An auditor who chooses the seed therefore gets a sample that the CA could not foresee.
type sample struct {
	list *table

	seed leaf.Hash
	lint linter

	inGroup      int
	chosen       candidate
	withFindings uint64
	flagged      [][]string // the first rows with findings, for the report
}

type candidate struct {
	rank  leaf.Hash
	entry uint64
	use   use
	der   []byte
}

func newSample(open opener, seed string, lint linter) *sample {
	return &sample{
		list: open("sample", "Entry", "CA's key", "Serial number", "Profile", "Lints (stated by the server)", "Certificate (base64)"),
		seed: leaf.Sum([]byte(seed)),
		lint: lint,
	}
}

func (s *sample) offer(e check.Entry, u use) {
	rank := leaf.Digest("sample", s.seed[:], e.Leaf.Get(leaf.TagArtefact))
	if s.inGroup == 0 || bytes.Compare(rank[:], s.chosen.rank[:]) < 0 {
		s.chosen = candidate{rank: rank, entry: e.Index, use: u, der: append(s.chosen.der[:0], e.Certificate...)}
	}

	s.inGroup++
	if s.inGroup == groupSize {
		s.finish()
	}
}

// finish ends a group, which may be the last and smaller.
func (s *sample) finish() {
	if s.inGroup == 0 {
		return
	}
	s.inGroup = 0

	c := s.chosen
	findings := s.lint(c.entry, c.der, c.use.linter)
	if findings != "" {
		s.withFindings++
	}
	if findings != "" && len(s.flagged) < rowsInReport {
		s.flagged = append(s.flagged, []string{number(c.entry), c.use.serial, visible(findings)})
	}

	s.list.add(number(c.entry), c.use.key.name, c.use.serial, c.use.profile, cmp.Or(findings, "passed"),
		base64.StdEncoding.EncodeToString(c.der))
}
