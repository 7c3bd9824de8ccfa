package evidence

import (
	"cmp"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"time"

	"chancery/verifier/check"
	"chancery/verifier/leaf"
)

// decisions lists the requests that were open at some time of the period, the votes in it, and what was done to keys and HSMs.
type decisions struct {
	requests   *table
	votes      *table
	ceremonies *table

	span      span
	open      map[leaf.Hash]*request // by the hash of the proposal
	approvers map[leaf.Hash]string   // by the hash of the grant
}

type request struct {
	check.Request
	id        string // by which commands and the console know it
	entry     uint64
	time      time.Time
	rejecters []string
	outcome   string
}

func newDecisions(open opener, period span) *decisions {
	return &decisions{
		requests: open("requests",
			"Entry", "Time (UTC)", "ID", "Request", "Requester", "Approved by", "Rejected by", "Outcome", "What was signed"),
		votes:      open("votes", "Entry", "Time (UTC)", "Person", "Vote", "Request", "Request's entry"),
		ceremonies: open("ceremonies", "Entry", "Time (UTC)", "Event", "Key", "HSM or backup token", "Details", "Approved by"),
		span:       period,
		open:       map[leaf.Hash]*request{},
		approvers:  map[leaf.Hash]string{},
	}
}

// approves is the decision of a vote in favour.
const approves = 1

func (d *decisions) event(e check.Entry) {
	l := e.Leaf
	proposal, _ := l.Hash(leaf.TagProposalHash)
	grant, _ := l.Hash(leaf.TagGrant)
	r := d.open[proposal]

	switch {
	case l.Op == leaf.OpProposal && e.Request != nil:
		id := "id " + hex.EncodeToString(proposal[:8]) // Some would be numbers to a spreadsheet.
		d.open[proposal] = &request{Request: *e.Request, id: id, entry: e.Index, time: timeOf(l), outcome: "pending"}

	case l.Op == leaf.OpVote && r != nil:
		d.vote(e, r)

	case l.Op == leaf.OpGrant && r != nil:
		r.outcome = "approved"
		d.approvers[grant] = list(r.Approvers)

	case (l.Op == leaf.OpGrantResult || l.Op == leaf.OpProposalEnd) && r != nil:
		r.outcome = l.Text(leaf.TagOutcome)
		delete(d.open, proposal)
		d.end(e, r)

	case e.Request != nil: // The officers signed it while no server ran.
		d.approvers[grant] = list(e.Request.Approvers)
		d.end(e, &request{Request: *e.Request, entry: e.Index, time: timeOf(l), outcome: "approved without a server"})
	}

	if event := ceremonyOf(l); event != "" && d.span.has(e.Index) {
		d.addCeremony(e, event)
	}
}

func (d *decisions) vote(e check.Entry, r *request) {
	vote := "rejects"
	if decision, _ := e.Leaf.Uint(leaf.TagDecision); decision == approves {
		vote = "approves"
		r.Approvers = append(r.Approvers, e.Officer)
	} else {
		r.rejecters = append(r.rejecters, e.Officer)
	}

	if d.span.has(e.Index) {
		d.votes.add(number(e.Index), timeText(timeOf(e.Leaf)), e.Officer, vote, r.Action, number(r.entry))
	}
}

// end writes the row of a request that ends in the period.
func (d *decisions) end(e check.Entry, r *request) {
	if d.span.has(e.Index) {
		d.addRequest(r)
	}
}

func (d *decisions) addRequest(r *request) {
	d.requests.add(number(r.entry), timeText(r.time), r.id, r.Action, r.Requester, list(r.Approvers), list(r.rejecters), r.outcome,
		strings.Join(r.Acts, " | "))
}

// finish writes the requests that were still open at the end of the period.
func (d *decisions) finish() {
	byEntry := func(a, b *request) int { return cmp.Compare(a.entry, b.entry) }
	for _, r := range slices.SortedFunc(maps.Values(d.open), byEntry) {
		d.addRequest(r)
	}
}

// ceremonyEvents names the operations on keys, on HSMs and on the log itself.
var ceremonyEvents = map[leaf.Op]string{
	leaf.OpGenesis:      "CA created",
	leaf.OpKeyGenerate:  "key generated",
	leaf.OpKeyReplicate: "key copied to an HSM",
	leaf.OpKeyAdopt:     "key adopted",
	leaf.OpKeyImport:    "key imported",
	leaf.OpKeyExport:    "key exported",
	leaf.OpKeyDestroy:   "key destroyed",
	leaf.OpKeyState:     "state of a key changed",
	leaf.OpKeyDrift:     "key compared with its entry",
	leaf.OpHSMAdd:       "HSM added",
	leaf.OpHSMState:     "state of an HSM changed",
	leaf.OpHSMDevice:    "device of an HSM changed",
	leaf.OpActivate:     "offline HSM activated",
	leaf.OpDeactivate:   "offline HSM deactivated",
	leaf.OpRestore:      "restored from a backup",
	leaf.OpRecovery:     "log recovered from an older database",
	leaf.OpReplace:      "lost HSMs replaced",
	leaf.OpIssuerAdopt:  "CA adopted",
	leaf.OpIssuerRenew:  "CA certified by another",
	leaf.OpConfig:       "rows of the database adopted or repaired",
}

// ceremonyOf names the event of an entry, or returns "" if it is none for this table.
func ceremonyOf(l *leaf.Leaf) string {
	hasState := l.Get(leaf.TagState) != nil
	switch {
	case l.Op == leaf.OpHSMState && !hasState:
		return "PIN of an HSM split into shares"
	case l.Op != leaf.OpBackup:
		return ceremonyEvents[l.Op]
	case l.Get(leaf.TagKey) != nil:
		return "key backed up"
	case hasState:
		return "backup token changed"
	case l.Get(leaf.TagKeyName) != nil:
		return "vendor's backup confirmed"
	}
	return "backup manifest written"
}

func (d *decisions) addCeremony(e check.Entry, event string) {
	l := e.Leaf
	details := labelled(
		"state", l.Text(leaf.TagState),
		"CA", l.Text(leaf.TagIssuerName),
		"from", l.Text(leaf.TagSource),
		"by", l.Text(leaf.TagMechanism),
		"findings", listField(l, leaf.TagFindings),
		"reason", l.Text(leaf.TagReason),
	)

	token := l.Text(leaf.TagMember)
	if l.Op == leaf.OpBackup {
		token = l.Text(leaf.TagRecipient)
	}

	d.ceremonies.add(number(e.Index), timeText(timeOf(l)), event, l.Text(leaf.TagKeyName), token, details, d.approversOf(e))
}

// approversOf names who approved what an entry does. Some entries may name any grant, so their names would prove nothing.
func (d *decisions) approversOf(e check.Entry) string {
	grant, named := e.Leaf.Hash(leaf.TagGrant)
	approvers, voted := d.approvers[grant]

	switch {
	case !named:
		return ""
	case !e.Granted:
		return "not checked: it cites an approval, whose words do not name this step"
	case !voted: // The checks have refused any other grant that no request explains.
		return "no vote: part of the CA's creation"
	}
	return approvers
}
