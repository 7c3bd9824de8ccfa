package webtest

import (
	"bytes"
	"context"
	"mime/multipart"

	"chancery/admin"
	"chancery/ca"
	"chancery/ca/revocation"
)

// WithIssuers is a CA with other issuers.
type WithIssuers struct {
	*FakeCA
	List []ca.IssuerInfo
}

func (i WithIssuers) Issuers(context.Context) ([]ca.IssuerInfo, error) { return i.List, nil }

// CertsPath is where certificates are listed and issued.
const CertsPath = "/api/v1/certificates"

// Octets is the header of a body that is a file.
var Octets = map[string]string{"Content-Type": "application/octet-stream"}

// KeepingCA counts the lists that are recorded permanently.
type KeepingCA struct {
	Drills
	Kept int
	Last []string
}

func (k *KeepingCA) KeepChosen(ctx context.Context, c *revocation.Chosen, p *admin.RevokeManyParameters, by, client string) error {
	k.Kept++
	k.Last = c.List("", "").Certificates
	return k.Drills.KeepChosen(ctx, c, p, by, client)
}

// MultipartForm has the parts that are named, in this order.
func MultipartForm(parts ...string) (body, kind string) {
	var b bytes.Buffer
	w := multipart.NewWriter(&b)
	for i := 0; i < len(parts); i += 2 {
		Must(Must(w.CreateFormFile(parts[i], "../"+parts[i]+".txt")).Write([]byte(parts[i+1])))
	}
	w.Close()
	return b.String(), w.FormDataContentType()
}
