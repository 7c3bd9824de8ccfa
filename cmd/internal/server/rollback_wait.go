package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"chancery/api"
	"chancery/audit"
	"chancery/ca"
	"chancery/cmd/internal/config"
	"chancery/internal/exit"
	"chancery/internal/safefile"
	"chancery/internal/systemd"
	"chancery/web"
)

// Nothing on a machine tells a restart from a reverted snapshot: its files, its shutdown and its last contact with a bucket are in the
// snapshot too, and a jump of the clock looks like downtime. So a server whose sources do not answer waits, before it has written or signed
// anything. It goes on when a source answers, when another node shows that the database has stayed in use, or when an operator confirms.

// sourceAnswers holds the latest answer of each source.
type sourceAnswers struct {
	sources []checkpointSource
	changed chan struct{}

	mu      sync.Mutex
	answers []answer
}

func (a *sourceAnswers) report(source int, latest answer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.answers[source] = latest

	select {
	case a.changed <- struct{}{}:
	default:
	}
}

// missing returns the sources for which a start must wait, with their failures, and whether every source has finished once.
func (a *sourceAnswers) missing() (names, failures []string, allFinished bool) {
	a.mu.Lock()
	defer a.mu.Unlock()

	allFinished = !slices.ContainsFunc(a.answers, func(one answer) bool { return !one.finished })
	for i, one := range a.answers {
		source := a.sources[i]
		isComplete := one.finished && one.failure == nil
		switch {
		case isComplete && one.agrees:
			return nil, nil, allFinished
		case isComplete, !source.used:
			continue
		}

		names = append(names, source.name)
		if one.failure != nil {
			failures = append(failures, fmt.Sprintf("%s: %v", source.name, one.failure))
		}
	}
	return names, failures, allFinished
}

// awaitSources returns nil once the start may go on. An operator's command, such as a recovery, goes on without an answer.
func (s *storage) awaitSources(ctx context.Context) error {
	if len(s.checkpointSources) == 0 {
		return nil
	}

	answers := &sourceAnswers{sources: s.checkpointSources, changed: make(chan struct{}, 1)}
	answers.answers = make([]answer, len(answers.sources))

	asking, stop := context.WithCancel(ctx)
	proof := make(chan error, 1)
	go func() {
		defer stop()
		proof <- s.askSources(asking, answers.report)
	}()

	answers.awaitFirst(asking)
	var err error
	if missing, _, _ := answers.missing(); len(missing) > 0 && s.serves && asking.Err() == nil {
		err = s.waitUnchecked(asking, answers)
	}

	stop()
	if proved := <-proof; proved != nil {
		return proved
	}
	return errors.Join(ctx.Err(), err)
}

// awaitFirst waits until every source has finished once, but no longer than [rollbackWait].
func (a *sourceAnswers) awaitFirst(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, rollbackWait)
	defer cancel()

	for allFinished := false; !allFinished; _, _, allFinished = a.missing() {
		select {
		case <-ctx.Done():
			return
		case <-a.changed:
		}
	}
}

// waitUnchecked returns nil when the start may go on, or ctx is done.
func (s *storage) waitUnchecked(ctx context.Context, answers *sourceAnswers) error {
	question, err := askOperator(s.cfg)
	if err != nil {
		return err
	}
	defer question.Close()
	defer os.Remove(questionFile(s.cfg))

	cause := func() api.Finding {
		missing, _, _ := answers.missing()
		return uncheckedFinding(missing)
	}
	stopAnswering, err := s.answerMeanwhile(ctx, cause)
	if err != nil {
		return err
	}
	defer stopAnswering()

	opened := s.ledger.Head().Size
	for told := (time.Time{}); ; {
		missing, failures, _ := answers.missing()
		head, _ := s.db.Head(ctx) // after a failure it has no entries
		switch {
		case len(missing) == 0:
			s.log.Warn("the check for a rollback is complete, so the start goes on")
			return nil
		case head.Size > opened: // a node that waits writes nothing, and a running node notices a database that was reverted
			s.log.Warn("another node has kept serving from this database, so the start goes on")
			return nil
		case isConfirmed(s.cfg):
			s.log.Warn("an operator has confirmed that this CA was not rolled back, so the start goes on", "unchecked", missing)
			return nil
		}

		finding := uncheckedFinding(missing)
		if time.Since(told) >= awaitTold {
			told = time.Now()
			s.log.Error("ALARM: "+finding.Text+" "+finding.Remedy, "err", strings.Join(failures, "; "))
		}
		systemd.Notify("EXTEND_TIMEOUT_USEC=30000000\nSTATUS=" + finding.Text + " " + finding.Remedy)

		select {
		case <-ctx.Done():
			return nil
		case <-answers.changed:
		case <-time.After(awaitPause):
		}
	}
}

// uncheckedFinding is public, so the errors of the sources are left to the log.
func uncheckedFinding(missing []string) api.Finding {
	return api.Finding{
		Job: "server", Check: "not-ready", Severity: "broken",
		Text: "The server grants nothing until it has checked for a rollback, and has no answer from " +
			strings.Join(missing, " or ") + ".",
		Remedy: "Mount or reconnect it; the server's log has the error. Or, if neither this machine nor the database " +
			"was restored from a snapshot, run on the server: chancery audit confirm-no-rollback",
	}
}

// answerMeanwhile serves the cause and the stored CRLs until stop is called. Relying parties can have got these CRLs before, and may
// use them until they expire. No new CRL or OCSP response is signed, because it could call a revoked certificate good.
func (s *storage) answerMeanwhile(ctx context.Context, cause func() api.Finding) (stop func(), err error) {
	if s.sockets.https == nil {
		return func() {}, nil
	}

	waiting := web.Waiting{PublicURL: s.cfg.PublicURL, Dev: s.dev, Cause: cause}
	if waiting.Files, err = s.publishedFiles(ctx); err != nil {
		s.log.Warn("some CRLs are not served while the start waits", "err", err)
	}
	dir := filepath.Join(filepath.Dir(s.cfg.Ledger.Journal), "tls")
	if own, err := tls.LoadX509KeyPair(filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")); err == nil {
		waiting.Certificate = &own
	}

	var l web.Listeners
	if l.HTTPS, err = duplicate(s.sockets.https); err != nil {
		return nil, err
	}
	if l.HTTP, err = duplicate(s.sockets.http); err != nil {
		return nil, errors.Join(err, l.HTTPS.Close())
	}

	cancel, done := background(func(ctx context.Context) error { return waiting.Run(ctx, l) })
	return func() {
		cancel()
		<-done
	}, nil
}

// duplicate returns a listener on the same socket, which stays open when the duplicate is closed.
func duplicate(l net.Listener) (net.Listener, error) {
	tcp, ok := l.(*net.TCPListener)
	if !ok {
		return nil, fmt.Errorf("%s is not a TCP socket", l.Addr())
	}

	socket, err := tcp.File()
	if err != nil {
		return nil, err
	}
	return listenOn("listen", l.Addr().String(), socket)
}

// publishedFiles returns the stored CA certificates and CRLs, by their paths. After an error it returns those that it has read.
func (s *storage) publishedFiles(ctx context.Context) (map[string][]byte, error) {
	issuers, failure := s.db.CA().Issuers(ctx)
	rows := s.db.CAStorage().CRLs

	files := map[string][]byte{}
	for _, issuer := range issuers {
		files["/ca/"+issuer.Name+".cer"] = issuer.DER

		shards, err := rows.CRLs(ctx, issuer.SPKI)
		failure = errors.Join(failure, err)
		for _, shard := range shards {
			for _, delta := range []bool{false, true} {
				crl, err := rows.CRL(ctx, ca.CRLKey{Issuer: issuer.SPKI, Shard: shard.Shard, Delta: delta}, true)
				switch {
				case errors.Is(err, audit.ErrNotFound):
				case err != nil:
					failure = errors.Join(failure, err)
				case crl.Number > 0:
					files["/crl/"+ca.CRLPath(issuer.Name, shard.Shard, delta)] = crl.DER
				}
			}
		}
	}
	return files, failure
}

// questionFile is locked by a server that waits, and is empty until an operator confirms. Each wait begins with a new file, so no
// confirmation reaches a later start, or returns with a snapshot.
func questionFile(cfg *config.Config) string { return cfg.Ledger.Journal + ".waiting" }

func askOperator(cfg *config.Config) (io.Closer, error) {
	if err := os.Remove(questionFile(cfg)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return safefile.LockFile(questionFile(cfg))
}

func isConfirmed(cfg *config.Config) bool {
	info, err := os.Stat(questionFile(cfg))
	return err == nil && info.Size() > 0
}

// ConfirmNoRollback lets the server on this machine go on, if it is waiting for its check for a rollback.
func ConfirmNoRollback(cfg *config.Config) error {
	notWaiting := exit.Errorf(exit.Failure, "no server on this machine is waiting for its check for a rollback; "+
		"a confirmation counts only for a start that is waiting")

	// Root runs this in a folder of the server's user, so it follows no link and waits for no pipe.
	file, err := os.OpenFile(questionFile(cfg), os.O_WRONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return notWaiting
	}
	if err != nil {
		return err
	}
	defer file.Close()

	if syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil {
		return notWaiting
	}
	_, err = file.WriteString("confirmed\n")
	return err
}
