package workload

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"chancery/audit"
)

// Refusal tells an administrator why a login or a request of a program was refused. Many clients show their users little of the answer.
type Refusal struct {
	ID        string    `json:"id"` // of the request, as in the answer and the log
	At        time.Time `json:"at"`
	Path      string    `json:"path"`      // after /v1/ for logins, tokens and PKI mounts; otherwise the whole path
	Requester string    `json:"requester"` // "": it proved nothing
	Address   string    `json:"address"`
	Told      string    `json:"told"`  // the program
	Cause     string    `json:"cause"` // what the program was not told, or ""
}

// PutRefusal stores a refusal, and removes the oldest beyond [KeptRefusals].
type PutRefusal struct{ Refusal }

// RowChange marks the type as audit.RowChange; dbstore applies it.
func (PutRefusal) RowChange() {}

// Anyone can cause a refusal, so their number and rate are bounded.
const (
	KeptRefusals = 500
	recordRate   = 25 // per second; a fifth of it from one address
)

// Record keeps a refusal, unless too many come. It reports whether it did.
func (s *Service) Record(ctx context.Context, r Refusal) (bool, error) {
	from, _ := netip.ParseAddr(r.Address) // all without one share a budget
	r.At = s.cfg.Now()
	if !s.records.Take(from, time.Now(), recordRate) {
		return false, nil
	}

	r.Path = audit.Text(r.Path, 200)
	r.Requester = audit.Text(r.Requester, 500)
	r.Told = audit.Text(r.Told, 1000)
	r.Cause = audit.Text(r.Cause, 1000)
	if err := s.cfg.Ledger.Write(ctx, PutRefusal{r}); err != nil {
		return false, fmt.Errorf("recording a refusal: %w", err)
	}

	return true, nil
}

// Refusals lists the newest refusals, newest first.
func (s *Service) Refusals(ctx context.Context) ([]Refusal, error) {
	return s.cfg.Storage.Refusals(ctx)
}
