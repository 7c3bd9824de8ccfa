package drift

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"

	"chancery/audit"
)

// maxFindings is how many findings one entry lists; the rest are only counted.
const maxFindings = 100

// Latest keeps the last report. The zero value is ready.
type Latest struct {
	mu       sync.Mutex
	last     *Report
	recorded string // the findings as the audit log has them
}

// Get returns the last report; false before the first.
func (l *Latest) Get() (Report, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil {
		return Report{}, false
	}
	return *l.last, true
}

// Record keeps a report, logs its findings and, if they have changed, writes the entry.
func (l *Latest) Record(ctx context.Context, ledger *audit.Ledger, log *slog.Logger, d Report) error {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.last = &d
	var lines []string
	for _, f := range d.Findings {
		lines = append(lines, audit.Text(f.String(), 300))
		log.Error("key drift", "kind", f.Kind, "key", f.Key, "hsm", f.HSM, "detail", f.Detail, "remedy", f.Remedy)
	}

	// Only a change is recorded, or every hourly check would add the same entry again.
	findings := strings.Join(lines, "\n")
	if findings == l.recorded {
		return nil
	}

	var f audit.Fields
	if len(lines) == 0 {
		f.Text(audit.TagState, "clean")
	} else {
		f.Text(audit.TagState, "drift")
		f.Text(audit.TagReason, fmt.Sprintf("%d findings", len(lines)))
		var items [][]byte
		for _, line := range lines[:min(len(lines), maxFindings)] {
			items = append(items, []byte(line))
		}
		f.List(audit.TagFindings, items...)
	}

	if _, err := ledger.Append(ctx, audit.Event(audit.OpKeyDrift, f)); err != nil {
		return fmt.Errorf("recording key drift: %w", err)
	}

	l.recorded = findings
	return nil
}
