package signing

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"slices"

	"chancery/audit"
	"chancery/formats"
	"chancery/formats/registry"
	"chancery/internal/refusal"
	"chancery/signing/release"
)

// The server checks uploaded files against what a requester says about them. It keeps no file, only a note of the check.

// CheckOrder asks the server to derive the statements of a file that follows. Its order has no statement. If that names a release,
// the file is one of its packages, and the server derives the statement of that package with its content signed.
type CheckOrder struct {
	Order
	Recipe release.Recipe
	File   release.File
}

// CheckUpload checks a requester's file. Errors: as for [Signer.Sign] and [Spool.Keep].
func (s *Signer) CheckUpload(ctx context.Context, o CheckOrder, u Upload) error {
	// Refuse what can be refused before the upload.
	key, err := s.Show(ctx, o.Key)
	if err != nil {
		return err
	}
	if err := o.File.Check(); err != nil {
		return refusal.New(refusal.BadStatement, "/file", "%v", err)
	}
	if err := o.Recipe.CheckChoices(s.cfg.Now()); err != nil {
		return refusal.New(refusal.BadStatement, "/recipe", "%v", err)
	}
	if err := s.checkFile(ctx, key, o.Order, o.File); err != nil {
		return err
	}

	u.Name = o.File.Name
	u.Most = key.Policy.MaxSize
	file, err := s.cfg.Spool.Keep(u)
	if err != nil {
		return err
	}
	defer file.Close()

	var subjects [][32]byte
	if o.Release != nil {
		subjects, err = s.derivePackage(ctx, o, file.File)
	} else {
		subjects, err = s.deriveFile(key, o, file.File)
	}
	if err != nil {
		return refusalOfFile(o.File.Name, err)
	}
	return s.checks.note(ctx, byServer, subjects...)
}

// refusalOfFile turns what is wrong with a file into a refusal that names it. Other errors pass.
func refusalOfFile(name string, err error) error {
	if release.IsFaultOfFile(err) {
		return refusal.New(refusal.BadStatement, "/file", "%s: %s", audit.Text(name, 200), audit.Text(err.Error(), 1000))
	}
	return full(err)
}

// deriveFile checks a file, and returns the subjects that it confirms: the file itself in a list with this recipe, and each of its orders.
func (s *Signer) deriveFile(key *KeyView, o CheckOrder, content *os.File) ([][32]byte, error) {
	recipe := key.complete(o.Recipe, o.Order)
	if err := recipe.Check(o.File, content, s.cfg.Spool.workspace()); err != nil {
		return nil, err
	}

	subjects := [][32]byte{fileSubject(recipe.Identity(), o.File)}
	for statement := range o.File.Statements() {
		o.Statement = statement
		order, err := o.digest()
		if err != nil {
			return nil, err
		}
		subjects = append(subjects, order)
	}
	return subjects, nil
}

// fileSubject names a file of a list. The recipe is part of it, because approvers read there what else a signature would add.
func fileSubject(recipe [32]byte, f release.File) [32]byte {
	file := f.Identity()
	return audit.Digest("signing-file", slices.Concat(recipe[:], file[:]))
}

// derivePackage puts the signatures of its content into an approved package, and returns the ID of the signature that is due for
// the result. So the approval of the unsigned package covers that signature, and no other.
func (s *Signer) derivePackage(ctx context.Context, o CheckOrder, content *os.File) ([][32]byte, error) {
	list := o.Release.list
	format := registry.ByName(o.File.Format())
	if o.File.Package == nil || format == nil || !list.files[o.File.Identity()] {
		return nil, refusal.New(refusal.AgainstPolicy, "/file",
			"this file was not approved in request %s; it has changed since, or the options have", o.Release.id)
	}

	rebuilt, err := s.cfg.Spool.namedScratch(content.Name())
	if err != nil {
		return nil, err
	}
	defer rebuilt.Close()

	signatures := func(inner formats.Statement) ([]byte, error) { return s.madeInRelease(ctx, o.Order, inner) }
	if err := list.Recipe.Rebuild(rebuilt, o.File.Package, content, signatures, s.cfg.Spool.workspace()); err != nil {
		return nil, err
	}
	prepared, err := list.Recipe.ForPackage().Prepare(rebuilt, format)
	if err != nil {
		return nil, err
	}

	o.Statement = prepared.Statement()
	order, err := o.digest()
	return [][32]byte{o.Release.signatureID(order)}, err
}

// madeInRelease returns the signature that an order's release has got for a statement.
func (s *Signer) madeInRelease(ctx context.Context, o Order, statement formats.Statement) ([]byte, error) {
	o.Statement = statement
	order, err := o.digest()
	if err != nil {
		return nil, err
	}

	sig, err := s.earlierSignature(ctx, o.Release.signatureID(order), order)
	if err != nil {
		return nil, err
	}
	if sig == nil {
		return nil, refusal.New(refusal.WrongState, "/file", "collect the signatures of a package's content before its own")
	}

	// Whatever the row holds becomes part of a signed package, so it must be what the audit log has recorded.
	done, err := audit.DecodeLeaf(sig.Receipt.Leaf)
	if err != nil {
		return nil, err
	}
	if recorded, _ := done.Hash(audit.TagArtefact); recorded != sha256.Sum256(sig.Value) {
		return nil, fmt.Errorf("%w: the stored signature is not that of entry %d", audit.ErrTampered, sig.Receipt.Index)
	}
	return sig.Value, nil
}
