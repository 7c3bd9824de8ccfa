package e2e

import (
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"chancery/test/kit/await"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// answer returns the status of a request, and whether it says when to retry.
func answer(s *site.Site, c *http.Client, method, url, body string) (status int, later bool, text string) {
	s.T.Helper()

	req, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		s.T.Fatal(err)
	}

	req.Header.Set("Authorization", "Bearer "+s.Token())
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.Do(req)
	if err != nil {
		s.T.Fatal(err)
	}
	defer resp.Body.Close()

	b, err := io.ReadAll(resp.Body)
	if err != nil {
		s.T.Fatal(err)
	}

	return resp.StatusCode, resp.Header.Get("Retry-After") != "", string(b)
}

// A database that comes later than the server, hangs, or is killed: the server waits, says 503 and when to retry, gives the
// CRLs that it knows, and continues on its own.
func TestDatabaseComesBack(t *testing.T) {
	tier.Alone(t)

	c := pgcluster.New(t)
	url := c.Database()
	c.Stop(syscall.SIGINT)
	s := site.NewOn(t, url)
	monitor := ports.Addr(t)
	s.Overlay("database: " + url + "\nlisten: {metrics: '" + monitor + "'}\n")
	ready := s.Launch()
	await.Until(t, "the start waits for its database", func() bool { return strings.Contains(s.Log.String(), "startup is waiting for it") })
	c.Start()

	select {
	case <-ready:
	case err := <-s.Exited:
		s.Cmd = nil
		t.Fatalf("it gave up: %v", err)
	case <-await.Context(t).Done():
		t.Fatal("it did not become ready")
	}

	client := s.Client()
	up := func() bool { status, _ := s.Get(client, "/readyz"); return status == http.StatusOK }
	await.Until(t, "/readyz is 200", up)
	csr, err := site.NewCSR("away.example.org")
	if err != nil {
		t.Fatal(err)
	}

	request := `{"profile": "tls-server", "csr": ` + quoted(csr) + `}`
	chain := func(what string) {
		t.Helper()
		if status, _, text := answer(s, client, "GET", "http://"+s.HTTP+"/crl/issuing/all.pem", ""); strings.Count(text,
			"BEGIN X509") != 2 {
			t.Errorf("%s: the CRLs of the chain: %d %s", what, status, text)
		}
	}

	chain("running")
	watcher := filepath.Join(t.TempDir(), "token") // unlike the admin token, it is checked in the database
	s.Command(0, "service-account", "create", "watcher", "--role", "auditor", "--out", watcher)
	s.Command(0, "status", "--token-file", watcher)

	trouble := func(what string) {
		t.Helper()

		known := s.CRL("issuing")
		began := time.Now()
		status, later, text := answer(s, client, "POST", s.URL("/api/v1/certificates"), request)
		took := time.Since(began)
		await.Within(t, what+": the refusal", took, 15*time.Second)
		if status != http.StatusServiceUnavailable || !later {
			t.Errorf("%s: a certificate: %d after %v, Retry-After %t: %s", what, status, took, later, text)
		}
		if status, later, text := answer(s, client, "GET", s.URL("/readyz"), ""); status != http.StatusServiceUnavailable || !later {
			t.Errorf("%s: /readyz = %d %s, want 503 with Retry-After", what, status, text)
		}

		began = time.Now()
		m := scrape(t, monitor)
		await.Within(t, what+": the metrics", time.Since(began), 10*time.Second)
		if m["chancery_database_up"] == nil || m.total("chancery_database_up", "", "") != 0 ||
			m.total("chancery_hsm_member_state", "state", "up") != 2 || m.total("chancery_end_timestamp_seconds", "kind", "crl") == 0 {
			t.Errorf("%s: want the database down, two HSMs up and the ends of CRLs in the metrics: %v", what, m)
		}

		text = s.Command(1, "status", "--all", "--token-file", watcher)
		if !strings.Contains(text, "the CRL issuing.crl is not being renewed") {
			t.Errorf("%s: status must say that issuing.crl is not being renewed: %s", what, text)
		}
		if l := s.CRL("issuing"); l.Number.Cmp(known.Number) != 0 {
			t.Errorf("%s: CRL %v, was %v", what, l.Number, known.Number)
		}

		var clients sync.WaitGroup
		for range 8 {
			clients.Go(func() { chain(what) })
		}
		clients.Wait()
	}

	back := func(what string) {
		t.Helper()
		await.Until(t, "/readyz is 200 after it was "+what, up)
		if status, _, text := answer(s, client, "POST", s.URL("/api/v1/certificates"), request); status != http.StatusCreated {
			t.Errorf("after it was %s: %d %s", what, status, text)
		}
	}

	thaw := c.Freeze()
	t.Cleanup(thaw)

	trouble("hanging")
	thaw()
	back("hanging")
	c.Stop(syscall.SIGKILL)
	trouble("killed")
	c.Start()
	back("killed")
	s.Settled()
	witness(s)
}

func quoted(s string) string { return `"` + strings.ReplaceAll(s, "\n", `\n`) + `"` }

// fullDisk is a library that is loaded before the C library: while the file $DISK_FULL exists, nothing can be written to
// files whose path contains $DISK_PATH.
const fullDisk = `
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static int full(int fd)
{
	const char *flag = getenv("DISK_FULL"), *part = getenv("DISK_PATH");
	char link[64], path[4096];
	if (flag == NULL || part == NULL || access(flag, F_OK) != 0)
		return 0;
	snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
	ssize_t n = readlink(link, path, sizeof path - 1);
	if (n < 0)
		return 0;
	path[n] = 0;
	return strstr(path, part) != NULL;
}

// The file is empty for a full disk, and has content for a read-only one.
static int refusal(void)
{
	struct stat flag;
	return stat(getenv("DISK_FULL"), &flag) == 0 && flag.st_size > 0 ? EROFS : ENOSPC;
}

ssize_t pwrite64(int fd, const void *b, size_t n, off64_t at)
{
	ssize_t (*real)(int, const void *, size_t, off64_t) = dlsym(RTLD_NEXT, "pwrite64");
	if (full(fd)) {
		errno = refusal();
		return -1;
	}
	return real(fd, b, n, at);
}

ssize_t write(int fd, const void *b, size_t n)
{
	ssize_t (*real)(int, const void *, size_t) = dlsym(RTLD_NEXT, "write");
	if (full(fd)) {
		errno = refusal();
		return -1;
	}
	return real(fd, b, n);
}
`

// preloaded compiles a library that is loaded before the C library.
func preloaded(t *testing.T, source string) string {
	t.Helper()

	gcc, err := exec.LookPath("gcc")
	if err != nil {
		t.Skip("gcc is missing, which compiles the library; apt install gcc libc6-dev")
	}

	dir := t.TempDir()
	src, lib := filepath.Join(dir, "lib.c"), filepath.Join(dir, "lib.so")
	if err := os.WriteFile(src, []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}

	program.Must(t, nil, gcc, "-shared", "-fPIC", "-O1", "-Wall", "-Werror", "-o", lib, src, "-ldl")
	return lib
}

// While the disk of the database is full, nothing is signed and /readyz says so; with room on it all continues. A first start
// whose port is taken is fixed by another address.
func TestFullDiskComesBack(t *testing.T) {
	t.Parallel()

	flag := filepath.Join(t.TempDir(), "full")
	s := site.New(t)
	s.Env = []string{"LD_PRELOAD=" + preloaded(t, fullDisk), "DISK_FULL=" + flag, "DISK_PATH=chancery.db"}
	taken, err := net.Listen("tcp", s.HTTP)
	if err != nil {
		t.Fatal(err)
	}

	fail(s, 1, "listen.http", "name another address")
	taken.Close()
	s.HTTP = ports.Addr(t)
	s.Start()
	client, token := s.Client(), s.Token()
	if _, err := s.Issue(client, token, "before.example.org"); err != nil {
		t.Fatal(err)
	}

	for disk, content := range map[string]string{"full": "", "read-only": "ro"} {
		if err := os.WriteFile(flag, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Issue(client, token, "full.example.org"); err == nil || !strings.Contains(err.Error(), ": 503 ") {
			t.Errorf("on a %s disk: %v", disk, err)
		}

		await.Until(t, "/readyz is 503", func() bool {
			status, _ := s.Get(client, "/readyz")
			return status == http.StatusServiceUnavailable
		})
		if err := os.Remove(flag); err != nil {
			t.Fatal(err)
		}

		await.Until(t, "/readyz is 200", func() bool { status, _ := s.Get(client, "/readyz"); return status == http.StatusOK })
		if _, err := s.Issue(client, token, "after.example.org"); err != nil {
			t.Error(err)
		}
	}

	s.Settled()
}
