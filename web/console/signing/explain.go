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
	e := kit.Explanation{Title: v.Lang.Text("signfile.title")}
	v.AddRows(&e, "signfile.artefact", hex.EncodeToString(s.Artefact),
		"entry.size", v.Lang.Text("octets", kit.Thousands(uint64(max(0, s.Size)))), "signfile.format", s.Format, "signfile.key", p.Key,
		"col.requester", p.Requester, "signfile.stamp", yesNo(v, p.Timestamp), "signfile.check", "sha256sum FILE")
	for _, name := range slices.Sorted(maps.Keys(s.Fields)) {
		e.Rows = append(e.Rows, kit.Row{Name: kit.Sanitize(name, 64), Value: kit.Verbatim(s.Fields[name])})
	}
	for _, name := range slices.Sorted(maps.Keys(p.Claims)) {
		e.Rows = append(e.Rows, kit.Row{Name: v.Lang.Text("signfile.claim", kit.Sanitize(name, 64)), Value: kit.Verbatim(p.Claims[name])})
	}
	return []kit.Explanation{e}, nil
}
