package approve

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/api"
	"chancery/audit"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/signing"
	"chancery/signing/release"
	"chancery/signing/signapi"
)

// maxShownFiles bounds the files that are shown before a vote. approve show lists them all.
const maxShownFiles = 20

// fetchList fetches the files of a release, and requires them to have the hash that the approvers sign.
func (a *Proposal) fetchList(ctx context.Context, r *client.Remote) (*release.List, error) {
	p, err := signing.SignRelease.Decode(a.Parameters)
	if err != nil {
		return nil, exit.With(exit.Verify, err)
	}

	// The list is decoded strictly below.
	answer, err := r.GetBytes(ctx, api.Query[api.Raw](signapi.ShowRelease.For(a.ID)))
	if err != nil {
		return nil, err
	}
	list, err := release.Decode(answer)
	if err != nil {
		return nil, exit.With(exit.Verify, err)
	}

	encoded, err := list.Encode()
	if err != nil {
		return nil, exit.With(exit.Verify, err)
	}
	if fmt.Sprintf("%x", sha256.Sum256(encoded)) != p.List || list.Signatures() != p.Signatures {
		return nil, exit.Errorf(exit.Verify, "request %s: the server sent another list of files; do not sign, and tell the officers",
			a.ID)
	}

	if err := a.checkReleaseTerms(p.Key, list); err != nil {
		return nil, exit.Errorf(exit.Verify, "request %s: %w; do not sign it, and tell the other officers", a.ID, err)
	}
	return list, nil
}

// checkReleaseTerms derives again what a signer would sign under the request. So files that match the list match its terms too.
func (a *Proposal) checkReleaseTerms(key string, list *release.List) error {
	canonical, err := quorum.CanonicalParameters(a.Parameters)
	if err != nil {
		return err
	}
	t, err := approvalterms.Of(a.Action, canonical)
	if err != nil {
		return err
	}
	return signing.CheckReleaseTerms(key, list, t)
}

// showFiles prints the files of a release, if the request is for a release. The files of an old request may be gone.
func (a *Proposal) showFiles(ctx context.Context, w io.Writer, r *client.Remote) error {
	if a.Action != admin.SignRelease {
		return nil
	}

	list, err := a.fetchList(ctx, r)
	if err != nil && a.State != admin.Pending && exit.Code(err) != exit.Verify {
		return plaintext.Printf(w, "files      %s\n", err)
	}
	if err != nil {
		return err
	}
	if err := a.printList(w, list, len(list.Files)); err != nil {
		return err
	}
	return a.printMismatches(ctx, w, r, nil)
}

// printList prints the first files of a list as sha256sum would, and what the requester has chosen. Hashes that nobody checks are left out.
func (a *Proposal) printList(w io.Writer, list *release.List, most int) error {
	p, err := signing.SignRelease.Decode(a.Parameters)
	if err != nil {
		return err
	}

	var b bytes.Buffer
	line := func(indent string, f release.File) {
		format := cmp.Or(f.Format(), "content only")
		if p.CheckedBy == audit.Unchecked {
			plaintext.Printf(&b, "%s%s (%s)\n", indent, f.Name, format)
		} else {
			plaintext.Printf(&b, "%s%x  %s (%s, %d bytes)\n", indent, f.SHA256(), f.Name, format, f.Size())
		}
		if details := f.Details(); details != "" {
			plaintext.Printf(&b, "%s  its signature says: %s\n", indent, details)
		}
	}

	plaintext.Printf(&b, "files      %d, named by the requester:\n", len(list.Files))
	for _, f := range list.Files[:min(most, len(list.Files))] {
		line("  ", f)
		for _, inner := range f.Inside() {
			line("    ", inner)
		}
	}
	if hidden := len(list.Files) - most; hidden > 0 {
		plaintext.Printf(&b, "  and %d more, which chancery approve show lists\n", hidden)
	}

	var counts []string
	formats := list.Formats()
	for _, name := range slices.Sorted(maps.Keys(formats)) {
		counts = append(counts, fmt.Sprintf("%d %s", formats[name], plaintext.Visible(name)))
	}
	plaintext.Printf(&b, "formats    %s\n", strings.Join(counts, ", "))

	for _, choice := range list.Recipe.Choices() {
		plaintext.Printf(&b, "signed with %s\n", choice)
	}

	_, err = w.Write(b.Bytes())
	return err
}

// reviewFiles shows the files of a request before a vote, and checks the voter's own copies at paths. It reports whether it has
// derived all that would be signed.
func (a *Proposal) reviewFiles(ctx context.Context, w io.Writer, r *client.Remote, paths []string) (checked bool, err error) {
	var list *release.List
	switch {
	case a.Action == admin.SignRelease:
		if list, err = a.fetchList(ctx, r); err == nil {
			err = a.printList(w, list, maxShownFiles)
		}
	case len(paths) == 0:
		return false, nil
	case a.Action == admin.SignFile:
		list, err = a.listOfOneFile()
	default:
		err = exit.Errorf(exit.Usage, "request %s signs no files; omit --file", a.ID)
	}
	if err != nil {
		return false, err
	}

	if len(paths) == 0 {
		return false, cmp.Or(a.printMismatches(ctx, w, r, nil), a.refuseUnchecked())
	}

	result, err := confirmAll(ctx, list, paths)
	if err := errors.Join(err, a.printMismatches(ctx, w, r, &result)); err != nil {
		return false, fmt.Errorf("%w; nothing was signed", err)
	}

	plaintext.Printf(w, "checked    here: all that would be signed follows from your files\n")
	return a.Action == admin.SignRelease, nil
}

// printMismatches shows the files of a release that differ from any approver's copy, after it has reported the voter's own result.
func (a *Proposal) printMismatches(ctx context.Context, w io.Writer, r *client.Remote, own *release.Result) (err error) {
	if a.Action != admin.SignRelease {
		return nil
	}

	var all signapi.MismatchList
	if own != nil && a.State == admin.Pending && !command.IsDryRun(ctx) {
		all, err = r.Post(ctx, signapi.ReportMismatches.For(a.ID), *own)
	} else {
		all, err = r.Get(ctx, signapi.ListMismatches.For(a.ID))
	}

	for _, m := range all.Mismatches {
		plaintext.Printf(w, "warning    %s DIFFERS from the copy of %s; do not approve\n",
			m.Name, m.Approver)
	}
	return err
}

// refuseUnchecked keeps a voter from signing that the files were checked, when they were not.
func (a *Proposal) refuseUnchecked() error {
	p, err := signing.SignRelease.Decode(a.Parameters)
	if err != nil {
		return err
	}
	if p.CheckedBy != audit.CheckedByApprovers {
		return nil
	}

	return exit.Errorf(exit.Usage, "the policy of key %s requires you to check the files: add --file with each file, or with their folder",
		p.Key)
}

// listOfOneFile describes a request for a single signature. Such a request has no recipe, so it can be confirmed only for the formats whose
// statement depends on nothing but the file and the statement's own fields.
func (a *Proposal) listOfOneFile() (*release.List, error) {
	o, err := signing.SignFile.Decode(a.Parameters)
	if err != nil {
		return nil, exit.With(exit.Verify, err)
	}
	if !slices.Contains(timelessFormats, o.Statement.Format) {
		return nil, exit.Errorf(exit.Usage, "a request for one file in the format %s cannot be checked; "+
			"the key's policy needs checked: true, or the requester --upload", o.Statement.Format)
	}

	return &release.List{
		Recipe: release.Recipe{Hash: o.Statement.Hash, Fields: o.Statement.Fields, Replace: true},
		Files:  []release.File{{Name: "the file of the request", Statement: &o.Statement}},
	}, nil
}

var timelessFormats = []string{"pe", "msi", "cab", "powershell", "cms"}

// confirmAll requires each file of a list to follow from one of the files at or below paths. Other files there do not matter.
func confirmAll(ctx context.Context, list *release.List, paths []string) (release.Result, error) {
	comparison := list.Compare()
	compare := func(path string) error { return cmp.Or(compareFile(comparison, path), ctx.Err()) }
	for _, path := range paths {
		if err := eachFile(path, compare); err != nil {
			return comparison.Result(), err
		}
	}

	result := comparison.Result()
	unconfirmed := len(list.Files) - len(result.Matching)
	if unconfirmed == 0 {
		return result, nil
	}

	first := 0
	for first < len(result.Matching) && result.Matching[first] == first {
		first++
	}

	missing := list.Files[first]
	text := fmt.Sprintf("%s with the SHA-256 %x", plaintext.Visible(missing.Name), missing.SHA256())
	if unconfirmed > 1 {
		text += fmt.Sprintf(", nor %d more of the request's files", unconfirmed-1)
	}
	return result, exit.Errorf(exit.Verify, "your files, which must be the unsigned ones, do not include %s", text)
}

// eachFile visits a file, or the regular files below a folder.
func eachFile(path string, visit func(path string) error) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return visit(path)
	}

	return fs.WalkDir(os.DirFS(path), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if !entry.Type().IsRegular() {
			return nil
		}
		return visit(filepath.Join(path, name))
	})
}

func compareFile(comparison *release.Comparison, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()

	err = comparison.Add(path, f, release.Workspace{})
	if errors.Is(err, release.ErrOtherFile) {
		return exit.Errorf(exit.Verify, "%s has the SHA-256 that the request states, but the request would sign something else: "+
			"reject it, unless you have renamed the file", path)
	}
	if err != nil {
		return exit.Errorf(exit.Verify, "%s: %w", path, err)
	}
	return nil
}
