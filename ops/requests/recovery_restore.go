package requests

import (
	"fmt"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/feature/request"
	"chancery/internal/phrase"
)

// restore starts a new cluster from a backup. Officers decide it while no server runs.
var restore = kind[admin.RestoreParameters]{
	Name:     admin.Restore,
	Acts:     restoreActs,
	Describe: describeRestore,
}

func restoreActs(p admin.RestoreParameters) ([]string, error) {
	manifest, ok := quorum.ParseHash(p.Manifest)
	if !ok {
		return nil, fmt.Errorf("manifest_sha256 %q must be the 64 hex digits of the SHA-256 of the manifest", audit.Text(p.Manifest, 80))
	}
	return []string{quorum.RestoreAct(manifest)}, nil
}

func describeRestore(p admin.RestoreParameters) request.Description {
	return request.Irreversible(phrase.Of("restore %s from the backup of %s", countKeys(p.Keys), p.Made),
		phrase.Of("This starts a new audit log. Unless the old installation is gone or retired, it can also sign with these keys."))
}

func countKeys(n int) phrase.Phrase { return phrase.Count(n, "%s key", "%s keys") }
