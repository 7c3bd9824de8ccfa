package hsmstore

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/internal/mandate"
)

// Imports brings in keys that were generated elsewhere, one session at a time.
type Imports struct {
	ledger      *audit.Ledger
	log         *slog.Logger
	keys        *keyring
	cluster     *cluster
	mandates    *mandate.Source
	door        *door
	coordinator *coordinator
	backups     *Backups
	lifecycle   *Lifecycle

	importing atomic.Bool // an ImportSession is open
	opened    openImport
}

// ImportTerms is what the holder of a key must know to wrap it for an import.
type ImportTerms struct {
	Session     string    `json:"session"`
	Member      string    `json:"member"`
	WrappingKey []byte    `json:"wrapping_key"` // SPKI DER
	Hash        string    `json:"hash"`         // of OAEP and MGF1
	Mechanisms  []string  `json:"mechanisms"`
	Expires     time.Time `json:"expires"`
}

// openImport is the session that waits for its blob and for the officers.
type openImport struct {
	mu      sync.Mutex
	id      string
	session *ImportSession
}

// OpenImport is BeginImport for callers that refer to the session by ID later: [Imports.FinishImport].
func (im *Imports) OpenImport(ctx context.Context, member string) (ImportTerms, error) {
	i, err := im.BeginImport(ctx, member)
	if err != nil {
		return ImportTerms{}, err
	}

	im.opened.mu.Lock()
	defer im.opened.mu.Unlock()

	im.opened.id, im.opened.session = rand.Text(), i
	return ImportTerms{
		Session:     im.opened.id,
		Member:      member,
		WrappingKey: i.WrappingKey(),
		Hash:        i.Hash(),
		Mechanisms:  i.Mechanisms(),
		Expires:     i.Expires().UTC(),
	}, nil
}

// CloseImport ends the session that [Imports.OpenImport] began; without one it does nothing.
func (im *Imports) CloseImport() error {
	im.opened.mu.Lock()
	i := im.opened.session
	im.opened.session = nil
	im.opened.mu.Unlock()
	if i == nil {
		return nil
	}
	return i.Close()
}

// CheckImport reports, before the officers are asked, what [Imports.FinishImport] would refuse about a spec; whether the blob
// unwraps is known only then.
func (im *Imports) CheckImport(id string, spec ImportSpec) error {
	i := im.session(id)
	if i == nil {
		return noImport(id)
	}
	_, err := i.mayImport(spec)
	return err
}

// session returns the open session with that ID, or nil.
func (im *Imports) session(id string) *ImportSession {
	im.opened.mu.Lock()
	defer im.opened.mu.Unlock()
	i := im.opened.session
	if im.opened.id != id || i != nil && time.Now().After(i.Expires()) {
		return nil
	}
	return i
}

func noImport(id string) error {
	return fmt.Errorf("%w: there is no import session %q, or it has expired; start a new one with chancery key import-session",
		ErrNoKey, audit.Text(id, 40))
}

// FinishImport imports a session's blob and ends the session, whether or not it succeeds. Errors are those of
// [ImportSession.Finish].
func (im *Imports) FinishImport(ctx context.Context, grant *admin.Grant, id string, spec ImportSpec) (*Key, error) {
	im.opened.mu.Lock()
	i := im.opened.session
	if im.opened.id != id {
		i = nil
	} else {
		im.opened.session = nil
	}
	im.opened.mu.Unlock()

	if i == nil {
		return nil, noImport(id)
	}
	defer i.Close()

	return i.Finish(ctx, grant, spec)
}

// CheckSession reports that a session has ended. Beside other nodes, which may have it, that is not known.
func (im *Imports) CheckSession(id string) error {
	if im.coordinator.nodes == nil && im.session(id) == nil {
		return noImport(id)
	}
	return nil
}
