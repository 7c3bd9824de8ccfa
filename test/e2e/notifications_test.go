package e2e

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"chancery/internal/event"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// mailServer takes mails by SMTP with STARTTLS and a password.
type mailServer struct {
	t    testing.TB
	l    net.Listener
	cert atomic.Pointer[tls.Certificate]
	got  chan *mail.Message
}

func newMailServer(t testing.TB) *mailServer {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	m := &mailServer{t: t, l: l, got: make(chan *mail.Message, 100)}
	t.Cleanup(func() { l.Close() })

	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go m.serve(conn)
		}
	}()

	return m
}

func (m *mailServer) serve(conn net.Conn) {
	defer conn.Close()

	in, secure, in0 := bufio.NewReader(conn), false, false
	say := func(s string) { _, _ = io.WriteString(conn, s+"\r\n") }
	say("220 mail.test")

	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}

		verb, rest, _ := strings.Cut(strings.TrimRight(line, "\r\n"), " ")
		switch strings.ToUpper(verb) {
		case "EHLO":
			if secure {
				say("250-mail.test\r\n250 AUTH PLAIN")
			} else {
				say("250-mail.test\r\n250 STARTTLS")
			}

		case "STARTTLS":
			say("220 go on")
			conn = tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{*m.cert.Load()}})
			in, secure = bufio.NewReader(conn), true

		case "AUTH":
			in0 = rest == "PLAIN "+base64.StdEncoding.EncodeToString([]byte("\x00ca\x00mail secret"))
			say(map[bool]string{true: "235 welcome", false: "535 no"}[in0])

		case "DATA":
			if !secure || !in0 {
				say("530 sign in first")
				continue
			}

			say("354 go on")
			var b strings.Builder
			for line = ""; line != ".\r\n"; line, err = in.ReadString('\n') {
				if err != nil {
					return
				}
				b.WriteString(line)
			}

			msg, err := mail.ReadMessage(strings.NewReader(b.String()))
			if err != nil {
				m.t.Errorf("%v in %s", err, b.String())
			}

			m.got <- msg
			say("250 taken")

		case "QUIT":
			say("221 bye")
			return

		default:
			say("250 ok")
		}
	}
}

// The owner of a name is told of a certificate on it, by webhook and mail, although the receiver is down and the server is
// killed meanwhile; CRLs are where the configuration wants them; a test notice says what is wrong.
func TestNotices(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	ops, pay, post := site.NewWebhook(t), site.NewWebhook(t), newMailServer(t)
	s := site.New(t)
	secrets, served := t.TempDir(), filepath.Join(t.TempDir(), "crl")
	for name, text := range map[string]string{"hook": "whsec_" + base64.StdEncoding.EncodeToString(pay.Key), "mail": "mail secret\n"} {
		if err := os.WriteFile(filepath.Join(secrets, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	_, mailPort, _ := net.SplitHostPort(post.l.Addr().String())
	f, err := os.OpenFile(s.OverlayFile, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprintf(f, `notices:
  targets:
    - {name: ops, url: %[1]s/ops, secret: "file:%[4]s/hook"}
    - {name: pay, url: %[2]s/pay, secret: "file:%[4]s/hook"}
    - name: mail
      smtp: {address: "localhost:%[3]s", username: ca, password: "file:%[4]s/mail",
        from: "Chancery <ca@example.lab>", to: [pay@example.lab]}
owners:
  - {names: [pay.example.lab], target: pay}
  - {names: [pay.example.lab, 192.0.2.0/24], target: mail}
publish:
  targets:
    - {name: web, folder: %[5]s}
`, ops.URL, pay.URL, mailPort, secrets, served)
	f.Close()
	pay.Down.Store(true)
	s.Start()
	client, token := s.Client(), s.Token()

	// The mail server has a certificate of this very CA.
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{"localhost"}}, key)
	if err != nil {
		t.Fatal(err)
	}
	var own site.Issued
	if _, err := s.API(client, token, "POST", "/api/v1/certificates", map[string]string{
		"csr": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: csr})), "profile": "tls-server",
	}, &own); err != nil {
		t.Fatal(err)
	}
	chain := tls.Certificate{PrivateKey: key}
	for rest := []byte(own.Certificate + own.Chain); ; {
		var b *pem.Block
		if b, rest = pem.Decode(rest); b == nil {
			break
		}
		chain.Certificate = append(chain.Certificate, b.Bytes)
	}
	post.cert.Store(&chain)

	var cert site.Issued
	t.Step("an issued certificate is mailed", func() {
		cert, err = s.Issue(client, token, "till-1.pay.example.lab")
		if err != nil {
			t.Fatal(err)
		}

		letter := next(t, post.got)
		text, err := io.ReadAll(quotedprintable.NewReader(letter.Body))
		if err != nil {
			t.Fatalf("the mail: %v", err)
		}
		expect.Equal(t, "the mail: Subject", letter.Header.Get("Subject"), "[chancery] certificate.issued: till-1.pay.example.lab")
		expect.Equal(t, "the mail: To", letter.Header.Get("To"), "<pay@example.lab>")
		expect.Contains(t, "the mail: text", string(text), cert.Serial)
		expect.Contains(t, "the mail: text", string(text), "Proof:")
	})

	t.Step("a webhook is delivered after a crash, and the mail not again", func() {
		await.Until(s.T, "the log names the receiver's answer", func() bool { return strings.Contains(s.Log.String(), "status 503") })
		db := must1(sql.Open("sqlite3", filepath.Join(s.Dir, "chancery.db")))
		await.Until(t, "the server has recorded that the mail is sent", func() bool { // or it rightly sends it again
			var running int
			return db.QueryRow("SELECT count(*) FROM jobs WHERE state = 0 AND node <> ''").Scan(&running) == nil && running == 0
		})
		db.Close()
		s.Kill()
		pay.Down.Store(false)
		s.Start()

		n := next(t, pay.Got)
		c := n.Data.Certificate
		expect.Equal(t, "the webhook: Type", n.Type, event.Issued)
		expect.Equal(t, "the webhook: Data.Subject", n.Data.Subject, "till-1.pay.example.lab")
		if c == nil {
			t.Fatal("the webhook: the certificate is missing")
		}
		expect.Equal(t, "the webhook: Serial", c.Serial, cert.Serial)
		expect.Equal(t, "the webhook: PEM", c.PEM, cert.Certificate)
		if c.Receipt.Index == 0 {
			t.Error("the webhook: Receipt.Index is 0, want it set")
		}
		if !strings.HasSuffix(c.Receipt.ProofURL, cert.Serial+"/proof") {
			t.Errorf("the webhook: Receipt.ProofURL is %q, want it to end with %q", c.Receipt.ProofURL, cert.Serial+"/proof")
		}
	})

	var cmd site.CommandLine
	t.Step("CRLs are published", func() {
		// CRLs are published where another server serves them, and the new one replaces the old.
		cmd = site.CommandLine{T: t, S: s}
		number := func() int64 {
			b, err := os.ReadFile(filepath.Join(served, "issuing.crl"))
			if err != nil {
				return 0
			}
			l, err := x509.ParseRevocationList(b)
			if err != nil {
				t.Fatal(err)
			}
			return l.Number.Int64()
		}

		await.Until(s.T, "a CRL is published", func() bool { return number() > 0 })
		before := number()
		if _, err := s.API(client, token, "POST", "/api/v1/certificates/"+cert.Serial+"/revoke", map[string]string{"reason": "superseded"},
			nil); err != nil {
			t.Fatal(err)
		}
		await.Until(s.T, "the next CRL is published", func() bool { return number() > before })
	})

	t.Step("a channel can be tested", func() {
		cmd.Run(0, "notices", "test", "ops")
		if n := next(t, ops.Got); n.Type != event.Test {
			t.Errorf("the channel got %+v, want a test notice", n)
		}

		ops.Down.Store(true)
		expect.Contains(t, "notices test of a channel that is down", cmd.Run(1, "notices", "test", "ops"), "status 503")

		cmd.Run(1, "notices", "test", "nobody")
		if len(pay.Got)+len(post.got) > 0 {
			t.Error("something was told twice")
		}
	})
}
