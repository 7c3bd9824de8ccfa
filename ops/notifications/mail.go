package notifications

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/mail"
	"os"
	"regexp"
	"strings"
	"time"

	gomail "github.com/wneessen/go-mail"
	"github.com/wneessen/go-mail/smtp"

	"chancery/audit"
	"chancery/internal/egress"
	"chancery/internal/plaintext"
)

// Security is how the connection to a mail server is protected.
type Security string

// The ways.
const (
	STARTTLS Security = "starttls" // RFC 3207; a server without it is refused
	TLS      Security = "tls"      // RFC 8314 §3.3
	NoTLS    Security = "none"     // for a relay on the same network; never with a password
)

// MailConfig is a mail server and its recipients.
type MailConfig struct {
	Address  string // host:port
	Security Security
	Username string                 // "": no sign-in
	Password func() (string, error) // read each time
	From     string                 // ca@example.com, or Chancery <ca@example.com>
	To       []string
}

// Mail sends notifications as plain text.
type Mail struct {
	cfg   MailConfig
	host  string
	from  *mail.Address
	to    []*mail.Address
	guard *egress.Guard
	got   receivers
}

// NewMail checks cfg.
func NewMail(cfg MailConfig, g *egress.Guard) (*Mail, error) {
	host, port, err := net.SplitHostPort(cfg.Address)
	if err != nil || host == "" || port == "" {
		return nil, fmt.Errorf("address: %q is not a host:port, e.g. mail.example.com:587", cfg.Address)
	}
	if cfg.Security == "" {
		cfg.Security = STARTTLS
	}

	switch {
	case cfg.Security != STARTTLS && cfg.Security != TLS && cfg.Security != NoTLS:
		return nil, fmt.Errorf("security: %q is unknown; allowed: starttls, tls, none", cfg.Security)
	case cfg.Security == NoTLS && cfg.Username != "":
		return nil, errors.New("security: none sends the password in clear; write starttls or tls, or leave out username")
	case (cfg.Username == "") != (cfg.Password == nil):
		return nil, errors.New("username and password must be set together")
	case len(cfg.To) == 0:
		return nil, errors.New("to: name at least one recipient")
	}

	m := &Mail{cfg: cfg, host: host, guard: g}
	if m.from, err = address(cfg.From); err != nil {
		return nil, fmt.Errorf("from: %w", err)
	}

	for i, text := range cfg.To {
		a, err := address(text)
		if err != nil {
			return nil, fmt.Errorf("to[%d]: %w", i, err)
		}
		m.to = append(m.to, a)
	}

	return m, nil
}

// address parses an email address, which cannot contain a line break.
func address(text string) (*mail.Address, error) {
	a, err := mail.ParseAddress(text)
	if err != nil || strings.ContainsFunc(a.Address+a.Name, func(r rune) bool { return r < ' ' || r == 0x7f }) ||
		strings.ContainsFunc(a.Address, func(r rune) bool { return r > 0x7e }) {
		return nil, fmt.Errorf("%q is not an email address", audit.Text(text, 100))
	}
	return a, nil
}

// Send implements [Sender]. The whole conversation is limited to sendTime. Errors: [*LeftOut] if only some receivers will never get the
// mail; any other may be fixed by a retry, which goes only to the receivers who do not have the mail yet.
func (m *Mail) Send(ctx context.Context, id string, n Notification) error {
	ctx, cancel := context.WithTimeout(ctx, sendTime)
	defer cancel()

	err := m.send(ctx, id, n)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%s did not accept the mail within %s", m.cfg.Address, sendTime)
	}
	return err
}

func (m *Mail) send(ctx context.Context, id string, n Notification) error {
	c, err := m.connect(ctx)
	if err != nil {
		return fmt.Errorf("connecting to %s: %w", m.cfg.Address, err)
	}
	defer c.Close()

	// The library's own Send gives up if one recipient is refused.
	if err := c.Mail("<" + m.from.Address + ">"); err != nil {
		return fmt.Errorf("the sender %s was refused: %w", m.from.Address, err)
	}

	missing := m.got.missing(id, m.to)
	answers, err := offerRecipients(c, missing)
	if err != nil {
		return err
	}

	if len(answers.accepted) > 0 {
		if err := data(c, m.message(id, n)); err != nil {
			return err
		}
	}

	_ = c.Quit() // the mail has already been accepted
	m.got.sent(id, answers.accepted, len(answers.later) == 0)
	return answers.result(len(missing) < len(m.to))
}

// connect returns a connection that is protected and signed in as configured, and that ends with ctx.
func (m *Mail) connect(ctx context.Context) (*smtp.Client, error) {
	dial := func(context.Context, string, string) (net.Conn, error) {
		conn, err := m.guard.DialContext(ctx, "tcp", m.cfg.Address)
		if err != nil {
			return nil, err
		}

		context.AfterFunc(ctx, func() { conn.Close() })
		if m.cfg.Security == TLS {
			return tls.Client(conn, m.guard.TLS(m.host)), nil
		}
		return conn, nil
	}

	options := []gomail.Option{
		gomail.WithDialContextFunc(dial), gomail.WithTimeout(sendTime), gomail.WithHELO(helloName(m.from.Address)),
		gomail.WithTLSConfig(m.guard.TLS(m.host)),
	}
	if m.cfg.Security != STARTTLS {
		options = append(options, gomail.WithTLSPolicy(gomail.NoTLS))
	}

	if m.cfg.Username != "" {
		password, err := m.cfg.Password()
		if err != nil {
			return nil, fmt.Errorf("reading the password: %w", err)
		}

		// Microsoft's servers accept LOGIN but not PLAIN. Without either, the library takes another mechanism that the server offers.
		options = append(options, gomail.WithUsername(m.cfg.Username), gomail.WithPassword(password),
			gomail.WithOpportunisticSMTPAuth(gomail.SMTPAuthPlain, gomail.SMTPAuthLogin))
	}

	client, err := gomail.NewClient(m.host, options...)
	if err != nil {
		return nil, err
	}
	return client.DialToSMTPClientWithContext(ctx)
}

func data(c *smtp.Client, message *gomail.Msg) error {
	w, err := c.Data()
	if err != nil {
		return fmt.Errorf("sending: %w", err)
	}
	if _, err := message.WriteTo(w); err != nil {
		return fmt.Errorf("sending: %w", err)
	}
	if err := w.Close(); err != nil {
		return fmt.Errorf("the mail was refused: %w", err)
	}

	return nil
}

// helloName returns the host's own name (RFC 5321 §4.1.1.1): servers refuse outside clients that greet with the server's own
// domain. Without a full name it is the domain of the sender, as a server may refuse a short one.
func helloName(from string) string {
	if name, err := hostname(); err == nil && fullName.MatchString(name) {
		return name
	}
	return domainOf(from)
}

var (
	hostname = os.Hostname
	fullName = regexp.MustCompile(`^[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)+$`)
)

func domainOf(address string) string {
	_, domain, _ := strings.Cut(address, "@")
	return domain
}

// message returns the mail (RFC 5322). Whatever comes from a certificate appears in encoded words or in the body, so that it
// cannot start a header line.
func (m *Mail) message(id string, n Notification) *gomail.Msg {
	state := ""
	if n.Data.Over {
		state = "over: "
	}
	subject := plaintext.ShowControls("[chancery] " + state + string(n.Type) + ": " + n.Data.Subject)

	message := gomail.NewMsg(gomail.WithNoDefaultUserAgent())
	message.FromMailAddress(m.from)
	message.ToMailAddress(m.to...)
	message.Subject(audit.Text(subject, 200))
	message.SetDateWithValue(n.Time.UTC())
	message.SetMessageIDWithValue(id + "@" + domainOf(m.from.Address))
	message.SetGenHeader("Auto-Submitted", "auto-generated") // RFC 3834 §5: no auto-replies
	message.SetBodyString(gomail.TypeTextPlain, n.plain())
	return message
}

// plain formats a notification as plain text.
func (n Notification) plain() string {
	var b strings.Builder
	b.WriteString(n.Data.Text + "\r\n")
	if n.Data.Remedy != "" {
		b.WriteString("\r\nWhat to do: " + n.Data.Remedy + "\r\n")
	}
	if n.Data.Help != "" {
		b.WriteString("\r\nLearn more: " + n.Data.Help + "\r\n")
	}

	if c := n.Data.Certificate; c != nil {
		fmt.Fprintf(&b,
			"\r\nSerial:    %s\r\nIssuer:    %s\r\nProfile:   %s\r\nNames:     %s\r\nRequester: %s\r\nValid:     %s to %s\r\n"+
				"Receipt:   entry %d of the audit log %s\r\nProof:     %s\r\n\r\n%s",
			c.Serial, c.Issuer, c.Profile, strings.Join(c.Names, ", "), c.Requester, c.NotBefore.Format(time.RFC3339),
			c.NotAfter.Format(time.RFC3339), c.Receipt.Index, c.Receipt.Origin, c.Receipt.ProofURL,
			strings.ReplaceAll(c.PEM, "\n", "\r\n"))
	}

	return plaintext.ShowControls(b.String())
}
