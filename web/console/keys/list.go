package keys

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/hsmstore"
	"chancery/kms"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// keyRow is a key as its page shows it.
type keyRow struct {
	Name           kit.Untrusted
	Purpose        string
	Algorithm      kit.Untrusted
	SPKI           string
	State          kit.Badge
	Copies         []keyCopy
	Origin         kit.Untrusted // the member
	GeneratedEntry uint64
	To             urls.Path
	LastUse        kit.Timestamp // on this node, since its start
}

type keyCopy struct {
	Member kit.Untrusted
	State  kit.Badge
}

func newKeyRow(v *kit.View, k hsmstore.KeyInfo, encryption kms.Descriptions) keyRow {
	sum := sha256.Sum256(k.SPKI)
	row := keyRow{
		Name:           kit.Untrusted(k.Name),
		Purpose:        v.Label("purpose.", k.Purpose.String()),
		Algorithm:      kit.Untrusted(k.Algorithm),
		SPKI:           hex.EncodeToString(sum[:]),
		State:          StateBadge(v, k),
		Origin:         kit.Untrusted(k.KeyRecord.Origin),
		GeneratedEntry: k.CreationEntry,
		To:             urls.Keys.Show(k.Name),
		LastUse:        v.Timestamp(k.LastUse),
	}
	if _, version, _ := encryption.Find(k.Name); version.State == kms.NeedsBackup && len(k.Ready) > 0 {
		row.State = v.Badge("warn", "key.needsBackup")
	}
	switch encryption.Idle(k.Name) {
	case kms.Retired:
		row.State = v.Badge("idle", "key.retired")
	case kms.Stopped:
		row.State = v.Badge("bad", "key.stopped")
	}
	for _, m := range k.Members {
		state := v.Badge("warn", "copy.away")
		if slices.Contains(k.Ready, m) {
			state = v.Badge("ok", "copy.ready")
		}
		row.Copies = append(row.Copies, keyCopy{kit.Untrusted(m), state})
	}
	return row
}

// StateBadge is the current state of a key.
func StateBadge(v *kit.View, k hsmstore.KeyInfo) kit.Badge {
	switch {
	case k.State == hsmstore.KeyUnproved:
		return v.Badge("warn", "key.unproved")
	case k.ShownState() != hsmstore.KeyUsable:
		return v.Badge("bad", "key."+string(k.ShownState()))
	case len(k.Ready) == 0:
		return v.Badge("bad", "key.away")
	case len(k.Ready) < len(k.Members):
		return v.Badge("warn", "key.some", len(k.Ready), len(k.Members))
	}
	return v.Badge("ok", "key.ready")
}

// list is GET /console/keys.
func (pg *Pages) list(w http.ResponseWriter, r *kit.Request) error { return pg.showKeys(w, r, "") }

// listLive is GET /console/keys/live, which the page asks for automatically.
func (pg *Pages) listLive(w http.ResponseWriter, r *kit.Request) error {
	return pg.showKeys(w, r, "live")
}

func (pg *Pages) showKeys(w http.ResponseWriter, r *kit.Request, block string) error {
	v := r.View("keys", "keys.title", nil)
	keys := pg.Cluster.Keys()
	encryption, err := pg.encryptionKeys(r, keys...)
	if err != nil {
		return err
	}
	var rows []keyRow
	for _, k := range keys {
		if v.MayOn(admin.ReadKeys, admin.Resource{Key: k.Name}) {
			rows = append(rows, newKeyRow(v, k, encryption))
		}
	}
	v.Data = rows
	return bundle.ShowBlock(w, http.StatusOK, "keys", block, v)
}

func (pg *Pages) keysState(time.Time) string {
	var b strings.Builder
	for _, k := range pg.Cluster.Keys() {
		fmt.Fprintln(&b, k.Name, k.State, k.Members, k.Ready, k.Description)
	}
	return kit.StateDigest(b.String())
}

// findByName finds keys for Ctrl-K.
func (pg *Pages) findByName(_ context.Context, v *kit.View, q string) (out []kit.Hit, _ error) {
	for _, k := range pg.Cluster.Keys() {
		if len(out) < kit.MaxHits && kit.Matches(k.Name, q) && v.MayOn(admin.ReadKeys, admin.Resource{Key: k.Name}) {
			out = append(out, v.Hit("col.key", k.Name, urls.Keys.Show(k.Name)))
		}
	}
	return out, nil
}
