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
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/refusal"
)

// issueTime bounds one issuance. It continues if the client disconnects.
const issueTime = 60 * time.Second

// resumeTime is how long after the longest lifetime of an order an interrupted issuance is still resumed.
const resumeTime = 24 * time.Hour

// issuanceLocks has a lock for each order that this process is issuing, so that a second finalize waits for the first instead of
// preparing a certificate for nothing. It only saves work. What prevents two certificates, on any number of nodes, is the
// compare-and-swap [OrderProcessing].
type issuanceLocks struct {
	mu sync.Mutex
	m  map[string]chan struct{}
}

// tryLock locks an order, and returns the function that unlocks it. If the order is locked already, it returns instead a channel
// that is closed when it becomes free.
func (f *issuanceLocks) tryLock(id string) (unlock func(), busy <-chan struct{}) {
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

// finalize implements RFC 8555 §7.4, steps 5 and 6 of the package comment. It checks the order and the CSR, has Server.issue do
// the durable steps, and after a failure finds out from the stored order how far they got.
func (s *Server) finalize(ctx context.Context, req *request) (*reply, error) {
	var in struct {
		CSR string `json:"csr"`
	}
	if err := req.env.decodeObject(&in); err != nil {
		return nil, err
	}

	der, err := decode64("csr", in.CSR)
	if err != nil {
		return nil, err
	}

	o, err := s.ownOrder(ctx, req)
	if err != nil {
		return nil, err
	}
	if err := s.checkReady(o); err != nil {
		return nil, err
	}

	// This reads whether the account has had too many finalizations refused. Only the refusals of Server.issue are charged, at the
	// end. A CSR that checkCSR refuses is not, so this limit does not bound how often an account sends one.
	cost := s.limits.finalizeCost(req)
	affordable := checkEarly(req.reads, func() error { return s.limits.check(ctx, cost) })
	acceptable := checkEarly(req.reads, func() error { return withDevice(s.checkCSR(ctx, req.key, o, der), o) })
	if err := affordable(); err != nil {
		return nil, err
	}
	if err := acceptable(); err != nil {
		return nil, err
	}

	for {
		unlock, busy := s.issuing.tryLock(o.ID)
		if busy == nil {
			defer unlock()
			break
		}

		select {
		case <-busy:
		case <-ctx.Done():
			return nil, ctx.Err()
		}

		// If the request that held the lock has finalized the order, this one reports the result too.
		if o, err = s.ownOrder(ctx, req); err != nil {
			return nil, err
		}
		if o.Status != Ready {
			return s.orderReply(req.dir, 0, o), nil
		}
	}

	// A client that disconnects must not interrupt the issuance, which would waste a serial as an orphan.
	detached, cancel := context.WithTimeout(context.WithoutCancel(ctx), issueTime)
	defer cancel()

	// After a panic in issue, the order may be in processing. Run then resumes it.
	returned := false
	defer func() {
		if !returned {
			s.markLeftover(o.ID, "")
		}
	}()

	serial, failed := s.issue(detached, o, der, finalizer{address: clientOf(req.http), key: req.account.Thumbprint})
	returned = true
	if failed == nil {
		o.Status = Issued.Order.To
		return s.orderReply(req.dir, 0, o), nil
	}

	// The stored order shows how far the issuance got: it is still ready unless an intent was committed. If that intent is this
	// request's, Run issues the CSR again, and the client polls until then.
	after, err := s.ownOrder(detached, req)
	switch {
	case err != nil:
		return nil, errors.Join(failed, err)
	case after.Status != Ready:
		if after.Status == Processing && after.Serial == serial { // otherwise another node is issuing it
			s.cfg.Log.Error("acme order stays in processing and will be resumed", "order", o.ID, "err", failed)
			s.markLeftover(o.ID, serial)
		}
		return s.orderReply(req.dir, 0, after), nil
	case errors.Is(failed, audit.ErrConflict):
		// The order is ready, yet the compare-and-swap failed. Either it has just expired, or its account or an authorization is no longer
		// valid.
		if err := s.checkReady(after); err != nil {
			return nil, err
		}
		return nil, problem(http.StatusForbidden, Unauthorized,
			"the account or an authorization of the order is no longer valid; create a new order")
	}

	// Nothing was signed. The order stays ready for another try, unless no CSR could succeed. A refusal by the policy, by CAA or by the CA
	// is charged to the account, but a failure of the server is not. Refusals by checkCSR have returned above, uncharged.
	p, internal := problemFor(failed)
	refusedRequest := !internal && p.Status < http.StatusInternalServerError
	if refusedRequest {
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
	if r == nil {
		return false
	}

	profileRefused := r.Code == refusal.BadProfile || r.Code == refusal.NeedsApproval
	namesRefused := r.Code == refusal.BadName && r.Field == "csr.subjectAltName"
	return profileRefused || namesRefused
}

// checkReady returns orderNotReady, with what to do instead, unless the order can be finalized now.
func (s *Server) checkReady(o Order) error {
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

// finalizer is the client that asks for the certificate of an order. A resumed order has none.
type finalizer struct {
	address string
	key     string // the thumbprint of the account key with which it has signed
}

// issue has the CA issue the certificate of an order that is ready, or that an earlier attempt left in processing. It returns the
// serial that it tried, even with an error, or "" if it did not get that far.
func (s *Server) issue(ctx context.Context, o Order, csr []byte, client finalizer) (serial string, err error) {
	// The storage remembers only until this deadline that an order has had its certificate.
	deadline := o.Created.Add(s.cfg.OrderLifetime + resumeTime)
	if s.cfg.Now().After(deadline) {
		return "", problem(http.StatusForbidden, Unauthorized, "the order has expired; create a new one")
	}

	// The provisioner is read as it is now, and authorizeIssuance checks the order against it again.
	dir, err := s.dirs.byName(ctx, o.Provisioner)
	if err != nil {
		return "", err
	}
	authzs, err := s.cfg.Storage.Orders.ACMEAuthzs(ctx, o.Authzs...)
	if err != nil {
		return "", fmt.Errorf("reading authorizations: %w", err)
	}
	evidence, err := s.authorizeIssuance(ctx, dir, o, authzs)
	if err != nil {
		return "", err
	}

	var p Prepared
	var c *ca.Certificate
	for try := 0; ; try++ {
		// Prepare makes the CA's own checks, picks a serial and fixes the bytes to be signed. It writes nothing. The CA trusts that the
		// account is entitled to Names; checkCSR has compared the key with the keys of all accounts.
		p, err = s.cfg.Authority.Prepare(ctx, ca.Request{
			Profile:            dir.profile(o.Profile),
			Issuer:             dir.Issuer,
			IssuerByPolicy:     true,
			NotBefore:          o.NotBefore,
			NotAfter:           o.NotAfter,
			CSR:                csr,
			Names:              o.Names,
			Requester:          requester(o.Account),
			Client:             client.address,
			AccountKeysChecked: true,
			Evidence:           evidence,
		})
		if err != nil {
			return "", fmt.Errorf("preparing certificate: %w", err)
		}

		// Issue commits twice, and the order changes with each commit. With the intent, before an HSM is called, it becomes
		// processing and stores the CSR, so that Run can issue it again after a crash. With the certificate it becomes valid. So
		// there is never a recorded certificate without a valid order, nor the reverse.
		c, err = s.cfg.Authority.Issue(ctx, p, ca.RowChanges{
			Intent: []audit.RowChange{OrderProcessing{
				ID:          o.ID,
				Account:     o.Account,
				CSR:         csr,
				Serial:      p.Serial(),
				Old:         o.Serial,
				Now:         s.cfg.Now(),
				Deadline:    deadline,
				Authzs:      o.Authzs,
				OldestAuthz: firstCreated(authzs),
				Signer:      client.key,
			}},
			Done: []audit.RowChange{OrderValid{ID: o.ID, Serial: p.Serial(), Warning: p.Warning(), Deadline: deadline}},
		})

		// If the random serial was taken, nothing was committed, and Prepare picks another.
		if !errors.Is(err, ca.ErrSerialTaken) || try == 2 {
			break
		}
	}

	if err != nil {
		return p.Serial(), fmt.Errorf("issuing certificate: %w", err)
	}

	// The client is about to download the certificate, which then needs no read.
	s.issued.Add(p.Serial(), c)
	return p.Serial(), nil
}

// firstCreated returns when the oldest of some authorizations was created.
func firstCreated(authzs []Authz) (first time.Time) {
	for i, a := range authzs {
		if i == 0 || a.Created.Before(first) {
			first = a.Created
		}
	}
	return first
}

// requester returns the name under which the CA and the audit log know an account.
func requester(account string) string { return "acme:" + account }

// authorizeIssuance is the last check of the provisioner's policy and of CAA before the CA is asked. It refuses an order unless
// the account is still entitled to all its names.
//
// It returns the evidence: the order and, for each name, the authorization and the challenge that proved it. The evidence refers to a name
// by its position, because the audit log has commitments to the names (audit.TagAsked) in the same order.
func (s *Server) authorizeIssuance(ctx context.Context, dir directory, o Order, authzs []Authz) (audit.Evidence, error) {
	e := audit.Evidence{{Name: "request", Value: "ACME finalize (RFC 8555)"}, {Name: "order", Value: o.ID},
		{Name: "account", Value: o.Account}}
	account, err := s.cfg.Storage.Accounts.ACMESigner(ctx, o.Account)
	if err != nil {
		return nil, fmt.Errorf("reading account: %w", err)
	}

	// OrderProcessing checks this again, against a concurrent change, and fails with the same error. But it asks the database, which
	// may lie, while what was read here is authenticated.
	now := s.cfg.Now()
	unproved := slices.ContainsFunc(authzs, func(a Authz) bool { return a.At(now) != Valid })
	if account.Status != Valid || unproved {
		return nil, fmt.Errorf("the account or an authorization of order %s is not valid: %w", o.ID, audit.ErrConflict)
	}

	if err := s.prover.recheckOrder(ctx, dir, account, o, authzs); err != nil {
		return nil, err
	}

	for i, a := range authzs {
		// Each name is compared with its own authorization, so that the proof of one name is never counted for another.
		provesName := a.covers(o.Names[i]) && a.Account == o.Account
		if !provesName {
			return nil, fmt.Errorf("order %s: authorization %d is for another name", o.ID, i)
		}

		e = append(e, audit.Fact{Name: "authorization", Value: fmt.Sprintf("name %d %s", i+1, a.ID)})
		if a.Granted {
			e = append(e, audit.Fact{
				Name:  "proof",
				Value: fmt.Sprintf("name %d approved beforehand for group %s of provisioner %s", i+1, account.Group, dir.name),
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
	r, err := certprofile.ReadCSR(der)
	if err != nil {
		return err
	}
	if err := s.refuseAccountKey(ctx, account, r); err != nil {
		return err
	}
	if o.Names[0].Kind == san.Device { // the device is the only name
		return s.checkDeviceCSR(ctx, o, r)
	}

	asked, err := csrNames(r)
	if err != nil {
		return err
	}

	// Neither list has duplicates, so they are the same set if none is missing and their lengths are equal.
	missing := slices.ContainsFunc(o.Names, func(n san.Name) bool { return !slices.Contains(asked, n) })
	if missing || len(asked) != len(o.Names) {
		return badCSR(
			"the names of the CSR (subjectAltName and commonName) must be exactly the identifiers of the order: "+
				"it has %d names, the order %d (RFC 8555 §7.4)", len(asked), len(o.Names))
	}

	return nil
}

// refuseAccountKey refuses a CSR for the key of this account or of any other (RFC 8555 §11.1).
func (s *Server) refuseAccountKey(ctx context.Context, account *accountKey, r *x509.CertificateRequest) error {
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

// csrNames returns the names that a CSR asks for, each once: subjectAltName, and the common name, which must be one of the order's names if
// present.
func csrNames(r *x509.CertificateRequest) ([]san.Name, error) {
	if len(r.EmailAddresses) > 0 || len(r.URIs) > 0 {
		return nil, badCSR("the CSR asks for e-mail addresses or URIs; only the order's identifiers are allowed")
	}

	// The limit comes first, because removing duplicates takes quadratic time.
	if n := len(r.DNSNames) + len(r.IPAddresses); n > maxNames {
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

	if cn := r.Subject.CommonName; cn != "" {
		isName := add(san.DNS, cn) || add(san.IP, cn)
		if !isName {
			return nil, badCSR("commonName of the CSR must be one of the order's identifiers, or left out")
		}
	}

	return names, nil
}
