package signing

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"

	"chancery/audit"
	"chancery/formats"
	"chancery/hsmstore"
)

// withSecond adds to a signature the signature of its frame's second text, if there is one, as for an Android package. That is a further
// use of the key, so it has an intent of its own, under the same consent as the first. It is neither counted nor stored by itself.
func (p *plan) withSecond(ctx context.Context, request hsmstore.SignRequest, first []byte) ([]byte, error) {
	text, ok := p.frame.(*formats.Text)
	if !ok || text.Second == nil {
		return first, nil
	}

	request.Message = text.Second
	request.SignedApproval = p.signedApprovals[1]
	request.RowChanges = nil
	op, err := p.key.Begin(ctx, request)
	if err != nil {
		return nil, err
	}
	defer op.Close()

	second, err := op.SignMessage(rand.Reader, op.Message(), nil)
	if err != nil {
		return nil, err
	}
	if _, err := op.Commit(ctx, audit.Done{Artefact: sha256.Sum256(second)}); err != nil {
		return nil, fmt.Errorf("recording the second signature: %w", err)
	}

	return formats.Pair(first, second), nil
}
