package validation

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/miekg/dns"
)

// reply is the name servers' response to one query.
type reply struct {
	qtype  uint16
	server string
	msg    *dns.Msg // nil with err
	err    error
	silent bool // err means that no answer came
}

// query returns the first answer that has records, or says that there are none. It asks the next server, or the same one again,
// when one fails or takes long, and goes on listening to all that it has asked: a resolver whose first forwarder is away
// answers after seconds.
func (r *resolver) query(ctx context.Context, host string, qtype uint16) reply {
	ctx, cancel := context.WithTimeout(ctx, r.patience)
	defer cancel()

	m := new(dns.Msg)
	m.SetQuestion(dns.Fqdn(host), qtype)
	m.SetEdns0(1232, false)
	const rounds = 2 // as in resolv.conf(5)
	replies := make(chan reply, rounds*len(r.servers))
	again := time.NewTicker(r.patience / 5)
	defer again.Stop()

	var last reply
	for asked, answered := 0, 0; ; {
		waiting := asked > answered
		if asked < len(r.servers) || waiting && asked < cap(replies) {
			server := r.servers[asked%len(r.servers)]
			go func() { replies <- ask(ctx, server, m) }()
			asked++
		} else if !waiting {
			return last
		}

		select {
		case <-again.C:
		case one := <-replies:
			if one.err == nil {
				return one
			}
			if last.err == nil || !one.silent {
				last = one
			}
			answered++
		}
	}
}

// ask sends a query to one server.
func ask(ctx context.Context, server string, m *dns.Msg) reply {
	out := reply{qtype: m.Question[0].Qtype, server: server}
	in, err := exchange(ctx, server, m)
	switch {
	case err != nil:
		out.err, out.silent = fmt.Errorf("no answer in time to the %s query", dns.TypeToString[out.qtype]), true
	case in.Rcode == dns.RcodeSuccess || in.Rcode == dns.RcodeNameError:
		out.msg = in
	default:
		out.err = fmt.Errorf("%s to the %s query%s", dns.RcodeToString[in.Rcode], dns.TypeToString[out.qtype], extended(in))
	}

	return out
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
	in, err = exchangeBy(ctx, "udp", server, m)
	if err == nil && in.Truncated {
		return exchangeBy(ctx, "tcp", server, m)
	}

	return in, err
}

func exchangeBy(ctx context.Context, network, server string, m *dns.Msg) (*dns.Msg, error) {
	c := dns.Client{Net: network, Timeout: maxTime}
	conn, err := c.DialContext(ctx, server)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // the library heeds only a deadline

	in, _, err := c.ExchangeWithConnContext(ctx, m, conn)
	if err != nil {
		return nil, err
	}

	asked := m.Question[0]
	if len(in.Question) != 1 || !strings.EqualFold(in.Question[0].Name, asked.Name) || in.Question[0].Qtype != asked.Qtype {
		return nil, errors.New("answer to another question")
	}

	return in, nil
}
