package statelog

import (
	"fmt"
	"testing"

	"chancery/admin/quorum"
	"chancery/test/kit/expect"
)

func TestRecordedRecoveryStandsForNoOther(t *testing.T) {
	a := Account{recovered: []Recovery{{Size: 3}, {Size: 5, Known: 9}}}
	for recovery, want := range map[quorum.Recovery]bool{
		{Size: 5, Known: 9}:                    true,
		{Size: 3, Known: 9}:                    true, // earlier versions recorded only the size
		{Size: 4, Known: 9}:                    false,
		{Size: 5, Known: 10}:                   false,
		{Size: 5, Known: 9, Root: [32]byte{1}}: false,
	} {
		expect.Equal(t, fmt.Sprint("KnowsRecovery of ", recovery), a.KnowsRecovery(recovery), want)
	}
}
