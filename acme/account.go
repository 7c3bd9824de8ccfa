package acme

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/http"
	"net/mail"
	"strings"

	"chancery/audit"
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

func accountReply(at directory, status int, a Account) *reply {
	return &reply{status: status, location: at.account(a.ID), body: accountObjectOf(at, a)}
}

func accountObjectOf(at directory, a Account) accountObject {
	return accountObject{Status: a.Status, Contact: a.Contact, TermsAgreed: a.TermsAgreed, Orders: at.account(a.ID) + "/orders"}
}

// newAccount implements RFC 8555 §7.3. A key that already has an account gets that account and 200, whatever else the request
// says; clients look up their account this way (§7.3.1).
func (s *Server) newAccount(ctx context.Context, q *request) (*reply, error) {
	var in struct {
		Contact     []string       `json:"contact"`
		TermsAgreed bool           `json:"termsOfServiceAgreed"`
		OnlyReturn  bool           `json:"onlyReturnExisting"`
		Binding     jsontext.Value `json:"externalAccountBinding"`
	}
	if err := q.env.object(&in); err != nil {
		return nil, err
	}
	if noBinding(in.Binding) {
		in.Binding = nil
	}
	rep, err := s.existingAccount(ctx, q)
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
	if err := checkContacts(in.Contact); err != nil {
		return nil, err
	}

	if err := s.admitNewAccount(ctx, q.at.Offered()); err != nil {
		return nil, err
	}

	var by Binding
	switch {
	case in.Binding != nil:
		if by, err = s.checkBinding(ctx, q, in.Binding); err != nil {
			return nil, err
		}
	case q.at.ExternalAccount:
		return nil, problem(http.StatusForbidden, ExternalAccountRequired,
			"an account needs externalAccountBinding here (RFC 8555 §7.3.4): ask an administrator for a kid and a key, "+
				"and give them to your client (certbot: --eab-kid, --eab-hmac-key)")
	}
	if err := s.notCertified(ctx, q.key); err != nil {
		return nil, err
	}
	cost := s.limits.newAccountCost(q)
	if err := s.limits.check(ctx, cost); err != nil {
		return nil, err
	}
	a := Account{
		ID:          newID(),
		Provisioner: q.at.name,
		Thumbprint:  q.key.thumbprint,
		JWK:         q.key.json(),
		Contact:     in.Contact,
		Status:      Valid,
		TermsAgreed: in.TermsAgreed,
		Created:     s.cfg.Now(),
		Binding:     by.ID,
		Group:       by.Group,
	}
	err = s.cfg.Ledger.Write(ctx, CreateAccount{Account: a, Cost: cost})
	if errors.Is(err, audit.ErrExists) { // the same key was registered concurrently
		return s.existingAccount(ctx, q)
	}
	if errors.Is(err, audit.ErrConflict) {
		return nil, problem(http.StatusUnauthorized, Unauthorized,
			"externalAccountBinding: this external account key is for one account and has already been used; "+
				"ask an administrator for another")
	}
	if err != nil {
		return nil, fmt.Errorf("storing account: %w", err)
	}
	made := accountObjectOf(q.at, a)
	made.Binding = in.Binding
	return &reply{status: http.StatusCreated, location: q.at.account(a.ID), body: made}, nil
}

func (s *Server) existingAccount(ctx context.Context, q *request) (*reply, error) {
	a, err := s.cfg.Storage.Accounts.ACMEAccountByKey(ctx, q.at.name, q.key.thumbprint)
	if err != nil {
		return nil, fmt.Errorf("reading account: %w", err)
	}
	if a.Status != Valid {
		return nil, problem(http.StatusUnauthorized, Unauthorized, "the account of this key is %s; use another key", a.Status)
	}
	return accountReply(q.at, http.StatusOK, a), nil
}

// account implements RFC 8555 §7.3.2 (update) and §7.3.6 (deactivation).
func (s *Server) account(ctx context.Context, q *request) (*reply, error) {
	if q.id != q.account.ID {
		return nil, problem(http.StatusForbidden, Unauthorized, "an account can only be read or changed with its own key")
	}
	if q.asGet() {
		return accountReply(q.at, 0, q.account), nil
	}

	var in struct {
		Contact *[]string `json:"contact"`
		Status  Status    `json:"status"`
	}
	if err := q.env.object(&in); err != nil {
		return nil, err
	}

	a := q.account
	var err error
	switch {
	case in.Status == Deactivated: // any other status is ignored (§7.3.2)
		a.Status = Deactivated
		_, err = s.cfg.Ledger.Append(ctx, act(AccountDeactivated, requester(a.ID), a.ID, nil), DeactivateAccount{ID: a.ID})
	case in.Contact != nil:
		if err := checkContacts(*in.Contact); err != nil {
			return nil, err
		}
		a.Contact = *in.Contact
		err = s.cfg.Ledger.Write(ctx, UpdateContact{ID: a.ID, Contact: a.Contact})
	}
	if err != nil {
		return nil, fmt.Errorf("updating account: %w", err)
	}

	return accountReply(q.at, 0, a), nil
}

// checkContacts implements RFC 8555 §7.3: mailto with one address and no header fields.
func checkContacts(contacts []string) error {
	if len(contacts) > maxContacts {
		return problem(http.StatusBadRequest, InvalidContact, "there are %d contacts; at most %d are allowed", len(contacts), maxContacts)
	}

	for i, c := range contacts {
		scheme, address, ok := strings.Cut(c, ":")
		if !ok || !strings.EqualFold(scheme, "mailto") {
			return problem(http.StatusBadRequest, UnsupportedContact, "contact %d is not a mailto: URL; others are not supported", i+1)
		}
		if !goodAddress(address) || len(c) > maxContact {
			return problem(http.StatusBadRequest, InvalidContact,
				"contact %d must be mailto: and one plain address like admin@example.org, in ASCII, without header fields (RFC 8555 §7.3)",
				i+1)
		}
	}

	return nil
}

func goodAddress(s string) bool {
	for i := range len(s) {
		if c := s[i]; c <= ' ' || c >= 0x7f || strings.IndexByte(`?,<>"()\&%`, c) >= 0 {
			return false
		}
	}
	a, err := mail.ParseAddress(s)
	return err == nil && a.Address == s
}
