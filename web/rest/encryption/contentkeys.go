package encryption

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"

	"chancery/audit"
	"chancery/kms"
	"chancery/kms/cpix"
	"chancery/web"
	"chancery/web/problem"
)

// Media serves the keys of encrypted media to packagers and licence servers. It checks the permissions on the key.
type Media interface {
	ContentKeys(ctx context.Context, c kms.Caller, key string, asked []kms.ContentKey) ([][]byte, error)
}

const spekeHeader = "X-Speke-Version"

// contentKeys answers a CPIX document.
func (s *Handlers) contentKeys(c web.Context) error {
	h := c.Response().Header()
	h.Set("Cache-Control", "no-store")
	speke := c.Request().Header.Get(spekeHeader)
	if speke != "" {
		h.Set(spekeHeader, speke)
		h.Set("X-Speke-User-Agent", "Chancery")
	}

	if c.QueryString() != "" { // ?version=2 must not give the keys of version 1
		return problem.New(problem.BadParameter, "this URL takes no query; version 2 of a key is at /api/v1/cpix/NAME.v2")
	}

	body, err := web.ReadBody(c, cpix.MaxBytes)
	if err != nil {
		return err
	}

	request, err := cpix.Read(body, speke)
	if standard, ok := errors.AsType[*cpix.SPEKEError](err); ok {
		h.Set("X-Chancery-Cause", standard.Cause)
		return c.String(http.StatusUnprocessableEntity, standard.Text)
	}
	if err != nil {
		return err
	}

	caller := kms.Caller{Principal: web.Principal(c), Note: audit.AddressNote(web.ClientAddress(c))}
	if request.Recipient != nil {
		caller.Note = caller.Note.With("recipient", fmt.Sprintf("%x", sha256.Sum256(request.Recipient.RawSubjectPublicKeyInfo)))
	}

	var asked []kms.ContentKey
	for _, k := range request.Keys {
		asked = append(asked, kms.ContentKey{Content: request.Content, ID: k.ID, Period: k.Period})
	}

	values, err := s.Media.ContentKeys(c.Request().Context(), caller, c.Param("name"), asked)
	if err != nil {
		return err
	}
	response, err := request.Fill(values)
	if err != nil {
		return err
	}

	return c.Blob(http.StatusOK, "application/xml", response)
}
