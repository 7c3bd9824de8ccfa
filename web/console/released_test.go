package console_test

import (
	"testing"

	. "chancery/test/kit/consoletest"
	"chancery/test/released"
)

// Bookmarks, and links in messages and tickets, lead to their pages.
func TestReleasedAddresses(t *testing.T) {
	now := map[string][]string{}
	for _, r := range NewFixture(t).Routes() {
		now[r.Path] = []string{}
		if r.Get {
			now[r.Path] = append(now[r.Path], "GET")
		}
		if r.Post {
			now[r.Path] = append(now[r.Path], "POST")
		}
	}

	released.List{File: "console.txt", Thing: "the console's address %s", Part: "%s of the console's address %s"}.Check(t, now)
}
