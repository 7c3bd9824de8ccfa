package notifications

import (
	"bytes"
	"context"
	"time"

	"chancery/ca/san"
	"chancery/internal/egress"
)

// For the tests in package notices_test.

func Sign(secret, id, stamp string, body []byte) (string, error) {
	key, err := parseSecret(secret)
	return sign(key, id, stamp, body), err
}

// PutReminderScan runs one check of Run.
func (s *Service) PutReminderScan(ctx context.Context) error { return s.checkOnce(ctx) }

func OwnersOf(list []Owner, names []san.Name) ([]string, error) {
	o, err := newOwners(list)
	if err != nil {
		return nil, err
	}
	return o.targetsFor(names), nil
}

// Leads returns, for each reminder, how long before expiry a certificate with that lifetime gets it.
func Leads(lifetime time.Duration) map[string]time.Duration {
	out := map[string]time.Duration{}
	for _, r := range ladder {
		out[r.Name] = r.Lead(lifetime)
	}
	return out
}

// Wait waits for notices that bypass the database.
func (s *Service) Wait() { s.wait.Wait() }

// Message is the mail of a notice.
func Message(cfg MailConfig, n Notification) ([]byte, error) {
	m, err := NewMail(cfg, &egress.Guard{})
	if err != nil {
		return nil, err
	}

	var text bytes.Buffer
	_, err = m.message("msg_1", n).WriteTo(&text)
	return text.Bytes(), err
}

// SetHostname changes the host's name until the returned function is called.
func SetHostname(name string) (back func()) {
	before := hostname
	hostname = func() (string, error) { return name, nil }
	return func() { hostname = before }
}
