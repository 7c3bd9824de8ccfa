package certificates_test

import (
	"testing"

	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/ca"
	"chancery/test/kit/expect"
)

// reserveWithEvidence returns the record, which ends as those of other serials do.
func (f *fixture) reserveWithEvidence(serial byte) string {
	record := audit.Evidence{
		{Name: "order", Value: string('a' + rune(serial))},
		{Name: "profile", Value: "tls-server"},
		{Name: "lint", Value: "76 passed"},
	}.Record()
	f.commit(ca.ReserveSerial{Issuer: issuer, Serial: []byte{serial}, NotAfter: f.now, Evidence: record})
	return string(record)
}

func (f *fixture) wantEvidence(serial byte, want string) {
	f.t.Helper()
	expect.Equal(f.t, "the evidence", string(must(f.CA().Evidence(f.t.Context(), issuer, []byte{serial}))), want)
}

func TestEvidenceIsReadAsItWasGiven(t *testing.T) {
	f := newProtected(t)
	records := []string{f.reserveWithEvidence(1), f.reserveWithEvidence(2)}
	f.wantEvidence(1, records[0])
	f.wantEvidence(2, records[1])

	var verified, exported []string
	must(0, f.CA().SerialRows(t.Context(), func(row integrity.SerialRow) error {
		verified = append(verified, string(row.Evidence))
		return nil
	}))
	must(0, f.History().EachEvidence(t.Context(), 0, f.ledger.Head().Size, func(_ uint64, record []byte) error {
		exported = append(exported, string(record))
		return nil
	}))
	expect.Equal(t, "what the verifier reads", verified, records)
	expect.Equal(t, "what is exported", exported, records)
	f.wantDamaged()
}

func TestChangedEndingOfEvidenceIsGone(t *testing.T) {
	f := newProtected(t)
	if f.DB().Postgres() {
		t.Skip("about the file of a SQLite database")
	}

	first := f.reserveWithEvidence(1)
	for i, statement := range []string{
		"UPDATE evidence_ending SET text = CAST(text || 'shortened-from 87600h' || char(10) AS BLOB)",
		"DELETE FROM evidence_ending",
	} {
		f.sql(statement)
		expect.ErrorIs(t, statement, errorOf(f.CA().Evidence(t.Context(), issuer, []byte{1})), ca.ErrEvidenceGone)
		f.wantDamaged("evidence_ending")

		// The next certificate brings the ending back.
		f.reserveWithEvidence(byte(2 + i))
		f.wantEvidence(1, first)
	}

	expect.Equal(t, "endings", must(f.DB().Numbers(t.Context(), "SELECT count(*) FROM evidence_ending")), []uint64{1})
}
