package requests

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"sync/atomic"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/internal/phrase"
)

// Briefer puts requests into words on a server, which knows more than their parameters say. Nothing that it fails to find out may
// keep officers from voting, so its methods return no errors.
type Briefer struct {
	Declared   request.List
	Rosters    func(context.Context) (admin.History, error)
	Requests   func(context.Context, admin.State) ([]*admin.Approval, error)
	Issuers    func(context.Context) ([]ca.IssuerInfo, error)
	InUse      func(ctx context.Context, issuer string) (certificates int, err error)
	Members    func() []hsmstore.MemberStatus
	Recipients func(context.Context) ([]hsmstore.RecipientRecord, error)
	// Approvers returns the keys whose policies name each person as an approver.
	Approvers func(context.Context) (map[string][]string, error)
	Log       *slog.Logger

	// known saves a list from reading all rosters for each of its rows. Rosters are only ever added.
	known atomic.Pointer[[]quorum.Roster]
}

// Brief is [BriefOf] with all rosters that this CA has had.
func (b *Briefer) Brief(ctx context.Context, action string, parameters []byte) request.Brief {
	if action != quorum.ChangeRoster {
		return b.Declared.Brief(action, parameters)
	}

	if known := b.known.Load(); known != nil {
		if brief, told := rosterChange(*known, action, parameters); told {
			return brief
		}
	}

	history, err := b.Rosters(ctx)
	if err != nil {
		b.Log.Warn("a change of people is shown without its difference", "err", err)
		return b.Declared.Brief(action, parameters)
	}

	known := []quorum.Roster{history.Base}
	for _, change := range history.Changes {
		known = append(known, change.Roster)
	}
	b.known.Store(&known)
	return BriefOf(b.Declared, known, action, parameters)
}

// Figures says how much a request would affect if it ran now. That is the server's word, and officers do not sign it.
func (b *Briefer) Figures(ctx context.Context, reader admin.Principal, action string, parameters []byte) []phrase.Phrase {
	// Anybody may draft a change of their own passkeys, and must not learn from that what else is pending.
	if !reader.May(rbac.ReadApprovals, rbac.Resource{}) {
		return nil
	}

	count, has := map[string]func(context.Context, []byte) ([]phrase.Phrase, error){
		quorum.ChangeRoster:   b.effectOnPeople,
		admin.GenerateKey:     b.rivalsOf(admin.GenerateKey),
		admin.ConnectProgram:  b.rivalsOf(admin.ConnectProgram),
		admin.RevokeIssuer:    b.certificatesThatFail,
		admin.RetireCluster:   b.certificatesLeftAlone,
		admin.RemoveMember:    b.membersLeft,
		admin.RemoveRecipient: b.recipientsLeft,
	}[action]
	if !has {
		return nil
	}

	figures, err := count(ctx, parameters)
	if err != nil {
		b.Log.Warn("a request is shown without its figures", "action", action, "err", err)
		return []phrase.Phrase{phrase.Of("The server could not find out how much this affects.")}
	}
	return figures
}

// rivalsOf names the other pending requests that create a key of the same name as one of this action.
func (b *Briefer) rivalsOf(action string) func(context.Context, []byte) ([]phrase.Phrase, error) {
	return func(ctx context.Context, parameters []byte) (figures []phrase.Phrase, err error) {
		pending, err := b.Requests(ctx, admin.Pending)
		if err != nil {
			return nil, err
		}

		own, _ := b.Declared.Effect(action, parameters)
		for _, key := range own.Keys {
			// This request is among the pending ones, unless it is still a draft.
			rivals := slices.DeleteFunc(slices.Clone(pending), func(other *admin.Approval) bool {
				effect, _ := b.Declared.Effect(other.Asked.Action, other.Parameters)
				return !slices.ContainsFunc(effect.Keys, func(k request.Key) bool { return k.Name == key.Name })
			})
			isOwn := func(other *admin.Approval) bool { return bytes.Equal(other.Parameters, parameters) }
			if len(rivals) > 1 || len(rivals) == 1 && !isOwn(rivals[0]) {
				figures = append(figures,
					phrase.Of("Another pending request creates a key %s too. Only the first to be approved works.", key.Name))
			}
		}
		return figures, nil
	}
}

// certificatesThatFail counts those of a CA that is to be revoked, and of the CAs below it.
func (b *Briefer) certificatesThatFail(ctx context.Context, parameters []byte) ([]phrase.Phrase, error) {
	p, err := revokeIssuer.Decode(parameters)
	if err != nil {
		return nil, err
	}
	if len(p.Serials) > 0 { // its key is elsewhere, and so are its certificates
		return nil, nil
	}

	all, err := b.Issuers(ctx)
	if err != nil {
		return nil, err
	}
	here, elsewhere := issuersFrom(all, p.Name)
	inUse, err := b.countInUse(ctx, here)
	if err != nil {
		return nil, err
	}

	// A certificate that has been renewed is not counted, although its holder may not have installed the new one yet.
	figures := []phrase.Phrase{
		phrase.Count(inUse, "At least %s certificate in use will fail.", "At least %s certificates in use will fail."),
	}
	if len(here) > 1 {
		figures = append(figures, phrase.Of("That includes those of the CAs below it: %s.", phrase.List(here[1:])))
	}
	if len(elsewhere) > 0 {
		figures = append(figures, phrase.Of("So will those of these external CAs, which are not counted: %s.", phrase.List(elsewhere)))
	}

	cameFromElsewhere := func(i ca.IssuerInfo) bool { return slices.Contains(here, i.Name) && (i.Adopted || i.Entry == 0) }
	if slices.ContainsFunc(all, cameFromElsewhere) {
		figures = append(figures, phrase.Of("What was issued before an adoption or a restore may not be counted."))
	}
	return figures, nil
}

// issuersFrom returns a CA and all below it that are not revoked yet: those with their keys here, and those with their keys elsewhere.
func issuersFrom(all []ca.IssuerInfo, top string) (here, elsewhere []string) {
	here = []string{top}
	for next := 0; next < len(here); next++ {
		for _, issuer := range all {
			if issuer.Parent == here[next] && !issuer.Revoked && !slices.Contains(here, issuer.Name) {
				here = append(here, issuer.Name)
			}
			if issuer.Name != here[next] {
				continue
			}
			for _, below := range issuer.Subordinates {
				elsewhere = append(elsewhere, below.Name)
			}
		}
	}

	slices.Sort(elsewhere)
	return here, slices.Compact(elsewhere)
}

func (b *Briefer) countInUse(ctx context.Context, issuers []string) (sum int, err error) {
	for _, issuer := range issuers {
		n, err := b.InUse(ctx, issuer)
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

func (b *Briefer) certificatesLeftAlone(ctx context.Context, _ []byte) ([]phrase.Phrase, error) {
	all, err := b.Issuers(ctx)
	if err != nil {
		return nil, err
	}

	var names []string
	for _, issuer := range all {
		names = append(names, issuer.Name)
	}
	inUse, err := b.countInUse(ctx, names)
	if err != nil {
		return nil, err
	}

	return []phrase.Phrase{phrase.Of("Certificates in use that can then be neither renewed nor revoked here: at least %s.", inUse)}, nil
}

func (b *Briefer) membersLeft(_ context.Context, parameters []byte) ([]phrase.Phrase, error) {
	p, err := removeMember.Decode(parameters)
	if err != nil {
		return nil, err
	}

	all := b.Members()
	leaving := slices.IndexFunc(all, func(m hsmstore.MemberStatus) bool { return m.Name == p.Name })
	if leaving < 0 {
		return nil, nil
	}

	// An offline HSM, or one for checkpoints alone, cannot take over from one that has all keys.
	var left, up int
	for i, m := range all {
		if i == leaving || m.Role != all[leaving].Role {
			continue
		}
		left++
		if m.State == hsmstore.Up {
			up++
		}
	}
	return []phrase.Phrase{phrase.Of("HSMs with the same role that are left: %s. Of these, working now: %s.", left, up)}, nil
}

func (b *Briefer) recipientsLeft(ctx context.Context, parameters []byte) ([]phrase.Phrase, error) {
	p, err := removeRecipient.Decode(parameters)
	if err != nil {
		return nil, err
	}
	all, err := b.Recipients(ctx)
	if err != nil {
		return nil, err
	}

	var left []string
	for _, r := range all {
		if !r.Removed && r.Name != p.Name {
			left = append(left, r.Name)
		}
	}
	if left == nil {
		return []phrase.Phrase{phrase.Of("No other backup token is left, so new keys will have no backup.")}, nil
	}
	return []phrase.Phrase{phrase.Of("Backup tokens that are left: %s.", phrase.List(left))}, nil
}
