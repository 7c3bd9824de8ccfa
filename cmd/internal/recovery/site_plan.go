package recovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/cmd/internal/server"
	"chancery/dbstore/tables"
	"chancery/hsmstore"
	"chancery/ops/requests"
)

// Plan chooses the procedure that recovers the most, rehearses it, and returns the one request for it.
func (s *Site) Plan(ctx context.Context, options PlanOptions) (*Plan, error) {
	if err := s.prepareNode(ctx); err != nil {
		return nil, err
	}
	if server.ExpectsLists(s.cfg) && !s.hasLists() {
		s.warnings = append(s.warnings, "an earlier attempt has not imported its CRLs or SSH lists, and this request names none: "+
			"what only they revoke would be valid again")
	}

	db, err := s.chooseDatabase(ctx, 0)
	if err != nil {
		return nil, err
	}
	tokens, err := probeTokens(ctx, s.cfg, s.env.Progress)
	if err != nil {
		return nil, err
	}

	if db == nil {
		return s.planRestore(tokens, options.Lifetime)
	}
	options.Reason = cmp.Or(options.Reason, "recovery from "+db.from)
	return s.planRecovery(ctx, db, tokens, options)
}

// planRecovery plans to continue from a database, with a replacement of the HSMs if none of them responds.
func (s *Site) planRecovery(ctx context.Context, db *candidateDatabase, tokens []token, options PlanOptions) (*Plan, error) {
	journals := s.chooseJournals(db)
	staged, err := s.staged(s.cfg, db, journals)
	if err != nil {
		return nil, err
	}

	var plan Plan
	err = withSession(ctx, s.env, staged, func(r *session) error {
		planned, err := r.plan(ctx, s.ledgerOptions(db, journals))
		if err != nil {
			return err
		}
		issuers, err := issuersIn(ctx, r.db)
		if err != nil {
			return err
		}
		_, lists, err := s.keptLists(issuers)
		if err != nil {
			return err
		}

		plan.Ledger = planned.summary()
		if plan.Request, err = planned.request(options, lists); err != nil {
			return err
		}

		working := workingHSMs(tokens, planned.HSMs)
		if len(working) == 0 {
			if plan.Request.Replacement, plan.Replacement, err = s.requestReplacement(ctx, r, planned, tokens, options); err != nil {
				return err
			}
		}
		plan.Found = slices.Concat(s.found(db, journals), describeHSMs(working, tokens), untestedHSMs(planned.HSMs), lists)

		hasSecret := s.foundSecret == nil && r.unchecked != withoutSecret
		nodeIsIntact := db.inPlace() && journals.local && hasSecret && len(working) > 0
		plan.NothingLost = nodeIsIntact && !planned.provesLoss() && len(s.warnings) == 0
		return nil
	})
	if err != nil {
		return nil, s.withWarnings(err)
	}
	return &plan, nil
}

// withWarnings adds what was passed over to the error of a plan, because that may be the cause.
func (s *Site) withWarnings(err error) error {
	if len(s.warnings) == 0 {
		return err
	}
	return fmt.Errorf("%w. Note that %s", err, strings.Join(s.warnings, "; "))
}

// ledgerOptions returns options that always continue: the operator has called this a disaster, even if no journal proves it.
func (s *Site) ledgerOptions(db *candidateDatabase, journals chosenJournals) LedgerOptions {
	options := LedgerOptions{Journals: journals.others, Loss: LossAssumed, isCopy: !db.inPlace()}
	if journals.followed {
		options.Loss = lossAfterBackup
	}

	for _, warning := range s.warnings {
		options.caveats = append(options.caveats, "WARNING: "+warning)
	}
	options.caveats = slices.Concat(options.caveats, db.unread, journals.notes)

	if journals.followed && !journals.local && options.isCopy {
		options.caveats = append(options.caveats, fmt.Sprintf("an unknown number of certificates and revocations after %s, when the "+
			"journals end; repeat those revocations", journals.updated.UTC().Format(time.RFC3339)))
	}
	return options
}

// found describes the database and the journals that are used.
func (s *Site) found(db *candidateDatabase, journals chosenJournals) []string {
	lines := []string{fmt.Sprintf("%s: %d entries, verified", db.from, db.size)}
	if journals.local {
		lines = append(lines, "the journals of this node")
	}
	if journals.own != nil {
		lines = append(lines, "the journals in "+journals.own.From)
	}
	for _, other := range journals.others {
		lines = append(lines, "the journals in "+other.From)
	}
	if s.foundSecret != nil && s.scope == nodeAndBackups {
		lines = append(lines, "the database secret, which this node lacks and will get")
	}
	return lines
}

func describeHSMs(working []string, tokens []token) []string {
	if len(working) == 0 {
		return append([]string{"no HSM that answers"}, unresponsive(tokens)...)
	}
	return append([]string{"HSMs that answer: " + strings.Join(working, ", ")}, unresponsive(tokens)...)
}

// untestedHSMs describes the offline HSMs. They do not answer without the officers' shares, so a recovery keeps them.
func untestedHSMs(all []hsmstore.HSMRecord) (lines []string) {
	for _, m := range all {
		if m.Role == hsmstore.RoleOffline && m.Standing != hsmstore.StandingRemoved {
			lines = append(lines, "the offline HSM "+m.Name+", which is not tested and stays. If it is lost too, replace it afterwards; "+
				"see docs/certificates/authorities.md#keep-a-root-offline")
		}
	}
	return lines
}

// requestReplacement returns the request that lets the backup HSM take over, and its parameters.
func (s *Site) requestReplacement(
	ctx context.Context, r *session, planned plannedRecovery, tokens []token, options PlanOptions,
) (*requests.SignedApprovalFile, *admin.ReplaceParameters, error) {
	replacement, err := s.findReplacement(ctx, r, planned, tokens)
	if err != nil {
		return nil, nil, err
	}
	if replacement == nil {
		return nil, nil, errNoToken("none of the CA's HSMs answers, and none of its backup HSMs does", tokens)
	}

	request, parameters, err := replacement.request(ctx, options.Lifetime)
	return request, &parameters, err
}

// findReplacement plans the replacement by a backup HSM that answers. It returns nil if none does.
func (s *Site) findReplacement(ctx context.Context, r *session, plan plannedRecovery, tokens []token) (found *replacer, err error) {
	err = s.afterReplay(ctx, r, plan.lost, plan.Replayed, func(db *tables.Store) error {
		serials, err := backupSerials(ctx, db)
		if err != nil {
			return err
		}
		if name := tokenWith(tokens, serials...); name != "" {
			found, err = s.planReplacement(ctx, db, name, plan.Head)
		}
		return err
	})
	return found, err
}
