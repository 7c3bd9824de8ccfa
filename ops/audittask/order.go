package audittask

import (
	"crypto/rand"
	"fmt"
	"time"
	"unicode"
	"unicode/utf8"

	"chancery/api"
	"chancery/audit/activity"
)

// MaxSeed is the limit of a seed in bytes.
const MaxSeed = 200

// BadOrder says what is wrong with a member of an order.
type BadOrder struct{ Member, Why string }

func (e *BadOrder) Error() string { return e.Why }

// Complete checks an order. For evidence it replaces a named period by its days, and draws a seed if there is none. The error is a
// [*BadOrder].
func Complete(o api.AuditOrder, now time.Time) (api.AuditOrder, error) {
	if err := checkMembers(o); err != nil || o.Kind != api.AuditEvidence {
		return o, err
	}

	if o.Period == "" && o.From == "" {
		return o, &BadOrder{"from", "give the first day, or a period such as last-month or 2026-Q4"}
	}
	period, err := activity.ParsePeriod(o.Period, o.From, o.To, now)
	if err != nil {
		return o, &BadOrder{"from", err.Error()}
	}

	o.Period = ""
	o.From = period.From.String()
	o.To = period.To.String()

	if o.Seed == "" {
		o.Seed = rand.Text()
	}
	if !isPlainLine(o.Seed) || len(o.Seed) > MaxSeed {
		return o, &BadOrder{"seed", fmt.Sprintf("the seed must be one line of text, of at most %d bytes", MaxSeed)}
	}

	return o, nil
}

// checkMembers refuses an unknown kind, and a member that means nothing for the kind.
func checkMembers(o api.AuditOrder) error {
	isEvidence := o.Kind == api.AuditEvidence
	isExport := o.Kind == api.AuditExport
	isLines := o.Kind == api.AuditJSONL || o.Kind == api.AuditSyslog
	if !isEvidence && !isExport && !isLines && o.Kind != api.AuditVerify {
		return &BadOrder{"kind", "kind must be evidence, export, jsonl, syslog or verify"}
	}

	for _, member := range []struct {
		name           string
		given, allowed bool
	}{
		{"period", o.Period != "", isEvidence},
		{"from", o.From != "", isEvidence},
		{"to", o.To != "", isEvidence},
		{"seed", o.Seed != "", isEvidence},
		{"personal_data", o.PersonalData, isEvidence || isExport},
		{"without_archive", o.WithoutArchive, isExport},
		{"first_entry", o.FirstEntry != 0, isLines},
	} {
		if member.given && !member.allowed {
			return &BadOrder{member.name, fmt.Sprintf("%s is not for the kind %s", member.name, o.Kind)}
		}
	}

	return nil
}

func isPlainLine(text string) bool {
	for _, r := range text {
		if r == utf8.RuneError || !unicode.IsGraphic(r) {
			return false
		}
	}
	return true
}
