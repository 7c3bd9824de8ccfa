package bench

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	formatsnote "github.com/transparency-dev/formats/note"
	"golang.org/x/mod/sumdb/note"

	"chancery/test/fake/fakewitness"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// BenchmarkSignReleaseWitnessed signs 300 programs in turn with an ordinary key and with a key that needs a witness. Both keys are
// RSA-3072 and belong to the same server, so the witness cosigns checkpoints during both.
func BenchmarkSignReleaseWitnessed(b *testing.B) {
	const files, turns = 300, 3

	var requests, latency atomic.Int64
	witness := fakewitness.New("one.example")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		time.Sleep(time.Duration(latency.Load()))
		witness.ServeHTTP(w, r)
	}))
	b.Cleanup(server.Close)

	s := site.New(b)
	s.AddSettings(site.WitnessSettings(map[string]string{witness.Key(): server.URL}))
	s.Start()

	var logKeys []note.Verifier
	for _, text := range s.CheckpointKeys() {
		key, err := formatsnote.NewVerifier(text)
		expect.ErrorIs(b, "reading a checkpoint key", err, nil)
		logKeys = append(logKeys, key)
	}
	witness.Trust(logKeys...)

	for _, key := range []string{"ordinary", "witnessed"} {
		s.Decided("key", "create", key, "--purpose", "code", "--algorithm", "RSA-3072")
	}
	s.AwaitCosignedProof("", "one.example")
	s.PutInForce(map[string]string{"server/witnessed": fmt.Sprintf(`{"keys": {"witnessed": {"witnesses": [%q]}}}`, witness.Key())})

	// totals are the time that a key has taken, and the requests that the witness got meanwhile.
	type totals struct{ seconds, requests float64 }
	sign := func(b *testing.B, key string, sum *totals) {
		before := requests.Load()
		took, _ := timed(b, program.Signer(b), "sign", programs(b, files), "--key", key, "--server", s.URL(""),
			"--roots", filepath.Join(s.Dir, "root.pem"), "--token-file", filepath.Join(s.Dir, "admin.token"))
		sum.seconds += took.Seconds()
		sum.requests += float64(requests.Load() - before)
	}

	for _, delay := range []time.Duration{0, 20 * time.Millisecond, 100 * time.Millisecond} {
		b.Run(fmt.Sprint("latency=", delay), func(b *testing.B) {
			latency.Store(int64(delay))

			var ordinary, witnessed totals
			for b.Loop() {
				for range turns {
					sign(b, "ordinary", &ordinary)
					sign(b, "witnessed", &witnessed)
				}
			}

			releases := float64(turns * b.N)
			b.ReportMetric(witnessed.seconds/ordinary.seconds, "×ordinary")
			b.ReportMetric(ordinary.seconds/releases, "s-ordinary")
			b.ReportMetric(witnessed.seconds/releases, "s-witnessed")
			b.ReportMetric(ordinary.requests/releases, "requests-ordinary")
			b.ReportMetric(witnessed.requests/releases, "requests-witnessed")
		})
	}
}
