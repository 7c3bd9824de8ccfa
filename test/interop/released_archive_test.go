package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"chancery/audit"
	"chancery/test/kit/await"
	"chancery/test/kit/site"
)

// archiveAtOnce is laid over the settings of a recorded CA, which name only the folder of its archive.
const archiveAtOnce = "archive:\n  after: 2s\n"

// archivesHistory moves all that a running CA has done so far to an archive in its folder. Releases before 0.3.0 have none.
func archivesHistory(s *site.KMS) {
	s.T.Helper()
	s.Stop()
	folder := filepath.Join(s.Dir, "archive")
	s.Check(os.Mkdir(folder, 0o700))
	addSettings(s.Site, filepath.Join(s.Dir, "chancery.yaml"), fmt.Sprintf("archive:\n  folder: %s\n", folder))
	addSettings(s.Site, s.OverlayFile, archiveAtOnce)

	s.Start()
	archiveAll(s)
}

// archiveAll fills the last tile of the ledger, as only whole tiles move, and waits until the earlier entries are archived.
func archiveAll(s *site.KMS) {
	s.T.Helper()
	ctx := s.T.Context()
	filler := s.Machine("filler-"+s.Now().Format("150405"), "sealer")
	db := s.Database()
	size := must1(db.Head(ctx)).Size
	db.Close()

	// An encryption writes two entries.
	for range (audit.TileWidth - size%audit.TileWidth + 1) / 2 {
		filler.Do("transit/encrypt/orders", members{"plaintext": site.Plaintext})
	}

	await.Until(s.T, "the entries have left the database", func() bool {
		db := s.Database()
		defer db.Close()
		history := db.History()
		return must1(history.Size(ctx)) >= size && len(must1(history.Unfinished(ctx))) == 0
	})
}

// continuesArchive finds an encryption in the archive of a release, adds to that archive, and verifies the whole.
func continuesArchive(s *site.KMS) {
	s.T.Helper()
	if trace := s.Command(0, "audit", "list", "--ciphertext", filepath.Join(s.Dir, oldReport)); !strings.Contains(trace, "app") {
		s.T.Errorf("the trace of the report does not name the account app, which encrypted it:\n%s", trace)
	}

	archiveAll(s)
	s.Stop()
	s.Command(0, "audit", "verify", "--config", s.OverlayFile)
}
