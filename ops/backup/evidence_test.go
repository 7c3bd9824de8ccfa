package backup

import (
	"context"
	"errors"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/ca"
	"chancery/hsmstore"
	"chancery/test/kit/expect"
)

type settingRows map[string][]byte

func (rows settingRows) Settings(_ context.Context, prefix string) (map[string][]byte, error) {
	found := map[string][]byte{}
	for name, value := range rows {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			found[rest] = value
		}
	}
	return found, nil
}

func TestOwnDiskIsRememberedUntilTheTokenIsSeenElsewhere(t *testing.T) {
	rows := settingRows{}
	read := func() Evidence {
		e, err := ReadEvidence(t.Context(), rows)
		expect.ErrorIs(t, "ReadEvidence", err, nil)
		return e
	}

	for _, onOwnDisk := range []bool{false, true, true, false, true} {
		for _, row := range read().SightingRows("far", onOwnDisk) {
			rows[row.(ca.PutSetting).Name] = row.(ca.PutSetting).Value
		}
		expect.Equal(t, "whether it was last seen on the CA's disk", read().OnOwnDisk["far"], onOwnDisk)
	}
	expect.Equal(t, "the rows, one for each change", len(rows), 3)
}

func TestFailedVerificationIsRememberedUntilOnePasses(t *testing.T) {
	rows := settingRows{}
	read := func() Evidence {
		e, err := ReadEvidence(t.Context(), rows)
		expect.ErrorIs(t, "ReadEvidence", err, nil)
		return e
	}
	verified := func(checks []hsmstore.BackupCheck, err error) string {
		if failure, conclusive := resultOf(checks, err); conclusive {
			for _, row := range read().verificationRows("far", failure) {
				rows[row.(ca.PutSetting).Name] = row.(ca.PutSetting).Value
			}
		}
		return read().Failures["far"]
	}
	good, bad := []hsmstore.BackupCheck{{Key: "root", OK: true}}, []hsmstore.BackupCheck{{Key: "root", Why: "no KEK"}}

	for range 4 { // until the numbers of the rows have two digits
		expect.Equal(t, "after a good one", verified(good, nil), "")
		expect.Equal(t, "after a bad key", verified(bad, nil), "root: no KEK")
		expect.Equal(t, "with the token in its safe", verified(nil, hsmstore.ErrTokenUnavailable), "root: no KEK")
		expect.Equal(t, "without the audit log", verified(nil, audit.ErrUnavailable), "root: no KEK")
		expect.Equal(t, "after an error", verified(nil, errors.New("wiped")), "wiped")
		expect.Equal(t, "after the same error", verified(nil, errors.New("wiped")), "wiped")
	}
	expect.Equal(t, "the number of rows", len(rows), 11)
}
