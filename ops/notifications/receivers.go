package notifications

import (
	"errors"
	"fmt"
	"net/mail"
	"net/textproto"
	"slices"
	"strings"
	"sync"

	"github.com/wneessen/go-mail/smtp"
)

// LeftOut is the error of a mail that some receivers got, and others never will.
type LeftOut struct{ Refusals []string }

func (l *LeftOut) Error() string {
	return "the others received the mail, but " + strings.Join(l.Refusals, "; ")
}

// receivers tracks who already has a mail that is being retried for others. It is in memory only: after a restart someone may
// get such a mail twice.
type receivers struct {
	mu    sync.Mutex
	taken map[string][]string // addresses by the notification's id
}

// maxUnfinished bounds the mails that some receivers still wait for.
const maxUnfinished = 1000

// missing returns the recipients who do not have the mail.
func (r *receivers) missing(id string, all []*mail.Address) []*mail.Address {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(all), func(a *mail.Address) bool { return slices.Contains(r.taken[id], a.Address) })
}

// sent records who has the mail; done means that no recipients remain.
func (r *receivers) sent(id string, to []string, done bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if done {
		delete(r.taken, id)
		return
	}
	if r.taken == nil || len(r.taken) >= maxUnfinished {
		r.taken = map[string][]string{}
	}
	r.taken[id] = append(r.taken[id], to...)
}

// recipientReplies holds what a server said about each receiver (RFC 5321 §3.3: each is answered individually).
type recipientReplies struct {
	accepted []string
	later    []string // temporary refusals (4yz)
	never    []string
}

func offerRecipients(c *smtp.Client, to []*mail.Address) (o recipientReplies, err error) {
	for _, a := range to {
		err := c.Rcpt("<" + a.Address + ">")
		var code *textproto.Error
		switch {
		case err == nil:
			o.accepted = append(o.accepted, a.Address)
		case !errors.As(err, &code): // the connection has ended
			return o, fmt.Errorf("the recipient %s was refused: %w", a.Address, err)
		case code.Code/100 == 4:
			o.later = append(o.later, fmt.Sprintf("the recipient %s was temporarily refused: %s", a.Address, err))
		default:
			o.never = append(o.never, fmt.Sprintf("the recipient %s was refused: %s", a.Address, err))
		}
	}

	return o, nil
}

// result returns the remaining error once the accepted recipients have the mail. before means that others got it earlier.
func (o recipientReplies) result(before bool) error {
	switch {
	case len(o.later) > 0, len(o.accepted) == 0 && !before:
		return errors.New(strings.Join(append(o.later, o.never...), "; "))
	case len(o.never) > 0:
		return &LeftOut{o.never}
	}
	return nil
}
