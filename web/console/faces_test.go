package console_test

import (
	"context"
	"encoding/json/v2"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/internal/ops/notices"
	"chancery/web/console"
	"chancery/web/console/account"
	"chancery/web/console/acme"
	"chancery/web/console/approvals"
	"chancery/web/console/backups"
	"chancery/web/console/cas"
	"chancery/web/console/certificates"
	"chancery/web/console/endpoints"
	"chancery/web/console/issue"
	"chancery/web/console/keys"
	"chancery/web/console/kit"
	"chancery/web/console/ledger"
	"chancery/web/console/machines"
	"chancery/web/console/members"
	"chancery/web/console/officers"
	"chancery/web/console/overview"
	"chancery/web/console/policies"
	"chancery/web/console/settings"
	"chancery/web/console/signin"
	"chancery/web/console/signing"
)

// backend is what tests replace or set before the console of a fixture is built.
type backend struct {
	Certificates certificates.Inventory
	Drills       *fakeDrills
	Board        interface {
		approvals.Board
		approvals.Proposer
	}
	Enrolments interface {
		signin.Enrolments
		officers.Enrolments
	}
	Sessions interface {
		kit.SessionStore
		certificates.SavedViews
	}
	Machines machines.Registry
	Provider signin.Provider
	Ledger   *ledger.Reader
	Expiring func(context.Context, time.Time, time.Time, uint64, int) ([]string, error)
	Troubles func(context.Context) ([]notices.Trouble, error)
	Session  func(context.Context, audit.Session) error
	Refused  func(audit.Refusal)
	Now      func() time.Time

	Secret        []byte
	ACMEDirectory string
	CertbotLine   string
	PublicURL     string
	PublicHTTPURL string
	RootSHA256    string
	HTTP01Port    int
	RevokeAlone   int
	Dev           bool
}

func (c *fakeCluster) Members() []hsmstore.MemberStatus { return c.f.members }
func (c *fakeCluster) Keys() []hsmstore.KeyInfo         { return c.f.keys }

// faces lists all faces, as the server does.
func (f *fixture) faces(b backend, open *kit.Sessions) []console.Face {
	drafts, activity := &approvals.Drafts{Board: b.Board, Acts: fakeActs}, &members.Activity{}
	b.Ledger.Rosters, b.Ledger.Request, b.Ledger.Enrolments = b.Board.Rosters, b.Board.Show, b.Enrolments.List
	catalog := f.catalog()
	revoker := struct {
		*fakeCA
		*fakeDrills
	}{f.ca, b.Drills}
	return []console.Face{
		&signin.Pages{
			Sessions: open, Board: b.Board, Enrolments: b.Enrolments, Provider: b.Provider, Secret: b.Secret,
			Record: b.Session, Refused: b.Refused, Now: b.Now,
		},
		&overview.Pages{
			Cluster: f.cluster, Activity: activity, Certificates: b.Certificates, Board: b.Board, Ledger: b.Ledger,
			Orders: f.office.ACMESearchOrders, Troubles: b.Troubles, Catalog: catalog, Enrolments: b.Enrolments.List,
			ACMEDirectory: b.ACMEDirectory,
		},
		&certificates.Pages{
			Inventory: b.Certificates, Revoker: revoker, Report: b.Drills.Report, SavedViews: b.Sessions, Ledger: b.Ledger, Drafts: drafts,
			Catalog: catalog, RevokeAlone: b.RevokeAlone,
		},
		&issue.Pages{
			Registry: fakeHierarchy{}, Authority: fakeAuthority{f}, Certificate: f.ca.Certificate, Revoke: f.ca.Revoke,
			Request: b.Board.Show,
			Catalog: catalog, Drafts: drafts,
		},
		&endpoints.Pages{
			Results: f.endpoints, Certificate: f.ca.CertificateByDER, Write: catalog.Write, Dial: noNetwork,
			Append: func(context.Context, audit.Entry, ...audit.Projection) (audit.Appended, error) {
				return audit.Appended{}, f.away
			},
		},
		&acme.Pages{Records: f.office, Office: f.office},
		&members.Pages{
			Cluster: f.cluster, Membership: f.cluster, Custody: f.cluster, Drift: f.cluster, Tokens: fakeTokens{},
			Activity: activity, Ledger: b.Ledger, Drafts: drafts,
		},
		&keys.Pages{
			Cluster: f.cluster, Lifecycle: f.cluster, Issuers: fakeHierarchy{}.Issuers, Ledger: b.Ledger, Drafts: drafts,
			Purposes: []audit.Purpose{audit.PurposeCode, audit.PurposeDocument}, Algorithms: []string{"P-256", "RSA-3072"},
		},
		&cas.Pages{
			Issuers: fakeHierarchy{}.Issuers, CRL: fakeHierarchy{}.CRL, Rotation: fakeHierarchy{}.Rotation,
			Profiles: fakeHierarchy{}.Profiles,
			Drills:   b.Drills, Report: b.Drills.Report, Renewals: f.office, Keys: f.cluster.Keys, Ledger: b.Ledger, Drafts: drafts,
		},
		&backups.Pages{Backups: fakeBackups{f}, Ledger: b.Ledger, Drafts: drafts},
		&signing.Pages{Signer: f.signs, Examine: examined, Policies: f.policies.InForce, Requests: b.Board.List},
		sealingPages(),
		&policies.Pages{Policies: f.policies, Preview: f.ca.Preview, Drafts: drafts},
		&ledger.Pages{Ledger: b.Ledger, Members: f.cluster.Members},
		&approvals.Pages{Board: b.Board, Expiring: b.Expiring, Drafts: drafts, Ledger: b.Ledger},
		&officers.Pages{Ledger: b.Ledger, Rosters: b.Board.Rosters, Enrolments: b.Enrolments, Drafts: drafts},
		&machines.Pages{Machines: b.Machines},
		&settings.Pages{Service: f.service, Targets: []notices.TargetSummary{
			{Name: "ops", To: "hooks.corp.example", Events: notices.Events[1:5]},
			{Name: "pay", Mail: true, To: "pay@corp.example", Names: []string{"pay.corp.example"}},
		}},
		&account.Pages{Board: b.Board, Enrolments: b.Enrolments, Drafts: drafts},
	}
}

// A face that is not given has no routes and no menu item, and one that lacks a dependency is refused.
func TestFaces(t *testing.T) {
	f := newFixture(t)
	cfg := console.Config{Sessions: &kit.Sessions{Store: f.open, Rosters: f.board.Rosters}, PublicURL: f.cfg.PublicURL, Now: f.clock}
	c, err := console.New(cfg, &machines.Pages{Machines: f.hosts})
	if err != nil {
		t.Fatal(err)
	}
	f.handler = c.Handler()
	v := f.signedIn(t)
	if page := has(t, v.get("/console/machines/new"), 200); strings.Contains(page, "/console/keys") {
		t.Error("the menu leads to a face that was not given")
	}
	has(t, v.get("/console/keys"), 404)

	weak := f.cfg
	weak.Secret = weak.Secret[:31]
	for want, face := range map[string]console.Face{
		"machines.Pages.Machines": &machines.Pages{},
		"ledger.Reader.Head":      &ledger.Pages{Ledger: &ledger.Reader{}, Members: f.cluster.Members},
		"Secret":                  f.faces(weak, cfg.Sessions)[0],
	} {
		if _, err := console.New(cfg, face); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("without %s: %v", want, err)
		}
	}
}

// All faces share one catalogue, so no key may be defined in two folders.
func TestTextsDefinedOnce(t *testing.T) {
	definedIn := map[string]string{}
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || !strings.HasPrefix(d.Name(), "texts.") {
			return err
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		var texts map[string]string
		err = json.Unmarshal(data, &texts)
		for key := range texts {
			if other, ok := definedIn[d.Name()+key]; ok {
				t.Errorf("%q is in %s and in %s", key, other, path)
			}
			definedIn[d.Name()+key] = path
		}
		return err
	})
	if err != nil || len(definedIn) == 0 {
		t.Fatal(err, len(definedIn))
	}
}

// challenge is one that the fixture's console would accept for a purpose.
func (f *fixture) challenge(purpose string) []byte {
	return (&signin.Pages{Secret: f.cfg.Secret, Now: f.cfg.Now}).NewChallenge(purpose)
}
