package release

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"

	"chancery/formats"
	"chancery/formats/container"
	"chancery/formats/registry"
)

// ErrOtherFile means that a description does not follow from the file that it claims to be of.
var ErrOtherFile = errors.New("what would be signed does not follow from this file")

// IsFaultOfFile reports whether an error of [Recipe.Check] is caused by the file or its description, and not by the machine that checks.
func IsFaultOfFile(err error) bool {
	faults := []error{
		ErrOtherFile, container.ErrSigned,
		formats.ErrMalformed, formats.ErrUnsupported, formats.ErrStatement, formats.ErrUnsigned, formats.ErrTampered,
	}
	return slices.ContainsFunc(faults, func(fault error) bool { return errors.Is(err, fault) })
}

// Check derives the statements of a file again, and compares them with its description. Errors: ErrOtherFile, and errors from
// [formats.Format.Prepare].
func (r Recipe) Check(claim File, content *os.File, work Workspace) error {
	if claim.Package == nil {
		_, err := r.prepareAsClaimed(*claim.Statement, content)
		return err
	}

	archive, err := openAsClaimed(claim.Package, content)
	if err != nil {
		return err
	}

	for _, inner := range claim.Package.Files {
		err := work.withExtracted(archive, inner.Name, func(f *os.File) error {
			own, err := EmbeddedFormat(f, []string{inner.Format()})
			if own == nil {
				return cmp.Or(err, ErrOtherFile)
			}

			_, err = r.prepareAsClaimed(*inner.Statement, f)
			return err
		})
		if err != nil {
			return err
		}
	}
	return r.checkOwnSignature(claim.Package, content)
}

// checkOwnSignature refuses a package that cannot take this key's signature, as when it has another key's signature and Replace is not set.
func (r Recipe) checkOwnSignature(p *Package, content *os.File) error {
	if p.Format == "" {
		return nil
	}

	format := registry.ByName(p.Format)
	if format == nil {
		return fmt.Errorf("%w: the format %.32q", formats.ErrUnsupported, p.Format)
	}
	_, err := r.ForPackage().Prepare(content, format)
	return err
}

// prepareAsClaimed prepares a file in the format of a statement, and requires exactly that statement to come of it.
func (r Recipe) prepareAsClaimed(claim formats.Statement, f *os.File) (formats.Prepared, error) {
	format := registry.ByName(claim.Format)
	if format == nil {
		return nil, fmt.Errorf("%w: the format %.32q", formats.ErrUnsupported, claim.Format)
	}

	prepared, err := r.Prepare(f, format)
	if err != nil {
		return nil, err
	}
	if StatementIdentity(prepared.Statement()) != StatementIdentity(claim) {
		return nil, ErrOtherFile
	}
	return prepared, nil
}

// openAsClaimed opens a package that must have the hash and the size of its description.
func openAsClaimed(claim *Package, content *os.File) (*container.Package, error) {
	sum, size, err := formats.Identify(content)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(sum, claim.SHA256) || size != claim.Size {
		return nil, ErrOtherFile
	}
	return container.Open(content)
}

// Match returns the positions of the files that claim the SHA-256 of content: the files that follow from it, and the files that do not. If
// there are only the latter, the error says why.
func (l *List) Match(content *os.File, work Workspace) (confirmed, refuted []int, err error) {
	sum, _, err := formats.Identify(content)
	if err != nil {
		return nil, nil, err
	}

	var failure error
	verdicts := map[[32]byte]error{} // a release may have many copies of one file
	for i, claim := range l.Files {
		if !bytes.Equal(claim.SHA256(), sum) {
			continue
		}

		verdict, known := verdicts[claim.reading()]
		if !known {
			verdict = l.Recipe.Check(claim, content, work)
			verdicts[claim.reading()] = verdict
		}

		switch {
		case verdict == nil:
			confirmed = append(confirmed, i)
		case IsFaultOfFile(verdict):
			failure = verdict
			refuted = append(refuted, i)
		default:
			return nil, nil, verdict
		}
	}

	if len(confirmed) == 0 {
		return nil, refuted, failure
	}
	return confirmed, refuted, nil
}
