package policies

import (
	"net/url"
	"reflect"
	"strings"
	"testing"

	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/kms"
	"chancery/ops/requests"
)

// untouched is what a browser sends for a form that nobody changed.
func untouched(kind, document string) url.Values {
	fields := url.Values{}
	for _, m := range forms[kind] {
		current := m.current(parseObject(document))
		fields.Set(m.Name(), strings.Join(current, "\r\n"))
		for _, value := range current {
			fields.Set(m.Name()+"."+value, "true")
		}
	}
	return fields
}

func FuzzUntouchedFormChangesNothing(f *testing.F) {
	for _, p := range certprofile.Shipped() {
		f.Add(string(p.JSON))
	}
	f.Add("description: \"two\\nlines \"\napproval: false\nissuers: []\nkeys: [Ed25519, P-256]\n")
	f.Fuzz(func(t *testing.T, document string) {
		after := applyForm(ca.ProfilePolicy, document, untouched(ca.ProfilePolicy, document))
		if !reflect.DeepEqual(parseObject(after), parseObject(document)) {
			t.Errorf("%s\nbecame\n%s", document, after)
		}
	})
}

// Every field sets a member that the policy's own reader knows, with a value that it accepts.
func TestFormsMatchTheirPolicies(t *testing.T) {
	for kind, members := range forms {
		if len(members) == 0 {
			continue
		}
		fields := url.Values{}
		for _, m := range members {
			fields.Set(m.Name(), strings.Fields(m.Values + " 5")[0])
			for option := range strings.FieldsSeq(m.Values) {
				fields.Set(m.Name()+"."+option, "true")
			}
		}
		document := applyForm(kind, "{}", fields)
		if err := requests.PolicyKinds[kind]("server", []byte(document)); err != nil {
			t.Errorf("%s: %v\n%s", kind, err, document)
		}
		if cleared := applyForm(kind, document, nil); cleared != "{}" {
			t.Errorf("%s: an empty form leaves %s", kind, cleared)
		}
		if err := requests.PolicyKinds[kind]("server", []byte(`{"isuer": 1}`)); err == nil ||
			!strings.Contains(err.Error(), "isuer is not known") {
			t.Errorf("%s: a misspelt member: %v", kind, err)
		}
	}
}

// What a new policy begins with can be seen in its form: nobody submits an example unawares.
func TestExamplesHaveNoHiddenMembers(t *testing.T) {
	for _, k := range policyKinds {
		if forms[k.kind] == nil {
			t.Errorf("%s has no form", k.kind)
		}
		if len(forms[k.kind]) == 0 { // its editor shows the text
			continue
		}
		if hidden := applyForm(k.kind, k.example, nil); hidden != "{}" {
			t.Errorf("%s: an emptied form submits %s", k.kind, hidden)
		}
	}
}

func TestContextIsEditedAsLines(t *testing.T) {
	const document = `{"context": {"app": [], "customer": ["eu-*", "a=b"]}}`
	fields := untouched(kms.PolicyKind, document)
	if got := fields.Get("f.context"); got != "app\r\ncustomer=eu-*\r\ncustomer=a=b" {
		t.Errorf("it is shown as %q", got)
	}
	if got := applyForm(kms.PolicyKind, "{}", fields); !reflect.DeepEqual(parseObject(got), parseObject(document)) {
		t.Errorf("it is read as %s", got)
	}
}
