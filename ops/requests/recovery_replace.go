package requests

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"

	"chancery/admin"
	"chancery/feature/request"
	"chancery/internal/phrase"
)

// replaceHSMs puts a backup HSM in the place of lost HSMs. Officers decide it while no server runs.
var replaceHSMs = kind[admin.ReplaceParameters]{
	Name:     admin.ReplaceHSMs,
	Acts:     admin.ReplaceParameters.Acts,
	Describe: describeReplacement,
}

func describeReplacement(p admin.ReplaceParameters) request.Description {
	var lost []string
	for _, m := range p.Lost {
		lost = append(lost, m.Name)
	}

	d := request.Irreversible(phrase.Of("use the backup HSM %s to replace the lost HSMs %s", p.Recipient, phrase.List(lost)),
		phrase.Of("The CA continues with %s from the backup HSM. The lost HSMs' other keys are gone.", countKeys(p.Keys)))
	d.Rows = append(keptRows(p), lostRows(p)...)
	d.CoversParameters = true
	return d
}

func keptRows(p admin.ReplaceParameters) []request.Row {
	after := phrase.Of("its %s entries", p.Size)
	if p.WithRecovery {
		after = phrase.Of("its %s entries and their recovery", p.Size)
	}

	checkpointKey := fmt.Sprintf("%x", sha256.Sum256(p.Checkpoint.SPKI))
	continues := phrase.Of("the same audit log, after %s, with the new checkpoint key %s", after, checkpointKey)
	joins := phrase.Of("the backup HSM %s (token %s), as HSM %s; it takes no more backups", p.Recipient, p.Serial, p.HSM)

	return []request.Row{
		request.Fact("Continues", continues),
		request.Fact("Joins", joins),
		request.Fact("Restored", phrase.Of("the keys on that token (%s)", strconv.Itoa(p.Keys))),
	}
}

func lostRows(p admin.ReplaceParameters) (rows []request.Row) {
	for _, m := range p.Lost {
		rows = append(rows, request.Fact("Removed", phrase.Of("HSM %s (token %s), for good", m.Name, m.Serial)))
	}

	if len(p.NotBack) == 0 {
		rows = append(rows, request.Fact("Lost", phrase.Of("no key")))
	}
	for _, lost := range slices.Concat(p.NotBack, p.Unread) {
		rows = append(rows, request.Fact("Lost", lost))
	}
	return rows
}
