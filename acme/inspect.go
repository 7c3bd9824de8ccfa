package acme

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"chancery/acme/validation"
	"chancery/audit"
)

// Incident is a request that was refused, kept for the administrator who asks why. Its
// id is in the problem document's instance.
type Incident struct {
	ID      string
	At      time.Time
	Account string // "" if the request was not authenticated
	Order   string // the order that the request was about, or ""
	Path    string // of the URL below /acme/
	Client  string // address
	Agent   string // the client's User-Agent, escaped
	Problem *Problem
}

// PutIncident stores a refused request.
type PutIncident struct {
	Incident Incident
	Cost     []Charge
}

// RowChange marks the change as one that package audit commits.
func (PutIncident) RowChange() {}

// routineProblems are the problems from which clients recover automatically. They are not stored.
var routineProblems = map[ProblemType]bool{BadNonce: true, RateLimited: true}

// recordIncident stores a refused request, and sets the problem's instance to the console's page about it. Not every refusal is stored; the
// page of a refusal that was not stored says so.
func (s *Server) recordIncident(r *http.Request, req *request, p *Problem) {
	i := Incident{
		ID:      newID(),
		At:      s.cfg.Now(),
		Path:    strings.TrimPrefix(r.URL.EscapedPath(), "/acme/"),
		Client:  clientOf(r),
		Agent:   strings.Trim(quote(r.UserAgent()), `"`),
		Problem: p,
	}

	// The instance may already lead to terms that a person must agree to (RFC 8555 §7.3.3).
	if p.Instance != "" {
		return
	}
	p.Instance = strings.TrimSuffix(s.dirs.base, "/acme") + "/console/acme/problems/" + i.ID

	// A failure of the server is in the log instead, because what failed may be the database.
	if routineProblems[p.Type] || p.Status >= http.StatusInternalServerError {
		return
	}

	who := "address " + sourceOf(r)
	if req != nil && req.account.ID != "" {
		i.Account = req.account.ID
		who = "account " + req.account.ID
		if strings.Contains("/"+i.Path, "/order/"+req.id) {
			i.Order = req.id
		}
	}

	i.Path = i.Path[:min(len(i.Path), 200)]
	ctx := context.WithoutCancel(r.Context())

	// Anyone can cause a refusal, so two rate limits keep these rows from filling the database: one for each account or address,
	// and one for all together.
	cost := append(s.limits.charge(100, 0, time.Hour, "problems", "problems", who),
		s.limits.charge(10000, 0, time.Hour, "problems", "problems")...)
	if s.cfg.Storage.Accounts.ACMEAfford(ctx, cost) != nil {
		return
	}

	if err := s.cfg.Ledger.Write(ctx, PutIncident{Incident: i, Cost: cost}); err != nil && !errors.As(err, new(*Limited)) {
		s.cfg.Log.Warn("acme: a refused request was not recorded", "instance", i.ID, "err", err)
	}
}

// Timeline is everything known about an order, for an administrator.
type Timeline struct {
	Order     Order
	Account   Account
	Authzs    []Authz // as many as the order has, in the order of names
	Incidents []Incident
	Remedy    Remedy // the zero value if nothing is wrong
}

// Inspector reads the records that an inspection shows. Package dbstore implements it.
type Inspector interface {
	// ACMEIncident finds one, or returns audit.ErrNotFound.
	ACMEIncident(ctx context.Context, id string) (Incident, error)
	// ACMEIncidents lists the incidents of an order or, if order is "", of an account, newest first.
	ACMEIncidents(ctx context.Context, account, order string, limit int) ([]Incident, error)
	// ACMERefusals lists the newest refused requests that belong to no order; account and name may be "".
	ACMERefusals(ctx context.Context, account, name string, limit int) ([]Incident, error)
	// ACMESearchOrders lists orders of all accounts, newest first.
	ACMESearchOrders(ctx context.Context, f OrderFilter, after Cursor, limit int) ([]Order, error)
	// ACMEAccounts lists accounts, newest first.
	ACMEAccounts(ctx context.Context, after Cursor, limit int) ([]Account, error)
	ACMEBindings(ctx context.Context, after Cursor, limit int) ([]Binding, error)
}

// OrderFilter says which orders to list; empty fields match everything.
type OrderFilter struct {
	Account     string
	Provisioner string
	Since       time.Time
	Status      Status    // at the time Now, see [Order.At]
	Name        string    // exact match, e.g. a.lab
	NamePart    string    // of a name, in any case, e.g. web3
	Now         time.Time // needed with Status
}

// Inspect reports what became of an order, and what to do.
func (off *Office) Inspect(ctx context.Context, id string) (*Timeline, error) {
	o, err := off.cfg.Storage.Orders.ACMEOrder(ctx, id)
	if err != nil {
		return nil, fmt.Errorf("reading order: %w", err)
	}

	t := &Timeline{Order: o}
	if t.Account, err = off.cfg.Storage.Accounts.ACMEAccount(ctx, o.Account); err != nil {
		return nil, fmt.Errorf("reading account: %w", err)
	}
	if t.Authzs, err = off.cfg.Storage.Orders.ACMEAuthzs(ctx, o.Authzs...); err != nil && !errors.Is(err, audit.ErrNotFound) {
		return nil, fmt.Errorf("reading authorizations: %w", err)
	}

	// The challenge that the client answered is the challenge with steps, and is shown first.
	for _, a := range t.Authzs {
		slices.SortStableFunc(a.Challenges, func(a, b Challenge) int { return cmp.Compare(len(b.Steps), len(a.Steps)) })
	}
	if t.Incidents, err = off.cfg.Storage.Inspector.ACMEIncidents(ctx, o.Account, o.ID, 100); err != nil {
		return nil, fmt.Errorf("reading refused requests: %w", err)
	}

	t.Remedy = t.remedy(off.cfg.Now())
	return t, nil
}

// Try reruns a challenge, for an administrator who wants to know whether it would succeed now. It changes nothing: an
// authorization that failed stays failed (RFC 8555 §7.1.6), and the client needs a new order.
func (off *Office) Try(ctx context.Context, challenge string) (validation.Report, error) {
	a, err := off.cfg.Storage.Orders.ACMEAuthzByChallenge(ctx, challenge)
	if err != nil {
		return validation.Report{}, fmt.Errorf("reading challenge: %w", err)
	}
	account, err := off.cfg.Storage.Accounts.ACMEAccount(ctx, a.Account)
	if err != nil {
		return validation.Report{}, fmt.Errorf("reading account: %w", err)
	}

	i := slices.IndexFunc(a.Challenges, func(c Challenge) bool { return c.ID == challenge })
	return off.prover.validate(ctx, PendingValidation{
		Challenge:   a.Challenges[i],
		Account:     a.Account,
		Provisioner: account.Provisioner,
		Thumbprint:  account.Thumbprint,
		Name:        a.Name,
	})
}

// Remedy says in plain words what an administrator or the client's owner can do. Problem documents address the client; this
// addresses the person investigating.
type Remedy struct {
	Code string // the key in [Remedies]; "" if there is no text but the problem's own
	Text string // in English
}

// Remedies are the texts by their codes: the last part of a problem type, device- and that part, or order- and a status.
var Remedies = map[string]string{
	"connection": "Open the port that the problem names on the host to this CA, and make sure that the ACME client " +
		"or web server listens there while the order is open. If the host cannot be reached from here, use dns-01, " +
		"or pre-approve its names in a group.",
	"dns": "Make the name resolvable by this CA: add an A or AAAA record, or set other resolvers in the " +
		"provisioner's validation settings.",
	"tls": "Let the ACME client itself answer on the port that the steps show: a web server or proxy in front of it is terminating TLS.",
	"incorrectResponse": "Something other than the ACME client responded: another web server for this name, a redirect, a proxy, " +
		"an old DNS record. Compare the steps with where the client put its response.",
	"unauthorized": "The challenge response was not found. The steps show where this CA looked; the client must put it there. " +
		"If the problem says that the resolver has cached its answer, wait or flush the cache.",
	"caa": "Add a CAA record that names this CA, or remove those that do not; " +
		"the CA's names are listed in the provisioner's caa field.",
	"rejectedIdentifier": "Permit the name in the provisioner's names, or order another.",
	"device-rejectedIdentifier": "The problem says why the device is refused. If it is in attestation.deny, officers have blocked it: " +
		"find out who has the device before you change that.",
	"badAttestationStatement": "The device's attestation was not accepted; the problem says why. Correct the device's ACME profile " +
		"or the provisioner's attestation settings, then let the device order again.",
	"badCSR": "The client sent a CSR for other names, or with a key that is not allowed. " +
		"Generate a new key, and order the names that are in the CSR.",
	"device-badCSR": "The CSR must be for the attested key, and name nothing but the device. In an Apple profile, set the CN of " +
		"Subject to the ClientIdentifier or leave it out, and remove SubjectAltName. Then let the device order again.",
	"badPublicKey":            "Generate a new key of a type that the profile allows.",
	"orderNotReady":           "The client finalized before all names were validated. Update the client.",
	"externalAccountRequired": "Create an external account key for the client: chancery acme eab create.",
	"malformed":               "The client sent something that RFC 8555 does not allow; the detail says what. Update the client.",
	"order-pending": "The client has not answered the challenges yet. If it has stopped, start it again: " +
		"it will create a new order.",
	"order-ready": "All names are validated; the client has not sent its CSR (finalize) yet. " +
		"If it has stopped, start it again.",
	"order-processing": "The certificate is being issued. If this persists, check the HSMs: chancery hsm list.",
	"order-refused": "The names were validated, but the provisioner, its profile or the name constraints of its issuer do not allow " +
		"the certificate. Correct these, or order other names; chancery status names provisioners that can issue nothing.",
	"order-invalid": "The order expired before the client finished it. Start the client again: it will create a new order.",
}

// remedy chooses what to advise, from the first of these that exists: a failed challenge, the order's own error, the latest
// refused request, and the order's status.
func (t *Timeline) remedy(now time.Time) Remedy {
	var why *Problem
	for _, a := range t.Authzs {
		for _, c := range a.Challenges {
			if c.Error != nil {
				why = c.Error
			}
		}
	}

	switch st := t.Order.At(now); {
	case st == Valid:
		return Remedy{}
	case why != nil:
	case t.Order.Error != nil:
		return t.Order.Error.finalRemedy()
	case len(t.Incidents) > 0:
		return t.Incidents[0].Remedy()
	default:
		code := "order-" + string(st)
		return Remedy{code, Remedies[code]}
	}

	return why.remedy()
}

func (p *Problem) remedy() Remedy {
	code := strings.TrimPrefix(string(p.Type), errorNS)
	if text, ok := Remedies["device-"+code]; ok && p.isAboutDevice() {
		return Remedy{"device-" + code, text}
	}
	if text, ok := Remedies[code]; ok {
		return Remedy{code, text}
	}
	return Remedy{Text: p.Detail}
}

func (p *Problem) isAboutDevice() bool {
	return slices.ContainsFunc(p.Subproblems, func(s *Problem) bool {
		return s.Identifier != nil && s.Identifier.Type == permanentIdentifier
	})
}

// Remedy says what to do about a refused request.
func (i Incident) Remedy() Remedy {
	if i.Order != "" {
		return i.Problem.finalRemedy()
	}
	return i.Problem.remedy()
}

// finalRemedy is the remedy for a problem of an order that was accepted, so that its names and profile were permitted then.
func (p *Problem) finalRemedy() Remedy {
	if p.Type == InvalidProfile || p.Type == RejectedIdentifier {
		return Remedy{"order-refused", Remedies["order-refused"]}
	}
	return p.remedy()
}

// RemedyFor says what to do about a validation that failed; nil needs nothing.
func RemedyFor(f *validation.Failure) Remedy {
	if f == nil {
		return Remedy{}
	}
	return problemOfFailure(f).remedy()
}
