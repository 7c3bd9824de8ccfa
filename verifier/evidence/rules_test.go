package evidence

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/verifier/leaf"
)

const missingText = "MISSING: there is no text with the digest in the audit log"

// ruleBook gives [rules] entries and their texts.
type ruleBook struct {
	*rules
	t     *testing.T
	dir   string
	given map[leaf.Hash]string
}

func newRuleBook(t *testing.T) *ruleBook {
	b := &ruleBook{t: t, dir: t.TempDir(), given: map[leaf.Hash]string{}}
	texts := func(_ string, digest leaf.Hash) ([]byte, error) { return []byte(b.given[digest]), nil }
	b.rules = newRules(openIn(t, b.dir), theSpan, toFolder(b.dir), texts)
	return b
}

func (b *ruleBook) offer(domain, prefix, text string) leaf.Hash {
	digest := leaf.Digest(domain, []byte(prefix+text))
	b.given[digest] = text
	return digest
}

func (b *ruleBook) profile(entry uint64, op leaf.Op, name, state, text string) leaf.Hash {
	digest := b.offer("policy", "profile\x00"+name+"\x00", text)
	values := fields{leaf.TagPolicyKind: "profile", leaf.TagPolicyName: name, leaf.TagState: state, leaf.TagSubject: string(digest[:])}
	b.event(eventAt(entry, op, values), nil)
	return digest
}

func (b *ruleBook) grant(entry uint64, action, parameters string) leaf.Hash {
	digest := b.offer("parameters", "", parameters)
	b.event(eventAt(entry, leaf.OpGrant, nil), &request{Action: action, Parameters: digest})
	return digest
}

func (b *ruleBook) end(wantMissing uint64) {
	b.t.Helper()
	if err := b.finish(); err != nil {
		b.t.Fatalf("finish() = %v, want nil", err)
	}
	if b.missing != wantMissing {
		b.t.Errorf("%d texts are missing, want %d", b.missing, wantMissing)
	}
}

func TestEachVersionOfThePeriodIsListed(t *testing.T) {
	b := newRuleBook(t)
	b.profile(10, leaf.OpPolicy, "web", "active", `{"v":1}`)
	b.profile(20, leaf.OpPolicy, "web", "active", `{"v":2}`)
	b.profile(30, leaf.OpPolicy, "gone", "active", `{"v":3}`)
	b.profile(40, leaf.OpPolicy, "gone", "retired", "")
	b.profile(50, leaf.OpRestore, "restored", "", `{"v":4}`)
	b.profile(120, leaf.OpPolicy, "web", "active", `{"v":5}`)
	b.profile(130, leaf.OpPolicy, "restored", "retired", "")
	b.end(0)

	expectColumn(t, b.policyList, "Text", `{"v": 2}`, `{"v": 4}`, `{"v": 5}`)
	expectColumn(t, b.policyList, "Until (UTC)", timeText(noon), timeText(noon), "")

	files := must(filepath.Glob(filepath.Join(b.dir, "policies", "*")))
	text := must(os.ReadFile(filepath.Join(b.dir, "policies", "20-profile-web.json")))
	if len(files) != 3 || string(text) != "{\n  \"v\": 2\n}\n" {
		t.Errorf("the files are %q, and the first has %q; want 3 files with indented JSON", files, text)
	}
}

func TestATextWithAnotherDigestIsMissing(t *testing.T) {
	b := newRuleBook(t)
	b.given[b.profile(110, leaf.OpPolicy, "changed", "active", `{"v":1}`)] = `{"v":2}`
	delete(b.given, b.profile(120, leaf.OpPolicy, "lost", "active", `{"v":1}`))
	b.end(2)
	expectColumn(t, b.policyList, "Text", missingText, missingText)
}

func TestANameCannotLeaveTheFolder(t *testing.T) {
	b := newRuleBook(t)
	b.profile(110, leaf.OpPolicy, `/../..\x`, "active", `{}`)
	b.end(0)
	expectColumn(t, b.policyList, "File", "policies/110-profile--..-..-x.json")
}

func TestABuiltInProfileIsListedFromItsFirstUse(t *testing.T) {
	b := newRuleBook(t)
	use := func(entry uint64, name string) leaf.Hash {
		digest := b.offer("profile", name+"\x00", `{"v":1}`)
		e := eventAt(entry, leaf.OpCertificate, fields{leaf.TagProfile: string(digest[:])})
		e.Evidence = []byte("chancery/evidence/v1\nprofile " + name + " digest\n")
		b.intent(e)
		return digest
	}

	b.profile(10, leaf.OpPolicy, "web", "active", `{}`)
	use(110, "web")
	use(120, "tls-server")
	use(130, "tls-server")
	delete(b.given, use(140, "of-an-earlier-release"))
	b.end(0)

	expectColumn(t, b.policyList, "Name", "profile web", "built-in profile tls-server")
	expectColumn(t, b.policyList, "Entry", "10", "120")
}

func termsWith(limits string) string { return `{"terms":{"ceilings":` + limits + `}}` }

func TestSigningLimitsChangeAsASignersDo(t *testing.T) {
	b := newRuleBook(t)
	first := b.offer("ceilings", "", `{"a":{"version":1,"allowances":["a1"]},"b":{"version":1,"allowances":["b1"]}}`)
	b.event(eventAt(0, leaf.OpGenesis, fields{leaf.TagActs: encodeList([]byte("first-ceilings " + first.String()))}), nil)

	b.grant(50, "change-policy", termsWith(`{"a":{"version":2,"allowances":["a2"]}}`))
	b.grant(110, "generate-key", `{"name":"without terms"}`)
	b.grant(120, "change-policy", termsWith(`{"a":{"version":2,"allowances":["not newer"]},"b":{"version":2}}`))
	b.grant(130, "sign-file", termsWith(`{"a":{"version":3,"allowances":["of another action"]}}`))
	b.end(0)

	expectColumn(t, b.limitList, "Text", `["b1"]`, `["a2"]`, "[]")
	expectColumn(t, b.limitList, "Entry", "0", "50", "120")
	expectColumn(t, b.limitList, "Until (UTC)", timeText(noon), "", "")
}

func TestARequestThatMayChangeLimitsCannotBeWithheld(t *testing.T) {
	b := newRuleBook(t)
	delete(b.given, b.grant(10, "change-policy", `{"before":"any limits"}`))
	b.grant(20, setLimits, termsWith(`{"a":{"version":1,"allowances":["narrow"]}}`))
	b.given[b.grant(30, "change-policy", termsWith(`{"a":{"version":2,"allowances":["wide"]}}`))] = `{}`
	b.end(1)

	expectColumn(t, b.limitList, "Text", `["narrow"]`, missingText)
	if file := b.limitList.head[1][4]; !strings.Contains(file, "30-change-policy") {
		t.Errorf("the missing file is %s, want the request of entry 30", file)
	}
}
