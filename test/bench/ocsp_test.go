package bench

import (
	"bufio"
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/ocsp"

	"chancery/test/kit/await"
	"chancery/test/kit/ports"
	"chancery/test/kit/site"
)

// bareAddr makes this program a bare HTTP server that answers each request with the same bytes, those of its standard input.
const bareAddr = "CHANCERY_TEST_BARE"

func serveBare(addr string) {
	body, err := io.ReadAll(os.Stdin)
	if err != nil {
		panic(err)
	}
	panic(http.ListenAndServe(addr, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/ocsp-response")
		w.Write(body)
	})))
}

// BenchmarkOCSP asks for answers that are in memory, alternating with a bare net/http server in a process of its own that
// sends the same bytes. The client is as light as can be, so that the two cores are the servers'.
func BenchmarkOCSP(b *testing.B) {
	s := site.New(b)
	s.Start()
	s.Decided("key", "create", "ocsp-issuing", "--purpose", "ocsp", "--algorithm", "P-256")

	dir := b.TempDir()
	if err := os.MkdirAll(dir+"/issuers", 0o755); err != nil {
		b.Fatal(err)
	}
	if err := os.WriteFile(dir+"/issuers/issuing.json", []byte(`{"ocsp": {"enabled": true, "key": "ocsp-issuing"}}`), 0o600); err != nil {
		b.Fatal(err)
	}

	s.Decided("apply", "-f", dir)
	var requests [][]byte
	c, token := s.Client(), s.Token()
	for i := range 64 {
		got, err := s.Issue(c, token, fmt.Sprintf("n%d.example.org", i))
		if err != nil {
			b.Fatal(err)
		}
		requests = append(requests, requestFor(b, got))
	}

	resp, err := await.Client.Post("http://"+s.HTTP+"/ocsp", "application/ocsp-request", bytes.NewReader(requests[0]))
	if err != nil {
		b.Fatal(err)
	}

	answer, err := io.ReadAll(resp.Body)
	resp.Body.Close()
	if err != nil {
		b.Fatalf("reading the OCSP response: %v", err)
	}
	if _, err := ocsp.ParseResponse(answer, nil); err != nil {
		b.Fatalf("parsing the OCSP response: %v", err)
	}

	bare := exec.Command(os.Args[0])
	addr := ports.Addr(b)
	bare.Env, bare.Stdin = append(os.Environ(), bareAddr+"="+addr), bytes.NewReader(answer)
	if err := bare.Start(); err != nil {
		b.Fatal(err)
	}
	defer func() { _ = bare.Process.Kill(); _ = bare.Wait() }()

	await.Until(b, "the bare responder takes connections", func() bool {
		conn, err := net.Dial("tcp", addr)
		if err == nil {
			conn.Close()
		}
		return err == nil
	})

	for _, way := range []struct {
		name string
		make func(der []byte, host string) []byte
	}{
		{"post", func(der []byte, host string) []byte {
			return fmt.Appendf(nil,
				"POST /ocsp HTTP/1.1\r\nHost: %s\r\nContent-Type: application/ocsp-request\r\nContent-Length: %d\r\n\r\n%s",
				host, len(der), der)
		}},
		{"get", func(der []byte, host string) []byte {
			return fmt.Appendf(nil, "GET /ocsp/%s HTTP/1.1\r\nHost: %s\r\n\r\n",
				url.PathEscape(base64.StdEncoding.EncodeToString(der)), host)
		}},
	} {
		b.Run(way.name, func(b *testing.B) {
			var took [2]time.Duration
			for range 10 { // alternating, as the machine is not always equally fast
				for i, host := range []string{s.HTTP, addr} {
					var texts [][]byte
					for _, der := range requests {
						texts = append(texts, way.make(der, host))
					}
					start := time.Now()
					ask16(b, host, texts, max(1, b.N/10))
					took[i] += time.Since(start)
				}
			}

			n := float64(max(1, b.N/10) * 10)
			b.ReportMetric(n/took[0].Seconds(), "answer/s")
			b.ReportMetric(n/took[1].Seconds(), "bare/s")
			b.ReportMetric(took[1].Seconds()/took[0].Seconds(), "share")
		})
	}
}

func requestFor(b *testing.B, i site.Issued) []byte {
	parse := func(text string) *x509.Certificate {
		block, _ := pem.Decode([]byte(text))
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			b.Fatal(err)
		}
		return cert
	}

	der, err := ocsp.CreateRequest(parse(i.Certificate), parse(i.Chain), nil)
	if err != nil {
		b.Fatal(err)
	}

	return der
}

// ask16 sends n requests over 16 connections, each waiting for its answer.
func ask16(b *testing.B, host string, texts [][]byte, n int) {
	var next atomic.Int64
	var wg sync.WaitGroup
	for range 16 {
		wg.Go(func() {
			conn, err := net.Dial("tcp", host)
			if err != nil {
				b.Error(err)
				return
			}
			defer conn.Close()

			in := bufio.NewReader(conn)
			for i := next.Add(1); i <= int64(n); i = next.Add(1) {
				if _, err := conn.Write(texts[int(i)%len(texts)]); err != nil {
					b.Error(err)
					return
				}
				if err := skipAnswer(in); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
}

// skipAnswer reads one answer of status 200 with a Content-Length.
func skipAnswer(in *bufio.Reader) error {
	size := -1
	for first := true; ; first = false {
		line, err := in.ReadSlice('\n')
		if err != nil {
			return err
		}
		if first && !bytes.HasPrefix(line, []byte("HTTP/1.1 200")) {
			return fmt.Errorf("answer: %s", line)
		}
		if len(line) == 2 {
			break
		}

		if name, value, _ := strings.Cut(string(line), ":"); strings.EqualFold(name, "Content-Length") {
			if _, err := fmt.Sscan(value, &size); err != nil {
				return err
			}
		}
	}

	if size <= 0 {
		return fmt.Errorf("an answer of %d octets", size)
	}

	_, err := in.Discard(size)
	return err
}
