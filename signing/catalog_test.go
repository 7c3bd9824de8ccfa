package signing_test

import (
	"context"
	"slices"
	"testing"

	"chancery/api/rbac"
	"chancery/signing"
	"chancery/test/kit/expect"
)

// twoKeys has the keys release and other, with one signature each.
type twoKeys struct{}

func (twoKeys) List(context.Context) ([]signing.KeyView, error) {
	return []signing.KeyView{{Name: "other"}, {Name: "release"}}, nil
}

func (twoKeys) Show(_ context.Context, name string) (*signing.KeyView, error) {
	return &signing.KeyView{Name: name}, nil
}

func (twoKeys) Newest(_ context.Context, _ uint64, _ int, may func(string) bool) ([]signing.Made, uint64, error) {
	all := []signing.Made{{Key: "other"}, {Key: "release"}}
	return slices.DeleteFunc(all, func(m signing.Made) bool { return !may(m.Key) }), 0, nil
}

func TestCatalogShowsOnlyTheCallersKeys(t *testing.T) {
	catalog := signing.Catalog{Source: twoKeys{}}
	by := signerOf("release", "ci")
	ctx := t.Context()

	if keys := must(catalog.Keys(ctx, by)); len(keys) != 1 || keys[0].Name != "release" {
		t.Errorf("Keys = %v, want only release", keys)
	}
	expect.Equal(t, "Key(release)", must(catalog.Key(ctx, by, "release")).Name, "release")

	_, err := catalog.Key(ctx, by, "other")
	expect.Error(t, "Key(other)", err, string(rbac.SignDocuments))

	signatures, _, err := catalog.Signatures(ctx, by, 0, 10)
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "Signatures", signatures, []signing.Made{{Key: "release"}})
}
