package signer

import (
	"net/url"
	"testing"

	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// The command reads both databases as the server's user, and still changes a configuration file that only root may write.
func TestDatabaseMovesBehindASigner(t *testing.T) {
	t.Parallel()
	p := site.NewWithSigner(t)
	p.Found()
	p.S.Stop()

	target := pgcluster.New(t).Database()
	socketFolder := must(url.Parse(target)).Query().Get("host")
	program.Must(t, nil, "chmod", "o+x", socketFolder)

	expect.Contains(t, "the move", asRoot(p, 0, "config", "move-database", target), "names the new database")
	p.Database = target
	p.Start()
	asRoot(p, 0, "audit", "verify")
}
