package notifications

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/internal/certfile"
	"chancery/internal/event"
	"chancery/ops/jobs"
)

// JobKind is the kind of the jobs that carry notifications.
const JobKind = "notice"

// Sender delivers a notification to its receiver. A repeated notification has the same id.
type Sender interface {
	Send(ctx context.Context, id string, n Notification) error
}

// Target is a receiver.
type Target struct {
	Name   string
	Events []event.Type // the events that the target gets, whatever they are about; owners' targets may have none
	Sender Sender
}

// Storage reads the rows that the row changes of this package, and of package ca, have committed.
type Storage interface {
	StoredTroubles(ctx context.Context) ([]StoredTrouble, error)
	// LastReminderScan returns the time of the last [PutReminderScan] for a reminder; zero: none.
	LastReminderScan(ctx context.Context, reminder string) (time.Time, error)
	// DueForReminder calls fn for certificates, without DER, that are not revoked and have no later certificate with the same names and
	// profile.
	DueForReminder(ctx context.Context, q ReminderQuery, fn func(ca.StoredCertificate) error) error
}

// Config of a [Service].
type Config struct {
	Targets     []Target
	Owners      []Owner
	Ledger      jobs.Writer
	Jobs        *jobs.Runner
	Storage     Storage
	Certificate func(ctx context.Context, serial string) (*ca.Certificate, error)
	// Troubles reports what is wrong now. With an error it reports what it knows.
	Troubles func(ctx context.Context) ([]Trouble, error)
	Node     string
	Log      *slog.Logger
	Now      func() time.Time // nil: time.Now
	Every    time.Duration    // between checks; 0: 30 s
}

// Service determines which notifications are due and sends them.
type Service struct {
	cfg    Config
	owners *owners

	first  map[string]time.Time  // troubles that this node sees and has not reported yet; used only by Run
	direct map[string]PutTrouble // sent directly, bypassing the database; used only by Run
	wait   sync.WaitGroup
}

// New checks the configuration and registers the handler for the jobs that carry notifications.
func New(cfg Config) (*Service, error) {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Every == 0 {
		cfg.Every = 30 * time.Second
	}
	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}

	s := &Service{cfg: cfg, first: map[string]time.Time{}, direct: map[string]PutTrouble{}}
	for i, o := range cfg.Owners {
		if _, err := s.target(o.Target); err != nil {
			return nil, fmt.Errorf("owners[%d].target: %w", i, err)
		}
	}

	var err error
	if s.owners, err = newOwners(cfg.Owners); err != nil {
		return nil, err
	}
	if cfg.Jobs != nil {
		cfg.Jobs.Handle(JobKind, jobs.Handler{Do: s.deliver, Lease: time.Minute})
	}

	return s, nil
}

func (s *Service) target(name string) (Target, error) {
	for _, t := range s.cfg.Targets {
		if t.Name == name {
			return t, nil
		}
	}
	return Target{}, fmt.Errorf("notices.targets names no %q", name)
}

// delivery is the payload of a job.
type delivery struct {
	Target string
	Notice Notification
	Serial string `json:",omitempty"` // of the certificate that is put in when it is sent
}

// jobsFor makes the jobs that deliver a notification to each of the targets.
func (s *Service) jobsFor(targets []string, n Notification, serial, key string) (out []audit.RowChange) {
	for _, t := range targets {
		b, err := json.Marshal(delivery{Target: t, Notice: n, Serial: serial})
		if err != nil {
			s.cfg.Log.Error("a notification cannot be queued", "event", n.Type, "err", err)
			continue
		}
		out = append(out, s.cfg.Jobs.Put(JobKind, t+"/"+string(n.Type)+"/"+key, b))
	}
	return out
}

// subscribed returns the targets that get an event whatever it is about.
func (s *Service) subscribed(e event.Type) (out []string) {
	for _, t := range s.cfg.Targets {
		if slices.Contains(t.Events, e) {
			out = append(out, t.Name)
		}
	}
	return out
}

// Issued returns the row changes that commit with a certificate: notifications for the owners of its names. A certificate that nobody owns
// costs nothing.
func (s *Service) Issued(c ca.PutCertificate) []audit.RowChange {
	targets := s.targetsOf(event.Issued, c)
	if len(targets) == 0 {
		return nil
	}
	n := Notification{Type: event.Issued, Time: s.cfg.Now(), Data: Data{Subject: nameOf(c),
		Remedy: "If nobody on your team requested this certificate, revoke it and find out who requested it."}}
	n.Data.Text = fmt.Sprintf("The certificate %x for %s was issued to %s (profile %s), valid until %s.",
		c.Serial, n.Data.Subject, c.Requester, c.Profile, c.NotAfter.UTC().Format(time.RFC3339))
	return s.toCertificate(targets, n, c, "issued")
}

// SigningDecided returns the row changes that commit with the end of a request for a signature. sentence says who wanted what.
func (s *Service) SigningDecided(r Request, sentence, reason string) []audit.RowChange {
	n := Notification{Type: event.Decided, Time: s.cfg.Now(), Data: Data{Subject: r.ID, Request: &r}}
	n.Data.Text = fmt.Sprintf("Request %s is %s: %s", r.ID, r.State, sentence)
	if reason != "" {
		n.Data.Text += " " + reason
	}
	return s.jobsFor(s.subscribed(event.Decided), n, "", r.ID)
}

// targetsOf returns the targets that want the event for all certificates, and the owners of the names.
func (s *Service) targetsOf(e event.Type, c ca.PutCertificate) []string {
	targets := append(s.subscribed(e), s.owners.targetsFor(c.Names)...)
	slices.Sort(targets)
	return slices.Compact(targets)
}

func (s *Service) toCertificate(targets []string, n Notification, c ca.PutCertificate, occasion string) []audit.RowChange {
	return s.jobsFor(targets, n, fmt.Sprintf("%x", c.Serial), fmt.Sprintf("%s/%x/%x", occasion, c.Issuer[:8], c.Serial))
}

// nameOf says whose certificate it is.
func nameOf(c ca.PutCertificate) string {
	switch len(c.Names) {
	case 0:
		return cmp.Or(certfile.CommonName(c.DER), fmt.Sprintf("%x", c.Serial))
	case 1:
		return c.Names[0].Value
	}
	return fmt.Sprintf("%s and %d more", c.Names[0].Value, len(c.Names)-1)
}

// GaveUp returns the row changes that commit when a job of any kind fails permanently. A failure to report a failure is not itself
// reported.
func (s *Service) GaveUp(j jobs.Job, why string) []audit.RowChange {
	var p delivery
	if j.Kind == JobKind && json.Unmarshal(j.Payload, &p) == nil && p.Notice.Type == event.JobFailed {
		return nil
	}

	n := Notification{Type: event.JobFailed, Time: s.cfg.Now(), Data: Data{Subject: j.Kind + " " + j.Key,
		Text:   fmt.Sprintf("A job of kind %s failed %d times and will not be retried: %s", j.Kind, j.Attempts, why),
		Remedy: "Correct the cause; for a notification, try chancery notices test " + p.Target + "."}}
	if p.Target == "" {
		n.Data.Remedy = "Correct the cause; the next CRL, or a restart of the server, triggers another attempt."
	}

	others := slices.DeleteFunc(s.subscribed(event.JobFailed), func(t string) bool { return t == p.Target })
	return s.jobsFor(others, n, "", fmt.Sprintf("%s/%d", j.Key, j.Claims))
}

// deliver sends what a job carries.
func (s *Service) deliver(ctx context.Context, j jobs.Job) error {
	var p delivery
	if err := json.Unmarshal(j.Payload, &p); err != nil {
		return fmt.Errorf("reading the notification: %w", err)
	}

	t, err := s.target(p.Target)
	if err != nil {
		return err
	}

	if p.Serial != "" {
		c, err := s.cfg.Certificate(ctx, p.Serial)
		if err != nil {
			return fmt.Errorf("reading certificate %s: %w", p.Serial, err)
		}
		p.Notice.Data.Certificate = certificateOf(c)
	}

	err = t.Sender.Send(ctx, idOf(j.Key), p.Notice)
	if _, ok := errors.AsType[*LeftOut](err); ok { // another attempt would not reach them either
		s.cfg.Log.Warn("a notification did not reach all its recipients", "target", p.Target, "err", err)
		return nil
	}

	return err
}

// idOf is the same whenever the same notification is sent to the same target.
func idOf(key string) string { return fmt.Sprintf("msg_%x", sha256.Sum256([]byte(key)))[:36] }

func certificateOf(c *ca.Certificate) *Certificate {
	out := &Certificate{
		Serial:    c.Serial,
		Issuer:    c.Issuer,
		Profile:   c.Profile,
		Names:     []string{},
		Requester: c.Requester,
		NotBefore: c.NotBefore.UTC(),
		NotAfter:  c.NotAfter.UTC(),
		PEM:       string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.DER})),
		Receipt:   Receipt{Origin: c.Receipt.Origin, Index: c.Receipt.Index, ProofURL: c.Receipt.ProofURL},
	}

	for _, n := range c.Names {
		out.Names = append(out.Names, n.String())
	}

	return out
}

// Try sends a test notification to a target, if there is a target of that name, and reports what went wrong.
func (s *Service) Try(ctx context.Context, target string) (known bool, err error) {
	t, err := s.target(target)
	if err != nil {
		return false, err
	}
	n := Notification{
		Type: event.Test,
		Time: s.cfg.Now(),
		Data: Data{Subject: "test", Text: "This is a test notification from this certificate authority. Nothing is wrong."},
	}
	return true, t.Sender.Send(ctx, idOf(target+n.Time.String()), n)
}

// Start has the notifications that could not be sent tried again now, and drops those for targets that were removed.
func (s *Service) Start(ctx context.Context) error {
	var names []string
	for _, t := range s.cfg.Targets {
		names = append(names, t.Name)
	}
	return s.cfg.Jobs.Resume(ctx, JobKind, names)
}

// Run checks periodically until ctx is done.
func (s *Service) Run(ctx context.Context) error {
	defer s.wait.Wait()

	for len(s.cfg.Targets) > 0 {
		if err := s.checkOnce(ctx); err != nil && ctx.Err() == nil {
			s.cfg.Log.Warn("some checks for due notifications failed", "err", err)
		}

		select {
		case <-ctx.Done():
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), farewell)
			defer cancel()
			s.reportAtExit(last)
			return nil
		case <-time.After(s.cfg.Every):
		}
	}

	return nil
}

func (s *Service) checkOnce(ctx context.Context) error {
	errs := []error{s.troubles(ctx)}
	for _, r := range ladder {
		errs = append(errs, s.remind(ctx, r))
	}
	return errors.Join(errs...)
}
