package signing

import (
	"context"
	"encoding/hex"
	"encoding/json/v2"
	"maps"
	"slices"

	"chancery/admin"
	"chancery/signing/artefact"
	"chancery/web/console/kit"
)

func yesNo(v *kit.View, b bool) string {
	return v.Lang.Text(map[bool]string{true: "yes", false: "no"}[b])
}

func explainSignature(_ context.Context, v *kit.View, parameters []byte) ([]kit.Explanation, error) {
	var p admin.SignParameters
	var s artefact.Statement
	if json.Unmarshal(parameters, &p) != nil || json.Unmarshal(p.Statement, &s) != nil {
		return nil, nil
	}

	e := kit.Explanation{
		Title:   v.Lang.Text("signfile.title"),
		Affects: []kit.Verbatim{kit.Verbatim(v.Lang.Text("signfile.unchecked"))},
	}
	v.AddRows(&e, "signfile.digest", s.Hash+" "+hex.EncodeToString(s.Digest), "signfile.format", s.Format, "signfile.key", p.Key,
		"col.requester", p.Requester, "signfile.stamp", yesNo(v, p.Timestamp))

	addStated := func(name, value string) {
		e.Rows = append(e.Rows, kit.Row{Name: v.Stated(name), Value: kit.Verbatim(value)})
	}
	addStated(v.Lang.Text("signfile.artefact"), hex.EncodeToString(s.Artefact))
	addStated(v.Lang.Text("entry.size"), v.Lang.Text("octets", kit.Thousands(uint64(max(0, s.Size)))))
	for _, name := range slices.Sorted(maps.Keys(s.Fields)) {
		addStated(kit.Sanitize(name, 64), s.Fields[name])
	}

	// The issuer of the requester's token vouches for these.
	for _, name := range slices.Sorted(maps.Keys(p.Claims)) {
		e.Rows = append(e.Rows, kit.Row{Name: v.Lang.Text("signfile.claim", kit.Sanitize(name, 64)), Value: kit.Verbatim(p.Claims[name])})
	}
	return []kit.Explanation{e}, nil
}
