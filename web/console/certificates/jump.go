package certificates

import (
	"context"
	"errors"
	"strings"

	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

func (h *Handlers) findByName(ctx context.Context, v *kit.View, q string) (out []kit.Hit, err error) {
	verb, object, _ := strings.Cut(q, " ")
	revokes := strings.EqualFold(verb, "revoke") && object != "" && v.Session.Principal.MaySome(rbac.RevokeCertificates)
	if revokes {
		q = object + " state:valid"
	}

	terms, err := certsearch.Parse(q, v.Now)
	if err != nil || !v.Session.Principal.MaySome(rbac.ReadCertificates) {
		return nil, nil // not a valid certificate search
	}

	found, err := ca.FillPage(ctx, h.Inventory.Certificates,
		ca.Query{Limit: kit.MaxHits + 1, Terms: terms, At: v.Now, Within: ca.Readable(v.Session.Principal)})
	if _, ok := errors.AsType[*certsearch.Error](err); ok {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	shown := found.Certificates[:min(len(found.Certificates), kit.MaxHits)]
	for _, row := range Rows(v, shown) {
		name := row.Name
		if name == "" {
			name = kit.Untrusted(row.Serial)
		}

		if revokes {
			out = append(out, v.Hit("jump.action", v.Lang.Text("jump.revoke", name), urls.Certificates.Change("revoke", row.Serial)))
			continue
		}

		out = append(out, kit.Hit{
			Kind: v.Lang.Text("certificate.title"),
			Name: name + kit.Untrusted(" – "+row.State.Text+", "+row.NotAfter.Day),
			To:   urls.Certificates.Show(row.Serial),
		})
	}

	// The link counts as a hit. Without a certificate beside it, it would keep the only match of another kind from being opened.
	mayHaveMore := len(found.Certificates) > len(shown) || found.Next != 0
	if mayHaveMore && len(shown) > 0 {
		out = append(out, v.Hit("nav.certificates", v.Lang.Text("jump.all"), urls.Certificates.Search(q, 0)))
	}

	return out, nil
}
