package validation

import (
	"testing"

	"github.com/miekg/dns"

	"chancery/test/kit/expect"
)

func TestFailureSaysHowLongAnAnswerIsCached(t *testing.T) {
	detail := func(msg dns.Msg) string { return reply{qtype: dns.TypeTXT, msg: &msg}.withCacheTime(&Failure{}).Detail }
	soa := func(left, minimum uint32) []dns.RR {
		return []dns.RR{&dns.SOA{Hdr: dns.RR_Header{Ttl: left}, Minttl: minimum}}
	}
	oldRecord := []dns.RR{&dns.TXT{Hdr: dns.RR_Header{Rrtype: dns.TypeTXT, Ttl: 45}}}

	expect.Contains(t, "a cached absence", detail(dns.Msg{Ns: soa(1200, 3600)}), "another 1200 seconds")
	expect.Contains(t, "a short negative TTL", detail(dns.Msg{Ns: soa(3600, 60)}), "another 60 seconds")
	expect.Contains(t, "an old record", detail(dns.Msg{Answer: oldRecord}), "another 45 seconds")
	expect.Equal(t, "the zone's own server", detail(dns.Msg{Authoritative: true, Ns: soa(60, 60)}), "")
	expect.Equal(t, "an answer without an SOA record", detail(dns.Msg{}), "")
}
