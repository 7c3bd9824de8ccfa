package requests

import (
	"encoding/json"
	"os"

	"chancery/admin/quorum"
	"chancery/internal/exit"
	"chancery/internal/safefile/userfile"
	"chancery/internal/textfile"
)

// SignedApprovalFile is a request for a restore, a recovery or a replacement with the officers' votes: they sign without a server, as none
// is running.
type SignedApprovalFile struct {
	Parameters     json.RawMessage       `json:"parameters"`
	SignedApproval quorum.SignedApproval `json:"warrant"`
	// of a recovery: the entries and serials that its parameters name by digest
	Lost []byte `json:"lost,omitempty"`

	// Replacement is the request to replace lost HSMs directly after this recovery. The officers sign both in one step.
	Replacement *SignedApprovalFile `json:"replacement,omitempty"`
}

// Parts returns the requests in the file, in the order in which they are carried out.
func (w *SignedApprovalFile) Parts() []*SignedApprovalFile {
	if w.Replacement == nil {
		return []*SignedApprovalFile{w}
	}
	return []*SignedApprovalFile{w, w.Replacement}
}

// Save replaces the file at path.
func (w *SignedApprovalFile) Save(path string) error {
	b, err := w.Text()
	if err != nil {
		return err
	}
	return RequestFile(path).Write(b)
}

// RequestFile describes the file of a request.
func RequestFile(path string) userfile.Output {
	isRequest := func(text []byte) bool {
		w, ok := ParseSignedApprovalFile(text)
		return ok && len(w.SignedApproval.Proposal) > 0
	}
	return userfile.Output{Path: path, Kind: &userfile.Kind{Name: "a request", Matches: isRequest}, Mode: userfile.Private}
}

// Text returns the content of the file.
func (w *SignedApprovalFile) Text() ([]byte, error) {
	b, err := json.MarshalIndent(w, "", "  ")
	return append(b, '\n'), err
}

// ReadSignedApprovalFile reads a request with its votes so far. It verifies none of them.
func ReadSignedApprovalFile(path string) (*SignedApprovalFile, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}

	w, ok := ParseSignedApprovalFile(b)
	if !ok {
		return nil, exit.Errorf(exit.Usage,
			"%s is not a request file from chancery recover", path)
	}
	return w, nil
}

// ParseSignedApprovalFile is [ReadSignedApprovalFile] for a file's content. Officers pass that around by mail, so an editor may have saved
// it.
func ParseSignedApprovalFile(b []byte) (w *SignedApprovalFile, ok bool) {
	w = &SignedApprovalFile{}
	if err := json.Unmarshal(textfile.Text(b), w); err != nil {
		return nil, false
	}

	// A third request would be neither shown nor carried out.
	hasThird := w.Replacement != nil && w.Replacement.Replacement != nil
	return w, !hasThird
}
