package notifications_test

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"math/big"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery/internal/egress"
	"chancery/internal/event"
	"chancery/ops/notifications"
	"chancery/test/kit/expect"
)

// relay is a mail server on 127.0.0.1 with TLS from the start.
type relay struct {
	t       *testing.T
	addr    string
	roots   *x509.CertPool
	auth    string            // what it offers
	answers map[string]string // to RCPT, by address; otherwise 250
	lines   []string          // of the last conversation
	mails   int
	talking sync.Mutex // held during a conversation
}

func newRelay(t *testing.T, auth string) *relay {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(1), DNSNames: []string{"localhost"}, IsCA: true, BasicConstraintsValid: true,
		NotAfter: time.Now().Add(time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}

	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}

	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}})
	if err != nil {
		t.Fatal(err)
	}

	r := &relay{t: t, addr: l.Addr().String(), roots: x509.NewCertPool(), auth: auth, answers: map[string]string{}}
	r.roots.AddCert(cert)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			r.transact(conn)
		}
	}()

	t.Cleanup(func() { l.Close(); <-ended })

	return r
}

// transact speaks as much of RFC 5321 and RFC 4954 as the client wants to hear.
func (r *relay) transact(conn net.Conn) {
	r.talking.Lock()
	defer r.talking.Unlock()
	defer conn.Close()

	in := bufio.NewScanner(conn)
	say := func(s string) { _, _ = conn.Write([]byte(s + "\r\n")) }
	read := func() string { in.Scan(); r.lines = append(r.lines, in.Text()); return in.Text() }
	r.lines = nil
	say("220 relay.test")

	for {
		line := read()
		verb, rest, _ := strings.Cut(line, " ")
		switch verb {
		case "EHLO":
			say("250-relay.test")
			say("250 AUTH " + r.auth)

		case "AUTH":
			kind, first, _ := strings.Cut(rest, " ")
			switch {
			case !slices.Contains(strings.Fields(r.auth), kind):
				say("504 5.7.4 Unrecognized authentication type")
				continue
			case kind == "LOGIN":
				say("334 " + base64.StdEncoding.EncodeToString([]byte("Username:")))
				first = read()
				say("334 " + base64.StdEncoding.EncodeToString([]byte("Password:")))
				first += " " + read()
			}

			if want := map[string]string{"LOGIN": "Y2E= c2VjcmV0", "PLAIN": "AGNhAHNlY3JldA=="}[kind]; first != want {
				say("535 5.7.3 Authentication unsuccessful")
				continue
			}
			say("235 2.7.0 Accepted")

		case "RCPT":
			_, to, _ := strings.Cut(line, "<")
			if a := r.answers[strings.TrimSuffix(to, ">")]; a != "" {
				say(a)
				continue
			}
			say("250 2.1.5 OK")

		case "DATA":
			say("354 go on")
			for read() != "." {
			}
			r.mails++
			say("250 2.0.0 taken")

		case "QUIT", "":
			say("221 bye")
			return

		default:
			say("250 OK")
		}
	}
}

func (r *relay) mail(to ...string) *notifications.Mail {
	_, port, _ := net.SplitHostPort(r.addr)
	g := &egress.Guard{
		Allow: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")},
		Roots: r.roots,
	}
	m, err := notifications.NewMail(notifications.MailConfig{
		Address: "localhost:" + port, Security: notifications.TLS, Username: "ca", Password: func() (string, error) {
			return "secret", nil
		},
		From: "ca@example.com", To: to,
	}, g)
	if err != nil {
		r.t.Fatal(err)
	}

	return m
}

// send returns when the relay has ended the conversation. The lock also orders what the test and the relay do to r.
func (r *relay) send(m *notifications.Mail, id string) error {
	r.awaitSilence()
	defer r.awaitSilence()
	return m.Send(r.t.Context(), id, word)
}

func (r *relay) awaitSilence() {
	r.talking.Lock()
	defer r.talking.Unlock()
}

func (r *relay) receivers() (out []string) {
	for _, l := range r.lines {
		if to, ok := strings.CutPrefix(l, "RCPT TO:"); ok {
			out = append(out, to)
		}
	}
	return out
}

var word = notifications.Notification{Type: event.Test, Data: notifications.Data{Subject: "x", Text: "x"}}

// Exchange accepts only LOGIN, others PLAIN; a server that accepts no password says so.
func TestSigningInToMailServers(t *testing.T) {
	for auth, want := range map[string]string{"LOGIN XOAUTH2": "", "PLAIN LOGIN": "", "PLAIN": "", "XOAUTH2": "mechanism"} {
		r := newRelay(t, auth)
		err := r.send(r.mail("a@example.com"), "1")
		expect.Outcome(t, "sending to a server that offers "+auth, err, want)
	}
}

// A recipient who has left does not block the others, and one who is temporarily refused gets the notice once.
func TestReceiversAnswerForThemselves(t *testing.T) {
	r := newRelay(t, "PLAIN")
	r.answers["left@example.com"] = "550 5.1.1 no such user"
	m := r.mail("a@example.com", "left@example.com", "b@example.com")
	var some *notifications.LeftOut
	if err := r.send(m, "1"); !errors.As(err, &some) || r.mails != 1 ||
		!strings.Contains(err.Error(), "left@example.com was refused: 550") {
		t.Errorf("with one unknown recipient: %v, %d mails; want LeftOut with its 550, and 1 mail", err, r.mails)
	}

	r.answers["b@example.com"] = "450 4.2.0 greylisted"
	if err := r.send(m, "2"); err == nil || errors.As(err, &some) || r.mails != 2 {
		t.Errorf("with one greylisted recipient: %v, %d mails; want an error other than LeftOut, and 2 mails", err, r.mails)
	}
	delete(r.answers, "b@example.com")
	if err := r.send(m, "2"); !errors.As(err, &some) || r.mails != 3 || slices.Contains(r.receivers(), "<a@example.com>") {
		t.Errorf("the second attempt: %v, %d mails, to %q; want LeftOut and 3 mails, the last not to a@example.com",
			err, r.mails, r.receivers())
	}
	if _ = r.send(m, "3"); len(r.receivers()) != 3 {
		t.Errorf("the next mail is for %q", r.receivers())
	}

	if err := r.send(r.mail("left@example.com"), "4"); err == nil || errors.As(err, &some) {
		t.Errorf("when nobody has the mail: %v, want an error other than LeftOut", err)
	}
}

// The server greets with its own name if it has a full one.
func TestGreeting(t *testing.T) {
	r := newRelay(t, "PLAIN")
	for host, want := range map[string]string{
		"ca-1.dc.example": "EHLO ca-1.dc.example", "ca-1": "EHLO example.com", "": "EHLO example.com", "a.b c": "EHLO example.com",
	} {
		defer notifications.SetHostname(host)()
		if err := r.send(r.mail("a@example.com"), "1"); err != nil || r.lines[0] != want {
			t.Errorf("the host %q greets with %q, %v; want %q", host, r.lines[0], err, want)
		}
	}
}
