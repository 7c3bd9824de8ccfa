package notifications_test

import (
	"io"
	"mime"
	"mime/quotedprintable"
	"net/mail"
	"strings"
	"testing"

	"chancery/internal/event"
	"chancery/ops/notifications"
	"chancery/test/kit/expect"
)

// Whatever a certificate holds, it adds no line to the header of a mail.
func TestMailHeader(t *testing.T) {
	const evil = "a.test\r\nBcc: everybody@example.com\r\n\r\n.\r\nMAIL FROM:<x>"
	cfg := notifications.MailConfig{
		Address: "mail.test:25", From: "Zertifikate für alle <ca@example.com>", To: []string{"a@example.com", "Bob <b@example.com>"},
	}
	raw, err := notifications.Message(cfg, notifications.Notification{
		Type: event.Issued, Data: notifications.Data{
			Subject: evil, Text: evil, Certificate: &notifications.Certificate{Names: []string{evil}},
		},
	})
	if err != nil {
		t.Fatal(err)
	}

	m, err := mail.ReadMessage(strings.NewReader(string(raw)))
	if err != nil {
		t.Fatal(err)
	}

	if len(m.Header) != 9 {
		t.Errorf("the mail's header: got %d fields, want 9: %+v", len(m.Header), m.Header)
	}
	expect.Equal(t, "the mail's header: Bcc", m.Header.Get("Bcc"), "")

	subject, err := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))
	if want := "[chancery] certificate.issued: " + strings.NewReplacer("\r", "\uFFFD", "\n", "\uFFFD").Replace(evil); err != nil ||
		subject != want {
		t.Errorf("%q %v, want %q", subject, err, want)
	}

	if to, err := m.Header.AddressList("To"); err != nil || len(to) != 2 || to[1].Name != "Bob" {
		t.Errorf("To is %v, %v; want two addresses, of which the second is Bob's", to, err)
	}
	if body, err := io.ReadAll(quotedprintable.NewReader(m.Body)); err != nil || !strings.HasPrefix(string(body), evil) {
		t.Errorf("the body is %q, %v; want it to begin with %q", body, err, evil)
	}
}
