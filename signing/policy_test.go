package signing

import (
	"fmt"
	"testing"
	"time"

	"chancery/admin/policy"
	"chancery/feature"
	"chancery/feature/connect"
	"chancery/test/kit/expect"
)

func TestHoursOfAWholeDay(t *testing.T) {
	p, err := ReadPolicy([]byte(`{"hours": {"days": ["fri"], "from": "00:00", "to": "24:00"}}`))
	if err != nil {
		t.Fatal(err)
	}

	saturday := time.Date(2027, time.January, 2, 0, 0, 0, 0, time.UTC)
	expect.Equal(t, "the first second of Friday", p.Hours.contains(saturday.AddDate(0, 0, -1)), true)
	expect.Equal(t, "the last second of Friday", p.Hours.contains(saturday.Add(-time.Second)), true)
	expect.Equal(t, "Saturday", p.Hours.contains(saturday), false)
}

func TestClaimsOfAPolicy(t *testing.T) {
	tag := Order{Key: "release", Claims: map[string]string{"ref": "refs/tags/v1"}}
	for document, refusal := range map[string]string{
		`{"claims": {"ref": ["refs/tags/v1"]}}`:               "",
		`{"claims": {"ref": ["refs/*/v*"]}, "glob": true}`:    "",
		`{"claims": {"ref": ["refs/heads/*"]}, "glob": true}`: `yours says "refs/tags/v1"`,
		`{"claims": {"ref": ["refs/tags/*"]}}`:                `yours says "refs/tags/v1"`, // an upgrade lets nobody new sign
		`{"claims": {"groups": ["release"]}}`:                 "your credential carries no such claim",
	} {
		p, err := ReadPolicy([]byte(document))
		if err != nil {
			t.Fatal(err)
		}
		expect.Outcome(t, fmt.Sprintf("a tag under %s", document), p.checkClaims(tag), refusal)
	}
}

func TestPolicyRefusesDecidersThatCannotWork(t *testing.T) {
	for text, reason := range map[string]string{
		`{"approvers": {"people": ["rita"], "need": 1}}`:         "",
		`{"approvers": {"people": ["rita"]}}`:                    "from 1 to 1",
		`{"approvers": {"people": ["rita", "rita"], "need": 2}}`: "listed twice",
		`{"approvers": {"people": [], "need": 1}}`:               "people must list",

		`{"builders": ["login:a/*", "login:b/*"]}`:                   "",
		`{"builders": ["login:a/*"]}`:                                "at least two",
		`{"builders": []}`:                                           "at least two",
		`{"builders": ["login:*", "login:b/*"]}`:                     "one caller could be both",
		`{"builders": ["login:b/main", "login:b/*"]}`:                "one caller could be both",
		`{"builders": ["login:a/*", "login:b/*"], "approval": true}`: "take the place of a vote",

		`{"builders": ["login:a/*", "login:b/*"], "requesters": ["login:a/*"]}`: "excludes",
	} {
		_, err := ReadPolicy([]byte(text))
		expect.Outcome(t, text, err, reason)
	}
}

func TestPlanRefusesUnsuitableApprovers(t *testing.T) {
	for _, c := range []struct {
		policy    string
		approvers []string
		reason    string
	}{
		{`{}`, []string{"ada"}, ""},
		{`{}`, nil, "people must list"},
		{`{"approval": true}`, []string{"ada"}, "the officers approve"},
		{`{"approvers": {"people": ["bob"], "need": 1}}`, []string{"ada"}, "has other approvers"},
	} {
		rules, err := ReadPolicy([]byte(c.policy))
		expect.ErrorIs(t, "ReadPolicy", err, nil)

		var plan connect.Plan
		plan.Approvers = c.approvers
		expect.Outcome(t, c.policy, nameApprovers(&plan, rules), c.reason)
	}
}

func TestSigningHoursHaveAStartAndAnEnd(t *testing.T) {
	friday := time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC)
	days := []string{weekdays[time.Friday]}
	day := Hours{Days: days, From: "09:00", To: "17:00"}
	night := Hours{Days: days, From: "22:00", To: "02:00"}

	for hour := range 48 {
		at := friday.Add(time.Duration(hour) * time.Hour).In(time.FixedZone("JST", 9*60*60))
		expect.Equal(t, fmt.Sprint("the day shift at hour ", hour), day.contains(at), hour >= 9 && hour < 17)
		expect.Equal(t, fmt.Sprint("the night shift at hour ", hour), night.contains(at), hour >= 22 && hour < 26)
	}
}

func TestCallerMustBeBothRequesterAndBuilder(t *testing.T) {
	p := Policy{Requesters: []string{"login:a/main", "login:c/main"}, Builders: []string{"login:a/*", "login:b/*"}}
	for requester, want := range map[string]bool{"login:a/main": true, "login:a/main2": false, "login:c/main": false} {
		expect.Equal(t, requester, p.Admits(requester), want)
	}
}

func TestApprovalImpliesChecked(t *testing.T) {
	for document, want := range map[string]string{
		`{"approval":true}`:                          `{"approval":true,"checked":true}`,
		`{"approvers":{"need":1,"people":["rita"]}}`: `{"approvers":{"need":1,"people":["rita"]},"checked":true}`,
		`{"approval":true,"checked":false}`:          `{"approval":true,"checked":false}`,
		`{"total":1}`:                                `{"total":1}`,
	} {
		written := policy.Change{Kind: PolicyKind, Name: "release", Document: []byte(document)}
		completed, err := policyKind().Complete(written)
		expect.ErrorIs(t, "Complete", err, nil)
		expect.Equal(t, "Complete of "+document, string(completed.Document), want)
		expect.ErrorIs(t, "checkComplete", checkComplete(feature.NewReview(policy.NewSet(), completed)), nil)

		if document != want {
			expect.Error(t, "checkComplete of "+document, checkComplete(feature.NewReview(policy.NewSet(), written)), "checked: true")
			expect.Equal(t, "IsChecked of the stored "+document, policyIn(policy.NewSet().With(written), "release").IsChecked(), false)
		}
	}
}
