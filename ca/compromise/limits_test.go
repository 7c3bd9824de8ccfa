package compromise_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/compromise"
	"chancery/hsmstore"
	"chancery/test/kit/expect"
)

// auditLog answers every search with a function.
type auditLog func() (audit.FoundPage, error)

func (find auditLog) Find(context.Context, uint64, audit.Filter, int) (audit.FoundPage, error) {
	return find()
}

func intentOf(op audit.Op, version, requester string) audit.Found {
	var fields audit.Fields
	fields.Hash(audit.TagKey, hashOf(version))
	fields.Text(audit.TagRequester, requester)
	return audit.Found{Leaf: audit.Leaf{Kind: audit.KindIntent, Op: op, Fields: fields.Sorted()}, Ended: audit.KindDone}
}

func logWith(found ...audit.Found) auditLog {
	return func() (audit.FoundPage, error) { return audit.FoundPage{Found: found}, nil }
}

func previewByName(t *testing.T, s *compromise.Service) *compromise.Preview {
	t.Helper()
	everything := func(*ca.Certificate) bool { return true }
	found, err := s.Preview(t.Context(), compromise.Request{KeyName: "release", Signatures: true, MaySee: everything})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestKeyThatIsElsewhereHasNoSignaturesToSearch(t *testing.T) {
	s := newService()
	s.HSM = noKeys{releaseKey{}}
	s.Revoker = exposedBy{}

	found, err := s.Preview(t.Context(), compromise.Request{Keys: [][32]byte{{1}}, Signatures: true})
	expect.ErrorIs(t, "Preview", err, nil)
	expect.Equal(t, "the preview", found, &compromise.Preview{KeysElsewhere: 1})
}

func TestRequestersBeyondTheLimitAreCountedTogether(t *testing.T) {
	var found []audit.Found
	for n := range compromise.MaxRequesters + 2 {
		found = append(found, intentOf(audit.OpCMS, "release", strconv.Itoa(n)))
	}
	s := newService()
	s.AuditLog = logWith(found...)

	requesters := previewByName(t, s).Signed.Requesters
	expect.Equal(t, "the number of requesters", len(requesters), compromise.MaxRequesters+1)
	expect.Equal(t, "the busiest", requesters[0], compromise.Requester{Signatures: 2})
}

func TestBatchWhoseUsesCannotBeReadCountsAsOneSignature(t *testing.T) {
	s := newService()
	s.AuditLog = logWith(intentOf(audit.OpOCSPBatch, "release", "ada"))
	expect.Equal(t, "the requesters", previewByName(t, s).Signed.Requesters, []compromise.Requester{{Signatures: 1}})
}

func TestSerialsOfAVersionAreLimited(t *testing.T) {
	s := newService()
	s.Revoker = exposedBy(slices.Repeat([]*ca.Certificate{{Serial: "0a"}}, compromise.MaxCertificates+1))
	expect.Equal(t, "the number of serials", len(previewByName(t, s).Versions[0].Serials), compromise.MaxCertificates)
}

func TestVersionIsUnsearchedIfTheSearchEndsAfterItsCreation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService()
		s.AuditLog = auditLog(func() (audit.FoundPage, error) {
			time.Sleep(time.Minute)
			return audit.FoundPage{Next: 1}, nil
		})

		// The versions were created in the entries 0, 1 and 2.
		for i, version := range previewByName(t, s).Versions {
			expect.Equal(t, fmt.Sprint("whether version ", version.Name, " is unsearched"), version.Unsearched, i == 0)
		}
	})
}

// lastTwoVersions is a cluster that lists only two versions of the key, the newest first.
type lastTwoVersions struct{ releaseKey }

func (k lastTwoVersions) Keys() []hsmstore.KeyInfo {
	all := k.releaseKey.Keys()
	return []hsmstore.KeyInfo{all[2], all[1]}
}

func TestOneOtherVersionIsEnoughToSearch(t *testing.T) {
	s := newService()
	s.HSM = lastTwoVersions{}

	others, err := s.OtherVersions(t.Context(), hashOf("release.v3"))
	expect.ErrorIs(t, "OtherVersions", err, nil)
	expect.Equal(t, "the number of other versions", len(others), 1)
	expect.Equal(t, "the oldest version", previewByName(t, s).Versions[0].Name, "release.v2")
}
