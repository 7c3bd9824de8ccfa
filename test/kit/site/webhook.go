package site

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"chancery/ops/notifications"
)

// Webhook is a receiver of webhooks that checks each signature.
type Webhook struct {
	*httptest.Server
	Key  []byte
	Down atomic.Bool
	Got  chan notifications.Notification
}

func NewWebhook(t testing.TB) *Webhook {
	h := &Webhook{Key: bytes.Repeat([]byte{7}, 32), Got: make(chan notifications.Notification, 100)}
	h.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if h.Down.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}

		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}

		mac := hmac.New(sha256.New, h.Key)
		mac.Write([]byte(r.Header.Get("webhook-id") + "." + r.Header.Get("webhook-timestamp") + "." + string(body)))
		if want := "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil)); r.Header.Get("webhook-signature") != want {
			t.Errorf("signature %q, want %q", r.Header.Get("webhook-signature"), want)
		}

		var n notifications.Notification
		if err := json.Unmarshal(body, &n); err != nil {
			t.Errorf("%v in %s", err, body)
		}
		h.Got <- n
	}))

	t.Cleanup(h.Close)

	return h
}
