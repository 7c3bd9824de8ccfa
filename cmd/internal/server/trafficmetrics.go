package server

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"chancery/ca"
	"chancery/web"
)

// trafficMetrics are what this node has answered and issued since it started.
type trafficMetrics struct {
	requests func() []web.Traffic
	issued   func() map[ca.Issuance]uint64
}

var (
	requestCount = prometheus.NewDesc("chancery_http_requests_total", "Requests that were answered, by the class of the status.",
		[]string{"service", "code"}, nil)
	requestSeconds = prometheus.NewDesc("chancery_http_request_seconds", "Time from request to response.", []string{"service"}, nil)
	issuedCount    = prometheus.NewDesc("chancery_certificates_issued_total", "Certificates that this node has issued.",
		[]string{"issuer", "profile"}, nil)
)

// Describe implements prometheus.Collector.
func (trafficMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{requestCount, requestSeconds, issuedCount} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (m trafficMetrics) Collect(ch chan<- prometheus.Metric) {
	for _, t := range m.requests() {
		for class, n := range t.ByClass {
			ch <- prometheus.MustNewConstMetric(requestCount, prometheus.CounterValue, float64(n), t.Service, fmt.Sprintf("%dxx", class+2))
		}

		var n uint64
		buckets := map[float64]uint64{}
		for i, bound := range web.Buckets {
			n += t.Latency[i]
			buckets[bound.Seconds()] = n
		}

		n += t.Latency[len(web.Buckets)]
		ch <- prometheus.MustNewConstHistogram(requestSeconds, n, t.Sum.Seconds(), buckets, t.Service)
	}

	for of, n := range m.issued() {
		ch <- prometheus.MustNewConstMetric(issuedCount, prometheus.CounterValue, float64(n), of.Issuer, of.Profile)
	}
}
