package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"chancery/test/fake/fakeaws"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// switchedBucket is a backup destination that refuses every request while it is down.
type switchedBucket struct {
	down     atomic.Bool
	key      string // the recovery key's file
	settings string
}

func newSwitchedBucket(t *testing.T) *switchedBucket {
	b := &switchedBucket{key: filepath.Join(t.TempDir(), "recovery.key")}
	program.Must(t, nil, program.Chancery, "backup", "new-key", "--out", b.key)

	account := fakeaws.Start(t)
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if b.down.Load() {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		account.ServeHTTP(w, r)
	}))
	t.Cleanup(store.Close)

	key := account.NewUserKey()
	secret := "file:" + site.SecretFile(t, t.TempDir(), "secret", key.Secret)
	b.settings = fmt.Sprintf("backup:\n  encrypt_to: [%s.pub]\n  to: [{name: osaka, s3: {endpoint: %q, region: eu, bucket: ca, "+
		"access_key: %s, secret_key: %q}}]\n", b.key, store.URL, key.ID, secret)
	return b
}

const confirmCommand = "chancery audit confirm-no-rollback"

// launchWaiting starts a server, and returns when it says that it waits.
func launchWaiting(s *site.Site) (ready <-chan struct{}) {
	s.T.Helper()
	before := strings.Count(s.Log.String(), confirmCommand)
	ready = s.Launch()
	await.Until(s.T, "the start waits", func() bool { return strings.Count(s.Log.String(), confirmCommand) > before })
	return ready
}

func TestStartWaitsForItsCheckForARollback(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)
	bucket := newSwitchedBucket(whole)
	s := site.New(t)
	s.AddSettings(bucket.settings)

	t.Step("a bucket that has never worked stops nothing", func() {
		bucket.down.Store(true)
		s.Start()
		bucket.down.Store(false)
		s.Command(0, "backup")
		s.Stop()
	})

	t.Step("without its bucket, a server serves only the cause and its CRLs", func() {
		bucket.down.Store(true)
		ready := launchWaiting(s)

		for path, want := range map[string]int{"/healthz": 200, "/readyz": 503, "/api/v1/whoami": 503, "/acme/directory": 503} {
			status, text := s.Get(s.Client(), path)
			expect.Equal(t, "the status of "+path, status, want)
			expect.Equal(t, "whether "+path+" has the remedy", strings.Contains(text, confirmCommand), want == 503)
		}
		s.CRL("issuing")

		status, code := s.Try("status")
		expect.Equal(t, "the exit code of status", code, 1)
		expect.Contains(t, "status", status, "no answer from backup destination osaka")
		expect.Contains(t, "status", status, confirmCommand)

		auditCommand(whole, s, 0, "confirm-no-rollback")
		await.Receive(t, "the end of the start", ready)
		expectIssues(whole, "after the confirmation", s, s.Token())
		s.Stop()
	})

	t.Step("the next start waits again, until the bucket is back", func() {
		expect.Contains(t, "a confirmation in advance", auditCommand(whole, s, 1, "confirm-no-rollback"), "no server")
		ready := launchWaiting(s)
		bucket.down.Store(false)
		await.Receive(t, "the end of the start", ready)
		s.Stop()
	})

	t.Step("a reverted machine ends when the bucket is back", func() {
		image := filepath.Join(t.TempDir(), "image")
		program.Must(t, nil, "cp", "-a", s.Dir, image)
		s.Start()
		expectIssues(whole, "after the image", s, s.Token())
		s.AwaitCheckpoint()
		s.Command(0, "backup")
		ledger := s.AuditVerify().Ledger
		s.Stop()
		expect.ErrorIs(t, "removing the CA's folder", os.RemoveAll(s.Dir), nil)
		program.Must(t, nil, "cp", "-a", image, s.Dir)

		bucket.down.Store(true)
		plan := s.Command(1, "recover", "--config", s.OverlayFile, "--ledger", ledger, "--key", bucket.key, "--request", image+".json")
		expect.Contains(t, "recover without the bucket", plan, "the backups in osaka cannot be read")

		launchWaiting(s)
		bucket.down.Store(false)
		s.Wait(7)
		expect.Contains(t, "the log", s.Log.String(), "this CA was rolled back")
	})
}

func TestNodeThatKeptServingEndsTheWaitOfAnother(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	bucket := newSwitchedBucket(t)
	first := site.NewOn(t, pgcluster.New(t).Database())
	first.AddSettings(bucket.settings)
	first.Start()
	first.Command(0, "backup")

	bucket.down.Store(true)
	second := first.AnotherNode("second")
	second.AddSettings(bucket.settings)
	ready := second.Launch()

	await.Until(t, "the second node is ready", func() bool {
		expectIssues(t, "on the first node", first, first.Token())
		return strings.Contains(second.Log.String(), "another node has kept serving")
	})
	await.Receive(t, "the end of the start", ready)
}
