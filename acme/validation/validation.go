// Package validation proves that someone controls a name, by http-01 and dns-01 (RFC 8555 §8), tls-alpn-01 (RFC 8737) or
// dns-account-01, and an IP address where that is possible (RFC 8738). It also checks who may issue for a name (CAA, RFC 8659).
//
// It connects to hosts that an untrusted client names, from inside the operator's network, which invites server-side request
// forgery (SSRF). So it keeps no state and has no access to a database or an HSM. It resolves names itself, checks every address
// with package egress before a packet is sent, dials exactly what was checked, and limits bytes, time and redirects. The client
// learns nothing of what was read; an administrator can see the [Step]s.
//
// The package trusts its resolvers, and does not verify DNSSEC itself.
//
// Begin with [Validator.Validate]. dial.go has the check of addresses, resolve.go and query.go have DNS, and each challenge has
// its file.
package validation

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"chancery/internal/egress"
	"chancery/internal/phrase"
)

// Method is a type of challenge (RFC 8555 §9.7.8).
type Method string

// The methods.
const (
	HTTP01       Method = "http-01"
	DNS01        Method = "dns-01"
	TLSALPN01    Method = "tls-alpn-01"
	DNSAccount01 Method = "dns-account-01" // draft-ietf-acme-dns-account-label

	// DeviceAttest01 needs no connection: package attest checks it, and a [Validator] refuses it.
	DeviceAttest01 Method = "device-attest-01"
)

// Config says how a [Validator] finds and reaches hosts.
type Config struct {
	HTTPPort uint16 // of http-01; 0: 80. RFC 8555 §8.3 allows 80 only; others are for tests
	TLSPort  uint16 // of tls-alpn-01; 0: 443, likewise
	// Resolvers are recursive name servers, host:port; empty: the name servers of /etc/resolv.conf.
	Resolvers []string
	// AllowNetworks may be reached although package egress forbids them by default, such as 127.0.0.0/8 in development.
	AllowNetworks []netip.Prefix
	// DenyNetworks must not be reached, such as the networks of HSMs and databases.
	DenyNetworks []netip.Prefix
	// DenyAddrs are this server's own listeners, host:port; never reached.
	DenyAddrs []string
	// LocalhostToLoopback lets localhost and names below it be ordered, and resolves them to 127.0.0.1. It is only for development.
	LocalhostToLoopback bool
	Timeout             time.Duration // for the host, and for each DNS query; 0: 10 s, which is also the maximum
}

// Task is one challenge whose response is in place.
type Task struct {
	Method           Method
	Host             string // a domain without "*.", or an IP address
	Token            string
	KeyAuthorization string   // RFC 8555 §8.1
	Accounts         []string // URLs of the account, the current one first, for dns-account-01
}

// Report says the outcome of a [Task].
type Report struct {
	Failure *Failure // nil: control of the name is proved
	Steps   []Step
}

// Kind classifies failures. Its values are error types of RFC 8555 §6.7.
type Kind string

// The kinds.
const (
	Connection        Kind = "connection"
	DNS               Kind = "dns"
	TLS               Kind = "tls"
	IncorrectResponse Kind = "incorrectResponse"
	Unauthorized      Kind = "unauthorized"
	CAA               Kind = "caa"
	BadAttestation    Kind = "badAttestationStatement" // draft-ietf-acme-device-attest
)

// Failure says why control of a name is not proved, worded for the requester.
type Failure struct {
	Kind   Kind
	Detail string

	transient bool          // the check is worth repeating
	wording   phrase.Phrase // what Detail was made from
}

func (f *Failure) Error() string { return f.Detail }

func failure(kind Kind, format string, args ...any) *Failure {
	return &Failure{Kind: kind, Detail: fmt.Sprintf(format, args...), wording: phrase.Of(phrase.Form(format), args...)}
}

// Phrase returns the detail with its format and values apart, so that it can be translated.
func (f *Failure) Phrase() phrase.Phrase {
	return f.wording.IfEqual(f.Detail)
}

// transientFailure returns a transient failure, which is retried.
func transientFailure(kind Kind, format string, args ...any) *Failure {
	f := failure(kind, format, args...)
	f.transient = true
	return f
}

// Validator proves control of names. It keeps no state between validations.
type Validator struct {
	egress.Policy
	*resolver
	networks          []netip.Prefix // of the zone
	httpPort, tlsPort uint16
	timeout           time.Duration
	pauses            []time.Duration // before a transient failure is retried

	// Dial opens connections; a test may watch and replace it.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

const maxTime = 10 * time.Second

// New checks a configuration, and returns its validator.
func New(c Config) (*Validator, error) {
	r, err := newResolver(c.Resolvers, c.LocalhostToLoopback)
	if err != nil {
		return nil, err
	}

	v := &Validator{resolver: r, httpPort: c.HTTPPort, tlsPort: c.TLSPort, timeout: c.Timeout, Dial: egress.Dial,
		pauses: []time.Duration{300 * time.Millisecond, time.Second}, Allow: c.AllowNetworks, Deny: c.DenyNetworks}
	if v.httpPort == 0 {
		v.httpPort = 80
	}
	if v.tlsPort == 0 {
		v.tlsPort = 443
	}
	if v.timeout <= 0 || v.timeout > maxTime {
		v.timeout = maxTime
	}

	r.queryTimeout = v.timeout
	for _, s := range c.DenyAddrs {
		l, err := egress.ParseListener(s)
		if err != nil {
			return nil, fmt.Errorf("validation: %w", err)
		}
		v.Listen = append(v.Listen, l)
	}

	return v, nil
}

// Unreachable says why no validation would reach an address, or "".
func (v *Validator) Unreachable(a netip.Addr) string {
	if v.outsideZone(a) {
		return "addresses outside the networks of the provisioner"
	}
	return v.Forbidden(netip.AddrPortFrom(a, v.httpPort))
}

// Validate checks one challenge, within the configured timeout. A transient failure (a connection refused, a name server that
// does not answer) is retried.
func (v *Validator) Validate(ctx context.Context, t Task) Report {
	ctx, a, end := v.beginAttempt(ctx, t)
	defer end()

	methods := map[Method]func(context.Context) *Failure{
		HTTP01:       a.http01,
		DNS01:        a.dns01,
		TLSALPN01:    a.tlsALPN01,
		DNSAccount01: a.dnsAccount01,
	}

	check, ok := methods[t.Method]
	if !ok {
		return Report{Failure: failure(Unauthorized, "this server does not know the challenge %s", quote(string(t.Method)))}
	}

	var last *Failure
	for try := 0; ; try++ {
		f := check(ctx)
		if f == nil {
			return Report{Steps: a.steps}
		}

		// If the time ran out, f tells only how the check was cut off. The failure of the previous try says more. Without one, the
		// timeout is reported, unless it was the name servers that did not answer.
		if ctx.Err() != nil {
			switch {
			case last != nil:
				f = last
			case f.Kind != DNS:
				f = failure(Connection, "%s did not answer completely within %s", t.Host, v.timeout)
			}
		}

		last = f
		if !f.transient || try == len(v.pauses) {
			return Report{Failure: f, Steps: a.steps}
		}

		a.addStep("again", "", "after "+v.pauses[try].String())
		select {
		case <-time.After(v.pauses[try]):
		case <-ctx.Done():
			return Report{Failure: f, Steps: a.steps}
		}
	}
}

// attempt is one Task being checked.
type attempt struct {
	*Validator
	Task
	began      time.Time
	steps      []Step
	redirected bool          // http-01 has followed a redirect
	hostTimer  *time.Timer   // ends the attempt when the host has had its time
	resolving  time.Duration // spent on name servers so far
}

// beginAttempt starts an attempt, with two limits. The host has the timeout for itself, without the time that name servers take.
// The whole attempt has three times as long.
func (v *Validator) beginAttempt(ctx context.Context, t Task) (_ context.Context, a *attempt, end func()) {
	ctx, cancel := context.WithTimeout(ctx, 3*v.timeout)
	a = &attempt{Validator: v, Task: t, began: time.Now(), hostTimer: time.AfterFunc(v.timeout, cancel)}
	return ctx, a, func() {
		a.hostTimer.Stop()
		cancel()
	}
}

// pauseHostTimer stops the host's timer while name servers are asked, so that a slow resolver is not blamed on the host.
func (a *attempt) pauseHostTimer() (resume func()) {
	a.hostTimer.Stop()
	from := time.Now()
	return func() {
		a.resolving += time.Since(from)
		a.hostTimer.Reset(time.Until(a.began.Add(a.timeout + a.resolving)))
	}
}

// digest returns the hash of the key authorization that dns-01 and tls-alpn-01 expect.
func (a *attempt) digest() [32]byte { return sha256.Sum256([]byte(a.KeyAuthorization)) }

func base64url(b []byte) string { return base64.RawURLEncoding.EncodeToString(b) }

// Zone is a part of the network that has its own DNS resolvers.
type Zone struct {
	// Resolvers lists the DNS servers to ask, as host:port. The default is the resolvers of the configuration file.
	Resolvers []string `json:"resolvers,omitzero"`

	// Networks lists the networks in which hosts must have their addresses. By default, hosts can be anywhere. The list cannot allow
	// addresses that the configuration file forbids.
	Networks []netip.Prefix `json:"networks,omitzero"`
}

// Check validates a zone.
func (z Zone) Check() error { return checkServers(z.Resolvers) }

// In returns the validator for hosts in a zone.
func (v *Validator) In(z Zone) *Validator {
	w := *v
	w.networks = z.Networks
	if len(z.Resolvers) > 0 {
		w.resolver = &resolver{servers: z.Resolvers, queryTimeout: v.queryTimeout, localhost: v.localhost}
	}
	return &w
}

// outsideZone reports whether the zone lists networks, and an address is in none of them.
func (v *Validator) outsideZone(a netip.Addr) bool {
	return len(v.networks) > 0 && !slices.ContainsFunc(v.networks, func(p netip.Prefix) bool { return p.Contains(a) })
}
