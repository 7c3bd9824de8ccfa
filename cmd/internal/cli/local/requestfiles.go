package local

import (
	"errors"
	"os"

	"chancery/internal/ops/acts"
)

// requestFiles are the files of --request and --warrant.
type requestFiles struct {
	file *acts.WarrantFile // of --warrant
	into *os.File          // of --request, where it must be opened before the user changes
}

// openFiles reads the warrant, or as root opens the request's file: both may be inaccessible to the service user.
func (r *requestFiles) openFiles(request, warrant string) (err error) {
	if warrant != "" {
		r.file, err = acts.ReadWarrantFile(warrant)
		return err
	}
	if os.Geteuid() == 0 {
		r.into, err = os.OpenFile(request, os.O_WRONLY|os.O_CREATE, 0o600)
	}
	return err
}

func (r *requestFiles) save(w *acts.WarrantFile, request string) error {
	if r.into == nil {
		return w.Save(request)
	}
	b, err := w.Text()
	if err == nil {
		err = r.into.Truncate(0)
	}
	if err == nil {
		_, err = r.into.Write(b)
	}
	return errors.Join(err, r.into.Sync(), r.into.Close())
}
