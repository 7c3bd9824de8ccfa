package health

import (
	"errors"
	"slices"

	"chancery/feature/healthcheck"
)

// linkCauses marks each finding that is the consequence of another. A consequence stays in the report, because metrics, alerts and scripts
// rely on its check. Only the views for people fold it into its cause.
func (r *Report) linkCauses() {
	causes := slices.DeleteFunc(slices.Clone(r.Findings), func(f healthcheck.Finding) bool { return f.Explains == nil })

	for i := range r.Findings {
		f := &r.Findings[i]
		at := slices.IndexFunc(causes, func(cause healthcheck.Finding) bool { return explains(cause, *f) })
		if at < 0 {
			continue
		}

		if isItself := causes[at].Kind == f.Kind && causes[at].Subject == f.Subject; !isItself {
			f.Cause = causes[at].Kind
		}
	}
}

func explains(cause, f healthcheck.Finding) bool {
	// A full disk needs its own remedy even if the audit log is closed too, whereas two full folders are usually one disk.
	isAnotherCause := f.Explains != nil && f.Kind != cause.Kind
	return !isAnotherCause && slices.ContainsFunc(cause.Explains, func(target error) bool { return errors.Is(f.Err, target) })
}

// Causes returns the findings of [Report.Shown] that are not the consequence of another finding.
func (r *Report) Causes() []healthcheck.Finding {
	return slices.DeleteFunc(r.Shown(), func(f healthcheck.Finding) bool { return f.Cause != nil })
}

// causeName returns the check of a finding's cause, or "".
func causeName(f healthcheck.Finding) string {
	if f.Cause == nil {
		return ""
	}
	return f.Cause.Name
}
