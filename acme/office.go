package acme

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"chancery/audit"
	"chancery/ca/renewal"
)

// Office provides what administrators can do and see: external account keys, accounts, renewal windows and failed orders.
type Office struct {
	cfg    *Config
	dirs   *directories
	prover *prover
}

// AccountDeactivated is the audit.TagState of the entry that deactivates an account.
const AccountDeactivated = "account deactivated"

// ledgerEntry returns the entry for a change by an administrator, or for the end of an account or of its key. It says what was
// done, by whom, and to which object, by the digest of its id. more may add fields.
func ledgerEntry(state, by, id string, more func(*audit.Fields)) audit.Entry {
	var f audit.Fields
	f.Hash(audit.TagSubject, audit.Digest("acme", []byte(id)))
	f.Text(audit.TagRequester, by)
	f.Text(audit.TagState, state)
	if more != nil {
		more(&f)
	}
	return audit.Event(audit.OpACME, f)
}

func withReason(reason string) func(*audit.Fields) {
	return func(f *audit.Fields) { f.Text(audit.TagReason, reason) }
}

// MaxBindingLifetime bounds how long an external account key can create accounts; the accounts do not expire.
const MaxBindingLifetime = 366 * 24 * time.Hour

const maxLabel = 200

// DirectoryURL returns where the clients of a provisioner begin.
func DirectoryURL(publicURL, provisioner string) string {
	base := strings.TrimSuffix(publicURL, "/") + "/acme"
	if provisioner != DefaultProvisioner {
		base += "/" + provisioner
	}
	return base + "/directory"
}

// NewBinding creates an external account key, with Provisioner ("": the default one), Label, Group, Reusable, Creator, Origin and Expires
// as given. Verifying an HMAC needs the secret itself, so it is not hashed; a protected database has it only encrypted. Errors: *Problem,
// and errors from the audit log.
func (off *Office) NewBinding(ctx context.Context, b Binding) (Binding, error) {
	if b.Provisioner == "" {
		b.Provisioner = DefaultProvisioner
	}
	if !isProvisionerName(b.Provisioner) {
		return Binding{}, malformed("there is no provisioner %s", quote(b.Provisioner))
	}

	d, err := off.dirs.byName(ctx, b.Provisioner)
	if p := (*Problem)(nil); errors.As(err, &p) {
		return Binding{}, malformed("there is no provisioner %s", b.Provisioner)
	}
	if err != nil {
		return Binding{}, err
	}
	if _, ok := d.Groups[b.Group]; b.Group != "" && !ok {
		return Binding{}, malformed("provisioner %s has no group %s", b.Provisioner, quote(b.Group))
	}
	if len(b.Label) > maxLabel || audit.Text(b.Label, maxLabel) != b.Label {
		return Binding{}, malformed("label must be a single line of at most %d bytes", maxLabel)
	}

	b.Created = off.cfg.Now()
	if !b.Expires.After(b.Created) {
		return Binding{}, malformed("expires must be in the future")
	}

	// Users pass both values on command lines, in base64url, so neither may begin with "-".
	b.ID = newID()
	if b.Key, err = base64.RawURLEncoding.DecodeString(randomWord(32)); err != nil {
		return Binding{}, fmt.Errorf("generating the external account key: %w", err)
	}

	entry := ledgerEntry("binding made", b.Creator, b.ID, func(f *audit.Fields) {
		f.Text(audit.TagPolicyName, b.Provisioner)
		f.Uint64(audit.TagExpires, uint64(b.Expires.Unix()))
	})
	if _, err := off.cfg.Ledger.Append(ctx, entry, PutBinding{b}); err != nil {
		return Binding{}, fmt.Errorf("storing the external account key: %w", err)
	}

	return b, nil
}

// Permitted returns the domains and networks to which the accounts of an external account key are limited, or none if there is no
// such list.
func (off *Office) Permitted(ctx context.Context, b Binding) ([]string, error) {
	d, err := off.dirs.byName(ctx, b.Provisioner)
	if err != nil {
		return nil, err
	}
	if permit := d.Groups[b.Group].Names.Permit; len(permit) > 0 {
		return permit, nil
	}
	return d.Names.Permit, nil
}

// RevokeBinding revokes an external account key; its accounts are unaffected. Errors: *Problem if there is none that could be revoked, and
// errors from the audit log.
func (off *Office) RevokeBinding(ctx context.Context, id, by, reason string) error {
	if _, err := off.cfg.Storage.Accounts.ACMEBinding(ctx, id); err != nil {
		return fmt.Errorf("reading the external account key: %w", err)
	}

	entry := ledgerEntry("binding revoked", by, id, withReason(reason))
	_, err := off.cfg.Ledger.Append(ctx, entry, RevokeBinding{ID: id, At: off.cfg.Now()})
	if errors.Is(err, audit.ErrConflict) {
		return problem(http.StatusConflict, Malformed, "the external account key is already revoked")
	}
	return err
}

// Deactivate deactivates an account permanently, as its owner could (RFC 8555 §7.3.6). Its certificates remain valid. Errors:
// as for RevokeBinding.
func (off *Office) Deactivate(ctx context.Context, id, by, reason string) error {
	if _, err := off.cfg.Storage.Accounts.ACMEAccount(ctx, id); err != nil {
		return fmt.Errorf("reading account: %w", err)
	}
	_, err := off.cfg.Ledger.Append(ctx, ledgerEntry(AccountDeactivated, by, id, withReason(reason)), DeactivateAccount{ID: id})
	if errors.Is(err, audit.ErrConflict) {
		return problem(http.StatusConflict, Malformed, "the account is no longer valid")
	}
	return err
}

// CheckWindow validates a window. Errors: *Problem.
func CheckWindow(w renewal.Window, now time.Time) error {
	if !w.End.After(w.Start) || !w.End.After(now) {
		return malformed("end must be after start, and in the future")
	}
	if w.Why != "" && !isExplanationURL(w.Why) {
		return malformed("the explanation must be the URL of a human-readable page, https://…")
	}

	badCount := w.Waves < 0 || w.Waves > maxWaves
	tooShort := w.Waves > 1 && w.End.Sub(w.Start)/time.Duration(w.Waves) < time.Minute
	if badCount || tooShort {
		return malformed("waves must be at most %d, and each of them at least a minute long", maxWaves)
	}

	return nil
}

func isExplanationURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil {
		return false
	}
	return isWebURL(u) && len(text) <= 1000
}

const maxWaves = 1000

// windowBatch is how many certificates one write covers, so that others are not held up.
const windowBatch = 250

// RenewEarly tells certificate holders when to renew (RFC 9773 §4.2). It applies to all certificates of an issuer or, if that
// is "", to the serials that next returns until it returns none. Clients see the window when they next poll, within hours.
// After an error it may be partly applied; it is safe to repeat. n is the number of serials.
func (off *Office) RenewEarly(
	ctx context.Context, w renewal.Window, by, issuer string, next func(context.Context) ([]string, error),
) (n int, err error) {
	now := off.cfg.Now()
	if err := CheckWindow(w, now); err != nil {
		return 0, err
	}

	const what = "renewal pulled forward"
	if issuer != "" {
		entry := ledgerEntry(what, by, issuer, func(f *audit.Fields) { f.Text(audit.TagIssuerName, issuer) })
		_, err := off.cfg.Ledger.Append(ctx, entry, SetWindow{Issuer: issuer, Window: w, Now: now})
		return 0, err
	}

	for {
		serials, err := next(ctx)
		if err != nil {
			return n, err
		}
		if len(serials) == 0 {
			return n, nil
		}

		for len(serials) > 0 {
			part := serials[:min(len(serials), windowBatch)]
			set := SetWindow{Serials: part, Window: w, Now: now}

			// The whole call gets one entry in the audit log, with its first batch.
			if n == 0 {
				_, err = off.cfg.Ledger.Append(ctx, ledgerEntry(what, by, part[0], nil), set)
			} else {
				err = off.cfg.Ledger.Write(ctx, set)
			}
			if err != nil {
				return n, fmt.Errorf("storing the renewal window: %w", err)
			}
			n += len(part)
			serials = serials[len(part):]
		}
	}
}
