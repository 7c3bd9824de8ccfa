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

// sourceOf returns the key under which a client is counted: an IPv4 address, or an IPv6 /64, since one host can have a whole /64.
// For loopback, which is a local proxy or a test, it returns "", which is not limited.
func sourceOf(r *http.Request) string {
	ap, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return ""
	}
	if ap.Addr().Unmap().IsLoopback() {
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

// Limits holds the rate limits of a provisioner. Zero selects the default, and a negative number removes the limit.
type Limits struct {
	// Accounts is the number of new accounts per hour from one address (for IPv6, one /64), except loopback. The default is 1,000.
	Accounts int `json:"accounts_per_hour,omitzero"`

	// Orders is the number of orders per hour for one account. The default is 10,000.
	Orders int `json:"orders_per_hour,omitzero"`

	// SameNames is the number of orders per day from one account for exactly the same names. The default is 1,000.
	SameNames int `json:"same_names_per_day,omitzero"`

	// Failures is the number of failed validations per hour after which an account cannot start more. The default is 1,000. Refused
	// finalizations are counted separately, up to the same number.
	Failures int `json:"failures_per_hour,omitzero"`
}

// Charge takes one token from a token bucket that holds Size and refills evenly over Per. A bucket is one row, shared by all
// nodes, that holds the time when it is full again. So an exhausted bucket is detected by a read, and a refusal need not cost a
// write.
type Charge struct {
	Bucket    string
	Size      int
	Per       time.Duration
	Now       time.Time
	What      string // what is limited, for messages
	CheckOnly bool   // take nothing, but refuse if nothing is left
	Always    bool   // never refuse, even if nothing is left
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
	cfg             *Config
	limitedAccounts *lru.Cache[string, struct{}] // accounts whose orders have hit a limit
}

// charge returns the charge for the bucket that the words in of name, or none if size is negative. A size of 0 means usual.
func (l *limiter) charge(size, usual int, per time.Duration, what string, of ...string) []Charge {
	if size == 0 {
		size = usual
	}
	if size < 0 {
		return nil
	}
	return []Charge{{Bucket: strings.Join(of, " "), Size: size, Per: per, Now: l.cfg.Now(), What: what}}
}

func (l *limiter) newAccountCost(req *request) []Charge {
	source := sourceOf(req.http)
	if source == "" {
		return nil
	}
	return l.charge(req.dir.Limits.Accounts, 1000, time.Hour, "new accounts from one address", "accounts", req.dir.name, source)
}

// orderCost returns what an order costs. The first order that replaces a certificate costs nothing (RFC 9773 §5). An account with too many
// failures may not start a validation.
func (l *limiter) orderCost(req *request, create CreateOrder) []Charge {
	o := create.Order

	var out []Charge
	if !create.FirstRenewal {
		names := make([]string, len(o.Names))
		for i, n := range o.Names {
			names[i] = n.String()
		}

		// The same names in another order must fall into the same bucket.
		slices.Sort(names)
		sum := sha256.Sum256([]byte(strings.Join(names, ",")))
		out = append(l.charge(req.dir.Limits.Orders, 10000, time.Hour, "orders per account", "orders", o.Account),
			l.charge(req.dir.Limits.SameNames, 1000, 24*time.Hour, "orders per account with exactly the same names",
				"names", o.Account, hex.EncodeToString(sum[:16]))...)
	}

	if o.Status == Pending {
		for _, c := range l.failureCost(req.dir, o.Account) {
			c.CheckOnly = true
			out = append(out, c)
		}
	}

	return out
}

func (l *limiter) failureCost(dir directory, account string) []Charge {
	return l.charge(dir.Limits.Failures, 1000, time.Hour, "failed validations per account", "failures", account)
}

// Spend applies the charges of a request that changed nothing else.
type Spend struct{ Cost []Charge }

// RowChange marks the change as one that package audit commits.
func (Spend) RowChange() {}

// finalizeCost returns what a finalization costs if it is refused: the order stays ready, and each attempt may query DNS for
// a hundred names.
func (l *limiter) finalizeCost(req *request) []Charge {
	return l.charge(req.dir.Limits.Failures, 1000, time.Hour, "refused finalizations per account", "finalize", req.account.ID)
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
	if _, ok := l.limitedAccounts.Get(account); !ok {
		return nil
	}
	return l.check(ctx, charges)
}
