// Package watch follows an audit log on its server, verifies what is new, reports what concerns a team, and is a witness of the log.
//
// After each verified step the events go to the outbox, then to the output, and only then does the position on disk move. So a crash
// repeats events, with the same IDs, and loses none. The position is small. The state of the verification grows with the audit log, so it
// is saved seldom, and what it lacks at a start is fetched and verified again.
//
// These packages are the only packages of chancery-verify that use the network. All rules are in package check, which does not.
//
// A watch applies the rules of an export, except that it reads neither CRLs nor personal data, and does not check that an entry records
// each CA's own certificate. It sees only what the log records, so a compromised server can sign without an entry, or swap the names of
// two new keys. After a recovery, the watch takes the officers' word for which entries were kept. Its memory and follower.json grow
// with the number of certificates, and only the disk limits the events that wait for a webhook.
package watch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
	"time"

	"chancery/verifier/check"
	"chancery/verifier/watch/remote"
	"chancery/verifier/watch/report"
	"chancery/verifier/watch/store"
	"chancery/verifier/watch/webhook"
	"chancery/verifier/watch/witness"
)

// Config describes a watch.
type Config struct {
	Ledger          string // its ID, in lower case
	ReplacementKeys []string
	Server          *remote.Server
	Folder          string

	Filter   report.Filter
	From     *uint64           // the first entry to report; nil: what comes after the first start
	Webhook  *webhook.Receiver // or nil
	JSON     bool
	Events   io.Writer
	Messages io.Writer // about the watch itself

	WitnessName string // needed to generate its key
	Listen      string // the witness's address, or ""

	Interval time.Duration // between polls
	Silence  time.Duration // how long the server may fail before that is an event
}

// lastDelivery is how long a watch that is stopping tries again to reach its webhook.
const lastDelivery = 30 * time.Second

// Watch is used by one goroutine.
type Watch struct {
	Config
	messages *log.Logger
	folder   *store.Folder
	witness  *witness.Witness // or nil
	outbox   *webhook.Outbox  // or nil

	position position
	stored   position // as it is on disk

	follower *check.Follower // nil after its error
	memory   *report.History
	saved    uint64         // the size of the follower on disk
	pending  []report.Event // of entries that no checkpoint covers yet

	exhibits exhibits
	agreed   map[string]check.Checkpoint // by their roles: the last checkpoints of the witness that are known to be of this audit log
	warned   bool                        // of keys that the log lacks
}

// Open locks and reads the state folder.
func Open(cfg Config) (*Watch, error) {
	folder, err := store.Open(cfg.Folder)
	if err != nil {
		return nil, err
	}

	w := &Watch{Config: cfg, folder: folder, messages: log.New(cfg.Messages, "chancery-verify: ", 0), agreed: map[string]check.Checkpoint{}}
	if err := w.load(); err != nil {
		return nil, errors.Join(err, folder.Close())
	}
	return w, nil
}

func (w *Watch) load() (err error) {
	if err := w.loadPosition(); err != nil {
		return err
	}

	w.witness, err = witness.Open(w.folder, w.WitnessName, func(err error) { w.say("the witness cannot store a checkpoint: %v", err) })
	if err != nil {
		return err
	}
	if w.witness == nil && w.Listen != "" {
		return errors.New("--listen needs --witness-name at the first start, for the witness's key")
	}

	if w.Webhook != nil {
		if w.outbox, err = webhook.OpenOutbox(w.folder, w.Webhook); err != nil {
			return err
		}
	}
	return nil
}

// Close unlocks the state folder.
func (w *Watch) Close() error { return w.folder.Close() }

func (w *Watch) say(format string, args ...any) {
	w.messages.Print(report.Printable(fmt.Sprintf(format, args...)))
}

func (w *Watch) warnOfWebhook(err error) { w.say("the webhook fails, and its events wait: %v", err) }

// Once verifies and reports what is new. It returns the errors of [Watch.Run], and any failure of the server or the webhook.
func (w *Watch) Once(ctx context.Context) error {
	w.loadFollower()
	err := w.round(ctx)
	if errors.As(err, new(*remote.Error)) {
		err = fmt.Errorf("the server: %w", err)
	}
	return errors.Join(err, w.saveFollower(), w.deliverRest(ctx))
}

// Run polls until ctx is done, and outlasts failures of the server. A broken promise is a [*check.Violation].
func (w *Watch) Run(ctx context.Context) error {
	if w.Listen != "" {
		server, err := w.serveWitness()
		if err != nil {
			return err
		}
		defer server.Close()
	}
	w.loadFollower()

	deliveries, stopDeliveries := context.WithCancel(ctx)
	var delivering sync.WaitGroup
	if w.outbox != nil {
		delivering.Go(func() { w.outbox.Run(deliveries, w.warnOfWebhook) })
	}

	err := w.pollUntilDone(ctx)
	stopDeliveries()
	delivering.Wait()

	if err != nil {
		err = errors.Join(err, w.deliverRest(ctx))
	}
	return errors.Join(err, w.saveFollower())
}

func (w *Watch) pollUntilDone(ctx context.Context) error {
	var said string // a state is printed when it changes
	for {
		err := w.round(ctx)
		failure, failed := errors.AsType[*remote.Error](err)
		switch {
		case err != nil && !failed:
			return err
		case ctx.Err() != nil:
			return nil
		case failed && failure.IsRefusal() && !w.position.hasBegun():
			return fmt.Errorf("the server: %w", err) // a token that has never worked is a mistake, and not an outage
		case failed && said != err.Error():
			said = err.Error()
			w.say("the server fails, and is asked again every %s: %v", w.Interval, err)
		case !failed && said != "following":
			said = "following"
			w.say("following %s, whose %d entries are verified", w.position.Verified.Origin, w.position.Verified.Size)
		}

		select {
		case <-time.After(w.Interval):
		case <-ctx.Done():
			return nil
		}
	}
}

// deliverRest empties the outbox of a watch that is stopping. It goes on for as long as the receiver takes events.
func (w *Watch) deliverRest(ctx context.Context) error {
	if w.outbox == nil {
		return nil
	}
	if _, err := w.outbox.Deliver(ctx); err == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, lastDelivery)
	defer cancel()
	if err := w.outbox.Drain(ctx, w.warnOfWebhook); err != nil {
		return fmt.Errorf("the webhook fails, and its events wait for the next start: %w", err)
	}
	return nil
}

// serveWitness listens at once, with the keys of the last poll, so that the witness works while the watch cannot reach the server.
func (w *Watch) serveWitness() (io.Closer, error) {
	if err := w.updateWitness(); err != nil {
		return nil, err
	}
	w.suspendWitness(w.position.Alarm != alarm{})

	listener, err := net.Listen("tcp", w.Listen)
	if err != nil {
		return nil, fmt.Errorf("--listen: %w", err)
	}

	server := &http.Server{
		Handler: w.witness.Handler(), ErrorLog: w.messages, MaxHeaderBytes: 16 << 10,
		ReadTimeout: 10 * time.Second, WriteTimeout: 30 * time.Second, IdleTimeout: 2 * time.Minute,
	}
	go func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			w.say("the witness has stopped: %v", err)
		}
	}()

	w.say("the witness listens on http://%s with public_key: %s", listener.Addr(), w.witness.PublicKey())
	return server, nil
}

// suspendWitness keeps the witness from cosigning a log that the watch has found fault with, or lets it again.
func (w *Watch) suspendWitness(suspended bool) {
	if w.witness != nil {
		w.witness.Suspend(suspended)
	}
}

// updateWitness gives the witness the keys of the verified log. A new witness begins at the verified checkpoint, and so need not trust the
// first checkpoint that is sent to it.
func (w *Watch) updateWitness() error {
	if w.witness == nil || !w.position.hasBegun() {
		return nil
	}

	if cosigned, _ := w.witness.Seen(); cosigned.Note == "" {
		if err := w.witness.BeginAt(w.position.Verified); err != nil {
			return err
		}
	}
	return w.witness.Trust(w.position.Verified.Origin, w.position.Keys)
}
