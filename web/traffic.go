package web

import (
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// services sort requests for counting, by the beginning of the path. The last takes the rest.
var services = [...]struct {
	name     string
	prefixes []string
}{
	{"ocsp", []string{"/ocsp"}},
	{"acme", []string{"/acme/"}},
	{"api", []string{"/api/", "/ledger/", SignServerPrefix}},
	{"crl", []string{"/crl/"}},
	{"vault", []string{"/v1/"}},
	{"est", []string{"/.well-known/est/"}},
	{"scep", []string{"/scep/"}},
	{"xks", []string{"/xks/"}},
	{"console", []string{"/console/"}},
	{"probe", []string{"/healthz", "/readyz"}},
	{"aws", nil}, // POST /
	{"other", nil},
}

func serviceOf(r *http.Request) int {
	for i, s := range services {
		if slices.ContainsFunc(s.prefixes, func(p string) bool { return strings.HasPrefix(r.URL.Path, p) }) ||
			s.name == "aws" && r.Method == http.MethodPost && r.URL.Path == "/" {
			return i
		}
	}
	return len(services) - 1
}

// Buckets are the upper bounds by which the times of requests are counted.
var Buckets = [...]time.Duration{
	time.Millisecond, 5 * time.Millisecond, 25 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 10 * time.Second,
}

// Traffic is what one service has answered since the start.
type Traffic struct {
	Service string
	ByClass [4]uint64                // 2xx to 5xx
	Latency [len(Buckets) + 1]uint64 // not cumulative; the last has no bound
	Sum     time.Duration
}

// traffic has a fixed size, so no request can make it grow.
type traffic [len(services)]struct {
	byClass [4]atomic.Uint64
	latency [len(Buckets) + 1]atomic.Uint64
	sum     atomic.Int64
}

const keyCountAs = "chancery.count-as"

// CountAs has a request counted under another status than that of its response, for protocols that send errors with 200.
func CountAs(c Context, status int) { c.Set(keyCountAs, status) }

func countedStatus(c Context) int {
	if status, ok := c.Get(keyCountAs).(int); ok {
		return status
	}
	return response(c).Status
}

func (t *traffic) count(r *http.Request, status int, took time.Duration) {
	one := &t[serviceOf(r)]
	one.byClass[min(max(status/100, 2), 5)-2].Add(1)
	bucket, _ := slices.BinarySearch(Buckets[:], took)
	one.latency[bucket].Add(1)
	one.sum.Add(int64(took))
}

// Traffic returns the counts of all services.
func (s *Server) Traffic() []Traffic {
	out := make([]Traffic, len(services))
	for i := range out {
		from := &s.traffic[i]
		out[i] = Traffic{Service: services[i].name, Sum: time.Duration(from.sum.Load())}
		for class := range from.byClass {
			out[i].ByClass[class] = from.byClass[class].Load()
		}
		for bucket := range from.latency {
			out[i].Latency[bucket] = from.latency[bucket].Load()
		}
	}

	return out
}
