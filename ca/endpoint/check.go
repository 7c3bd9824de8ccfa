package endpoint

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/ca/san"
	"chancery/internal/certfile"
)

// Result holds the certificates that an endpoint presented.
type Result struct {
	Endpoint
	At      time.Time
	DER     []byte // its own certificate; nil: see Problem
	Chain   []byte // all certificates that the endpoint sent, its own first, DER after DER; nil: not known
	Problem string
}

// Put stores results. With NewList they replace the list; otherwise results that are no longer listed are ignored.
type Put struct {
	Results []Result
	NewList bool
}

// RowChange marks the type as audit.RowChange; dbstore applies it.
func (Put) RowChange() {}

// Dial opens a connection, as net.Dialer.DialContext does.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// How long one endpoint may take, and how many are asked at once.
const (
	checkTimeout = 10 * time.Second
	parallel     = 32
)

// Check asks each endpoint for its certificate, with one connection each.
func Check(ctx context.Context, dial Dial, list []Endpoint) []Result {
	out := make([]Result, len(list))
	var g errgroup.Group
	g.SetLimit(parallel)

	for i, e := range list {
		g.Go(func() error {
			chain, err := fetchChain(ctx, dial, e)
			out[i] = Result{Endpoint: e, At: time.Now(), Chain: joinChain(chain)}
			if len(chain) == 0 {
				out[i].Problem = audit.Text(fmt.Sprint(err), 250)
			} else {
				out[i].DER = chain[0].Raw
			}
			return nil
		})
	}

	_ = g.Wait() // failures are in the results
	return out
}

// fetchChain returns the certificates that an endpoint presents. It does so even if the handshake then fails, as it does where a
// client certificate is required.
func fetchChain(ctx context.Context, dial Dial, e Endpoint) (chain []*x509.Certificate, err error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()

	conn, err := dial(ctx, "tcp", e.Address)
	if err != nil {
		return nil, err
	}

	// Nothing is entrusted to this connection, and old devices with bad certificates are what it is meant to find.
	cfg := &tls.Config{ServerName: e.ServerName(), InsecureSkipVerify: true, MinVersion: tls.VersionTLS10}
	for _, suite := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		cfg.CipherSuites = append(cfg.CipherSuites, suite.ID)
	}

	cfg.VerifyConnection = func(state tls.ConnectionState) error {
		chain = state.PeerCertificates
		return nil
	}

	client := tls.Client(conn, cfg)
	defer client.Close()

	err = client.HandshakeContext(ctx)
	return chain, err
}

// Status is the most urgent finding about an endpoint.
type Status string

// The statuses, most urgent first.
const (
	Unreachable  Status = "unreachable"
	Revoked      Status = "revoked"
	Expired      Status = "expired"
	NotYetValid  Status = "not-yet-valid"
	WrongName    Status = "wrong-name"
	WrongPurpose Status = "wrong-purpose"    // the certificate is not for TLS servers
	Incomplete   Status = "incomplete-chain" // ours, without the CA certificates that clients need
	Outdated     Status = "outdated"         // a renewal exists but has not been installed
	Expiring     Status = "expiring"
	Good         Status = "good"
)

// Statuses lists all statuses.
var Statuses = []Status{Unreachable, Revoked, Expired, NotYetValid, WrongName, WrongPurpose, Incomplete, Outdated, Expiring, Good}

// Broken reports whether clients fail now.
func (s Status) Broken() bool { return !slices.Contains([]Status{Outdated, Expiring, Good}, s) }

// Record is what the CA knows of a certificate that has exactly the bytes that an endpoint presented.
type Record struct {
	Ours, Revoked, Renewed bool
	Requester              string
	Issuers                [][]byte // the chain that belongs to it, without the root
}

// Finding is a result with what it means.
type Finding struct {
	Result
	Record
	Status      Status
	Certificate *x509.Certificate // empty if unreachable
	Missing     *x509.Certificate // the CA that an incomplete chain lacks
}

// Assess evaluates results, and sorts them: unreachable endpoints first, then by expiry.
func Assess(results []Result, now time.Time, roots *x509.CertPool, find func(*x509.Certificate) (Record, error)) ([]Finding, error) {
	out := make([]Finding, len(results))
	for i, r := range results {
		f := Finding{Result: r, Status: Unreachable, Certificate: &x509.Certificate{}}
		if x, err := certfile.Parse(r.DER); err == nil {
			if f.Record, err = find(x); err != nil {
				return nil, err
			}
			f.Certificate = x
			if f.Ours {
				f.Missing = f.missingCA(now, roots)
			}
			f.Status = f.status(now)
		}

		out[i] = f
	}

	slices.SortStableFunc(out, func(a, b Finding) int { return a.Certificate.NotAfter.Compare(b.Certificate.NotAfter) })
	return out, nil
}

func (f Finding) status(now time.Time) Status {
	switch x := f.Certificate; {
	case f.Revoked:
		return Revoked
	case now.After(x.NotAfter):
		return Expired
	case now.Before(x.NotBefore):
		return NotYetValid
	case x.VerifyHostname(f.ServerName()) != nil:
		return WrongName
	case !forServers(x):
		return WrongPurpose
	case f.Missing != nil:
		return Incomplete
	case f.Renewed && !strings.HasPrefix(f.Requester, "server:"):
		// The CA's own nodes are exempt. Each has its own certificate for the same name, so a newer certificate is not its renewal.
		return Outdated
	case (&ca.Certificate{NotBefore: x.NotBefore, NotAfter: x.NotAfter}).Is(certsearch.Expiring, now):
		return Expiring
	}

	return Good
}

func forServers(x *x509.Certificate) bool {
	anyUsage := len(x.ExtKeyUsage)+len(x.UnknownExtKeyUsage) == 0 || slices.Contains(x.ExtKeyUsage, x509.ExtKeyUsageAny)
	return anyUsage || slices.Contains(x.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
}

// Names lists the certificate's alternative names, or else its subject.
func (f Finding) Names() (out []string) {
	for _, n := range san.Of(f.Certificate) {
		out = append(out, n.Value)
	}
	if out == nil && f.Status != Unreachable {
		out = []string{f.Certificate.Subject.String()}
	}
	return out
}
