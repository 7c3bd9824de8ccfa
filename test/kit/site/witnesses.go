package site

import (
	"encoding/json/v2"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"

	"chancery/api"
	"chancery/test/kit/await"
	"chancery/test/kit/program"
)

// WitnessSettings returns the settings for witnesses on this machine, given their URLs by their keys.
func WitnessSettings(urls map[string]string) string {
	var settings strings.Builder
	settings.WriteString("ledger:\n  allow_networks: [127.0.0.0/8]\n  witnesses:\n")
	for _, key := range slices.Sorted(maps.Keys(urls)) {
		settings.WriteString(fmt.Sprintf("    - url: %s\n      public_key: %s\n", urls[key], key))
	}
	return settings.String()
}

// AddSettings appends top-level settings to the overlay.
func (s *Site) AddSettings(text string) {
	s.T.Helper()
	if err := os.WriteFile(s.OverlayFile, []byte(s.ReadFile(s.OverlayFile)+text), 0o600); err != nil {
		s.T.Fatal(err)
	}
}

// CheckpointKeys returns the first column of chancery audit keys.
func (s *Site) CheckpointKeys() (keys []string) {
	s.T.Helper()
	out := program.Must(s.T, nil, program.Chancery, "audit", "keys", "--dir", s.Dir, "--config", s.OverlayFile)
	for line := range strings.Lines(out) {
		keys = append(keys, strings.Fields(line)[0])
	}
	return keys
}

// AwaitCosignedProof issues a certificate, and returns its proof once that has the lines of some witnesses. With the ending .json it is a
// proof bundle.
func (s *Site) AwaitCosignedProof(ending string, witnesses ...string) (proof string) {
	s.T.Helper()
	client := s.Client()
	issued, err := s.Issue(client, s.Token(), "witnessed.localhost")
	if err != nil {
		s.T.Fatal(err)
	}

	await.Until(s.T, fmt.Sprintf("the proof is cosigned by %q", witnesses), func() bool {
		var status int
		status, proof = s.Get(client, "/api/v1/certificates/"+issued.Serial+"/proof"+ending)
		lacks := func(witness string) bool { return !strings.Contains(proof, "\u2014 "+witness+" ") }
		return status == http.StatusOK && !slices.ContainsFunc(witnesses, lacks)
	})
	return proof
}

// FindingsOf returns the findings of some checks in chancery status, as "check subject".
func (s *Site) FindingsOf(checks ...string) (found []string) {
	s.T.Helper()
	out, _ := s.Try("status", "--json")
	var status api.Status
	if err := json.Unmarshal([]byte(out[max(0, strings.Index(out, "{")):strings.LastIndex(out, "}")+1]), &status); err != nil {
		s.T.Fatalf("decoding status --json: %v: %s", err, out)
	}

	for _, f := range status.Findings {
		if slices.Contains(checks, f.Check) {
			found = append(found, f.Check+" "+f.Subject)
		}
	}
	return found
}
