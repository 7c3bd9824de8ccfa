package rest

import (
	"context"
	"crypto/sha256"
	"slices"

	"chancery/api/whyapi"
	"chancery/web"
	"chancery/web/problem"
)

// Why finds what the log and the database have on an item that a key may have made.
type Why interface {
	// Find returns a *refusal.Error for a question that it cannot read.
	Find(ctx context.Context, q whyapi.Question) (whyapi.Answer, error)
	Keys(ctx context.Context) (whyapi.KeyList, error)
	// Events returns a *refusal.Error for a query that it cannot read.
	Events(ctx context.Context, q whyapi.EventQuery) (whyapi.EventPage, error)
}

// why handles [whyapi.FindRecords]. It changes nothing, and is a POST only because a certificate does not fit into a URL.
func (s *AuditLogHandlers) why(_ context.Context, c web.Context, q whyapi.Question) (whyapi.Answer, error) {
	if err := checkQuestion(q); err != nil {
		return whyapi.Answer{}, err
	}

	// What no table lists is searched for in the whole log.
	ctx, cancel := web.UntilHangUp(c)
	defer cancel()

	return s.Why.Find(ctx, q)
}

func checkQuestion(q whyapi.Question) error {
	given := 0
	for _, isSet := range []bool{q.Certificate != nil, q.SSHCertificate != nil, q.Signature != nil, q.Ciphertext != nil, q.Serial != ""} {
		if isSet {
			given++
		}
	}
	if given != 1 {
		return problem.New(problem.BadParameter, "give exactly one of certificate, ssh_certificate, signature, ciphertext and serial")
	}

	if q.Signature == nil {
		return nil
	}

	isNoHash := func(h []byte) bool { return len(h) != sha256.Size }
	switch s := q.Signature; {
	case len(s.Value) > whyapi.MaxSignature:
		return problem.New(problem.BadParameter, "a signature has at most %d bytes", whyapi.MaxSignature).At("/signature/value", "")
	case len(s.Hashes) > whyapi.MaxHashes, slices.ContainsFunc(s.Hashes, isNoHash):
		return problem.New(problem.BadParameter, "give at most %d hashes of 32 bytes", whyapi.MaxHashes).At("/signature/hashes", "")
	case (s.Key == "") != (len(s.Hashes) == 0):
		return problem.New(problem.BadParameter, "give key and hashes together").At("/signature/key", "")
	}

	return nil
}

func (s *AuditLogHandlers) whyKeys(ctx context.Context, _ web.Context) (whyapi.KeyList, error) {
	return s.Why.Keys(ctx)
}

// listEvents handles [whyapi.ListEvents]. It is a POST so that the names that are searched for stay out of the logs of proxies.
func (s *AuditLogHandlers) listEvents(ctx context.Context, _ web.Context, q whyapi.EventQuery) (whyapi.EventPage, error) {
	return s.Why.Events(ctx, q)
}
