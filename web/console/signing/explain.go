package signing

import (
	"context"
	"encoding/hex"
	"encoding/json/v2"
	"maps"
	"slices"

	"chancery/admin"
	"chancery/formats"
	"chancery/signing"
	"chancery/web/console/kit"
)

func yesNo(v *kit.View, b bool) string {
	return v.Lang.Text(map[bool]string{true: "yes", false: "no"}[b])
}

// alwaysStamps reports whether a key's policy gives every signature a timestamp, whatever the request says.
func (pg *Pages) alwaysStamps(ctx context.Context, key string) (bool, error) {
	keys, err := pg.Signer.List(ctx)
	return slices.ContainsFunc(keys, func(k signing.KeyView) bool { return k.Name == key && k.Policy.Stamp == "always" }), err
}

func (pg *Pages) explainSignature(ctx context.Context, v *kit.View, parameters []byte) ([]kit.Explanation, error) {
	var p admin.SignParameters
	var s formats.Statement
	if json.Unmarshal(parameters, &p) != nil || json.Unmarshal(p.Statement, &s) != nil {
		return nil, nil
	}

	always, err := pg.alwaysStamps(ctx, p.Key)
	if err != nil {
		return nil, err
	}

	e := kit.Explanation{
		Title:   v.Lang.Text("signfile.title"),
		Affects: []kit.Verbatim{kit.Verbatim(v.Lang.Text("signfile.unchecked"))},
	}
	v.AddRows(&e, "signfile.digest", s.Hash+" "+hex.EncodeToString(s.Digest), "signfile.format", v.Label("format.", s.Format),
		"signfile.key", p.Key, "col.requester", v.Requester(p.Requester).String(), "signfile.stamp", yesNo(v, p.Timestamp || always))

	addStated := func(name, value string) {
		e.Rows = append(e.Rows, kit.Row{Name: v.Stated(name), Value: kit.Verbatim(value)})
	}
	addStated(v.Lang.Text("signfile.artefact"), hex.EncodeToString(s.Artefact))
	addStated(v.Lang.Text("entry.size"), v.Lang.Text("octets", kit.Thousands(uint64(max(0, s.Size)))))
	for _, name := range slices.Sorted(maps.Keys(s.Fields)) {
		addStated(kit.Sanitize(name, 64), s.Fields[name])
	}

	addClaims(v, &e, p.Claims)
	return []kit.Explanation{e}, nil
}

// addClaims adds the claims of a requester's token, for which its issuer vouches.
func addClaims(v *kit.View, e *kit.Explanation, claims map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(claims)) {
		e.Rows = append(e.Rows, kit.Row{Name: v.Lang.Text("signfile.claim", kit.Sanitize(name, 64)), Value: kit.Verbatim(claims[name])})
	}
}
