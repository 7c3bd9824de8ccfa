package e2e

import (
	"crypto/tls"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery/test/fake/fakeaws"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// The bucket has its certificate from this CA, as a company's own store would, and the settings have no key for it.
func TestBucketWithARoleAndOurCertificate(whole *testing.T) {
	account := fakeaws.New(whole) // the server and the commands inherit its variables
	token := account.Write("a token that the agent does not know")
	whole.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", account.URL+fakeaws.AgentPath)
	whole.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token)

	t := story.Of(whole)
	a := &archiving{KMS: &site.KMS{Site: site.New(t)}}
	a.Start()
	a.Generate("orders", "sealing", "HMAC-256")
	pair := filepath.Join(t.TempDir(), "store")
	a.Command(0, "cert", "issue", "127.0.0.1", "--out", pair)
	a.Stop()

	store := httptest.NewUnstartedServer(account)
	store.TLS = &tls.Config{Certificates: []tls.Certificate{must1(tls.LoadX509KeyPair(pair+".pem", pair+".key"))}}
	store.StartTLS()
	defer store.Close()

	holds := func(prefix string) bool {
		return slices.ContainsFunc(account.Objects(), func(path string) bool { return strings.HasPrefix(path, prefix) })
	}
	settings := a.ReadFile(a.OverlayFile) + fmt.Sprintf(`ledger: {sweep: 200ms}
sealing: {timeout: 30s}
archive: {after: 2s, s3: {endpoint: %[1]q, region: eu-central-1, bucket: history, prefix: env=prod/}}
publish: {targets: [{name: crls, s3: {endpoint: %[1]q, region: eu-central-1, bucket: crls}}]}
`, store.URL)
	a.Check(os.WriteFile(a.OverlayFile, []byte(settings), 0o600))

	t.Step("without credentials, status has the cause and the remedy", func() {
		a.Start()
		var status string
		await.Until(t, "status reports the archive", func() bool {
			status, _ = a.Try("status", "--json")
			return strings.Contains(status, "no credentials for AWS")
		})
		expect.Contains(t, "status", status, "agent answered with status 401")
		expect.Contains(t, "status", status, "its trust policy admits this server")
		a.Stop()
	})
	t.Step("with the role, CRLs and history reach the buckets", func() {
		a.Check(os.WriteFile(token, []byte(fakeaws.IdentityToken), 0o600))
		a.Start()
		await.Until(t, "a CRL is in its bucket", func() bool { return holds("/crls/issuing.crl") })
		a.archiveAll(a.app())
		expect.Equal(t, "the archive has files under its prefix", holds("/history/env=prod/"), true)
		a.Stop()
	})
	t.Step("a command reads the archive in the same way", func() {
		expect.Contains(t, "audit verify", a.local(0, "audit", "verify"), "archived")
	})
}
