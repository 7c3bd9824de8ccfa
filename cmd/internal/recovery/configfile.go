package recovery

import (
	"errors"
	"fmt"
	"io"
	"os"

	"chancery/cmd/internal/config"
)

// configFile is the file whose section hsm changes when the backup HSM takes over.
type configFile struct {
	path string
	file *os.File // nil if it cannot be written
}

// open comes before the process leaves root.
func (c *configFile) open() {
	c.file, _ = os.OpenFile(c.path, os.O_RDWR, 0) // if it is read-only, the operator is told what to change
}

// takeOver makes the token the only HSM, and says what it did, or what the operator must do instead.
func (c *configFile) takeOver(token string, alone bool) string {
	if err := c.rewrite(token, alone); err != nil {
		return fmt.Sprintf("Before you start the server, change the configuration file: delete the lost HSMs from hsm.members, "+
			"and move %s there from hsm.backups. (%s was not changed: %v.)", token, c.path, err)
	}
	return fmt.Sprintf("%s has %s in hsm.members, in the place of the lost HSMs.", c.path, token)
}

func (c *configFile) rewrite(token string, alone bool) error {
	if c.file == nil {
		return errors.New("it cannot be written")
	}
	defer c.file.Close()

	before, err := io.ReadAll(c.file)
	if err != nil {
		return err
	}
	after, err := config.RewriteForTakeover(before, token, alone)
	if err != nil {
		return err
	}

	// This user may not make a new file in that folder, so the text is written over the old one.
	if _, err := c.file.WriteAt(after, 0); err != nil {
		return err
	}
	if err := c.file.Truncate(int64(len(after))); err != nil {
		return err
	}
	return c.file.Sync()
}
