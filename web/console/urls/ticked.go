package urls

import neturl "net/url"

// MaxTicked is how many rows one bulk operation takes.
const MaxTicked = 100

// Ticked adds the IDs of ticked rows.
func (p Path) Ticked(ids []string) Path { return p + Path("?"+neturl.Values{"id": ids}.Encode()) }

func (serviceAccountsURLs) RevokeMany() Path { return join("machines", "revoke") }
func (acmeURLs) DeactivateMany() Path        { return join("acme", "accounts", "deactivate") }
func (acmeURLs) RevokeBindings() Path        { return join("acme", "bindings", "revoke") }
