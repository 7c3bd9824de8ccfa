package local

import (
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"testing"

	"chancery/test/kit/expect"
)

func TestGroupOfTheTokensIsTheOwnerOfTheirFolder(t *testing.T) {
	// Root can give the folder to another group, which tells the folder's group from the group of the process.
	gid := os.Getgid()
	if os.Getuid() == 0 {
		gid = 1
	}
	want, err := user.LookupGroupId(strconv.Itoa(gid))
	if err != nil {
		t.Skip(err)
	}
	folder := t.TempDir()
	if err := os.Chown(folder, -1, gid); err != nil {
		t.Skip(err)
	}

	got, err := tokensGroup(folder)
	expect.ErrorIs(t, "tokensGroup", err, nil)
	expect.Equal(t, "the group", got, want)
}

func TestMissingTokenFolderNamesBothPackages(t *testing.T) {
	_, err := tokensGroup(filepath.Join(t.TempDir(), "tokens"))
	expect.Error(t, "tokensGroup", err, "apt-get install softhsm2")
	expect.Error(t, "tokensGroup", err, "dnf install softhsm")
}

func TestServiceJoinsNoGroupWithOtherPrivileges(t *testing.T) {
	for _, c := range []struct {
		user    string
		group   user.Group
		refusal string
	}{
		{signerUser, user.Group{Gid: "105", Name: "softhsm"}, ""},
		{signerUser, user.Group{Gid: "990", Name: "ods"}, ""},
		{serverUser, user.Group{Gid: "990", Name: "ods"}, ""},
		{serverUser, user.Group{Gid: "991", Name: serverUser}, ""},
		{signerUser, user.Group{Gid: "991", Name: serverUser}, "must not join"},
		{serverUser, user.Group{Gid: "992", Name: signerUser}, "must not join"},
		{signerUser, user.Group{Gid: "0", Name: "root"}, "must not join"},
		{serverUser, user.Group{Gid: "0", Name: "root"}, "must not join"},
	} {
		expect.Outcome(t, c.user+" joining "+c.group.Name, preparation{user: c.user}.checkMayJoin(&c.group), c.refusal)
	}
}
