package structure_test

// A test says in its doc comment which attack it attempts, or which requirement of ACME it shows. Each claim is one paragraph:
//
//	Threat CA-01 (certificates): CSR with a bad signature. Defence: signature verified. See also TestOther.
//	Requirement (RFC 8555 §6.5, MUST): a bad nonce gets 400 badNonce.
//
// The ID of a threat and the other tests are optional. The manual's two tables are generated from these paragraphs.

import (
	"cmp"
	"go/ast"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"chancery/test/kit/manual"
)

// claim is a paragraph of a test's comment.
type claim struct {
	parts []string // the groups of its pattern
	tests string   // Markdown
}

func claims(t *testing.T, word, pattern string) (found []claim) {
	t.Helper()

	form := regexp.MustCompile(`^` + word + pattern + `$`)
	eachGoFile(t, func(name, source string) {
		if !strings.Contains(source, "\n// "+word+" ") {
			return
		}

		for _, declaration := range manual.Parse(t, name).Decls {
			test, isFunction := declaration.(*ast.FuncDecl)
			if !isFunction {
				continue
			}

			for paragraph := range strings.SplitSeq(test.Doc.Text(), "\n\n") {
				text, others, _ := strings.Cut(manual.OneLine(paragraph), " See also ")
				if !strings.HasPrefix(text, word+" ") {
					continue
				}
				m := form.FindStringSubmatch(text)
				if m == nil {
					t.Errorf("%s: a comment of %s does not match %s", name, test.Name, form)
					continue
				}
				found = append(found, claim{parts: m[1:], tests: testList(test.Name.Name, manual.Find(`(\w+\*?)`, others))})
			}
		}
	})

	return found
}

// testList names a test and some others. A name that ends in * stands for all tests with that prefix.
func testList(own string, others []string) string {
	covers := func(name string) bool {
		return strings.HasSuffix(name, "*") && strings.HasPrefix(own, name[:len(name)-1])
	}
	if !slices.ContainsFunc(others, covers) {
		others = append([]string{own}, others...)
	}
	return "`" + strings.Join(others, "`, `") + "`"
}

func TestDocsGeneratedThreats(t *testing.T) {
	page := "# Threats and their tests\n\n" +
		"This page is for security reviewers. It lists the attacks that Chancery defends against, each with its defence and the tests\n" +
		"that attempt it. The [security model](model.md) says what Chancery does not defend against.\n\n" +
		"Only threats that tests are named after have an ID. A final `*` stands for all tests with that prefix.\n"

	rows := map[string][]string{}
	for _, c := range claims(t, "Threat", ` (?:([A-Z]+-\d\d) )?\(([^)]+)\): (.+)\. Defence: (.+)\.`) {
		id, area, threat, defence := c.parts[0], c.parts[1], c.parts[2], c.parts[3]
		rows[area] = append(rows[area], manual.Row(id, manual.Inline(threat), manual.Inline(defence), c.tests))
	}

	for _, area := range []string{
		"certificates", "ACME", "EST and SCEP", "SSH", "HSMs and officers", "signing", "API and console", "audit log and deployment",
	} {
		slices.Sort(rows[area])
		page += "\n## " + strings.ToUpper(area[:1]) + area[1:] + "\n\n" + manual.Heading("ID", "Threat", "Defence", "Tests")
		page += strings.Join(rows[area], "")
		delete(rows, area)
	}
	for area := range rows {
		t.Errorf("a threat names the unknown area %q", area)
	}
	manual.Generate(t, "docs/security/threats.md", "the comments of the tests", page)
}

func sectionNumbers(section string) (numbers []int) {
	for part := range strings.SplitSeq(section, ".") {
		n, _ := strconv.Atoi(part) // the pattern admits only digits
		numbers = append(numbers, n)
	}
	return numbers
}

func TestDocsGeneratedACMEConformance(t *testing.T) {
	page := "# ACME conformance\n\n" +
		"Use this page to check how the [ACME server](../certificates/acme.md) meets a requirement of the RFCs. Each row paraphrases\n" +
		"one requirement on servers, and names the tests that show it. A row with MUST NOT or SHOULD NOT describes what never happens.\n" +
		"DIFFERS marks a deliberate deviation. REQUIRED is listed as MUST, and RECOMMENDED as SHOULD. Requirements for options that\n" +
		"Chancery does not support, such as other certificate formats, are left out.\n\n" +
		"The rows were taken from RFC 8555 §5 to §11 (the RFC Editor's last text before publication), RFC 9773, WebAuthn §8.3 for TPMs,\n" +
		"and the working group's drafts of RFC 8737, 8738, 9444 and device attestation. Where a draft was used, it has not been\n" +
		"compared with the published RFC.\n"

	all := claims(t, "Requirement", ` \((.+) §(\d+(?:\.\d+)*), ((?:MUST|SHOULD)(?: NOT)?)\): (.+)\.`)
	slices.SortStableFunc(all, func(a, b claim) int {
		return cmp.Or(cmp.Compare(a.parts[0], b.parts[0]), slices.Compare(sectionNumbers(a.parts[1]), sectionNumbers(b.parts[1])))
	})

	previous := ""
	for _, c := range all {
		document, section, level, requirement := c.parts[0], c.parts[1], c.parts[2], c.parts[3]
		if document != previous {
			page += "\n## " + document + "\n\n" + manual.Heading("§", "Level", "Requirement", "Tests")
			previous = document
		}
		page += manual.Row(section, level, manual.Inline(requirement), c.tests)
	}
	manual.Generate(t, "docs/reference/acme-conformance.md", "the comments of the tests", page)
}
