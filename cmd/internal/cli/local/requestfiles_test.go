package local

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/admin/quorum"
	"chancery/internal/exit"
	"chancery/ops/requests"
)

func TestRequestIsNotWrittenThroughAnotherUsersLink(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root opens the file early")
	}

	dir := t.TempDir()
	link, target := filepath.Join(dir, "request.json"), filepath.Join(dir, "target")
	if err := errors.Join(os.Symlink(target, link), os.Lchown(link, 1, 1)); err != nil {
		t.Fatal(err)
	}

	files := requestFiles{request: link}
	if err := files.openAsRoot(); exit.Code(err) != exit.Usage {
		t.Errorf("opening the link: %v", err)
	}
	if _, err := os.Stat(target); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("its target: %v", err)
	}
}

func TestSignedRequestIsKept(t *testing.T) {
	path := filepath.Join(t.TempDir(), "request.json")
	signed := requests.SignedApprovalFile{
		Parameters: []byte("{}"), SignedApproval: quorum.SignedApproval{Proposal: []byte("x"), Votes: []quorum.VoteRecord{{}}},
	}
	var notes strings.Builder
	if err := errors.Join(signed.Save(path), makeRoom(path, &notes)); err != nil {
		t.Fatal(err)
	}

	kept, err := filepath.Glob(path + "*")
	if err != nil {
		t.Fatal(err)
	}
	if len(kept) != 1 || kept[0] == path || !strings.Contains(notes.String(), kept[0]) {
		t.Errorf("the files are %v, and it said %q", kept, notes.String())
	}
}
