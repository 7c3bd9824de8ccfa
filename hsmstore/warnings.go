package hsmstore

import (
	"context"
	"fmt"
	"strings"

	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol"
	"chancery/internal/phrase"
)

// warnings asks the HSM's worker for the problems that its module reports. An HSM without a worker has none.
func (m *hsm) warnings(ctx context.Context) (warnings []device.Warning, err error) {
	l := m.worker()
	if l == nil || !m.vendor().HasWarnings {
		return nil, nil
	}
	err = l.Control(ctx, protocol.OpWarnings, struct{}{}, &warnings)
	return warnings, err
}

// errIfBlocked returns a warning that keeps the HSM from generating or destroying keys.
func (m *hsm) errIfBlocked(ctx context.Context) error {
	warnings, err := m.warnings(ctx)
	if err != nil {
		return fmt.Errorf("%w: asking HSM %s for its warnings: %w", ErrUnavailable, m.cfg.Name, err)
	}

	for _, w := range warnings {
		if w.Blocking {
			return phrase.Errorf("HSM %s cannot generate or destroy keys now: %s", m.cfg.Name, w.Text)
		}
	}
	return nil
}

// summaryOf leaves out the causes, which may differ each time.
func summaryOf(warnings []device.Warning) string {
	var texts []string
	for _, w := range warnings {
		texts = append(texts, w.Text)
	}
	return strings.Join(texts, "\n")
}

// awaitsWarnings reports whether a key has refused to sign since the last call, on an HSM whose module can say why.
func (cl *cluster) awaitsWarnings() bool {
	awaits := false
	for _, m := range cl.list() {
		if m.keyFaulted.Swap(false) && m.vendor().HasWarnings {
			awaits = true
		}
	}
	return awaits
}

// verifyIfWarningsChanged makes a check at once if a module's warning has come or gone. That reports the warning, and returns a key to
// service when it can be used again.
func (dc *DriftChecker) verifyIfWarningsChanged(ctx context.Context) {
	for _, m := range dc.cluster.list() {
		if !m.vendor().HasWarnings || m.publicStatus().State != Up {
			continue
		}

		// A worker that cannot answer has exited, which its supervisor reports.
		warnings, err := m.warnings(ctx)
		reported, _ := dc.reportedWarnings.Load(m.cfg.Name) // nil if no check has reached the HSM
		if err == nil && summaryOf(warnings) != reported {
			dc.verifyAndLog(ctx)
			return
		}
	}
}
