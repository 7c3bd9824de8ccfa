// Package descent finds all that descends from a credential and still works, for the day when the credential has leaked.
//
// It stores nothing. Service accounts, invitations and external account keys name their creator, ACME accounts their key, and
// certificates their requester. A renewal names the start of its line in its evidence ([credential.Origin]), which no index covers, so
// every valid certificate that may be a renewal is read.
//
// It also revokes nothing. Each kind of descendant has its own route for that, with its own permission and its own entry in the ledger.
package descent

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/admin/workload"
	"chancery/api"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/credential"
	"chancery/enrol/devices"
	"chancery/internal/refusal"
	"chancery/sshca"
)

// ACMERows reads ACME's accounts and external account keys. Lists have the newest first.
type ACMERows interface {
	ACMEAccount(ctx context.Context, id string) (acme.Account, error)
	ACMEAccounts(ctx context.Context, after acme.Cursor, limit int) ([]acme.Account, error)
	ACMEBinding(ctx context.Context, id string) (acme.Binding, error)
	ACMEBindings(ctx context.Context, after acme.Cursor, limit int) ([]acme.Binding, error)
}

// Inventory finds X.509 certificates; *ca.Inventory is one.
type Inventory interface {
	Certificate(ctx context.Context, serial string) (*ca.Certificate, error)
	Certificates(ctx context.Context, q ca.Query) (ca.Page, error)
}

// Service has what a search reads.
type Service struct {
	Accounts     func(context.Context) ([]admin.Machine, error) // all that ever existed
	Logins       func(context.Context) ([]*workload.Login, error)
	Rosters      func(context.Context) (admin.History, error)
	Requests     func(context.Context, admin.State) ([]*admin.Approval, error)
	Invitations  devices.Storage
	ACME         ACMERows
	Certificates Inventory
	Origin       func(context.Context, *ca.Certificate) (credential.Origin, error)
	SSH          *sshca.Service
	SSHRows      sshca.Storage
	Entry        func(ctx context.Context, index uint64) (audit.Leaf, error)
	Now          func() time.Time
}

// pageSize is how many rows are read at once.
const pageSize = 500

// certainty is how sure the search is that something descends from the credential. Only what is certain is revoked.
type certainty int

const (
	possible certainty = iota + 1
	certain
)

// finding is the judgement on one candidate. The zero value says that it does not descend from the credential.
type finding struct {
	sure  certainty
	doubt string // for the person who decides on what is only possible; it may be ""
}

// search is the state of one call of [Service.Find].
type search struct {
	*Service
	start
	since time.Time
	now   time.Time

	// What has been found so far, and has descendants of its own.
	requesters   []string
	accountKeys  map[string]bool
	doubtfulKeys map[string]bool      // external account keys that it created before since, or that a namesake may have created
	keyLines     map[string]certainty // of the client certificates of service accounts, by their first serials

	namesakes    namesakes
	ofOwnKey     []*ca.Certificate    // of the key that is the credential; its holder can renew them, however old they are
	ownKeyIs     map[uint64]certainty // how sure that is for each of them, by its done entry
	keysInUse    map[[32]byte]string  // with which other service accounts log in, and their requesters
	acmeAccounts []string

	result api.Descendants
}

// Find lists what descends from the credential that a text names. With a time, it leaves out what the credential had obtained before.
// Errors: *refusal.Error, and those of the storage.
func (s *Service) Find(ctx context.Context, text string, since time.Time) (api.Descendants, error) {
	from, err := s.read(ctx, text)
	if err != nil {
		return api.Descendants{}, err
	}

	isOneLine := from.requester == "" && from.accountKey == ""
	if isOneLine && !since.IsZero() {
		return api.Descendants{}, refusal.New(refusal.Invalid, "since",
			"a certificate or an invitation is traced with its whole line of renewals; leave the time out")
	}

	f := s.newSearch(from, since)

	// Each step can add requesters or keys for the later ones.
	steps := []func(context.Context) error{
		f.findServiceAccounts, f.findRequests, f.findInvitations,
		f.findAccountKeys, f.findACMEAccounts, f.findCertificates, f.findSSHCertificates,
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return api.Descendants{}, err
		}
	}

	if len(f.result.Descendants) == 0 {
		if err := cmp.Or(s.checkLoginExists(ctx, from.requester), s.checkInvitationExists(ctx, from.invitation)); err != nil {
			return api.Descendants{}, err
		}
	}
	return f.result, nil
}

func (s *Service) newSearch(from start, since time.Time) *search {
	f := &search{
		Service: s, start: from, since: since.Truncate(time.Second), now: s.Now(),
		accountKeys: map[string]bool{}, doubtfulKeys: map[string]bool{},
		keyLines: map[string]certainty{}, ownKeyIs: map[uint64]certainty{}, keysInUse: map[[32]byte]string{},
	}
	f.result.Descendants = []api.Descendant{}
	if from.requester != "" {
		f.requesters = []string{from.requester}
	}
	return f
}

// addIf lists a candidate for revocation, apart, or not at all.
func (f *search) addIf(found finding, d api.Descendant) {
	switch found.sure {
	case certain:
		f.add(d)
	case possible:
		if found.doubt != "" {
			d.Through += "; " + found.doubt
		}
		f.addUntraced(d)
	}
}

func (f *search) add(d api.Descendant) {
	f.result.Descendants = append(f.result.Descendants, forResponse(d))
}

func (f *search) addUntraced(d api.Descendant) {
	f.result.Untraced = append(f.result.Untraced, forResponse(d))
}

func forResponse(d api.Descendant) api.Descendant {
	d.Names = append([]string{}, d.Names...)
	d.Expires = d.Expires.UTC()
	return d
}

// descends reports whether a requester is the credential or one of its descendants.
func (f *search) descends(requester string) bool {
	return slices.ContainsFunc(f.requesters, func(name string) bool { return covers(name, requester) })
}

// findRequests adds those that wait for the officers, who cannot know that a thief made them. A request does not record which
// credential of an account made it, so those of a replacement are among them.
func (f *search) findRequests(ctx context.Context) error {
	pending, err := f.Requests(ctx, admin.Pending)
	if err != nil {
		return err
	}

	for _, a := range pending {
		by := a.Asked.Requester
		found := f.obtainedBy(by, a.Asked.NotBefore)
		if by == admin.LoginProposer(f.requester) {
			found = f.obtainedBy(f.requester, a.Asked.NotBefore)
		}

		if !a.Asked.NotBefore.Before(f.since) {
			f.addIf(found, api.Descendant{
				Kind: api.RequestKind, ID: a.ID, Names: []string{a.Asked.Action}, Through: by, Expires: a.Asked.Expires,
			})
		}
	}
	return nil
}

// findInvitations adds the open ones. Those that have ended with their creator's access are among them, as a role can be given back.
func (f *search) findInvitations(ctx context.Context) error {
	for before := uint64(math.MaxInt64); ; {
		page, err := f.Invitations.Before(ctx, before, pageSize)
		if err != nil {
			return fmt.Errorf("listing invitations: %w", err)
		}

		for _, i := range page {
			before = i.Entry
			found := f.obtainedBy(i.Inviter, i.Created)
			if i.ID == f.invitation {
				found = finding{sure: certain}
			}

			if !i.Created.Before(f.since) && i.State(f.now) == devices.Open {
				f.addIf(found, api.Descendant{Kind: api.InvitationKind, ID: i.ID, Names: i.Names, Through: i.Inviter, Expires: i.Expires})
			}
		}
		if len(page) < pageSize {
			return nil
		}
	}
}

// findAccountKeys adds the external account keys that can still create an account.
func (f *search) findAccountKeys(ctx context.Context) error {
	for after := (acme.Cursor{}); ; {
		page, err := f.ACME.ACMEBindings(ctx, after, pageSize)
		if err != nil {
			return fmt.Errorf("listing external account keys: %w", err)
		}

		for _, b := range page {
			after = acme.Cursor{Created: b.Created, ID: b.ID}
			found := f.obtainedBy(b.Creator, b.Created)
			switch {
			case b.ID == f.accountKey:
				found = finding{sure: certain}
			case found.sure == 0:
				continue
			case b.Created.Before(f.since):
				f.doubtfulKeys[b.ID] = true
				continue
			}

			if found.sure == certain {
				f.accountKeys[b.ID] = true
			} else {
				f.doubtfulKeys[b.ID] = true
			}

			usable := b.Revoked.IsZero() && b.Expires.After(f.now) && (b.Reusable || b.Accounts == 0)
			if usable {
				f.addIf(found, api.Descendant{
					Kind: api.AccountKeyKind, ID: b.ID, Names: []string{b.Label}, Through: b.Creator, Expires: b.Expires,
				})
			}
		}
		if len(page) < pageSize {
			return nil
		}
	}
}

// findACMEAccounts adds those that were registered with one of the external account keys.
func (f *search) findACMEAccounts(ctx context.Context) error {
	if len(f.accountKeys)+len(f.doubtfulKeys) == 0 {
		return nil
	}

	for after := (acme.Cursor{}); ; {
		page, err := f.ACME.ACMEAccounts(ctx, after, pageSize)
		if err != nil {
			return fmt.Errorf("listing ACME accounts: %w", err)
		}

		for _, a := range page {
			after = acme.Cursor{Created: a.Created, ID: a.ID}
			if a.Created.Before(f.since) {
				continue
			}

			d := api.Descendant{Kind: api.ACMEAccountKind, ID: a.ID, Names: a.Contact, Through: "eab:" + a.Binding}
			if f.accountKeys[a.Binding] {
				f.acmeAccounts = append(f.acmeAccounts, "acme:"+a.ID)
			}
			switch {
			case a.Status != acme.Valid:
			case f.accountKeys[a.Binding]:
				f.add(d)
			case f.doubtfulKeys[a.Binding]: // the server shows a key only once, but it may have leaked together with the credential
				f.addUntraced(d)
			}
		}
		if len(page) < pageSize {
			return nil
		}
	}
}
