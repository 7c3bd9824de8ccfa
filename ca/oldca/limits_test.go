package oldca_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/ca/oldca"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/filefaults"
	"chancery/test/kit/tier"
)

func writeRecords(t *testing.T, content string) (path string) {
	path = filepath.Join(t.TempDir(), "records")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestLineOfADumpIsLimited(t *testing.T) {
	const table = "COPY public.certificatedata (serialnumber, status) FROM stdin;\n1\t20\n\\.\n"

	for size, reason := range map[int]string{8 << 20: "", 8<<20 + 1: "records:1: a line is longer than 8 MiB"} {
		_, err := firstOf(oldca.EJBCA, writeRecords(t, strings.Repeat("-", size-1)+"\n"+table))
		expect.Outcome(t, fmt.Sprint("a line of ", size, " bytes"), err, reason)
	}
}

func TestMembersAreReadTwoLevelsDeep(t *testing.T) {
	expect.Boundary(t, "the depth of the serial", 2, 3, func(depth int) error {
		_, err := firstOf(oldca.CFSSL, writeRecords(t, strings.Repeat(`{"a": `, depth)+`{"serial": "1"`+strings.Repeat("}", depth+1)))
		return err
	})
}

func TestNestedMemberThatMaySayRevokedIsNotOverruled(t *testing.T) {
	for record, reason := range map[string]string{
		`{"serial": "1a", "old": {"revoked_at": "last winter"}, "revoked_at": "never"}`: "disagree about a revocation",
		`{"serial": "1a", "old": {"status": "revoked"}, "status": "good"}`:              "disagree about a revocation",
		`{"serial": "1a", "old": {"revoked_at": "never"}, "revoked_at": "never"}`:       "",
	} {
		_, err := firstOf(oldca.CSV, writeRecords(t, record))
		expect.Outcome(t, record, err, reason)
	}
}

func TestColumnRevokedDecidesBeforeTheStatus(t *testing.T) {
	c, err := firstOf(oldca.CSV, writeRecords(t, "serial,revoked,status\n1a,yes,hold\n"))
	expect.ErrorIs(t, "Read", err, nil)
	expect.Equal(t, "the reason", c.Reason, 0)
}

func TestFolderOfCertificatesReportsEachFault(t *testing.T) {
	path := writeRecords(t, crlListing(t, 1))
	filefaults.EachFault(t, "Read", func() error {
		_, err := firstOf(oldca.PEM, path)
		return err
	}, "os.statOrZero") // ReadFile needs the size only as a hint
}

func TestStateIsAProvinceOnlyIfItIsShorterThanAnyStatusWord(t *testing.T) {
	for state, want := range map[string]bool{"yes": false, "hold": true} {
		c, err := firstOf(oldca.CSV, writeRecords(t, "serial,status,state\n1a,good,"+state+"\n"))
		expect.ErrorIs(t, "Read", err, nil)
		expect.Equal(t, "whether the state "+state+" revokes", !c.RevokedAt.IsZero(), want)
	}
}

func TestMalformedTableIsRefusedWholeAndByName(t *testing.T) {
	_, err := firstOf(oldca.CFSSL, writeRecords(t, `{"serial": "1"} {"serial`))
	expect.Error(t, "JSON whose second record is cut off", err, "records: record 2")

	_, err = firstOf(oldca.CSV, writeRecords(t, "serial,cancelled\n1a,\n"))
	expect.Error(t, "an unknown column", err, `records: line 1: the column "cancelled"`)
}

func TestFileOfCertificatesIsLimitedTo256MiB(t *testing.T) {
	tier.WithoutRace(t)
	path := writeRecords(t, "")

	for size, want := range map[int64]bool{256 << 20: false, 256<<20 + 1: true} {
		expect.ErrorIs(t, "making a sparse file", os.Truncate(path, size), nil)

		_, err := firstOf(oldca.PEM, path)
		isTooLarge := strings.Contains(fmt.Sprint(err), "not a file of at most 256 MiB")
		expect.Equal(t, fmt.Sprint("whether ", size, " bytes are too many"), isTooLarge, want)
	}
}
