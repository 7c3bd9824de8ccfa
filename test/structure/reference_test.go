package structure_test

// These tests keep the reference in step with the code. They read only the source, and make docs has them write the pages.

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/types"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"chancery/test/kit/manual"
)

// productFilesWith returns the Go files that are no tests and contain a text.
func productFilesWith(t *testing.T, text string) (names []string) {
	t.Helper()
	eachGoFile(t, func(name, source string) {
		if !strings.HasSuffix(name, "_test.go") && strings.Contains(source, text) {
			names = append(names, name)
		}
	})
	return names
}

// stringOf returns the value of a string literal, or of several that are joined by +.
func stringOf(expr ast.Expr) string {
	switch expr := expr.(type) {
	case *ast.BinaryExpr:
		return stringOf(expr.X) + stringOf(expr.Y)
	case *ast.BasicLit:
		text, _ := strconv.Unquote(expr.Value) // "" if it is no string
		return text
	}
	return ""
}

type healthCheck struct {
	id, area, text string
	event          string // its Go name
}

func healthChecks(t *testing.T) (checks []healthCheck) {
	t.Helper()

	for _, file := range append(productFilesWith(t, "&healthcheck.Kind{"), "feature/healthcheck/finding.go") {
		for _, value := range manual.Values(t, file) {
			pointer, isPointer := value.Value.(*ast.UnaryExpr)
			if !isPointer {
				continue
			}
			kind, isLiteral := pointer.X.(*ast.CompositeLit)
			if !isLiteral || strings.TrimPrefix(types.ExprString(kind.Type), "healthcheck.") != "Kind" {
				continue
			}

			members := map[string]string{}
			for _, element := range kind.Elts {
				pair := element.(*ast.KeyValueExpr)
				members[types.ExprString(pair.Key)] = types.ExprString(pair.Value)
			}
			checks = append(checks, healthCheck{
				id:    strings.Trim(members["Name"], `"`),
				area:  strings.ToLower(strings.TrimPrefix(members["Job"], "healthcheck.")),
				text:  manual.Describe(t, value.Name, value.Comment),
				event: strings.TrimPrefix(members["Event"], "event."),
			})
		}
	}

	if len(checks) == 0 {
		t.Fatal("no health check was found in the sources")
	}

	slices.SortFunc(checks, func(a, b healthCheck) int { return cmp.Compare(a.id, b.id) })
	return checks
}

// events returns the events of notifications by their Go names.
func events(t *testing.T) map[string]manual.Value {
	t.Helper()

	all := map[string]manual.Value{}
	for _, value := range manual.Values(t, "internal/event/event.go") {
		if value.Type != nil {
			all[value.Name] = value
		}
	}
	return all
}

func TestDocsGeneratedHealthChecks(t *testing.T) {
	page := "# Health checks\n\n" +
		"`chancery status`, the console and the metrics report the findings of these checks. Each heading is the ID of a check, as it\n" +
		"appears in JSON and in metric labels. [Monitoring and alerts](../operating/monitoring.md) explains how to read the status.\n"

	checks := healthChecks(t)
	byName := events(t)
	for _, area := range []string{"certificates", "revocation", "keys", "restore", "access", "server", "security"} {
		page += "\n## Area: " + area + "\n"
		for _, check := range checks {
			if check.area != area {
				continue
			}
			page += "\n### " + check.id + "\n\n" + check.text + "\n"
			if check.event != "" {
				page += "\nNotification: `" + stringOf(byName[check.event].Value) + "`.\n"
			}
		}
	}

	page += "\n## Notes\n\nA note is advice. Only `chancery status` shows it, and it changes no state or exit code.\n"
	for _, note := range manual.Values(t, "ops/health/notes.go") {
		page += "\n### " + stringOf(note.Value) + "\n\n" + manual.Describe(t, note.Name, note.Comment) + "\n"
	}
	manual.Generate(t, "docs/reference/health-checks.md", "the comment of each healthcheck.Kind", page)
}

func TestDocsGeneratedNotifications(t *testing.T) {
	checks := healthChecks(t)

	var rows []string
	for name, event := range events(t) {
		var links []string
		for _, check := range checks {
			if check.event == name {
				links = append(links, fmt.Sprintf("[`%s`](health-checks.md#%[1]s)", check.id))
			}
		}
		text := manual.OneLine(manual.Describe(t, name, event.Comment))
		rows = append(rows, manual.Row("`"+stringOf(event.Value)+"`", text, strings.Join(links, ", ")))
	}
	slices.Sort(rows)

	page := "# Notifications\n\n" +
		"Chancery sends these events by email, webhook, Slack or Teams. [Monitoring and alerts](../operating/monitoring.md) shows how\n" +
		"to set that up. A finding of a health check is sent once it has lasted for a minute, and again when it is resolved,\n" +
		"with `\"over\": true`.\n\n" +
		manual.Heading("Event", "Sent when", "Health checks") + strings.Join(rows, "")
	manual.Generate(t, "docs/reference/notifications.md", "internal/event/event.go", page)
}

func TestDocsGeneratedMetrics(t *testing.T) {
	var rows []string
	for _, file := range productFilesWith(t, `describe("chancery_`) {
		for _, value := range manual.Values(t, file) {
			call, isCall := value.Value.(*ast.CallExpr)
			if !isCall || types.ExprString(call.Fun) != "describe" {
				continue
			}

			var labels []string
			for _, label := range call.Args[2:] {
				labels = append(labels, "`"+stringOf(label)+"`")
			}
			help := manual.Inline(stringOf(call.Args[1]))
			rows = append(rows, manual.Row("`"+stringOf(call.Args[0])+"`", strings.Join(labels, ", "), help))
		}
	}
	slices.Sort(rows)

	page := "# Metrics\n\n" +
		"Each node serves these Prometheus metrics at `/metrics` on `listen.metrics`, beside the standard metrics of Go programs.\n" +
		"[Monitoring and alerts](../operating/monitoring.md) shows how to set up Prometheus and Grafana.\n\n" +
		"A metric describes the node that serves it, unless it says \"of all nodes\". While the database is unavailable, a scrape takes\n" +
		"at most about four seconds, and lacks only the metrics of all nodes.\n\n" +
		manual.Heading("Metric", "Labels", "Meaning") + strings.Join(rows, "")
	manual.Generate(t, "docs/reference/metrics.md", "the help of each metric in cmd/internal/server", page)
}

func TestDocsGeneratedRoutes(t *testing.T) {
	var description struct {
		Paths map[string]map[string]any
	}
	if err := yaml.Unmarshal([]byte(manual.Read(t, "web/openapi.yaml")), &description); err != nil {
		t.Fatal(err)
	}

	byTag := map[string]string{}
	for _, route := range slices.Sorted(maps.Keys(description.Paths)) {
		for _, method := range []string{"get", "post", "put", "patch", "delete"} {
			operation, exists := description.Paths[route][method].(map[string]any)
			if !exists {
				continue
			}

			permission := "[none](public-routes.md)"
			if needed, isSet := operation["x-permission"].(string); isSet {
				permission = "`" + needed + "`"
			}
			tag := operation["tags"].([]any)[0].(string)
			byTag[tag] += manual.Row("`"+strings.ToUpper(method)+" "+route+"`", manual.Inline(operation["summary"].(string)), permission)
		}
	}

	page := "# Routes\n\n" +
		"These are all HTTP routes of the server, by their OpenAPI tags. `GET /api/v1/openapi.yaml` returns their parameters and\n" +
		"schemas, and [REST API](api.md) explains authentication, errors and retries. The permission `somebody` means any authenticated\n" +
		"caller; [roles](commands.md#permissions) grant the others.\n"
	for _, tag := range slices.Sorted(maps.Keys(byTag)) {
		page += "\n## " + tag + "\n\n" + manual.Heading("Route", "Purpose", "Permission") + byTag[tag]
	}
	manual.Generate(t, "docs/reference/routes.md", "web/openapi.yaml", page)
}

func TestDocsGeneratedPolicies(t *testing.T) {
	page := "# Policy fields\n\n" +
		"Policies are JSON or YAML documents that the officers approve. This page lists the fields of each kind;\n" +
		"[Policies as code](../operating/policies.md) shows how to write and apply them.\n\n" +
		"In a field's path, `[]` stands for an item of a list, and `NAME` for a key that you choose. Write a duration like `90s`,\n" +
		"`12h`, `30d` or `1y`.\n"

	for _, kind := range []struct {
		name  string
		types []string
	}{
		{"profile", []string{"ca/certprofile.Spec"}},
		{"issuer", []string{"ca.IssuerSettings"}},
		{"server", []string{"ca.ServerSettings", "ca.NameLimits", "ca.Organization", "ca.witnessedPolicy"}},
		{"provisioner", []string{"acme.Provisioner"}},
		{"enrolment", []string{"enrol/devices.Provisioner"}},
		{"ssh", []string{"sshca.CA"}},
		{"mount", []string{"enrol/mounts.Mount"}},
		{"login", []string{"admin/workload.Login"}},
		{"signing", []string{"signing.Policy"}},
		{"sealing", []string{"kms.Policy"}},
		{"xks", []string{"kms.Store"}},
	} {
		page += "\n## " + kind.name + "\n"
		var table manual.FieldTable
		for _, goType := range kind.types {
			about, fields := manual.Document(t, goType, "json")
			page += "\n" + about + "\n\n" + table.Of("", fields)
		}
	}
	manual.Generate(t, "docs/reference/policies.md", "the comments of each policy's Go type", page)
}

func TestDocsGeneratedSettings(t *testing.T) {
	_, settings := manual.Document(t, "cmd/internal/config.Config", "yaml")
	slices.SortFunc(settings, func(a, b manual.Field) int { return cmp.Compare(a.Name, b.Name) })

	var text string
	var table manual.FieldTable
	for _, setting := range settings {
		text += "## " + setting.Name + "\n\n" + setting.Text + "\n\n"
		if len(setting.Children) > 0 {
			text += table.Of(setting.Name+setting.Step+".", setting.Children) + "\n"
		}
	}
	manual.Generate(t, "docs/reference/settings.md", "the comments of config.Config", settingsIntroduction+strings.TrimSpace(text)+"\n")
}

const settingsIntroduction = "# Settings\n\n" +
	"These are all settings of [the configuration file](../operating/configuration.md). A setting without a default is off until you\n" +
	"set it. A [secret reference](../operating/configuration.md#secrets) is `credential:NAME`, `file:PATH` or `env:NAME`.\n\n"
