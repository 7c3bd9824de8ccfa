package sessions_test

import (
	"fmt"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/admin/sessions"
	"chancery/test/kit/expect"
)

func TestSessionExpiresWhenIdleOrOld(t *testing.T) {
	now := time.Now()

	for _, c := range []struct {
		age, idle time.Duration
		want      bool
	}{
		{sessions.MaxAge - time.Second, sessions.IdleTimeout - time.Second, false},
		{sessions.MaxAge - time.Second, sessions.IdleTimeout, true},
		{sessions.MaxAge, 0, true},
	} {
		s := sessions.Session{Created: now.Add(-c.age), Seen: now.Add(-c.idle)}
		expect.Equal(t, fmt.Sprintf("Ended after %s, idle for %s", c.age, c.idle), s.Ended(now), c.want)
	}
}

func TestTextThatCannotBeStoredOrReadIsAnError(t *testing.T) {
	_, err := sessions.EntryDigest(quorum.UserList{}, quorum.Officer{Name: "\xff"})
	expect.Error(t, "EntryDigest", err, "invalid UTF-8")

	_, err = sessions.EncodeRoles(admin.Principal{User: "\xff"})
	expect.Error(t, "EncodeRoles", err, "invalid UTF-8")

	_, err = sessions.SignedOn("eve", `{"roles":`)
	expect.Error(t, "SignedOn", err, "reading the roles of a session")
}
