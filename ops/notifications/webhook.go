package notifications

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"chancery/internal/egress"
)

// sendTime bounds the sending of one notification.
const sendTime = 15 * time.Second

// Webhook posts notifications as JSON.
type Webhook struct {
	format Format
	url    func() (string, error)
	secret func() ([]byte, error) // nil: for a chat, whose URL is the secret
	client *http.Client
}

// NewWebhook checks the URL. secret returns the text of the key, whsec_ and base64 of 24 to 64 bytes; it is read each time,
// so that it can be changed while the server runs.
func NewWebhook(to string, secret func() (string, error), g *egress.Guard) (*Webhook, error) {
	if err := CheckURL(to); err != nil {
		return nil, err
	}

	w := &Webhook{format: Standard, url: func() (string, error) { return to, nil }, client: g.Client(sendTime)}
	w.secret = func() ([]byte, error) {
		text, err := secret()
		if err != nil {
			return nil, fmt.Errorf("reading the secret: %w", err)
		}
		return parseSecret(text)
	}

	return w, nil
}

// NewChat makes a webhook for a chat room. Nothing is signed: anyone who knows the URL can post there. So the URL is a secret, which is
// read for each notification.
func NewChat(to func() (string, error), format Format, g *egress.Guard) (*Webhook, error) {
	if format != Slack && format != Teams {
		return nil, fmt.Errorf("%q is not a chat format; allowed: %s, %s", format, Slack, Teams)
	}
	return &Webhook{format: format, url: to, client: g.Client(sendTime)}, nil
}

// CheckURL refuses what cannot be the address of a webhook. The error does not repeat it.
func CheckURL(to string) error {
	u, err := url.Parse(to)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || u.User != nil || u.Fragment != "" {
		return errors.New("it must be an https URL without user name, e.g. https://hooks.example.com/chancery")
	}
	return nil
}

// parseSecret reads the text of a key (Standard Webhooks, "Signature scheme").
func parseSecret(text string) ([]byte, error) {
	key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(strings.TrimSpace(text), "whsec_"))
	if err != nil || len(key) < 24 || len(key) > 64 {
		return nil, errors.New(
			"the secret must be whsec_ followed by the base64 of 24 to 64 bytes; generate one: echo whsec_$(openssl rand -base64 32)")
	}
	return key, nil
}

// Send implements [Sender].
func (w *Webhook) Send(ctx context.Context, id string, n Notification) error {
	body, err := w.format.body(n)
	if err != nil {
		return err
	}

	to, err := w.url()
	if err == nil {
		err = CheckURL(to)
	}
	if err != nil {
		return fmt.Errorf("reading the URL: %w", err)
	}

	r, err := http.NewRequestWithContext(ctx, http.MethodPost, to, bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("User-Agent", "chancery-notices/1")
	if err := w.signed(r.Header, id, body); err != nil {
		return err
	}

	resp, err := w.client.Do(r)
	if err != nil {
		return withoutURL(err)
	}
	defer resp.Body.Close()

	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, 64<<10)) // so that the connection can be reused
	switch {
	case resp.StatusCode/100 == 2:
		return nil
	case resp.StatusCode/100 == 3:
		return fmt.Errorf("it answered with status %d, a redirect, which is not followed: configure the destination URL instead",
			resp.StatusCode)
	}

	return fmt.Errorf("it answered with status %d (%s); expected 200 to 299", resp.StatusCode, http.StatusText(resp.StatusCode))
}

// signed adds the headers of Standard Webhooks.
func (w *Webhook) signed(h http.Header, id string, body []byte) error {
	if w.secret == nil {
		return nil
	}

	key, err := w.secret()
	if err != nil {
		return err
	}

	stamp := strconv.FormatInt(time.Now().Unix(), 10) // the time of this attempt: receivers refuse old timestamps
	h.Set("webhook-id", id)
	h.Set("webhook-timestamp", stamp)
	h.Set("webhook-signature", sign(key, id, stamp, body))
	return nil
}

// sign makes the value of webhook-signature (Standard Webhooks, "Signature scheme").
func sign(key []byte, id, stamp string, body []byte) string {
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "%s.%s.%s", id, stamp, body)
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

// withoutURL leaves out the URL, which may hold a secret in its path.
func withoutURL(err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		if u.Timeout() {
			return fmt.Errorf("no answer within %s: a firewall may be blocking it", sendTime)
		}
		return u.Err
	}
	return err
}
