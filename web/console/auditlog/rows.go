package auditlog

import (
	"slices"

	"chancery/audit"
	"chancery/audit/activity"
	"chancery/web/console/kit"
)

// Row is an audit log entry in words.
type Row struct {
	story
	Index  uint64
	Time   kit.Timestamp
	Kind   kit.Badge
	Op     string
	Said   kit.Untrusted // who did what; see sentence
	About  kit.Fact      // follows Said
	Facts  []kit.Fact
	Closes uint64
	Closed bool   // Closes is set
	End    uint64 // the entry that closes this one
	HasEnd bool
}

// kindTones says how the kinds of leaves look.
var kindTones = map[audit.Kind]string{
	audit.KindGenesis: "idle",
	audit.KindIntent:  "idle",
	audit.KindDone:    "ok",
	audit.KindFailed:  "warn",
	audit.KindOrphan:  "bad",
	audit.KindEvent:   "event",
}

// newRow puts a leaf in words; intent is the leaf that it closes, if that is at hand.
func newRow(v *kit.View, n names, index uint64, leaf, intent []byte) Row {
	l, err := audit.DecodeLeaf(leaf)
	if err != nil {
		return Row{Index: index, Kind: v.Badge("bad", "entry.unreadable"), Action: v.Lang.Text("entry.heading", index)}
	}

	row := Row{Index: index, Time: v.Timestamp(l.Time), Op: v.Label("op.", l.Op.String())}
	row.Kind = kit.Badge{Tone: kindTones[l.Kind], Icon: kindTones[l.Kind], Text: v.Label("kind.", l.Kind.String())}
	if l.Closes != audit.NoIndex {
		row.Closes, row.Closed = l.Closes, true
	}

	in, err := audit.DecodeLeaf(intent)
	hasIntent := err == nil && in.ID == l.ID
	row.story = tell(v, n, l)
	if hasIntent {
		row.story = tell(v, n, in)
		row.Notes = fieldsOf(v, n, l, noteTags)
	}
	if !hasIntent && row.Closed {
		row.Actor = "–"
	}
	row.setOutcome(v, l)

	said, about := sentence(v, n, index, l)
	if said != "" {
		row.Said, row.About = kit.Untrusted(said), about
		if reason, ok := l.Get(audit.TagReason); ok {
			row.Facts = []kit.Fact{decodeField(v, n, l, audit.TagReason, reason)}
		}
		return row
	}

	row.Facts = append(n.accountFacts(v, l), summaryFields(v, n, l)...)
	if about.To != "" {
		row.Facts = append(row.Facts, about)
	}
	if hasIntent {
		row.Facts = append(summaryFields(v, n, in), row.Facts...)
	}

	return row
}

// setOutcome uses the past tense only if an entry says that the whole operation succeeded.
func (row *Row) setOutcome(v *kit.View, last audit.Leaf) {
	withheld, _ := last.Get(audit.TagWithheld)
	if len(withheld) > 0 {
		row.Kind = v.Badge("warn", "entry.withheld", len(withheld))
	}

	if len(withheld) > 0 || slices.Contains([]audit.Kind{audit.KindIntent, audit.KindFailed, audit.KindOrphan}, last.Kind) {
		row.Action = row.Op
	}
}

// summaryTags are the tags that the export has, in its order.
var summaryTags = []audit.Tag{
	audit.TagKeyName, audit.TagKey, audit.TagSerial, audit.TagSSHSerial, audit.TagSSHKeyID, audit.TagSSHKey, audit.TagCRLNumber,
	audit.TagMember, audit.TagSource, audit.TagRefusal, audit.TagReason, audit.TagRequester, audit.TagDomain, audit.TagAttempts,
	audit.TagPolicyKind, audit.TagPolicyName, audit.TagIssuerName, audit.TagRecipient, audit.TagState, audit.TagOutcome, audit.TagRoles,
	audit.TagBlocked, audit.TagCount, audit.TagComment,
}

// fieldsOf decodes those of some fields that an entry has.
func fieldsOf(v *kit.View, n names, l audit.Leaf, tags []audit.Tag) (out []kit.Fact) {
	for _, t := range tags {
		value, ok := l.Get(t)
		if !ok || t == audit.TagKey && slices.ContainsFunc(l.Fields, func(f audit.Field) bool { return f.Tag == audit.TagKeyName }) {
			continue
		}
		f := decodeField(v, n, l, t, value)
		if (t == audit.TagKey || t == audit.TagBlocked) && len(f.Text) > 16 && f.Mono {
			f.Text = f.Text[:16] + "…"
		}
		out = append(out, n.named(v, f, t, value))
	}
	return out
}

func summaryFields(v *kit.View, n names, l audit.Leaf) []kit.Fact {
	out := fieldsOf(v, n, l, summaryTags)
	if l.Kind == audit.KindIntent && l.Op.ListsUses() {
		for _, u := range activity.UsesOf(l, audit.Leaf{}) {
			text := v.Requester(u.Requester)
			if u.Count > 1 {
				text += kit.Untrusted(" ×" + kit.Thousands(u.Count))
			}
			out = append(out, kit.Fact{Label: v.Label("use.", u.Action), Text: text})
		}
	}

	return out
}
