package descent

import (
	"context"
	"errors"
	"slices"
	"strings"

	"chancery/acme"
	"chancery/admin"
	"chancery/audit"
	"chancery/ca/credential"
	"chancery/enrol/devices"
	"chancery/internal/refusal"
	"chancery/sshca"
)

// start is where a search begins. One of its first five fields is set.
type start struct {
	requester  string // with all requesters whose names continue it after a slash
	invitation string // its ID
	accountKey string // its kid
	line       string // the serial of the first certificate of an X.509 line
	sshLine    string // likewise for SSH

	names []string // of a line, which all its certificates share
}

const forms = "write machine:NAME, officer:NAME, oidc:SUBJECT, login:NAME/ROLE, admin-token, acme:ACCOUNT, eab:KID, invitation:ID, " +
	"cert:SERIAL or ssh:SERIAL"

// read finds the credential that a text names. One that never existed is refused, as an empty result would look like good news.
func (s *Service) read(ctx context.Context, text string) (start, error) {
	text = strings.TrimSuffix(strings.TrimSpace(text), "/*") // as policies write it
	if !strings.HasPrefix(text, "oidc:") {                   // whose subject can be a URL
		text = strings.TrimRight(text, "/")
	}
	if text == admin.AdminToken || text == "api:"+admin.AdminToken {
		return start{requester: admin.AdminToken}, nil
	}

	kind, name, _ := strings.Cut(text, ":")
	kind = strings.ToLower(kind)
	if name == "" || audit.Text(name, 500) != name || strings.Contains(name, "*") {
		return start{}, refusal.New(refusal.Invalid, "of", "%q names no credential; %s", refusal.Clip(text), forms)
	}

	var exists bool
	var err error
	from := start{requester: kind + ":" + name}
	switch kind {
	case "cert":
		return s.lineOf(ctx, name)
	case "ssh":
		return s.sshLineOf(ctx, name)
	case "machine":
		exists, err = s.hasAccount(ctx, from.requester)
	case "officer":
		exists, err = s.hasPerson(ctx, name)
	case "acme":
		exists, err = s.hasACMEAccount(ctx, name)
	case "eab":
		from = start{accountKey: name}
		exists, err = s.hasAccountKey(ctx, name)
	case "invitation": // its row is removed long before its device stops renewing
		from = start{invitation: strings.ToLower(name)}
		exists = devices.IsInvitationID(from.invitation)
	case "oidc", "login": // nothing lists who has signed in, and a login may have been removed since
		exists = true
	default:
		return start{}, refusal.New(refusal.Invalid, "of", "%q names no credential; %s", refusal.Clip(text), forms)
	}

	if err != nil {
		return start{}, err
	}
	if !exists {
		return start{}, refusal.New(refusal.NotFound, "of", "there is no %s, and never was; check the name", refusal.Clip(text))
	}
	return from, nil
}

// checkLoginExists refuses the name of a login or role that is not in force. It is for a search that has found nothing, since one that was
// removed can still have descendants.
func (s *Service) checkLoginExists(ctx context.Context, requester string) error {
	name, isLogin := strings.CutPrefix(requester, "login:")
	if !isLogin {
		return nil
	}
	all, err := s.Logins(ctx)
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
		refusal.Clip(requester))
}

// checkInvitationExists is [Service.checkLoginExists] for the ID of an invitation, or "".
func (s *Service) checkInvitationExists(ctx context.Context, id string) error {
	if id == "" {
		return nil
	}
	_, err := s.Invitations.ByID(ctx, id)
	if errors.Is(err, audit.ErrNotFound) {
		return refusal.New(refusal.NotFound, "of", "nothing descends from invitation %s, and it is not listed; check the ID", id)
	}
	return err
}

func (s *Service) hasAccount(ctx context.Context, requester string) (bool, error) {
	all, err := s.Accounts(ctx)
	return slices.ContainsFunc(all, func(m admin.Machine) bool { return covers(requester, m.Requester()) }), err
}

func (s *Service) hasPerson(ctx context.Context, name string) (bool, error) {
	history, err := s.Rosters(ctx)
	if err != nil {
		return false, err
	}

	_, listed := history.Base.Officer(name)
	for _, change := range history.Changes {
		_, listedThen := change.Roster.Officer(name)
		listed = listed || listedThen
	}
	return listed, nil
}

func (s *Service) hasACMEAccount(ctx context.Context, id string) (bool, error) {
	if !acme.IsID(id) {
		return false, nil
	}
	_, err := s.ACME.ACMEAccount(ctx, id)
	return found(err)
}

func (s *Service) hasAccountKey(ctx context.Context, id string) (bool, error) {
	if !acme.IsID(id) {
		return false, nil
	}
	_, err := s.ACME.ACMEBinding(ctx, id)
	return found(err)
}

func found(err error) (bool, error) {
	if errors.Is(err, audit.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

func (s *Service) lineOf(ctx context.Context, serial string) (start, error) {
	c, err := s.Certificates.Certificate(ctx, serial)
	if err != nil {
		return start{}, err
	}
	if err := c.Unique(); err != nil {
		return start{}, err
	}

	origin, err := s.Origin(ctx, c)
	return start{line: origin.Serial, names: namesOf(c)}, err
}

func (s *Service) sshLineOf(ctx context.Context, text string) (start, error) {
	serial, err := sshca.ParseSerial(text)
	if err != nil {
		return start{}, err
	}
	c, err := s.SSHRows.BySerial(ctx, serial)
	if errors.Is(err, audit.ErrNotFound) {
		return start{}, refusal.New(refusal.NotFound, "of", "there is no SSH certificate %s", serial)
	}
	if err != nil {
		return start{}, err
	}

	origin, err := s.SSH.OriginOf(ctx, c)
	return start{sshLine: origin.Serial, names: c.ValidPrincipals}, err
}

// covers reports whether a requester has a name, or one that continues it after a slash: machine:ci covers machine:ci/officer:ada, but
// not machine:cinema.
func covers(name, requester string) bool {
	if requester == "api:"+admin.AdminToken { // as certificates name it
		requester = admin.AdminToken
	}
	return name != "" && (requester == name || strings.HasPrefix(requester, name+"/"))
}

// through says how the first certificate of a line was obtained, or which one a later certificate renews.
func through(serial string, origin credential.Origin) string {
	switch {
	case origin.Invitation != "":
		return "invitation:" + origin.Invitation
	case serial != origin.Serial:
		return "renewal of " + origin.Serial
	}
	return origin.Requester
}
