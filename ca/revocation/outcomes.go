package revocation

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"sync"

	"chancery/ca"
	"chancery/internal/refusal"
)

// bulk collects the outcomes of concurrent revocations.
type bulk struct {
	mu    sync.Mutex
	res   BulkResult
	stop  error             // the first error that ends the whole operation
	named []*ca.Certificate // that are revoked, now or before; see [Brief]
}

func (b *bulk) stopped() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.stop != nil
}

// stopFor ends the operation, unless err is nil.
func (b *bulk) stopFor(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stop = cmp.Or(b.stop, err)
}

// countOutcome counts one outcome. Any error other than a refusal of this one certificate stops the whole operation.
func (b *bulk) countOutcome(serial string, refused bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	denial := refusal.As(err)
	unpublished := refusal.Is(err, refusal.Unpublished)
	if unpublished {
		b.res.noteUnpublished(denial.Detail)
	}

	concernsOnlyThisOne := denial != nil || refused
	switch {
	case WasRevoked(err):
		b.res.Already++
	case err == nil, unpublished:
		b.res.Revoked++
	case concernsOnlyThisOne && len(b.res.Failed) < bulkFailures:
		b.res.Failed = append(b.res.Failed, BulkFailure{serial, err})
	case b.stop == nil:
		b.stop = err
	}
}

func (b *bulk) noteNamed(c *ca.Certificate) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.named = append(b.named, Brief(c))
}

// noteAlso lists a covered certificate that has been revoked. If it was named through an archived certificate, that has served its purpose.
func (b *bulk) noteAlso(c Covered) {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.res.Also = append(b.res.Also, c.Certificate)
	b.res.Failed = slices.DeleteFunc(b.res.Failed, func(f BulkFailure) bool { return f.Serial == c.By && errors.Is(f.Err, ca.ErrArchived) })
}

// keys returns the keys of the named certificates.
func (b *bulk) keys() map[[32]byte]bool {
	keys := map[[32]byte]bool{}
	for _, c := range b.named {
		keys[c.Key] = true
	}
	return keys
}

func (b *bulk) result() (BulkResult, error) {
	slices.SortFunc(b.res.Failed, func(x, y BulkFailure) int { return strings.Compare(x.Serial, y.Serial) })
	slices.SortFunc(b.res.Also, func(x, y *ca.Certificate) int { return cmp.Compare(x.Done, y.Done) })
	return b.res, b.stop
}

// Delays says, for each issuer of some revoked certificates, that no HSM can sign its CRL now. An issuer whose key is lost has the refusal
// Unpublished instead.
func (rev *Revoker) Delays(revoked []*ca.Certificate) (texts []string) {
	issuers := map[string]bool{}
	for _, c := range revoked {
		issuers[c.Issuer] = true
	}

	for _, is := range rev.registry.All() {
		if issuers[is.Name()] && !is.KeyLost() && !is.KeyReachable() {
			texts = append(texts, "this is recorded, but no HSM can sign the CRL of "+is.Name()+" now. It is published as soon as one can")
		}
	}
	return texts
}

// joinedTo returns the outcome of one revocation together with what it covered, whose result this is. It is no success while clients
// would accept one of those certificates.
func (r *BulkResult) joinedTo(outcome error) error {
	if len(r.Failed) > 0 {
		first := r.Failed[0]
		return refusal.New(refusal.WrongState, "serial",
			"this certificate is revoked, but %d more with its key or of its renewal chain could not be; %s: %v",
			len(r.Failed), first.Serial, first.Err)
	}
	if len(r.Unpublished) == 0 {
		return outcome
	}

	if refusal.Is(outcome, refusal.Unpublished) {
		r.noteUnpublished(refusal.As(outcome).Detail)
	}
	unpublished := refusal.New(refusal.Unpublished, "issuer", "%s", strings.Join(r.Unpublished, "; "))
	if WasRevoked(outcome) {
		return repeatedError{unpublished}
	}
	return unpublished
}
