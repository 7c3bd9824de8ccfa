package signing_test

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json/v2"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/signing"
	"chancery/signing/release"
	"chancery/test/fake/packages"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

var officerKeys = sync.OnceValue(func() map[string]*admin.OfficerKey {
	return map[string]*admin.OfficerKey{"ada": must(admin.NewOfficerKey("ada")), "bob": must(admin.NewOfficerKey("bob"))}
})

// withOfficers gives the fixture's database the officers that its genesis left out.
type withOfficers struct {
	admin.Storage
	history admin.History
}

func (s withOfficers) UserLists(context.Context) (admin.History, error) { return s.history, nil }

// releaser is a client that has its files approved by two officers.
type releaser struct {
	*client
	approvals      *admin.Approvals
	request        signing.ReleaseOrder
	approvalsAhead time.Duration
}

func newReleaser(t *testing.T) *releaser {
	r := &releaser{client: newClient(t, approvalPolicy)}
	r.request = signing.ReleaseOrder{List: &release.List{Files: []release.File{r.file()}}, Proposer: "machine:" + rand.Text()}

	officers := []quorum.Officer{must(officerKeys()["ada"].Officer()), must(officerKeys()["bob"].Officer())}
	history := admin.History{Base: quorum.UserList{Quorum: 2, Officers: officers}}
	r.approvals = must(admin.NewApprovals(admin.Config{
		Ledger: r.h.ledger, Storage: withOfficers{r.h.db.Users(), history}, UserLists: history, Actions: r.Running().Actions,
		Log: slog.New(slog.DiscardHandler), Now: func() time.Time { return time.Now().Add(r.approvalsAhead) },
	}))
	return r
}

func (r *releaser) ask(approvals signing.Approvals) (*admin.Approval, error) {
	r.request.Order = r.order
	return signing.NewReleases(r.Signer, approvals).Ask(r.t.Context(), r.request)
}

func (r *releaser) open(id string) (*signing.Release, error) {
	return signing.NewReleases(r.Signer, r.approvals).Open(r.t.Context(), id, r.order)
}

// approve has the list approved, puts the release into the order, and returns the ID of the request.
func (r *releaser) approve() string {
	ctx := r.t.Context()
	a := must(r.ask(r.approvals))
	for name, key := range officerKeys() {
		signature := must(key.SignVote(quorum.Approve, a.Proposal))
		must(r.approvals.Vote(ctx, a.ID, admin.Ballot{Officer: name, Decision: quorum.Approve, Signature: signature}))
	}

	stop := background(r.approvals.Run)
	defer stop()
	await.Until(r.t, "the release is approved", func() bool { return must(r.approvals.Show(ctx, a.ID)).State == admin.Done })

	// The head of the audit log can lag behind the database. A write waits until it has caught up.
	r.accepts(r.h.ledger.Write(ctx, audit.Probe{Node: "n1"}))

	r.order.Release = must(r.open(a.ID))
	return a.ID
}

// usePackage makes the release an archive that is listed as MSIX. Its one script becomes the file of the order.
func (r *releaser) usePackage() release.File {
	key := must(r.Show(r.t.Context(), r.order.Key))
	script := packages.File{Name: "setup.ps1", Content: "Write-Host " + rand.Text() + "\r\n"}
	r.content = packages.ZIP(r.t, script)

	recipe := release.Recipe{Hash: key.Hash, Chain: key.Chain}
	described := must(recipe.DescribePackage(packages.Open(r.t, "a.zip", r.content), key.Formats, release.Workspace{}))
	described.Format = "msix"

	r.order.Statement = *described.Files[0].Statement
	r.request.List.Files = []release.File{{Name: "a.zip", Package: described}}
	return r.request.List.Files[0]
}

func TestAskRefuses(t *testing.T) {
	newReleaser(t).approve()

	for _, c := range []struct {
		name, reason string
		change       func(*releaser)
	}{
		{"key without approval", "needs no approval", func(r *releaser) { r.policy = `{}` }},
		{"empty list", "1 to 10000 signatures", func(r *releaser) { r.request.List.Files = nil }},
		{"backdated signatures", "set the clock", func(r *releaser) { r.request.List.Recipe.Time = time.Now().AddDate(-1, 0, 0) }},
		{"blocked key", "blocked as compromised", func(r *releaser) { r.blocked[r.keyHash()] = nil }},
		{"more files than the quota", "1 in all", func(r *releaser) {
			r.policy = `{"approval": true, "total": 1}`
			r.request.List.Files = append(r.request.List.Files, r.file())
		}},
		{"oversized second file", "at most 100", func(r *releaser) {
			r.policy = `{"approval": true, "max_size": 100}`
			r.order.Statement.Size = 101
			r.request.List.Files = append(r.request.List.Files, r.file())
		}},
		{"format of the package", "not msix", func(r *releaser) {
			r.usePackage()
			r.policy = `{"approval": true, "formats": ["powershell"]}`
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newReleaser(t)
			c.change(r)
			r.refuses(c.reason, func() error { return errOf(r.ask(r.approvals)) })
		})
	}
}

// hookedApprovals runs a function in place of the approval service's check of a new request.
type hookedApprovals struct {
	*admin.Approvals
	check func() error
}

func (b hookedApprovals) Check(context.Context, admin.Ask) error { return b.check() }

func TestAskRefusesBeforeStoringList(t *testing.T) {
	r := newReleaser(t)
	approvals := hookedApprovals{r.approvals, func() error { return errors.New("the board refuses") }}
	r.refuses("the board refuses", func() error { return errOf(r.ask(approvals)) })

	hash := sha256.Sum256(must(r.request.List.Encode()))
	expect.ErrorIs(t, "reading the list", errOf(r.storage.ReleaseList(t.Context(), hash)), audit.ErrNotFound)
}

func TestAskRefusesApproversChangedMeanwhile(t *testing.T) {
	r := newReleaser(t)
	approvals := hookedApprovals{r.approvals, func() error {
		r.policy = approversPolicy
		return nil
	}}
	r.refuses("have just changed", func() error { return errOf(r.ask(approvals)) })
}

func TestAskRefusesToContinueOutdatedRequest(t *testing.T) {
	for name, change := range map[string]func(*releaser){
		"expired approval":  func(r *releaser) { r.approvalsAhead = 365 * 24 * time.Hour },
		"another requester": func(r *releaser) { r.order.Requester = "machine:other" },
		"another file":      func(r *releaser) { r.request.List.Files[0].Statement.Size++ },
		"other options":     func(r *releaser) { r.request.List.Recipe.Replace = true },
	} {
		t.Run(name, func(t *testing.T) {
			r := newReleaser(t)
			r.request.Continues = r.approve()
			errNewRequest := errors.New("a new request would be made")
			approvals := hookedApprovals{r.approvals, func() error { return errNewRequest }}
			expect.Equal(t, "the continued request", must(r.ask(approvals)).ID, r.request.Continues)

			change(r)
			expect.ErrorIs(t, "Ask", errOf(r.ask(approvals)), errNewRequest)
		})
	}
}

func TestSignRefusesOutsideRelease(t *testing.T) {
	for _, row := range []refusalCase{
		{"another file", "was not approved", func(c *client) { c.order.Statement.Digest = make([]byte, 48) }},
		{"another requester", admin.ErrNoRequest.Error(), func(c *client) { c.order.Requester = "machine:other" }},
		{"another key", "for another key", func(c *client) { c.order.Key = "long-hash" }},
		{"declined timestamp", "differs in the timestamp", func(c *client) { c.order.NoStamp = true }},
		{"new approvers", "policy has changed", func(c *client) { c.policy = approversPolicy }},
		{"check now required", "policy has changed", func(c *client) { c.policy = checkedApprovalPolicy }},
	} {
		t.Run(row.name, func(t *testing.T) {
			r := newReleaser(t)
			r.approve()
			r.accepts(r.sign())

			row.change(r.client)
			r.refuses(row.reason, r.sign)
		})
	}
}

func TestReleaseWithoutTimestampsGetsNone(t *testing.T) {
	r := newReleaser(t)
	r.order.NoStamp = true
	r.approve()
	r.accepts(r.sign())

	r.order = r.order.WithTimestamp(new(true))
	r.refuses("differs in the timestamp", r.sign)
}

func TestOpenRefusesAnotherRequester(t *testing.T) {
	r := newReleaser(t)
	id := r.approve()

	r.order.Requester = "machine:other"
	expect.ErrorIs(t, "Open", errOf(r.open(id)), admin.ErrNoRequest)
}

func TestOpenRefusesAlteredList(t *testing.T) {
	r := newReleaser(t)
	id := r.approve()

	r.storage.afterList = " "
	r.restart()
	expect.ErrorIs(t, "Open", errOf(r.open(id)), audit.ErrTampered)
}

func TestCheckUploadRefusesPackageOfRelease(t *testing.T) {
	r := newReleaser(t)
	file := r.usePackage()
	r.approve()
	expect.Error(t, "before its content is signed", r.upload(file), "collect the signatures")

	r.accepts(r.sign())
	renamed := file
	renamed.Name = "other.zip"
	expect.Error(t, "an unlisted package", r.upload(renamed), "was not approved")

	r.storage.alterSignature = func(s *signing.Stored) { s.Value[len(s.Value)-1]++ }
	expect.ErrorIs(t, "an altered signature of its content", r.upload(file), audit.ErrTampered)
}

func TestCheckUploadRefusesApprovedFileThatIsNoSignablePackage(t *testing.T) {
	r := newReleaser(t)
	r.approve()
	expect.Error(t, "a plain file", r.upload(r.request.List.Files[0]), "was not approved")

	r = newReleaser(t)
	archive := r.usePackage()
	archive.Package.Format = ""
	r.approve()
	expect.Error(t, "an archive without a signature of its own", r.upload(archive), "was not approved")
}

func TestCheckReleaseTermsRefuses(t *testing.T) {
	r := newReleaser(t)
	other := approvalterms.Terms{Signatures: &approvalterms.Signatures{}}
	expect.Error(t, "terms of other files", signing.CheckReleaseTerms("release", r.request.List, other), "for other signatures")

	r.usePackage()
	expect.Error(t, "a package", signing.CheckReleaseTerms("release", r.request.List, other), "cannot cover a package")
}

func TestReleaseActionRefusesAnotherGrant(t *testing.T) {
	r := newReleaser(t)
	r.approve()

	parameters := must(json.Marshal(r.order.Release.Parameters()))
	_, err := r.Running().Actions[admin.SignRelease].Execute(t.Context(), r.h.grant, parameters)
	expect.ErrorIs(t, "Execute", err, quorum.ErrNotGranted)
}

func TestAskFindsTheApprovalOfTheSameFiles(t *testing.T) {
	r := newReleaser(t)
	approved := r.approve()
	r.order.Release = nil

	stray := r.file()
	stray.Name = "stray"
	r.request.List.Files = append(r.request.List.Files, stray)
	withStray := must(r.ask(r.approvals))
	expect.Equal(t, "the state with a further file", withStray.State, admin.Pending)

	r.request.List.Files = r.request.List.Files[:1]
	r.request.Continues = withStray.ID
	expect.Equal(t, "the request for the approved files", must(r.ask(r.approvals)).ID, approved)

	r.request.Continues = ""
	r.request.List.Recipe.Time = time.Now()
	expect.Equal(t, "the request of a run without its journal", must(r.ask(r.approvals)).ID, approved)

	r.order.Requester += "-other"
	expect.Equal(t, "the state for another requester", must(r.ask(r.approvals)).State, admin.Pending)
}

func TestRetriedJobJoinsItsPendingRequest(t *testing.T) {
	r := newReleaser(t)
	stray := r.file()
	stray.Name = "stray"
	r.request.List.Files = append(r.request.List.Files, stray)
	first := must(r.ask(r.approvals)).ID

	r.request.List.Recipe.Time = time.Now()
	expect.Equal(t, "the request of a run without its journal", must(r.ask(r.approvals)).ID, first)

	r.request.List.Files = r.request.List.Files[:1]
	expect.Equal(t, "whether a run with fewer files joins it", must(r.ask(r.approvals)).ID == first, false)
}

func TestMismatchLastsUntilTheSameApproverHasAMatch(t *testing.T) {
	r := newReleaser(t)
	ctx := t.Context()
	releases := signing.NewReleases(r.Signer, r.approvals)
	a := must(r.ask(r.approvals))
	matches := release.Result{Matching: []int{0}}
	differs := release.Result{Differing: []int{0}}

	r.accepts(releases.RecordUploads(ctx, a, "ada", matches))
	r.accepts(releases.RecordUploads(ctx, a, "ada", differs))
	r.accepts(releases.RecordMismatches(ctx, a, "bob", matches))
	expect.Equal(t, "the mismatches", must(releases.Mismatches(ctx, a)), []admin.Mismatch{{Name: r.file().Name, Approver: "ada"}})
	expect.Equal(t, "ada has checked all files", must(releases.HasReviewedAll(ctx, a, "ada")), false)
	expect.Equal(t, "bob has checked all files by saying so", must(releases.HasReviewedAll(ctx, a, "bob")), false)

	r.accepts(releases.RecordUploads(ctx, a, "ada", matches))
	expect.Equal(t, "the mismatches after a match", len(must(releases.Mismatches(ctx, a))), 0)
	expect.Equal(t, "ada has checked all files after a match", must(releases.HasReviewedAll(ctx, a, "ada")), true)

	for _, position := range []int{-1, 1} {
		err := releases.RecordMismatches(ctx, a, "ada", release.Result{Differing: []int{position}})
		expect.Error(t, "a file outside the list", err, "0 to 0")
	}
	a.State = admin.Rejected
	expect.Error(t, "a decided request", releases.RecordMismatches(ctx, a, "ada", matches), "is rejected")
}
