package auditlog

import (
	"cmp"
	"encoding/hex"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// sentence says who did what, for entries whose fields are mostly hashes. It is "" for the others, whose fields speak for
// themselves. about links to what the entry concerns.
func sentence(v *kit.View, n names, index uint64, l audit.Leaf) (text string, about kit.Fact) {
	field := func(t audit.Tag) string { value, _ := l.Get(t); return string(value) }
	about = n.requestFact(v, l)
	switch l.Op {
	case audit.OpProposal:
		if p, err := quorum.DecodeProposal([]byte(field(audit.TagProposal))); err == nil {
			text = v.Lang.Text("said.requested", v.Requester(p.Requester))
			about.Text = cmp.Or(about.Text, kit.Untrusted(kit.Sanitize(p.Action, 64)))
		}
	case audit.OpVote:
		text = v.Lang.Text("said.rejected", n.officer(l))
		if d, _ := l.Uint(audit.TagDecision); quorum.Decision(d) == quorum.Approve {
			text = v.Lang.Text("said.approved", n.officer(l))
		}
	case audit.OpGrant:
		text = v.Lang.Text("said.granted", n.approvers(l))
	case audit.OpGrantResult, audit.OpProposalEnd:
		text = v.Lang.Text("said.closed", v.Label("proposal.", field(audit.TagOutcome)))
	case audit.OpUserList:
		version, _ := l.Uint(audit.TagVersion)
		text = v.Lang.Text("said.roster", version)
	case audit.OpReport:
		who := v.Requester(field(audit.TagRequester))
		text, about = v.Lang.Text("said.list", who), kit.Fact{Text: kit.Untrusted(v.Lang.Text("open")), To: urls.CAs.ReportFile(index)}
		if issuer := field(audit.TagIssuerName); issuer != "" {
			text, about.To = v.Lang.Text("said.report", who, issuer), urls.CAs.Report(index)
		}
	case audit.OpEnrol:
		subject, _ := l.Hash(audit.TagSubject)
		who, whom := v.Requester(field(audit.TagRequester)), cmp.Or(n.enrolments()[subject], hex.EncodeToString(subject[:8]))
		about = kit.Fact{Text: kit.Untrusted(v.Lang.Text("said.officers")), To: urls.Officers.List()}
		switch field(audit.TagState) {
		case admin.EnrolmentDone:
			text = v.Lang.Text("said.enrolled", who)
		case admin.EnrolmentWithdrawn:
			text = v.Lang.Text("said.withdrew", who, whom)
		default:
			text = v.Lang.Text("said.invited", who, whom)
		}
	}

	return text, about
}
