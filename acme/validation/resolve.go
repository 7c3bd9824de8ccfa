package validation

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

// resolver queries recursive name servers. The system's own resolver is not used: its search list and hosts file are this
// host's, not the world's.
type resolver struct {
	servers   []string
	localhost bool // localhost and *.localhost are 127.0.0.1 (RFC 6761 §6.3)
}

const queryTimeout = 3 * time.Second

func newResolver(servers []string, localhost bool) (*resolver, error) {
	if len(servers) == 0 {
		servers = systemServers()
	}
	return &resolver{servers: servers, localhost: localhost}, checkServers(servers)
}

func checkServers(list []string) error {
	for _, s := range list {
		if _, _, err := net.SplitHostPort(s); err != nil {
			return fmt.Errorf("validation: resolver %s is not a host:port", quote(s))
		}
	}
	return nil
}

func systemServers() []string {
	conf, err := dns.ClientConfigFromFile("/etc/resolv.conf")
	if err != nil || len(conf.Servers) == 0 {
		return []string{"127.0.0.1:53"} // resolv.conf(5)
	}
	var out []string
	for _, s := range conf.Servers {
		out = append(out, net.JoinHostPort(s, conf.Port))
	}
	return out
}

// addresses returns the addresses of a host, IPv6 first.
func (a *attempt) addresses(ctx context.Context, host string) ([]netip.Addr, *Failure) {
	if addr, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{addr}, nil
	}
	if a.localhost && (host == "localhost" || strings.HasSuffix(host, ".localhost")) {
		return []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}, nil
	}
	v6 := make(chan reply, 1)
	go func() { v6 <- a.query(ctx, host, dns.TypeAAAA) }()
	v4 := a.query(ctx, host, dns.TypeA)
	six := <-v6
	a.noteReply(host, six)
	a.noteReply(host, v4)
	if all := append(records(six.msg), records(v4.msg)...); len(all) > 0 {
		return slices.Compact(all), nil
	}
	if err := errors.Join(v4.err, six.err); err != nil {
		return nil, transientFailure(DNS,
			"looking up the addresses of %s: %s; the name must have an A or AAAA record that this CA's resolver finds",
			host, strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	if v4.msg.Rcode == dns.RcodeNameError {
		return nil, failure(DNS, "there is no name %s (NXDOMAIN); it must have an A or AAAA record that this CA's resolver finds", host)
	}
	return nil, failure(DNS, "%s has no A or AAAA record; add one", host)
}

// lookup looks for records of one type. NXDOMAIN counts as an empty result.
func (a *attempt) lookup(ctx context.Context, name string, qtype uint16) (*dns.Msg, error) {
	r := a.query(ctx, name, qtype)
	a.noteReply(name, r)
	return r.msg, r.err
}

// reply is the name servers' response to one query.
type reply struct {
	qtype  uint16
	server string
	msg    *dns.Msg // nil with err
	err    error
}

func (a *attempt) noteReply(name string, r reply) {
	result := outcome(r.err)
	if r.err == nil {
		var list []string
		for _, rr := range r.msg.Answer {
			list = append(list, strings.TrimPrefix(rr.String(), rr.Header().String()))
		}
		result = dns.RcodeToString[r.msg.Rcode] + " " + strings.Trim(quote(strings.Join(list, ", ")), `"`)
	}
	a.addStep("dns", name+" "+dns.TypeToString[r.qtype]+" @"+r.server, result)
}

// query asks each server in turn until one answers with records, or that there are none.
func (r *resolver) query(ctx context.Context, host string, qtype uint16) reply {
	m := new(dns.Msg)
	m.SetQuestion(dns.Fqdn(host), qtype)
	m.SetEdns0(1232, false)
	last := reply{qtype: qtype}
	for _, last.server = range r.servers {
		in, err := exchange(ctx, last.server, m)
		switch {
		case err != nil:
			last.err = fmt.Errorf("no answer to the %s query", dns.TypeToString[qtype])
		case in.Rcode == dns.RcodeSuccess || in.Rcode == dns.RcodeNameError:
			last.msg, last.err = in, nil
			return last
		default:
			last.err = fmt.Errorf("%s to the %s query%s", dns.RcodeToString[in.Rcode], dns.TypeToString[qtype], extended(in))
		}
		if ctx.Err() != nil {
			break
		}
	}
	return last
}

// extended returns what a resolver adds to an error (RFC 8914), e.g. that signatures are bogus.
func extended(in *dns.Msg) string {
	if opt := in.IsEdns0(); opt != nil {
		for _, o := range opt.Option {
			if e, ok := o.(*dns.EDNS0_EDE); ok && dns.ExtendedErrorCodeToString[e.InfoCode] != "" {
				return " (" + dns.ExtendedErrorCodeToString[e.InfoCode] + ")"
			}
		}
	}
	return ""
}

func exchange(ctx context.Context, server string, m *dns.Msg) (in *dns.Msg, err error) {
	defer func() {
		if recover() != nil { // in its own goroutine nobody else would catch it
			in, err = nil, errors.New("the answer cannot be read")
		}
	}()
	m = m.Copy()
	m.Id = dns.Id()
	for _, network := range []string{"udp", "tcp"} {
		c := dns.Client{Net: network, Timeout: queryTimeout}
		in, _, err := c.ExchangeContext(ctx, m, server)
		if err != nil {
			return nil, err
		}
		if len(in.Question) != 1 || !strings.EqualFold(in.Question[0].Name, m.Question[0].Name) ||
			in.Question[0].Qtype != m.Question[0].Qtype {
			return nil, errors.New("answer to another question")
		}
		if !in.Truncated || network == "tcp" {
			return in, nil
		}
	}
	return nil, errors.New("unreachable")
}

func records(in *dns.Msg) (out []netip.Addr) {
	if in == nil {
		return nil
	}
	for _, rr := range in.Answer {
		var ip net.IP
		switch rr := rr.(type) {
		case *dns.A:
			ip = rr.A.To4()
		case *dns.AAAA:
			ip = rr.AAAA
		}
		if a, ok := netip.AddrFromSlice(ip); ok {
			out = append(out, a)
		}
	}
	return out
}
