package witness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit/cosign"
)

const (
	// patience is how long an entry waits for its witnesses: for the next checkpoint, and for an answer that takes all of [Timeout].
	patience = Timeout + 5*time.Second

	// maxLag is how far the clock of a witness may be behind. The signer allows a little more, for its own clock.
	maxLag = 10 * time.Minute

	// lookEvery is how often a waiting entry looks for the cosignatures that other nodes have stored.
	lookEvery = 250 * time.Millisecond
)

// Waiter serves the keys that sign only what witnesses have seen. It sends nothing itself, and waits for a running [Submitter].
//
// The signer checks only the intent's key, operation, time and hashes; its requester and serial number are the server's word. A
// compromised server can withhold the rule from a signer that does not have it yet, and it is the server that passes the rule to a CA's
// successor. It can also show the witnesses a history of its own, so auditors must require a quorum that overlaps with any that the key
// accepts.
//
// A witness that hangs can hold up the CRLs of other CAs once, for up to 15 seconds. The cosignatures of a witness whose clock is more
// than 10 minutes behind do not count. If a crash interrupts the certificate of a new CA, a witnessed key does not finish it at the
// next start. If the CA of the server's own HTTPS certificate is witnessed, that certificate is renewed only after the server has
// started.
type Waiter struct {
	Submitter *Submitter
	Storage   Storage
	// Prove returns the inclusion proof of an entry in the tree of a size.
	Prove func(ctx context.Context, index, size uint64) (tlog.RecordProof, error)
	// Expedite asks for a checkpoint of the committed entries without delay, and must not block.
	Expedite func()
}

// Ready returns why a quorum would not cosign now, with the names of the witnesses that are unavailable, or nil.
func (w Waiter) Ready(q *cosign.Quorum) error { return w.checkReachable(q, nil) }

// checkReachable is [Waiter.Ready] for an entry that some witnesses have seen already.
func (w Waiter) checkReachable(q *cosign.Quorum, seen map[*Key]bool) error {
	var unavailable []string
	for _, key := range q.Keys {
		if err := w.Submitter.failureOf(key); err != nil && !seen[key] {
			unavailable = append(unavailable, fmt.Sprintf("witness %s: %v", key.Name(), err))
		}
	}

	if len(q.Keys)-len(unavailable) < q.Need {
		return errors.New(strings.Join(unavailable, "; "))
	}
	return nil
}

// Await returns the checkpoints that show that a quorum has seen an entry. It gives up as soon as too many witnesses have failed.
func (w Waiter) Await(ctx context.Context, q *cosign.Quorum, e cosign.Entry) ([]cosign.Sighting, error) {
	deadline := time.NewTimer(patience)
	defer deadline.Stop()

	// The submitter sends each new checkpoint at once, but one request at a time, so a slow witness skips checkpoints.
	w.Expedite()

	found := sightings{seen: map[*Key]bool{}, tried: map[string]bool{}}
	for {
		// The signal is taken before looking, so that an answer in between is not missed.
		answered := w.Submitter.nextAnswer()
		if err := w.collect(ctx, q, e, &found); err != nil {
			return nil, err
		}
		if len(found.seen) >= q.Need {
			return found.list, nil
		}
		if err := w.checkReachable(q, found.seen); err != nil {
			return nil, err
		}

		select {
		case <-answered:
		case <-time.After(lookEvery):
		case <-deadline.C:
			return nil, fmt.Errorf("no cosignature of %s came within %v, or its clock is behind", found.missing(q), patience)
		case <-ctx.Done():
			return nil, fmt.Errorf("waiting for %s: %w", found.missing(q), ctx.Err())
		}
	}
}

// sightings are what is known so far of who has seen one entry.
type sightings struct {
	list  []cosign.Sighting // each adds a witness
	seen  map[*Key]bool
	tried map[string]bool // notes
}

// collect adds the stored notes that cover an entry. A false note is skipped, and the witness's next cosignature replaces it.
func (w Waiter) collect(ctx context.Context, q *cosign.Quorum, e cosign.Entry, found *sightings) error {
	notes, err := w.Storage.CosignedNotes(ctx)
	if err != nil {
		return fmt.Errorf("reading the cosigned checkpoints: %w", err)
	}

	for _, key := range q.Keys {
		signed := notes[key.String()]
		if found.seen[key] || found.tried[signed] {
			continue
		}

		checkpoint, opens := open(signed, q.Keys)
		if !opens || checkpoint.Size <= e.Index {
			found.tried[signed] = true
			continue
		}

		// A checkpoint from before a recovery can be larger than the log, and then has no proof.
		proof, err := w.Prove(ctx, e.Index, checkpoint.Size)
		if err != nil {
			continue
		}
		found.tried[signed] = true
		found.add(q, e, cosign.Sighting{Note: signed, Proof: proof})
	}
	return nil
}

func (s *sightings) add(q *cosign.Quorum, e cosign.Entry, sighting cosign.Sighting) {
	witnesses, err := q.SeenBy(sighting, e, time.Now().Add(-maxLag))
	isNew := func(key *Key) bool { return !s.seen[key] }
	if err != nil || !slices.ContainsFunc(witnesses, isNew) {
		return
	}

	s.list = append(s.list, sighting)
	for _, key := range witnesses {
		s.seen[key] = true
	}
}

// missing names the witnesses that have not seen the entry.
func (s *sightings) missing(q *cosign.Quorum) string {
	var names []string
	for _, key := range q.Keys {
		if !s.seen[key] {
			names = append(names, key.Name())
		}
	}
	return strings.Join(names, ", ")
}
