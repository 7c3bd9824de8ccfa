package feature

import (
	"context"
	"fmt"
	"strings"
	"time"

	"chancery/admin"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/internal/phrase"
)

// renewalSearchTime bounds the search for affected certificates, because an officer is waiting for the page.
const renewalSearchTime = 3 * time.Second

// StoppedRenewals warns of the valid certificates that a change keeps from being renewed, as far as the principal may see them.
// refusedName returns what the change refuses in a certificate, or "".
func (r *Review) StoppedRenewals(
	ctx context.Context, by admin.Principal, refusedName func(*ca.Certificate) (string, error),
) (warnings []phrase.Phrase, err error) {
	valid := certsearch.Term{Key: certsearch.ByState, Text: string(certsearch.Good)}
	query := ca.Query{Limit: 500, Terms: []certsearch.Term{valid}, Within: ca.Readable(by)}

	var refused []string
	examined := 0
	for began := time.Now(); time.Since(began) < renewalSearchTime; {
		page, err := r.Certificates(ctx, query)
		if err != nil {
			return nil, fmt.Errorf("finding the certificates that the change affects: %w", err)
		}

		for _, c := range page.Certificates {
			name, err := refusedName(c)
			if err != nil {
				return nil, err
			}
			if name != "" && !c.Renewed {
				refused = append(refused, name)
			}
		}

		examined += len(page.Certificates)
		query.Before = page.Next
		if page.Next == 0 {
			break
		}
	}

	if len(refused) == 1 {
		warnings = append(warnings, phrase.Of("1 valid certificate could no longer be renewed: %s", refused[0]))
	}
	if len(refused) > 1 {
		warnings = append(warnings, phrase.Of("%d valid certificates could no longer be renewed: %s", len(refused), Abbreviate(refused)))
	}
	if query.Before != 0 || query.Within != nil {
		warnings = append(warnings, phrase.Of("only the newest %d valid certificates that you may read were checked", examined))
	}
	return warnings, nil
}

// Abbreviate joins the first items of a list for a warning, and counts the others.
func Abbreviate(items []string) string {
	const most = 20
	if len(items) <= most {
		return strings.Join(items, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:most], ", "), len(items)-most)
}
