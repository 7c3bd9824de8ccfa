package signing

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/v2"
	"fmt"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/formats"
	"chancery/internal/refusal"
	"chancery/signing/release"
)

// Approvals is the approvals service, which decides on releases; *admin.Approvals implements it.
type Approvals interface {
	Check(ctx context.Context, a admin.Ask) error
	Room(ctx context.Context, requester string) error
	Propose(ctx context.Context, a admin.Ask) (*admin.Approval, error)
	List(ctx context.Context, state admin.State) ([]*admin.Approval, error)
	Show(ctx context.Context, id string) (*admin.Approval, error)
	Permit(ctx context.Context, id string) (*admin.Permit, error)
}

// Releases has many files approved in one request. [Releases.Ask] makes the request, and after the vote the requester collects each
// signature from [Signer.Sign], with the [Release] that [Releases.Open] has verified.
type Releases struct {
	signer    *Signer
	approvals Approvals
}

// NewReleases returns the releases of a signer's keys.
func NewReleases(s *Signer, b Approvals) *Releases { return &Releases{signer: s, approvals: b} }

// ReleaseOrder asks for the approval of a list of files. Its order has no statement.
type ReleaseOrder struct {
	Order
	List     *release.List
	Reason   string
	Proposer string // the requester, as proposals name it
	// Continues is an earlier request of the same requester, or "". If it still stands and has all the files, no new request is made.
	Continues string
}

// Ask returns the request in which the files of a list are decided. Errors: ErrNoKey, *refusal.Error, and errors from the audit log.
func (r *Releases) Ask(ctx context.Context, o ReleaseOrder) (*admin.Approval, error) {
	// 1. Nobody is asked for what the policy would refuse.
	key, err := r.signer.Show(ctx, o.Key)
	if err != nil {
		return nil, err
	}
	if err := r.checkList(ctx, key, o); err != nil {
		return nil, err
	}

	o.List.Recipe = key.complete(o.List.Recipe, o.Order)
	earlier, err := r.continued(ctx, key, o)
	if err != nil {
		return nil, err
	}
	if earlier != nil {
		return earlier, nil
	}

	// 2. What the approvers sign.
	list, err := o.List.Encode()
	if err != nil {
		return nil, fmt.Errorf("encoding the list of files: %w", err)
	}
	ask, err := r.draft(ctx, key, o, list)
	if err != nil {
		return nil, err
	}

	twin, err := r.pendingTwin(ctx, key, o, ask)
	if err != nil {
		return nil, err
	}
	if twin != nil {
		return twin, nil
	}

	// 3. The list is stored before the request that names it, but only if that request can be made.
	if err := r.approvals.Check(ctx, ask); err != nil {
		return nil, err
	}
	if err := r.approvals.Room(ctx, ask.Requester); err != nil {
		return nil, err
	}
	if err := r.storeList(ctx, list); err != nil {
		return nil, err
	}

	// The policy is read last, because the audit log must record the policy that is in force now.
	policy, err := r.signer.policy(ctx, o.Key)
	if err != nil {
		return nil, err
	}
	if !policy.Approvers.Equal(key.Policy.Approvers) {
		return nil, refusal.New(refusal.AgainstPolicy, "/key", "the approvers of key %s have just changed; ask again", o.Key)
	}
	if policy.Approvers != nil {
		ask.PanelPolicy = policy.document
	}
	return r.approvals.Propose(ctx, ask)
}

// checkList refuses a list with a file that the key would not sign.
func (r *Releases) checkList(ctx context.Context, key *KeyView, o ReleaseOrder) error {
	if !key.Policy.Approval {
		return refusal.New(refusal.AgainstPolicy, "/key", "key %s needs no approval; ask for each signature directly", o.Key)
	}
	if err := o.List.Check(); err != nil {
		return refusal.New(refusal.BadStatement, "/files", "%v", err)
	}
	if err := o.List.Recipe.CheckChoices(r.signer.cfg.Now()); err != nil {
		return refusal.New(refusal.BadStatement, "/recipe", "%v", err)
	}
	if total := key.Policy.Total; total > 0 && uint64(o.List.Signatures()) > total {
		return refusal.New(refusal.QuotaSpent, "", "key %s has signed as often as its policy allows%s", o.Key, key.Policy.quota())
	}

	for _, f := range o.List.Files {
		if err := r.signer.checkFile(ctx, key, o.Order, f); err != nil {
			return err
		}
	}
	return nil
}

// checkFile refuses a file, or the content of a package, that the key would not sign.
func (s *Signer) checkFile(ctx context.Context, key *KeyView, o Order, f release.File) error {
	if format := f.Format(); f.Package != nil && format != "" && !slices.Contains(key.Formats, format) {
		return refusal.New(refusal.AgainstPolicy, "format", "key %s signs %v, not %s", o.Key, key.Formats, audit.Text(format, 32))
	}

	for statement := range f.Statements() {
		o.Statement = statement
		_, err := s.plan(ctx, o)
		if refused := refusal.As(err); refused != nil {
			return refusal.New(refused.Code, "/files", "%s: %s", audit.Text(f.Name, 200), refused.Phrase())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// complete puts the values that follow from the key and the caller into a requester's recipe.
func (v *KeyView) complete(r release.Recipe, o Order) release.Recipe {
	r.Hash = v.Hash
	r.Stamped = v.Policy.requiresStamp(o) || !o.NoStamp && len(v.Timestamps) > 0
	r.Requester = o.Name
	r.Chain = v.Chain
	return r
}

// draft writes the request for a list, whose JSON is encoded.
func (r *Releases) draft(ctx context.Context, key *KeyView, o ReleaseOrder, encoded []byte) (admin.Ask, error) {
	p := admin.ReleaseParameters{
		Reason:     o.Reason,
		Key:        o.Key,
		SPKI:       fmt.Sprintf("%x", sha256.Sum256(key.SPKI)),
		Signatures: o.List.Signatures(),
		List:       fmt.Sprintf("%x", sha256.Sum256(encoded)),
		Approvers:  key.Policy.Approvers,
		Timestamp:  o.List.Recipe.Stamped,
		Requester:  o.Requester,
		Claims:     o.Claims,
	}

	uploaded, err := r.signer.checks.checkedFiles(ctx, byServer, o.List)
	if err != nil {
		return admin.Ask{}, err
	}
	switch {
	case !slices.Contains(uploaded, false):
		p.CheckedBy = audit.CheckedByServer
	case key.Policy.IsChecked():
		p.CheckedBy = audit.CheckedByApprovers
	}

	parameters, err := json.Marshal(p)
	if err == nil {
		parameters, err = quorum.CanonicalParameters(parameters)
	}
	if err != nil {
		return admin.Ask{}, fmt.Errorf("encoding the request for the approvers: %w", err)
	}
	return admin.Ask{Action: admin.SignRelease, Parameters: parameters, Requester: o.Proposer, Vouched: true}, nil
}

// pendingTwin finds a pending request for the same files and the same reason, as after a lost answer or a retried job. A second
// request would lack what approvers have noted on the first, such as a file that differs from their copy.
func (r *Releases) pendingTwin(ctx context.Context, key *KeyView, o ReleaseOrder, ask admin.Ask) (*admin.Approval, error) {
	wanted, err := SignRelease.Decode(ask.Parameters)
	if err != nil {
		return nil, err
	}
	pending, err := r.approvals.List(ctx, admin.Pending)
	if err != nil {
		return nil, err
	}

	for _, a := range pending {
		if a.Asked.Action != ask.Action || a.Asked.Requester != ask.Requester {
			continue
		}
		asked, err := releaseParameters(a)
		if err != nil {
			return nil, err
		}
		if asked.Reason != wanted.Reason || asked.Signatures != wanted.Signatures || asked.CheckedBy != wanted.CheckedBy {
			continue
		}

		err = r.checkCovers(ctx, a, key, o)
		if err == nil {
			return a, nil
		}
		if refusal.As(err) == nil {
			return nil, err
		}
	}
	return nil, nil
}

// continued returns the request under which the files of an order can be signed, or nil. An approved request comes before the request that
// the order names, because a run with other files may have made that request in between.
func (r *Releases) continued(ctx context.Context, key *KeyView, o ReleaseOrder) (*admin.Approval, error) {
	candidates, err := r.approvals.List(ctx, admin.Done)
	if err != nil {
		return nil, err
	}
	candidates = slices.DeleteFunc(candidates, func(a *admin.Approval) bool { return a.Asked.Requester != o.Proposer })

	if o.Continues != "" {
		named, err := r.approvals.Show(ctx, o.Continues)
		switch {
		case refusal.As(err) != nil: // the request no longer exists
		case err != nil:
			return nil, err
		case named.State == admin.Done:
			candidates = slices.Insert(candidates, 0, named)
		default:
			candidates = append(candidates, named)
		}
	}

	for _, a := range candidates {
		err := r.checkCovers(ctx, a, key, o)
		if err == nil {
			return a, nil
		}
		if refusal.As(err) == nil {
			return nil, err
		}
	}
	return nil, nil
}

// checkCovers returns a *refusal.Error unless a request is still valid, and has all the files of an order.
func (r *Releases) checkCovers(ctx context.Context, a *admin.Approval, key *KeyView, o ReleaseOrder) error {
	parameters, err := releaseParameters(a)
	if err != nil {
		return err
	}
	if err := checkTerms(a.ID, parameters, o.Order, sha256.Sum256(key.SPKI), key.Policy); err != nil {
		return err
	}
	if undecided := a.State == admin.Pending || a.State == admin.Approved; !undecided {
		if _, err := r.approvals.Permit(ctx, a.ID); err != nil {
			return err
		}
	}

	list, err := r.signer.loadList(ctx, parameters.List)
	if err != nil {
		return err
	}

	// A run without its journal has a new time. If a format signs the time, the file's identity differs. Only the server's and the
	// client's rebuilding of a package depend on it otherwise.
	recipe := o.List.Recipe
	if !slices.ContainsFunc(o.List.Files, func(f release.File) bool { return f.Package != nil }) {
		recipe.Time = list.Recipe.Time
	}

	sameRecipe := list.Recipe.Identity() == recipe.Identity()
	hasOtherFile := slices.ContainsFunc(o.List.Files, func(f release.File) bool { return !list.files[f.Identity()] })
	if !sameRecipe || hasOtherFile {
		return admin.ErrNoRequest
	}
	return nil
}

// Release is an approved list of files. Only [Releases.Open] makes one.
type Release struct {
	*admin.Permit
	id   string
	list *indexedList
}

// Open verifies the approval of a release, for its requester. Errors: *refusal.Error, and errors from the audit log.
func (r *Releases) Open(ctx context.Context, id string, by Order) (*Release, error) {
	permit, err := r.approvals.Permit(ctx, id)
	if err != nil {
		return nil, err
	}
	if permit.Parameters().Requester != by.Requester {
		return nil, admin.ErrNoRequest
	}

	list, err := r.signer.loadList(ctx, permit.Parameters().List)
	if err != nil {
		return nil, err
	}
	return &Release{Permit: permit, id: id, list: list}, nil
}

func (r *Release) lists(s formats.Statement) bool {
	return r.list.statements[release.StatementIdentity(s)]
}

// signatureID names the one signature that the approval allows for an order.
func (r *Release) signatureID(order [32]byte) [32]byte {
	grant := r.Grant()
	return audit.Digest("signing-release", slices.Concat(grant[:], order[:]))
}

func (r *Release) checkTerms(o Order, key [32]byte, policy *Policy) error {
	return checkTerms(r.id, r.Parameters(), o, key, policy)
}

// checkTerms requires a release to be for this requester and key, and to be decided as the key's policy now demands.
func checkTerms(id string, p admin.ReleaseParameters, o Order, key [32]byte, policy *Policy) error {
	if p.Requester != o.Requester {
		return admin.ErrNoRequest
	}
	if why := outdatedTerms(p, o, key, policy); why != "" {
		return refusal.New(refusal.AgainstPolicy, "/release", "request %s does not allow this signature: %s; make a new request", id, why)
	}
	return nil
}

// outdatedTerms returns why a release does not fit an order under the key's policy, or "".
func outdatedTerms(p admin.ReleaseParameters, o Order, key [32]byte, policy *Policy) string {
	lacksStamp := policy.requiresStamp(o) && !p.Timestamp
	declinesStamp := !policy.requiresStamp(o) && (o.NoStamp || policy.Stamp == "never")
	lacksCheck := policy.IsChecked() && p.CheckedBy == audit.Unchecked

	switch {
	case p.Key != o.Key || !strings.EqualFold(p.SPKI, hex.EncodeToString(key[:])):
		return "it is for another key, or for an earlier version of this one"
	case lacksStamp, declinesStamp && p.Timestamp:
		return "it differs in the timestamp"
	case !p.Approvers.Equal(policy.Approvers), lacksCheck:
		return "the key's policy has changed since"
	}
	return ""
}
