package sets

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"time"
)

// Each set and each update comes with the audit log's newest checkpoint, which is not encrypted. The server cannot read its own backups,
// but it can verify these signatures. So it can tell a backup that proves a later history from a file that anybody could have written.
//
// The checkpoints that a recovery has abandoned are authentic too. So the file begins with a line that binds its checkpoint to the time of
// its set and the number of recoveries before that, with a MAC under the database secret.

const checkpointsFolder = "checkpoints"

func checkpointFile(note string, recoveries int, made time.Time, secret []byte) []byte {
	mac := hmac.New(sha256.New, secret)
	fmt.Fprintf(mac, "chancery backup checkpoint\n%d %d\n%s", recoveries, made.Unix(), note)
	return fmt.Appendf(nil, "%x\n%s", mac.Sum(nil), note)
}

// checkpointName names the checkpoint that goes with the nth update of a set, or with the set itself if n is 0.
func checkpointName(set string, n int) string {
	return path.Join(set, checkpointsFolder, fmt.Sprintf("%06d", n))
}

// copySuffix names the second copy of an update's checkpoint, which may be the only proof of a rollback.
const copySuffix = "-copy"

// Checkpoint is a signed note that a backup holds.
type Checkpoint struct {
	Note string
	Set  string
	Made time.Time // of the set
}

// checkpointsOf returns the names of a set's checkpoints, newest first. A set of 0.4.0 has none.
func checkpointsOf(ctx context.Context, place Place, set string) (names []string, err error) {
	folder := path.Join(set, checkpointsFolder)
	files, err := place.List(ctx, folder)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	slices.Sort(files)
	for _, name := range slices.Backward(files) {
		if !isTemporary(name) {
			names = append(names, path.Join(folder, name))
		}
	}
	return names, nil
}

// isTemporary tells other files in the folder of checkpoints from the checkpoints.
func isTemporary(name string) bool { return name < "0" || name > "9999999" }
