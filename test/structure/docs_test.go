package structure_test

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery/test/kit/manual"
)

func exists(name string) bool {
	_, err := fs.Stat(manual.Repository, path.Clean(name))
	return err == nil
}

// anchors returns the anchors that GitHub gives to the headings of a page.
func anchors(text string) (found []string) {
	punctuation := regexp.MustCompile(`[^\w -]`)
	for _, heading := range manual.Find(`(?m)^#+ (.*)`, manual.Prose(text)) {
		found = append(found, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(heading), ""), " ", "-"))
	}
	return found
}

func TestDocsLinks(t *testing.T) {
	pages, links := manual.Pages(t), map[string][]string{}
	for page, text := range pages {
		for _, link := range manual.Find(`\]\(([^):]+)\)`, manual.Prose(text)) {
			file, anchor, _ := strings.Cut(link, "#")
			target := page
			if file != "" {
				target = path.Join(path.Dir(page), file)
			}
			if !exists(target) || anchor != "" && !slices.Contains(anchors(pages[target]), anchor) {
				t.Errorf("%s: the link %s is broken", page, link)
			}
			links[page] = append(links[page], target)
		}
	}

	for page := range pages {
		leadsThere := func(via string) bool { return via == page || slices.Contains(links[via], page) }
		if page != "README.md" && !slices.ContainsFunc(links["docs/README.md"], leadsThere) {
			t.Errorf("%s is more than two clicks from the index", page)
		}
	}
}

// The index lists every page, except those that the first page of their own kind lists.
func TestDocsIndex(t *testing.T) {
	index := manual.Read(t, "docs/README.md")
	listedElsewhere := regexp.MustCompile(`^(README|(clients|hsms|signing)/[^A-Z]+|reference/commands-.*)\.md$`)
	for page := range manual.Pages(t) {
		name, inManual := strings.CutPrefix(page, "docs/")
		if !inManual {
			continue
		}
		if !listedElsewhere.MatchString(name) && !strings.Contains(index, "]("+name+")") {
			t.Errorf("docs/README.md does not list %s", name)
		}
		if name != "README.md" && !regexp.MustCompile(`^[a-z]+/(README|[a-z0-9.-]+)\.md$`).MatchString(name) {
			t.Errorf("%s is not in a folder, or not in lower case", page)
		}
	}
}

// Settings files, units, the API's description and the console's texts name pages too.
func TestDocsCitationsOutsideGo(t *testing.T) {
	for _, pattern := range []string{
		"Makefile", "Dockerfile", "deploy/chancery.*", "deploy/*/*.yaml", "deploy/chart/templates/*", "deploy/monitoring/*",
		"web/openapi.yaml", "web/console/*/*.json",
	} {
		names, err := fs.Glob(manual.Repository, pattern)
		if err != nil || len(names) == 0 {
			t.Fatalf("no file matches %s: %v", pattern, err)
		}

		for _, name := range names {
			for _, cited := range manual.Find(`(docs/[\w/.-]+\.md)`, manual.Read(t, name)) {
				if !exists(cited) {
					t.Errorf("%s cites %s, which does not exist", name, cited)
				}
			}
		}
	}
}

func TestDocsLength(t *testing.T) {
	for page, text := range manual.Pages(t) {
		if page == "CHANGELOG.md" {
			continue // it grows with every release, and is read one release at a time
		}

		limit := 220
		if page == "README.md" {
			limit = 120
		}
		if n := strings.Count(text, "\n"); n > limit && !manual.IsGenerated(text) {
			t.Errorf("%s has %d lines, more than %d: split it by topic", page, n, limit)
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
		if path.Dir(page) == "docs/clients" {
			continue // about the flags of other programs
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
		for _, cited := range manual.Find(`(docs/[\w/.-]+\.md)`, text) {
			if !exists(cited) {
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
