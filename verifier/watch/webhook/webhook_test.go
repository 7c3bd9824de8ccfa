package webhook

import (
	"encoding/json/jsontext"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/verifier/watch/report"
	"chancery/verifier/watch/store"
)

func TestChatsGetText(t *testing.T) {
	e := report.Event{Type: report.KeyUsed, Data: report.Data{Text: `<!channel> "a"`}}
	for format, want := range map[Format]string{
		Slack: `key.used &lt;!channel&gt; \"a\"","mrkdwn":false}`,
		Teams: `key.used <!channel> \"a\""}]`,
	} {
		body, err := format.body(e)
		expect.ErrorIs(t, "encoding", err, nil)
		expect.Contains(t, "the body for "+string(format), string(body), want)
		expect.Equal(t, "it is JSON", jsontext.Value(body).IsValid(), true)
	}
}

func TestOutboxContinuesAfterAFailure(t *testing.T) {
	attempts := make(chan string, 10)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		attempts <- r.Header.Get("webhook-id")
		if n := len(attempts); n == 2 || n == 4 {
			w.WriteHeader(http.StatusTooManyRequests)
		}
	}))
	defer server.Close()

	// On a kept connection, the last attempt could meet the closing server's EOF in place of a refusal.
	server.Config.SetKeepAlivesEnabled(false)

	folder, err := store.Open(t.TempDir())
	expect.ErrorIs(t, "opening the folder", err, nil)
	defer folder.Close()
	open := func() *Outbox {
		to, _ := url.Parse(server.URL + "/secret-path")
		receiver, err := NewReceiver(to, Standard, nil, nil)
		expect.ErrorIs(t, "NewReceiver", err, nil)
		outbox, err := OpenOutbox(folder, receiver)
		expect.ErrorIs(t, "OpenOutbox", err, nil)
		return outbox
	}

	first := open()
	expect.ErrorIs(t, "Put", first.Put(Normal, []report.Event{{ID: "a"}, {ID: "b"}}), nil)
	_, err = first.Deliver(t.Context())
	expect.Error(t, "Deliver", err, "status 429")

	second := open()
	expect.ErrorIs(t, "Put", second.Put(Normal, []report.Event{{ID: "c"}}), nil)
	expect.ErrorIs(t, "Put", second.Put(Urgent, []report.Event{{ID: "alarm"}}), nil)
	expect.ErrorIs(t, "Drain", second.Drain(await.Context(t), func(error) {}), nil)

	server.Close()
	close(attempts)
	var order []string
	for id := range attempts {
		order = append(order, id)
	}
	expect.Equal(t, "the attempts", order, []string{"a", "b", "alarm", "b", "b", "c"})

	// The URL of a chat is its secret.
	expect.ErrorIs(t, "Put", second.Put(Normal, []report.Event{{ID: "d"}}), nil)
	_, err = second.Deliver(t.Context())
	expect.Error(t, "Deliver to a receiver that is away", err, "refused")
	expect.Lacks(t, "the error", err.Error(), "secret-path")
}

func FuzzParseSecret(f *testing.F) {
	f.Add("whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA")
	f.Fuzz(func(t *testing.T, text string) {
		if key, err := ParseSecret(text); err == nil && len(key) < 24 {
			t.Errorf("ParseSecret(%q) has %d bytes, want at least 24", text, len(key))
		}
	})
}
