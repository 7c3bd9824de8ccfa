package notifications

import (
	"encoding/json"
	"strings"
	"testing"

	"chancery/internal/event"
)

func TestNoNotificationReordersText(t *testing.T) {
	const name, shown = "a\u202egpj.exe", `a\u202egpj.exe`
	n := Notification{Type: event.Issued, Data: Data{Subject: name, Text: name, Remedy: name, Certificate: &Certificate{Requester: name}}}

	for _, f := range []Format{Standard, Slack, Teams} {
		body, err := f.body(n)
		if err != nil || strings.Contains(string(body), name) || !strings.Contains(string(body), `a\\u202egpj.exe`) {
			t.Errorf("%s: got %+q, %v; want the control visible", f, body, err)
		}
	}

	body, _ := Standard.body(n)
	var received Notification
	if err := json.Unmarshal(body, &received); err != nil || received.Data.Certificate.Requester != name {
		t.Errorf("a webhook decodes %+v, %v; want the requester unchanged", received.Data.Certificate, err)
	}

	mail, err := Message(MailConfig{Address: "mail.test:25", From: "ca@example.com", To: []string{"a@example.com"}}, n)
	if got := strings.Count(string(mail), shown); err != nil || got != 4 {
		t.Errorf("the mail shows the control %d times, %v; want it in subject, text, cure and requester:\n%s", got, err, mail)
	}
}
