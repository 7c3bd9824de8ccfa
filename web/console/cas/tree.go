package cas

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certpath"
	"chancery/hsmstore"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// caRow is a CA in the tree.
type caRow struct {
	Name     kit.Untrusted
	Subject  kit.Untrusted
	State    kit.Badge
	External kit.Untrusted // the CA elsewhere that signed it
	Depth    int
	Children []caRow

	Subordinates []subordinateRow

	Key       kit.Untrusted
	KeyTo     urls.Path       // "": the user may not see it
	Place     []kit.Untrusted // HSMs that hold the key
	KeyState  kit.Badge
	Until     kit.Timestamp
	ChainEnds *kit.Timestamp // if a CA above it expires earlier
	Lived     int            // percent of its validity
	caLimits
	CRL       kit.Badge
	CRLNext   kit.Timestamp
	CRLNumber string
	OCSP      kit.Badge
	Cross     []kit.Untrusted
	Entry     uint64
	Acts      []kit.ActionLink
	Issued    urls.Path
	Download  urls.Path
	CRLURL    string
	Settings  urls.Path // of CRLs and OCSP; "": the user may not see them
	OCSPOn    urls.Path // turns OCSP on; "": it is on, or the user may not
}

// tree is GET /console/cas: the tree of all CAs.
func (h *Handlers) tree(w http.ResponseWriter, r *kit.Request) error {
	all, err := h.RA.Issuers(r.Context(), r.Session.Principal) // a user may see a CA and not the root above it
	if err != nil {
		return err
	}
	v := r.View("cas", "cas.title", nil)
	hsmKeys := h.Cluster.Keys()

	var children func(parent string, depth int) ([]caRow, error)
	children = func(parent string, depth int) (out []caRow, err error) {
		for _, i := range all {
			root := i.Parent == i.Name || !slices.ContainsFunc(all, func(o ca.IssuerInfo) bool { return o.Name == i.Parent })
			if root != (depth == 0) || depth > 0 && i.Parent != parent {
				continue
			}

			row, err := h.caRow(r.Context(), v, i, hsmKeys)
			if err != nil {
				return nil, err
			}
			row.Depth = depth
			if row.Children, err = children(i.Name, depth+1); err != nil {
				return nil, err
			}
			out = append(out, row)
		}
		return out, nil
	}

	tree, err := children("", 0)
	if err != nil {
		return err
	}
	v.Data = tree
	return bundle.Show(w, http.StatusOK, "cas", v)
}

func (h *Handlers) caRow(ctx context.Context, v *kit.View, i ca.IssuerInfo, hsmKeys []hsmstore.KeyInfo) (row caRow, err error) {
	cert, err := certfile.Parse(i.DER)
	if err != nil {
		return row, fmt.Errorf("reading the certificate of issuer %s: %w", i.Name, err)
	}

	row = caRow{
		Name:     kit.Untrusted(i.Name),
		Subject:  kit.Untrusted(dn.Text(cert.RawSubject)),
		State:    caState(v, i, cert),
		Key:      kit.Untrusted(i.Key),
		KeyState: v.Badge("bad", "key.away"),
		Until:    v.Timestamp(cert.NotAfter),
		Entry:    i.Entry,
		Issued:   urls.Certificates.Search("issuer:"+i.Name, 0),
	}

	row.Download = urls.CAs.Certificate(i.Name)
	row.CRLURL = v.Site.Shell.HTTPURL + "/crl/" + ca.CRLPath(i.Name, 0, false)
	if v.MayOn(rbac.ReadPolicies, rbac.Resource{}) {
		row.Settings = urls.Policies.Show(ca.IssuerPolicy, i.Name)
	}
	if i.OCSP == "" && !i.Revoked && v.MayOn(rbac.WritePolicies, rbac.Resource{}) {
		row.OCSPOn = urls.Policies.Edit(ca.IssuerPolicy, i.Name).With("ocsp", "on")
	}
	if i.ExternalParent != "" {
		row.External = kit.Untrusted(dn.Text(cert.RawIssuer))
	}

	if !i.Ends.IsZero() && i.Ends.Before(cert.NotAfter) {
		row.ChainEnds = new(v.Timestamp(i.Ends))
	}
	if whole := cert.NotAfter.Sub(cert.NotBefore); whole > 0 {
		row.Lived = min(100, max(0, int(100*v.Now.Sub(cert.NotBefore).Seconds()/whole.Seconds())))
	}
	if v.MayOn(rbac.ReadKeys, rbac.Resource{Key: i.Key}) {
		row.KeyTo = urls.Keys.Show(i.Key)
	}

	for _, k := range hsmKeys {
		if k.Name != i.Key {
			continue
		}
		row.KeyState = v.ClusterKeyState(k)
		for _, m := range k.Members {
			if v.MayOn(rbac.ReadHSM, rbac.Resource{}) {
				row.Place = append(row.Place, kit.Untrusted(m))
			}
		}
	}

	row.caLimits = limitsOf(v, cert)
	row.Subordinates = subordinateRows(v, i.Subordinates)

	crl, err := h.CRLs.CRL(ctx, i.Name, 0, false)
	switch {
	case err != nil:
		row.CRL = v.Badge("bad", "crl.none")
	case !v.Now.Before(crl.NextUpdate):
		row.CRL = v.Badge("bad", "crl.old")
	default:
		row.CRL = v.Badge("ok", "crl.fresh")
	}
	if err == nil {
		row.CRLNext, row.CRLNumber = v.Timestamp(crl.NextUpdate), kit.Thousands(crl.Number)
	}
	row.OCSP = v.Badge("idle", "ocsp.off")

	if at := slices.IndexFunc(hsmKeys, func(k hsmstore.KeyInfo) bool { return k.Name == i.OCSP }); at >= 0 {
		row.OCSP = v.Badge("ok", "ocsp.on")
		if len(hsmKeys[at].Ready) == 0 {
			row.OCSP = v.Badge("bad", "ocsp.away")
		}
	}

	for _, x := range i.Cross {
		by := kit.Untrusted(x.By)
		if by == "" {
			by = kit.Untrusted(v.Lang.Text("ca.elsewhere"))
		}
		row.Cross = append(row.Cross, by)
	}

	if !i.IsRoot() {
		row.Acts = append(row.Acts, kit.ActionLink{Text: v.Lang.Text("drill.button"), To: urls.CAs.Act("drill", i.Name), Danger: false})
	}

	if v.MayOn(rbac.Propose, rbac.Resource{}) && !i.Revoked {
		row.Acts = append(row.Acts, kit.ActionLink{Text: v.Lang.Text("rotate.button"), To: urls.CAs.Act("rotate", i.Name), Danger: false})
		row.Acts = append(row.Acts, kit.ActionLink{
			Text:   v.Lang.Text("cross.button"),
			To:     urls.CAs.Act("cross-sign", i.Name),
			Danger: false,
		})

		if i.Parent != i.Name { // only the CA above can revoke it
			row.Acts = append(row.Acts,
				kit.ActionLink{Text: v.Lang.Text("revoke-ca.button"), To: urls.CAs.Act("revoke", i.Name), Danger: true})
		}
	}

	return row, nil
}

// certificate is GET /console/cas/{name}/certificate.pem.
func (h *Handlers) certificate(w http.ResponseWriter, r *kit.Request) error {
	all, err := h.RA.Issuers(r.Context(), r.Session.Principal)
	if err != nil {
		return err
	}
	for _, i := range all {
		if i.Name == r.PathValue("name") {
			return kit.Download(w, "application/x-pem-file", i.Name+".pem", certfile.PEM(i.DER))
		}
	}
	return kit.ErrNotFound
}

func caState(v *kit.View, i ca.IssuerInfo, cert *x509.Certificate) kit.Badge {
	switch {
	case i.Revoked:
		return v.Badge("bad", "state.revoked")
	case i.Lost:
		return v.Badge("bad", "key.lost")
	case i.Halted || i.Unusable != "":
		return v.Badge("bad", "ca.halted")
	case v.Now.After(cmp.Or(i.Ends, cert.NotAfter)):
		return v.Badge("idle", "state.expired")
	case i.Closed:
		return v.Badge("idle", "ca.closed")
	case i.Default:
		return v.Badge("ok", "ca.default")
	}

	return v.Badge("ok", "state.valid")
}

// caLimits are the path length and the name constraints of a CA (RFC 5280 §4.2.1.9, §4.2.1.10).
type caLimits struct {
	PathLen             string
	Permitted, Excluded []kit.Untrusted
}

var ruleKinds = map[string]string{"dns": "DNS", "ip": "IP", "uri": "URI"}

func limitsOf(v *kit.View, cert *x509.Certificate) caLimits {
	show := func(rules []string) (out []kit.Untrusted) {
		for _, rule := range rules {
			kind, value, _ := strings.Cut(rule, ":")
			out = append(out, kit.Untrusted(cmp.Or(ruleKinds[kind], kind)+" "+value))
		}
		return out
	}

	permitted, excluded := certpath.Rules(cert)
	l := caLimits{PathLen: v.Lang.Text("ca.anyLength"), Permitted: show(permitted), Excluded: show(excluded)}
	if cert.MaxPathLen > 0 || cert.MaxPathLenZero {
		l.PathLen = fmt.Sprint(cert.MaxPathLen)
	}

	return l
}
