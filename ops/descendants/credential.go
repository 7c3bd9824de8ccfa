package descendants

import (
	"context"
	"math"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/feature/lineage"
	"chancery/internal/refusal"
)

// forms returns the ways to name a certificate or a credential of a feature, in the order in which they are offered to the user.
func (s *Service) forms() (all []lineage.Form) {
	var ofCertificates []lineage.Form
	for _, one := range s.Features {
		if one.Tracer.Stage == lineage.Certificates {
			ofCertificates = append(ofCertificates, one.Tracer.Forms...)
		} else {
			all = append(all, one.Tracer.Forms...)
		}
	}

	all = append(all, lineage.Form{Prefix: "cert", Placeholder: "SERIAL", Read: s.lineOf})
	return append(all, ofCertificates...)
}

// refuseForm answers a text that has none of the forms.
func (s *Service) refuseForm(text string) error {
	names := []string{"machine:NAME", "officer:NAME", "oidc:SUBJECT", "login:NAME/ROLE", quorum.AdminToken}
	for _, form := range s.forms() {
		names = append(names, form.Prefix+":"+form.Placeholder)
	}

	last := len(names) - 1
	return refusal.New(refusal.Invalid, "of", "%q names no credential; write %s or %s",
		refusal.Clip(text), strings.Join(names[:last], ", "), names[last])
}

// read finds the credential that a text names. A credential that never existed is refused, as an empty result would look like good news.
func (s *Service) read(ctx context.Context, text string) (lineage.Start, error) {
	text = strings.TrimSuffix(strings.TrimSpace(text), "/*") // as policies write it
	if !strings.HasPrefix(text, "oidc:") {                   // whose subject can be a URL
		text = strings.TrimRight(text, "/")
	}
	if text == quorum.AdminToken || text == "api:"+quorum.AdminToken {
		return lineage.Start{Requester: quorum.AdminToken}, nil
	}

	kind, name, _ := strings.Cut(text, ":")
	kind = strings.ToLower(kind)
	if name == "" || audit.Text(name, 500) != name || strings.Contains(name, "*") {
		return lineage.Start{}, s.refuseForm(text)
	}

	var exists bool
	var err error
	from := lineage.Start{Requester: kind + ":" + name}
	switch kind {
	case "machine":
		exists, err = s.hasAccount(ctx, from.Requester)
	case "officer":
		exists, err = s.hasPerson(ctx, name)
	case "oidc": // nothing lists who has signed in
		exists = true
	case "login": // the login may have been removed since
		exists = true
		from.CheckExists = func(ctx context.Context) error { return s.checkLoginExists(ctx, name) }
	default:
		forms := s.forms()
		at := slices.IndexFunc(forms, func(form lineage.Form) bool { return form.Prefix == kind })
		if at < 0 {
			return lineage.Start{}, s.refuseForm(text)
		}
		from, exists, err = forms[at].Read(ctx, name)
	}

	if err != nil {
		return lineage.Start{}, err
	}
	if !exists {
		return lineage.Start{}, refusal.New(refusal.NotFound, "of", "there is no %s, and never was; check the name", refusal.Clip(text))
	}
	return from, nil
}

// checkLoginExists refuses the name of a login or role that is not in force. It is for a search that has found nothing, since a login or
// role that was removed can still have descendants.
func (s *Service) checkLoginExists(ctx context.Context, name string) error {
	all, err := s.Workloads.Logins(ctx)
	if err != nil {
		return err
	}

	login, rest, _ := strings.Cut(name, "/")
	role, _, _ := strings.Cut(rest, "/")
	for _, l := range all {
		if l.Name == login && (role == "" || l.Roles[role] != nil) {
			return nil
		}
	}
	return refusal.New(refusal.NotFound, "of", "nothing descends from %s, and no such login or role is in force; check the name",
		refusal.Clip("login:"+name))
}

func (s *Service) hasAccount(ctx context.Context, requester string) (bool, error) {
	all, err := s.Accounts.ServiceAccounts(ctx, math.MaxInt32)
	return slices.ContainsFunc(all, func(m admin.ServiceAccount) bool { return covers(requester, m.Requester()) }), err
}

func (s *Service) hasPerson(ctx context.Context, name string) (bool, error) {
	history, err := s.Approvals.UserLists(ctx)
	if err != nil {
		return false, err
	}

	_, listed := history.Base.Officer(name)
	for _, change := range history.Changes {
		_, listedThen := change.UserList.Officer(name)
		listed = listed || listedThen
	}
	return listed, nil
}

func (s *Service) lineOf(ctx context.Context, serial string) (from lineage.Start, exists bool, err error) {
	c, err := s.Certificates.Certificate(ctx, serial)
	if err != nil {
		return from, false, err
	}
	if err := c.Unique(); err != nil {
		return from, false, err
	}

	origin, err := s.Credentials.OriginOf(ctx, c)
	if err != nil {
		return from, false, err
	}
	return lineage.Start{Line: origin.Serial, Names: namesOf(c), Only: lineage.CertificateKind}, true, nil
}

// covers reports whether a requester has a name, or a name that continues it after a slash: machine:ci covers machine:ci/officer:ada, but
// not machine:cinema.
func covers(name, requester string) bool {
	if requester == "api:"+quorum.AdminToken { // as certificates name it
		requester = quorum.AdminToken
	}
	return name != "" && (requester == name || strings.HasPrefix(requester, name+"/"))
}
