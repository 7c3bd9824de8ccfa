package urls

import (
	"cmp"
	neturl "net/url"
	"slices"
	"strings"
)

// Return is a return address: the page that sign-in, step-up and a change of language lead back to. It can only be one of the
// pages in the table below, never a URL from outside. The zero value is the overview.
type Return struct {
	address string
	path    Path
}

// String is the address as it travels in the parameter "to".
func (r Return) String() string { return r.address }

// Path is the path of the page.
func (r Return) Path() Path { return cmp.Or(r.path, root) }

// returnPages pairs each return address with its path under /console/. Each * is an argument that must pass the check in the
// same position. The first row that matches counts.
var returnPages = []returnPage{
	page("welcome", "welcome"),
	page("certificates", "certificates"),
	page(revokeFound, "certificates/revoke"),
	page("certificate:*", "certificates/*", IsSerial),
	page("revoke:*", "certificates/*/revoke", IsSerial),
	page("new-certificate", "certificates/new"),
	page("certificate:* *", "certificates/*/*", IsSerial, oneOf("renew", "reissue", "download", "date")),
	page("certificate-request:*", "certificate-requests/*", IsID),
	page("algorithms", "algorithms"),
	page("endpoints", "endpoints"),
	page("edit-endpoints", "endpoints/edit"),
	page("add-endpoint", "endpoints/add"),
	page("remove-endpoint:*", "endpoints/*/remove", IsID),
	page("own-account", "account"),
	page("own-passkey", "account/passkey"),
	page("new-ca", "cas/new"),
	page("sign-ca", "cas/sign"),
	page("hold:*", "certificates/*/hold", IsSerial),
	page("release:*", "certificates/*/release", IsSerial),
	page("orders", "acme/orders"),
	page("order:*", "acme/orders/*", isACMEID),
	page("problem:*", "acme/problems/*", isACMEID),
	page("accounts", "acme/accounts"),
	page("account:*", "acme/accounts/*", isACMEID),
	page("deactivate:*", "acme/accounts/*/deactivate", isACMEID),
	page("bindings", "acme/bindings"),
	page("new-binding", "acme/bindings/new"),
	page("revoke-binding:*", "acme/bindings/*/revoke", isACMEID),
	page("hsm", "hsm"),
	page("hsm-add", "hsm/add"),
	page("hsm:*", "hsm/*", isHSMName),
	page("hsm:* *", "hsm/*/*", isHSMName, oneOf("drain", "admit", "activate", "deactivate", "fence", "remove", "join")),
	page("keys", "keys"),
	page("new-key", "keys/new"),
	page("keys-adopt", "keys/adopt"),
	page("keys-import", "keys/import"),
	page("keys:*", "keys/*", isHSMName),
	page("keys:* *", "keys/*/*", isHSMName,
		oneOf("versions", "access", "activity", "copies", "rotate", "schedule", "retire", "export", "disable", "enable", "destroy")),
	page("cas", "cas"),
	page("cas:* *", "cas/*/*", isHSMName, oneOf("rotate", "renew", "cross-sign", "revoke", "drill", "waves")),
	page("report:*", "reports/*", isIndex),
	page("backups", "backups"),
	page("connect", "connect"),
	page("connect:*", "connect/*", IsID),
	page("sign", "sign"),
	page("encrypt", "encrypt"),
	page("decrypt", "decrypt"),
	page("signing", "signing"),
	page("sealing", "sealing"),
	page("ciphertexts", "ciphertexts"),
	page("key-store:*", "key-stores/*", isHSMName),
	page("tenant-key:*", "tenant-keys/*", isHSMName),
	page("switch-tenant-key:*", "tenant-keys/*/switch", isHSMName),
	page("signing-key:*", "signing/*", IsName),
	page("verify", "verify"),
	page("policies", "profiles"),
	page("provisioners", "acme/provisioners"),
	page("new-policy", "policies/new"),
	page("policy:*/*", "policies/*/*", IsName, IsName),
	page("edit-policy:*/*", "policies/*/*/edit", IsName, IsName),
	page("ledger", "ledger"),
	page("evidence", "evidence"),
	page("ledger-find", "ledger/find"),
	page("entry:*", "ledger/*", isIndex),
	page("approvals", "approvals"),
	page("proposal:*", "approvals/*", IsID),
	page("cancel:*", "approvals/*/cancel", IsID),
	page("officers", "officers"),
	page("invite", "officers/invite"),
	page("quorum", "officers/quorum"),
	page("withdraw:*", "officers/enrolments/*/withdraw", IsID),
	page("cli", "cli"),
	page("logins", "logins"),
	page("devices", "devices"),
	page("device-invitations", "devices/invitations"),
	page("device-provisioners", "devices/provisioners"),
	page("set-up-devices", "devices/setup"),
	page("invite-device", "devices/invite"),
	page("revoke-invitation:*", "devices/invitations/*/revoke", IsID),
	page("ssh", "ssh"),
	page("host-invitations", "ssh/invitations"),
	page("revoke-host-invitation:*", "ssh/invitations/*/revoke", IsID),
	page("ssh-refusals", "ssh/refusals"),
	page("ssh-cas", "ssh/cas"),
	page("set-up-ssh", "ssh/setup"),
	page("invite-host", "ssh/invite"),
	page("ssh:*", "ssh/certificates/*", isIndex),
	page("ssh:* *", "ssh/certificates/*/*", isIndex, oneOf("revoke", "revoke-key")),
	page("auth", "auth"),
	page("certificate-paths", "auth/paths"),
	page("refusals", "auth/refusals"),
	page("device-refusals", "devices/refusals"),
	page("revoke-tokens", "auth/revoke"),
	page("machines", "machines"),
	page("new-machine", "machines/new"),
	page("revoke-machine:*", "machines/*/revoke", IsID),
	page("rotate-machine:*", "machines/*/rotate", IsID),
	page("adopt-machine:*", "machines/*/adopt", IsID),
	page("settings", "settings"),
	page(ticked+"machines", "machines/revoke"),
	page(ticked+"accounts", "acme/accounts/deactivate"),
	page(ticked+"bindings", "acme/bindings/revoke"),
}

// Two kinds of return address carry a query, after a colon: revokeFound a search of at most maxSearch bytes, and those that
// begin with ticked a list of IDs.
const (
	ticked      = "ticked-"
	revokeFound = "revoke-found"
	maxSearch   = 2100 // a page of ticked serials
)

// ParseReturn reads what [Return.String] wrote. Anything else is the overview.
func ParseReturn(address string) Return {
	if q, ok := strings.CutPrefix(address, revokeFound+":"); ok && len(q) <= maxSearch {
		return Return{address, Certificates.RevokeSearch(q)}
	}

	if name, list, ok := strings.Cut(address, ":"); ok && strings.HasPrefix(name, ticked) {
		to, ids := ParseReturn(name), strings.Split(list, ",")
		if to.path == "" || len(ids) > MaxTicked || slices.ContainsFunc(ids, func(id string) bool { return !IsName(id) }) {
			return to
		}
		return Return{address, to.path.Ticked(ids)}
	}

	for _, p := range returnPages {
		if to, ok := p.match(p.address, address); ok {
			return to
		}
	}

	return Return{}
}

// ReturnTo is the return address of a URL, or else of the nearest page above it.
func ReturnTo(u *neturl.URL) Return {
	const deepest = 4                                                     // segments of the longest path in the table
	rest := strings.TrimSuffix(strings.TrimPrefix(u.Path, root), "/live") // a part of its page
	segments := strings.SplitN(rest, "/", deepest+1)
	for n := min(len(segments), deepest); n > 0; n-- {
		prefix := strings.Join(segments[:n], "/")
		for _, p := range returnPages {
			to, ok := p.match(p.path, prefix)
			if !ok {
				continue
			}
			if q := u.Query().Get("q"); p.address == revokeFound && q != "" {
				return ParseReturn(revokeFound + ":" + q)
			}
			if strings.HasPrefix(p.address, ticked) {
				return ParseReturn(p.address + ":" + strings.Join(u.Query()["id"], ","))
			}
			return to
		}
	}

	return Return{}
}

type returnPage struct {
	address string
	path    string
	checks  []func(string) bool
}

func page(address, path string, checks ...func(string) bool) returnPage {
	return returnPage{address, path, checks}
}

// match reads the arguments in s by one of the page's two patterns, and fills in both. An argument ends at a slash or space.
func (p returnPage) match(pattern, s string) (Return, bool) {
	for _, valid := range p.checks {
		literal, after, _ := strings.Cut(pattern, "*")
		rest, ok := strings.CutPrefix(s, literal)
		if !ok {
			return Return{}, false
		}

		arg := rest[:strings.IndexAny(rest+"/", "/ ")]
		if !valid(arg) {
			return Return{}, false
		}
		p.address = strings.Replace(p.address, "*", arg, 1)
		p.path = strings.Replace(p.path, "*", neturl.PathEscape(arg), 1)
		pattern, s = after, rest[len(arg):]
	}

	if s != pattern {
		return Return{}, false
	}

	return Return{p.address, Path(root + p.path)}, true
}
