package admin_test

import (
	"context"
	"encoding/json/v2"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/dbstore"
	"chancery/test/kit/entryforms"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/inject/dbfaults"
)

// No error on a path of authorization may be ignored. In these tests each operation meets each of its faults once: a failed statement, a
// failed write to the audit log, or a bad argument. It must fail each time, and then succeed.

func (r *room) eachFault(what string, operation func(context.Context) error, spared ...string) {
	r.t.Helper()

	err := inject.EachFault(r.t, what, func() error {
		dbstore.ForTest(r.db.Store).ClearCaches()
		return operation(inject.Ledger(r.t.Context()))
	}, spared...)
	expect.ErrorIs(r.t, what, err, nil)
}

func errorOf[T any](_ T, err error) error { return err }

func TestApprovalsReportEachFault(t *testing.T) {
	dbfaults.Enable()
	r := newRoom(t, 3, "ada", "bob", "cy")
	approvals := r.approvals
	ask := func(name string) admin.Ask {
		return admin.Ask{Action: inject.Name(testAction), Parameters: inject.DER([]byte(`{"name": "` + name + `"}`))}
	}
	// What follows a committed write cannot be tried again.
	const readBack = "(*Approvals).Show"

	r.eachFault("Terms", func(ctx context.Context) error { return errorOf(approvals.Terms(ctx)) })
	r.eachFault("UserLists", func(ctx context.Context) error { return errorOf(approvals.UserLists(ctx)) })
	r.eachFault("Check", func(ctx context.Context) error { return approvals.Check(ctx, ask("a")) })
	r.eachFault("Room", func(ctx context.Context) error { return approvals.Room(ctx, quorum.AdminToken) })

	var request *admin.Approval
	r.eachFault("Propose", func(ctx context.Context) (err error) {
		request, err = approvals.Propose(ctx, ask("a"))
		return err
	}, readBack)

	signature := must(r.keys[0].SignVote(quorum.Approve, request.Proposal))
	r.eachFault("Vote", func(ctx context.Context) error {
		ballot := admin.Ballot{Officer: inject.Name("ada"), Decision: quorum.Approve, Signature: inject.DER(signature)}
		return errorOf(approvals.Vote(ctx, inject.Name(request.ID), ballot))
	}, readBack, "(*Approvals).settle")

	r.eachFault("Show", func(ctx context.Context) error { return errorOf(approvals.Show(ctx, inject.Name(request.ID))) })
	r.eachFault("List", func(ctx context.Context) error { return errorOf(approvals.List(ctx, admin.Pending)) })
	r.eachFault("Cancel", func(ctx context.Context) error {
		return errorOf(approvals.Cancel(ctx, inject.Name(request.ID), "a mistake"))
	}, readBack)

	entryforms.Expect(t, r.db)
}

func TestPermitsAndResolutionsReportEachFault(t *testing.T) {
	dbfaults.Enable()
	r := newReleaseRoom(t)
	release := r.approvedRelease()
	r.eachFault("Permit", func(ctx context.Context) error { return errorOf(r.approvals.Permit(ctx, inject.Name(release.ID))) })

	r.run()
	r.serviceAccounts(role(rbac.Administrator)...)
	history := must(r.approvals.UserLists(t.Context()))
	r.eachFault("History.Check", func(ctx context.Context) error { return history.Check(ctx, r.ledger.Leaf) })
	r.eachFault("RecoveryResolutions", func(ctx context.Context) error { return errorOf(admin.RecoveryResolutions(ctx, r.db, history)) })

	entryforms.Expect(t, r.db)
}

func TestEnrolmentsReportEachFault(t *testing.T) {
	dbfaults.Enable()
	r := newRoom(t, 2, "ada", "bob")
	enrolments := r.enrolments()

	var secret string
	var opened admin.Enrolment
	r.eachFault("Open", func(ctx context.Context) (err error) {
		secret, opened, err = enrolments.Open(ctx, inject.Input("dan", "dan/2"), role(rbac.Auditor), quorum.AdminToken, time.Hour)
		return err
	})
	r.eachFault("RP", func(ctx context.Context) error {
		_, _, err := enrolments.RP(ctx)
		return err
	})
	r.eachFault("Find", func(ctx context.Context) error { return errorOf(enrolments.Find(ctx, inject.Name(secret))) })
	r.eachFault("Named", func(ctx context.Context) error { return errorOf(enrolments.Named(ctx, inject.Name(opened.ID))) })
	r.eachFault("AddPasskey", func(ctx context.Context) error {
		return errorOf(enrolments.AddPasskey(ctx, inject.Name(secret), newAuthenticator(p256()).Passkey))
	}, "(*Reader).Enrolment") // it reads the enrolment after its write too
	r.eachFault("List", func(ctx context.Context) error { return errorOf(enrolments.List(ctx)) })

	r.eachFault("Finish", func(ctx context.Context) error {
		_, _, err := enrolments.Finish(ctx, inject.Name(secret), 1)
		return err
	}, "(*Enrolments).Ask") // the enrolment is closed by then
	finished := must(enrolments.Named(t.Context(), opened.ID))
	r.eachFault("Parameters", func(ctx context.Context) error { return errorOf(enrolments.Parameters(ctx, finished)) })

	_, other, err := enrolments.Open(t.Context(), "eve", role(rbac.Auditor), quorum.AdminToken, time.Hour)
	expect.ErrorIs(t, "Open", err, nil)
	r.eachFault("Withdraw", func(ctx context.Context) error {
		return enrolments.Withdraw(ctx, inject.Name(other.ID), "test", "unused")
	})

	entryforms.Expect(t, r.db)
}

func TestServiceAccountsReportEachFault(t *testing.T) {
	dbfaults.Enable()
	s := newShop(t, 7*aDay)
	accounts, dan, id := s.m, s.dan, s.one.ID
	lifetime := func() time.Duration { return inject.Input(90*aDay, 9000*aDay) }
	name := func(name string) string { return inject.Input(name, "a/b") }
	rotation := func() admin.Rotation { return admin.Rotation{Overlap: inject.Input(aDay, 99*aDay)} }

	// Noting the last use must not lock anybody out.
	const notesUse = "(*ServiceAccounts).noteUse"
	s.eachFault("ByToken", func(ctx context.Context) error { return errorOf(accounts.ByToken(ctx, inject.Name(s.first))) }, notesUse)
	s.eachFault("ByID", func(ctx context.Context) error { return errorOf(accounts.ByID(ctx, inject.Name(id))) }, notesUse)
	s.eachFault("ByMACKey", func(ctx context.Context) error {
		return errorOf(accounts.ByMACKey(ctx, func([]byte) bool { return true }))
	},
		notesUse)
	accessKey, _, _ := admin.AccessKey(s.first, []byte("pepper"))
	s.eachFault("ByAccessKey", func(ctx context.Context) error {
		return errorOf(accounts.ByAccessKey(ctx, inject.Name(accessKey), []byte("pepper"), func(string) bool { return true }))
	}, notesUse)

	for _, who := range []admin.Principal{dan, must(accounts.ByToken(t.Context(), s.first))} {
		s.eachFault("Creator", func(ctx context.Context) error { return errorOf(accounts.Creator(ctx, creatorOf(who))) }, notesUse)
	}

	s.eachFault("NewToken", func(ctx context.Context) error {
		_, _, err := accounts.NewToken(ctx, dan, name("robot"), role(rbac.Signer), lifetime())
		return err
	})
	var device admin.ServiceAccount
	s.eachFault("AddCertificate", func(ctx context.Context) (err error) {
		device, err = accounts.AddCertificate(ctx, dan, name("device"), [32]byte{1}, [32]byte{2}, role(rbac.Signer), lifetime())
		return err
	})
	s.eachFault("ByCertificate", func(ctx context.Context) error {
		return errorOf(accounts.ByCertificate(ctx, [32]byte{1}, inject.Input([32]byte{2}, [32]byte{9})))
	}, notesUse)
	s.eachFault("RotateCertificate", func(ctx context.Context) error {
		return errorOf(accounts.RotateCertificate(ctx, dan, inject.Name(device.ID), [32]byte{1}, [32]byte{3}, rotation()))
	})

	s.eachFault("RenewOwnToken", func(ctx context.Context) error {
		_, _, err := accounts.RenewOwnToken(ctx, inject.Name(s.first), rotation().Overlap)
		return err
	}, notesUse)
	s.eachFault("RotateToken", func(ctx context.Context) error {
		_, _, err := accounts.RotateToken(ctx, dan, inject.Name(id), rotation())
		return err
	})
	s.eachFault("EndOverlap", func(ctx context.Context) error { return accounts.EndOverlap(ctx, dan, inject.Name(id), "switched") })

	all := must(accounts.List(t.Context()))
	s.eachFault("List", func(ctx context.Context) error { return errorOf(accounts.List(ctx)) })
	s.eachFault("Ownerless", func(ctx context.Context) error { return errorOf(accounts.Ownerless(ctx, all)) })
	s.eachFault("DueForRenewal", func(ctx context.Context) error { return errorOf(accounts.DueForRenewal(ctx)) })
	s.eachFault("Revoke", func(ctx context.Context) error { return accounts.Revoke(ctx, dan, inject.Name(id), "leaked") })

	entryforms.Expect(t, s.db)
}

func TestApprovedChangesOfServiceAccountsReportEachFault(t *testing.T) {
	dbfaults.Enable()
	s := newShop(t, 0)
	accounts := s.m
	grant := func(act string) *admin.Grant { return grantOf(inject.Name(act)) }
	described := func(account admin.RenewedServiceAccount) admin.RenewedServiceAccount {
		account.ID = inject.Name(account.ID)
		return account
	}

	planned := admin.PlannedServiceAccount{
		Name: "planned", Owner: s.dan.Requester(), Token: admin.TokenDigest(admin.PlanToken()), Roles: role(rbac.Signer),
		Lifetime: aDay,
	}
	s.eachFault("MayCreate", func(ctx context.Context) error { return accounts.MayCreate(ctx, planned) })
	s.eachFault("Create", func(ctx context.Context) error { return errorOf(accounts.Create(ctx, grant(planned.Act()), planned)) })

	until := accounts.Now().Add(365 * aDay)
	renewal := admin.RenewServiceAccountsParameters{ServiceAccounts: []admin.RenewedServiceAccount{s.one.Renewed()}, Until: until}
	s.eachFault("MayRenew", func(ctx context.Context) error { return accounts.MayRenew(ctx, renewal) })
	s.eachFault("Renew", func(ctx context.Context) error {
		return errorOf(accounts.Renew(ctx, grant(quorum.RenewServiceAccountAct(s.one.ID, "shop", until)), renewal))
	})

	adoption := func() admin.AdoptServiceAccountParameters {
		return admin.AdoptServiceAccountParameters{RenewedServiceAccount: described(s.one.Renewed())}
	}
	s.eachFault("MayAdopt", func(ctx context.Context) error { return accounts.MayAdopt(ctx, adoption()) })
	s.eachFault("Adopt", func(ctx context.Context) error {
		p := adoption()
		return accounts.Adopt(ctx, grant(p.Act()), p)
	})

	adopted := must(accounts.Storage.ServiceAccount(t.Context(), s.one.ID)).Renewed()
	digest := admin.TokenDigest(admin.PlanToken())
	rotation := func() admin.RotateServiceAccountParameters {
		return admin.RotateServiceAccountParameters{RenewedServiceAccount: described(adopted), TokenDigest: inject.Name(digest)}
	}
	s.eachFault("MayRotate", func(ctx context.Context) error { return accounts.MayRotate(ctx, rotation()) })
	s.eachFault("Rotate", func(ctx context.Context) error {
		p := rotation()
		return errorOf(accounts.Rotate(ctx, grant(p.Act()), p))
	})

	entryforms.Expect(t, s.db)
}

func TestPolicyBookReportsEachFault(t *testing.T) {
	dbfaults.Enable()
	r := newRoom(t, 2, "ada", "bob")
	kinds := map[string]policy.Check{"kind": func(_ string, text []byte) error { return json.Unmarshal(text, new(any)) }}

	var book *policy.Book
	r.eachFault("NewBook", func(ctx context.Context) (err error) {
		book, err = policy.NewBook(ctx, r.ledger, r.db.Policies(), kinds)
		return err
	})

	var draft policy.Document
	r.eachFault("Write", func(ctx context.Context) (err error) {
		draft, err = book.Write(ctx, inject.Name("kind"), inject.Input("name", "a name"), inject.DER([]byte("{}")), "ada")
		return err
	})
	r.eachFault("Versions", func(ctx context.Context) error { return errorOf(book.Versions(ctx, "kind", draft.Name)) })
	r.eachFault("Since", func(ctx context.Context) error { return errorOf(book.Since(ctx, "kind", draft.Name)) })
}
