package acme

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
)

// sourceOf returns the key under which a client is counted: an IPv4 address or an IPv6 /64, which belongs to one customer. It
// is "", which is not limited, for loopback: a proxy of ours or a test.
func sourceOf(r *http.Request) string {
	ap, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil || ap.Addr().Unmap().IsLoopback() {
		return ""
	}
	ip := ap.Addr().Unmap().WithZone("")
	if ip.Is4() {
		return ip.String()
	}
	return netip.PrefixFrom(ip, 64).Masked().String()
}

// clientOf returns the address that a request came from; no header can change it.
func clientOf(r *http.Request) string {
	ap, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return ""
	}
	return ap.Addr().Unmap().String()
}

// Limits bound what clients of a provisioner can ask for. 0: the default; negative: unlimited.
type Limits struct {
	Accounts  int `json:"accounts_per_hour,omitzero"`  // new ones per address (IPv6: /64), except loopback; 1,000
	Orders    int `json:"orders_per_hour,omitzero"`    // per account; 10,000
	SameNames int `json:"same_names_per_day,omitzero"` // orders per account with exactly the same names; 1,000
	// failed validations, after which an account cannot start more, and as many refused finalizations; 1,000
	Failures int `json:"failures_per_hour,omitzero"`
}

// Charge takes one token from a bucket that holds Size and refills evenly over Per. All nodes share the buckets.
type Charge struct {
	Bucket    string
	Size      int
	Per       time.Duration
	Now       time.Time
	What      string // what is limited, for messages
	CheckOnly bool   // take nothing, but refuse if nothing is left
	Always    bool   // refuse nothing
}

// Limited is the error of a refused [Charge].
type Limited struct {
	Charge
	Until time.Time // when the next token is available
}

func (e *Limited) Error() string { return "rate limit of " + e.Bucket }

// problem says which limit was exceeded.
func (e *Limited) problem() *Problem {
	p := problem(http.StatusTooManyRequests, RateLimited,
		"this CA accepts at most %d %s within %s; try again after the time in Retry-After", e.Size, e.What, period(e.Per))
	p.retryAfter = max(e.Until.Sub(e.Now), time.Second)
	return p
}

func period(d time.Duration) string {
	if d == time.Hour {
		return "an hour"
	}
	return "a day"
}

// limiter computes what a request costs in each rate limit.
type limiter struct {
	cfg     *Config
	refused *lru.Cache[string, struct{}] // accounts whose orders have hit a limit
}

func (l *limiter) charge(size, usual int, per time.Duration, what string, of ...string) []Charge {
	if size == 0 {
		size = usual
	}
	if size < 0 {
		return nil
	}
	return []Charge{{Bucket: strings.Join(of, " "), Size: size, Per: per, Now: l.cfg.Now(), What: what}}
}

func (l *limiter) newAccountCost(q *request) []Charge {
	source := sourceOf(q.http)
	if source == "" {
		return nil
	}
	return l.charge(q.at.Limits.Accounts, 1000, time.Hour, "new accounts from one address", "accounts", q.at.name, source)
}

// orderCost returns what an order costs. Renewals that the CA asked for cost nothing (RFC 9773 §5).
func (l *limiter) orderCost(q *request, o Order, proofs bool) []Charge {
	var out []Charge
	if o.Replaces == "" {
		names := make([]string, len(o.Names))
		for i, n := range o.Names {
			names[i] = n.String()
		}
		slices.Sort(names)
		sum := sha256.Sum256([]byte(strings.Join(names, ",")))
		out = append(l.charge(q.at.Limits.Orders, 10000, time.Hour, "orders per account", "orders", o.Account),
			l.charge(q.at.Limits.SameNames, 1000, 24*time.Hour, "orders per account with exactly the same names",
				"names", o.Account, hex.EncodeToString(sum[:16]))...)
	}

	if proofs {
		for _, c := range l.failureCost(q.at, o.Account) {
			c.CheckOnly = true
			out = append(out, c)
		}
	}

	return out
}

func (l *limiter) failureCost(at directory, account string) []Charge {
	return l.charge(at.Limits.Failures, 1000, time.Hour, "failed validations per account", "failures", account)
}

// Spend applies the charges of a request that changed nothing else.
type Spend struct{ Cost []Charge }

// Projection marks the change as one that package audit commits.
func (Spend) Projection() {}

// finalizeCost returns what a finalization costs if it is refused: the order stays ready, and each attempt may query DNS for
// a hundred names.
func (l *limiter) finalizeCost(q *request) []Charge {
	return l.charge(q.at.Limits.Failures, 1000, time.Hour, "refused finalizations per account", "finalize", q.account.ID)
}

// check refuses early, without a write, what a write would refuse.
func (l *limiter) check(ctx context.Context, charges []Charge) error {
	if len(charges) == 0 {
		return nil
	}
	if err := l.cfg.Storage.Accounts.ACMEAfford(ctx, charges); err != nil {
		return fmt.Errorf("checking rate limits: %w", err)
	}
	return nil
}

// checkOrder is check for the accounts that were refused before. For all others the write alone decides, which saves the reads.
func (l *limiter) checkOrder(ctx context.Context, account string, charges []Charge) error {
	if _, ok := l.refused.Get(account); !ok {
		return nil
	}
	return l.check(ctx, charges)
}
