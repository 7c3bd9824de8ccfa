package statelog

import (
	"testing"

	"chancery/hsmstore/internal/officertest"
	"chancery/test/kit/inject/filefaults"
)

func TestSigningLimitsReportEachFaultOfTheFileSystem(t *testing.T) {
	n := newNode(t)
	check(t, n.found(withFirstLimits(chainOf(officertest.New(t)))))

	filefaults.EachFault(t, "Current", func() error {
		limits := SigningLimitsOf(n.folder)
		defer limits.Close()
		_, _, err := limits.Current()
		return err
	})
}

func TestAcceptReportsEachFaultOfTheFileSystem(t *testing.T) {
	first := officertest.New(t)
	change, second := first.Succeed(t, 1, officertest.Without("ada"))
	m := approvalOf(t, second, chainOf(first, change))

	filefaults.EachFault(t, "Accept", func() error {
		return acceptOn(userListAccount(t, first.UserList.Digest()), m, first.Now)
	}, "userListAccount", "os.statOrZero")
}
