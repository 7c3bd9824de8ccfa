package requests

import (
	"fmt"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/feature/request"
	"chancery/internal/phrase"
)

// recoverLedger continues the audit log from an older database. Officers decide it while no server runs.
var recoverLedger = kind[admin.RecoverParameters]{
	Name:     admin.RecoverLedger,
	Acts:     recoverActs,
	Describe: describeRecovery,
}

func recoverActs(p admin.RecoverParameters) ([]string, error) {
	root, ok := quorum.ParseHash(p.Root)
	if !ok {
		return nil, fmt.Errorf("root %q must be 64 hex digits", audit.Text(p.Root, 80))
	}
	return []string{quorum.RecoverAct(p.Size, root, p.Common, p.Known)}, nil
}

func describeRecovery(p admin.RecoverParameters) request.Description {
	discarded := phrase.Count(int(p.Known-min(p.Known, p.Common)), "%s entry", "%s entries")
	d := request.Irreversible(phrase.Of("continue the audit log from an older database"),
		phrase.Of("This discards %s and revokes %s whose entries were lost.", discarded, countCertificates(p.Serials)))

	d.CoversParameters = true
	d.Rows = []request.Row{
		request.Fact("Reason", p.Reason),
		request.Fact("Entries that are left", int(p.Size)),
		request.Fact("Entries that are kept", int(p.Common)),
		request.Fact("Entries that were written", int(p.Known)),
		request.Fact("SHA-256 of the lost entries", p.Lost),
	}
	if p.Replayed > 0 {
		d.Rows = append(d.Rows, request.Fact("Entries that are restored", int(p.Replayed)))
	}
	for _, line := range p.NotBack {
		d.Rows = append(d.Rows, request.Fact("Lost", line))
	}
	for _, line := range p.Back {
		d.Rows = append(d.Rows, request.Fact("Restored", line))
	}
	for _, line := range p.Lists {
		d.Rows = append(d.Rows, request.Fact("Imported", line))
	}
	return d
}
