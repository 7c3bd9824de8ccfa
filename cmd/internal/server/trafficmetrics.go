package server

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"chancery/ca"
	"chancery/web"
)

// trafficMetrics count what this node has answered and issued since it started.
type trafficMetrics struct {
	requests func() []web.Traffic
	issued   func() map[ca.Issuance]uint64
}

var (
	requestCount = describe("chancery_http_requests_total",
		"Requests by class of status, such as 5xx. The services are acme, est, scep, api, console, ocsp, crl, aws, vault, xks, "+
			"probe and other. OCSP errors count as 5xx (tryLater) or 4xx, although their HTTP status is 200. A SCEP refusal after "+
			"decryption counts as 2xx.",
		"service", "code")
	requestSeconds = describe("chancery_http_request_seconds", "Histogram of the time from request to response.", "service")
	issuedCount    = describe("chancery_certificates_issued_total",
		"Certificates that this node has issued since it started.", "issuer", "profile")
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
