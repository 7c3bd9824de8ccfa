package evidence

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery/verifier/check"
	"chancery/verifier/leaf"
)

// rules lists the policies and the signing limits that were in force at some time of the period. The log has only their digests, so each
// text is a file of its own, which counts only if it has the digest.
type rules struct {
	policyList *table
	limitList  *table

	span  span
	out   output
	texts textSource

	policies     history
	builtIn      []*rule            // the profiles that may be built in, each from its first use in the period
	seenProfiles map[leaf.Hash]bool // by digest
	limitChanges []*rule            // the documents that may change the signing limits, in the order of their entries

	missing uint64 // texts
}

// textSource returns the JSON that belongs in a file and should have a digest, or nil if there is none.
type textSource func(file string, digest leaf.Hash) ([]byte, error)

// rule is one version of a policy or of a signing limit.
type rule struct {
	name        string
	from, until time.Time
	entry       uint64
	endedBy     uint64 // the entry; 0: it is still in force

	file string
	text []byte // nil if it is missing

	// The digest of the file's text is H(domain, prefix ‖ text).
	digest         leaf.Hash
	domain, prefix string
}

// history has the versions of rules in the order of their entries.
type history struct {
	all     []*rule
	inForce map[string]*rule // by name
}

// replace ends the version that has the name of the next version, and puts the next version into force.
func (h *history) replace(next *rule) {
	h.retire(next)
	h.inForce[next.name] = next
	h.all = append(h.all, next)
}

// retire ends the version that has the name of a change, at the entry of that change.
func (h *history) retire(change *rule) {
	if old := h.inForce[change.name]; old != nil {
		old.until = change.from
		old.endedBy = change.entry
		delete(h.inForce, change.name)
	}
}

// during returns the versions that had not ended before a period.
func (h *history) during(period span) []*rule {
	return slices.DeleteFunc(h.all, func(r *rule) bool { return r.endedBy != 0 && r.endedBy < period.first })
}

func newRules(open opener, period span, out output, texts textSource) *rules {
	columns := []string{"Name", "From (UTC)", "Until (UTC)", "Entry", "File", "Text"}
	return &rules{
		policyList:   open("policies", columns...),
		limitList:    open("signing-limits", columns...),
		span:         period,
		out:          out,
		texts:        texts,
		policies:     history{inForce: map[string]*rule{}},
		seenProfiles: map[leaf.Hash]bool{},
	}
}

// setLimits is the request that gives an audit log its first signing limits, unless entry 0 names them.
const setLimits = "set-ceilings"

// changesLimits lists the requests whose terms may change the signing limits, as package admin/approvalterms does.
var changesLimits = []string{
	setLimits, "change-policy", "connect-program", "generate-key", "adopt-key", "import-key", "rotate-key", "make-issuer", "adopt-issuer",
	"rotate-issuer",
}

// event follows the entries that change a rule. asked is the request that the entry names, or nil.
func (rs *rules) event(e check.Entry, asked *request) {
	l := e.Leaf
	kind := l.Text(leaf.TagPolicyKind)

	switch {
	case kind != "" && (l.Op == leaf.OpPolicy || l.Op == leaf.OpRestore):
		name := l.Text(leaf.TagPolicyName)
		r := newRule(e, "policies", kind+" "+name, "policy")
		r.prefix = kind + "\x00" + name + "\x00"
		r.digest, _ = l.Hash(leaf.TagSubject)

		if l.Text(leaf.TagState) == "retired" {
			rs.policies.retire(r)
		} else {
			rs.policies.replace(r)
		}

	case l.Op == leaf.OpGenesis:
		acts, _ := leaf.List(l.Get(leaf.TagActs)) // The entry was checked.
		for _, act := range acts {
			if digest, namesLimits := bytes.CutPrefix(act, []byte("first-ceilings ")); namesLimits {
				r := newRule(e, "signing-limits", "first limits", "ceilings")
				_ = r.digest.UnmarshalText(digest) // No text matches a malformed digest, so it counts as missing.
				rs.limitChanges = []*rule{r}
			}
		}

	// Terms come into force with the grant, whatever becomes of the request. All such requests are needed, even those without terms,
	// because only their text shows that they changed nothing.
	case l.Op == leaf.OpGrant && asked != nil && slices.Contains(changesLimits, asked.Action):
		if len(rs.limitChanges) > 0 || asked.Action == setLimits {
			r := newRule(e, "signing-limits", asked.Action, "parameters")
			r.digest = asked.Parameters
			rs.limitChanges = append(rs.limitChanges, r)
		}
	}
}

// intent notes the profile of an intent of the period. No entry puts a built-in profile into force, but each intent has its digest.
func (rs *rules) intent(e check.Entry) {
	digest, _ := e.Leaf.Hash(leaf.TagProfile)
	if e.Leaf.Op != leaf.OpCertificate || rs.seenProfiles[digest] {
		return
	}

	name, _, _ := strings.Cut(fact(e.Evidence, "profile"), " ")
	if rs.policies.inForce["profile "+name] != nil {
		return
	}

	r := newRule(e, "policies", "built-in profile "+name, "profile")
	r.prefix = name + "\x00"
	r.digest = digest
	rs.builtIn = append(rs.builtIn, r)
	rs.seenProfiles[digest] = true
}

// unsafeInFileName matches what a name from the log must not bring into a path.
var unsafeInFileName = regexp.MustCompile(`[^A-Za-z0-9.-]`)

func newRule(e check.Entry, folder, name, domain string) *rule {
	file := fmt.Sprintf("%s/%d-%.100s.json", folder, e.Index, unsafeInFileName.ReplaceAllString(name, "-"))
	return &rule{name: name, from: timeOf(e.Leaf), entry: e.Index, file: file, domain: domain}
}

// attach gives a rule its text and writes its file, unless the text is missing or has another digest.
func (rs *rules) attach(r *rule) error {
	given, err := rs.texts(r.file, r.digest)
	if err != nil {
		return err
	}

	// The file is indented for its readers, and the digest is of the JSON without spaces.
	text := jsontext.Value(bytes.Clone(given))
	_ = text.Compact() // What is not JSON stays as it is, and has another digest.
	if leaf.Digest(r.domain, []byte(r.prefix), text) != r.digest {
		return nil
	}
	r.text = text.Clone()

	if err := text.Indent(jsontext.WithIndent("  ")); err != nil {
		return err
	}
	return writeFile(rs.out, r.file, append(text, '\n'))
}

func (rs *rules) finish() error {
	policies := rs.policies.during(rs.span)
	for _, r := range slices.Concat(policies, rs.builtIn, rs.limitChanges) {
		if err := rs.attach(r); err != nil {
			return fmt.Errorf("%s: %w", r.file, err)
		}
	}

	// A profile without a text may be the profile of a CA's certificate or of a mount's role, so it does not count as missing.
	builtIn := slices.DeleteFunc(rs.builtIn, func(r *rule) bool { return r.text == nil })
	rs.addRows(rs.policyList, append(policies, builtIn...))
	rs.addRows(rs.limitList, rs.limits().during(rs.span))
	return nil
}

// limits applies the changes as a signer does: a signing limit replaces only a lower version of itself.
func (rs *rules) limits() *history {
	h := &history{inForce: map[string]*rule{}}
	versions := map[string]uint64{}

	for _, change := range rs.limitChanges {
		limits, err := limitsIn(change)
		if err != nil {
			change.text = nil
			h.all = append(h.all, change)
			continue
		}

		for _, name := range slices.Sorted(maps.Keys(limits)) {
			limit := limits[name]
			if limit.Version > versions[name] {
				versions[name] = limit.Version
				text := []byte(cmp.Or(string(limit.Allowances), "[]"))
				h.replace(&rule{name: name, from: change.from, entry: change.entry, file: change.file, text: text})
			}
		}
	}
	return h
}

// signingLimit is what the officers allow under one name.
type signingLimit struct {
	Version    uint64         `json:"version"`
	Allowances jsontext.Value `json:"allowances"`
}

// limitsIn reads the first signing limits, or the signing limits in the parameters of a request.
func limitsIn(change *rule) (map[string]signingLimit, error) {
	var parameters struct {
		Terms struct {
			Limits map[string]signingLimit `json:"ceilings"`
		} `json:"terms"`
	}

	var into any = &parameters
	if change.entry == 0 {
		into = &parameters.Terms.Limits
	}
	err := json.Unmarshal(change.text, into)
	return parameters.Terms.Limits, err
}

func (rs *rules) addRows(to *table, versions []*rule) {
	for _, r := range versions {
		// Spaces let a browser wrap the text. Only a missing text is not JSON.
		text := jsontext.Value(r.text)
		if err := text.Compact(jsontext.SpaceAfterColon(true), jsontext.SpaceAfterComma(true)); err != nil {
			text = []byte("MISSING: there is no text with the digest in the audit log")
			rs.missing++
		}
		to.add(r.name, timeText(r.from), timeText(r.until), number(r.entry), r.file, string(text))
	}
}
