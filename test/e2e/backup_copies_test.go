package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/manual"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// startWithCopies starts a site that has a backup recipient, with three other sites for its manifests: a folder, a bucket, and
// a server that damages what it is given. What arrives unattended is then rehearsed.
func startWithCopies(t testing.TB, s *site.Site, rehearse []string) {
	t.Helper()

	folder, bucket, monitor := t.TempDir(), t.TempDir(), ports.Addr(t)
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		at := filepath.Join(bucket, r.URL.Path)
		if r.Method == http.MethodGet {
			http.ServeFile(w, r, at)
			return
		}

		b, err := io.ReadAll(r.Body)
		if strings.HasPrefix(r.URL.Path, "/rotten/") {
			b = b[:len(b)/2]
		}
		if errors.Join(err, os.MkdirAll(filepath.Dir(at), 0o700), os.WriteFile(at, b, 0o600)) != nil ||
			r.Header.Get("Cache-Control") != "" {
			w.WriteHeader(http.StatusBadRequest)
		}
	}))
	t.Cleanup(store.Close)

	text, err := os.ReadFile(s.OverlayFile) // it ends within hsm
	if err != nil {
		t.Fatal(err)
	}

	text = fmt.Appendf(text, "  backup_copies:\n    - {name: disk, folder: %s}\n    - {name: rotten, url: '%s/rotten'}\n"+
		"    - {name: cloud, s3: {endpoint: '%[2]s', region: eu-west-1, bucket: ca, access_key: a, secret_key: 'file:%s'}}\n"+
		"listen: {metrics: '%s'}\n", folder, store.URL, site.SecretFile(t, t.TempDir(), "secret", "s"), monitor)
	if err := os.WriteFile(s.OverlayFile, text, 0o600); err != nil {
		t.Fatal(err)
	}

	s.Start()
	await.Until(t, "the damaged copy raises an alarm", func() bool {
		return strings.Contains(s.Log.String(), "at rotten: what was read back")
	})
	if _, err := s.Issue(s.Client(), s.Token(), "counted.example"); err != nil {
		t.Fatal(err)
	}

	var metrics string
	for site, age := range map[string]string{"disk": `\d`, "cloud": `\d`, "rotten": "-1"} {
		await.Until(t, "the age of the copy at "+site+" is "+age, func() bool {
			metrics = program.Must(t, nil, "curl", "-s", "http://"+monitor+"/metrics")
			return regexp.MustCompile(`chancery_backup_copy_age_seconds\{recipient="far",site="` + site + `"\} ` + age).MatchString(metrics)
		})
	}

	checkCloudWatchPage(t, metrics)
	for _, tc := range []struct {
		dir, maxAge string
		code        int
	}{{folder, "36h", 0}, {bucket + "/ca", "36h", 0}, {folder, "1ns", 7}, {bucket + "/rotten", "36h", 7}, {bucket, "36h", 7}} {
		if out, code := program.Run(t, nil, program.Chancery,
			append(rehearse, "--manifest", tc.dir, "--max-age", tc.maxAge)...); code != tc.code {
			t.Errorf("rehearsing %+v: exit code %d\n%s", tc, code, out)
		}
	}
}

// checkCloudWatchPage checks that each metric which the manual gives to CloudWatch's agent is served, with exactly those dimensions.
func checkCloudWatchPage(t testing.TB, metrics string) {
	t.Helper()

	page, err := os.ReadFile("../../docs/tutorials/aws.md")
	if err != nil {
		t.Fatal(err)
	}

	_, section, _ := strings.Cut(string(page), "\n## Send metrics to CloudWatch\n")
	block := manual.Find("(?ms)^```json\n(.*?)^```$", section)[0]
	_, list, _ := strings.Cut(block, `"metric_declaration":`)
	var declarations []struct {
		Dimensions [][]string `json:"dimensions"`
		Selectors  []string   `json:"metric_selectors"`
	}
	if err := json.NewDecoder(strings.NewReader(list)).Decode(&declarations); err != nil || !json.Valid([]byte(block)) {
		t.Fatalf("the agent's configuration is not valid JSON: %v", err)
	}

	for _, d := range declarations {
		labels := ""
		for _, name := range slices.Sorted(slices.Values(d.Dimensions[0][1:])) { // the first is the agent's own
			labels += `[{,]` + name + `="[^"]*"`
		}
		for _, selector := range d.Selectors {
			if !regexp.MustCompile("(?m)" + strings.TrimSuffix(selector, "$") + labels + `\}? `).MatchString(metrics) {
				t.Errorf("no metric %s with the labels %v", selector, d.Dimensions[0][1:])
			}
		}
	}
}
