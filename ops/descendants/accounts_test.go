package descendants

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/ca/credential"
	"chancery/feature/lineage"
	"chancery/ops/opsapi"
	"chancery/test/kit/expect"
)

// hour returns a time of the tests. Every search is made at hour 100.
func hour(n int) time.Time { return time.Unix(1790000000, 0).Add(time.Duration(n) * time.Hour) }

// records is what a CA has stored. Serials and IDs are words, and the entry of a certificate is the hour of its issuance.
type records struct {
	Inventory
	t            *testing.T
	accounts     []admin.ServiceAccount
	certificates []*ca.Certificate
	keys         map[string][32]byte // by serial
	requests     []*admin.Approval
	history      admin.History
}

func newRecords(t *testing.T) *records { return &records{t: t, keys: map[string][32]byte{}} }

func (r *records) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// issue adds a client certificate. The same number gives the same key.
func (r *records) issue(serial, requester string, key byte, at uint64) *ca.Certificate {
	private := ed25519.NewKeyFromSeed(slices.Repeat([]byte{key}, ed25519.SeedSize))
	template := &x509.Certificate{SerialNumber: big.NewInt(1), ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	r.check(err)
	spki, err := x509.MarshalPKIXPublicKey(private.Public())
	r.check(err)

	c := &ca.Certificate{Serial: serial, Requester: requester, DER: der, Done: at, NotAfter: hour(1000)}
	r.certificates = append(r.certificates, c)
	r.keys[serial] = sha256.Sum256(spki)
	return c
}

// account returns one of Eve's, bound to the key of a certificate unless its serial is "".
func (r *records) account(id, name, serial string, created int) admin.ServiceAccount {
	m := admin.ServiceAccount{
		ID: id, Name: name, Kind: admin.ServiceAccountToken, Owner: "officer:eve", Created: hour(created), Expires: hour(1000),
	}
	if serial != "" {
		m.Kind, m.Secret = admin.ServiceAccountCertificate, r.keys[serial]
	}
	return m
}

// rotated returns the credentials of an account that has logged in with one key, and got another at hour 90.
func (r *records) rotated(name, from, to string, overlap int) []admin.ServiceAccount {
	old := r.account(name, name, from, 1)
	old.LastUsed, old.Replaced, old.Expires = hour(50), hour(90), hour(90+overlap)

	next := r.account(name+"2", name, to, 1)
	next.Account, next.LastUsed = name, hour(95)
	return []admin.ServiceAccount{old, next}
}

func (r *records) Certificates(_ context.Context, q ca.Query) (page ca.Page, err error) {
	term := q.Terms[0]
	for _, c := range r.certificates {
		key := r.keys[c.Serial]
		prefix, isPattern := strings.CutSuffix(term.Text, "*")
		byRequester := c.Requester == term.Text || isPattern && strings.HasPrefix(c.Requester, prefix)
		if term.Key == certsearch.ByKey && slices.Equal(term.Octets, key[:]) || term.Key == certsearch.ByAccount && byRequester {
			page.Certificates = append(page.Certificates, c)
		}
	}
	return page, nil
}

func (r *records) ServiceAccounts(context.Context, int) ([]admin.ServiceAccount, error) {
	return r.accounts, nil
}

func (r *records) UserLists(context.Context) (admin.History, error) { return r.history, nil }

func (r *records) List(context.Context, admin.State) ([]*admin.Approval, error) {
	return r.requests, nil
}

func (r *records) Leaf(_ context.Context, n uint64) (audit.Leaf, error) {
	return audit.Leaf{Time: hour(int(n))}, nil
}

func (r *records) OriginOf(_ context.Context, renewal *ca.Certificate) (credential.Origin, error) {
	serial := strings.TrimPrefix(renewal.Requester, credential.RenewalPrefix)
	first := r.certificates[slices.IndexFunc(r.certificates, func(c *ca.Certificate) bool { return c.Serial == serial })]
	return credential.Origin{Requester: first.Requester, Serial: first.Serial, Entry: first.Done}, nil
}

// finds checks the accounts, requests and certificates that are listed for revocation, and apart. Both are sorted IDs.
func (r *records) finds(requester string, since time.Time, wantRevoked, wantApart string) {
	r.t.Helper()
	s := &Service{Accounts: r, Approvals: r, Certificates: r, Credentials: r, Ledger: r, Now: func() time.Time { return hour(100) }}
	f := s.newSearch(lineage.Start{Requester: requester}, since)
	r.check(f.findServiceAccounts(r.t.Context()))
	r.check(f.findRequests(r.t.Context()))
	r.check(f.findCertificates(r.t.Context()))

	if revoked, apart := ids(f.result.Descendants), ids(f.result.Untraced); revoked != wantRevoked || apart != wantApart {
		r.t.Errorf("%s leads to %q, and apart %q; want %q and %q", requester, revoked, apart, wantRevoked, wantApart)
	}
}

func ids(all []lineage.Descendant) string {
	var ids []string
	for _, d := range all {
		ids = append(ids, d.ID)
	}
	slices.Sort(ids)
	return strings.Join(ids, " ")
}

var always time.Time

func TestAKeyIsProtectedUntilItsOverlapEnds(t *testing.T) {
	r := newRecords(t)
	r.issue("old", "officer:ada", 1, 1)
	r.issue("new", "officer:ada", 2, 2)
	r.issue("copy", "machine:thief/officer:eve", 1, 3)

	r.accounts = r.rotated("innocent", "old", "new", 48)
	r.finds("machine:thief", always, "", "copy")

	r.accounts = r.rotated("innocent", "old", "new", 0)
	r.finds("machine:thief", always, "copy", "")
}

func TestAReplacementKeyHasNotLeaked(t *testing.T) {
	r := newRecords(t)
	r.issue("old", "officer:ada", 1, 1)
	r.issue("escaped", "renewal:old", 3, 60)
	replacement := r.issue("new", "officer:ada", 2, 89)
	r.issue("colleague", "officer:bob", 2, 91)

	r.accounts = r.rotated("desk", "old", "new", 0)
	r.finds("machine:desk", always, "escaped old", "")

	// Later the replacement leaks too, and is ended in either way.
	r.accounts[1].Revoked = hour(99)
	r.finds("machine:desk", hour(95), "colleague new", "")

	r.accounts[1].Revoked = time.Time{}
	replacement.Revoked = &ca.Revocation{Reason: ca.KeyCompromise}
	r.finds("machine:desk", hour(95), "", "colleague")
}

func TestBindingACertificateDoesNotMakeItADescendant(t *testing.T) {
	r := newRecords(t)
	bound := r.issue("stranger", "officer:bob", 1, 1)
	r.issue("renewed", "renewal:stranger", 2, 20)

	r.accounts = []admin.ServiceAccount{r.account("desk", "desk", "stranger", 10)}
	r.finds("machine:desk", always, "", "renewed stranger")
	r.finds("officer:eve", always, "desk", "renewed")

	r.accounts[0].Revoked = hour(99)
	r.finds("machine:desk", always, "", "")
	r.finds("officer:eve", always, "", "")

	bound.Revoked = &ca.Revocation{Reason: ca.KeyCompromise}
	r.finds("machine:desk", always, "renewed", "")
}

func TestAnAdoptedNamesakeHidesNothing(t *testing.T) {
	r := newRecords(t)
	adopted := r.account("first", "desk", "", 1)
	adopted.Adopted, adopted.Revoked = hour(2), hour(10)
	r.accounts = []admin.ServiceAccount{adopted, r.account("second", "desk", "", 10)}

	r.issue("honest", adopted.Requester(), 1, 5)
	either := r.issue("either", adopted.Requester(), 2, 10)
	stolen := r.issue("stolen", adopted.Requester(), 3, 20)
	r.finds("officer:eve", always, "second stolen", "either")

	r.accounts[1].Revoked = hour(99)
	either.Revoked = &ca.Revocation{Reason: ca.PrivilegeWithdrawn}
	stolen.Revoked = either.Revoked
	r.finds("officer:eve", always, "", "")
}

func TestALaterPersonOfTheSameNameIsListedApart(t *testing.T) {
	r := newRecords(t)
	request, err := admin.Terms{}.Draft(quorum.ChangeUserList, []string{"x"}, nil, quorum.AdminToken, hour(50), 0).Encode()
	r.check(err)
	withEve := quorum.UserList{Officers: []quorum.Officer{{Name: "eve"}}}
	returned := quorum.UserListChange{UserList: withEve}
	returned.SignedApproval.Proposal = request
	r.history = admin.History{Base: withEve, Changes: []quorum.UserListChange{{}, returned}}

	r.accounts = []admin.ServiceAccount{r.account("a1", "early", "", 1), r.account("a2", "late", "", 60)}
	r.issue("c1", "officer:eve", 1, 2)
	r.issue("c2", "officer:eve", 2, 61)
	r.issue("c3", "machine:late/officer:eve", 3, 62)

	r.finds("officer:eve", always, "a1 c1", "a2 c2 c3")
	r.finds("officer:eve", hour(55), "a2 c2 c3", "")
}

func TestALaterAccountOfTheSameNameIsListedApart(t *testing.T) {
	r := newRecords(t)
	r.issue("login", "officer:ada", 1, 49)
	leaked := r.account("first", "desk", "", 1)
	leaked.Revoked = hour(40)
	successor := r.account("second", "desk", "login", 50)
	successor.LastUsed = hour(60)
	r.accounts = []admin.ServiceAccount{leaked, successor}

	r.issue("stolen", leaked.Requester(), 2, 30)
	r.issue("honest", leaked.Requester(), 3, 60)
	r.finds("machine:desk", always, "stolen", "honest")
}

func TestRequestsAreListedAfterARotation(t *testing.T) {
	r := newRecords(t)
	r.accounts = r.rotated("desk", "", "", 0)
	r.requests = []*admin.Approval{{ID: "asked", Asked: quorum.Proposal{Requester: r.accounts[0].Requester(), NotBefore: hour(80)}}}
	r.finds("machine:desk", always, "asked", "")
}

func TestServiceAccountsAreHiddenFromRegistrationOfficers(t *testing.T) {
	account := lineage.Descendant{Kind: lineage.ServiceAccountKind}
	certificate := lineage.Descendant{Kind: lineage.CertificateKind}
	visibleTo := func(role rbac.Role) opsapi.Descendants {
		by := admin.Principal{Kind: admin.ByOfficer, Assignments: []rbac.Assignment{{Role: role}}}
		found := opsapi.Descendants{Descendants: []lineage.Descendant{account, certificate}, Untraced: []lineage.Descendant{account}}
		return VisibleTo(by, found)
	}

	want := opsapi.Descendants{Descendants: []lineage.Descendant{certificate}, Untraced: []lineage.Descendant{}, HiddenAccounts: 2}
	expect.Equal(t, "the result for a registration officer", visibleTo(rbac.RegistrationOfficer), want)
	expect.Equal(t, "the accounts hidden from an administrator", visibleTo(rbac.Administrator).HiddenAccounts, 0)
}
