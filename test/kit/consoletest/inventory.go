package consoletest

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"math"
	"net"
	"slices"
	"sync"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/certprofile"
	"chancery/ca/endpoint"
	"chancery/ops/algorithms"
	"chancery/ops/ra"
	"chancery/test/fake/fakeprograms"
)

// fakeCatalog sorts the fixture's certificates. The SQL behind the real one is tested in dbstore, and both together in ./test.
type fakeCatalog struct{ f *Fixture }

func (f *Fixture) catalog() *catalog.Catalog {
	return &catalog.Catalog{
		Storage: fakeCatalog{f},
		Describe: func(rows []ca.StoredCertificate) (out []*ca.Certificate) {
			for _, row := range rows {
				out = append(out, Must(f.CA.Certificate(context.Background(), hex.EncodeToString(row.Serial))))
			}
			return out
		},
		Write: func(_ context.Context, p ...audit.RowChange) error {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.written = append(f.written, p...)
			return nil
		},
	}
}

// Written lists the row changes of one type that went through the catalog.
func Written[P audit.RowChange](f *Fixture) (out []P) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range f.written {
		if p, ok := p.(P); ok {
			out = append(out, p)
		}
	}
	return out
}

func (c fakeCatalog) matching(q ca.Query) []*ca.Certificate {
	c.f.CA.mu.Lock()
	defer c.f.CA.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.f.CA.Certs), func(one *ca.Certificate) bool { return !q.Matches(one) })
}

func (c fakeCatalog) Sorted(_ context.Context, q ca.Query, o catalog.Order) (out []ca.StoredCertificate, next int64, err error) {
	if o == catalog.ByName {
		return nil, 0, catalog.ErrTooMany
	}
	if c.f.CA.StopsEarly && q.Before == 0 {
		return nil, math.MaxInt64, nil
	}

	all := c.matching(q)
	slices.SortFunc(all, func(a, b *ca.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	if o == catalog.EndsLast {
		slices.Reverse(all)
	}
	if len(all) > q.Limit {
		all, next = all[:q.Limit], int64(all[q.Limit-1].Done)
	}

	for _, one := range all {
		out = append(out, ca.StoredCertificate{Serial: unhex(one.Serial)})
	}

	return out, next, nil
}

func (c fakeCatalog) Count(_ context.Context, q ca.Query) (catalog.Count, error) {
	if c.f.CA.StopsEarly {
		return catalog.Count{More: true}, nil
	}
	return catalog.Count{Number: len(c.matching(q))}, nil
}

func (c fakeCatalog) Notes(context.Context, [][16]byte) (map[catalog.NoteKey]catalog.Note, error) {
	out := map[catalog.NoteKey]catalog.Note{}
	for _, p := range Written[catalog.PutNote](c.f) {
		if out[p.NoteKey] = p.Note; p.AnyIssuer {
			out[catalog.NoteKey{Lineage: p.Lineage}] = p.Note
		}
	}
	return out, nil
}

func (fakeCatalog) Dismissal(context.Context, uint64) (catalog.Author, error) {
	return catalog.Author{}, nil
}

func (fakeCatalog) UnsavedKeys(context.Context, string, time.Time) ([]ca.StoredCertificate, error) {
	return nil, nil
}

func (f *Fixture) endpoints(context.Context) ([]endpoint.Result, error) {
	all := fakeCatalog{f}.matching(ca.Query{})
	if len(all) < 4 {
		return nil, nil
	}
	return []endpoint.Result{
		{Address: "api.corp.example:443", At: f.Clock(), DER: all[0].DER},
		{Address: "ldap.corp.example:636", At: f.Clock(), DER: all[3].DER},
		{Address: "old.corp.example:8443", At: f.Clock(), Problem: "connection refused"},
	}, nil
}

func noNetwork(context.Context, string, string) (net.Conn, error) {
	return nil, errors.New("the fixture has no network")
}

// shippedProfiles are the built-in ones; here smime needs approval.
var shippedProfiles = sync.OnceValue(func() (out []*certprofile.Profile) {
	for _, shipped := range certprofile.Shipped() {
		p := Must(certprofile.Read(shipped.Name, shipped.JSON))
		p.Approval, out = p.Name == "smime", append(out, p)
	}
	return out
})

func (fakeHierarchy) Profiles(context.Context) ([]*certprofile.Profile, error) {
	return shippedProfiles(), nil
}

func (fakeHierarchy) IssuerFor(_ context.Context, _, issuer string) string {
	return cmp.Or(issuer, "issuing")
}

// fakeAuthority answers every request with the fixture's second certificate.
type fakeAuthority struct {
	ra.Authority // for the methods that the console does not call

	f *Fixture
}

func (fakeAuthority) Admit(_ context.Context, r ca.Request) (*certprofile.Profile, error) {
	return fakeprograms.Admit(shippedProfiles(), r)
}

func (a fakeAuthority) Preview(ctx context.Context, profile string, draft []byte, r ca.Request) (*ca.Preview, error) {
	if draft != nil {
		return a.f.CA.Preview(ctx, profile, draft, r)
	}
	return &ca.Preview{Issuer: r.Issuer}, nil
}

func (a fakeAuthority) IssueOnce(context.Context, ca.Request, ca.Once) (*ca.Certificate, error) {
	return a.f.CA.Certs[1], nil
}

func (*fakeApprovals) Check(context.Context, admin.Ask) error { return nil }

func (*fakeApprovals) Room(context.Context, string) error { return nil }

func (f *fakeOffice) ACMERefusals(ctx context.Context, account, _ string, limit int) ([]acme.Incident, error) {
	return f.ACMEIncidents(ctx, account, "", limit)
}

// Walk implements [status.Certificates].
func (c fakeCatalog) Walk(_ context.Context, now time.Time, fn func(issuer, profile string, notAfter time.Time, der []byte)) error {
	for _, one := range c.matching(ca.Query{}) {
		if one.Revoked == nil && !one.NotAfter.Before(now) {
			fn(one.Issuer, one.Profile, one.NotAfter, one.DER)
		}
	}
	return nil
}

type fakeAlgorithms struct{ f *Fixture }

func (a fakeAlgorithms) Report(ctx context.Context, who admin.Principal) (*algorithms.Report, error) {
	f := a.f
	if f.Counting {
		return nil, algorithms.ErrCounting
	}
	s := algorithms.Service{Certificates: fakeCatalog{f}, Issuers: fakeHierarchy{}.Issuers, Keys: f.keyService().List, Now: f.Clock}
	return s.Report(ctx, who)
}
