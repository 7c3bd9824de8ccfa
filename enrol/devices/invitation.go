package devices

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/credential"
	"chancery/ca/csr"
	"chancery/ca/san"
	"chancery/internal/period"
	"chancery/internal/refusal"
)

// Invitation is a one-time password for certain names.
type Invitation struct {
	ID          string    `json:"id"`
	Password    [32]byte  `json:"-"` // its digest
	Provisioner string    `json:"provisioner"`
	Names       []string  `json:"names"` // see [ReadIdentity]
	Inviter     string    `json:"inviter"`
	Created     time.Time `json:"created"`
	Expires     time.Time `json:"expires"`
	Entry       uint64    `json:"entry"`
	Ended       time.Time `json:"ended,omitzero"`  // when the invitation was used or revoked
	Serial      string    `json:"serial,omitzero"` // of the certificate that it gave

	Origin   admin.Origin `json:"origin,omitzero"` // the credential with which Inviter created it
	Orphaned bool         `json:"-"`               // Inviter could no longer create it; the service sets this
}

// State says what has become of an invitation: open, used, revoked, expired, or orphaned.
func (i Invitation) State(now time.Time) string {
	switch {
	case i.Serial != "":
		return "used"
	case !i.Ended.IsZero():
		return "revoked"
	case !now.Before(i.Expires) || now.Before(i.Created.Add(-time.Hour)): // or the clock was ahead when it was made
		return "expired"
	case i.Orphaned:
		return "orphaned"
	}

	return Open
}

// SSHPrefix begins the provisioner of an invitation for an SSH host, which package sshca serves.
const SSHPrefix = "ssh:"

// IsForSSH reports whether an invitation is for an SSH host. Its names are then principals, and its serial is in decimal.
func (i Invitation) IsForSSH() bool { return strings.HasPrefix(i.Provisioner, SSHPrefix) }

// Proof says for the evidence of a certificate that the invitation was used.
func (i Invitation) Proof() string { return credential.InvitationProof(i.ID, i.Inviter, i.Entry) }

func (i Invitation) command() string {
	if i.IsForSSH() {
		return "chancery ssh invite"
	}
	return "chancery enrol invite"
}

// Open is the state in which an invitation works.
const Open = "open"

// digest is what the entry of an invitation commits to, so that a row alone gives no access.
func (i Invitation) digest() [32]byte {
	text := fmt.Sprintf("%s\n%x\n%s\n%s\n%d\n%d\n%s", i.ID, i.Password, i.Provisioner, i.Inviter, i.Created.Unix(), i.Expires.Unix(),
		strings.Join(i.Names, "\n"))
	return audit.Digest("invitation", []byte(text))
}

// The states that entries record.
const (
	created = "created"
	revoked = "revoked"
)

func (i Invitation) event(state, by, reason string) audit.Entry {
	var f audit.Fields
	f.Hash(audit.TagSubject, i.digest())
	f.Text(audit.TagRequester, by)
	f.Text(audit.TagState, state)
	f.Text(audit.TagReason, reason)
	f.Text(audit.TagPolicyName, i.Provisioner)
	f.Uint64(audit.TagExpires, uint64(i.Expires.Unix()))
	return audit.Event(audit.OpInvitation, f)
}

// PutInvitation commits with the entry of a new invitation, and removes invitations that expired more than [KeptAfterExpiry] ago.
type PutInvitation struct{ Invitation }

// EndInvitation commits with the certificate of an invitation, or with its revocation. audit.ErrConflict if it has ended.
type EndInvitation struct {
	ID     string
	At     time.Time
	Serial string
}

// RowChange marks the types as audit.RowChange; dbstore applies them.
func (PutInvitation) RowChange() {}
func (EndInvitation) RowChange() {}

// Storage reads invitations. An invitation that does not exist is audit.ErrNotFound.
type Storage interface {
	ByPassword(ctx context.Context, digest [32]byte) (Invitation, error)
	ByID(ctx context.Context, id string) (Invitation, error)
	// Before lists the invitations that were created before an entry, newest first.
	Before(ctx context.Context, entry uint64, limit int) ([]Invitation, error)
}

// How long invitations last, and are listed afterwards.
const (
	DefaultLifetime = 24 * time.Hour
	MaxLifetime     = 90 * 24 * time.Hour
	KeptAfterExpiry = 30 * 24 * time.Hour
)

// A password is a [rand.Text]: 130 bits in letters and digits, which fit a PrintableString and a printer's panel.
var (
	passwordForm = regexp.MustCompile(`^[A-Z2-7]{26}$`)
	idForm       = regexp.MustCompile(`^[0-9a-f]{16}$`)
)

// isInvitationID reports whether a text has the form of the ID of an invitation.
func isInvitationID(text string) bool { return idForm.MatchString(text) }

func cleaned(password string) string {
	return strings.ToUpper(strings.Join(strings.Fields(password), ""))
}

// IsPassword reports whether a text could be the password of an invitation, in any letter case and with any spaces.
func IsPassword(text string) bool { return passwordForm.MatchString(cleaned(text)) }

func passwordDigest(password string) [32]byte {
	return audit.Digest("password", []byte(cleaned(password)))
}

// Options holds the options for an invitation.
type Options struct {
	Provisioner string // "": the default provisioner, or the only provisioner
	Names       []string
	Lifetime    time.Duration // 0: [DefaultLifetime]
}

// Invited is a new invitation with what its device needs. The password is kept nowhere.
type Invited struct {
	Invitation
	Secret          string
	ESTURL, SCEPURL string // "": the provisioner does not serve that protocol
}

// Invite creates an invitation, for names that its creator could have certified directly.
func (s *Service) Invite(ctx context.Context, by admin.Principal, w Options) (Invited, error) {
	p, err := s.toInviteAt(ctx, w.Provisioner)
	if err != nil {
		return Invited{}, err
	}
	if err := s.checkRole(ctx, by, p); err != nil {
		return Invited{}, err
	}

	id, err := ReadIdentity(w.Names)
	if err != nil {
		return Invited{}, err
	}

	profile, err := s.cfg.CA.Registry.Profile(ctx, p.Profile)
	if err != nil {
		return Invited{}, err
	}

	entitled := by.Kind == admin.ByAdminToken || profile.Entitles(by.Requester())
	if at := slices.IndexFunc(id.Names, san.Name.IsOtherName); at >= 0 && !entitled {
		return Invited{}, refusal.New(refusal.NotAllowed, "names",
			"%s may not choose %s; officers can add the requester to names.entitled of profile %s",
			by.Requester(), id.Names[at], profile.Name)
	}

	return s.invite(ctx, p, id, by, w.Lifetime)
}

func (s *Service) checkRole(ctx context.Context, by admin.Principal, p *Provisioner) error {
	if on := s.Resource(ctx, p); !by.May(rbac.IssueCertificates, on) {
		return refusal.New(refusal.NotAllowed, "", "%s lacks the role %s for issuer %s and profile %s",
			by.Requester(), rbac.RegistrationOfficer, on.Issuer, on.Profile)
	}
	return nil
}

func (s *Service) toInviteAt(ctx context.Context, name string) (*Provisioner, error) {
	all, err := s.Provisioners(ctx)
	if err != nil {
		return nil, err
	}

	var names []string
	for _, p := range all {
		if p.Broken != nil || p.Intune != nil {
			continue
		}
		if p.Name == cmp.Or(name, DefaultName) || name == "" && len(all) == 1 {
			return p, nil
		}
		names = append(names, p.Name)
	}

	if names == nil {
		return nil, refusal.New(refusal.Invalid, "provisioner",
			"no provisioner takes invitations; ask for one with chancery connect NAME --for devices")
	}

	return nil, refusal.New(refusal.Invalid, "provisioner", "name a provisioner that takes invitations: %s", strings.Join(names, ", "))
}

// InviteForJamf creates an invitation for the device of which the holder of an API token gives the [JamfValues].
func (s *Service) InviteForJamf(ctx context.Context, p *Provisioner, token string, values map[string]string) (Invited, error) {
	if p.Jamf == nil {
		return Invited{}, refusal.New(refusal.NotFound, "", "provisioner %s has no setting jamf", p.Name)
	}

	who, err := s.account(ctx, p, token, "jamf", p.Jamf.Requesters)
	if err != nil {
		return Invited{}, err
	}

	id, err := p.Jamf.Names.Fill(values)
	if err != nil {
		return Invited{}, err
	}

	return s.invite(ctx, p, id, who, DefaultLifetime)
}

func (s *Service) invite(ctx context.Context, p *Provisioner, id Identity, by admin.Principal, lifetime time.Duration) (Invited, error) {
	if err := s.tryNames(ctx, p, id); err != nil {
		return Invited{}, err
	}
	if err := s.PrepareSCEP(ctx, p); err != nil {
		s.cfg.Log.Warn("SCEP has no key yet", "err", err)
	}

	invited, err := s.Create(ctx, p.Name, id.Texts(), by, lifetime)
	if err != nil {
		return Invited{}, err
	}
	invited.ESTURL = s.URL(p, EST)
	invited.SCEPURL = s.URL(p, SCEP)
	return invited, nil
}

// Create records an invitation whose creator and names the caller has evaluated. A lifetime of 0 is [DefaultLifetime].
func (s *Service) Create(
	ctx context.Context, provisioner string, names []string, by admin.Principal, lifetime time.Duration,
) (Invited, error) {
	if lifetime < 0 || lifetime > MaxLifetime {
		return Invited{}, refusal.New(refusal.Invalid, "lifetime", "an invitation lasts at most %s", period.Duration(MaxLifetime))
	}

	password := rand.Text()
	now := s.cfg.Now().UTC().Truncate(time.Second)
	i := Invitation{
		ID: newID(), Password: passwordDigest(password), Provisioner: provisioner, Names: names,
		Inviter: by.Requester(), Origin: by.Origin(),
		Created: now, Expires: now.Add(cmp.Or(lifetime, DefaultLifetime)).Truncate(time.Second),
	}

	entry, err := s.cfg.Ledger.Append(ctx, i.event(created, i.Inviter, ""), PutInvitation{i})
	if err != nil {
		return Invited{}, fmt.Errorf("recording the invitation: %w", err)
	}
	i.Entry = entry.Index
	return Invited{Invitation: i, Secret: password}, nil
}

func newID() string {
	id := make([]byte, 8)
	rand.Read(id)
	return hex.EncodeToString(id)
}

// tryNames refuses now what the device would be refused later, whatever its request.
func (s *Service) tryNames(ctx context.Context, p *Provisioner, id Identity) error {
	profile, err := s.cfg.CA.Registry.Profile(ctx, p.Profile)
	if err != nil {
		return err
	}
	if err := cmp.Or(p.evaluate(id), id.checkSubject(profile), profile.CheckNamesOf(id.Names)); err != nil {
		return err
	}

	sample, err := csr.Sample(&x509.CertificateRequest{})
	if err != nil {
		return err
	}

	_, err = s.cfg.CA.Prepare(ctx, ca.Request{
		Profile: p.Profile, Issuer: p.Issuer, CSR: sample, Requester: p.Requester(p.Protocols[0], ByInvitation),
		Names: id.Names, CommonName: id.Subject.CommonName(), OverrideNames: true, Vouched: true,
	})
	if refusal.Is(err, refusal.BadPublicKey, refusal.BadCSR) { // the device's own request may do better
		return nil
	}

	return err
}

// Invitations lists up to limit invitations before an entry (0: from the newest), leaving out invitations that a principal may not see.
// next continues the list, and is 0 at its end.
func (s *Service) Invitations(
	ctx context.Context, by admin.Principal, before uint64, limit int,
) (list []Invitation, next uint64, err error) {
	if list, err = s.cfg.Storage.Before(ctx, cmp.Or(before, math.MaxInt64), limit+1); err != nil {
		return nil, 0, err
	}
	if len(list) > limit {
		list = list[:limit]
		next = list[limit-1].Entry
	}
	all, err := s.Provisioners(ctx)
	if err != nil {
		return nil, 0, err
	}
	hidden := func(i Invitation) bool { return !by.May(rbac.ReadCertificates, s.resourceOf(ctx, all, i)) }
	list = slices.DeleteFunc(list, hidden)

	for at, i := range list {
		if i.State(s.cfg.Now()) != Open {
			continue
		}
		if list[at].Orphaned, err = s.isOrphaned(ctx, i); err != nil {
			return nil, 0, err
		}
	}
	return list, next, nil
}

// isOrphaned reports whether the creator of an invitation has lost the access with which it was created.
func (s *Service) isOrphaned(ctx context.Context, i Invitation) (bool, error) {
	creator, err := s.cfg.Creators.Creator(ctx, admin.Creator{Requester: i.Inviter, Origin: i.Origin, At: i.Created})
	if errors.Is(err, admin.ErrAccessEnded) {
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("looking for the creator of invitation %s: %w", i.ID, err)
	}

	all, err := s.Provisioners(ctx)
	if err != nil {
		return false, err
	}
	on := s.resourceOf(ctx, all, i)

	// Jamf creates invitations with the weaker role, as an account that the provisioner lists.
	listsForJamf := func(p *Provisioner) bool {
		return p.Name == i.Provisioner && p.Jamf != nil && workload.Matches(p.Jamf.Requesters, i.Inviter)
	}
	asJamf := slices.ContainsFunc(all, listsForJamf) && creator.May(rbac.EnrolCertificates, on)
	return !creator.May(rbac.IssueCertificates, on) && !asJamf, nil
}

// resourceOf returns what a role must cover for an invitation. If its provisioner is gone, only an unlimited role does.
func (s *Service) resourceOf(ctx context.Context, all []*Provisioner, i Invitation) rbac.Resource {
	if i.IsForSSH() {
		return s.cfg.SSHResource(ctx, i.Provisioner)
	}
	at := slices.IndexFunc(all, func(p *Provisioner) bool { return p.Name == i.Provisioner })
	if at < 0 {
		return rbac.Resource{}
	}
	return s.Resource(ctx, all[at])
}

// Revoke cancels an open invitation.
func (s *Service) Revoke(ctx context.Context, by admin.Principal, id, reason string) error {
	unknown := refusal.New(refusal.NotFound, "id", "there is no invitation %q; chancery enrol invitations lists the IDs", refusal.Clip(id))
	id = strings.ToLower(id)
	if !idForm.MatchString(id) {
		return unknown
	}

	i, err := s.cfg.Storage.ByID(ctx, id)
	if errors.Is(err, audit.ErrNotFound) {
		return unknown
	}
	if err != nil {
		return err
	}

	all, err := s.Provisioners(ctx)
	if err != nil {
		return err
	}
	if !by.May(rbac.IssueCertificates, s.resourceOf(ctx, all, i)) {
		return unknown
	}

	if i.Serial != "" && i.IsForSSH() {
		return refusal.New(refusal.WrongState, "id", "invitation %s is used; revoke its host: chancery ssh revoke %s", id, i.Serial)
	}
	if i.Serial != "" {
		return refusal.New(refusal.WrongState, "id",
			"invitation %s is used; revoke its certificate and all renewals of it: chancery trace invitation:%s --revoke",
			id, id)
	}

	_, err = s.cfg.Ledger.Append(ctx, i.event(revoked, by.Requester(), reason), EndInvitation{ID: id, At: s.cfg.Now()})
	if errors.Is(err, audit.ErrConflict) {
		return refusal.New(refusal.WrongState, "id", "invitation %s is already revoked or used", id)
	}

	return err
}
