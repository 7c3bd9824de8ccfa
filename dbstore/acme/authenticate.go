package acme

import (
	"context"
	"slices"

	"chancery/acme"
	"chancery/dbstore/dbkey"
)

// The functions here stand between the rows and everything that decides. The key must have been taken before the rows were read, or
// a row from just before an adoption would count as forged.
//
// A row that a revocation contradicts is corrected without an alarm, because the revocation may have come after the row was read. The
// checks in check.go see both at one moment, and report it.

// currentAccount reports whether a row is authentic and has the account's present key, and corrects its status.
func currentAccount(key *dbkey.Key, r *accountRow, w revocations) bool {
	if key == nil {
		return true
	}
	r.Status = w.statusOf(r)
	return isAuthentic(key, r) && !w.replacedKeyOf(r)
}

func (s *Reader) revocationsOfAccounts(ctx context.Context, key *dbkey.Key, rows ...accountRow) (revocations, error) {
	if key == nil || len(rows) == 0 {
		return revocations{}, nil
	}

	var subjects []string
	for _, r := range rows {
		subjects = append(subjects, ofAccount+r.ID, ofKey+r.ID)
	}
	known, err := s.revocationsOf(ctx, subjects...)
	if err != nil {
		return nil, err
	}

	// A row that differs from what this node knows is either forged, or has just been changed by another node.
	differs := func(r accountRow) bool { return r.Status != known.statusOf(&r) || known.replacedKeyOf(&r) }
	if !slices.ContainsFunc(rows, differs) {
		return known, nil
	}
	if err := s.db.Protected().Refresh(ctx); err != nil {
		return nil, err
	}
	return s.revocationsOf(ctx, subjects...)
}

// trustOrder reports whether an order may be used. An order that had expired before the adoption has no tag. It can be read, but is
// neither finalized nor resumed, whatever the clock says.
func (s *Reader) trustOrder(ctx context.Context, key *dbkey.Key, r *orderRow) (bool, error) {
	if isAuthentic(key, r) {
		return true, nil
	}

	w, err := s.cachedRevocationsOf(ctx, ofUntagged)
	if err != nil {
		return false, err
	}
	if r.isOpen() {
		r.Status = string(acme.Invalid)
	}
	return r.Expires <= w.untaggedUntil() && r.Status != string(acme.Processing), nil
}

// storedAuthz is an authorization with its challenges, as the database has them.
type storedAuthz struct {
	authzRow
	challenges []challengeRow
}

// isAuthenticAuthz is isAuthentic, except that a recovery revokes authorizations without giving each a new proof.
func isAuthenticAuthz(key *dbkey.Key, r *authzRow, w revocations) bool {
	if r.Era != w[ofEra] && r.hasEnded() {
		return hasTag(key, r)
	}
	return isAuthentic(key, r)
}

// forgedTable names the table that has a forged part of an authorization, or is "".
func (a *storedAuthz) forgedTable(key *dbkey.Key, w revocations) string {
	if !isAuthenticAuthz(key, &a.authzRow, w) {
		return a.TableName()
	}
	for i := range a.challenges {
		if c := &a.challenges[i]; !isAuthentic(key, c) {
			return c.TableName()
		}
	}
	return ""
}

// authenticateAuthzs leaves out the authorizations that are forged, and corrects the status of the authorizations that have been revoked.
func (s *Reader) authenticateAuthzs(ctx context.Context, key *dbkey.Key, rows map[string]*storedAuthz) (readAuthzs, error) {
	out := readAuthzs{trusted: map[string]acme.Authz{}}
	if key == nil || len(rows) == 0 {
		for id, a := range rows {
			out.trusted[id] = a.withChallenges()
		}
		return out, nil
	}

	subjects := []string{ofEra, ofUntagged}
	for id, a := range rows {
		subjects = append(subjects, authzSubject(a.Account, id), ofAllAuthzs+a.Account)
	}
	w, err := s.cachedRevocationsOf(ctx, subjects...)
	if err != nil {
		return readAuthzs{}, err
	}

	for id, a := range rows {
		table := a.forgedTable(key, w)
		switch {
		case table != "" && a.Expires > w.untaggedUntil():
			out.forged = s.db.Forged(table)
			continue
		case table != "": // the authorization had expired before the adoption, and stays so whatever the clock says
			a.Status = string(a.authz().At(fromMicros(a.Expires)))
		case w.contradict(&a.authzRow), w.endedWithAll(&a.authzRow):
			a.Status = string(acme.Deactivated)
		}
		out.trusted[id] = a.withChallenges()
	}
	return out, nil
}

// readAuthzs is the result of a query for authorizations.
type readAuthzs struct {
	trusted map[string]acme.Authz // by ID
	forged  error                 // set if one was left out
}

// withChallenges returns the authorization with its challenges in the order of types.
func (a *storedAuthz) withChallenges() acme.Authz {
	out := a.authz()
	for _, c := range a.challenges {
		out.Challenges = append(out.Challenges, c.challenge())
	}
	slices.SortFunc(out.Challenges, byType)
	return out
}
