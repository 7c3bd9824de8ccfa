package statelog

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

func readText(t *testing.T, text string) (*Account, error) {
	path := userListAccount(t)
	check(t, os.WriteFile(path, []byte(text), 0o600))
	return Read(path)
}

func chainOf(first *officertest.Officers, changes ...quorum.UserListChange) protocol.UserListChain {
	return protocol.NewUserListChain(first.Ledger, first.UserList.Digest(), changes)
}

func approvalOf(t *testing.T, by *officertest.Officers, chain protocol.UserListChain) protocol.Approval {
	return protocol.Approval{Acts: []string{"act"}, Session: "one", SignedApproval: by.SignedApproval(t, 9, "act"), UserListChain: chain}
}

// withFirstLimits returns a delivery whose entry 0 names signing limits.
func withFirstLimits(chain protocol.UserListChain) protocol.Delivery {
	allowance := signlimit.Allowance{Keys: []string{"orders"}, PerHour: 10, Use: signlimit.Encryption}
	limits := signlimit.Entries{"encryption orders": {Version: 1, Allowances: []signlimit.Allowance{allowance}}}
	act := quorum.FirstSigningLimitsAct(limits.Digest())
	return protocol.Delivery{UserListChain: chain, FirstSigningLimits: limits, Genesis: []string{act}}
}

func TestLineWithAMalformedNumberIsDamaged(t *testing.T) {
	root := strings.Repeat("ab", 32)
	for line, reason := range map[string]string{
		"spent aa one 5":                  "",
		"spent aa one x":                  "line 2 is damaged",
		"recovered 5 7 aa " + root + " 9": "",
		"recovered 5 x aa":                "line 2 is damaged",
		"recovered 5 7 aa " + root + " x": "line 2 is damaged",
	} {
		_, err := readText(t, "sealed\n"+line+"\n")
		expect.Outcome(t, line, err, reason)
	}
}

func TestEachPINHasItsOwnSetsOfShares(t *testing.T) {
	a, err := readText(t, "drawn a\nsplit a\ndrawn b\ndrawn user c\ndrawn user d\n")
	check(t, err)
	expect.Equal(t, "the sets", a.Split, map[protocol.PINOf]ShareSets{
		protocol.PINOfSO:   {Current: "a", Drawn: []string{"b"}},
		protocol.PINOfUser: {Drawn: []string{"c", "d"}},
	})
}

func TestLimitsOfASession(t *testing.T) {
	officers := officertest.New(t)
	m := approvalOf(t, officers, chainOf(officers))

	expect.Boundary(t, "the length of its name", 128, 129, func(length int) error {
		m.Session = strings.Repeat("s", length)
		return acceptOn(userListAccount(t), m, officers.Now)
	})

	m.Session = "one"
	account := userListAccount(t)
	begun := officers.Now.Truncate(time.Second)
	check(t, acceptOn(account, m, begun))
	expect.Boundary(t, "its lifetime", 2*time.Hour, 2*time.Hour+1, func(age time.Duration) error {
		return acceptOn(account, m, begun.Add(age))
	})
}

func TestUnreadableStateLogAllowsNothing(t *testing.T) {
	officers := officertest.New(t)
	n := newNode(t)
	setup := protocol.Setup{Journal: filepath.Join(n.folder.Journals(), "m1"), Folder: n.folder}
	check(t, os.WriteFile(setup.Authority(), []byte("unknown\n"), 0o600))

	_, err := Accept(setup, approvalOf(t, officers, chainOf(officers)), officers.Now)
	expect.Error(t, "Accept", err, "is damaged")
	expect.Error(t, "Deliver", n.found(protocol.Delivery{}), "is damaged")
	expect.Error(t, "Resolve", Resolve(n.folder, quorum.Resolution{}), "is damaged")
	expect.Error(t, "LearnUserList", LearnUserList(n.folder, chainOf(officers), true), "is damaged")

	check(t, os.Remove(setup.Authority()))
	check(t, os.Mkdir(setup.Account(), 0o700))
	_, err = Accept(setup, approvalOf(t, officers, chainOf(officers)), officers.Now)
	expect.ErrorIs(t, "Accept with a folder as the token's state log", err, syscall.EISDIR)

	expect.Error(t, "Deliver without a folder", Deliver(n.folder+"/missing", protocol.Delivery{}, true), "creating the signer's account")
}

// A symbolic link into a missing folder reads as an empty state log, and cannot be written.
func TestApprovalIsNotAcceptedUnlessItIsRecorded(t *testing.T) {
	officers := officertest.New(t)
	for name, pathOf := range map[string]func(protocol.Setup) string{"token": protocol.Setup.Account, "node": protocol.Setup.Authority} {
		n := newNode(t)
		setup := protocol.Setup{Journal: filepath.Join(n.folder.Journals(), "m1"), Folder: n.folder}
		check(t, os.Symlink("missing/file", pathOf(setup)))

		_, err := Accept(setup, approvalOf(t, officers, chainOf(officers)), officers.Now)
		expect.Error(t, "Accept with an unwritable state log of the "+name, err, "writing the .mandates file")

		token, err := Read(setup.Account())
		check(t, err)
		expect.Equal(t, "whether genesis is over", token.Sealed, false)
	}
}

func TestDecisionThatCannotBeWrittenDoesNotCount(t *testing.T) {
	first := officertest.New(t)
	change, _ := first.Succeed(t, 1, officertest.Without("ada"))
	adoption := adopts(t, first, 2, "key")
	unwritable := func(n node) *Account {
		a, err := Read(n.folder.Authority())
		check(t, err)
		a.path = filepath.Join(t.TempDir(), "missing", "file")
		return a
	}

	for name, d := range map[string]protocol.Delivery{
		"a user list":       {UserListChain: chainOf(first)},
		"an act of genesis": {Ledger: chainOf(first).Ledger, Genesis: []string{adoptionOf("key")}},
		"signing limits":    withFirstLimits(protocol.UserListChain{Ledger: chainOf(first).Ledger}),
	} {
		a := unwritable(newNode(t))
		expect.ErrorIs(t, "Found with "+name, a.Found(d), fs.ErrNotExist)
		expect.Equal(t, "what counts after "+name, []any{a.Ledger, a.UserList, a.Approved(adoptionOf("key")), a.HasSigningLimits},
			[]any{"", "", false, false})
	}

	for name, d := range map[string]protocol.Delivery{
		"a user list":  {UserListChain: chainOf(first, change)},
		"a resolution": {UserListChain: chainOf(first), Resolutions: []quorum.Resolution{adoption}},
	} {
		n, _ := foundedNode(t, first)
		a := unwritable(n)
		expect.ErrorIs(t, "Receive with "+name, a.Receive(d), fs.ErrNotExist)
		expect.Equal(t, "the user list after "+name, a.Tenure.InForce(), first.UserList.Digest())
		expect.Equal(t, "the resolutions after "+name, len(a.resolved), 0)
	}
}

func TestMalformedOrForgedDeliveryIsRefused(t *testing.T) {
	first := officertest.New(t)
	change, _ := first.Succeed(t, 1, officertest.Without("ada"))
	forged := adopts(t, first, 2, "key")
	forged.SignedApproval.Votes = forged.SignedApproval.Votes[:1]

	for reason, edit := range map[string]func(*protocol.Delivery){
		`"users" is not a digest`:  func(d *protocol.Delivery) { d.UserList = "users" },
		`"ledger" is not a digest`: func(d *protocol.Delivery) { d.Ledger = "ledger" },
		`"other" is not a digest`: func(d *protocol.Delivery) {
			d.Ledger = "other"
			d.Changes = nil
			d.Resolutions = []quorum.Resolution{forged}
		},
		quorum.ErrNotGranted.Error(): func(d *protocol.Delivery) { d.Resolutions = []quorum.Resolution{forged} },
	} {
		d := protocol.Delivery{UserListChain: chainOf(first, change)}
		edit(&d)
		expect.Error(t, "Found", newNode(t).found(d), reason)
	}

	n, _ := foundedNode(t, first)
	err := n.receive(protocol.Delivery{UserListChain: chainOf(first, change), Resolutions: []quorum.Resolution{forged}})
	expect.ErrorIs(t, "a forged resolution at the end of a tenure", err, quorum.ErrNotGranted)
}

func TestFoundingChecksTheChainAgainstTheStateLogAndFromItsStart(t *testing.T) {
	first := officertest.New(t)
	change, second := first.Succeed(t, 1, officertest.Without("ada"))
	forged := change
	forged.SignedApproval.Votes = forged.SignedApproval.Votes[:1]

	for name, chain := range map[string]protocol.UserListChain{"an older list": chainOf(first), "a forged past": chainOf(first, forged)} {
		a, err := Read(userListAccount(t, second.UserList.Digest()))
		check(t, err)
		expect.ErrorIs(t, name, a.Found(protocol.Delivery{UserListChain: chain}), quorum.ErrNotGranted)
	}
}

func TestUserListsAreLearnedOneGrantAtATime(t *testing.T) {
	first := officertest.New(t)
	one, second := first.Succeed(t, 1, officertest.Without("ada"))
	two, _ := second.Succeed(t, 2, addOfficer(t, "dan"))
	n, _ := foundedNode(t, first)
	elsewhere := chainOf(first)
	elsewhere.Ledger = quorum.HexHash([32]byte{9})

	expect.Error(t, "another audit log", LearnUserList(n.folder, elsewhere, true), "the signer serves audit log")
	expect.Error(t, "other officers", LearnUserList(n.folder, chainOf(officertest.New(t)), true), "or different")
	expect.Error(t, "no grant", LearnUserList(n.folder, chainOf(first, one), false), "has not granted")
	expect.Error(t, "two changes", LearnUserList(n.folder, chainOf(first, one, two), true), "has not granted")
	expect.ErrorIs(t, "one change", LearnUserList(n.folder, chainOf(first, one), true), nil)
	expect.Equal(t, "the user list in force", knows(t, n.folder.Authority()), quorum.HexHash(second.UserList.Digest()))
}

func TestDamagedSigningLimitsAreNeitherUsedNorReplaced(t *testing.T) {
	officers := officertest.New(t)
	for text, reason := range map[string]string{"{}": "it is empty", `{"a":{"unknown":1}}`: `unknown object member name "unknown"`} {
		n := newNode(t)
		check(t, os.WriteFile(filepath.Join(n.folder.Journals(), signingLimitsFile), []byte(text), 0o600))

		_, _, err := SigningLimitsOf(n.folder).Current()
		expect.Error(t, "Current", err, reason)
		expect.Error(t, "Found", n.found(withFirstLimits(chainOf(officers))), reason)
	}
}

func TestSigningLimitsKeepOnlyTheirCurrentFileOpen(t *testing.T) {
	d := withFirstLimits(chainOf(officertest.New(t)))
	n := newNode(t)
	limits := SigningLimitsOf(n.folder)

	var files []*os.File
	for range 2 {
		check(t, n.found(d))
		_, _, err := limits.Current()
		check(t, err)
		files = append(files, limits.file)
	}

	expect.ErrorIs(t, "closing the replaced file", files[0].Close(), os.ErrClosed)
	limits.Close()
	expect.ErrorIs(t, "closing the current file", files[1].Close(), os.ErrClosed)
}

func TestApprovalWithTooFewVotesIsRefusedForThatReason(t *testing.T) {
	officers := officertest.New(t)
	m := approvalOf(t, officers, chainOf(officers))
	m.SignedApproval.Votes = m.SignedApproval.Votes[:1]

	_, _, cause := m.SignedApproval.Check(officers.Ledger, officers.UserList.Digest(), officers.Now)
	expect.Error(t, "Accept", acceptOn(userListAccount(t), m, officers.Now), cause.Error())
}
