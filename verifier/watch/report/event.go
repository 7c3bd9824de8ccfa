// Package report turns verified entries into the events that a team has asked for, and writes these as text or JSON.
package report

import (
	"crypto/sha256"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf16"

	"chancery/verifier/leaf"
)

// Type is the kind of an event.
type Type string

// The types of events about entries.
const (
	CertificateIssued  Type = "certificate.issued"
	CertificateUnknown Type = "certificate.unknown"
	KeyUsed            Type = "key.used"
	KeyChanged         Type = "key.changed"
	LogRecovered       Type = "log.recovered"
)

// The types of troubles, which are reported when they begin and when they are over.
const (
	LogBroken     Type = "log.broken"
	LogSilent     Type = "log.silent"
	WatchOutdated Type = "watch.outdated"
)

// Event is one report. Its JSON has the members of the server's notifications (Standard Webhooks, "Payload structure").
type Event struct {
	ID   string    `json:"id"` // the same if the event is repeated
	Type Type      `json:"type"`
	Time time.Time `json:"timestamp"`
	Data Data      `json:"data"`
}

// Data is what has happened, for users and for programs.
type Data struct {
	Subject     string       `json:"subject"` // a name, a key or the log
	Text        string       `json:"text"`
	Remedy      string       `json:"cure,omitempty"`
	Over        bool         `json:"over"`
	Ledger      string       `json:"ledger"`
	Entry       *uint64      `json:"entry,omitzero"`
	Certificate *Certificate `json:"certificate,omitzero"`
	Use         *Use         `json:"use,omitzero"`
}

// Certificate describes a certificate that the log records.
type Certificate struct {
	Serial    string    `json:"serial"`
	Issuer    string    `json:"issuer"` // the name of its key
	Names     []string  `json:"names"`  // kind:value
	IsCA      bool      `json:"ca"`
	Requester string    `json:"requester"`
	NotBefore time.Time `json:"not_before,omitzero"`
	NotAfter  time.Time `json:"not_after,omitzero"`
	SHA256    leaf.Hash `json:"sha256"`
	PEM       string    `json:"certificate"`
}

// Use describes an intent with its outcome.
type Use struct {
	Key        string    `json:"key"` // with its version
	KeyHash    leaf.Hash `json:"key_sha256"`
	Operation  string    `json:"operation"`
	Outcome    string    `json:"outcome"` // done, failed or orphan; or open, if it has none for long
	Count      uint64    `json:"count"`
	Requesters []string  `json:"requesters"`
	Intent     uint64    `json:"intent"`
	Artefact   leaf.Hash `json:"artefact,omitzero"`
}

// Trouble returns an event that is about no single entry.
func Trouble(kind Type, now time.Time, data Data) Event {
	return Event{ID: eventID(kind, data.Ledger, now.UnixNano(), data.Over), Type: kind, Time: now.UTC(), Data: data}
}

func eventID(parts ...any) string {
	sum := sha256.Sum256(fmt.Appendln(nil, parts...))
	return fmt.Sprintf("%x", sum[:16])
}

// Line returns the event as one line of human-readable text.
func (e Event) Line() string {
	text := e.Data.Text
	if e.Data.Entry != nil {
		text = fmt.Sprintf("entry %d: %s", *e.Data.Entry, text)
	}
	if e.Data.Remedy != "" {
		text += ". " + e.Data.Remedy
	}
	return fmt.Sprintf("%s  %-19s %s\n", e.Time.Format("2006-01-02 15:04:05 MST"), e.Type, Printable(text))
}

// JSON returns the event as one line for programs. The sentence that they may pass on to users shows its control characters. In the other
// members these are only escaped, so that names keep their values.
func (e Event) JSON() ([]byte, error) {
	e.Data.Text = Printable(e.Data.Text)
	text, err := json.Marshal(e, jsontext.AllowInvalidUTF8(true))
	if err != nil {
		return nil, err
	}
	return []byte(Printable(string(text)) + "\n"), nil
}

// Printable writes the characters that could move a cursor, begin a line or reorder text as escapes of JSON.
func Printable(text string) string {
	var b strings.Builder
	for _, r := range text {
		if !unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp) {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}
