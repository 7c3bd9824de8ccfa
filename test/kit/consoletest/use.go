package consoletest

import (
	"context"

	"chancery/acme"
	"chancery/signing"
)

type keyLister interface {
	List(ctx context.Context) ([]signing.KeyView, error)
}

// refusingSigner lists keys, and signs with none: signing is tested on a real server.
type refusingSigner struct{ keyLister }

func (refusingSigner) File(context.Context, signing.FileOrder, signing.Upload) (*signing.SignedFile, error) {
	return nil, signing.ErrNoKey
}

func (refusingSigner) Show(context.Context, string) (*signing.KeyView, error) {
	return nil, signing.ErrNoKey
}

// Permitted limits every provisioner to one domain.
func (*fakeOffice) Permitted(context.Context, acme.Binding) ([]string, error) {
	return []string{"10.0.0.0/8", "lab.internal"}, nil
}

func noName(context.Context, uint64) (string, error) { return "", nil }
