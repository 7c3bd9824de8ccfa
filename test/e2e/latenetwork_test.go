package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/ports"
	"chancery/test/kit/site"
)

// forward connects everyone who comes to a TCP address with a Unix socket, until cut is called.
func forward(t *testing.T, addr, socket string) (cut func()) {
	t.Helper()

	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	pump := func(to, from net.Conn) {
		defer to.Close()
		defer context.AfterFunc(ctx, func() { from.Close() })()
		_, _ = io.Copy(to, from)
	}

	go func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}

			far, err := net.Dial("unix", socket)
			if err != nil {
				near.Close()
				continue
			}

			go pump(near, far)
			go pump(far, near)
		}
	}()

	return func() { l.Close(); cancel() }
}

// The database runs all the time, but the way to it comes up after the server, and later breaks for a while.
func TestNetworkComesBack(t *testing.T) {
	t.Parallel()

	database, err := url.Parse(pgcluster.New(t).Database())
	if err != nil {
		t.Fatal(err)
	}

	socket := filepath.Join(database.Query().Get("host"), ".s.PGSQL.5432")
	database.Host, database.RawQuery = ports.Addr(t), "sslmode=disable"
	cut := func() {}
	t.Cleanup(func() { cut() }) // after the site's own cleanup, which reads the database

	s := site.NewOn(t, database.String())
	ready := s.Launch()
	await.Until(t, "startup waits", func() bool { return strings.Contains(s.Log.String(), "startup is waiting") })
	cut = forward(t, database.Host, socket)
	await.Receive(t, "the server is ready", ready)

	client := s.Client()
	awaitStatus := func(want int) {
		t.Helper()
		await.Until(t, fmt.Sprint("/readyz is ", want), func() bool { status, _ := s.Get(client, "/readyz"); return status == want })
	}
	awaitStatus(http.StatusOK)

	cut()
	awaitStatus(http.StatusServiceUnavailable)
	cut = forward(t, database.Host, socket)
	awaitStatus(http.StatusOK)
	if _, err := s.Issue(client, s.Token(), "back.example.org"); err != nil {
		t.Error(err)
	}
	s.Settled()
}
