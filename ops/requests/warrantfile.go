package requests

import (
	"encoding/json"
	"os"

	"chancery/admin"
	"chancery/internal/exit"
	"chancery/internal/safefile"
)

// WarrantFile is a request for a restore, a recovery or a replacement with the officers' votes: they sign without a
// server, as there is none.
type WarrantFile struct {
	Parameters json.RawMessage `json:"parameters"`
	Warrant    admin.Warrant   `json:"warrant"`
	Lost       []byte          `json:"lost,omitempty"` // of a recovery: the entries and serials that its parameters name by digest
}

// Save replaces the file at path.
func (w *WarrantFile) Save(path string) error {
	b, err := w.Text()
	if err != nil {
		return err
	}
	return safefile.Write(path, b, 0o600)
}

// Text returns the content of the file.
func (w *WarrantFile) Text() ([]byte, error) {
	b, err := json.MarshalIndent(w, "", "  ")
	return append(b, '\n'), err
}

// ReadWarrantFile reads a request with its votes so far. It verifies none of them.
func ReadWarrantFile(path string) (*WarrantFile, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var w WarrantFile
	if err := json.Unmarshal(b, &w); err != nil {
		return nil, exit.Errorf(exit.Usage,
			"%s is not a request file from chancery hsm restore, hsm replace or audit recover", path)
	}
	return &w, nil
}
