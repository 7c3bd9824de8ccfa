package trust

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"chancery/formats"
)

// OnlyASignature is the text of the error for a detached signature that came without its file.
const OnlyASignature = "this is a detached signature; give the file that was signed, with this one as its signature"

type onlyASignatureError struct{ cause error }

func (onlyASignatureError) Error() string   { return OnlyASignature }
func (e onlyASignatureError) Unwrap() error { return e.cause }

// explainUnsigned rewords the error for a file without a readable signature, if its name or first line shows that it is a signature itself.
func explainUnsigned(f *os.File, err error) error {
	if !errors.Is(err, formats.ErrUnsigned) && !errors.Is(err, formats.ErrMalformed) {
		return err
	}
	const armour = "-----BEGIN PGP SIGNATURE-----"
	head := make([]byte, len(armour))
	n, _ := f.ReadAt(head, 0) // a shorter file has no armour
	if string(head[:n]) == armour || strings.EqualFold(filepath.Ext(f.Name()), ".p7s") {
		return onlyASignatureError{err}
	}
	if strings.EqualFold(filepath.Ext(f.Name()), ".aab") {
		return fmt.Errorf("add --format jar to check the signature inside an app bundle; without that flag: %w", err)
	}
	return err
}
