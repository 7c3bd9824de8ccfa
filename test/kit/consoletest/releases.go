package consoletest

import (
	"context"

	"chancery/admin"
	"chancery/signing"
	"chancery/signing/release"
)

// fakeReleases gives every request one file, which nobody has checked.
type fakeReleases struct{}

func (fakeReleases) Files(_ context.Context, a *admin.Approval) (admin.ReleaseParameters, *release.List, error) {
	p, _ := admin.DecodeParameters[admin.ReleaseParameters](a.Parameters) // zero for another kind of request
	statement := signing.DigestStatement("sha256", make([]byte, 32))
	return p, &release.List{Files: []release.File{{Name: "setup.exe", Statement: &statement}}}, nil
}

func (fakeReleases) CompareUpload(*release.Comparison, signing.Upload) error { return nil }

func (fakeReleases) RecordUploads(context.Context, *admin.Approval, string, release.Result) error {
	return nil
}

func (fakeReleases) Mismatches(context.Context, *admin.Approval) ([]admin.Mismatch, error) {
	return nil, nil
}

func (fakeReleases) Reviewed(_ context.Context, list *release.List, _ string) ([]bool, error) {
	return make([]bool, len(list.Files)), nil
}

func (fakeReleases) HasReviewedAll(context.Context, *admin.Approval, string) (bool, error) {
	return false, nil
}
