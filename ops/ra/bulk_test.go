package ra_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/internal/refusal"
	"chancery/ops/ra"
	"chancery/test/kit/expect"
)

var someKey = strings.Repeat("ab", 32)

func search() ra.Search {
	return ra.Search{Text: "example", At: time.Now(), Limit: 10}
}

// crowded has two certificates, of which one caller may revoke only one without approval.
func crowded() *fixture {
	f := newFixture()
	f.RevokeAlone = 1
	f.add("issuing", false)
	f.add("issuing", false)
	return f
}

func TestRevokingAKeyNeedsAnUnlimitedRole(t *testing.T) {
	f := newFixture()
	_, err := f.RevokeKey(t.Context(), limited, someKey, superseded)
	wantForbidden(t, err, rbac.RevokeCertificates)

	must(f.RevokeKey(t.Context(), unlimited, someKey, superseded))
	expect.Equal(t, "revocations", len(f.bulk), 1)
}

func TestEachSerialIsChecked(t *testing.T) {
	f := newFixture()
	f.twin(f.add("issuing", false), "other")
	outcome := must(f.RevokeSerials(t.Context(), limited, []string{"a0"}, wholeKey))

	may := f.bulk[0].May
	expect.Equal(t, "the check of an own certificate", may(f.certs[0]), nil)
	wantRefusal(t, may(f.add("other", false)), refusal.NotFound)
	wantRefusal(t, may(f.add("issuing", true)), refusal.NeedsApproval)

	if outcome.Exposed != 1 || len(outcome.SameKey) != 0 {
		t.Errorf("outcome = %+v, want the unreadable twin counted but not listed", outcome)
	}
}

func TestSelectionLeavesOutWhatTheCallerMayNotRevoke(t *testing.T) {
	f := newFixture()
	f.add("issuing", false)
	f.add("issuing", true)
	f.add("other", false)
	expect.Equal(t, "selected", must(f.Select(t.Context(), reader, search())).Number, 1)
}

func TestOnlyCountedSearchResultsAreRevoked(t *testing.T) {
	f := newFixture()
	counted := f.add("issuing", false)
	must(must(f.Select(t.Context(), limited, search())).Revoke(t.Context(), ca.KeyCompromise))

	check := f.bulk[0].Counted
	expect.Equal(t, "the check of a counted certificate", check(counted), nil)
	if err := check(f.add("issuing", false)); !errors.As(err, &ra.UncountedError{}) {
		t.Errorf("the check of a later certificate = %v, want UncountedError", err)
	}
}

func TestIncompleteSelectionIsNotRevoked(t *testing.T) {
	f := crowded()
	selection := must(f.Select(t.Context(), limited, ra.Search{Text: "example", At: time.Now(), Limit: 1}))
	_, err := selection.Revoke(t.Context(), ca.Superseded)
	wantRefusal(t, err, refusal.Invalid)
}

func TestManyCertificatesNeedApproval(t *testing.T) {
	for alone, needsApproval := range map[int]bool{0: false, 1: true, 2: false} {
		f := crowded()
		f.RevokeAlone = alone
		outcome := must(must(f.Select(t.Context(), limited, search())).Revoke(t.Context(), ca.Superseded))

		if requested := outcome.Request != nil; requested != needsApproval || (len(f.bulk) == 0) != needsApproval {
			t.Errorf("limit %d: requested %t, %d revocations; want requested: %t", alone, requested, len(f.bulk), needsApproval)
		}
	}
}

func TestRefusedRequestRecordsNoList(t *testing.T) {
	f := crowded()
	revoke := func(by admin.Caller) error {
		_, err := must(f.Select(t.Context(), by, search())).Revoke(t.Context(), ca.Superseded)
		return err
	}

	expect.ErrorIs(t, "an officer's unsigned request", revoke(officer), ra.ErrMustSign)
	wantForbidden(t, revoke(ssoUser), rbac.Propose)

	f.roomErr = errors.New("too many requests")
	expect.ErrorIs(t, "a request without room", revoke(limited), f.roomErr)
	_, err := must(f.Select(t.Context(), officer, search())).Draft(t.Context(), ca.Superseded)
	expect.ErrorIs(t, "a draft without room", err, f.roomErr)

	expect.Equal(t, "lists, requests and revocations", len(f.lists)+len(f.proposed)+len(f.bulk), 0)
}

func TestOfficersAreNotAskedToRevokeLess(t *testing.T) {
	f := crowded()
	limitedSearch := search()
	limitedSearch.Only = true

	_, err := must(f.Select(t.Context(), limited, limitedSearch)).Revoke(t.Context(), ca.KeyCompromise)
	wantRefusal(t, err, refusal.Invalid)
	expect.Equal(t, "requests", len(f.proposed), 0)
}

func TestEscapedCertificatesNeedAnUnlimitedRole(t *testing.T) {
	f := newFixture()
	_, err := f.Escaped(t.Context(), limited.Principal)
	wantForbidden(t, err, rbac.RevokeCertificates)
	_, err = f.RevokeEscaped(t.Context(), limited, "")
	wantForbidden(t, err, rbac.RevokeCertificates)

	must(f.RevokeEscaped(t.Context(), unlimited, ""))
	expect.Equal(t, "revocations", len(f.bulk), 1)
}

func TestOnlyItsAuthorSubmitsADraft(t *testing.T) {
	f := crowded()
	draft := must(must(f.Select(t.Context(), officer, search())).Draft(t.Context(), ca.Superseded))
	expect.Equal(t, "the check for its author", f.CheckRevocationDraft(t.Context(), officer.Principal, *draft), nil)

	another := officer.Principal
	another.Name = "ada"
	wantForbidden(t, f.CheckRevocationDraft(t.Context(), another, *draft), rbac.RevokeCertificates)
}
