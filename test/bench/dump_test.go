package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"chancery/test/kit/pgcluster"
	"chancery/test/kit/site"
)

// BenchmarkDump is what a backup of the database costs, and putting it back.
func BenchmarkDump(b *testing.B) {
	c := pgcluster.New(b)
	s := site.NewOn(b, c.Database())
	s.Start()

	client, token := s.Client(), s.Token()
	measure(s, b, 32, func(i int) error {
		csr, err := site.NewCSR(fmt.Sprintf("host%d.example.lab", i))
		if err != nil {
			return err
		}
		_, err = s.API(client, token, "POST", "/api/v1/certificates", map[string]string{"csr": csr, "profile": "tls-server"}, nil)
		return err
	})

	dump := filepath.Join(b.TempDir(), "chancery.dump")
	at := time.Now()
	c.Dump(s.DatabaseURL, dump)
	b.ReportMetric(time.Since(at).Seconds()/float64(b.N)*1e5, "dump-s/100k")
	st, err := os.Stat(dump)
	if err != nil {
		b.Fatal(err)
	}

	b.ReportMetric(float64(st.Size())/float64(b.N), "dump-B/op")
	s.Stop()
	at = time.Now()
	c.Restore(s.DatabaseURL, dump)
	b.ReportMetric(time.Since(at).Seconds()/float64(b.N)*1e5, "restore-s/100k")
}
