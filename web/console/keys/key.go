package keys

import (
	"cmp"
	"context"
	"encoding/hex"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/kms"
	"chancery/web/console/kit"
	"chancery/web/console/ledger"
	"chancery/web/console/urls"
)

// copyRow is the copy of a key on one member, as its token shows it now.
type copyRow struct {
	Member     kit.Untrusted
	To         urls.Path
	State      kit.Badge
	Why        kit.Untrusted
	Label      kit.Untrusted // CKA_LABEL
	Attributes []kit.Untrusted
	GivenUp    kit.Untrusted // protections that its device did not take
	Repair     urls.Path     // asks the officers to copy the key there again; "": no reason to
}

// keyData is what the page of one key shows.
type keyData struct {
	keyRow
	ID          string       // CKA_ID
	Description kit.Verbatim // its form sends it back
	LastUse     kit.Timestamp
	Uses        usageData
	Slug        string // its name, for URLs
	Held        []copyRow
	Backups     []kit.Untrusted // tokens that have it
	Unsaved     bool            // it encrypts nothing until a manifest has it
	Issuers     []kit.Untrusted
	Signed      urls.Path // certificates that it has signed; "": none
	Has         urls.Path // certificates of this key
	Acts        []kit.ActionLink
	Whole       []kit.ActionLink // the encryption key of which it is a version
	History     []ledger.Row
	More        urls.Path
	MayDescribe bool
}

// findKey finds the key that the path names, if the user has a permission on it.
func (pg *Pages) findKey(r *kit.Request, p admin.Permission) (hsmstore.KeyInfo, error) {
	name := r.PathValue("name")
	for _, k := range pg.Cluster.Keys() {
		if k.Name == name && r.Session.Principal.May(p, admin.Resource{Key: name}) {
			return k, nil
		}
	}
	return hsmstore.KeyInfo{}, kit.Failure{Status: http.StatusNotFound, Text: "error.noKey"}
}

// keyPage is GET /console/keys/{name}.
func (pg *Pages) keyPage(w http.ResponseWriter, r *kit.Request) error {
	k, err := pg.findKey(r, admin.ReadKeys)
	if err != nil {
		return err
	}
	encryption, err := pg.encryptionKeys(r, k)
	if err != nil {
		return err
	}
	ctx := r.Context()
	v := r.View("keys", "keys.title", nil)
	v.Title = kit.Sanitize(k.Name, 64)
	hash := kit.SPKIHash(k.SPKI)
	d := keyData{
		keyRow:      newKeyRow(v, k, encryption),
		Slug:        k.Name,
		ID:          hex.EncodeToString(k.ID[:]),
		Description: kit.Verbatim(k.Description),
		LastUse:     v.Timestamp(k.LastUse),
		Has:         urls.Certificates.Search("key:"+hex.EncodeToString(hash[:]), 0),
		More:        urls.Ledger.Find(urls.LedgerFilter{Key: k.Name}),
	}
	if err := pg.addCopiesAndUses(ctx, v, &d, k); err != nil {
		return err
	}
	if v.MayOn(admin.ReadBackups, admin.Resource{}) {
		tokens, err := pg.Backups(ctx, k.ID)
		if err != nil {
			return err
		}
		for _, name := range tokens {
			d.Backups = append(d.Backups, kit.Untrusted(name))
		}
	}
	issuers, err := pg.Issuers(ctx)
	if err != nil {
		return err
	}
	for _, i := range issuers {
		if i.Key == k.Name {
			d.Issuers, d.Signed = append(d.Issuers, kit.Untrusted(i.Name)), urls.Certificates.Search("issuer:"+i.Name, 0)
		}
		if i.OCSP == k.Name {
			d.Issuers = append(d.Issuers, kit.Untrusted(v.Lang.Text("key.answers", kit.Sanitize(i.Name, 64))))
		}
	}
	for _, act := range []string{"disable", "enable", "destroy"} {
		may := admin.ManageKeys
		if act == "destroy" {
			may = admin.Propose
		}
		if offers(act, k, encryption) && v.MayOn(may, admin.Resource{Key: k.Name}) {
			d.Acts = append(d.Acts,
				kit.ActionLink{Text: v.Lang.Text(act + "-key.button"), To: urls.Keys.Act(act, k.Name), Danger: act != "enable"})
		}
	}
	if key, version, ok := encryption.Find(k.Name); ok {
		d.Unsaved = version.State == kms.NeedsBackup
		d.Whole = []kit.ActionLink{{Text: v.Lang.Text("key.versionOf", version.Number, key.Name), To: urls.Sealing.Key(key.Name)}}
	}
	d.MayDescribe = v.MayOn(admin.ManageKeys, admin.Resource{Key: k.Name})
	v.SetEquivalent("key show", "", k.Name)
	v.Data = d
	return bundle.Show(w, http.StatusOK, "key", v)
}

// addCopiesAndUses asks the tokens and searches the ledger twice, all at once: in a long ledger each search takes all its time.
func (pg *Pages) addCopiesAndUses(ctx context.Context, v *kit.View, d *keyData, k hsmstore.KeyInfo) error {
	var others sync.WaitGroup
	var copiesErr, usesErr, historyErr error
	others.Go(func() { d.Held, copiesErr = pg.copyRows(ctx, v, k) })
	if v.MayOn(admin.ReadLedger, admin.Resource{}) {
		hash := kit.SPKIHash(k.SPKI)
		others.Go(func() { d.Uses, usesErr = pg.usage(ctx, v, hash) })
		d.History, historyErr = pg.Ledger.History(ctx, v, audit.Filter{Key: hash, Events: true})
	}
	others.Wait()
	if d.LastUse.ISO == "" {
		d.LastUse = d.Uses.Last
	}
	return cmp.Or(copiesErr, usesErr, historyErr)
}

// copyRows asks the tokens what they show of a key.
func (pg *Pages) copyRows(ctx context.Context, v *kit.View, k hsmstore.KeyInfo) (out []copyRow, err error) {
	if k.State == hsmstore.KeyDestroyed {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	shows, err := pg.Lifecycle.Attributes(ctx, k.Name)
	if err != nil {
		return nil, kit.ClusterFailure(err)
	}
	bad := map[string]string{}
	for _, m := range pg.Cluster.Members() {
		bad[m.Name] = m.Bad[k.ID]
	}
	for _, m := range k.Members {
		row := copyRow{Member: kit.Untrusted(m), To: urls.Members.Show(m), State: v.Badge("warn", "copy.away"), Why: kit.Untrusted(bad[m])}
		for _, s := range shows {
			if s.Member != m {
				continue
			}
			if row.Why == "" {
				row.Why = kit.Untrusted(s.Err)
			}
			row.GivenUp = kit.Untrusted(strings.Join(s.GivenUp, ", "))
			for _, o := range s.Objects {
				row.Label = kit.Untrusted(o.Label)
				for _, a := range o.Attributes {
					row.Attributes = append(row.Attributes, kit.Untrusted(a))
				}
			}
		}
		switch {
		case slices.Contains(k.Ready, m):
			row.State = v.Badge("ok", "copy.ready")
		case bad[m] != "":
			row.State = v.Badge("bad", "copy.bad")
			if v.MayOn(admin.Propose, admin.Resource{}) {
				row.Repair = urls.Keys.Repair(k.Name)
			}
		}
		out = append(out, row)
	}
	return out, nil
}
