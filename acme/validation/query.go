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
	silent bool   // err means that no answer came
	alias  string // the target of a CNAME, if the reply is about that name
}

// query returns the first answer that has records, or says that there are none. The queries are hedged: when a server fails or takes long,
// it asks the next server, or the same server again, and still listens to all that it has asked. A resolver whose first forwarder is down
// answers only after seconds.
func (r *resolver) query(ctx context.Context, host string, qtype uint16) reply {
	ctx, cancel := context.WithTimeout(ctx, r.queryTimeout)
	defer cancel()

	m := new(dns.Msg)
	m.SetQuestion(dns.Fqdn(host), qtype)
	m.SetEdns0(1232, false)

	// The channel has room for every reply, so no goroutine is left blocked when the first good reply is returned.
	const rounds = 2 // as in resolv.conf(5)
	replies := make(chan reply, rounds*len(r.servers))
	again := time.NewTicker(r.queryTimeout / 5)
	defer again.Stop()

	var last reply
	var asked, answered int
	for {
		// Every server is asked once. The second round happens only while a query is unanswered.
		waiting := asked > answered
		firstRound := asked < len(r.servers)
		mayRepeat := waiting && asked < cap(replies)
		if firstRound || mayRepeat {
			server := r.servers[asked%len(r.servers)]
			go func() { replies <- queryServer(ctx, server, m) }()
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

			// An error that a server has sent, such as SERVFAIL, says more than another server's silence.
			if last.err == nil || !one.silent {
				last = one
			}
			answered++
		}
	}
}

// queryServer sends a query to one server. NXDOMAIN is an answer, and not an error.
func queryServer(ctx context.Context, server string, m *dns.Msg) reply {
	out := reply{qtype: m.Question[0].Qtype, server: server}
	in, err := exchange(ctx, server, m)
	switch {
	case err != nil:
		out.err = fmt.Errorf("no answer in time to the %s query", dns.TypeToString[out.qtype])
		out.silent = true
	case in.Rcode == dns.RcodeSuccess || in.Rcode == dns.RcodeNameError:
		out.msg = in
	default:
		out.err = fmt.Errorf("%s to the %s query%s", dns.RcodeToString[in.Rcode], dns.TypeToString[out.qtype], extendedError(in))
	}

	return out
}

// extendedError returns what a resolver adds to an error (RFC 8914), such as that DNSSEC signatures are bogus.
func extendedError(in *dns.Msg) string {
	if opt := in.IsEdns0(); opt != nil {
		for _, o := range opt.Option {
			if e, ok := o.(*dns.EDNS0_EDE); ok && dns.ExtendedErrorCodeToString[e.InfoCode] != "" {
				return " (" + dns.ExtendedErrorCodeToString[e.InfoCode] + ")"
			}
		}
	}
	return ""
}

// exchange sends a query under a new random ID, by UDP, and again by TCP if the answer was truncated.
func exchange(ctx context.Context, server string, m *dns.Msg) (in *dns.Msg, err error) {
	// This parses untrusted bytes in a goroutine of its own, where a panic would end the process.
	defer func() {
		if recover() != nil {
			in = nil
			err = errors.New("the answer cannot be read")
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

	// The library heeds a context's deadline, but not its cancellation.
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()

	in, _, err := c.ExchangeWithConnContext(ctx, m, conn)
	if err != nil {
		return nil, err
	}

	if !answersQuestion(in, m.Question[0]) {
		return nil, errors.New("answer to another question")
	}

	return in, nil
}

func answersQuestion(in *dns.Msg, asked dns.Question) bool {
	if len(in.Question) != 1 {
		return false
	}
	return strings.EqualFold(in.Question[0].Name, asked.Name) && in.Question[0].Qtype == asked.Qtype
}
