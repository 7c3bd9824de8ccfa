package report

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery/verifier/check"
	"chancery/verifier/leaf"
)

// Filter is what a team wants to hear of.
type Filter struct {
	Names     Names
	Keys      []string // each with all its versions, unless it names one
	SelfTests bool     // the daily test signatures of these keys too
}

// History is what earlier entries have said and later events need. It does not depend on a [Filter], which may change.
type History struct {
	KeyNames   map[leaf.Hash]string `json:"key_names"`
	Intents    map[uint64]Intent    `json:"intents"` // the intents without an outcome
	Recoveries []Recovery           `json:"recoveries"`
}

// Intent is the announcement of a key's use.
type Intent struct {
	Key        leaf.Hash `json:"key"`
	Op         leaf.Op   `json:"op"`
	Uses       uint64    `json:"uses"`
	Requesters []string  `json:"requesters"`
}

// Recovery is a recovery that the officers have approved.
type Recovery struct {
	check.Recovery
	Grant leaf.Hash `json:"grant"` // the grant tells two recoveries at the same entry apart
}

// MayCoverLostEntries reports whether a checkpoint of a size may cover entries that the recovery gave up.
func (r Recovery) MayCoverLostEntries(size uint64) bool { return r.Kept < size && size <= r.Known }

func (r Recovery) String() string {
	if r.Known <= r.Kept {
		return "the officers recovered the log, and knew of no entry that was lost: " + r.Why
	}
	return fmt.Sprintf("the officers recovered the log, and gave up its checkpoints of %d to %d entries: %s", r.Kept+1, r.Known, r.Why)
}

// NewHistory returns the history before entry 0.
func NewHistory() *History {
	return &History{KeyNames: map[leaf.Hash]string{}, Intents: map[uint64]Intent{}}
}

// UnknownKeys returns the names that no entry has given to a key so far.
func (h *History) UnknownKeys(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(wanted string) bool {
		for _, name := range h.KeyNames {
			if isVersionOf(name, wanted) {
				return true
			}
		}
		return false
	})
}

var versionSuffix = regexp.MustCompile(`\.v[0-9]+$`)

// isVersionOf reports whether a key is wanted. The log names the first version of a key without a suffix.
func isVersionOf(name, wanted string) bool {
	return strings.EqualFold(name+".v1", wanted) ||
		strings.EqualFold(name, wanted) || strings.EqualFold(versionSuffix.ReplaceAllString(name, ""), wanted)
}

// Read must be called for each entry in turn. It returns the entry's events for a filter, and none if that is nil.
func (h *History) Read(e check.Entry, filter *Filter) (events []Event) {
	if filter != nil {
		events = h.events(e, filter)
	}

	l := e.Leaf
	key, named := l.Hash(leaf.TagKey)
	switch {
	case l.Kind == leaf.Intent:
		h.Intents[e.Index] = Intent{Key: e.Key, Op: l.Op, Uses: e.Uses, Requesters: requestersOf(l)}
	case l.Closes != leaf.None:
		delete(h.Intents, l.Closes)
	case isRecovery(l):
		h.Recoveries = append(h.Recoveries, recoveryOf(e))
	case named && bringsKey(l.Op) && h.KeyNames[key] == "": // the first name stays, or a later entry could take a key out of sight
		h.KeyNames[key] = l.Text(leaf.TagKeyName)
	}
	return events
}

func bringsKey(op leaf.Op) bool {
	return op == leaf.OpKeyGenerate || op == leaf.OpKeyImport || op == leaf.OpKeyAdopt || op == leaf.OpRestore
}

func isRecovery(l *leaf.Leaf) bool {
	return l.Op == leaf.OpRecovery && l.Get(leaf.TagWarrant) != nil
}

func recoveryOf(e check.Entry) (r Recovery) {
	r.Entry = e.Index
	r.Kept, _ = e.Leaf.Uint(leaf.TagCommon)
	r.Known, _ = e.Leaf.Uint(leaf.TagKnown)
	r.Why = e.Leaf.Text(leaf.TagReason)
	r.Grant, _ = e.Leaf.Hash(leaf.TagGrant)
	return r
}

// requestersOf returns who has asked for an intent. A batch lists its callers, each as an action and a requester.
func requestersOf(l *leaf.Leaf) (requesters []string) {
	callers, _ := leaf.List(l.Get(leaf.TagCallers)) // the list of a batch is verified
	for _, caller := range callers {
		_, requester, _ := strings.Cut(string(caller), " ")
		requesters = append(requesters, requester)
	}

	if len(requesters) == 0 || l.Op.SubjectSize() == 0 {
		return []string{l.Text(leaf.TagRequester)}
	}
	slices.Sort(requesters)
	return slices.Compact(requesters)
}

func (h *History) events(e check.Entry, filter *Filter) (events []Event) {
	l := e.Leaf
	add := func(kind Type, data Data) {
		data.Ledger = l.Ledger.String()
		data.Entry = new(e.Index)
		id := eventID(kind, l.Ledger, e.Index, l.ID, l.Time) // after a recovery, another entry has the same index
		events = append(events, Event{ID: id, Type: kind, Time: time.UnixMicro(l.Time).UTC(), Data: data})
	}

	if isRecovery(l) {
		add(LogRecovered, Data{Subject: "recovery", Text: recoveryOf(e).String()})
	}

	if e.Certificate != nil && !filter.Names.IsEmpty() {
		if data, matches := h.describeCertificate(e, &filter.Names); matches {
			add(CertificateIssued, data)
		}
	}
	if l.Kind == leaf.Orphan && l.Op == leaf.OpCertificate && !filter.Names.IsEmpty() {
		text := fmt.Sprintf("%s may have signed a certificate for %s, whose names the log does not have; it counts as revoked",
			h.nameOf(e.Key), shortList(h.Intents[l.Closes].Requesters))
		add(CertificateUnknown, Data{Subject: h.nameOf(e.Key), Text: text})
	}

	if l.Kind == leaf.Failed && l.Op == leaf.OpCertificate && !filter.Names.IsEmpty() {
		text := fmt.Sprintf("%s was asked for a certificate for %s, whose names the log lacks; only the server says that it failed",
			h.nameOf(e.Key), shortList(h.Intents[l.Closes].Requesters))
		add(CertificateUnknown, Data{Subject: h.nameOf(e.Key), Text: text})
	}

	isUse := l.Closes != leaf.None && (l.Op != leaf.OpKeyProof || filter.SelfTests)
	if isUse && filter.hasKey(h.KeyNames[e.Key]) {
		add(KeyUsed, h.describeUse(e))
	}

	if change := changeOfKey(l); change != "" {
		key, _ := l.Hash(leaf.TagKey)
		name := cmp.Or(h.KeyNames[key], l.Text(leaf.TagKeyName))
		if filter.hasKey(name) {
			add(KeyChanged, Data{Subject: name, Text: "key " + name + " " + change})
		}
	}
	return events
}

// Stalled returns the events of an intent that stays without an outcome. The key may have signed all the same.
func (h *History) Stalled(ledger string, index uint64, now time.Time, filter *Filter) (events []Event) {
	intent := h.Intents[index]
	key := h.nameOf(intent.Key)
	requesters := shortList(intent.Requesters)

	add := func(kind Type, text string, use *Use) {
		data := Data{Ledger: ledger, Entry: new(index), Subject: key, Text: text, Use: use}
		events = append(events, Event{ID: eventID(kind, ledger, index, intent.Key, "open"), Type: kind, Time: now, Data: data})
	}

	if intent.Op == leaf.OpCertificate && !filter.Names.IsEmpty() {
		add(CertificateUnknown, fmt.Sprintf("%s may have signed a certificate for %s: the log has no outcome yet", key, requesters), nil)
	}
	if filter.hasKey(h.KeyNames[intent.Key]) && (intent.Op != leaf.OpKeyProof || filter.SelfTests) {
		use := &Use{
			Key: key, KeyHash: intent.Key, Operation: intent.Op.String(), Outcome: "open", Count: intent.Uses,
			Requesters: intent.Requesters, Intent: index,
		}
		add(KeyUsed, fmt.Sprintf("key %s may have been used (%s) for %s: the log has no outcome yet", key, intent.Op, requesters), use)
	}
	return events
}

// hasKey reports whether a key concerns the team. A key that no entry has named does, since it could be a new version of a key of the team.
func (f *Filter) hasKey(name string) bool {
	if name == "" {
		return len(f.Keys) > 0
	}
	return slices.ContainsFunc(f.Keys, func(wanted string) bool { return isVersionOf(name, wanted) })
}

func (h *History) nameOf(key leaf.Hash) string { return cmp.Or(h.KeyNames[key], key.String()) }

// changeOfKey describes what an entry does to a key, or returns "".
func changeOfKey(l *leaf.Leaf) string {
	switch l.Op {
	case leaf.OpKeyGenerate:
		return "was generated"
	case leaf.OpKeyImport:
		return "was imported"
	case leaf.OpKeyAdopt:
		return "was adopted"
	case leaf.OpKeyExport:
		return "was exported: the log does not see what that copy does"
	case leaf.OpKeyDestroy:
		return "was destroyed on " + cmp.Or(l.Text(leaf.TagMember), "an HSM")
	case leaf.OpKeyState:
		return "is now " + l.Text(leaf.TagState)
	}
	return ""
}

func (h *History) describeUse(e check.Entry) Data {
	l := e.Leaf
	use := &Use{
		Key: h.nameOf(e.Key), KeyHash: e.Key, Operation: l.Op.String(), Outcome: l.Kind.String(), Count: e.Uses,
		Requesters: h.Intents[l.Closes].Requesters, Intent: l.Closes,
	}
	use.Artefact, _ = l.Hash(leaf.TagArtefact)

	verb := "was used"
	switch {
	case e.IsDiscardedCRL():
		verb = "was used in vain"
	case l.Kind == leaf.Orphan:
		verb = "may have been used"
	case l.Kind == leaf.Failed:
		verb = "failed"
	}
	if use.Count > 1 {
		verb += fmt.Sprintf(" %d times", use.Count)
	}

	text := fmt.Sprintf("key %s %s (%s) for %s", use.Key, verb, use.Operation, shortList(use.Requesters))
	return Data{Subject: use.Key, Text: text, Use: use}
}

// describeCertificate also reports whether the certificate concerns a team. A CA certificate does, since it could certify their names
// outside the log. So does a certificate that cannot be parsed here, since another program may accept it.
func (h *History) describeCertificate(e check.Entry, wanted *Names) (data Data, matches bool) {
	c := &Certificate{Issuer: h.nameOf(e.Key), Requester: shortList(h.Intents[e.Leaf.Closes].Requesters)}
	var what string
	var ours []string

	parsed, err := x509.ParseCertificate(e.Certificate)
	if err == nil {
		c.Serial = fmt.Sprintf("%x", parsed.SerialNumber.Bytes())
		c.IsCA = parsed.IsCA
		c.NotBefore = parsed.NotBefore
		c.NotAfter = parsed.NotAfter

		for _, n := range namesOf(parsed) {
			c.Names = append(c.Names, n.String())
			if wanted.match(n) {
				ours = append(ours, n.String())
			}
		}
	}

	switch {
	case err != nil:
		data.Subject = "unreadable certificate"
		what = fmt.Sprintf("a certificate whose names cannot be read (%.200s)", err)
	case c.IsCA:
		data.Subject = parsed.Subject.String()
		what = fmt.Sprintf("the CA %.200s, serial %s, until %s", data.Subject, c.Serial, c.NotAfter.Format(time.DateOnly))
	case len(ours) > 0:
		data.Subject = ours[0]
		what = fmt.Sprintf("%s, serial %s, until %s", shortList(ours), c.Serial, c.NotAfter.Format(time.DateOnly))
	default:
		return Data{}, false
	}

	c.SHA256 = leaf.Sum(e.Certificate)
	c.PEM = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: e.Certificate}))
	data.Certificate = c
	data.Text = fmt.Sprintf("%s, issued by %s for %s", what, c.Issuer, c.Requester)
	return data, true
}

// shortList joins names for a sentence, which must fit into a chat message however many there are.
func shortList(names []string) string {
	const most = 5

	var shown []string
	for _, name := range names[:min(len(names), most)] {
		shown = append(shown, fmt.Sprintf("%.300s", name))
	}

	text := cmp.Or(strings.Join(shown, ", "), "an unnamed requester")
	if len(names) > most {
		text += fmt.Sprintf(" and %d more", len(names)-most)
	}
	return text
}
