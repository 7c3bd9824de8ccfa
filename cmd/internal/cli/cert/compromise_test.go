package cert

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"chancery/api"
	"chancery/cmd/internal/cli/internal/clitest"
	"chancery/test/kit/expect"
)

func TestSpellingsOfSince(t *testing.T) {
	now := time.Date(2027, 2, 1, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"2027-01-31":                "2027-01-31T00:00:00Z",
		" 2027/1/31 ":               "2027-01-31T00:00:00Z",
		"2027-01-31 08:30":          "2027-01-31T08:30:00Z",
		"2027-01-31 08:30:15 UTC":   "2027-01-31T08:30:15Z",
		"2027-01-31t08:00:00.5z":    "2027-01-31T08:00:00Z",
		"2027-01-31T08:00:00+09:00": "2027-01-30T23:00:00Z",
		"2027-01-31 23:00:00 +0900": "2027-01-31T14:00:00Z",
		"Jan 30 23:00:00 2027 GMT":  "2027-01-30T23:00:00Z",
		"Jan  3 23:00:00 2027 GMT":  "2027-01-03T23:00:00Z",
		"1w":                        "2027-01-25T12:00:00Z",
		"36h":                       "2027-01-31T00:00:00Z",
		"2D ago":                    "2027-01-30T12:00:00Z",
	} {
		since, err := parseSince(text, now)
		expect.Outcome(t, "parseSince("+text+")", err, "")
		expect.Equal(t, "parseSince("+text+")", since.Format(time.RFC3339), want)
	}

	for text, reason := range map[string]string{
		"": "write", "01/02/2027": "write", "yesterday": "write", "2027-02-02": "in the future", "0227-01-31": "before 1999",
	} {
		_, err := parseSince(text, now)
		expect.Error(t, "parseSince("+text+")", err, reason)
	}
}

// revokeAgainst runs cert revoke against a server whose preview has a status, and returns the POST requests that it got.
func revokeAgainst(t *testing.T, previewStatus int, args ...string) (stdout, stderr string, requests []string, err error) {
	t.Helper()
	flags := clitest.ServeAPI(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet { // the search for certificates with the same names
			http.NotFound(w, r)
			return
		}

		body, _ := io.ReadAll(r.Body)
		requests = append(requests, r.URL.Path+" "+string(body))
		if !strings.HasSuffix(r.URL.Path, "/preview") {
			fmt.Fprint(w, `{"revoked": 1}`)
			return
		}

		w.WriteHeader(previewStatus)
		fmt.Fprint(w, `{"signed": {"total": 30, "requesters": [{"requester": "machine:ci", "signatures": 30}],
			"newest": [{"entry": 7, "requester": "machine:ci", "file": "a\u001b[2J.exe"}]}}`)
	})

	var out, errOut bytes.Buffer
	c := certRevoke()
	c.SetOut(&out)
	c.SetErr(&errOut)
	c.SetIn(strings.NewReader("4f2a\n"))
	c.SetArgs(append(flags, args...))
	c.SilenceUsage = true
	err = c.ExecuteContext(t.Context())
	return out.String(), errOut.String(), requests, err
}

func TestSinceListsAndThenRevokes(t *testing.T) {
	stdout, stderr, requests, err := revokeAgainst(t, http.StatusOK, "--list", "-", "--cause", "keyCompromise", "--since", "2026-01-31")
	expect.Outcome(t, "cert revoke", err, "")
	expect.Equal(t, "standard output", stdout, "1 certificate revoked.\n")
	expect.Contains(t, "standard error", stderr, "for ci (service account)")
	if strings.Contains(stderr, "\x1b") {
		t.Errorf("a file name reaches the terminal unescaped: %q", stderr)
	}

	if len(requests) != 2 {
		t.Fatalf("the requests = %q, want a preview and a revocation", requests)
	}
	for _, request := range requests {
		expect.Contains(t, "the request", request, `"serials":["4f2a"]`)
		expect.Contains(t, "the request", request, `"since":"2026-01-31T00:00:00Z"`)
	}
}

func TestFailedListingDoesNotKeepAKeyValid(t *testing.T) {
	stdout, stderr, _, err := revokeAgainst(t, http.StatusInternalServerError, "4f2a", "--cause", "keyCompromise", "--since", "36h")
	expect.Outcome(t, "cert revoke", err, "")
	expect.Contains(t, "standard error", stderr, "warning: cannot list")
	expect.Contains(t, "standard output", stdout, "1 certificate revoked")
}

func TestCauseInAnyLetterCase(t *testing.T) {
	_, _, requests, err := revokeAgainst(t, http.StatusOK, "4f2a", "--cause", "keycompromise", "--since", "36h")
	expect.Outcome(t, "cert revoke", err, "")
	expect.Contains(t, "the requests", strings.Join(requests, "\n"), `"reason":"keyCompromise"`)
}

func TestNameWithoutAListingRevokesNothing(t *testing.T) {
	_, _, requests, err := revokeAgainst(t, http.StatusForbidden, "--key-name", "release", "--cause", "keyCompromise")
	expect.Error(t, "cert revoke", err, "nothing was revoked")
	expect.Equal(t, "requests", len(requests), 1)
}

func TestUnsearchedVersionIsNotPassedOver(t *testing.T) {
	v := revoker{versions: []api.CompromiseVersion{{Name: "release", Serials: []string{"ab12"}, Unsearched: true}}}
	expect.Error(t, "revokeVersions", v.revokeVersions(certRevoke(), &revocationView{}), "revoke it by the serial 0xab12")
}

func TestDateAfterAnUndatedCompromiseIsWarnedOf(t *testing.T) {
	revoked := time.Date(2027, 1, 10, 0, 0, 0, 0, time.UTC)
	earlier := revoked.Add(-time.Hour)
	later := revoked.Add(time.Hour)

	for name, c := range map[string]struct {
		revocation *api.Revocation
		since      time.Time
		warns      bool
	}{
		"a later date":        {&api.Revocation{Reason: "keyCompromise", At: revoked}, later, true},
		"an earlier date":     {&api.Revocation{Reason: "keyCompromise", At: revoked}, earlier, false},
		"no date":             {&api.Revocation{Reason: "keyCompromise", At: revoked}, time.Time{}, false},
		"a dated compromise":  {&api.Revocation{Reason: "keyCompromise", At: revoked, Since: earlier}, later, false},
		"another reason":      {&api.Revocation{Reason: "superseded", At: revoked}, later, false},
		"a valid certificate": {nil, later, false},
	} {
		var out bytes.Buffer
		warnOfEarlierIncident(&out, &api.CompromiseImpact{
			Since: c.since, Certificates: []api.Summary{{Serial: "4f2a", Revoked: c.revocation}},
		})
		expect.Equal(t, "whether there is a warning for "+name, strings.Contains(out.String(), "4f2a"), c.warns)
	}
}

func TestFileColumnNeedsAName(t *testing.T) {
	for file, want := range map[string]bool{"": false, "a.exe": true} {
		var out bytes.Buffer
		printUses(&out, []api.KeyUse{{}, {File: file}})
		expect.Equal(t, "whether there is a column for "+file, strings.Contains(out.String(), "FILE"), want)
	}
}

func TestScriptsWithoutSinceSendOneRequest(t *testing.T) {
	_, stderr, requests, err := revokeAgainst(t, http.StatusOK, "4f2a", "--cause", "keyCompromise")
	if err != nil || stderr != "" || len(requests) != 1 || strings.Contains(requests[0], "since") {
		t.Errorf("cert revoke = %v, says %q and sends %q; want only a revocation without a date", err, stderr, requests)
	}
}

func TestSinceNeedsANamedCompromise(t *testing.T) {
	for reason, args := range map[string][]string{
		"requires --cause keyCompromise": {"4f2a", "--since", "36h"},
		"--key-name requires":            {"--key-name", "release"},
		"--except requires":              {"4f2a", "--except", "release.v2"},
		"not --search":                   {"--search", "www", "--cause", "keyCompromise", "--since", "36h"},
	} {
		_, _, requests, err := revokeAgainst(t, http.StatusOK, args...)
		expect.Error(t, "cert revoke", err, reason)
		expect.Equal(t, "requests", len(requests), 0)
	}
}
