package policies

import (
	"net/url"
	"reflect"
	"strings"
	"testing"

	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/cmd/features"
	"chancery/feature"
	"chancery/kms"
	"chancery/ops/requests"
	"chancery/test/kit/expect"
	"chancery/test/kit/manual"
)

var allKinds = requests.PolicyKinds(features.All())

func kindNamed(name string) feature.PolicyKind { return (&Handlers{Kinds: allKinds}).kind(name) }

// untouched is what a browser sends for a form that nobody changed.
func untouched(kind feature.PolicyKind, document string) url.Values {
	fields := url.Values{}
	for _, m := range membersOf(kind) {
		current := m.current(parseObject(document))
		fields.Set(m.Name, strings.Join(current, "\r\n"))
		for _, value := range current {
			fields.Set(m.Name+"."+value, "true")
		}
	}
	return fields
}

func FuzzUntouchedFormChangesNothing(f *testing.F) {
	for _, p := range certprofile.Shipped() {
		f.Add(string(p.JSON))
	}

	f.Add("description: \"two\\nlines \"\napproval: false\nissuers: []\nkeys: [Ed25519, P-256]\n")
	profile := kindNamed(ca.ProfilePolicy)
	f.Fuzz(func(t *testing.T, document string) {
		after := applyForm(profile, document, untouched(profile, document))
		if !reflect.DeepEqual(parseObject(after), parseObject(document)) {
			t.Errorf("an untouched form must change nothing, but\n%s\nbecame\n%s", document, after)
		}
	})
}

// Every field sets a member that the policy's own reader knows, with a value that it accepts.
func TestFormsMatchTheirPolicies(t *testing.T) {
	for _, kind := range allKinds {
		if len(kind.Form) == 0 {
			continue
		}

		members, fields := membersOf(kind), url.Values{}
		for _, l := range roleListsOf(kind) {
			members = append(members, l.members("0")...)
			fields.Set(l.prefix("0")+"name", "web")
		}
		for _, m := range members {
			fields.Set(m.Name, strings.Fields(m.Values + " 5")[0])
			for option := range strings.FieldsSeq(m.Values) {
				fields.Set(m.Name+"."+option, "true")
			}
		}

		document := applyForm(kind, "{}", fields)
		if err := kind.Read("server", []byte(document)); err != nil {
			t.Errorf("the form of %s gives a policy that cannot be read: %v\n%s", kind.Name, err, document)
		}
		if cleared := applyForm(kind, document, nil); cleared != "{}" {
			t.Errorf("%s: an empty form leaves %s", kind.Name, cleared)
		}

		expect.Error(t, kind.Name+" with a misspelt member", kind.Read("server", []byte(`{"isuer": 1}`)), "isuer is not known")
	}
}

// What a new policy begins with can be seen in its form: nobody submits an example unawares.
func TestExamplesHaveNoHiddenMembers(t *testing.T) {
	for _, k := range allKinds {
		if k.Example == "" && k.Folder != "" {
			t.Errorf("%s has no example", k.Name)
		}
		if len(k.Form) == 0 { // its editor shows the text
			continue
		}
		if hidden := applyForm(k, k.Example, nil); hidden != "{}" {
			t.Errorf("%s: an emptied form submits %s", k.Name, hidden)
		}
	}
}

func TestContextIsEditedAsLines(t *testing.T) {
	const document = `{"context": {"app": [], "customer": ["eu-*", "a=b"]}}`
	fields := untouched(kindNamed(kms.PolicyKind), document)
	if got := fields.Get("f.context"); got != "app\r\ncustomer=eu-*\r\ncustomer=a=b" {
		t.Errorf("it is shown as %q", got)
	}
	if got := applyForm(kindNamed(kms.PolicyKind), "{}", fields); !reflect.DeepEqual(parseObject(got), parseObject(document)) {
		t.Errorf("it is read as %s", got)
	}
}

func TestRolesAreChangedOneByOne(t *testing.T) {
	const document = `{"intermediate": {"permit": ["a"]}, "roles": {
		"api.v2": {"requesters": ["machine:b/*", "machine:a/*"], "ttl": "1h"},
		"old": {"names": ["x"]}, "web": {"names": ["y"], "ttl": "2h"}}}`
	fields := url.Values{
		"f.roles.0.name": {"api.v2"}, "f.roles.0.requesters.picked": {"machine:a/*"}, "f.roles.0.requesters": {"machine:b/*"},
		"f.roles.1.name": {"old"}, "f.roles.1.names": {"x"}, "f.roles.1.remove": {"true"},
		"f.roles.2.name": {"shop"}, "f.roles.2.names": {"y"}, "f.roles.2.max_ttl": {"7 days"},
		"f.roles.3.name": {"new"}, "f.roles.3.names": {"z"},
	}

	changed := applyForm(kindNamed("mount"), document, fields)
	expect.Equal(t, "the mount", parseObject(changed), parseObject(`{"intermediate": {"permit": ["a"]},
		"roles": {"api.v2": {"requesters": ["machine:b/*", "machine:a/*"], "ttl": "1h"},
			"shop": {"names": ["y"], "ttl": "2h", "max_ttl": "7d"}, "new": {"names": ["z"]}}}`))
}

func TestANewRoleNeedsANameOfItsOwn(t *testing.T) {
	mount := kindNamed("mount")
	for _, name := range []string{"web", ""} {
		fields := url.Values{"f.roles.0.name": {"web"}, "f.roles.1.name": {name}}
		for _, place := range []string{"0", "1"} {
			fields.Set("f.roles."+place+".requesters", "machine:*")
			fields.Set("f.roles."+place+".names", "dns:a.example")
		}

		document := applyForm(mount, `{"roles": {"web": {}}}`, fields)
		expect.Error(t, "a second role named "+name, mount.Read("pki", []byte(document)), "the name must have")
	}
}

func TestEachEditorNamesThePageThatDescribesItsFields(t *testing.T) {
	for _, kind := range allKinds {
		if kind.Example == "" {
			continue
		}

		section := manual.Read(t, "docs/reference/policies.md#"+kind.Name)
		first := kind.Form[0].Path
		if member := first[strings.LastIndex(first, ".")+1:]; !strings.Contains(section, member) {
			t.Errorf("the reference does not describe %s of %s", member, kind.Name)
		}
	}
}
