package cas

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/v2"
	"fmt"
	"strings"

	"chancery/admin"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/web/console/kit"
)

func explainAdoption(_ context.Context, v *kit.View, parameters []byte) ([]kit.Explanation, error) {
	var p admin.AdoptIssuerParameters
	if json.Unmarshal(parameters, &p) != nil {
		return nil, nil
	}

	x, err := certfile.Parse(p.Certificate)
	if err != nil {
		return nil, nil
	}

	e := kit.Explanation{Title: v.Lang.Text("issuer.title")}
	if p.Renews {
		e.Title = v.Lang.Text("issuer.renewed")
	}

	sum := sha256.Sum256(x.Raw)
	v.AddRows(&e, "col.name", p.Name, "certificate.subject", dn.Text(x.RawSubject), "certificate.issuer", dn.Text(x.RawIssuer),
		"col.serial", hex.EncodeToString(x.SerialNumber.Bytes()),
		"certificate.notBefore", v.Timestamp(x.NotBefore).String(), "certificate.notAfter", v.Timestamp(x.NotAfter).String(),
		"certificate.key", kit.KeyType(x.PublicKey)+", "+kit.Sanitize(p.Key, 64), "issuer.sha256", kit.Fingerprint(sum[:]))

	for _, der := range p.Chain {
		if up, err := certfile.Parse(der); err == nil {
			v.AddRows(&e, "issuer.above", dn.Text(up.RawSubject))
		}
	}

	if !p.Renews {
		v.AddRows(&e, "tag.30", fmt.Sprint(p.CRLNumber), "issuer.revoked", fmt.Sprint(p.Revoked),
			"issuer.crlURLs", strings.Join(p.CRLURLs, " "))
	}

	return []kit.Explanation{e}, nil
}
