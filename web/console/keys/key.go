package keys

import (
	"context"
	"encoding/pem"
	"net/http"
	"slices"
	"strings"

	"chancery/api/rbac"
	"chancery/audit"
	"chancery/audit/activity"
	"chancery/ca"
	"chancery/internal/refusal"
	"chancery/kms/blob"
	"chancery/ops/keys"
	"chancery/web/console/auditlog"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

var errNoKey = kit.Failure{Status: http.StatusNotFound, Text: "error.noKey"}

// findKey finds the key that the path names, and the version of that name, if the user has one of the given permissions on the key.
func (h *Handlers) findKey(r *kit.Request, anyOf ...rbac.Permission) (keys.Key, keys.Version, error) {
	name := r.PathValue("name")
	k, err := h.Keys.FindWith(r.Context(), r.Session.Principal, name, anyOf...)
	if refusal.Is(err, refusal.NoSuchItem) {
		err = errNoKey
	}
	if err != nil {
		return keys.Key{}, keys.Version{}, err
	}

	version, ok := k.Named(name)
	if !ok {
		version = k.InUse()
	}

	return k, version, nil
}

// head is what all tabs of a key's page begin with.
type head struct {
	Name    kit.Untrusted
	Slug    string // its name, for URLs
	State   kit.Badge
	Acts    []kit.ActionLink
	Tabs    []kit.Tab
	Unsaved bool // a version encrypts nothing until a manifest has it
	Reads   bool // the user may read the key; otherwise only sign with it
}

// tabs are the parts of the page. Those who only sign with a key see what it is, and its rules.
var tabs = []struct {
	name    string
	signers bool
}{{"overview", true}, {"versions", false}, {"access", true}, {"activity", false}, {"copies", false}}

// tabContent returns the data of one tab.
type tabContent func(r *kit.Request, v *kit.View, k keys.Key, top head) (any, error)

// tab is GET /console/keys/{name} and the tabs below it. The name of a later version leads to its key.
func (h *Handlers) tab(name string, content tabContent) kit.Handler {
	return func(w http.ResponseWriter, r *kit.Request) error {
		k, _, err := h.findKey(r, rbac.ReadKeys, rbac.SignDocuments)
		if err != nil {
			return err
		}
		if r.PathValue("name") != k.Name {
			return kit.Redirect(w, urls.Keys.Tab("versions", k.Name))
		}

		v := r.View("keys", "keys.title", nil)
		v.Title = kit.Sanitize(k.Name, 64)
		top := head{Name: kit.Untrusted(k.Name), Slug: k.Name, State: Badge(v, k), Reads: may(v, rbac.ReadKeys, k)}
		top.Unsaved = slices.ContainsFunc(k.Versions, func(one keys.Version) bool { return one.State == keys.NeedsBackup })

		for _, t := range tabs {
			if top.Reads || t.signers && signsFiles(k) {
				top.Tabs = append(top.Tabs, kit.Tab{
					Name: t.name, Text: v.Lang.Text("key.tab." + t.name), To: urls.Keys.Tab(t.name, k.Name), Current: t.name == name,
				})
			}
		}

		if !slices.ContainsFunc(top.Tabs, func(t kit.Tab) bool { return t.Current }) {
			return errNoKey
		}
		if top.Acts, err = h.headActs(r.Context(), v, k); err != nil {
			return err
		}
		if v.Data, err = content(r, v, k, top); err != nil {
			return err
		}

		return Bundle.Show(w, http.StatusOK, name, v)
	}
}

func may(v *kit.View, p rbac.Permission, k keys.Key) bool {
	return k.Allows(v.Session.Principal, p)
}

func signsFiles(k keys.Key) bool {
	return k.Is(audit.PurposeDocument, audit.PurposeCode, audit.PurposeOpenPGP, audit.PurposeDigest)
}

// headActs returns the buttons at the top of the page. The first is the main one.
func (h *Handlers) headActs(ctx context.Context, v *kit.View, k keys.Key) (acts []kit.ActionLink, err error) {
	add := func(id, text string, to urls.Path) {
		if v.Site.Serves(to) {
			acts = append(acts, kit.ActionLink{ID: id, Text: v.Lang.Text(text), To: to, Main: len(acts) == 0})
		}
	}

	if k.State == keys.Disabled && may(v, rbac.ManageKeys, k) {
		add("enable-key", "enable-key.button", urls.Keys.Act("enable", k.Name))
	}

	usable := k.State == keys.Usable
	if usable && k.Is(audit.PurposeDocument, audit.PurposeCode, audit.PurposeOpenPGP) && may(v, rbac.SignDocuments, k) {
		add("sign-file", "sign.title", urls.Use.Sign(k.Name))
	}
	if usable && k.Is(audit.PurposeEncryption) && may(v, rbac.EncryptData, k) {
		add("try-key", "encrypt.title", urls.Use.Encrypt(k.Name))
	}

	if !may(v, rbac.Propose, k) || k.State == keys.Destroyed {
		return acts, nil
	}
	if !v.Site.Features.Has(h.Keys.Purposes.Named(k.Purpose).Feature) { // nothing new is set up for it
		return acts, nil
	}

	if usable && k.Is(audit.PurposeEncryption) {
		add("connect", "connect.title", urls.Connect.New("", k.Name))
	}
	if usable && k.Is(audit.PurposeDocument, audit.PurposeCode, audit.PurposeDigest, audit.PurposeOpenPGP) {
		use := "github"
		if k.Is(audit.PurposeDigest) { // the action signs files
			use = "signing"
		}
		add("connect", "connect.build", urls.Connect.New(use, k.Name))
	}
	if k.MayRotate(h.Keys.Purposes) == nil {
		add("rotate-key", "rotate-key.button", urls.Keys.Act("rotate", k.Name))
	}

	issuers, err := h.issuersOf(ctx, k)
	if len(issuers) > 0 && k.Is(audit.PurposeIssuer) {
		add("rotate-key", "rotate-key.ca", urls.CAs.Act("rotate", issuers[0].Name))
	}

	return acts, err
}

// issuersOf returns the CAs that sign with a key, or whose OCSP responder does.
func (h *Handlers) issuersOf(ctx context.Context, k keys.Key) ([]ca.IssuerInfo, error) {
	if !k.Is(audit.PurposeIssuer, audit.PurposeOCSP) {
		return nil, nil
	}
	all, err := h.Registry.Issuers(ctx)
	return slices.DeleteFunc(all, func(i ca.IssuerInfo) bool { return i.Key != k.Name && i.OCSP != k.Name }), err
}

// overviewData is the first tab.
type overviewData struct {
	head
	Purpose     string
	Algorithm   kit.Untrusted
	DerivedFrom kit.Untrusted // the algorithm of the key in the HSM, if that is not the algorithm that encrypts
	Version     int           // 0: the kind of key has none
	Rotation    string
	Witnesses   kit.Untrusted // the witnesses that must have seen what the key signs; "": none
	Quorum      int           // of these
	Created     kit.Timestamp
	SPKI        string // of the current version, if it has a public key
	AWSID       string
	Downloads   []kit.ActionLink
	Issuers     []kit.Fact
	Description kit.Verbatim // its form sends it back
	MayDescribe bool
	Lines       []kit.Snippet   // the snippets that use the key
	Backups     []kit.Untrusted // backup HSMs that still have a destroyed key

	Total   string
	Users   []useRow
	LastUse kit.Timestamp
	Periods []kit.ActionLink

	Disabled *disabling

	Ends    []ending
	Exports []auditlog.Row
	History []auditlog.Row
	More    urls.Path
}

func (h *Handlers) overview(r *kit.Request, v *kit.View, k keys.Key, top head) (any, error) {
	ctx, current := r.Context(), k.InUse()
	d := &overviewData{
		head: top, Purpose: v.Label("purpose.", k.Purpose), Algorithm: algorithmOf(k), MayDescribe: may(v, rbac.ManageKeys, k),
		Description: kit.Verbatim(k.Versions[0].Info.Description), More: urls.Ledger.Find(urls.LedgerFilter{Key: k.Name}),
	}
	if k.Is(audit.PurposeEncryption) {
		d.DerivedFrom = kit.Untrusted(k.Algorithm)
	}
	if w := current.Info.Witnesses; w != nil {
		d.Witnesses = kit.Untrusted(strings.Join(w.Names(), ", "))
		d.Quorum = w.Need
	}
	if k.MayRotate(h.Keys.Purposes) == nil {
		d.Version = k.Current
		d.Rotation = scheduleText(v, k)
	}

	if hasPublicKey(k) {
		d.SPKI = current.SPKI
		to := urls.Keys.Act("public.pem", current.ClusterKey)
		d.Downloads = []kit.ActionLink{{ID: "public-key", Text: v.Lang.Text("key.public"), To: to}}
	}

	if k.Is(audit.PurposeOpenPGP) && k.State == keys.Usable {
		d.Downloads = append(d.Downloads, kit.ActionLink{Text: v.Lang.Text("key.openpgp"), To: urls.Keys.Act("openpgp.asc", k.Name)})
	}
	if k.Encrypts() || k.Is(audit.PurposeDigest) {
		d.AWSID = blob.IDOf(k.Name).String()
	}

	created, err := h.Ledger.Time(ctx, k.Versions[0].Info.CreationEntry)
	if err != nil {
		return nil, err
	}
	d.Created = v.Timestamp(created)

	if d.Lines, err = h.signLines(ctx, v, k); err != nil {
		return nil, err
	}
	if !top.Reads {
		return d, nil
	}

	parts := []func(context.Context, *kit.View, keys.Key, *overviewData) error{h.addUses, h.addRelations, h.addEnds, h.addDisabling}
	for _, add := range parts {
		if err := add(ctx, v, k, d); err != nil {
			return nil, err
		}
	}

	v.SetEquivalent("key show", "", current.ClusterKey)
	return d, nil
}

func hasPublicKey(k keys.Key) bool { return !k.Is(audit.PurposeEncryption, audit.PurposeSecret) }

func (h *Handlers) addUses(ctx context.Context, v *kit.View, k keys.Key, d *overviewData) error {
	const shownUsers = 3
	today := activity.DayOf(k.At)
	report, err := h.Keys.Activity.Report(ctx, k.Hashes(), activity.Period{From: today - 29, To: today})
	if err != nil {
		return err
	}

	users := report.ByRequester()
	d.Total = totalText(v, report)
	d.Users = useRows(v, users[:min(len(users), shownUsers)])
	d.Periods = periodLinks(v, k, "7d", "last-month", "all")
	last, err := h.Keys.Activity.LastUses(ctx, k.Hashes())
	d.LastUse = lastUse(v, k, last)
	return err
}

func (h *Handlers) addRelations(ctx context.Context, v *kit.View, k keys.Key, d *overviewData) error {
	issuers, err := h.issuersOf(ctx, k)
	if err != nil {
		return err
	}

	for _, i := range issuers {
		fact := kit.Fact{Text: kit.Untrusted(v.Lang.Text("key.answers", i.Name))}
		if i.Key == k.Name {
			fact = kit.Fact{Text: kit.Untrusted(v.Lang.Text("key.signed", i.Name)), To: urls.Certificates.Search("issuer:"+i.Name, 0)}
		}
		d.Issuers = append(d.Issuers, fact)
	}

	if k.State == keys.Destroyed {
		if d.Backups, err = h.backupsOf(ctx, v, k.InUse()); err != nil {
			return err
		}
	}

	if d.Exports, err = h.exportsOf(ctx, v, k.Hashes()...); err != nil {
		return err
	}
	if v.MayOn(rbac.ReadAuditLog, rbac.Resource{}) {
		d.History, err = h.Ledger.History(ctx, v, audit.Filter{Keys: k.Hashes(), Events: true})
	}

	return err
}

// disabling is the audit log entry that disabled a key.
type disabling struct {
	auditlog.Row
	By, Why kit.Untrusted
}

func (h *Handlers) addDisabling(ctx context.Context, v *kit.View, k keys.Key, d *overviewData) error {
	if k.State != keys.Disabled || !v.MayOn(rbac.ReadAuditLog, rbac.Resource{}) {
		return nil
	}

	rows, err := h.Ledger.History(ctx, v, audit.Filter{Op: audit.OpKeyState, Keys: k.Hashes(), Events: true})
	at := slices.IndexFunc(rows, func(row auditlog.Row) bool { return row.Action == v.Lang.Text("did.key-state.disabled") })
	if at < 0 || len(rows[at].Notes) == 0 {
		return err
	}

	// The entry has no field for the requester, who begins its reason instead; see [kit.RequiredReason].
	d.Disabled = &disabling{Row: rows[at], Why: rows[at].Notes[0].Text}
	if who, why, found := strings.Cut(string(d.Disabled.Why), ": "); found && strings.Contains(who, ":") {
		d.Disabled.By = v.Requester(who)
		d.Disabled.Why = kit.Untrusted(why)
	}
	return nil
}

// publicKey is GET /console/keys/{name}/public.pem: the public key of the version with this name in the cluster.
func (h *Handlers) publicKey(w http.ResponseWriter, r *kit.Request) error {
	k, version, err := h.findKey(r, rbac.ReadKeys, rbac.SignDocuments)
	if err != nil {
		return err
	}
	if !hasPublicKey(k) || !signsFiles(k) && !k.Allows(r.Session.Principal, rbac.ReadKeys) {
		return errNoKey
	}
	block := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: version.Info.SPKI})
	return kit.Download(w, "application/x-pem-file", version.ClusterKey+".public.pem", block)
}

// openPGPKey is GET /console/keys/{name}/openpgp.asc.
func (h *Handlers) openPGPKey(w http.ResponseWriter, r *kit.Request) error {
	k, _, err := h.findKey(r, rbac.ReadKeys, rbac.SignDocuments)
	if err != nil {
		return err
	}
	if !k.Is(audit.PurposeOpenPGP) || k.State != keys.Usable {
		return errNoKey
	}

	armored, err := h.OpenPGP.OpenPGPKey(r.Context(), k.Name, r.Session.Principal.Requester())
	if err != nil {
		return err
	}

	return kit.Download(w, "application/pgp-keys", k.Name+".asc", armored)
}

// Badge is the one state of a key.
func Badge(v *kit.View, k keys.Key) kit.Badge {
	if k.State != keys.Usable {
		return v.KeyState(k.State)
	}
	return v.ClusterKeyState(k.InUse().Info)
}

// algorithmOf returns the algorithm with which a key does its work.
func algorithmOf(k keys.Key) kit.Untrusted {
	return kit.Untrusted(keys.DisplayAlgorithm(k.Purpose, k.Algorithm))
}
