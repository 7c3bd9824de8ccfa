package signclient

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/test/kit/expect"
)

var errSent = errors.New("the request was sent")

// rejectingServer fails each request with errSent.
type rejectingServer struct{ Server }

func (rejectingServer) Send(context.Context, api.Operation, string, []byte) (*http.Response, error) {
	return nil, errSent
}

func TestInvalidReleaseIsNotSubmitted(t *testing.T) {
	path := filepath.Join(t.TempDir(), "hello.ps1")
	expect.ErrorIs(t, "WriteFile", os.WriteFile(path, []byte("Write-Output 'hello'\r\n"), 0o600), nil)

	s := &session{cmd: &cobra.Command{}, server: rejectingServer{}, key: &key{}, journal: &journal{}}
	s.key.Formats = []string{"powershell"}
	s.recipe.Hash = "sha256"
	s.options.many = true
	s.options.format = "powershell"

	_, err := s.askForRelease(t.Context(), []*outcome{{path: path}})
	expect.ErrorIs(t, "a valid release", err, errSent)

	s.recipe.Attachments = map[string][]byte{"font": {1}}
	_, err = s.askForRelease(t.Context(), []*outcome{{path: path}})
	expect.Error(t, "a font without a PDF", err, "the release has none")
}
