// Package hsms is the console's view of the HSM cluster: state, throughput and latency of each member; draining, fencing,
// admitting and activating; the self-test; and requests to add or remove a member. Adding inspects the token with its PIN, so
// it needs the permission to manage HSMs as well as the one to submit requests.
package hsms

import (
	"context"
	"embed"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/hsmstore"
	"chancery/hsmstore/doctor"
	"chancery/web/console/approvals"
	"chancery/web/console/kit"
	"chancery/web/console/ledger"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

// Bundle has the templates and texts of this folder, some of which other faces use.
var Bundle = kit.NewBundle(files, ledger.Bundle)

// Cluster is the current state of the HSM cluster; *hsmstore.Store is one.
type Cluster interface {
	Members() []hsmstore.MemberStatus
	Keys() []hsmstore.KeyInfo
	Stats() hsmstore.Stats
}

// Membership takes members out of service and back; *hsmstore.Membership is one. A change is in the ledger when a
// method returns nil.
type Membership interface {
	Drain(ctx context.Context, name, reason string, force bool) error
	Fence(ctx context.Context, name, reason string) error
	Admit(ctx context.Context, name, reason string) error
}

// Custody activates offline members; *hsmstore.Custody is one.
type Custody interface {
	Activate(ctx context.Context, name, reason string, lasts time.Duration) (hsmstore.Collection, error)
	Deactivate(ctx context.Context, name, reason string) error
	Collecting() []hsmstore.Collection
}

// DriftChecker checks every key on every member; *hsmstore.DriftChecker is one.
type DriftChecker interface {
	// LastDrift is the newest check of all keys, Verify makes one.
	LastDrift() (hsmstore.Drift, bool)
	Verify(ctx context.Context) (hsmstore.Drift, error)
}

// Tokens are the HSM tokens that the server's configuration names. Errors are those of hsmstore.
type Tokens interface {
	// Candidates are the members that it names and the cluster does not have.
	Candidates(ctx context.Context) ([]string, error)
	// Candidate inspects a candidate's token and returns the parameters of admin.AddMember.
	Candidate(ctx context.Context, name string) (admin.MemberParameters, error)
	// Doctor looks for what is wrong with a member, call by call.
	Doctor(ctx context.Context, name string) (doctor.Diagnosis, error)
}

// Pages is this face of the console.
type Pages struct {
	Cluster    Cluster
	Membership Membership
	Custody    Custody
	Drift      DriftChecker
	Tokens     Tokens
	Activity   *Activity // recorded here, and shared with the overview
	Ledger     *ledger.Reader
	Drafts     *approvals.Drafts
}

// Table returns what the face adds to the console.
func (pg *Pages) Table() kit.Table {
	return kit.Table{
		Bundle: Bundle,
		Routes: []kit.Route{
			{Path: "/console/hsm", Permission: rbac.ReadHSM, Get: pg.list},
			{Path: "/console/hsm/live", Permission: rbac.ReadHSM, Polled: true, Get: pg.listLive},
			{Path: "/console/hsm/verify", Permission: rbac.ManageHSM, Post: pg.verifyKeys},
			{Path: "/console/hsm/add", Permission: rbac.ManageHSM, Get: pg.candidates},
			{Path: "/console/hsm/{name}", Permission: rbac.ReadHSM, Get: pg.memberPage},
			{Path: "/console/hsm/{name}/live", Permission: rbac.ReadHSM, Polled: true, Get: pg.memberLive},
			{Path: "/console/hsm/{name}/doctor", Permission: rbac.ManageHSM, Post: pg.doctor},
			{
				Path: "/console/hsm/{name}/join", Permission: rbac.ManageHSM,
				Get: kit.AlsoRequire(rbac.Propose, pg.joinPage), Post: kit.AlsoRequire(rbac.Propose, pg.join), Fields: []string{"reason"},
			},
			pg.memberActForm("remove").Route(),
			pg.memberActForm("drain").Route(),
			pg.memberActForm("fence").Route(),
			pg.memberActForm("admit").Route(),
			pg.memberActForm("activate").Route(),
			pg.memberActForm("deactivate").Route(),
		},
		Menu: []kit.MenuItem{{
			Page: "hsm", Text: "nav.hsm", Icon: "hsm", Shortcut: "m",
			AnyOf: []rbac.Permission{rbac.ReadHSM}, To: urls.Members.List(),
		}},
		Topics:     []kit.Topic{{Name: "hsm", Permission: rbac.ReadHSM, State: pg.pollCluster}},
		FindByName: pg.findByName,
	}
}
