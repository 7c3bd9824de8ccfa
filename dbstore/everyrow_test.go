package dbstore_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"math"
	"slices"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"
	"golang.org/x/crypto/ssh"

	"chancery/acme"
	"chancery/admin"
	"chancery/admin/logins"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/admin/sessions"
	"chancery/admin/workload"
	"chancery/audit"
	"chancery/audit/activity"
	"chancery/audit/archive"
	"chancery/audit/witness"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/endpoint"
	"chancery/ca/renewal"
	"chancery/ca/responder"
	"chancery/enrol/devices"
	"chancery/hsmstore"
	"chancery/hsmstore/batching"
	"chancery/hsmstore/record"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/kms/tenant"
	"chancery/ops/jobs"
	"chancery/ops/notifications"
	"chancery/signing"
	"chancery/sshca"
	"chancery/test/kit/expect"
)

// Wherever it can, a sample row is named by one of these values, so that a reader finds a row when it is given any of them.
const sampleName = "one"

var (
	sampleHash = repairIssuer
	sampleID   = [16]byte{6: 0x40} // it has the form of a tenant key's ID
	sampleTime = time.Now().UTC().Truncate(time.Second)
	sampleEnd  = sampleTime.Add(time.Hour)
)

// writeSampleRows takes each store through its row changes, compares what it reads back, and leaves a row in each table.
func writeSampleRows(n *protectedNode) {
	writeSampleUsers(n)
	writeSampleRequests(n)
	writeSampleServiceAccounts(n)
	writeSamplePolicies(n)
	writeSampleLogins(n)
	writeSampleSessions(n)
	writeSampleCluster(n)
	writeSampleIssuers(n)
	writeSampleCertificates(n)
	writeSampleCRLs(n)
	writeSampleInventory(n)
	writeSampleACME(n)
	writeSampleUses(n)
	writeSampleSignatures(n)
	writeSampleJobs(n)
	writeSampleOthers(n)
}

// read returns the result of a read that must succeed. The tests' own goroutine calls it, so the panic fails the test.
func read[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func errorOf[T any](_ T, err error) error { return err }

func writeSampleUsers(n *protectedNode) {
	t, ctx, users := n.t, n.t.Context(), n.store.Users()
	list := quorum.UserList{Quorum: 2, Officers: []quorum.Officer{{Name: "ada", SPKI: []byte{1}}, {Name: "bob", SPKI: []byte{2}}}}
	next := func(version uint64) quorum.UserListChange {
		change := quorum.UserListChange{UserList: list}
		change.UserList.Version = version
		return change
	}

	expect.Equal(t, "the version without users", read(users.UserListVersion(ctx)), 0)
	n.commit(admin.PutUserList{Base: list, Changes: []quorum.UserListChange{next(1)}})
	expect.Equal(t, "the version after a restore", read(users.UserListVersion(ctx)), 1)
	n.commit(admin.PutUserListChange{UserListChange: next(2)})
	expect.Equal(t, "the version after a change", read(users.UserListVersion(ctx)), 2)
	expect.Equal(t, "the first user list", read(users.UserLists(ctx)).Base, list)

	passkey := quorum.Passkey{ID: []byte{1}, SPKI: []byte{2}, Label: "phone"}
	n.commit(admin.PutEnrolment{Hash: sampleHash, ID: sampleName, Name: "cy", Created: sampleTime, Expires: sampleEnd})
	n.commit(admin.AddPasskey{ID: sampleName, Passkey: passkey, At: sampleTime})
	n.commit(admin.CloseEnrolment{ID: sampleName, To: admin.EnrolmentDone, Passkeys: 1})
	expect.Equal(t, "the enrolled passkeys", read(users.Enrolment(ctx, sampleHash)).Passkeys, []quorum.Passkey{passkey})
}

func writeSampleRequests(n *protectedNode) {
	t, ctx, users := n.t, n.t.Context(), n.store.Users()
	anything := []byte{1}

	n.commit(admin.PutProposal{Hash: sampleHash, Proposal: anything, Parameters: anything, Expires: sampleEnd})
	vote := n.ledger.Head().Size
	n.commit(admin.PutVote{
		Proposal: sampleHash, Officer: "ada", SPKI: anything, Decision: quorum.Approve, Signature: anything, At: sampleTime,
	})
	n.commit(admin.SpendProposal{Proposal: sampleHash, Grant: sampleHash, Votes: []uint64{vote}, Roster: 2, At: sampleTime})
	n.commit(admin.EndProposal{Proposal: sampleHash, From: admin.Approved, To: admin.Done})

	request := read(users.Proposal(ctx, quorum.ProposalID(sampleHash)))
	expect.Equal(t, "the entries of the request", []uint64{request.Leaf, request.GrantLeaf, request.EndLeaf},
		[]uint64{vote - 1, vote + 1, vote + 2})
}

// Each change is read back at once, through the cache that the read before it has filled.
func writeSampleServiceAccounts(n *protectedNode) {
	t := n.t
	stored := func(id string) admin.ServiceAccount {
		return read(n.store.ServiceAccounts().ServiceAccount(t.Context(), id))
	}
	first := admin.ServiceAccount{
		ID: "first", Name: "robot", Kind: admin.ServiceAccountToken, Secret: [32]byte{1}, Verifier: [32]byte{2},
		Created: sampleTime, Expires: sampleEnd,
	}

	n.commit(admin.PutServiceAccount{ServiceAccount: first})
	expect.Equal(t, "the new account", stored("first"), first, cmpopts.EquateEmpty())
	n.commit(admin.LearnSecret{ID: "first", Secret: [32]byte{3}})
	expect.Equal(t, "its secret", stored("first").Secret, [32]byte{3})
	n.commit(admin.TouchServiceAccount{ID: "first", At: sampleTime})
	expect.Equal(t, "its last use", stored("first").LastUsed, sampleTime)
	n.commit(admin.AdoptServiceAccount{Account: "first", At: sampleTime})
	expect.Equal(t, "its adoption", stored("first").Adopted, sampleTime)
	n.commit(admin.RenewServiceAccount{ID: "first", At: sampleTime, Expires: sampleEnd.Add(time.Hour)})
	expect.Equal(t, "its expiry after the renewal", stored("first").Expires, sampleEnd.Add(time.Hour))

	successor := func(id string) admin.ServiceAccount {
		next := first
		next.ID = id
		next.Account = "first"
		next.Adopted = sampleTime
		return next
	}
	retire := func(keep string, ends time.Time) admin.RetireCredentials {
		return admin.RetireCredentials{Account: "first", Keep: keep, At: sampleTime, Ends: ends}
	}
	soon := sampleTime.Add(time.Minute)

	n.commit(admin.RotateServiceAccount{From: stored("first"), To: successor("second"), Retire: retire("first", soon)})
	expect.Equal(t, "its expiry after the rotation", stored("first").Expires, soon)
	expect.Equal(t, "the second credential's replacement", stored("second").Replaced, time.Time{})
	n.commit(admin.ReplayRotation{To: successor("third"), Retire: retire("second", soon)})
	expect.Equal(t, "its replacement after the replay", stored("second").Replaced, sampleTime)
	expect.Equal(t, "the third credential's adoption", stored("third").Adopted, sampleTime)
	n.commit(retire("third", soon))
	expect.Equal(t, "its expiry after the retirement", stored("third").Expires, soon)
	n.commit(admin.RevokeServiceAccount{ID: "first", At: sampleTime, Account: true})
	expect.Equal(t, "its revocation", stored("third").Revoked, sampleTime)

	n.commit(admin.PutServiceAccount{
		ID: sampleName, Name: sampleName, Kind: admin.ServiceAccountCertificate, Issuer: sampleHash, Secret: sampleHash, Expires: sampleEnd,
	})
}

func writeSamplePolicies(n *protectedNode) {
	document := policy.Document{Kind: sampleName, Name: sampleName, Version: 1, JSON: []byte("{}"), Made: sampleTime}
	n.commit(policy.Put{Document: document})
	n.commit(policy.Enforce{Kind: sampleName, Name: sampleName, Version: 1})
	n.commit(policy.Reinstate{Document: document})

	var states []policy.State
	for _, version := range read(n.store.Policies().PolicyVersions(n.t.Context(), sampleName, sampleName)) {
		states = append(states, version.State)
	}
	expect.Equal(n.t, "the states of the policy's versions", states, []policy.State{policy.Active, policy.Replaced})
}

func writeSampleLogins(n *protectedNode) {
	t, ctx, stored := n.t, n.t.Context(), n.store.Logins()
	login := logins.Login{ID: sampleName, Op: audit.OpID{1}, Token: sampleHash, Code: "code", Created: sampleTime, Expires: sampleEnd}

	n.commit(logins.Put{Login: login})
	expect.Equal(t, "the waiting login", read(stored.ByCode(ctx, "code")), login)
	n.commit(logins.Confirm{Login: login})
	expect.Equal(t, "the confirmed logins", len(read(stored.Confirmed(ctx))), 1)

	n.commit(logins.Put{ID: "other", Token: logins.Digest{2}, Code: "other", Created: sampleTime, Expires: sampleEnd})
	n.commit(logins.End{ID: "other", Code: "other"})
	expect.ErrorIs(t, "the ended login", errorOf(stored.ByCode(ctx, "other")), audit.ErrNotFound)

	state := workload.State{ID: sampleName, Mark: "used", Expires: 1, Keep: sampleEnd.Unix()}
	n.commit(workload.PutState{State: state, At: sampleTime})
	expect.Equal(t, "the token's state", read(stored.States(ctx, []string{sampleName}))[sampleName], state)

	refusal := workload.Refusal{ID: sampleName, At: sampleTime, Path: "/", Cause: "expired"}
	n.commit(workload.PutRefusal{Refusal: refusal})
	expect.Equal(t, "the refusals", read(stored.Refusals(ctx)), []workload.Refusal{refusal})
}

func writeSampleSessions(n *protectedNode) {
	t, ctx, stored := n.t, n.t.Context(), n.store.Sessions(n.ledger)
	session := sessions.Session{Kind: sampleName, Subject: sampleName, Credential: []byte{1}, Form: "a", Created: sampleTime}

	n.commit(sessions.Put{ID: sessions.ID{1}, Session: session})
	n.commit(sessions.Rotate{From: sessions.ID{1}, To: sampleHash, Form: "b", At: sampleTime})
	n.commit(sessions.Touch{ID: sampleHash, At: sampleEnd}, sessions.Close{ID: sessions.ID{1}})
	expect.Equal(t, "the session's last use", read(stored.Session(ctx, sampleHash)).Seen, sampleEnd)
	n.commit(sessions.Spend{Challenge: sampleHash, At: sampleTime, Expires: sampleEnd})

	n.commit(sessions.PutView{Kind: sampleName, Subject: sampleName, Name: "kept", Query: "a"})
	n.commit(sessions.PutView{Kind: sampleName, Subject: sampleName, Name: "dropped", Query: "b"})
	n.commit(sessions.DropView{Kind: sampleName, Subject: sampleName, Name: "dropped"})
	expect.Equal(t, "the views", read(stored.Views(ctx, sampleName, sampleName)), []sessions.View{{Name: "kept", Query: "a"}})
}

func writeSampleCluster(n *protectedNode) {
	t, ctx, stored := n.t, n.t.Context(), n.store.Cluster()
	key := record.KeyRecord{
		ID: sampleID, Name: sampleName, SPKI: []byte{1}, Subject: []byte{2}, Members: []string{"a"}, State: record.KeyUnproved,
		CreationEntry: n.ledger.Head().Size, Adopted: &hsmstore.Adopted{},
	}

	n.commit(record.PutKey{KeyRecord: key})
	n.commit(record.KeyCopied{ID: sampleID, Member: "b"})
	n.commit(record.KeyGone{ID: sampleID, Member: "a"}, record.KeyDescribed{ID: sampleID, Description: "for tests"})
	n.commit(record.SetKeyState{ID: sampleID, From: []record.KeyState{record.KeyUnproved}, To: record.KeyUsable})
	key.Members = []string{"b"}
	key.Description = "for tests"
	key.State = record.KeyUsable
	expect.Equal(t, "the keys", read(stored.Keys(ctx)), []record.KeyRecord{key}, cmpopts.EquateEmpty())
	expect.Equal(t, "KeyUsable", read(n.store.Encryption().KeyUsable(ctx, sampleName)), true)
	expect.Equal(t, "KeyUsable of an unknown key", read(n.store.Encryption().KeyUsable(ctx, "other")), false)

	nonce := record.SeenNonce{Key: sha256.Sum256(key.SPKI), R: sampleHash, Message: sampleHash}
	n.commit(nonce)
	if !n.store.Shared() { // PostgreSQL repeats the batch item by item, where a failure concerns only the item
		n.commit(nonce)
	}

	n.commit(record.PutHSM{Name: sampleName, Serial: "1", Standing: record.StandingActive})
	n.commit(record.SetStanding{HSM: sampleName, To: record.StandingDrained})
	expect.Equal(t, "the HSM's standing", read(stored.HSMs(ctx))[0].Standing, record.StandingDrained)

	backup := record.BackupRecord{Key: sampleID, Recipient: sampleName, Blob: []byte{1}}
	n.commit(record.PutRecipient{Name: sampleName, Serial: "2"})
	n.commit(record.PutBackup{BackupRecord: backup}, record.RecipientRemoved{Name: sampleName})
	expect.Equal(t, "the backups", read(stored.Backups(ctx, sampleName)), []record.BackupRecord{backup},
		cmpopts.EquateEmpty(), cmpopts.IgnoreFields(backup, "Leaf"))

	n.commit(record.PutShares{Set: hsmstore.ShareSet{Of: hsmstore.PINOfSO, ID: "current", HSM: sampleName}, Current: true})
	n.commit(record.PutShares{Set: hsmstore.ShareSet{Of: hsmstore.PINOfSO, ID: "next", HSM: sampleName}})
	current, next, err := stored.Shares(ctx, sampleName, hsmstore.PINOfSO)
	n.must(err)
	expect.Equal(t, "the sets of shares", []string{current.ID, next.ID}, []string{"current", "next"})
}

func writeSampleIssuers(n *protectedNode) {
	t, ctx, stored := n.t, n.t.Context(), n.store.CA()
	der := n.selfSigned(100, sampleEnd).Raw
	renewed := n.selfSigned(101, sampleEnd).Raw

	n.commit(ca.PutPendingIssuer{Name: sampleName, TBS: der}, ca.PutSetting{Name: sampleName, Value: []byte{1}})
	read(n.ledger.Begin(ctx, anIntent, ca.PutPendingIssuer{Name: "pending", TBS: der}))
	n.commit(ca.PutIssuer{Name: sampleName, SPKI: sampleHash, KeyName: sampleName, Parent: sampleName, DER: der})
	expect.Equal(t, "the pending issuers", len(read(stored.PendingIssuers(ctx))), 1)
	n.commit(ca.PutCrossCertificate{Of: sampleHash, By: "other", DER: der})
	n.commit(ca.PutSubordinate{Issuer: sampleHash, Name: "below", DER: der})

	adopted := [32]byte{8}
	n.commit(ca.PutRestoredIssuer{
		Name: "adopted", SPKI: adopted, KeyName: "adopted", DER: der, CRLThis: sampleTime, Until: sampleEnd, Shards: []uint64{1},
		Adoption:     &ca.Adoption{Above: [][]byte{der}, Points: []string{"http://ca.example/crl"}},
		Cross:        []ca.CrossCertificate{{By: sampleName, DER: der}},
		Subordinates: []ca.PutSubordinate{{Name: "further", DER: der}},
	})
	n.commit(ca.PutRenewedIssuer{Issuer: adopted, DER: renewed, Was: ca.CrossCertificate{DER: der}})

	certificates := map[string][]byte{}
	for _, issuer := range read(stored.Issuers(ctx)) {
		certificates[issuer.Name] = issuer.DER
	}
	expect.Equal(t, "the issuers' certificates", certificates, map[string][]byte{sampleName: der, "adopted": renewed})
}

// Serial 1 has expired, 2 is valid, 3 is imported, 4 is revoked, 5 was on hold, 6 is an orphan, and 7 was lost.
func writeSampleCertificates(n *protectedNode) {
	t, ctx, stored := n.t, n.t.Context(), n.store.CA()
	n.issue(1, sampleTime.Add(-time.Hour))
	for _, serial := range []byte{2, 4, 5} {
		n.issue(serial, sampleEnd)
	}
	n.commit(ca.PutOnce{Key: sampleHash, Issuer: sampleHash, Serial: []byte{2}, At: sampleTime})

	imported := ca.ForeignCertificate{Serial: []byte{3}, NotAfter: sampleEnd}
	n.commit(read(ca.NewPutForeign(sampleHash, imported)))
	imported.DER = n.selfSigned(3, sampleEnd).Raw
	n.commit(read(ca.NewPutForeign(sampleHash, imported)))
	n.commit(ca.CarryRevocation{Issuer: sampleHash, Serial: []byte{3}, At: sampleTime, NotAfter: sampleEnd, Foreign: true})

	n.commit(ca.RevokeSerial{Issuer: sampleHash, Serial: []byte{4}, Reason: ca.KeyCompromise, At: sampleTime, ListedUntil: sampleEnd})
	n.commit(ca.RevokeSerial{Issuer: sampleHash, Serial: []byte{5}, Reason: ca.CertificateHold, At: sampleTime})
	n.commit(ca.ReleaseSerial{Issuer: sampleHash, Serial: []byte{5}})

	orphan := read(n.ledger.Begin(ctx, anIntent, ca.ReserveSerial{Issuer: sampleHash, Serial: []byte{6}, NotAfter: sampleEnd}))
	orphaned := record.Orphaned{Intent: orphan.Index, Issuer: sampleHash, Serial: []byte{6}, At: sampleTime}
	read(n.ledger.Orphan(ctx, orphan, "", nil, orphaned))
	n.commit(ca.LoseSerial{Issuer: sampleHash, Serial: []byte{7}, At: sampleTime, NotAfter: sampleEnd})

	var unrevoked []byte
	for serial := byte(1); serial <= 7; serial++ {
		if read(stored.Unrevoked(ctx, sampleHash, []byte{serial})) {
			unrevoked = append(unrevoked, serial)
		}
	}
	expect.Equal(t, "the serials that are not revoked", unrevoked, []byte{1, 2, 5})

	expect.ErrorIs(t, "the key before its block", errorOf(stored.BlockedKey(ctx, sampleHash)), audit.ErrNotFound)
	n.commit(ca.BlockKey{SPKI: sampleHash, Reason: "stolen", At: sampleTime})
	expect.ErrorIs(t, "the key after its block", errorOf(stored.BlockedKey(ctx, sampleHash)), nil)
	n.commit(ca.BlockKey{SPKI: [32]byte{9}, At: sampleTime})
	n.commit(ca.UnblockKey{SPKI: [32]byte{9}, At: sampleTime})
	n.commit(ca.PutReport{Issuer: sampleName, Body: []byte("{}")})
}

func writeSampleCRLs(n *protectedNode) {
	t, ctx, stored := n.t, n.t.Context(), n.store.CA()
	this := sampleTime.Add(-time.Minute)

	n.commit(ca.BeginCRL{Issuer: sampleHash, Scope: audit.CRLScope{Number: 1, ThisUpdate: this}})
	n.commit(ca.PutCRL{Issuer: sampleHash, Number: 1, ThisUpdate: this, NextUpdate: sampleEnd, Renew: ca.Never, DER: []byte{1}})
	expect.Equal(t, "the CRL", read(stored.CRLBytes(ctx, sampleHash, 0, false)), []byte{1})

	// A revocation that stays listed reopens a closed shard.
	n.issue(8, sampleEnd)
	n.commit(ca.RevokeSerial{Issuer: sampleHash, Serial: []byte{8}, At: sampleTime, ListedUntil: sampleEnd})
	expect.Equal(t, "the renewal time of the CRL", read(stored.CRL(ctx, ca.CRLKey{Issuer: sampleHash}, false)).Renew.Unix(), 0)
	n.commit(ca.RaiseCRLs{Issuer: sampleHash, Number: 9, This: sampleTime})

	answers := []responder.Presigned{{Serial: []byte{2}, DER: []byte{2}}, {Serial: []byte{4}, DER: []byte{4}}}
	n.commit(responder.BeginBatch{Issuer: sampleHash, Now: sampleTime, Until: sampleEnd})
	n.commit(responder.PutBatch{Issuer: sampleHash, ThisUpdate: this, NextUpdate: sampleEnd, Renew: this, Answers: answers})
	n.commit(responder.Drop{Issuer: sampleHash, Serials: [][]byte{{5}}})
}

func writeSampleInventory(n *protectedNode) {
	t, ctx, stored := n.t, n.t.Context(), n.store.Inventory()
	unlisted := read(stored.NotInInventory(ctx, 100))
	n.commit(read(ca.NewPutInventory(unlisted.After, unlisted.Certificates)))
	expect.Equal(t, "the unlisted certificates", len(read(stored.NotInInventory(ctx, 100)).Certificates), 0)
	n.issue(9, sampleEnd) // the inventory may lag

	author := catalog.Author{By: sampleName, At: sampleTime}
	expired := unlisted.Certificates[0]
	n.commit(catalog.Dismiss{Done: expired.Done, Author: author})
	expect.Equal(t, "the dismissal", read(stored.Dismissal(ctx, expired.Done)), author)

	note := catalog.Note{Owner: "shop", Text: "checkout", Author: author}
	own := catalog.NoteKey{Lineage: sampleID, Issuer: sampleName}
	n.commit(catalog.PutNote{NoteKey: own, Note: note, AnyIssuer: true})
	expect.Equal(t, "the notes", read(stored.Notes(ctx, [][16]byte{sampleID})), map[catalog.NoteKey]catalog.Note{
		own: note, {Lineage: sampleID}: note,
	})
	n.commit(catalog.PutBrowserKey{SPKI: expired.SPKI, Author: author})

	result := endpoint.Result{Address: "www.example:443", Name: "www.example", At: sampleTime, DER: expired.DER}
	n.commit(endpoint.Put{Results: []endpoint.Result{result}, NewList: true})
	expect.Equal(t, "the endpoints", read(stored.Endpoints(ctx)), []endpoint.Result{result}, cmpopts.EquateEmpty())
}

// Each change is read back at once, through the cache that the read before it has filled.
func writeSampleACME(n *protectedNode) {
	t, ctx, stored := n.t, n.t.Context(), n.store.ACME()
	r := &acmeFixture{t: t, store: n.store, led: n.ledger, now: sampleTime}
	cost := []acme.Charge{{Bucket: sampleName, Size: 100, Per: time.Hour, Now: sampleTime}}
	account := func(id string) acme.Account { return read(stored.ACMESigner(ctx, id)) }

	n.commit(acme.PutBinding{ID: sampleName, Provisioner: sampleName, Key: []byte{1}, Created: sampleTime, Expires: sampleEnd})
	n.commit(acme.CreateAccount{Cost: cost, Account: acme.Account{
		ID: sampleName, Provisioner: sampleName, Binding: sampleName, Thumbprint: "old", JWK: []byte("{}"), Status: acme.Valid,
	}})
	n.commit(acme.RevokeBinding{ID: sampleName, At: sampleTime}, acme.Spend{Cost: cost})
	expect.Equal(t, "the key's accounts", read(stored.ACMEBinding(ctx, sampleName)).Accounts, 1)

	expect.Equal(t, "the account's key", account(sampleName).Thumbprint, "old")
	expect.Equal(t, "the account of that key", read(stored.ACMEAccountByKey(ctx, "", "old")).ID, sampleName)
	n.commit(acme.ChangeAccountKey{ID: sampleName, Old: "old", Thumbprint: sampleName, JWK: []byte("{}")})
	expect.Equal(t, "its next key", account(sampleName).Thumbprint, sampleName)
	expect.Equal(t, "the account of that key", read(stored.ACMEAccountByKey(ctx, "", sampleName)).ID, sampleName)
	n.commit(acme.UpdateContact{ID: sampleName, Contact: []string{"mailto:a@example.com"}})
	expect.Equal(t, "its contact", read(stored.ACMEAccount(ctx, sampleName)).Contact, []string{"mailto:a@example.com"})

	other := r.account().ID
	expect.Equal(t, "another account", account(other).Status, acme.Valid)
	n.commit(acme.DeactivateAccount{ID: other})
	expect.Equal(t, "that account after its deactivation", account(other).Status, acme.Deactivated)

	order := r.newOrder(sampleName, nil, "one.example")
	order.Order.ID = sampleName
	order.MaxOpen = 10
	order.Cost = cost
	n.commit(order)
	r.prove(order.New[0])
	proved := r.authz(order.New[0].ID)
	expect.Equal(t, "the proved authorization", proved.Status, acme.Valid)

	finalize := acme.OrderProcessing{
		ID: sampleName, Account: sampleName, CSR: []byte{1}, Serial: sampleName, Now: sampleTime, Deadline: sampleEnd,
		Authzs: []string{proved.ID}, OldestAuthz: sampleTime,
	}
	n.commit(finalize)
	n.commit(acme.OrderValid{ID: sampleName, Serial: sampleName, Deadline: sampleEnd})
	expect.Equal(t, "the finalized order", r.order(sampleName).Status, acme.Valid)

	reusing := r.newOrder(sampleName, []acme.Authz{proved})
	reusing.Order.Replaces = sampleName
	reusing.FirstRenewal = true
	finalize.ID = reusing.Order.ID
	n.commit(reusing)
	expect.Equal(t, "ACMEReplaced while the order is ready", read(stored.ACMEReplaced(ctx, sampleName)), false)
	n.commit(finalize)
	expect.Equal(t, "ACMEReplaced while it is processed", read(stored.ACMEReplaced(ctx, sampleName)), true)

	failing := r.newOrder(sampleName, nil, "failed.example", "deactivated.example", "answered.example")
	failed, deactivated, answered := failing.New[0], failing.New[1], failing.New[2]
	n.commit(failing)
	n.commit(acme.ChallengeProcessing{ID: answered.Challenges[0].ID, Authz: answered.ID, Now: sampleTime})
	n.commit(acme.ChallengeProcessing{ID: failed.Challenges[0].ID, Authz: failed.ID, Now: sampleTime})
	expect.Equal(t, "the answered challenge", r.authz(failed.ID).Challenges[1].Status, acme.Processing)
	n.commit(acme.ChallengeInvalid{ID: failed.Challenges[0].ID, Authz: failed.ID, Cost: cost})
	expect.Equal(t, "the failed authorization", r.authz(failed.ID).Status, acme.Invalid)
	n.commit(acme.DeactivateAuthz{ID: deactivated.ID, Account: sampleName, Now: sampleTime, Until: sampleEnd})
	expect.Equal(t, "the deactivated authorization", r.authz(deactivated.ID).Status, acme.Deactivated)

	r.now = sampleTime.Add(-48 * time.Hour)
	stale := r.newOrder(sampleName, nil, "stale.example")
	alone := r.newOrder(sampleName, nil, "alone.example").New[0]
	n.commit(stale, acme.CreateAuthz{Authz: alone, Max: 1})
	expect.Equal(t, "the stale authorization", r.authz(alone.ID).Status, acme.Pending)
	n.commit(acme.PurgeOrders{IDs: []string{stale.Order.ID}, Authzs: []string{alone.ID}, Before: sampleTime, Now: sampleTime})
	expect.ErrorIs(t, "that authorization after the purge", errorOf(stored.ACMEAuthzs(ctx, alone.ID)), audit.ErrNotFound)

	window := renewal.Window{Start: sampleTime, End: sampleEnd, Waves: 1}
	n.commit(acme.SetWindow{Serials: []string{sampleName}, Window: window, Now: sampleTime})
	expect.Equal(t, "the renewal window", read(stored.ACMEWindow(ctx, sampleName, "", sampleTime)), window)
	n.commit(acme.PutIncident{Incident: acme.Incident{ID: sampleName, Account: sampleName, At: sampleTime}, Cost: cost})
}

func writeSampleUses(n *protectedNode) {
	t, ctx := n.t, n.t.Context()
	key := tenant.Key{ID: sampleID, Family: sampleName, Revision: 1, Names: []string{sampleName}, Versions: []tenant.Version{{}}}
	n.commit(tenant.Put{Key: key, At: sampleTime, Limit: 1})
	key.Revision = 2
	n.commit(tenant.Put{Key: key, At: sampleTime})
	expect.Equal(t, "the tenant keys", read(n.store.Encryption().TenantKeysByID(ctx, []blob.KeyID{sampleID})), []tenant.Key{key},
		cmpopts.EquateEmpty())

	use := audit.Use{Action: kms.CreatingActions[0], Requester: sampleName, Subject: make([]byte, audit.OpSeal.SubjectSize())}
	use.Note = use.Note.With(tenant.NoteName, key.ID.String())
	uses := audit.Uses{Key: sampleHash, List: []audit.Use{use}}
	listed, _ := uses.Encode()
	opened := read(n.ledger.Begin(ctx, audit.Intent{Op: audit.OpSeal, Key: sampleHash, Uses: listed},
		audit.IndexUses{Uses: uses, At: sampleTime}))
	subject := uses.IndexNumbers()[0]
	expect.Equal(t, "the subject's intents", read(n.store.Uses().IntentsOf(ctx, subject, math.MaxInt64, 9)), []uint64{opened.Index})
	n.commit(archive.DropUses{Rows: []archive.IndexRow{{Subject: subject + 1, Intent: opened.Index}}})

	counted := activity.Use{Requester: sampleName, Action: "sign", Count: 3, First: sampleTime, Last: sampleTime}
	n.commit(activity.Put{To: 1, Counts: []activity.Count{{Key: sampleHash, Day: activity.DayOf(sampleTime), Use: counted}}})
	expect.Equal(t, "the key's last use", read(n.store.Uses().LastUse(ctx, sampleHash)), sampleTime)

	n.commit(batching.Spend{Counter: sampleHash, PerHour: 2, Total: 2, Uses: 2, At: sampleTime})
	expect.Equal(t, "the used quota", read(n.store.Uses().QuotasUsed(ctx, [][32]byte{sampleHash}, sampleTime))[sampleHash],
		batching.Used{InHour: 2, InAll: 2})
}

func writeSampleSignatures(n *protectedNode) {
	t, ctx, stored := n.t, n.t.Context(), n.store.Signing()
	signature := signing.PutSignature{
		ID: sampleHash, Key: sampleName, Value: slices.Repeat([]byte{1}, 32), Chain: [][]byte{n.selfSigned(1, sampleEnd).Raw},
		At: sampleTime,
	}

	n.commit(signing.Begin{ID: sampleHash, Key: [32]byte{1}, At: sampleTime})
	expect.Equal(t, "whether the attempt is open", read(stored.Signature(ctx, sampleHash)).Open, false)
	done := n.ledger.Head().Size
	n.commit(signature)
	expect.Equal(t, "the signature", read(stored.Signature(ctx, sampleHash)).PutSignature, signature)
	expect.Equal(t, "its entry", read(stored.SignatureEntry(ctx, signature.Value)), done)

	n.commit(signing.PutList{JSON: []byte("{}"), At: sampleTime})
	n.commit(signing.PutChecks{Subjects: [][32]byte{{1}}, By: "ada", At: sampleTime})
	n.commit(signing.PutMismatches{Subject: sampleHash, Approver: "ada", Matching: []int{1}, Differing: []int{2}, Expires: sampleEnd})
	expect.Equal(t, "the mismatches", read(stored.Mismatches(ctx, sampleHash)), []admin.Mismatch{{Position: 2, Approver: "ada"}})
}

func writeSampleJobs(n *protectedNode) {
	due := func() []jobs.Job { return read(n.store.Jobs().DueJobs(n.t.Context(), sampleName, sampleTime, 9)) }
	var taken, held bool
	var dropped int64

	n.commit(jobs.Put{Kind: sampleName, Key: "a/1", RunAt: sampleTime})
	n.commit(jobs.Put{Kind: sampleName, Key: "a/1", RunAt: sampleTime, Again: true})
	job := due()[0]
	n.commit(jobs.Claim{Job: job, Node: "first", Until: sampleEnd, Taken: &taken})
	job.Claims++
	n.commit(jobs.Renew{Job: job, Until: sampleEnd, Held: &held})
	expect.Equal(n.t, "whether the job was taken and held", []bool{taken, held}, []bool{true, true})

	n.commit(jobs.Retry{Job: job, At: sampleTime, RunAt: sampleEnd})
	expect.Equal(n.t, "the due jobs after a failure", len(due()), 0)
	n.commit(jobs.Resume{Kind: sampleName, Targets: []string{"a"}, At: sampleTime, Dropped: &dropped}, jobs.Sweep{})
	expect.Equal(n.t, "the due jobs after a restart", len(due()), 1)
}

func writeSampleOthers(n *protectedNode) {
	t, ctx := n.t, n.t.Context()

	notify := []audit.RowChange{jobs.Put{Kind: "notification", Key: "1", RunAt: sampleTime}}
	n.commit(notifications.PutTrouble{Subject: sampleName, At: sampleTime, Then: notify})
	n.commit(notifications.TouchTrouble{Subject: sampleName, At: sampleEnd}, notifications.EndTrouble{Subject: "other"})
	expect.Equal(t, "when the trouble was seen", read(n.store.Notifications().StoredTroubles(ctx))[0].Seen, sampleEnd)

	n.must(n.decide())
	n.must(n.ledger.Session(ctx, audit.Session{Requester: sampleName, Client: "192.0.2.7"}))

	n.commit(witness.PutCosigned{Witnesses: []string{sampleName}, Note: "note"})
	expect.Equal(t, "the cosigned notes", read(n.store.Witnesses().CosignedNotes(ctx)), map[string]string{sampleName: "note"})

	invitation := devices.Invitation{
		ID: sampleName, Password: sampleHash, Names: []string{"printer"}, Created: sampleTime, Expires: sampleEnd,
		Entry: n.ledger.Head().Size,
	}
	n.commit(devices.PutInvitation{Invitation: invitation})
	expect.Equal(t, "the invitation", read(n.store.Invitations().ByID(ctx, sampleName)), invitation)

	signer := read(ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))))
	certificate := &ssh.Certificate{
		Key: signer.PublicKey(), Serial: 16, CertType: ssh.HostCert, ValidPrincipals: []string{sampleName},
		ValidAfter: uint64(sampleTime.Unix()), ValidBefore: uint64(sampleEnd.Unix()),
	}
	n.must(certificate.SignCert(rand.Reader, signer))
	n.commit(sshca.PutCertificate{Certificate: sshca.Certificate{Certificate: certificate, Entry: 1}})
	read(n.ledger.Append(ctx, audit.Event(audit.OpSSHRevoke, nil), sshca.PutRevocation{}))
}
