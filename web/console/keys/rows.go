package keys

import (
	"context"
	"slices"
	"strings"

	"chancery/api/rbac"
	"chancery/ops/keys"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// Row is a key in a list.
type Row struct {
	Name      kit.Untrusted
	To        urls.Path
	Purpose   string
	Algorithm kit.Untrusted
	State     kit.Badge
	HSMs      kit.Untrusted // that hold the current version
	Version   int
	Rotates   kit.Timestamp
	LastUse   kit.Timestamp
}

// Rows lists the wanted keys that the user may read: {{template "keyRows" (.With .Data.Rows)}}.
func Rows(ctx context.Context, v *kit.View, keyService keys.Service, wanted func(keys.Key) bool) (rows []Row, err error) {
	all, err := keyService.List(ctx)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(k keys.Key) bool { return !may(v, rbac.ReadKeys, k) || !wanted(k) })
	var hashes [][32]byte
	for _, k := range all {
		hashes = append(hashes, k.Hashes()...)
	}

	last, err := keyService.Activity.LastUses(ctx, hashes)
	if err != nil {
		return nil, err
	}

	for _, k := range all {
		due, _ := k.NextRotation()
		rows = append(rows, Row{
			Name: kit.Untrusted(k.Name), To: urls.Keys.Show(k.Name), Purpose: v.Label("purpose.", k.Purpose),
			Algorithm: algorithmOf(k), State: Badge(v, k), Version: k.Current, Rotates: v.Timestamp(due),
			LastUse: lastUse(v, k, last), HSMs: kit.Untrusted(strings.Join(k.InUse().Info.Members, ", ")),
		})
	}

	return rows, nil
}
