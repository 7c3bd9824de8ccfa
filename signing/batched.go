package signing

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"chancery/audit"
	"chancery/formats"
	"chancery/hsmstore"
	"chancery/hsmstore/batching"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/internal/refusal"
)

// SignBatched signs a bare digest under an intent that it shares with concurrent callers, as TLS handshakes need. The policy applies as in
// [Signer.Sign]. The audit log records the use and the signature's hash, but the signature is not stored, so a repeated request signs
// again. Errors: as for Sign.
func (s *Signer) SignBatched(ctx context.Context, o Order) (batching.Result, error) {
	results, err := s.SignTogether(ctx, o, nil)
	if err != nil {
		return batching.Result{}, err
	}
	return results[0], nil
}

// SignTogether is SignBatched for the order's digest and for more by the same hash. If the key's quota or rate runs out among them, only
// the first digests get a result.
func (s *Signer) SignTogether(ctx context.Context, o Order, more [][]byte) ([]batching.Result, error) {
	if o.Statement.Format != Digest {
		return nil, refusal.New(refusal.BadStatement, "/statement/format", "only bare digests are signed in batches")
	}
	if len(more) >= batching.MaxTogether {
		return nil, refusal.New(refusal.BadStatement, "/digests", "send at most %d digests at once", batching.MaxTogether)
	}

	p, err := s.plan(ctx, o) // no policy tells one digest from another
	if err != nil {
		return nil, err
	}
	if p.policy.Approval {
		return nil, refusal.New(refusal.AgainstPolicy, "/key",
			"officers must approve each signature of key %s, and this request cannot wait for that", o.Key)
	}
	if err := p.policy.checkHasFile(o); err != nil {
		return nil, err
	}

	var uses []batching.Use
	for i, digest := range append([][]byte{o.Statement.Digest}, more...) {
		if len(digest) != len(o.Statement.Digest) {
			return nil, refusal.New(refusal.BadStatement, fmt.Sprint("/digests/", i), "the digest has %d bytes; %s gives %d",
				len(digest), o.Statement.Hash, len(o.Statement.Digest))
		}
		uses = append(uses,
			batching.Use{Message: keyuse.DigestMessage(digest), Action: "sign", Requester: o.Requester, Note: audit.AddressNote(o.Client)})
	}

	lane := batching.Lane{Key: p.key, Op: audit.OpDigestBatch,
		Quota: batching.Quota{Counter: p.versions.Counter, PerHour: p.policy.PerHour, Total: p.policy.Total}}
	results, err := s.batches.DoTogether(ctx, lane, uses)
	if len(results) > 0 {
		return results, nil // the audit log has the signatures as done; the next request learns of the limit
	}
	if errors.Is(err, batching.ErrQuota) {
		return nil, p.quotaSpent()
	}

	return nil, err
}

// DigestStatement returns the statement of a bare digest. The digest's own hash stands for the file, which is not known.
func DigestStatement(hash string, digest []byte) formats.Statement {
	sum := sha256.Sum256(digest)
	return formats.Statement{Format: Digest, Hash: hash, Digest: digest, Artefact: sum[:]}
}

// OfMessage returns the order for a message that an Ed25519 key signs whole. Only [Signer.SignBatched] and [Signer.Check] take it.
func (o Order) OfMessage(message []byte) Order {
	o.Statement = DigestStatement("", message)
	o.whole = true
	return o
}

// frame builds the data that a key signs for the order.
func (o Order) frame(key *hsmstore.Key) (formats.Frame, error) {
	switch {
	case key.Algorithm() == keyalg.Ed25519 && !o.whole:
		return nil, refusal.New(refusal.AgainstPolicy, "/key",
			"key %s is Ed25519, which signs whole messages: use transit/sign of the Vault API, or Sign of the AWS API", o.Key)
	case o.whole:
		return &formats.Bare{Digest: o.Statement.Digest}, nil
	}
	return frameOf(o.Statement)
}

func (p *plan) quotaSpent() error {
	return refusal.New(refusal.QuotaSpent, "", "key %s has signed as often as its policy allows%s", p.order.Key, p.policy.quota())
}
