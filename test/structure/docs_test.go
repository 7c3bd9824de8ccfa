package structure_test

import (
	"io/fs"
	"path"
	"slices"
	"strings"
	"testing"

	"chancery/docs"
	"chancery/test/kit/manual"
)

func exists(name string) bool {
	_, err := fs.Stat(manual.Repository, path.Clean(name))
	return err == nil
}

// resolves reports whether a file exists, with the section that follows a number sign.
func resolves(cited string) bool {
	file, anchor, _ := strings.Cut(cited, "#")
	if anchor == "" {
		return exists(file)
	}

	text, _ := fs.ReadFile(manual.Repository, path.Clean(file)) // a missing file has no sections
	_, found := docs.Section(string(text), anchor)
	return found
}

// citation matches a page or section of the manual, as code and configuration files name it.
const citation = `(docs/[\w/.-]+\.(?:md|yaml)(?:#[\w-]+)?)`

func TestDocsLinks(t *testing.T) {
	for page, text := range manual.Pages(t) {
		for _, link := range manual.Find(`\]\(([^):]+)\)`, manual.Prose(text)) {
			target := page + link
			if !strings.HasPrefix(link, "#") {
				target = path.Dir(page) + "/" + link
			}
			if !resolves(target) {
				t.Errorf("%s: the link %s is broken", page, link)
			}
		}
	}
}

// The site has only the pages that the index lists.
func TestDocsIndex(t *testing.T) {
	var listed, written []string
	for _, page := range docs.Pages() {
		listed = append(listed, page.Name)
	}
	for page := range manual.Pages(t) {
		if name, inManual := strings.CutPrefix(page, "docs/"); inManual {
			written = append(written, name)
		}
	}
	manual.Compare(t, "docs/README.md", listed, written)
}

// Settings files, units, the API's description and the console's texts name pages too.
func TestDocsCitationsOutsideGo(t *testing.T) {
	for _, pattern := range []string{
		"Makefile", "Dockerfile", "deploy/chancery*", "deploy/softhsm-token.sh", "deploy/*/*.yaml", "deploy/chart/templates/*",
		"deploy/monitoring/*", "web/openapi-details.yaml", "web/console/*/*.json",
	} {
		names, err := fs.Glob(manual.Repository, pattern)
		if err != nil || len(names) == 0 {
			t.Fatalf("no file matches %s: %v", pattern, err)
		}

		for _, name := range names {
			for _, cited := range manual.Find(citation, manual.Read(t, name)) {
				if !resolves(cited) {
					t.Errorf("%s cites %s, which does not exist", name, cited)
				}
			}
		}
	}
}

func TestDocsPathsAndTargets(t *testing.T) {
	targets := manual.Find(`(?m)^([a-z0-9-]+):`, manual.Read(t, "Makefile"))
	for page, text := range manual.Pages(t) {
		code := strings.Join(manual.Code(text), "\n")
		for _, name := range manual.Find(`(?m)(?:^| )(?:\./)?([a-z]+/[\w./-]*)`, code) {
			// A path is taken to be in the repository if it begins with one of its source directories.
			top, _, _ := strings.Cut(name, "/")
			if !slices.Contains([]string{"bin", "data", "dist", "chancery"}, top) && exists(top) &&
				!exists(strings.TrimSuffix(name, "...")) {
				t.Errorf("%s: %s does not exist", page, name)
			}
		}

		for _, target := range manual.Find(`(?m)^make ([a-z0-9-]+)`, code) {
			if !slices.Contains(targets, target) {
				t.Errorf("%s: make has no target %s", page, target)
			}
		}
	}
}

// Flags that are mentioned without their command. Whole command lines are checked by the tests of the three programs.
func TestDocsLoneFlags(t *testing.T) {
	flags := manual.AllFlags(t)
	for page, text := range manual.Pages(t) {
		if path.Dir(page) == "docs/clients" || page == "docs/operating/upgrade.md" || page == "CHANGELOG.md" {
			continue // about the flags of other programs, or of earlier releases
		}
		for _, name := range manual.Flags(strings.Join(manual.Find("(`--[^`]*)", text), " ")) {
			if !slices.Contains(flags, name) {
				t.Errorf("%s: no command has the flag --%s", page, name)
			}
		}
	}
}

// Every test that a page names exists (a final * matches any ending), and every threat that a test is named after is described.
func TestDocsTestsAndThreats(t *testing.T) {
	var tests, threats []string
	eachGoFile(t, func(_, text string) {
		tests = append(tests, manual.Find(`\nfunc ((?:Test|Fuzz|Benchmark)\w+)`, text)...)
	})

	all := "\n" + strings.Join(tests, "\n") + "\n"
	for page, text := range manual.Pages(t) {
		for _, name := range manual.Find(`\b((?:Test|Fuzz|Benchmark)[A-Z]\w*\*?)`, text) {
			if !strings.Contains(all, strings.TrimSuffix("\n"+name+"\n", "*\n")) {
				t.Errorf("%s: %s does not exist", page, name)
			}
		}
	}

	for _, id := range manual.Find(`Test(?:Attack_)?((?:CA|ACME|HSM|SIG|WEB|AUD|CFG)(?:_?\d\d)+)`, all) {
		parts := manual.Find(`([A-Z]+|\d\d)`, id)
		for _, number := range parts[1:] {
			threats = append(threats, parts[0]+"-"+number)
		}
	}

	const page = "docs/security/threats.md"
	manual.Compare(t, page, manual.Find(`(?m)^\| ([A-Z]+-\d\d) `, manual.Read(t, page)), threats)
}

// The pages that the code cites exist, and so do the messages that the troubleshooting page quotes.
func TestDocsCitations(t *testing.T) {
	const page = "docs/operating/troubleshooting.md"
	missing := manual.Find("(?m)^\\| `([^`]+)`", manual.Read(t, page))
	eachGoFile(t, func(name, text string) {
		for _, cited := range manual.Find(citation, text) {
			if !resolves(cited) {
				t.Errorf("%s cites %s, which does not exist", name, cited)
			}
		}
		if !strings.HasSuffix(name, "_test.go") {
			missing = slices.DeleteFunc(missing, func(message string) bool { return strings.Contains(text, message) })
		}
	})

	for _, message := range missing {
		t.Errorf("%s quotes %q, which is not in the code", page, message)
	}
}
