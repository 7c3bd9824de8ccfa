package acme

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/san"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// issueTime bounds one issuance. It continues if the client disconnects.
const issueTime = 60 * time.Second

// flights holds the orders that this process is currently issuing, so that a second finalize waits for the first instead of
// preparing a certificate for nothing. It is OrderProcessing, not this, that prevents two certificates.
type flights struct {
	mu sync.Mutex
	m  map[string]chan struct{}
}

// enter returns nil and a function to leave, or a channel that closes when the
// other one leaves.
func (f *flights) enter(id string) (leave func(), busy <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if ch, ok := f.m[id]; ok {
		return nil, ch
	}

	ch := make(chan struct{})
	f.m[id] = ch
	return func() {
		f.mu.Lock()
		delete(f.m, id)
		f.mu.Unlock()
		close(ch)
	}, nil
}

// finalize implements RFC 8555 §7.4. Its steps, and what a crash after each leaves:
//
//  1. checks: nothing
//  2. intent, serial and ready → processing with the CSR, in one commit: Run issues
//     that CSR again under a new serial
//  3. signature: the same; the first serial is an orphan and revoked
//  4. certificate, done entry and processing → valid, in one commit: all is well
func (s *Server) finalize(ctx context.Context, q *request) (*reply, error) {
	var in struct {
		CSR string `json:"csr"`
	}
	if err := q.env.object(&in); err != nil {
		return nil, err
	}

	der, err := decode64("csr", in.CSR)
	if err != nil {
		return nil, err
	}

	o, err := s.ownOrder(ctx, q)
	if err != nil {
		return nil, err
	}
	if err := s.readyOrder(o); err != nil {
		return nil, err
	}

	cost := s.limits.finalizeCost(q)
	if err := s.limits.check(ctx, cost); err != nil {
		return nil, err
	}

	for {
		leave, busy := s.issuing.enter(o.ID)
		if busy == nil {
			defer leave()
			break
		}

		select {
		case <-busy:
		case <-ctx.Done():
			return nil, ctx.Err()
		}

		if o, err = s.ownOrder(ctx, q); err != nil || o.Status != Ready {
			return s.orderOr(q.at, o, err)
		}
	}

	if o, err = s.ownOrder(ctx, q); err != nil || o.Status != Ready { // it may have changed while we waited
		return s.orderOr(q.at, o, err)
	}
	if err := s.checkCSR(ctx, q.key, o, der); err != nil {
		return nil, withDevice(err, o)
	}

	detached, cancel := context.WithTimeout(context.WithoutCancel(ctx), issueTime)
	defer cancel()

	settled := false
	defer func() {
		if !settled { // a panic: what it left in processing is resumed
			s.markLeftover(o.ID, "")
		}
	}()

	serial, failed := s.issue(detached, o, der, clientOf(q.http))
	settled = true
	if failed == nil {
		o.Status = Issued.Order.To
		return s.orderReply(q.at, 0, o), nil
	}

	// Where did it stop? The order shows: before step 2 it is still ready.
	after, err := s.ownOrder(detached, q)
	switch {
	case err != nil:
		return nil, errors.Join(failed, err)
	case after.Status != Ready:
		if after.Status == Processing && after.Serial == serial { // otherwise another node is issuing it
			s.cfg.Log.Error("acme order stays in processing and will be resumed", "order", o.ID, "err", failed)
			s.markLeftover(o.ID, serial)
		}
		return s.orderReply(q.at, 0, after), nil
	case errors.Is(failed, audit.ErrConflict):
		if err := s.readyOrder(after); err != nil { // it has just expired
			return nil, err
		}
		return nil, problem(http.StatusForbidden, Unauthorized,
			"the account or an authorization of the order is no longer valid; create a new order")
	}

	if p, internal := problemFor(failed); !internal && p.Status < http.StatusInternalServerError {
		if noCSRHelps(failed) {
			if err := s.cfg.Ledger.Write(detached, OrderInvalid{ID: o.ID, Error: p}); err != nil && !errors.Is(err, audit.ErrConflict) {
				s.cfg.Log.Warn("acme: a refused order stays ready", "order", o.ID, "err", err)
			}
		}
		if err := s.cfg.Ledger.Write(detached, Spend{cost}); err != nil && !errors.As(err, new(*Limited)) {
			s.cfg.Log.Warn("acme: a refused finalization was not counted", "order", o.ID, "err", err)
		}
	}

	return nil, withDevice(failed, o)
}

// noCSRHelps reports whether the CA refused what the order has fixed: its profile or its names.
func noCSRHelps(err error) bool {
	r := refusal.As(err)
	return r != nil && (r.Code == refusal.BadProfile || r.Code == refusal.NeedsApproval ||
		r.Code == refusal.BadName && r.Field == "csr.subjectAltName")
}

func (s *Server) orderOr(at directory, o Order, err error) (*reply, error) {
	if err != nil {
		return nil, err
	}
	return s.orderReply(at, 0, o), nil
}

func (s *Server) readyOrder(o Order) error {
	switch st := o.At(s.cfg.Now()); st {
	case Ready:
		return nil
	case Pending:
		return problem(http.StatusForbidden, OrderNotReady,
			"the order is pending: first answer a challenge for each authorization in it (RFC 8555 §7.4)")
	case Valid:
		return problem(http.StatusForbidden, OrderNotReady,
			"the order already has its certificate; fetch it from the order's certificate URL")
	case Processing:
		return problem(http.StatusForbidden, OrderNotReady, "the order is being issued; poll it by POST-as-GET")
	default:
		return problem(http.StatusForbidden, OrderNotReady, "the order is %s or has expired; create a new one", st)
	}
}

// issue issues the certificate for an order that is ready or, with a serial, processing. client is the address of the
// requester, or "" for a resumed order. It returns the serial that it tried.
func (s *Server) issue(ctx context.Context, o Order, csr []byte, client string) (serial string, err error) {
	by, err := s.dirs.byName(ctx, o.Provisioner)
	if err != nil {
		return "", err
	}
	evidence, err := s.evidence(ctx, by, o)
	if err != nil {
		return "", err
	}

	var p Prepared
	var c *ca.Certificate
	for try := 0; ; try++ {
		p, err = s.cfg.Authority.Prepare(ctx, ca.Request{
			Profile:            by.profile(o.Profile),
			Issuer:             by.Issuer,
			NotBefore:          o.NotBefore,
			NotAfter:           o.NotAfter,
			CSR:                csr,
			Names:              o.Names,
			Requester:          requester(o.Account),
			Client:             client,
			AccountKeysChecked: true,
			Evidence:           evidence,
		})
		if err != nil {
			return "", fmt.Errorf("preparing certificate: %w", err)
		}

		c, err = s.cfg.Authority.Issue(ctx, p, ca.Projections{
			Intent: []audit.Projection{
				OrderProcessing{ID: o.ID, Account: o.Account, CSR: csr, Serial: p.Serial(), Old: o.Serial, Now: s.cfg.Now()},
			},
			Done: []audit.Projection{OrderValid{ID: o.ID, Serial: p.Serial()}},
		})
		if !errors.Is(err, ca.ErrSerialTaken) || try == 2 {
			break
		}
	}

	if err != nil {
		return p.Serial(), fmt.Errorf("issuing certificate: %w", err)
	}

	s.issued.Add(p.Serial(), c)
	return p.Serial(), nil
}

func requester(account string) string { return "acme:" + account }

// evidence returns what entitles the account to the names: the order and, for each name by its index in the order, the
// authorization and the challenge that proved it. The names themselves are committed to (audit.TagAsked), in the same order.
func (s *Server) evidence(ctx context.Context, at directory, o Order) (audit.Evidence, error) {
	authzs, err := s.cfg.Storage.Orders.ACMEAuthzs(ctx, o.Authzs...)
	if err != nil {
		return nil, fmt.Errorf("reading authorizations: %w", err)
	}

	e := audit.Evidence{{Name: "request", Value: "ACME finalize (RFC 8555)"}, {Name: "order", Value: o.ID},
		{Name: "account", Value: o.Account}}
	account, err := s.cfg.Storage.Accounts.ACMEAccount(ctx, o.Account)
	if err != nil {
		return nil, fmt.Errorf("reading account: %w", err)
	}
	if err := s.prover.mayIssue(ctx, at, account, o, authzs); err != nil {
		return nil, err
	}

	for i, a := range authzs {
		if !a.covers(o.Names[i]) || a.Account != o.Account { // every name, never one name many times
			return nil, fmt.Errorf("order %s: authorization %d is for another name", o.ID, i)
		}

		e = append(e, audit.Fact{Name: "authorization", Value: fmt.Sprintf("name %d %s", i+1, a.ID)})
		if a.Granted {
			e = append(e, audit.Fact{
				Name:  "proof",
				Value: fmt.Sprintf("name %d approved beforehand for group %s of provisioner %s", i+1, account.Group, at.name),
			})
		}

		for _, c := range a.Challenges {
			if c.Status == Valid {
				e = append(e, audit.Fact{
					Name: "proof",
					Value: fmt.Sprintf("name %d %s %s token %s at %s",
						i+1, c.Type, c.ID, c.Token, c.Validated.UTC().Format(time.RFC3339Nano)),
				})
			}
		}

		if r := a.attested(); r != nil {
			e = append(e, attestedFact(i+1, a.Name, r))
		}
	}

	return e, nil
}

func badCSR(format string, args ...any) *Problem {
	return problem(http.StatusBadRequest, BadCSR, format, args...)
}

// checkCSR checks what RFC 8555 §7.4 and §11.1 ask of a CSR; package ca checks the rest.
func (s *Server) checkCSR(ctx context.Context, account *accountKey, o Order, der []byte) error {
	r, err := certfile.ParseRequest(der)
	if err != nil {
		return badCSR("csr is not a DER-encoded PKCS #10 request (RFC 2986) in base64url")
	}
	if err := s.notAccountKey(ctx, account, r); err != nil {
		return err
	}
	if o.Names[0].Kind == san.Device { // it is the only name
		return s.checkDeviceCSR(ctx, o, r)
	}

	asked, err := csrNames(r)
	if err != nil {
		return err
	}

	missing := slices.ContainsFunc(o.Names, func(n san.Name) bool { return !slices.Contains(asked, n) })
	if missing || len(asked) != len(o.Names) {
		return badCSR(
			"the names of the CSR (subjectAltName and commonName) must be exactly the identifiers of the order: "+
				"it has %d names, the order %d (RFC 8555 §7.4)", len(asked), len(o.Names))
	}

	return nil
}

func (s *Server) notAccountKey(ctx context.Context, account *accountKey, r *x509.CertificateRequest) error {
	reused := problem(http.StatusBadRequest, BadCSR,
		"the key of the CSR is an account key (RFC 8555 §11.1); generate another key for the certificate")
	if account != nil && account.equal(r.PublicKey) {
		return reused
	}

	used, err := HasAccount(ctx, s.cfg.Storage.Accounts, r.PublicKey)
	if err != nil {
		return err
	}
	if used {
		return reused
	}

	return nil
}

// csrNames returns the names that a CSR asks for, each once: subjectAltName, and the common name, which must be one of the
// order's if present.
func csrNames(r *x509.CertificateRequest) ([]san.Name, error) {
	if len(r.EmailAddresses) > 0 || len(r.URIs) > 0 {
		return nil, badCSR("the CSR asks for e-mail addresses or URIs; only the order's identifiers are allowed")
	}
	if n := len(r.DNSNames) + len(r.IPAddresses); n > maxNames { // before the pairwise comparison
		return nil, badCSR("subjectAltName of the CSR has %d names; at most %d are allowed in one certificate", n, maxNames)
	}

	var names []san.Name
	add := func(kind san.Kind, s string) bool {
		n, err := san.Parse(kind, s)
		if err == nil && !slices.Contains(names, n) {
			names = append(names, n)
		}
		return err == nil
	}

	for _, d := range r.DNSNames {
		if !add(san.DNS, d) {
			return nil, badCSR("subjectAltName of the CSR contains a dNSName that is not a valid name")
		}
	}

	for _, ip := range r.IPAddresses {
		add(san.IP, ip.String())
	}
	if cn := r.Subject.CommonName; cn != "" && !add(san.DNS, cn) && !add(san.IP, cn) {
		return nil, badCSR("commonName of the CSR must be one of the order's identifiers, or left out")
	}

	return names, nil
}
