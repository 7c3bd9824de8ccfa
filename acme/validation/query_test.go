package validation_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"chancery/acme/validation"
	"chancery/test/fake/nameserver"
	"chancery/test/kit/tier"
)

// Name servers that answer late, or not at all, do not use up the host's time.
func TestSlowNameServers(t *testing.T) {
	tier.Slow(t)
	t.Parallel()

	const never = time.Hour
	for name, delays := range map[string][]map[uint16]time.Duration{
		"five seconds for each answer": {{dns.TypeA: 5 * time.Second, dns.TypeAAAA: 5 * time.Second, dns.TypeCAA: 3500 * time.Millisecond}},
		"AAAA is never answered":       {{dns.TypeAAAA: never}},
		"the first is away":            {{dns.TypeA: never, dns.TypeAAAA: never, dns.TypeCAA: never}, {dns.TypeA: 3300 * time.Millisecond}},
	} {
		host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Host == "a.corp.lab" { // a second lookup
				http.Redirect(w, r, "http://www.corp.lab"+r.URL.Path, http.StatusFound)
				return
			}
			_, _ = io.WriteString(w, keyAuth)
		}))
		t.Cleanup(host.Close)

		b := newBench(t)
		b.cfg.Resolvers = nil
		for _, delay := range delays {
			s := nameserver.New(t)
			s.Delay(delay)
			b.cfg.Resolvers = append(b.cfg.Resolvers, s.Addr)
		}

		v := b.validator()
		v.Dial = func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, strings.TrimPrefix(host.URL, "http://"))
		}

		task := validation.Task{Method: validation.HTTP01, Host: "a.corp.lab", Token: token, KeyAuthorization: keyAuth}
		reports := make(chan validation.Report, 2)
		go func() { reports <- v.Validate(t.Context(), task) }()
		go func() { reports <- v.CheckCAA(t.Context(), validation.CAAQuery{Domain: task.Host}) }()
		defer func() { // all cases wait at once
			for range cap(reports) {
				if r := <-reports; r.Failure != nil {
					t.Errorf("%s: %v; steps: %+v", name, r.Failure, r.Steps)
				}
			}
		}()
	}
}

// A resolver that never answers is named as the cause, and ends the validation in time.
func TestSilentNameServer(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.dns.Delay(map[uint16]time.Duration{dns.TypeA: time.Hour, dns.TypeAAAA: time.Hour})
	b.cfg.Timeout = 200 * time.Millisecond
	b.fails(validation.DNS, b.validator().Validate(t.Context(), validation.Task{Method: validation.HTTP01, Host: "a.lab"}))
}
