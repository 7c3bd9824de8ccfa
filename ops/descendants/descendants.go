// Package descendants finds all that descends from a credential and still works, for the day when the credential has leaked.
//
// It stores nothing. Service accounts name their creator, and certificates their requester. A renewal names the start of its renewal chain
// in its evidence ([credential.Origin]), which no index covers, so every valid certificate that may be a renewal is read. What belongs to a
// feature is found by its [lineage.Tracer].
//
// It also revokes nothing. Each kind of descendant has its own route for that, with its own permission and its own entry in the audit log.
package descendants

import (
	"context"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/workload"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/credential"
	"chancery/feature"
	"chancery/feature/lineage"
	"chancery/internal/refusal"
	"chancery/ops/admintoken"
	"chancery/ops/opsapi"
)

// Inventory finds X.509 certificates; *ca.Inventory implements it.
type Inventory interface {
	Certificate(ctx context.Context, serial string) (*ca.Certificate, error)
	Certificates(ctx context.Context, q ca.Query) (ca.Page, error)
}

// The parts of other services that a search uses.
type (
	Accounts interface {
		ServiceAccounts(ctx context.Context, limit int) ([]admin.ServiceAccount, error)
	}
	Approvals interface {
		admin.UserListSource
		List(ctx context.Context, state admin.State) ([]*admin.Approval, error)
	}
	Credentials interface {
		OriginOf(ctx context.Context, c *ca.Certificate) (credential.Origin, error)
	}
	Ledger interface {
		Leaf(ctx context.Context, index uint64) (audit.Leaf, error)
	}
)

// Service holds the stores that a search reads.
type Service struct {
	Accounts     Accounts
	Workloads    *workload.Service
	Approvals    Approvals
	Certificates Inventory
	Credentials  Credentials
	Ledger       Ledger
	AdminToken   func(context.Context) (admintoken.State, error)
	Now          func() time.Time
	Features     []feature.Running // all features, since what a feature has issued works while it is off
}

// pageSize is how many rows are read at once.
const pageSize = 500

// search is the state of one call of [Service.Find].
type search struct {
	*Service
	lineage.Start
	since time.Time
	now   time.Time

	inventoryCheck ca.InventoryCheck

	// indirect matches the certificates whose requester does not say who is behind them: renewals, and some of the features.
	indirect []string

	// What has been found so far, and has descendants of its own.
	requesters []string
	ofFeatures []string                     // requesters of the features, all of whose certificates are descendants
	keyLines   map[string]lineage.Certainty // of the client certificates of service accounts, by their first serials

	namesakes namesakes
	ofOwnKey  []*ca.Certificate            // of the key that is the credential; its holder can renew them, however old they are
	ownKeyIs  map[uint64]lineage.Certainty // how sure that is for each of them, by its done entry
	keysInUse map[[32]byte]string          // with which other service accounts log in, and their requesters

	result opsapi.Descendants
}

// Find lists what descends from the credential that a text names. With a time, it leaves out what the credential had obtained before.
// Errors: *refusal.Error, and errors from the storage.
func (s *Service) Find(ctx context.Context, text string, since time.Time) (opsapi.Descendants, error) {
	from, err := s.read(ctx, text)
	if err != nil {
		return opsapi.Descendants{}, err
	}

	isOneLine := from.Requester == "" && from.AccountKey == ""
	if isOneLine && !since.IsZero() {
		return opsapi.Descendants{}, refusal.New(refusal.Invalid, "since",
			"a certificate or an invitation is traced with its whole renewal chain; leave the time out")
	}

	f := s.newSearch(from, since)

	// Each step can add requesters or keys for the later steps.
	steps := []func(context.Context) error{
		f.findAdminToken, f.findServiceAccounts, f.findRequests, f.stage(lineage.Invitations), f.stage(lineage.Accounts),
		f.findCertificates, f.stage(lineage.Certificates),
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return opsapi.Descendants{}, err
		}
	}

	if len(f.result.Descendants) == 0 && from.CheckExists != nil {
		if err := from.CheckExists(ctx); err != nil {
			return opsapi.Descendants{}, err
		}
	}
	return f.result, nil
}

func (s *Service) newSearch(from lineage.Start, since time.Time) *search {
	f := &search{
		Service: s, Start: from, since: since.Truncate(time.Second), now: s.Now(),
		indirect: []string{credential.RenewalPrefix + "*"},
		keyLines: map[string]lineage.Certainty{}, ownKeyIs: map[uint64]lineage.Certainty{}, keysInUse: map[[32]byte]string{},
	}
	for _, one := range s.Features {
		f.indirect = append(f.indirect, one.Tracer.Indirect...)
	}

	f.result.Descendants = []lineage.Descendant{}
	if from.Requester != "" {
		f.requesters = []string{from.Requester}
	}
	return f
}

// stage returns the step in which the features of a stage add their descendants.
func (f *search) stage(stage lineage.Stage) func(context.Context) error {
	view := lineage.Search{
		Start: f.Start, Since: f.since, Now: f.now,
		ObtainedBy: f.obtainedBy, Evaluate: f.evaluate, Add: f.addIf,
		AddRequester: func(requester string) { f.ofFeatures = append(f.ofFeatures, requester) },
	}

	return func(ctx context.Context) error {
		for _, one := range f.Features {
			if one.Tracer.Stage != stage {
				continue
			}
			if err := one.Tracer.Find(ctx, view); err != nil {
				return err
			}
		}
		return nil
	}
}

// addIf lists a candidate for revocation, apart, or not at all.
func (f *search) addIf(found lineage.Finding, d lineage.Descendant) {
	switch found.Sure {
	case lineage.Certain:
		f.result.Descendants = append(f.result.Descendants, forResponse(d))
	case lineage.Possible:
		if found.Doubt != "" {
			d.Through += "; " + found.Doubt
		}
		f.result.Untraced = append(f.result.Untraced, forResponse(d))
	}
}

func forResponse(d lineage.Descendant) lineage.Descendant {
	d.Names = append([]string{}, d.Names...)
	d.Expires = d.Expires.UTC()
	return d
}

// descends reports whether a requester is the credential or one of its descendants.
func (f *search) descends(requester string) bool {
	return slices.ContainsFunc(f.requesters, func(name string) bool { return covers(name, requester) })
}

// findRequests adds the requests that wait for the officers, who cannot know that a thief made them. A request does not record which
// credential of an account made it, so requests by a replacement credential are among them.
func (f *search) findRequests(ctx context.Context) error {
	pending, err := f.Approvals.List(ctx, admin.Pending)
	if err != nil {
		return err
	}

	for _, a := range pending {
		by := a.Asked.Requester
		found := f.obtainedBy(by, a.Asked.NotBefore)
		if by == admin.LoginProposer(f.Requester) {
			found = f.obtainedBy(f.Requester, a.Asked.NotBefore)
		}

		if !a.Asked.NotBefore.Before(f.since) {
			f.addIf(found, lineage.Descendant{
				Kind: lineage.RequestKind, ID: a.ID, Names: []string{a.Asked.Action}, Through: by, Expires: a.Asked.Expires,
			})
		}
	}
	return nil
}
