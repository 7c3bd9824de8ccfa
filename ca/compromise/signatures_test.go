package compromise_test

import (
	"context"
	"crypto/sha256"
	"iter"
	"testing"
	"time"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/compromise"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

// releaseKey is a key with three versions, of which the first two have signed. Each of its reads is a point of package inject.
type releaseKey struct{}

var versionNames = []string{"release", "release.v2", "release.v3"}

func hashOf(version string) [32]byte { return sha256.Sum256([]byte(version)) }

func (releaseKey) PurposeOf([32]byte) audit.Purpose { return audit.PurposeCode }

func (releaseKey) Keys() (keys []hsmstore.KeyInfo) {
	for i, name := range versionNames {
		record := hsmstore.KeyRecord{Name: name, SPKI: []byte(name), Purpose: audit.PurposeCode, Algorithm: "P-256"}
		record.CreationEntry = uint64(i)
		keys = append(keys, hsmstore.KeyInfo{KeyRecord: record})
	}
	return keys
}

func (releaseKey) InForce(context.Context) (*policy.Set, error) {
	schedule := []byte(`{"purpose": "code", "algorithm": "P-256", "versions": 3}`)
	return policy.NewSet(policy.Document{Kind: versions.PolicyKind, Name: "release", JSON: schedule}), inject.Point("the policies")
}

func (releaseKey) Exposed(_ context.Context, key [32]byte, _ time.Time) iter.Seq2[*ca.Certificate, error] {
	return func(yield func(*ca.Certificate, error) bool) {
		yield(&ca.Certificate{Serial: string(key[:])}, inject.Point("the certificates"))
	}
}

func (releaseKey) Find(context.Context, uint64, audit.Filter, int) (audit.FoundPage, error) {
	signature := func(version, requester string, ended audit.Kind) audit.Found {
		var fields audit.Fields
		fields.Hash(audit.TagKey, hashOf(version))
		fields.Text(audit.TagRequester, requester)
		return audit.Found{Leaf: audit.Leaf{Kind: audit.KindIntent, Op: audit.OpCMS, Fields: fields.Sorted()}, Ended: ended}
	}

	return audit.FoundPage{Found: []audit.Found{
		signature("release", "ada", audit.KindDone),
		signature("release", "bob", audit.KindDone),
		signature("release.v2", "bob", audit.KindDone),
		signature("release.v3", "cy", audit.KindFailed),
	}}, inject.Point("the audit log")
}

func newService() *compromise.Service {
	fileName := func(context.Context, uint64) (string, error) { return "app.exe", inject.Point("the file's name") }
	return &compromise.Service{HSM: releaseKey{}, Revoker: releaseKey{}, Policies: releaseKey{}, AuditLog: releaseKey{}, FileName: fileName}
}

func TestPreviewByNameCoversTheVersionsThatHaveSigned(t *testing.T) {
	var found *compromise.Preview
	err := inject.EachFault(t, "Preview", func() (err error) {
		found, err = newService().Preview(t.Context(), compromise.Request{
			KeyName: inject.Name("release"), Signatures: true, Limit: 2, MaySee: func(*ca.Certificate) bool { return true },
		})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	covered := map[string]bool{}
	for _, version := range found.Versions {
		covered[version.Name] = version.Covered
	}
	expect.Equal(t, "the covered versions", covered, map[string]bool{"release": true, "release.v2": true, "release.v3": false})
	expect.Equal(t, "the number of certificates", len(found.Certificates), 2)
	expect.Equal(t, "the signatures in all, and those listed", []int{found.Signed.Total, len(found.Signed.Newest)}, []int{3, 2})
	expect.Equal(t, "the requesters", found.Signed.Requesters, []compromise.Requester{
		{Name: "bob", Signatures: 2}, {Name: "ada", Signatures: 1},
	})
}

func TestOtherVersionsAreThoseThatHaveSigned(t *testing.T) {
	var others []compromise.Version
	err := inject.EachFault(t, "OtherVersions", func() (err error) {
		others, err = newService().OtherVersions(t.Context(), hashOf("release"))
		return err
	})
	if err != nil || len(others) != 1 || others[0].Name != "release.v2" {
		t.Errorf("OtherVersions = %+v, %v; want release.v2", others, err)
	}
}
