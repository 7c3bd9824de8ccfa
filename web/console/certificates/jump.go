package certificates

import (
	"context"
	"errors"

	"chancery/admin/rbac"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

func (pg *Pages) findByName(ctx context.Context, v *kit.View, q string) (out []kit.Hit, err error) {
	terms, err := certsearch.Parse(q, v.Now)
	if err != nil || !v.Session.Principal.MaySome(rbac.ReadCertificates) {
		return nil, nil // not a valid certificate search
	}

	found, err := pg.Inventory.Certificates(ctx,
		ca.Query{Limit: kit.MaxHits + 1, Terms: terms, At: v.Now, Within: ca.Readable(v.Session.Principal)})
	var bad *certsearch.Error
	if errors.As(err, &bad) {
		return nil, nil
	}

	for i, row := range Rows(v, found.Certificates) {
		if i == kit.MaxHits {
			return append(out, kit.Hit{
				Kind: v.Lang.Text("nav.certificates"),
				Name: kit.Untrusted(v.Lang.Text("jump.all")),
				To:   urls.Certificates.Search(q, 0),
			}), nil
		}

		name := row.Name
		if name == "" {
			name = kit.Untrusted(row.Serial)
		}

		out = append(out, kit.Hit{
			Kind: v.Lang.Text("certificate.title"),
			Name: name + kit.Untrusted(" – "+row.State.Text+", "+row.NotAfter.Text),
			To:   urls.Certificates.Show(row.Serial),
		})
	}

	return out, err
}
