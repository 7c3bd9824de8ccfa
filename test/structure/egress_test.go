package structure_test

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// connecting matches what makes or configures an outgoing connection.
var connecting = regexp.MustCompile(`\b(` + strings.Join([]string{
	`(http\.Client|http\.Transport|net\.Dialer|net\.Resolver|tls\.Config|tls\.Dialer|dns\.Client)\{`,
	`(new\(|var \w+ )(http\.Client|http\.Transport|net\.Dialer|tls\.Config)\b`,
	`http\.Default(Client|Transport)\b`,
	`(http\.(Get|Head|Post|PostForm)|(net|tls|smtp|syslog)\.Dial\w*|smtp\.SendMail|x509\.SystemCertPool)\(`,
}, "|") + `)`)

// ownConnections are the files that may do so outside package egress, and why.
var ownConnections = map[string]string{
	"acme/validation/http01.go":       "a host that is being validated has no certificate to verify yet",
	"acme/validation/tlsalpn01.go":    "the certificate is the proof, and is not verified",
	"acme/validation/query.go":        "it asks the operator's resolvers, and not the system's",
	"ca/endpoint/check.go":            "it collects a certificate, valid or not, over a connection from egress",
	"dbstore/postgres.go":             "PostgreSQL's URL has its own roots, and the connection its own options for TCP",
	"internal/systemd/systemd.go":     "it connects to systemd's Unix socket",
	"hsmstore/protocol/service.go":    "the Unix socket of the signer",
	"cmd/internal/sshclient/users.go": "it connects to the Unix socket of the SSH agent",
	"signing/agent/socket.go":         "it connects to its own Unix socket",
	"signing/signclient/verify.go":    "the system's roots verify a signed file",
	"web/server.go":                   "it configures the listeners",

	"verifier/watch/remote/connect.go": "the second verifier shares no code with the server",
}

// A connection that is made elsewhere lacks the proxy, this CA's roots or the rules for addresses.
func TestConnectionsComeFromOnePlace(t *testing.T) {
	needed := map[string]bool{}
	eachGoFile(t, func(name, text string) {
		isTest := strings.HasSuffix(name, "_test.go") || within(name, "test")
		if isTest || within(name, "internal/egress") {
			return
		}

		found := connecting.FindString(text)
		needed[name] = found != ""
		if found != "" && ownConnections[name] == "" {
			t.Errorf("%s has %s; want a client, dialer or TLS configuration from internal/egress", name, found)
		}
	})

	for name := range ownConnections {
		if !needed[name] {
			t.Errorf("%s makes no connection of its own; remove it from ownConnections", name)
		}
	}
}

// The guard that may reach a metadata service must never get a URL from a setting, a policy or a request.
func TestOnlyCredentialsComeFromMetadataServices(t *testing.T) {
	eachGoFile(t, func(name, text string) {
		mayAsk := within(name, "internal/egress") || within(name, "internal/awsauth") || within(name, "test/structure")
		if !mayAsk && strings.Contains(text, "ForAWSCredentials") {
			t.Errorf("%s uses ForAWSCredentials, want only internal/awsauth to do so", name)
		}
	})
}

// Package nocloud turns the metadata service off for a test and for the programs that it starts.
func TestNoTestCanAskForTheRoleOfItsMachine(t *testing.T) {
	const line = `{{.ImportPath}}|{{join .Deps "|"}}`
	out, err := exec.Command("go", "list", "-buildvcs=false", "-test", "-f", line, module+"...").Output()
	if err != nil {
		t.Fatal(err)
	}

	for line := range strings.Lines(string(out)) {
		test, deps, _ := strings.Cut(strings.TrimSpace(line), "|")
		links := func(pkg string) bool {
			return slices.ContainsFunc(strings.Split(deps, "|"), func(dep string) bool {
				path, _, _ := strings.Cut(dep, " ") // a package that is compiled for one test has that test after its path
				return path == module+pkg
			})
		}

		// These lead to AWS's usual sources: the settings, re-encryption, and the programs.
		couldAsk := links("cmd/internal/config") || links("kms/externalkms") || links("test/kit/program")
		if strings.HasSuffix(test, ".test") && couldAsk && !links("test/kit/nocloud") {
			t.Errorf("%s could ask a metadata service for credentials; import test/kit/nocloud in it", test)
		}
	}
}
