package acme

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/http"
	"net/mail"
	"strconv"
	"strings"

	"chancery/audit"
	"chancery/internal/refusal"
)

const (
	maxContacts = 10
	maxContact  = 254 + len("mailto:")
)

// accountObject is the object of RFC 8555 §7.1.2.
type accountObject struct {
	Status      Status   `json:"status"`
	Contact     []string `json:"contact,omitempty"`
	TermsAgreed bool     `json:"termsOfServiceAgreed,omitzero"`
	Orders      string   `json:"orders"`
	// Binding is echoed to the client that created the account, and not stored (§7.3.4).
	Binding jsontext.Value `json:"externalAccountBinding,omitempty"`
}

func accountReply(dir directory, status int, a Account) *reply {
	return &reply{status: status, location: dir.account(a.ID), body: accountObjectOf(dir, a)}
}

func accountObjectOf(dir directory, a Account) accountObject {
	return accountObject{Status: a.Status, Contact: a.Contact, TermsAgreed: a.TermsAgreed, Orders: dir.account(a.ID) + "/orders"}
}

// newAccount implements RFC 8555 §7.3, step 1 of the package comment.
func (s *Server) newAccount(ctx context.Context, req *request) (*reply, error) {
	var in struct {
		Contact     []string       `json:"contact"`
		TermsAgreed bool           `json:"termsOfServiceAgreed"`
		OnlyReturn  bool           `json:"onlyReturnExisting"`
		Binding     jsontext.Value `json:"externalAccountBinding"`
	}
	if err := req.env.decodeObject(&in); err != nil {
		return nil, err
	}
	if isEmptyBinding(in.Binding) {
		in.Binding = nil
	}

	// A key that already has an account gets that account and 200, whatever else the request says. Clients look up their account
	// this way (§7.3.1).
	rep, err := s.existingAccount(ctx, req)
	if !errors.Is(err, audit.ErrNotFound) {
		return rep, err
	}
	if in.OnlyReturn {
		return nil, problem(http.StatusBadRequest, AccountDoesNotExist,
			"this key has no account; send newAccount without onlyReturnExisting to create one")
	}

	if s.cfg.TermsOfService != "" && !in.TermsAgreed {
		p := problem(http.StatusForbidden, UserActionRequired,
			"agree to the terms of service at %s by setting termsOfServiceAgreed to true",
			s.cfg.TermsOfService)
		p.Instance = s.cfg.TermsOfService
		p.link = "<" + s.cfg.TermsOfService + `>;rel="terms-of-service"`
		return nil, p
	}
	if err := normalizeContacts(in.Contact); err != nil {
		return nil, err
	}

	if req.dir.Closed {
		return nil, problem(http.StatusForbidden, Unauthorized, "%s", req.dir.closedMessage())
	}
	if err := s.admitNewAccount(ctx, req.dir.Offered()); err != nil {
		return nil, err
	}

	// An external account key is verified even where none is required, because it decides the account's group.
	var binding Binding
	switch {
	case in.Binding != nil:
		if binding, err = s.checkBinding(ctx, req, in.Binding); err != nil {
			return nil, err
		}
	case req.dir.ExternalAccount:
		return nil, problem(http.StatusForbidden, ExternalAccountRequired,
			"an account needs externalAccountBinding here (RFC 8555 §7.3.4): ask an administrator for a kid and a key, "+
				"and give them to your client (certbot: --eab-kid, --eab-hmac-key)")
	}

	if err := s.refuseCertifiedKey(ctx, req.key); err != nil {
		return nil, err
	}
	cost := s.limits.newAccountCost(req)
	if err := s.limits.check(ctx, cost); err != nil {
		return nil, err
	}

	// The checks above have only read. The write decides: one transaction stores the account, spends the external account key,
	// and charges the rate limit.
	a := Account{
		ID:          newID(),
		Provisioner: req.dir.name,
		Thumbprint:  req.key.thumbprint,
		JWK:         req.key.jwk(),
		Contact:     in.Contact,
		Status:      Valid,
		TermsAgreed: in.TermsAgreed,
		Created:     s.cfg.Now(),
		Binding:     binding.ID,
		Group:       binding.Group,
	}
	err = s.cfg.Ledger.Write(ctx, CreateAccount{Account: a, Cost: cost})
	if errors.Is(err, audit.ErrExists) { // the same key was registered concurrently
		return s.existingAccount(ctx, req)
	}
	if errors.Is(err, audit.ErrConflict) {
		if same, err := s.existingAccount(ctx, req); err == nil { // that registration used the external account key
			return same, nil
		}
		return nil, problem(http.StatusUnauthorized, Unauthorized,
			"externalAccountBinding: this external account key is for one account and has already been used; "+
				"ask an administrator for another")
	}
	if err != nil {
		return nil, fmt.Errorf("storing account: %w", err)
	}

	created := accountObjectOf(req.dir, a)
	created.Binding = in.Binding
	return &reply{status: http.StatusCreated, location: req.dir.account(a.ID), body: created}, nil
}

// existingAccount answers with the account of the request's key. If there is none, the error wraps audit.ErrNotFound.
func (s *Server) existingAccount(ctx context.Context, req *request) (*reply, error) {
	a, err := s.cfg.Storage.Accounts.ACMEAccountByKey(ctx, req.dir.name, req.key.thumbprint)
	if err != nil {
		return nil, fmt.Errorf("reading account: %w", err)
	}
	if a.Status != Valid {
		return nil, problem(http.StatusUnauthorized, Unauthorized, "the account of this key is %s; use another key", a.Status)
	}
	return accountReply(req.dir, http.StatusOK, a), nil
}

// account implements RFC 8555 §7.3.2 (update) and §7.3.6 (deactivation).
func (s *Server) account(ctx context.Context, req *request) (*reply, error) {
	if req.id != req.account.ID {
		return nil, problem(http.StatusForbidden, Unauthorized, "an account can only be read or changed with its own key")
	}
	if err := s.readContacts(ctx, req); err != nil {
		return nil, err
	}
	if req.isPostAsGet() {
		return accountReply(req.dir, 0, req.account), nil
	}

	var in struct {
		Contact *[]string `json:"contact"`
		Status  Status    `json:"status"`
	}
	if err := req.env.decodeObject(&in); err != nil {
		return nil, err
	}

	// A deactivation revokes access, so it gets an entry in the audit log, and a recovery repeats it. A contact changes only a row.
	a := req.account
	var err error
	switch {
	case in.Status == Deactivated: // any other status is ignored (§7.3.2)
		a.Status = Deactivated
		_, err = s.cfg.Ledger.Append(ctx, ledgerEntry(AccountDeactivated, requester(a.ID), a.ID, nil), DeactivateAccount{ID: a.ID})
	case in.Contact != nil:
		if err := normalizeContacts(*in.Contact); err != nil {
			return nil, err
		}
		a.Contact = *in.Contact
		err = s.cfg.Ledger.Write(ctx, UpdateContact{ID: a.ID, Contact: a.Contact})
	}
	if err != nil {
		return nil, fmt.Errorf("updating account: %w", err)
	}

	return accountReply(req.dir, 0, a), nil
}

// readContacts completes the requester's account for a response that shows it.
func (s *Server) readContacts(ctx context.Context, req *request) error {
	stored, err := s.cfg.Storage.Accounts.ACMEAccount(ctx, req.account.ID)
	if err != nil {
		return fmt.Errorf("reading account: %w", err)
	}
	req.account.Contact = stored.Contact
	return nil
}

// normalizeContacts implements RFC 8555 §7.3: mailto with one address and no header fields. It removes spaces around each address in
// place, because getssl 2.51 always sends "mailto: ADDRESS".
func normalizeContacts(contacts []string) error {
	if len(contacts) > maxContacts {
		return problem(http.StatusBadRequest, InvalidContact, "there are %d contacts; at most %d are allowed", len(contacts), maxContacts)
	}

	for i, c := range contacts {
		scheme, address, ok := strings.Cut(strings.Trim(c, " "), ":")
		if !ok || !strings.EqualFold(scheme, "mailto") {
			return problem(http.StatusBadRequest, UnsupportedContact,
				"the contact %s does not begin with mailto:, and other kinds are not supported", quoteContact(c))
		}

		address = strings.TrimLeft(address, " ")
		if err := checkMailAddress(address); err != nil {
			return problem(http.StatusBadRequest, InvalidContact, "the contact %s is invalid: %v (RFC 8555 §7.3)", quoteContact(c), err)
		}
		contacts[i] = scheme + ":" + address
	}

	return nil
}

func quoteContact(contact string) string {
	return stripMarkup(strconv.QuoteToASCII(refusal.Clip(contact)))
}

// checkMailAddress accepts one bare address in ASCII.
func checkMailAddress(s string) error {
	switch {
	case len("mailto:"+s) > maxContact:
		return fmt.Errorf("it is longer than %d characters", maxContact)
	case strings.Count(s, "@") > 1 || strings.Contains(s, ","):
		return errors.New("it has several addresses; send each as a separate contact")
	case strings.ContainsAny(s, `?<>"()\&%`):
		return errors.New("it has a display name, a comment, an escape or a header field; send only the address")
	case strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' }):
		return errors.New("the address contains a space, a control character or a character that is not ASCII")
	}

	parsed, err := mail.ParseAddress(s)
	isAddress := err == nil && parsed.Address == s
	if !isAddress {
		return errors.New("it has no address of the form admin@example.org")
	}
	return nil
}
