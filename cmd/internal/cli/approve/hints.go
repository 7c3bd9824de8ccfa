package approve

import (
	"cmp"
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/quorum"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/plaintext"
	"chancery/signing"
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
	lines := ""
	for _, key := range keys {
		if name := strings.TrimSuffix(filepath.Base(key), ".pem"); a.Requester != quorum.OfficerRequester(name) {
			lines += line + " --officer " + plaintext.ShellQuote(name) + folder + "\n"
		}
	}

	return "To approve it:\n\n" + cmp.Or(lines, line+" --officer NAME --officer-key FILE"+folder+"\n") + "\n"
}

var (
	digests = regexp.MustCompile(`\s*\S*[0-9a-f]{32,}\S*`)
	verbs   = strings.NewReplacer("-", " ", "member", "HSM", "machines", "service accounts", "roster", "people", "make", "create")
)

// summary says on one line, in the released words, what a request is for. chancery approve show has what the officers sign.
func summary(a adminapi.Approval) string {
	if p, err := signing.SignRelease.Decode(a.Parameters); err == nil && a.Action == admin.SignRelease {
		return fmt.Sprintf("sign a release with key %s (signatures: %d)", p.Key, p.Signatures)
	}
	if len(a.Acts) == 0 {
		return a.Action
	}
	verb, rest, _ := strings.Cut(digests.ReplaceAllString(a.Acts[0], ""), " ")
	text := strings.TrimSpace(verbs.Replace(verb) + " " + strings.Replace(rest, " sealing ", " encryption ", 1))
	if len(a.Acts) > 1 {
		text += fmt.Sprintf(" (and %d more)", len(a.Acts)-1)
	}
	return text
}
