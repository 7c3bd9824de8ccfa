package notifications

import (
	"encoding/json"
	"fmt"
	"strings"

	"chancery/internal/plaintext"
)

// Format is the JSON that a webhook's receiver understands.
type Format string

// The formats.
const (
	Standard Format = "standard" // a [Notification], signed per Standard Webhooks
	Slack    Format = "slack"    // incoming webhooks of Slack and of chats that copy them, like Mattermost
	Teams    Format = "teams"    // the Workflows webhook of Microsoft Teams, which drops all but adaptive cards
)

// body returns the notification in the receiver's format.
func (f Format) body(n Notification) ([]byte, error) {
	switch f {
	case Standard:
		return n.standard()
	case Slack:
		return json.Marshal(map[string]any{"text": slackText.Replace(n.short()), "mrkdwn": false})
	case Teams:
		return json.Marshal(teamsCard(n.short()))
	}
	return nil, fmt.Errorf("format %q is not known", f)
}

// standard returns a notification for a program. The sentences that it may pass on to users show their direction controls. In the other
// members these are only escaped, so that names keep their values.
func (n Notification) standard() ([]byte, error) {
	n.Data.Text = plaintext.ShowControls(n.Data.Text)
	n.Data.Remedy = plaintext.ShowControls(n.Data.Remedy)

	text, err := json.Marshal(n)
	if err != nil {
		return nil, err
	}
	return []byte(plaintext.ShowControls(string(text))), nil
}

// slackText keeps names from becoming links or mentions of everyone (Slack, "Formatting text for app surfaces").
var slackText = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// teamsCard returns an adaptive card. A TextRun, unlike a TextBlock, does not interpret Markdown, so that text stays text.
func teamsCard(text string) any {
	type object = map[string]any
	var body []object
	for line := range strings.Lines(text) {
		body = append(body, object{"type": "RichTextBlock", "inlines": []object{{"type": "TextRun", "text": strings.TrimSpace(line)}}})
	}

	return object{"type": "message", "attachments": []object{{
		"contentType": "application/vnd.microsoft.card.adaptive",
		"content": object{
			"$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
			"type":    "AdaptiveCard",
			"version": "1.4",
			"body":    body,
		},
	}}}
}

// short returns a notification as a chat shows it.
func (n Notification) short() string {
	title := string(n.Type) + ": " + n.Data.Subject
	if n.Data.Over {
		title = "Over: " + title
	}

	lines := []string{title, n.Data.Text}
	if n.Data.Remedy != "" {
		lines = append(lines, "What to do: "+n.Data.Remedy)
	}
	if n.Data.Help != "" {
		lines = append(lines, "Learn more: "+n.Data.Help)
	}
	if c := n.Data.Certificate; c != nil {
		lines = append(lines, fmt.Sprintf("Serial %s, by %s, valid until %s",
			c.Serial, c.Issuer, c.NotAfter.Format("2006-01-02 15:04 MST")))
	}

	return plaintext.ShowControls(strings.Join(lines, "\n"))
}
