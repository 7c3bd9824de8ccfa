// Package pincheck finds out before a ceremony whether its tokens are there and accept their PINs.
//
// Tokens lock or erase themselves after a few wrong PINs. So a PIN whose login failed is never tried again, and the last attempt that a
// token allows is left to operators. Only memory holds which PINs failed, because the hash of a mistyped PIN helps to guess the right PIN.
// Other nodes and later processes learn of a failure from the token's flags; see also mark.go.
//
// Each login has a process of its own, which gets that one PIN and no Approval. Login state belongs to an application (PKCS#11 v2.40 §5.6),
// so the HSM's worker keeps signing.
package pincheck

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"time"

	"chancery/admin"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/internal/phrase"
)

// Token is a token on which a ceremony logs in.
type Token struct {
	process.Launcher
	Serial string
	SO     bool // the ceremony needs its SO
	// Outside is set for a token that has no worker. Its presence and its user PIN must then be checked too.
	Outside bool
}

// FindUserPIN reports why the token's user PIN cannot be read, by the signer if there is one. It does not log in.
func (t Token) FindUserPIN() error { return userLogin(t).missing }

// Checker remembers what tokens have answered.
//
// An SO PIN in a file is used before anybody has voted, though only to log in. Operators should remove the file between ceremonies,
// especially if the token shares a login between processes.
//
// Wrong PINs can still add up. Each node can try a request's wrong PIN once after each start, until the token reports its last attempt,
// which not all tokens do. While a request is pending, every node tries a PIN that has changed. Somebody else's wrong login holds up
// requests until an operator logs in once with the vendor's tools. Two kinds of PIN may use up the last attempt: the user PIN of a
// running CA on SQLite, and a PIN from shares. If a crash has left two sets of shares and only one attempt remains, neither set is
// tried.
type Checker struct {
	lock    func(context.Context) (unlock func(), err error)
	timeout time.Duration // for the check of one account

	asking sync.Mutex // one login at a time
	mu     sync.Mutex
	states map[account]state
	failed map[attempt]error
}

// New returns a checker that has asked no token yet. lock excludes ceremonies and other checks, on all nodes.
func New(lock func(context.Context) (unlock func(), err error)) *Checker {
	return &Checker{lock: lock, timeout: checkTimeout, states: map[account]state{}, failed: map[attempt]error{}}
}

// account is the user or the SO of a token.
type account struct {
	module, label, serial string
	so                    bool
}

// attempt is an account with the hash of a PIN, which may be empty.
type attempt struct {
	account
	pin [32]byte
}

// state is the outcome of the last check of an account.
type state struct {
	checked     attempt
	passed      time.Time // when the check passed; zero if it did not
	unreachable error     // why the token did not answer
	hung        time.Time // when the token last failed to answer after a long wait
	withheld    error     // why the PIN was not tried
	// suspect is the PIN that the token's count of wrong PINs may be due to. A PIN that was supplied later is assumed to be its correction.
	suspect attempt
}

const (
	// passedFor spares tokens a login at each sweep while a request waits for something else.
	passedFor = time.Minute
	// hungFor leaves a token that hangs alone, because each check holds up all other operations on keys or HSMs.
	hungFor      = time.Minute
	checkTimeout = 20 * time.Second
)

// Check reports why a ceremony could not log in on the tokens. It logs in only with the effort admin.Probe, and otherwise answers from what
// it remembers. Shares and the vendor's quorum are not checked, because officers give them once the ceremony runs.
func (c *Checker) Check(ctx context.Context, effort admin.Effort, tokens ...Token) error {
	// Once the lock could not be had, no further token is asked, because the waits for it would add up.
	var busy error
	ask := func(l login) {
		if effort == admin.Probe && busy == nil {
			busy = c.probe(ctx, l)
		}
	}

	var all []error
	for _, t := range tokens {
		t.Launcher = t.Current()
		all = append(all, c.checkToken(t, ask))
	}

	return Join(append(all, busy)...)
}

// Admit reports why the user must not log in on a token outside the cluster. It is for work that needs no approval, and does not
// wait for ceremonies. That work is retried unattended, so a failure counts only if the token blames the PIN or counts it.
func (c *Checker) Admit(ctx context.Context, t Token) error {
	l := userLogin(t)
	if l.missing != nil {
		return l.missing
	}

	c.asking.Lock()
	defer c.asking.Unlock()

	before, failure := c.lastResult(l.attempt)
	if failure != nil {
		return failure
	}

	// An earlier success is not relied on, because the PIN may have been changed on the token since.
	before.passed = time.Time{}

	after, failure := c.tryWithTimeout(ctx, l, before)
	switch {
	case failure != nil && !errors.Is(failure, protocol.ErrPIN):
		c.remember(l, state{suspect: after.suspect}, nil)
		return failure
	case after.withheld != nil:
		c.remember(l, after, nil)
		return fmt.Errorf("%w: %w", protocol.ErrPIN, after.withheld)
	}

	c.remember(l, after, failure)
	return errors.Join(after.unreachable, failure)
}

// Forget makes the next check log in again, as after a PIN was changed on a token.
func (c *Checker) Forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for a, s := range c.states {
		s.passed = time.Time{}
		c.states[a] = s
	}
}

// checkToken reports what is wrong with the logins that a ceremony needs on one token. ask may bring the state of each up to
// date.
func (c *Checker) checkToken(t Token, ask func(login)) error {
	// If the configuration names another token, its PINs are that token's, and would count as wrong PINs here.
	namesOtherToken := t.TokenSerial != "" && t.TokenSerial != t.Serial
	if t.Outside && namesOtherToken {
		return phrase.Errorf("%s must be token %s, and the configuration names %s", t.Name, t.Serial, t.TokenSerial)
	}

	var logins []login
	if t.Outside {
		logins = append(logins, userLogin(t))
	}
	givenByPeople := t.SplitSO || t.DeviceSO
	if t.SO && !givenByPeople {
		logins = append(logins, soLogin(t))
	}

	var all []error
	var unavailable error
	for _, l := range logins {
		all = append(all, l.missing)

		// A token that has not answered for the user is not asked for the SO.
		if unavailable != nil {
			continue
		}

		ask(l)
		s, failure := c.lastResult(l.attempt)
		unavailable = s.unreachable
		all = append(all, unavailable, failure)

		nothingKnown := unavailable == nil && failure == nil
		switch {
		case s.checked == l.attempt:
			all = append(all, s.withheld)
		case l.hasPIN && nothingKnown:
			all = append(all, phrase.Errorf("the %s of %s is needed: %w", l.name, t.Name, admin.ErrUnchecked))
		}
	}

	return Join(all...)
}

// login is an attempt together with its token and its PIN.
type login struct {
	attempt
	token   Token
	name    string // of the PIN, for messages
	hasPIN  bool   // false: there is none to try
	missing error  // why a PIN that is needed is not there
}

func newLogin(t Token, of protocol.PINOf) login {
	l := login{token: t, name: of.String(),
		account: account{module: t.Module, label: t.TokenLabel, serial: t.Serial, so: of == protocol.PINOfSO}}

	read := &l.token.PIN
	if l.so {
		read = &l.token.SOPIN
	}
	if *read == nil {
		return l
	}

	// The server does not see the PINs of a signer, and tells them apart by the random name that the signer has for each.
	var value string
	var absent bool
	var err error
	if t.Signer.IsRemote() {
		q := protocol.ServiceRequest{HSM: t.Name, Backup: t.Backup, PINs: l.pins()}
		err = process.AskService(t.Signer, protocol.OpNamePIN, q, &value)
		absent = err == nil && value == ""
	} else {
		value, err = (*read)()
		absent = t.AwaitsSOPIN(err)
		*read = func() (string, error) { return value, nil } // the file may change before the login
	}

	if l.so && absent {
		l.missing = absentSOPINs{t.Name}
		return l
	}
	if err != nil {
		l.missing = phrase.Errorf("the %s of %s is needed, and cannot be read: %w", l.name, t.Name, err)
		return l
	}

	l.hasPIN = value != ""
	l.pin = sha256.Sum256([]byte(value))
	return l
}

// pins selects the one PIN that the login tries.
func (l login) pins() protocol.PINs { return protocol.PINs{User: !l.so, SO: l.so} }

func userLogin(t Token) login { return newLogin(t, protocol.PINOfUser) }

func soLogin(t Token) login {
	l := newLogin(t, protocol.PINOfSO)
	if t.SOPIN == nil {
		l.missing = phrase.Errorf("the SO PIN of %s is needed, and the configuration has no so_pin for it", t.Name)
	}
	return l
}

// lastResult returns the last state of an attempt's account, and the error with which that very PIN has failed, if it has failed.
func (c *Checker) lastResult(a attempt) (s state, failure error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.states[a.account], c.failed[a]
}

func (s state) passedLately(a attempt) bool {
	return s.checked == a && time.Since(s.passed) < passedFor
}

// due reports whether the token has to be asked. A PIN that has failed is never tried again, and a token that hung is left alone
// for a while.
func (c *Checker) due(l login) bool {
	s, failure := c.lastResult(l.attempt)
	if failure != nil || time.Since(s.hung) < hungFor {
		return false
	}

	// A user login is for a token outside the cluster, which may be unplugged at any time. So that is always asked.
	return !l.so || !s.passedLately(l.attempt)
}

// probe asks the token and remembers its answer. An error means that it could not be asked now.
func (c *Checker) probe(ctx context.Context, l login) error {
	if !c.due(l) {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err
	}

	unlock, err := c.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()

	c.asking.Lock()
	defer c.asking.Unlock()

	// Another check may have tried this PIN while we waited for the locks.
	if !c.due(l) {
		return nil
	}

	before, _ := c.lastResult(l.attempt)
	after, failure := c.tryWithTimeout(ctx, l, before)
	c.remember(l, after, failure)
	return nil
}

// tryWithTimeout tries a login within the time limit.
//
// A token that hangs here delays other requests for keys and HSMs, including "hsm drain", by up to 20 seconds at a time. Cancelling the
// request that needs the token ends the delay. Fencing an HSM does not wait.
func (c *Checker) tryWithTimeout(ctx context.Context, l login, before state) (after state, failure error) {
	began := time.Now()
	// A caller who leaves must not cut a login short: nobody would know how it ended.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.timeout)
	defer cancel()
	after, failure = l.try(ctx, before)
	if after.unreachable != nil && time.Since(began) > c.timeout/4 {
		after.hung = time.Now()
	}
	return after, failure
}

func (c *Checker) remember(l login, s state, failure error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.states[l.account] = s
	if failure != nil {
		c.failed[l.attempt] = failure
	}
}

// try logs in if that is safe. Any failure of the login itself is final: vendors have codes of their own for a wrong PIN.
func (l login) try(ctx context.Context, before state) (after state, failure error) {
	after = state{checked: l.attempt, suspect: before.suspect}
	p, count, err := l.open(ctx)
	if err != nil {
		after.unreachable = phrase.Errorf("the token of %s is needed, and was not reachable at the last check: %w", l.token.Name, err)
		return after, nil
	}
	defer p.End()

	// If the token has counted a wrong PIN and we do not know which, it may have been this one, tried by another node or
	// before a restart. Only a mark shows that it was another.
	switch {
	case !count.Low:
		after.suspect = attempt{}
	case after.suspect == attempt{} && !l.followsMarked():
		after.suspect = l.attempt
	}

	if !l.hasPIN {
		after.passed = time.Now()
		return after, nil
	}
	if before.passedLately(l.attempt) && !count.Low {
		return before, nil
	}
	if after.withheld = l.whyWithhold(count, after.suspect); after.withheld != nil {
		return after, nil
	}

	// This login may cost one of the token's attempts. The caller remembers a failure, so that it is never repeated.
	l.unmark()
	if err := p.Do(ctx, protocol.CmdLogin, protocol.Account{SO: l.so}, &struct{}{}); err != nil {
		after.suspect = l.attempt
		if errors.Is(err, protocol.ErrPIN) {
			l.mark()
		}
		return after, phrase.Errorf("the %s of %s must be corrected: %w", l.name, l.token.Name, err)
	}

	return state{checked: l.attempt, passed: time.Now()}, nil
}

// whyWithhold returns why the PIN must not be tried, or nil.
func (l login) whyWithhold(count protocol.PINCount, suspect attempt) error {
	switch {
	case count.Final:
		return phrase.Errorf("the %s of %s is not tried, because it is locked or has one attempt left; log in with the vendor's tools",
			l.name, l.token.Name)
	case suspect == l.attempt:
		return phrase.Errorf("the %s of %s is not tried, because the token has counted a wrong one, which may be this one; "+
			"correct it, or log in with the vendor's tools", l.name, l.token.Name)
	}
	return nil
}

// open starts a process on the token, and reads its count of wrong PINs without logging in.
func (l login) open(ctx context.Context) (p *process.Ceremony, count protocol.PINCount, err error) {
	// The process gets only the PIN that is to be checked, so the user PIN and the SO PIN never meet in it.
	var pins protocol.PINs
	if l.hasPIN {
		pins = l.pins()
	}

	token := process.Launcher{HSM: l.token.HSM}
	if err := token.CheckModule(); err != nil {
		return nil, count, err
	}
	if p, err = process.OpenCeremony(ctx, token, pins, protocol.OpenCeremony{Serial: l.serial}); err != nil {
		return nil, count, err
	}
	if err := p.Do(ctx, protocol.CmdPINCount, protocol.Account{SO: l.so}, &count); err != nil {
		p.End()
		return nil, count, err
	}
	return p, count, nil
}
