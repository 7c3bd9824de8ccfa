package notifications

import (
	"time"

	"chancery/audit"
	"chancery/internal/event"
)

// Notification is a notification to a target. Its JSON is the body of a webhook (Standard Webhooks, "Payload structure").
type Notification struct {
	Type event.Type `json:"type"`
	Time time.Time  `json:"timestamp"`
	Data Data       `json:"data"`
}

// Data describes what happened, for users and for programs.
type Data struct {
	Subject     string       `json:"subject"` // what the notification is about: a name, an issuer, an HSM
	Text        string       `json:"text"`
	Remedy      string       `json:"cure,omitempty"`
	Help        string       `json:"help,omitempty"` // the URL of the manual's section about it
	Over        bool         `json:"over"`           // the trouble has ended
	Since       *time.Time   `json:"since,omitempty"`
	Certificate *Certificate `json:"certificate,omitempty"`
	Request     *Request     `json:"request,omitempty"`
}

// Request is a signing request that officers have decided on.
type Request struct {
	ID        string   `json:"id"`
	State     string   `json:"state"` // done: the signature is available; failed, rejected, expired, cancelled: there is none
	URL       string   `json:"url"`   // where the requester gets the signature
	Key       string   `json:"key"`
	Format    string   `json:"format"`
	Artefact  string   `json:"artefact"` // SHA-256 of the unsigned file, hex
	Requester string   `json:"requester"`
	Stated    []string `json:"stated"` // the members that are only the requester's statement
	// Signatures is set for a release, which has no format and no artefact. They can be collected once it is done.
	Signatures int `json:"signatures,omitzero"`
}

// Certificate is a certificate in a notification. The receipt proves that it is in the audit log.
type Certificate struct {
	Serial    string    `json:"serial"`
	Issuer    string    `json:"issuer"`
	Profile   string    `json:"profile"`
	Names     []string  `json:"names"` // kind:value
	Requester string    `json:"requester"`
	NotBefore time.Time `json:"not_before"`
	NotAfter  time.Time `json:"not_after"`
	PEM       string    `json:"certificate"`
	Receipt   Receipt   `json:"receipt"`
}

// Receipt is an audit.Receipt.
type Receipt struct {
	Origin   string `json:"origin"`
	Index    uint64 `json:"index"`
	ProofURL string `json:"proof_url"`
}

// Trouble is something that is wrong at this moment.
type Trouble struct {
	Event   event.Type
	Subject string
	Text    string
	Remedy  string
	Help    string // a URL
	// Fatal trouble is reported immediately, other trouble once it has lasted a while.
	Fatal bool
	// Cause is the event of the trouble that this one is a consequence of, or "".
	Cause event.Type
}

// PutTrouble records a trouble. If no node has recorded it before, Then commits with it.
type PutTrouble struct {
	Event   event.Type
	Subject string
	Text    string
	Node    string
	At      time.Time
	Then    []audit.RowChange
}

// EndTrouble forgets a trouble that is over; Then commits with it if it was recorded.
type EndTrouble struct {
	Event   event.Type
	Subject string
	Then    []audit.RowChange
}

// TouchTrouble says that a trouble persists.
type TouchTrouble struct {
	Event   event.Type
	Subject string
	Node    string
	At      time.Time
}

// ScanSkew is how far the clocks of nodes may differ.
const ScanSkew = time.Hour

// PutReminderScan records how far certificates were examined for one reminder. It replaces a later time only if that is more
// than [ScanSkew] ahead.
type PutReminderScan struct {
	Reminder string
	At       time.Time
}

func (PutTrouble) RowChange()      {}
func (EndTrouble) RowChange()      {}
func (TouchTrouble) RowChange()    {}
func (PutReminderScan) RowChange() {}

// StoredTrouble is a stored trouble.
type StoredTrouble struct {
	Event       event.Type
	Subject     string
	Text        string
	Node        string    // the node that saw the trouble last
	Since, Seen time.Time // first recorded; last seen
}

// TargetSummary holds what may be shown of a target.
type TargetSummary struct {
	Name   string
	Mail   bool
	To     string // recipients, or the host of a webhook: the rest of its URL may be a secret
	Events []event.Type
	Names  []string // the names that the target owns
}
