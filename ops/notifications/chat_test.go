package notifications_test

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"chancery/internal/egress"
	"chancery/internal/event"
	"chancery/ops/notifications"
	"chancery/test/kit/expect"
)

// Chats get what they show, and no name in a certificate becomes a link or a mention of everyone.
func TestChats(t *testing.T) {
	var header http.Header
	var body []byte
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		header = r.Header
		body, _ = io.ReadAll(r.Body)
		w.WriteHeader(http.StatusAccepted)
	}))
	defer srv.Close()

	g := &egress.Guard{Allow: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}
	const evil = "<!channel> [x](https://evil.example) & *b*"
	send := func(f notifications.Format, into any) {
		t.Helper()

		chat, err := notifications.NewChat(func() (string, error) { return srv.URL + "/hook/secret", nil }, f, g)
		if err != nil {
			t.Fatal(err)
		}
		if err := chat.Send(t.Context(), "1", notifications.Notification{
			Type: event.Expiring, Data: notifications.Data{Subject: evil, Text: "It ends.", Remedy: "Renew it."},
		}); err != nil {
			t.Fatal(err)
		}

		if err := json.Unmarshal(body, into); err != nil {
			t.Fatalf("the message to the chat: %v", err)
		}
		expect.Equal(t, "the message to the chat: its Content-Type", header.Get("Content-Type"), "application/json")
		expect.Equal(t, "the message to the chat: its webhook-signature", header.Get("webhook-signature"), "")
	}

	var slack struct {
		Text   string
		Mrkdwn *bool
	}
	send(notifications.Slack, &slack)
	if want := "certificate.expiring: &lt;!channel&gt; [x](https://evil.example) &amp; *b*\nIt ends.\n" +
		"What to do: Renew it."; slack.Text != want || slack.Mrkdwn == nil || *slack.Mrkdwn {
		t.Errorf("Slack got %s, want the text %q and mrkdwn false", body, want)
	}

	var teams struct {
		Type        string
		Attachments []struct {
			ContentType string
			Content     struct {
				Type string
				Body []struct {
					Type    string
					Inlines []struct{ Type, Text string }
				}
			}
		}
	}

	send(notifications.Teams, &teams)
	card := teams.Attachments[0]
	expect.Equal(t, "the message to Teams: type", teams.Type, "message")
	expect.Equal(t, "the message to Teams: type of the attachment", card.ContentType, "application/vnd.microsoft.card.adaptive")
	expect.Equal(t, "the message to Teams: type of its content", card.Content.Type, "AdaptiveCard")
	if len(card.Content.Body) != 3 {
		t.Fatalf("the message to Teams: got %d blocks, want 3: %+v", len(card.Content.Body), card.Content.Body)
	}

	for _, b := range card.Content.Body { // a TextBlock would read Markdown
		if b.Type != "RichTextBlock" || b.Inlines[0].Type != "TextRun" {
			t.Errorf("the card has the block %+v, want a RichTextBlock with a TextRun", b)
		}
	}

	if got := card.Content.Body[0].Inlines[0].Text; !strings.HasSuffix(got, evil) {
		t.Errorf("the card begins with %q, want that to end with %q", got, evil)
	}
}
