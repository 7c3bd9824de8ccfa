package rates

import (
	"errors"
	"testing"

	"chancery/test/kit/inject/filefaults"
)

func TestUseThatCannotBeCountedIsRefused(t *testing.T) {
	folder := newFolder(t)

	filefaults.EachFault(t, "Open and Take", func() error {
		c, err := Open(folder, "alpha")
		if err != nil {
			return err
		}
		return errors.Join(c.Take("a", 1, 1000, noon), c.Close())
	})
}
