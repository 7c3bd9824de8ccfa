package evidence

import (
	"errors"
	"time"

	"chancery/verifier/check"
	"chancery/verifier/leaf"
)

// Summary is what the evidence says in short.
type Summary struct {
	From  string `json:"from"`
	To    string `json:"to"`
	First uint64 `json:"first_entry"`
	Last  uint64 `json:"last_entry"`
	// Over reports whether the log goes on after the period. Otherwise the figures hold only up to LogEnds.
	Over    bool      `json:"over"`
	LogEnds time.Time `json:"log_ends"`
	// Misdated is the number of entries that are counted although their dates are outside the period.
	Misdated uint64 `json:"misdated,omitzero"`

	Uses         uint64       `json:"uses"`
	Failed       uint64       `json:"failed,omitzero"` // of these
	Certificates uint64       `json:"certificates"`
	Revocations  uint64       `json:"revocations"`
	Sampled      uint64       `json:"sampled"`
	Findings     uint64       `json:"sampled_with_findings"` // as the server states
	Seed         string       `json:"seed"`
	Keys         []KeySummary `json:"keys"`
}

// KeySummary says whether the uses of one key are accounted for.
type KeySummary struct {
	Name   string `json:"name"`
	Uses   uint64 `json:"uses"`
	Failed uint64 `json:"failed,omitzero"`
	// OnlyCounted is set for a key of checkpoints or of tests, whose signatures have no entries.
	OnlyCounted bool `json:"only_counted,omitzero"`
	// Gaps are the reasons why the log cannot account for all that the key did in the period. Without any, it can.
	Gaps Gaps `json:"gaps,omitempty"`
}

// tables hands each entry to the tables that it concerns.
type tables struct {
	manifest Manifest
	span     span

	keys         *keys
	hsms         *hsms
	signatures   *signatures
	certificates *certificates
	sample       *sample
	people       *users
	accounts     *accounts
	decisions    *decisions
	controls     *table

	all []*table
}

func newTables(out output, m Manifest, entries span, lint linter) *tables {
	t := &tables{manifest: m, span: entries}
	open := func(name string, columns ...string) *table {
		one := newTable(out, name, columns...)
		t.all = append(t.all, one)
		return one
	}

	t.keys = newKeys(open, entries)
	t.hsms = newHSMs(open, entries)
	t.signatures = newSignatures(open, t.keys, m.PersonalData)
	t.certificates = newCertificates(open, t.keys, m.PersonalData)
	t.sample = newSample(open, m.Seed, lint)
	t.people = newUsers(open, entries)
	t.accounts = newAccounts(open, entries, m.Stated.Accounts)
	t.decisions = newDecisions(open, entries)
	t.controls = controlsTable(open)
	return t
}

// opener begins a table.
type opener func(name string, columns ...string) *table

func (t *tables) observe(e check.Entry) error {
	if e.Leaf.Kind == leaf.Genesis && e.UserList == nil {
		return &Violation{What: "the export does not have the people whom it names"}
	}

	switch e.Leaf.Kind {
	case leaf.Intent:
		if t.span.has(e.Index) {
			t.signatures.begin(e)
		}
		return nil

	case leaf.Done, leaf.Failed, leaf.Orphan:
		return t.closeUse(e)
	}

	// The tables show keys, users and requests as they were at the end of the period.
	if e.Index > t.span.last {
		return nil
	}

	t.keys.event(e)
	t.hsms.event(e)
	t.people.event(e)
	t.accounts.event(e)
	t.decisions.event(e)
	if t.span.has(e.Index) {
		t.certificates.event(e)
	}
	return nil
}

// closeUse handles the outcome of an intent. A use belongs to the period of its intent, whenever its outcome was recorded.
func (t *tables) closeUse(e check.Entry) error {
	u, inPeriod := t.signatures.end(e)
	if inPeriod && e.Leaf.Kind == leaf.Orphan && u.op == leaf.OpCertificate {
		t.certificates.orphaned(e, u)
	}
	if !inPeriod || e.Certificate == nil {
		return nil
	}

	if err := t.certificates.issued(e, u); err != nil {
		return err
	}
	t.sample.offer(e, u)
	return nil
}

// finish writes the rows that need all entries.
func (t *tables) finish(report check.Report) Summary {
	s := Summary{From: t.manifest.From, To: t.manifest.To, Over: t.span.goesOn, LogEnds: t.span.ends, Seed: t.manifest.Seed}
	s.First = t.span.first
	s.Last = t.span.last
	s.Misdated = t.span.misdated

	s.Keys = t.signatures.finish(gapsOfRecoveries(report.Recoveries, t.span))
	for _, k := range s.Keys {
		s.Uses += k.Uses
		s.Failed += k.Failed
	}

	// The tables end with the period, or with the log if that comes first.
	from, end, _ := t.manifest.period() // The period was read before.
	if !t.span.goesOn {
		end = t.span.ends
	}

	t.keys.finish(end)
	t.hsms.finish()
	t.certificates.finish()
	t.sample.finish()
	t.people.finish()
	t.accounts.finish(from)
	t.decisions.finish()

	s.Certificates = t.certificates.list.rows
	s.Revocations = t.certificates.revoked
	s.Sampled = t.sample.list.rows
	s.Findings = t.sample.withFindings
	return s
}

// close ends all tables. It may be called again.
func (t *tables) close() error {
	var errs []error
	for _, one := range t.all {
		errs = append(errs, one.close())
	}
	return errors.Join(errs...)
}
