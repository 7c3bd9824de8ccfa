package admin_test

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/test/kit/expect"
)

func TestDifferencesListEverythingInTheOrderOfNames(t *testing.T) {
	zoe := quorum.Officer{Name: "zoe", Roles: role(rbac.Auditor), SPKI: []byte("key")}
	ada := quorum.Officer{Name: "ada", Roles: role(rbac.Approver), Passkeys: []quorum.Passkey{{ID: []byte{1}, SPKI: []byte("key")}}}
	before := quorum.UserList{Version: 1, Quorum: 1, Officers: []quorum.Officer{zoe}}
	after := quorum.UserList{
		Version: 2, Quorum: 2, CLI: 1, RPID: rpID, Origins: []string{origin}, Officers: []quorum.Officer{ada},
		Groups: []quorum.Group{{Name: "legal", Quorum: 1, Members: []string{"ada"}}},
	}

	key := fmt.Sprintf("SHA-256 %x", sha256.Sum256([]byte("key")))
	expect.Equal(t, "the differences", admin.Differences(before, after), []admin.Difference{
		{What: "quorum", Before: "1", After: "2"},
		{What: "approvals by CLI key", Before: "0", After: "1"},
		{What: "relying party of passkeys", After: rpID},
		{What: "origins of passkeys", After: origin},
		{What: "officer ada", After: "has access"},
		{What: "roles of officer ada", After: "approver"},
		{What: "passkey of officer ada", After: key},
		{What: "officer zoe", Before: "has access"},
		{What: "roles of officer zoe", Before: "auditor"},
		{What: "CLI key of officer zoe", Before: key},
		{What: "group legal", After: "1 of ada"},
	})
}
