package released

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"chancery/test/kit/repo"
)

// names has the things that a manual shows, each with its parts: a command with its flags, a metric with its labels.
type names map[string][]string

// Programs that follow the latest release's manual keep working. Other tests keep the reference true to the code.
func TestDocsKeepReleasedNames(t *testing.T) {
	baseline := repo.Path("test", "released", "names.txt")
	today := names{}
	today.addCommands(t)
	today.addSettings(t)
	today.addMetrics(t)
	today.addRoutes(t)

	if Recording() != "" {
		today.write(t, baseline)
		return
	}

	for line := range strings.Lines(read(t, baseline)) {
		thing, parts, _ := strings.Cut(line, ":")
		present, exists := today[thing]
		if !exists {
			t.Errorf("%s is gone, but test/released/names.txt has it", thing)
			continue
		}

		for part := range strings.FieldsSeq(parts) {
			if !slices.Contains(present, part) {
				t.Errorf("%s has lost %s, but test/released/names.txt has it", thing, part)
			}
		}
	}
}

var (
	flagLine = regexp.MustCompile("(?m)^(?:\\| `-[^|]*\\||\\[Shared flags\\].*)")
	flagName = regexp.MustCompile(`--[a-z][a-z0-9-]*|\*[a-z]+\*`) // *request* and *connection* stand for sets of flags
	tableRow = regexp.MustCompile("(?m)^\\| `([^`]+)` \\|([^|]*)\\|")
	word     = regexp.MustCompile(`\w+`)
)

func (n names) addCommands(t *testing.T) {
	pages, err := filepath.Glob(repo.Path("docs", "reference", "commands-*.md"))
	if err != nil {
		t.Fatal(err)
	}

	for _, page := range pages {
		for _, section := range strings.Split(read(t, page), "\n## ")[1:] {
			command, text, _ := strings.Cut(section, "\n")
			lines := flagLine.FindAllString(text, -1)
			n["command "+command] = flagName.FindAllString(strings.Join(lines, "\n"), -1)
		}
	}
}

func (n names) addSettings(t *testing.T) {
	for _, section := range strings.Split(read(t, repo.Path("docs", "reference", "settings.md")), "\n## ")[1:] {
		setting, text, _ := strings.Cut(section, "\n")
		var fields []string
		for _, row := range tableRow.FindAllStringSubmatch(text, -1) {
			fields = append(fields, row[1])
		}
		n["setting "+setting] = fields
	}
}

func (n names) addMetrics(t *testing.T) {
	for _, row := range tableRow.FindAllStringSubmatch(read(t, repo.Path("docs", "reference", "metrics.md")), -1) {
		n["metric "+row[1]] = word.FindAllString(row[2], -1)
	}
}

// addRoutes adds each route with its query parameters, and the JSON members of its request and its successful responses.
func (n names) addRoutes(t *testing.T) {
	description, err := openapi3.NewLoader().LoadFromFile(repo.Path("web", "openapi.yaml"))
	if err != nil {
		t.Fatal(err)
	}

	for path, item := range description.Paths.Map() {
		for method, operation := range item.Operations() {
			var parts []string
			for _, parameter := range operation.Parameters {
				if parameter.Value.In == openapi3.ParameterInQuery {
					parts = append(parts, "?"+parameter.Value.Name)
				}
			}

			for status, response := range operation.Responses.Map() {
				if strings.HasPrefix(status, "2") {
					parts = append(parts, contentMembers(response.Value.Content)...)
				}
			}
			n["route "+method+" "+path] = parts

			if operation.RequestBody != nil {
				n["request "+method+" "+path] = contentMembers(operation.RequestBody.Value.Content)
			}
		}
	}
}

// contentMembers returns the names of the JSON members of a body, at any depth.
func contentMembers(content openapi3.Content) (members []string) {
	seen := map[*openapi3.Schema]bool{}
	var walk func(ref *openapi3.SchemaRef)
	walk = func(ref *openapi3.SchemaRef) {
		if ref == nil || seen[ref.Value] {
			return
		}
		schema := ref.Value
		seen[schema] = true

		for name, member := range schema.Properties {
			members = append(members, name)
			walk(member)
		}
		for _, alternative := range slices.Concat(schema.AllOf, schema.AnyOf, schema.OneOf) {
			walk(alternative)
		}
		walk(schema.Items)
		walk(schema.AdditionalProperties.Schema)
	}

	for _, body := range content {
		walk(body.Schema)
	}
	return members
}

func (n names) write(t *testing.T, file string) {
	var text strings.Builder
	for _, thing := range slices.Sorted(maps.Keys(n)) {
		parts := slices.Compact(slices.Sorted(slices.Values(n[thing])))
		text.WriteString(strings.TrimSpace(thing+": "+strings.Join(parts, " ")) + "\n")
	}

	if err := os.WriteFile(file, []byte(text.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
