package approve

import (
	"testing"

	"chancery/test/kit/expect"
)

func TestResultIsLabelledInTheWordsOfTheManual(t *testing.T) {
	rows := resultRows([]byte(`{"member": "a", "members": ["a", "b"], "roster": "0f91", "not_after": 7, "steps": [{}]}`))

	expect.Equal(t, "the rows", rows, [][2]string{{"HSM", "a"}, {"HSMs", "a, b"}, {"digest of the users", "0f91"}, {"not after", "7"}})
}
