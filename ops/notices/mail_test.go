package notices_test

import (
	"io"
	"mime"
	"mime/quotedprintable"
	"net/mail"
	"strings"
	"testing"

	"chancery/internal/event"
	"chancery/ops/notices"
)

// Whatever a certificate holds, it adds no line to the header of a mail.
func TestMailHeader(t *testing.T) {
	const evil = "a.test\r\nBcc: everybody@example.com\r\n\r\n.\r\nMAIL FROM:<x>"
	cfg := notices.MailConfig{
		Address: "mail.test:25", From: "Zertifikate für alle <ca@example.com>", To: []string{"a@example.com", "Bob <b@example.com>"},
	}
	raw, err := notices.Message(cfg, notices.Notice{
		Type: event.Issued, Data: notices.Data{Subject: evil, Text: evil, Certificate: &notices.Certificate{Names: []string{evil}}},
	})
	if err != nil {
		t.Fatal(err)
	}

	m, err := mail.ReadMessage(strings.NewReader(string(raw)))
	if err != nil {
		t.Fatal(err)
	}
	if len(m.Header) != 9 || m.Header.Get("Bcc") != "" {
		t.Errorf("%v", m.Header)
	}

	subject, err := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))
	if want := "[chancery] certificate.issued: " + strings.NewReplacer("\r", "\uFFFD", "\n", "\uFFFD").Replace(evil); err != nil ||
		subject != want {
		t.Errorf("%q %v, want %q", subject, err, want)
	}

	if to, err := m.Header.AddressList("To"); err != nil || len(to) != 2 || to[1].Name != "Bob" {
		t.Errorf("%v %v", to, err)
	}
	if body, err := io.ReadAll(quotedprintable.NewReader(m.Body)); err != nil || !strings.HasPrefix(string(body), evil) {
		t.Errorf("%v %q", err, body)
	}
}
