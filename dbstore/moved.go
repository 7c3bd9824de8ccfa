package dbstore

import (
	"errors"
	"io/fs"
	"os"

	"chancery/internal/exit"
)

// MovedSuffix is appended to the path of a SQLite database to name a marker file. While that file exists, the database can only be read,
// because the CA has moved to PostgreSQL or is moving there.
const MovedSuffix = ".moved"

// ErrMoved means that a SQLite database has the marker of [MovedSuffix].
var ErrMoved = errors.New("was moved to PostgreSQL")

// CheckNotMoved returns [ErrMoved] for a SQLite database that has the marker, even if the database itself has been deleted.
func CheckNotMoved(file string) error {
	_, err := os.Lstat(file + MovedSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	return exit.Errorf(exit.Config, "the database %s %w; put PostgreSQL's URL in the database setting. If the move was interrupted, "+
		"repeat chancery config move-database, or delete %s to stay on SQLite", file, ErrMoved, file+MovedSuffix)
}
