package approve

import (
	"bytes"
	"crypto/ecdh"
	"crypto/ed25519"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"flag"
	"maps"
	"math/big"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/quorum"
	"chancery/cmd/features"
	"chancery/cmd/internal/cli/internal/clitest"
	"chancery/ops/requests"
)

var update = flag.Bool("update", false, "rewrite testdata/shown.golden")

// placeholders fills in the binary values of testdata/requests.json. Ed25519 signatures are deterministic.
func placeholders() *strings.Replacer {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	ca := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Inner"}, NotAfter: time.Date(2031, 1, 2, 3, 4, 5, 0, time.UTC),
		IsCA: true, BasicConstraintsValid: true, MaxPathLen: -1, PermittedDNSDomains: []string{"lab.internal"},
	}
	encode := base64.StdEncoding.EncodeToString

	return strings.NewReplacer(
		"$CERTIFICATE", encode(must(x509.CreateCertificate(nil, ca, ca, key.Public(), key))),
		"$CSR", encode(must(x509.CreateCertificateRequest(nil, &x509.CertificateRequest{Subject: ca.Subject}, key))),
		"$SPKI", encode(must(x509.MarshalPKIXPublicKey(key.Public()))),
		"$ADA", encode(fixedP256(1)),
		"$BOB", encode(fixedP256(2)),
		"$DIGEST", encode(make([]byte, 32)),
		"$HASH", strings.Repeat("ab", 32),
	)
}

func fixedP256(seed byte) (spki []byte) {
	key := must(ecdh.P256().NewPrivateKey(bytes.Repeat([]byte{seed}, 32)))
	return must(x509.MarshalPKIXPublicKey(key.PublicKey()))
}

// pendingRequest returns a request as an honest server presents it.
func pendingRequest(t *testing.T, action string, parameters []byte) adminapi.Approval {
	t.Helper()
	parameters = must(quorum.CanonicalParameters(parameters))
	acts, err := requests.Declared(features.All()).Derive(action, parameters)
	if err != nil {
		t.Errorf("Derive(%s, %s): %v", action, parameters, err)
		acts = []string{"x"}
	}

	made := time.Date(2026, 11, 25, 9, 30, 0, 0, time.UTC)
	raw := must(admin.Terms{}.Draft(action, acts, parameters, quorum.AdminToken, made, 0).Encode())
	return adminapi.Approval{
		ID: quorum.ProposalID(quorum.ProposalHash(raw)), State: admin.Pending, Action: action, Acts: acts, Requester: quorum.AdminToken,
		Parameters: parameters, Proposal: raw, Quorum: 2, Brief: &adminapi.Brief{Warnings: []string{}},
	}
}

// show returns what chancery approve show prints for a request, on a server that has nothing else to report.
func show(t *testing.T, a adminapi.Approval) string {
	flags := clitest.ServeAPI(t, func(w http.ResponseWriter, r *http.Request) {
		var answer any = struct{}{}
		switch r.URL.Path {
		case "/api/v1/approvals/" + a.ID:
			answer = a
		case "/api/v1/officers":
			answer = a.Parameters // its member "roster" serves as the list in force
		case "/api/v1/sign/releases/" + a.ID:
			w.WriteHeader(http.StatusNotFound)
		}
		if err := json.NewEncoder(w).Encode(answer); err != nil {
			t.Error(err)
		}
	})

	var out strings.Builder
	c := approveShow()
	c.SilenceUsage = true
	c.SetArgs(append(flags, a.ID))
	c.SetOut(&out)
	c.SetErr(new(strings.Builder))
	if err := c.ExecuteContext(t.Context()); err != nil && a.Action != admin.SignRelease { // the server has no list of files
		t.Errorf("approve show of %s: %v", a.Action, err)
	}

	// Both depend on a random nonce.
	return strings.NewReplacer(quorum.Fingerprint(a.Proposal), "FINGERPRINT", a.ID, "ID").Replace(out.String())
}

// Officers vote on what they read here. The examples are grouped by action.
func TestShowPrintsEveryFact(t *testing.T) {
	var examples map[string][]json.RawMessage
	document := placeholders().Replace(string(must(os.ReadFile("testdata/requests.json"))))
	if err := json.Unmarshal([]byte(document), &examples); err != nil {
		t.Fatal(err)
	}

	const separator = "-----\n"
	var got strings.Builder
	for _, action := range slices.Sorted(maps.Keys(examples)) {
		for _, parameters := range examples[action] {
			got.WriteString(show(t, pendingRequest(t, action, parameters)) + separator)
		}
	}

	const golden = "testdata/shown.golden"
	if *update {
		if err := os.WriteFile(golden, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	want := strings.Split(string(must(os.ReadFile(golden))), separator)
	shown := strings.Split(got.String(), separator)
	if len(shown) != len(want) {
		t.Fatalf("%d requests were shown, want the %d of %s", len(shown), len(want), golden)
	}
	for i := range want {
		if shown[i] != want[i] {
			t.Errorf("approve show printed\n%s\n\nwant\n%s", shown[i], want[i])
		}
	}
}
