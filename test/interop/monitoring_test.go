package interop

import (
	"encoding/json/v2"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/manual"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

func needPromtool(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("promtool is missing; make test-all installs it")
	}
}

func TestAlertRules(t *testing.T) {
	t.Parallel()
	needPromtool(t)
	program.Must(t, nil, "promtool", "check", "rules", "../../deploy/monitoring/alerts.yaml")
	program.Must(t, nil, "promtool", "test", "rules", "testdata/monitoring/alerts_test.yaml")
}

// Prometheus's own engine runs each query of the dashboard, and each selector of the alert rules, on what a running CA serves.
// All of them must find something, and the manual must name every metric.
func TestDashboardQueries(t *testing.T) {
	t.Parallel()
	needPromtool(t)
	s, monitor := site.New(t), ports.Addr(t)
	s.Overlay("listen: {metrics: '" + monitor + "'}\nhsm:\n  backups:\n" + site.NewBackupToken(t, "far"))
	s.Start()
	s.Decided("hsm", "backup", "far", "--designate")
	s.Decided("hsm", "backup", "far", "--out", t.TempDir())
	s.Command(0, "hsm", "backup", "far", "--out", t.TempDir())
	if _, err := s.Issue(s.Client(), s.Token(), "counted.example.org"); err != nil {
		t.Fatal(err)
	}
	s.Command(0, "key", "disable", "issuing", "--reason", "for findings of both severities")
	var served string
	await.Until(t, "the certificate is counted", func() bool {
		served = program.Must(t, nil, "curl", "-sf", "http://"+monitor+"/metrics")
		return strings.Contains(served, `chancery_certificates_valid{issuer="issuing",profile="tls-server"} 2`) // and the server's own
	})

	test := "tests:\n- interval: 1m\n  input_series:\n  - {series: 'up{job=\"chancery\"}', values: 1x10}\n"
	page := s.ReadFile("../../docs/reference/metrics.md")
	for _, m := range regexp.MustCompile(`(?m)^(chancery_\w+)(?:\{(.*)\})? (\S+)$`).FindAllStringSubmatch(served, -1) {
		test += fmt.Sprintf("  - {series: '%s{job=\"chancery\",instance=\"a\",%s}', values: %s+0x10}\n",
			m[1], m[2], strings.Replace(m[3], "e+", "e", 1))
	}
	for _, name := range manual.Find(`(?m)^# TYPE (chancery_\w+)`, served) {
		if !regexp.MustCompile("`" + name + "[`{]").MatchString(page) {
			t.Errorf("docs/reference/metrics.md does not describe %s", name)
		}
	}
	queries := dashboardQueries(t)
	rules := s.ReadFile("../../deploy/monitoring/alerts.yaml")
	for _, selector := range manual.Find(`\b(chancery_\w+(?:\{.*?\})?)`, rules) {
		queries[selector] = true
	}
	test += "  promql_expr_test:\n"
	for query := range queries {
		test += fmt.Sprintf("  - {expr: %q, eval_time: 10m, exp_samples: [{labels: '{}', value: 1}]}\n", "count("+query+") > bool 0")
	}
	program.Must(t, nil, "promtool", "test", "rules", s.TempFile("dashboard_test.yaml", test))
}

// dashboardQueries returns the queries as Grafana sends them.
func dashboardQueries(t *testing.T) map[string]bool {
	t.Helper()

	text, err := os.ReadFile("../../deploy/monitoring/dashboard.json")
	if err != nil {
		t.Fatal(err)
	}

	var dashboard struct {
		Panels []struct {
			Title   string `json:"title"`
			Targets []struct {
				Expr string `json:"expr"`
			} `json:"targets"`
		} `json:"panels"`
	}
	if err := json.Unmarshal(text, &dashboard); err != nil || len(dashboard.Panels) == 0 {
		t.Fatalf("the dashboard has %d panels: %v", len(dashboard.Panels), err)
	}

	queries := map[string]bool{}
	for _, p := range dashboard.Panels {
		if len(p.Targets) == 0 {
			t.Errorf("the panel %q has no query", p.Title)
		}
		for _, target := range p.Targets {
			queries[strings.NewReplacer("$instance", ".*", "$__rate_interval", "5m").Replace(target.Expr)] = true
		}
	}

	return queries
}
