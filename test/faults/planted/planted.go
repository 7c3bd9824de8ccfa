// Package planted has faults that are put into the product on purpose, to show that the search finds them.
//
// None is in the product's code. Each replaces a few words of a source file, in a build of its own. One build has them all, because
// compiling takes longer than searching: a file beside the program names the one that is in effect.
package planted

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"chancery/test/kit/repo"
)

// Fault is one planted fault.
type Fault struct {
	Name    string
	Nodes   int    // of the search that must find it
	Finding string // a regular expression for what that search then says

	// In the file, Old occurs once, and gives way to New. There, PLANTED is true if the fault is in effect.
	File, Old, New string
}

// Faults are all planted faults.
var Faults = []Fault{
	{
		Name: "journal-not-synced", Nodes: 1, Finding: `ALARM: key checkpoint.* were made outside it`,
		File: "hsmstore/worker/internal/signer/sign.go",
		Old:  "if rec.Kind == journal.KindIntent {", New: "if rec.Kind == journal.KindIntent || PLANTED {",
	},
	{
		Name: "database-not-synced", Nodes: 1, Finding: `it was rolled back`,
		File: "dbstore/sqlite.go",
		Old:  `const common = "_synchronous=FULL&`,
		New:  `common := "_synchronous=" + map[bool]string{false: "FULL", true: "OFF"}[PLANTED] + "&`,
	},
	{
		Name: "no-second-look-at-a-key", Nodes: 3, Finding: `key switched: (no order|the check)`,
		File: "hsmstore/signingpath.go",
		Old:  "if state != KeyUsable && !proofInSameState {", New: "if state != KeyUsable && !proofInSameState && !PLANTED {",
	},
	{
		Name: "invitation-not-spent-atomically", Nodes: 3, Finding: `invitation \w+: no order`,
		File: "dbstore/invitations/invitations.go",
		Old:  `WHERE id = ? AND ended = 0", p.At.Unix(), p.Serial, p.ID)`,
		New:  `WHERE id = ? AND (ended = 0 OR ?)", p.At.Unix(), p.Serial, p.ID, PLANTED)`,
	},
	{
		Name: "limit-counted-per-node", Nodes: 3, Finding: `(key hourly in the hour \S+|total of the key limited): (no order|the check)`,
		File: "dbstore/keyusage/quotas.go",
		Old:  "hour, n := p.At.Unix()/3600, int64(p.Uses)",
		New:  "hour, n := p.At.Unix()/3600, int64(p.Uses); if PLANTED { copy(p.Counter[:], plant.Node) }",
	},
}

// Suffix follows the path of a program in that of the file with the name of the fault that is in effect.
const Suffix = ".planted"

var packageClause = regexp.MustCompile(`(?m)^package \w+$`)

// Overlay writes the changed source files into a folder, and returns them by the files that they replace.
func Overlay(folder string) (map[string]string, error) {
	replaced := map[string]string{repo.Path("internal/plant/plant.go"): repo.Path("test/faults/planted/testdata/plant.go")}
	for _, f := range Faults {
		source, err := os.ReadFile(repo.Path(f.File))
		if err != nil {
			return nil, err
		}
		if n := strings.Count(string(source), f.Old); n != 1 {
			return nil, fmt.Errorf("the fault %s no longer applies: %s has %q %d times, want once", f.Name, f.File, f.Old, n)
		}

		text := strings.Replace(string(source), f.Old, strings.ReplaceAll(f.New, "PLANTED", fmt.Sprintf("(plant.Name == %q)", f.Name)), 1)
		text = packageClause.ReplaceAllString(text, `$0; import "chancery/internal/plant"`)

		changed := filepath.Join(folder, f.Name+".go")
		if err := os.WriteFile(changed, []byte(text), 0o600); err != nil {
			return nil, err
		}
		replaced[repo.Path(f.File)] = changed
	}

	return replaced, nil
}
