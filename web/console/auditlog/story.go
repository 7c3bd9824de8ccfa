package auditlog

import (
	"cmp"
	"encoding/hex"
	"slices"
	"strconv"

	"chancery/audit"
	"chancery/audit/activity"
	"chancery/web/console/kit"
)

// story says who did what to which. The other fields of an entry are on its own page.
type story struct {
	Actor   kit.Untrusted
	Action  string
	Target  kit.Fact
	IsTyped bool // the target means nothing without its label
	Notes   []kit.Fact
}

// targetTags name what an entry is about. The first that it has is its target.
var targetTags = []audit.Tag{
	audit.TagSerial, audit.TagSSHSerial, audit.TagPolicyName, audit.TagKeyName, audit.TagKey, audit.TagIssuerName, audit.TagRecipient,
	audit.TagMember, audit.TagBlocked,
}

// noteTags say why.
var noteTags = []audit.Tag{audit.TagRefusal, audit.TagReason, audit.TagComment}

// tell returns the story of an entry that begins an operation, or is an event.
func tell(v *kit.View, n names, l audit.Leaf) story {
	s := story{Actor: actorOf(v, n, l), Action: actionOf(v, l), Target: n.requestFact(v, l)}
	if about := targetsOf(v, n, l); len(about) > 0 {
		s.Target = about[0]
		s.IsTyped = s.Target.Label != v.Lang.Text("col.name")
	}
	s.Notes = append(fieldsOf(v, n, l, noteTags), kindsOfUse(v, l)...)
	return s
}

// kindsOfUse says what was done with an encryption key, as encryption and decryption are one operation in the log.
func kindsOfUse(v *kit.View, l audit.Leaf) (kinds []kit.Fact) {
	if l.Op != audit.OpSeal {
		return nil
	}

	for _, use := range activity.UsesOf(l, audit.Leaf{}) {
		if kind := (kit.Fact{Text: kit.Untrusted(v.Label("use.", use.Action))}); !slices.Contains(kinds, kind) {
			kinds = append(kinds, kind)
		}
	}
	return kinds
}

func targetsOf(v *kit.View, n names, l audit.Leaf) []kit.Fact {
	targets := slices.Concat(n.accountFacts(v, l), fieldsOf(v, n, l, targetTags))
	if subject, ok := l.Hash(audit.TagSubject); ok && l.Op == audit.OpEnrol {
		targets = append(targets, kit.Fact{Text: kit.Untrusted(cmp.Or(n.enrolments()[subject], hex.EncodeToString(subject[:8])))})
	}
	return targets
}

// actionOf returns the text did.OPERATION.STATE, or else did.OPERATION.
func actionOf(v *kit.View, l audit.Leaf) string {
	state, _ := l.Get(audit.TagState)
	outcome, _ := l.Get(audit.TagOutcome)
	decision, _ := l.Uint(audit.TagDecision)

	key := "did." + l.Op.String()
	for _, detail := range []string{string(state), string(outcome), strconv.FormatUint(decision, 10)} {
		if v.Lang.Has(key + "." + detail) {
			return v.Lang.Text(key + "." + detail)
		}
	}
	if v.Lang.Has(key) {
		return v.Lang.Text(key)
	}
	return v.Label("op.", l.Op.String())
}

// actorOf names the requesters of an entry. What a request has done is attributed to the requester of that request.
func actorOf(v *kit.View, n names, l audit.Leaf) kit.Untrusted {
	if l.Op == audit.OpGrant {
		return kit.Untrusted(n.approvers(l))
	}
	if named := requestersOf(n, l); len(named) > 0 {
		return kit.Untrusted(v.RequesterList(named))
	}
	if a := n.request(l); a != nil && l.Op != audit.OpProposalEnd {
		return v.Requester(a.Asked.Requester)
	}

	// Some entries name their requester only in their reason, which is text that nothing has checked.
	if _, hasReason := l.Get(audit.TagReason); hasReason && l.Op != audit.OpRefusals {
		return "–"
	}
	return v.Requester("server")
}
