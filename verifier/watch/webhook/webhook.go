// Package webhook delivers the events of a watch at least once, in the formats of the server's notifications.
package webhook

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"chancery/verifier/watch/remote"
	"chancery/verifier/watch/report"
)

// Format is the JSON that a receiver understands.
type Format string

// The formats.
const (
	Standard Format = "standard" // the whole event
	Slack    Format = "slack"    // incoming webhooks of Slack, and of chats that copy them
	Teams    Format = "teams"    // the Workflows webhook of Microsoft Teams
)

const sendTimeout = 15 * time.Second

// Receiver is where events are posted.
type Receiver struct {
	url    string
	format Format
	secret []byte // nil: nothing is signed
	client *http.Client
}

// NewReceiver trusts the given roots besides the system's roots, so the receiver may have a certificate of the watched CA.
func NewReceiver(to *url.URL, format Format, secret []byte, roots []*x509.Certificate) (*Receiver, error) {
	if format != Standard && format != Slack && format != Teams {
		return nil, fmt.Errorf("%q is not a format; allowed: %s, %s, %s", format, Standard, Slack, Teams)
	}

	client := remote.NewHTTPClient(remote.SystemRootsWith(roots), sendTimeout)
	return &Receiver{url: to.String(), format: format, secret: secret, client: client}, nil
}

// ParseSecret reads the text of a key (Standard Webhooks, "Signature scheme").
func ParseSecret(text string) ([]byte, error) {
	key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(text, "whsec_"))
	if err != nil || len(key) < 24 || len(key) > 64 {
		return nil, errors.New("it must be whsec_ and the base64 of 24 to 64 bytes; generate one: echo whsec_$(openssl rand -base64 32)")
	}
	return key, nil
}

// send makes one attempt. Its errors leave out the URL, which is the secret of a chat.
func (r *Receiver) send(ctx context.Context, e report.Event) error {
	body, err := r.format.body(e)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, r.url, bytes.NewReader(body))
	if err != nil {
		return remote.WithoutURL(err)
	}

	stamp := strconv.FormatInt(time.Now().Unix(), 10) // the time of this attempt, because receivers refuse old timestamps
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("User-Agent", "chancery-verify")
	request.Header.Set("webhook-id", e.ID)
	request.Header.Set("webhook-timestamp", stamp)
	if r.secret != nil {
		mac := hmac.New(sha256.New, r.secret)
		fmt.Fprintf(mac, "%s.%s.%s", e.ID, stamp, body)
		request.Header.Set("webhook-signature", "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	}

	response, err := r.client.Do(request)
	if err != nil {
		return remote.WithoutURL(err)
	}
	defer response.Body.Close()

	_, _ = io.Copy(io.Discard, io.LimitReader(response.Body, 64<<10)) // so that the connection can be used again
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("it answers with status %d, and not 200 to 299", response.StatusCode)
	}
	return nil
}

// slackEscapes keep a name from becoming a link or a mention (Slack, "Formatting text for app surfaces").
var slackEscapes = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

func (f Format) body(e report.Event) ([]byte, error) {
	line := strings.Join(strings.Fields(e.Line()), " ")

	switch f {
	case Slack:
		return json.Marshal(struct {
			Text     string `json:"text"`
			Markdown bool   `json:"mrkdwn"`
		}{Text: slackEscapes.Replace(line)})

	case Teams:
		text, err := json.Marshal(line)
		if err != nil {
			return nil, err
		}
		return fmt.Appendf(nil, teamsCard, text), nil
	}

	return e.JSON()
}

// teamsCard is an adaptive card around a JSON string. A TextRun does not interpret Markdown.
const teamsCard = `{"type":"message","attachments":[{"contentType":"application/vnd.microsoft.card.adaptive","content":{` +
	`"$schema":"http://adaptivecards.io/schemas/adaptive-card.json","type":"AdaptiveCard","version":"1.4",` +
	`"body":[{"type":"RichTextBlock","inlines":[{"type":"TextRun","text":%s}]}]}}]}`
