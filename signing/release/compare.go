package release

import (
	"os"
	"path"
	"slices"
	"strings"
)

// Comparison compares an approver's copies with a list.
type Comparison struct {
	list      *List
	confirmed []bool          // by position in the list
	refuted   map[int]bool    // the files that claim the SHA-256 of a copy, and do not follow from it
	listed    map[string]bool // the base names in the list
	unmatched map[string]bool // the base names of copies that confirm no file of that name

	// Extra has the copies whose name and content are both absent from the list.
	Extra []string
}

// Result has positions in a list. A file of which the approver had no copy is in neither member.
type Result struct {
	Matching  []int `json:"matching"`
	Differing []int `json:"differing"`
}

// Compare starts a comparison.
func (l *List) Compare() *Comparison {
	c := &Comparison{
		list: l, confirmed: make([]bool, len(l.Files)),
		refuted: map[int]bool{}, listed: map[string]bool{}, unmatched: map[string]bool{},
	}
	for _, f := range l.Files {
		c.listed[baseName(f.Name)] = true
	}
	return c
}

// baseName ignores the folder and the letter case, which differ between the machines of the build and the approver.
func baseName(name string) string {
	return strings.ToLower(path.Base(strings.ReplaceAll(name, `\`, "/")))
}

// Add compares one copy. Its errors come from [List.Match]. A copy that cannot be read changes nothing.
func (c *Comparison) Add(name string, content *os.File, work Workspace) error {
	positions, refuted, err := c.list.Match(content, work)
	if err != nil && !IsFaultOfFile(err) {
		return err
	}

	for _, i := range positions {
		c.confirmed[i] = true
	}
	for _, i := range refuted {
		c.refuted[i] = true
	}

	base := baseName(name)
	if !slices.ContainsFunc(positions, func(i int) bool { return baseName(c.list.Files[i].Name) == base }) {
		c.unmatched[base] = true
	}
	if len(positions) == 0 && err == nil && !c.listed[base] {
		c.Extra = append(c.Extra, name)
	}
	return err
}

// Result returns the outcome so far. A file differs if no copy confirms it, although a copy has its name or its SHA-256.
func (c *Comparison) Result() (r Result) {
	for i, f := range c.list.Files {
		switch {
		case c.confirmed[i]:
			r.Matching = append(r.Matching, i)
		case c.refuted[i] || c.unmatched[baseName(f.Name)]:
			r.Differing = append(r.Differing, i)
		}
	}
	return r
}
