package auditwhy

import (
	"io"
	"testing"

	"chancery/test/kit/expect"
)

func TestAttemptsOfABatchAreNotGivenToOneUse(t *testing.T) {
	use := keyUse{Members: map[string]uint64{"beta": 2}, Intent: 57}
	row := func() string {
		rows := table{out: io.Discard}
		use.memberRow(&rows, "beta")
		return rows.String()
	}

	expect.Equal(t, "the row of one use", row(), "HSM          beta, asked 2 times to sign\n")

	use.Position = new(0)
	expect.Equal(t, "the row of a batch", row(), "HSM          beta, asked 2 times for the whole batch of entry 57\n")
}
