package approve

import (
	"cmp"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	"chancery/admin/quorum"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/plaintext"
)

// FindKey completes the flags of the officer who signs: with the key in a development folder, or both from the connection.
func FindKey(r *client.Remote, officer, key *string) {
	if *key != "" || r.Resolve() != nil { // sending reports that error
		return
	}
	if *officer != "" && r.Dir != "" {
		*key = filepath.Join(r.Dir, "officers", filepath.Base(*officer)+".pem")
	}
	if *officer == "" {
		*officer, *key = r.Signer()
	}
}

// votingHint says how the officers approve a request. In development it has their lines, ready to paste.
func votingHint(r *client.Remote, a *Proposal) string {
	line := "  " + command.Program() + " approve sign " + a.ID
	if r.Dir == "" {
		return fmt.Sprintf("Each of them approves in the console, or with a CLI key:\n\n  %s/console/approvals/%s\n%s --officer NAME "+
			"--officer-key FILE\n\n", strings.TrimSuffix(r.Server, "/"), url.PathEscape(a.ID), line)
	}

	folder := ""
	if r.Dir != command.DevDir {
		folder = " --dir " + plaintext.ShellQuote(r.Dir)
	}

	keys, _ := filepath.Glob(filepath.Join(r.Dir, "officers", "*.pem"))
	var lines strings.Builder
	for _, key := range keys {
		if name := strings.TrimSuffix(filepath.Base(key), ".pem"); a.Requester != quorum.OfficerRequester(name) {
			lines.WriteString(line + " --officer " + plaintext.ShellQuote(name) + folder + "\n")
		}
	}

	return "To approve it:\n\n" + cmp.Or(lines.String(), line+" --officer NAME --officer-key FILE"+folder+"\n") + "\n"
}
