package features_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/cmd/features"
	"chancery/feature/request"
	"chancery/ops/requests"
	"chancery/test/kit/requesttest"
)

var finalActions = []string{
	admin.DestroyKey, admin.ExportKey, admin.RemoveHSM, admin.RevokeIssuer, admin.RevokeMany, admin.RetireCluster,
	admin.Restore, admin.RecoverLedger, admin.ReplaceHSMs,
}

func checkConsequences(t *testing.T, of string, b request.Description) {
	t.Helper()
	if len(b.Consequences) == 0 {
		t.Errorf("%s has no consequence", of)
	}
	for _, consequence := range b.Consequences {
		if text := consequence.String(); !strings.HasSuffix(text, ".") || strings.Contains(text, "%!") {
			t.Errorf("%s has the consequence %q, want a whole sentence", of, text)
		}
	}
}

func TestEveryRequestHasASentenceAndAConsequence(t *testing.T) {
	declared := requests.Declared(features.All())
	for _, action := range declared.Actions() {
		example, listed := requesttest.ByAction[action]
		if !listed {
			t.Errorf("%s has no example here; give its declaration a description, and add one", action)
			continue
		}

		b := declared.Describe(action, []byte(example.Parameters))
		if got, want := b.Sentence("ada").String(), "ada wants to "+example.Title+"."; got != want {
			t.Errorf("%s is told as %q, want %q", action, got, want)
		}
		if want := slices.Contains(finalActions, action); b.Final != want {
			t.Errorf("%s is final: %t, want %t", action, b.Final, want)
		}
		checkConsequences(t, action, b)
	}
}

func TestEveryOfferHasASentenceAndAConsequence(t *testing.T) {
	declared := requests.Declared(features.All())
	for _, template := range features.All().Templates() {
		parameters := fmt.Sprintf(`{"name":"shop","repository":"shop","key":"k","use":%q}`, template.Use)
		b := declared.Describe(admin.ConnectProgram, []byte(parameters))
		if wish := b.Title.String(); !strings.Contains(wish, " shop") {
			t.Errorf("the use %s is told as %q, want its name in it", template.Use, wish)
		}
		checkConsequences(t, string(template.Use), b)
	}
}

func TestEveryKindOfPolicyHasAName(t *testing.T) {
	for _, kind := range requests.PolicyKinds(features.All()) {
		if strings.Count(string(kind.Called), "%s") != 1 {
			t.Errorf("the kind %s is called %q, want words with a place for the name", kind.Name, kind.Called)
		}
	}
}

func TestARequestOfAnotherVersionClaimsNothing(t *testing.T) {
	declared := requests.Declared(features.All())
	for action, parameters := range map[string]string{"fly": `{}`, admin.DestroyKey: `{"name":"k","and":"all others"}`} {
		if got, want := declared.Describe(action, []byte(parameters)).Title.String(), "run "+action; got != want {
			t.Errorf("%s %s is told as %q, want %q", action, parameters, got, want)
		}
	}
}
