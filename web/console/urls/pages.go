package urls

import (
	"strings"

	"chancery/admin"
)

// The URLs of each part of the console.
var (
	Overview        overviewURLs
	Console         consoleURLs
	SignIn          signInURLs
	HSMs            hsmsURLs
	Keys            keysURLs
	Backups         backupsURLs
	Connect         connectURLs
	Use             useURLs
	CAs             caURLs
	Certificates    certificatesURLs
	Officers        officersURLs
	ServiceAccounts serviceAccountsURLs
	Encryption      encryptionURLs
	Ledger          ledgerURLs
	Signing         signingURLs
	Policies        policiesURLs
	Settings        settingsURLs
	Approvals       approvalsURLs
	ACME            acmeURLs
	Issue           issueURLs
	Endpoints       endpointsURLs
	Algorithms      algorithmsURLs
	Downloads       downloadsURLs
	Evidence        evidenceURLs
	Account         accountURLs
	Logins          loginsURLs
	Auth            authURLs
	Devices         devicesURLs
	SSH             sshURLs
)

// All is how templates reach them: {{url.Keys.Show .Name}}.
type All struct {
	Overview        overviewURLs
	Console         consoleURLs
	SignIn          signInURLs
	HSMs            hsmsURLs
	Keys            keysURLs
	Backups         backupsURLs
	Connect         connectURLs
	Use             useURLs
	CAs             caURLs
	Certificates    certificatesURLs
	Officers        officersURLs
	ServiceAccounts serviceAccountsURLs
	Encryption      encryptionURLs
	Ledger          ledgerURLs
	Signing         signingURLs
	Policies        policiesURLs
	Settings        settingsURLs
	Approvals       approvalsURLs
	ACME            acmeURLs
	Issue           issueURLs
	Endpoints       endpointsURLs
	Algorithms      algorithmsURLs
	Downloads       downloadsURLs
	Evidence        evidenceURLs
	Account         accountURLs
	Logins          loginsURLs
	Auth            authURLs
	Devices         devicesURLs
	SSH             sshURLs
}

type overviewURLs struct{}

func (overviewURLs) Page() Path    { return root }
func (overviewURLs) Live() Path    { return join("live") }
func (overviewURLs) Dismiss() Path { return join("checklist", "dismiss") }
func (overviewURLs) Welcome() Path { return join("welcome") }

type consoleURLs struct{}

func (consoleURLs) Static(file string) Path { return join("static", file) }

// Events is the stream for topics, separated by spaces.
func (consoleURLs) Events(topics string) Path { return join("events").With("on", topics) }
func (consoleURLs) Language() Path            { return join("language") }
func (consoleURLs) Theme() Path               { return join("theme") }
func (consoleURLs) Jump() Path                { return join("jump") }

type signInURLs struct{}

func (signInURLs) Page(to Return) Path          { return join("sign-in").With("to", to.String()) }
func (signInURLs) ProviderStart(to Return) Path { return join("oidc", "start").With("to", to.String()) }
func (signInURLs) Done(to Return) Path          { return join("signed-in").With("to", to.String()) }
func (signInURLs) Options() Path                { return join("sign-in", "options") }
func (signInURLs) StepUp(to Return) Path        { return join("step-up").With("to", to.String()) }
func (signInURLs) StepUpOptions() Path          { return join("step-up", "options") }
func (signInURLs) Enrol() Path                  { return join("enrol") }
func (signInURLs) EnrolOptions() Path           { return join("enrol", "options") }
func (signInURLs) EnrolPasskey() Path           { return join("enrol", "passkey") }
func (signInURLs) EnrolFinish() Path            { return join("enrol", "finish") }
func (signInURLs) EnrolAndEnter() Path          { return join("enrol", "enter") }
func (signInURLs) Waiting(ticket string) Path   { return join("enrol", "waiting").With("ticket", ticket) }
func (signInURLs) SignOut() Path                { return join("sign-out") }

type hsmsURLs struct{}

func (hsmsURLs) Show(name string) Path     { return joinNamed("hsm", name) }
func (hsmsURLs) Live(name string) Path     { return joinNamed("hsm", name, "live") }
func (hsmsURLs) Act(act, name string) Path { return joinNamed("hsm", name, act) }
func (hsmsURLs) Doctor(name string) Path   { return joinNamed("hsm", name, "doctor") }
func (hsmsURLs) Join(name string) Path     { return joinNamed("hsm", name, "join") }
func (hsmsURLs) Add() Path                 { return join("hsm", "add") }
func (hsmsURLs) VerifyKeys() Path          { return join("hsm", "verify") }
func (hsmsURLs) List() Path                { return join("hsm") }
func (hsmsURLs) ListLive() Path            { return join("hsm", "live") }

type keysURLs struct{}

func (keysURLs) Show(name string) Path      { return joinNamed("keys", name) }
func (keysURLs) Act(act, name string) Path  { return joinNamed("keys", name, act) }
func (keysURLs) Describe(name string) Path  { return joinNamed("keys", name, "describe") }
func (keysURLs) Repair(name string) Path    { return joinNamed("keys", name, "repair") }
func (keysURLs) Adopt() Path                { return join("keys", "adopt") }
func (keysURLs) ListLive() Path             { return join("keys", "live") }
func (keysURLs) List() Path                 { return join("keys") }
func (keysURLs) New() Path                  { return join("keys", "new") }
func (keysURLs) Import() Path               { return join("keys", "import") }
func (keysURLs) NewFor(purpose string) Path { return Keys.New().With("purpose", purpose) }

// Found is the list of the keys that a search finds, and FoundLive the part of it that changes.
func (keysURLs) Found(q string, internal bool) Path { return keySearch(Keys.List(), q, internal) }
func (keysURLs) FoundLive(q string, internal bool) Path {
	return keySearch(Keys.ListLive(), q, internal)
}

func keySearch(list Path, q string, internal bool) Path {
	if internal {
		return list.With("q", q, "internal", "yes")
	}
	return list.With("q", q)
}

// Exported is the wrapped key that a request has exported.
func (keysURLs) Exported(request string) Path { return join("exported-keys", request) }

// Tab is a part of the page of a key.
func (keysURLs) Tab(tab, name string) Path {
	if tab == "overview" {
		return Keys.Show(name)
	}
	return Keys.Act(tab, name)
}

// Entries is the audit log search for a key between two days.
func (keysURLs) Entries(name, from, to string) Path {
	return Ledger.Find(LedgerFilter{Op: KeyUses, Key: name, From: from, To: to})
}

type backupsURLs struct{}

func (backupsURLs) List() Path                 { return join("backups") }
func (backupsURLs) Verify(name string) Path    { return joinNamed("backups", name, "verify") }
func (backupsURLs) Manifest(name string) Path  { return joinNamed("backups", name, "manifest") }
func (backupsURLs) Designate(name string) Path { return joinNamed("backups", name, "designate") }
func (backupsURLs) Remove(name string) Path    { return joinNamed("backups", name, "remove") }
func (backupsURLs) Confirm(key string) Path    { return joinNamed("backups", key, "confirm") }
func (backupsURLs) Request(name string) Path   { return joinNamed("backups", name, "ask") }

type caURLs struct{}

func (caURLs) List() Path                { return join("cas") }
func (caURLs) New() Path                 { return join("cas", "new") }
func (caURLs) Sign() Path                { return join("cas", "sign") }
func (caURLs) Act(act, name string) Path { return joinNamed("cas", name, act) }

func (caURLs) Certificate(name string) Path { return joinNamed("cas", name, "certificate.pem") }

// Drill is a part of the page about a compromised issuer.
func (caURLs) Drill(part, name string) Path { return joinNamed("cas", name, "drill", part) }
func (caURLs) Report(entry uint64) Path     { return join("reports", number(entry)) }
func (caURLs) ReportFile(entry uint64) Path { return join("reports", number(entry), "report.json") }

type certificatesURLs struct{}

func (certificatesURLs) List() Path        { return join("certificates") }
func (certificatesURLs) SavedViews() Path  { return join("certificates", "views") }
func (certificatesURLs) RevokeFound() Path { return join("certificates", "revoke") }

// CSV is all that a search finds, as a table.
func (certificatesURLs) CSV(q string) Path {
	return join("certificates", "certificates.csv").With("q", q)
}

// RevokeSearch is where what a search finds is revoked.
func (certificatesURLs) RevokeSearch(q string) Path { return Certificates.RevokeFound().With("q", q) }

// Search is a page of the list: what is searched for, and where it begins.
func (certificatesURLs) Search(q string, before int64) Path {
	return join("certificates").With("q", q, "before", cursor(before))
}

// Valid finds an issuer's valid certificates of a profile; "" is any.
func (certificatesURLs) Valid(issuer, profile string) Path {
	q := "state:good issuer:" + issuer
	if profile != "" {
		q += " profile:" + profile
	}
	return Certificates.Search(q, 0)
}

// Sorted is Search in a chosen order.
func (certificatesURLs) Sorted(q, order string, before int64) Path {
	return join("certificates").With("q", q, "sort", order, "before", cursor(before))
}
func (certificatesURLs) Count(q string) Path    { return join("certificates", "count").With("q", q) }
func (certificatesURLs) Selected() Path         { return join("certificates", "selected") }
func (certificatesURLs) Evidence(q string) Path { return join("certificates", "export").With("q", q) }

// Mark is where search results are dismissed ("dismiss") or given an owner ("owner").
func (certificatesURLs) Mark(act, q string) Path { return join("certificates", act).With("q", q) }
func (certificatesURLs) OfOwner(owner string) Path {
	return Certificates.Search(`owner:"`+owner+`"`, 0)
}
func (certificatesURLs) Revoked() Path            { return Certificates.Search("state:revoked", 0) }
func (certificatesURLs) OfKey(spki string) Path   { return Certificates.Search("key:"+spki, 0) }
func (certificatesURLs) OfAccount(id string) Path { return Certificates.Search("acct:"+id, 0) }
func (certificatesURLs) Show(serial string) Path  { return join("certificates", serial) }

// Change leads to the page where a certificate is revoked, held or released.
func (certificatesURLs) Change(x, serial string) Path {
	return join("certificates", serial, x)
}

// SignedWith leads to the audit log's entries of a key, which is given as the SHA-256 of its SPKI in hex.
func (certificatesURLs) SignedWith(spki string) Path { return Ledger.Find(LedgerFilter{Key: spki}) }

// RevokePasted leads to the revocation of a certificate that only its PEM shows.
func (certificatesURLs) RevokePasted(serial, text string) Path {
	return Certificates.Change("revoke", serial).With("q", text)
}
func (certificatesURLs) PEM(serial string) Path {
	return join("certificates", serial, "certificate.pem")
}
func (certificatesURLs) ChainPEM(serial string) Path {
	return join("certificates", serial, "chain.pem")
}
func (certificatesURLs) DER(serial string) Path {
	return join("certificates", serial, "certificate.cer")
}
func (certificatesURLs) Bundle(serial string) Path {
	return join("certificates", serial, "certificate.p7c")
}

type officersURLs struct{}

func (officersURLs) List() Path        { return join("officers") }
func (officersURLs) Export() Path      { return join("officers", "export") }
func (officersURLs) Invite() Path      { return join("officers", "invite") }
func (officersURLs) Accept() Path      { return join("officers", "accept") }
func (officersURLs) Remove() Path      { return join("officers", "remove") }
func (officersURLs) ChangeRoles() Path { return join("officers", "roles") }
func (officersURLs) Quorum() Path      { return join("officers", "quorum") }

// Roles is the page that changes an officer's roles.
func (officersURLs) Roles(officer string) Path {
	return join("officers", "roles").With("name", officer)
}
func (officersURLs) Withdraw(id string) Path { return join("officers", "enrolments", id, "withdraw") }

type serviceAccountsURLs struct{}

func (serviceAccountsURLs) List() Path            { return join("machines") }
func (serviceAccountsURLs) New() Path             { return join("machines", "new") }
func (serviceAccountsURLs) Revoke(id string) Path { return join("machines", id, "revoke") }
func (serviceAccountsURLs) Rotate(id string) Path { return join("machines", id, "rotate") }
func (serviceAccountsURLs) Adopt(id string) Path  { return join("machines", id, "adopt") }

type ledgerURLs struct{}

func (ledgerURLs) List() Path          { return join("ledger") }
func (ledgerURLs) Checkpoint() Path    { return join("ledger", "checkpoint") }
func (ledgerURLs) Entry(i uint64) Path { return join("ledger", number(i)) }

// Page is the page of events below an index.
func (ledgerURLs) Page(before uint64) Path { return join("ledger").With("before", cursor(before)) }

// RawEntries is the value of the parameter show with which the audit log lists every entry.
const RawEntries = "entries"

// RawPage is the page of all entries below an index.
func (ledgerURLs) RawPage(before uint64) Path {
	return join("ledger").With("show", RawEntries, "before", cursor(before))
}

// Find is the audit log search with a filter.
func (ledgerURLs) Find(f LedgerFilter) Path { return Ledger.FindPage(f, 0) }

// FindPage continues below an entry.
func (ledgerURLs) FindPage(f LedgerFilter, below uint64) Path {
	return Ledger.findWith(f, "before", cursor(below))
}

func (ledgerURLs) findWith(f LedgerFilter, pairs ...string) Path {
	for name, value := range f.Fields() {
		pairs = append(pairs, name, *value)
	}
	return join("ledger", "find").With(pairs...)
}

// Count continues to count the matches of a search below an entry, for a first page that shows some of them.
func (ledgerURLs) Count(f LedgerFilter, below, counted, shown uint64) Path {
	return Ledger.findWith(f, "before", cursor(below), "counted", number(counted), "shown", cursor(shown))
}

// Export is all that a search finds, as a report.
func (ledgerURLs) Export(f LedgerFilter) Path {
	return join("ledger", "export") + Ledger.Find(f)[len(Ledger.Explorer()):]
}

// Bundle is the proof of an entry, for chancery-verify.
func (ledgerURLs) Bundle(i uint64) Path { return join("ledger", number(i), "proof.json") }

// Explorer is the audit log search without a filter.
func (ledgerURLs) Explorer() Path { return join("ledger", "find") }

type signingURLs struct{}

func (signingURLs) List() Path   { return join("signing") }
func (signingURLs) Verify() Path { return join("verify") }

// Release is the page of the files of a request.
func (signingURLs) Release(id string) Path { return join("releases", id) }

func (signingURLs) Page(before uint64) Path { return Signing.List().With("before", cursor(before)) }

type policiesURLs struct{}

func (policiesURLs) Profiles() Path                 { return join("profiles") }
func (policiesURLs) Provisioners() Path             { return join("acme", "provisioners") }
func (policiesURLs) NewOf(kind string) Path         { return Policies.New().With("kind", kind) }
func (policiesURLs) New() Path                      { return join("policies", "new") }
func (policiesURLs) Show(kind, name string) Path    { return join("policies", kind, name) }
func (policiesURLs) Request(kind, name string) Path { return join("policies", kind, name, "ask") }
func (policiesURLs) Edit(kind, name string) Path    { return join("policies", kind, name, "edit") }
func (policiesURLs) Preview(kind, name string) Path { return join("policies", kind, name, "preview") }

// Duplicate starts a new profile from another.
func (policiesURLs) Duplicate(profile string) Path { return Policies.New().With("from", profile) }

// Governed is the page of the resource that a policy governs.
func (policiesURLs) Governed(kind, name string) Path {
	switch kind {
	case "signing", "sealing":
		return Keys.Show(name)
	case "xks":
		return Encryption.List()
	case "issuer", "server":
		return CAs.List()
	}
	return Policies.Show(kind, name)
}

// Version is one version of a policy; 0 is the built-in version.
func (policiesURLs) Version(kind, name string, version uint64) Path {
	return Policies.Show(kind, name).With("version", number(version))
}
func (policiesURLs) EditVersion(kind, name string, version uint64) Path {
	return Policies.Edit(kind, name).With("version", number(version))
}

type settingsURLs struct{}

func (settingsURLs) Page() Path { return join("settings") }
func (settingsURLs) TestNotification(target string) Path {
	return join("settings", "notices", target, "test")
}

type approvalsURLs struct{}

// Inbox lists the requests that await the user's vote.
func (approvalsURLs) Inbox() Path { return join("approvals") }

// Tab is a tab of the inbox.
func (approvalsURLs) Tab(tab string) Path       { return join("approvals").With("tab", tab) }
func (approvalsURLs) Show(id string) Path       { return join("approvals", id) }
func (approvalsURLs) Bytes(id string) Path      { return join("approvals", id, "proposal.bin") }
func (approvalsURLs) Parameters(id string) Path { return join("approvals", id, "parameters.json") }
func (approvalsURLs) Vote(id string) Path       { return join("approvals", id, "vote") }
func (approvalsURLs) Cancel(id string) Path     { return join("approvals", id, "cancel") }

// Live is the part of a request's page that changes, for a page that shows the request in a state.
func (approvalsURLs) Live(id, state string) Path {
	return join("approvals", id, "live").With("state", state)
}

// ApproveInDevelopment exists only on a development server.
func (approvalsURLs) ApproveInDevelopment(id string) Path {
	return join("approvals", id, "approve-in-development")
}

// History lists the requests of a period, below an audit log entry.
func (approvalsURLs) History(from, to string, below uint64) Path {
	return join("approvals").With("tab", "history", "from", from, "to", to, "before", cursor(below))
}

// Export is the votes of a period, as a report.
func (approvalsURLs) Export(from, to string) Path {
	return join("approvals", "export").With("from", from, "to", to)
}

// Submit is where a signed request to the officers is sent.
func (approvalsURLs) Submit(action string) Path {
	switch action {
	case admin.RevokeMany:
		return join("certificates", "revoke", "ask")
	case admin.IssueCertificate:
		return join("certificates", "new", "ask")
	}
	return join("approvals", "ask")
}

type acmeURLs struct{}

// Orders is a tab of the list of ACME orders, OrderPage a page of one, of an account or with a name.
func (acmeURLs) Orders(tab string) Path { return join("acme", "orders").With("tab", tab) }
func (acmeURLs) OrderPage(tab, account, name string, before ...string) Path {
	return join("acme", "orders").With("tab", tab, "account", account, "name", name, "before", strings.Join(before, ""))
}
func (acmeURLs) Order(id string) Path         { return join("acme", "orders", id) }
func (acmeURLs) TestChallenge(id string) Path { return join("acme", "challenges", id, "test") }
func (acmeURLs) Problem(id string) Path       { return join("acme", "problems", id) }
func (acmeURLs) Accounts() Path               { return join("acme", "accounts") }
func (acmeURLs) Account(id string) Path       { return join("acme", "accounts", id) }
func (acmeURLs) Deactivate(id string) Path    { return join("acme", "accounts", id, "deactivate") }
func (acmeURLs) Bindings() Path               { return join("acme", "bindings") }
func (acmeURLs) NewBinding() Path             { return join("acme", "bindings", "new") }
func (acmeURLs) RevokeBinding(id string) Path { return join("acme", "bindings", id, "revoke") }

// AccountOrders lists the orders of an account.
func (acmeURLs) AccountOrders(id string) Path { return ACME.OrderPage("all", id, "") }

// AccountPage and BindingPage are pages of the lists.
func (acmeURLs) AccountPage(before string) Path { return ACME.Accounts().With("before", before) }
func (acmeURLs) BindingPage(before string) Path { return ACME.Bindings().With("before", before) }

type issueURLs struct{}

func (issueURLs) New() Path                   { return join("certificates", "new") }
func (issueURLs) Info() Path                  { return join("certificates", "new", "info") }
func (issueURLs) Renew(serial string) Path    { return join("certificates", serial, "renew") }
func (issueURLs) Reissue(serial string) Path  { return join("certificates", serial, "reissue") }
func (issueURLs) Download(serial string) Path { return join("certificates", serial, "download") }
func (issueURLs) Saved() Path                 { return join("certificates", "new", "saved") }
func (issueURLs) Request(id string) Path      { return join("certificate-requests", id) }

type endpointsURLs struct{}

func (endpointsURLs) List() Path  { return join("endpoints") }
func (endpointsURLs) Edit() Path  { return join("endpoints", "edit") }
func (endpointsURLs) Check() Path { return join("endpoints", "check") }

// Add and Remove change one endpoint of the list.
func (endpointsURLs) Add() Path             { return join("endpoints", "add") }
func (endpointsURLs) Remove(id string) Path { return join("endpoints", id, "remove") }

type algorithmsURLs struct{}

func (algorithmsURLs) Page() Path { return join("algorithms") }
func (algorithmsURLs) CBOM() Path { return join("algorithms", "cbom.json") }

type accountURLs struct{}

func (accountURLs) Page() Path       { return join("account") }
func (accountURLs) AddPasskey() Path { return join("account", "passkey") }
func (accountURLs) Draft() Path      { return join("account", "draft") }
func (accountURLs) Submit() Path     { return join("account", "ask") }
