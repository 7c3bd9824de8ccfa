package signlimit_test

import (
	"fmt"
	"testing"

	"chancery/admin/signlimit"
	"chancery/test/kit/expect"
)

func TestEveryMessageOfABatchIsChecked(t *testing.T) {
	set := must(signlimit.NewSet(lab()))
	good := tbs(withHost("a.lab.example"))

	for host, reason := range map[string]string{"b.lab.example": "", "vault.lab.example": `the name "vault.lab.example"`} {
		for position := range 3 {
			batch := [][]byte{good, good, good}
			batch[position] = tbs(withHost(host))
			_, err := set.Check(signlimit.Request{Key: "issuing", Form: signlimit.OfCertificate, Messages: batch}, clock)
			expect.Outcome(t, fmt.Sprintf("%s at position %d", host, position), err, reason)
		}
	}
}
