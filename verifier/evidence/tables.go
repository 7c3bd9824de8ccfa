package evidence

import (
	"errors"
	"strings"
	"time"

	"chancery/verifier/check"
	"chancery/verifier/folder"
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
	// Incidents is the number of alarms, repairs, adoptions of rows and recoveries in the period.
	Incidents uint64 `json:"incidents,omitzero"`
	// SignerGaps are the gaps that follow from the signers' reports. Every key has them too.
	SignerGaps Gaps `json:"signer_gaps,omitempty"`
	// NoSignerReport is set if no signer checked the period. Version 1 never sets it.
	NoSignerReport bool `json:"no_signer_report,omitzero"`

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
	// SelfTests is how many of the uses only proved that an HSM has the key. The files of the evidence have it among the kinds.
	SelfTests uint64 `json:"-"`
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

	// Version 1 has none of these.
	incidents *incidents
	signers   *signers
	rules     *rules

	all []*table
}

func newTables(c computation, log *folder.Folder, entries span) *tables {
	m := c.manifest
	t := &tables{manifest: m, span: entries}
	open := func(name string, columns ...string) *table {
		one := newTable(c.out, name, columns...)
		t.all = append(t.all, one)
		return one
	}

	t.hsms = newHSMs(open, entries, m)
	t.keys = newKeys(open, entries, m.Version, t.hsms)
	t.signatures = newSignatures(open, t.keys, m.PersonalData)
	t.certificates = newCertificates(open, t.keys, m.PersonalData)
	t.sample = newSample(open, m.Seed, c.lint)
	t.people = newUsers(open, entries)
	t.accounts = newAccounts(open, entries, m.Stated.Accounts)
	t.decisions = newDecisions(open, entries)
	t.controls = controlsTable(open)
	if m.Version == 1 {
		return t
	}

	// The checks refuse a log whose checkpoint cannot be read, before any entry is observed.
	note, _ := log.Checkpoint()
	newest, _ := check.ReadCheckpoint(note)

	t.incidents = newIncidents(open, entries)
	t.signers = newSigners(open, entries, log, newest, t.incidents)
	t.rules = newRules(open, entries, c.out, c.texts)
	listWitnesses(open, m.Stated.Witnesses, note)
	return t
}

// listWitnesses writes the table of witnesses. Their signatures can be verified only with keys that the auditor brings.
func listWitnesses(open opener, names []string, note string) {
	witnesses := open("witnesses", "Witness (stated by the server)", "Named among the signatures of log/checkpoint")
	for _, name := range names {
		signs := "no"
		if strings.Contains(note, "\n— "+name+" ") { // C2SP signed-note, "Format"
			signs = "yes"
		}
		witnesses.add(name, signs)
	}
}

// opener begins a table.
type opener func(name string, columns ...string) *table

func (t *tables) observe(e check.Entry) error {
	if e.Leaf.Kind == leaf.Genesis && e.UserList == nil {
		return &Violation{What: "the export does not have the people whom it names"}
	}

	if t.manifest.Version > 1 {
		if err := t.observeSinceVersion2(e); err != nil {
			return err
		}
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

// observeSinceVersion2 hands an entry to the tables that version 2 has added.
func (t *tables) observeSinceVersion2(e check.Entry) error {
	l := e.Leaf
	if l.Kind == leaf.Intent && t.span.has(e.Index) {
		t.rules.intent(e)
	}
	if l.Kind != leaf.Event && l.Kind != leaf.Genesis {
		return nil
	}

	if e.Index <= t.span.last {
		proposal, _ := l.Hash(leaf.TagProposalHash)
		t.rules.event(e, t.decisions.open[proposal])
	}
	t.incidents.event(e)
	return t.signers.event(e)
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
func (t *tables) finish(report check.Report) (Summary, error) {
	s := Summary{From: t.manifest.From, To: t.manifest.To, Over: t.span.goesOn, LogEnds: t.span.ends, Seed: t.manifest.Seed}
	s.First = t.span.first
	s.Last = t.span.last
	s.Misdated = t.span.misdated

	if t.manifest.Version > 1 {
		if err := t.rules.finish(); err != nil {
			return Summary{}, err
		}

		t.signers.finish(report.Recoveries)
		t.incidents.finish()
		s.Incidents = t.incidents.list.rows
		s.SignerGaps = t.incidents.gaps
		s.NoSignerReport = t.signers.list.rows == 0
	}

	s.Keys = t.signatures.finish(append(gapsOfRecoveries(report.Recoveries, t.span, t.manifest.Version), s.SignerGaps...))
	for _, k := range s.Keys {
		s.Uses += k.Uses
		s.Failed += k.Failed
	}

	// The tables end with the period, or with the log if that comes first.
	end := t.span.until
	if !t.span.goesOn {
		end = t.span.ends
	}

	t.keys.finish(end)
	t.hsms.finish()
	t.certificates.finish()
	t.sample.finish()
	t.people.finish()
	t.accounts.finish(t.span.from)
	t.decisions.finish()

	s.Certificates = t.certificates.list.rows
	s.Revocations = t.certificates.revoked
	s.Sampled = t.sample.list.rows
	s.Findings = t.sample.withFindings
	return s, nil
}

// close ends all tables. It may be called again.
func (t *tables) close() error {
	var errs []error
	for _, one := range t.all {
		errs = append(errs, one.close())
	}
	return errors.Join(errs...)
}
