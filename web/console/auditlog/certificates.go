package auditlog

import (
	"context"
	"encoding/hex"
	"strings"

	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/internal/certfile"
	"chancery/web/console/kit"
)

// namesWithCertificates also finds the name of the certificate behind a serial. That is a query for each row, so it is for pages only.
//
// The log has no names, because it cannot be erased. They come from the certificates, so they are shown only to those who may see these.
// Where there is none, as for a signature that has failed, the serial stays.
func (rd *Reader) namesWithCertificates(ctx context.Context, v *kit.View) names {
	n := rd.names(ctx, v)
	n.certificate = func(tag audit.Tag, serial []byte) []string {
		switch tag {
		case audit.TagSerial:
			return rd.certificateNames(ctx, v, hex.EncodeToString(serial))
		case audit.TagSSHSerial:
			return rd.principals(ctx, v, string(serial))
		}
		return nil
	}
	return n
}

func (rd *Reader) certificateNames(ctx context.Context, v *kit.View, serial string) []string {
	c, err := rd.Inventory.Certificate(ctx, serial)
	if err != nil {
		return nil
	}

	// Adopted issuers can share a serial, and the name of the wrong certificate would mislead.
	isAmbiguous := len(c.Namesakes) > 0
	if isAmbiguous || !v.MayOn(rbac.ReadCertificates, c.Resource()) {
		return nil
	}
	return NamesOf(c)
}

// NamesOf returns what lists call a certificate: its alternative names, or else its common name.
func NamesOf(c *ca.Certificate) (all []string) {
	// The certificate of a code-signing key of ours names it by its address in the API. Its subject says more.
	isOfOurKey := c.Profile == "code-signing" && len(c.Names) == 1 && strings.Contains(c.Names[0].Value, "/api/v1/keys/")
	if len(c.Names) == 0 || isOfOurKey {
		return []string{certfile.CommonName(c.DER)}
	}

	for _, name := range c.Names {
		all = append(all, name.Value)
	}
	return all
}

func (rd *Reader) principals(ctx context.Context, v *kit.View, serial string) []string {
	principals, resource, err := rd.SSHNames.Principals(ctx, serial)
	if err != nil || !v.MayOn(rbac.ReadCertificates, resource) {
		return nil
	}
	return principals
}

// named puts the name of a certificate in the place of its serial, if it is known. The link stays.
func (n names) named(v *kit.View, serial kit.Fact, tag audit.Tag, value []byte) kit.Fact {
	if n.certificate == nil {
		return serial
	}

	all := n.certificate(tag, value)
	if len(all) == 0 || all[0] == "" {
		return serial
	}

	text := all[0]
	if len(all) > 1 {
		text = v.Lang.Text("ledger.andMore", text, len(all)-1)
	}
	return kit.Fact{Label: v.Lang.Text("col.name"), Text: kit.Untrusted(text), To: serial.To}
}
