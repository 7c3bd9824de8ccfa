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
	"chancery/hsmstore/internal/approvalcheck"
	"chancery/hsmstore/protocol"
)

// Imports brings in keys that were generated elsewhere, one session at a time.
type Imports struct {
	ledger      *audit.Ledger
	log         *slog.Logger
	keys        *keyring
	cluster     *cluster
	approvals   *approvalcheck.Source
	signingPath *signingPath
	coordinator *coordinator
	backups     *Backups
	lifecycle   *Lifecycle

	importing atomic.Bool // an ImportSession is open
	opened    openImport
}

// ImportTerms is what the holder of a key must know to wrap it for an import.
type ImportTerms struct {
	Session     string    `json:"session"`
	HSM         string    `json:"member"`
	WrappingKey []byte    `json:"wrapping_key"` // SPKI DER
	Hash        string    `json:"hash"`         // of OAEP and MGF1
	Mechanisms  []string  `json:"mechanisms"`
	Expires     time.Time `json:"expires"`

	Endorsement *protocol.Endorsement `json:"endorsement,omitempty"` // of WrappingKey; nil in an operator's command
}

// openImport is the session that waits for its blob and for the officers.
type openImport struct {
	mu      sync.Mutex
	id      string
	session *ImportSession
}

// BeginImportByID is BeginImport for callers that refer to the session by ID later: [Imports.FinishImport].
func (im *Imports) BeginImportByID(ctx context.Context, hsm string) (ImportTerms, error) {
	sess, err := im.BeginImport(ctx, hsm)
	if err != nil {
		return ImportTerms{}, err
	}

	im.opened.mu.Lock()
	defer im.opened.mu.Unlock()

	im.opened.id = rand.Text()
	im.opened.session = sess
	return ImportTerms{
		Session:     im.opened.id,
		HSM:         hsm,
		WrappingKey: sess.WrappingKey(),
		Hash:        sess.Hash(),
		Mechanisms:  sess.Mechanisms(),
		Expires:     sess.Expires().UTC(),
		Endorsement: sess.pair.Endorsement,
	}, nil
}

// CloseImport ends the session that [Imports.BeginImportByID] began; without a session it does nothing.
func (im *Imports) CloseImport() error {
	im.opened.mu.Lock()
	sess := im.opened.session
	im.opened.session = nil
	im.opened.mu.Unlock()
	if sess == nil {
		return nil
	}
	return sess.Close()
}

// CheckImport reports, before the officers are asked, what [Imports.FinishImport] would refuse about a spec, also a kind of key
// that the device cannot import. Whether the blob unwraps is known only then.
func (im *Imports) CheckImport(id string, spec ImportSpec) error {
	sess := im.session(id)
	if sess == nil {
		return noImport(id)
	}
	_, err := sess.mayImport(spec)
	return err
}

// session returns the open session with that ID, or nil.
func (im *Imports) session(id string) *ImportSession {
	im.opened.mu.Lock()
	defer im.opened.mu.Unlock()
	sess := im.opened.session
	timedOut := sess != nil && time.Now().After(sess.Expires())
	if im.opened.id != id || timedOut {
		return nil
	}
	return sess
}

func noImport(id string) error {
	return fmt.Errorf("%w: there is no import session %q, or it has expired; start a new one with chancery key import-session",
		ErrNoKey, audit.Text(id, 40))
}

// FinishImport imports a session's blob and ends the session, whether or not it succeeds. It returns the errors of [ImportSession.Finish].
//
// The key is used once before it is recorded, to check that the blob holds the key that was named. A secret key computes its check
// value, and a throwaway copy of an EC key signs the same fixed text. That signature never leaves the ceremony process, and has no
// entry. An HSM that cannot make a throwaway copy, but passes the trial import, checks an EC key only after it has been recorded.
func (im *Imports) FinishImport(ctx context.Context, grant *admin.Grant, id string, spec ImportSpec) (*Key, error) {
	im.opened.mu.Lock()
	sess := im.opened.session
	if im.opened.id != id {
		sess = nil
	} else {
		im.opened.session = nil
	}
	im.opened.mu.Unlock()

	if sess == nil {
		return nil, noImport(id)
	}
	defer sess.Close()

	return sess.Finish(ctx, grant, spec)
}

// CheckSession returns an error if a session is known to have ended. With several nodes that is never known, because another node
// may have it.
func (im *Imports) CheckSession(id string) error {
	if im.coordinator.nodes == nil && im.session(id) == nil {
		return noImport(id)
	}
	return nil
}
