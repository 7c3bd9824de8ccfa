package bench

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/formats/timestamp"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// BenchmarkSigning is what build systems ask of the API at 32 clients: a signature over a digest, a time-stamp. The
// limit is the signing path's rate on the same kind of key, which BenchmarkWhole of hsmstore measures.
func BenchmarkSigning(b *testing.B) {
	s := site.New(b)
	s.Overlay("signing:\n  tsa_rate: 1000000\n")
	s.Profiled()
	s.Start()
	s.Decided("key", "create", "tsa", "--purpose", "timestamp", "--algorithm", "P-256")
	s.Command(0, "key", "disable", "timestamp", "--reason", "the figures are for P-256")
	cryptography := bareCryptography(b)

	client, token := s.Client(), s.Token()
	for _, algorithm := range []string{"RSA-3072", "P-256"} {
		key := "bench-" + strings.ToLower(algorithm)
		s.Decided("key", "create", key, "--purpose", "document", "--algorithm", algorithm)
		bare := cryptography(algorithm)
		b.Run("digest/"+algorithm, func(b *testing.B) {
			measureBeside(s, b, bare, func(int) error { return signDigest(s, client, token, key) })
		})
	}

	bare := cryptography("P-256")
	s.Decided("key", "create", "tls", "--purpose", "digest", "--algorithm", "P-256")

	b.Run("batched/P-256", func(b *testing.B) {
		measureBeside(s, b, bare, func(int) error {
			_, err := s.API(client, token,
				"POST", "/api/v1/sign/batched", map[string]any{"key": "tls", "hash": "sha256", "digests": [][]byte{make([]byte, 32)}}, nil)
			return err
		})
	})

	asked := timestamp.Request{Imprint: timestamp.Imprint{Hash: crypto.SHA256, Digest: make([]byte, 32)}, Certificates: true}
	query, err := asked.Encode()
	if err != nil {
		b.Fatal(err)
	}

	b.Run("stamp/P-256", func(b *testing.B) {
		measureBeside(s, b, bare, func(int) error {
			resp, err := client.Post(s.URL("/tsa"), "application/timestamp-query", bytes.NewReader(query))
			if err != nil {
				return err
			}
			defer resp.Body.Close()

			answer, err := io.ReadAll(resp.Body)
			if err != nil {
				return err
			}

			_, err = timestamp.ReadResponse(answer, asked)
			return err
		})
	})
}

// BenchmarkSignFile is a file of 300 MB: signed locally, compared with sha256sum on the same file; and sent to the server,
// with what its memory grows by.
func BenchmarkSignFile(b *testing.B) {
	const size = 300 << 20
	s := site.New(b)
	s.Start()

	client, token := s.Client(), s.Token()
	file := filepath.Join(b.TempDir(), "large.bin")
	f, err := os.Create(file)
	if err == nil {
		_, err = io.CopyN(f, rand.Reader, size)
	}
	if err != nil {
		b.Fatal(err)
	}

	f.Close()
	run := func(b *testing.B, args ...string) time.Duration {
		start := time.Now()
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			b.Fatalf("running %v: %v\n%s", args, err, out)
		}
		return time.Since(start)
	}

	run(b, "sha256sum", file) // in memory from now on
	b.Run("local", func(b *testing.B) {
		var ours, theirs time.Duration
		for b.Loop() {
			ours += run(b, program.Chancery, "sign", file, "--dir", s.Dir)
			theirs += run(b, "sha256sum", file)
		}
		b.ReportMetric(ours.Seconds()/theirs.Seconds(), "×sha256sum")
	})

	b.Run("uploaded", func(b *testing.B) {
		before := s.Memory(b, "VmRSS")

		// VmHWM begins again (proc(5))
		if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", s.Cmd.Process.Pid), []byte("5"), 0); err != nil {
			b.Fatal(err)
		}

		for b.Loop() {
			f, err := os.Open(file)
			if err != nil {
				b.Fatal(err)
			}
			req, err := http.NewRequest("POST", s.URL("/api/v1/sign/file?timestamp=false"), f)
			if err != nil {
				b.Fatal(err)
			}

			req.ContentLength = size
			req.Header.Set("Authorization", "Bearer "+token)
			req.Header.Set("Content-Type", "application/octet-stream")
			resp, err := client.Do(req)
			if err != nil {
				b.Fatal(err)
			}

			answer, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			if err != nil || resp.StatusCode != http.StatusCreated {
				b.Fatalf("signing = %s %.300s, %v; want 201", resp.Status, answer, err)
			}
		}

		b.ReportMetric(float64(s.Memory(b, "VmHWM")-before)/1e6, "added-MB")
	})
}
