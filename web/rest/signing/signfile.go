package signing

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"chancery/formats/pdf"
	"chancery/internal/refusal"
	"chancery/signing"
	"chancery/signing/signapi"
	"chancery/web"
	"chancery/web/problem"
)

// maxFields bounds the field parameters in a query.
const maxFields = 32

// signFile handles [signapi.SignUpload]: the file is uploaded and returned signed.
func (s *Signing) signFile(c web.Context) error {
	// A caller without the permission is refused before any complaint about the request.
	if _, err := orderFor(c, signing.Order{Key: c.QueryParam("key")}); err != nil {
		return err
	}
	if err := requireBareFile(c.Request().Header); err != nil {
		return err
	}

	o, name, err := readFileOrder(c)
	if err != nil {
		return err
	}
	if o.Order, err = s.order(c, o.Order); err != nil {
		return err
	}

	ctx, cancel := web.DetachSlow(c)
	defer cancel()

	file, err := s.Signer.File(ctx, o, uploadOf(c, name))
	if err != nil {
		return withQueryParameter(s.refusedToSign(c, o.Order, err))
	}
	defer func() { _ = file.Close() }()

	out := signatureOf(file.Signature)
	text, err := json.Marshal(out.Receipt)
	if err != nil {
		return fmt.Errorf("encoding the receipt: %w", err)
	}

	h := c.Response().Header()
	h.Set("Chancery-Format", file.Format)
	h.Set("Chancery-Receipt", string(text))
	h.Set("Location", s.site.Base+signapi.ShowRequest.For(out.ID).Path)
	h.Set("Content-Disposition", `attachment; filename="signed`+file.Ending+`"`)
	h.Set("Cache-Control", "no-store")
	return web.Stream(c, http.StatusCreated, file.Write)
}

// requireBareFile refuses a body that wraps the file: the wrapping would be signed with it.
func requireBareFile(h http.Header) error {
	if e := h.Get("Content-Encoding"); e != "" && !strings.EqualFold(e, "identity") {
		return problem.New(problem.UnsupportedMediaType, "Content-Encoding is not supported; send the file unencoded").
			At("", "Content-Encoding")
	}
	if strings.HasPrefix(strings.ToLower(h.Get("Content-Type")), "multipart/") {
		return problem.New(problem.UnsupportedMediaType, "the body must be the file itself, not a form, e.g. curl -T FILE -X POST").
			At("", "Content-Type")
	}
	return nil
}

// readFileOrder reads the query: a file leaves no room for a body in JSON.
func readFileOrder(c web.Context) (o signing.FileOrder, name string, err error) {
	o.Fields = map[string]string{}
	for key, values := range c.QueryParams() {
		field, isField := strings.CutPrefix(key, "field.")
		switch {
		case len(values) != 1:
			err = problem.New(problem.BadParameter, "%s appears %d times; send it once", problem.Quote(key), len(values))
		case isField && len(o.Fields) < maxFields:
			o.Fields[field] = values[0]
		case key == "key":
			o.Key = values[0]
		case key == "format":
			o.Format = values[0]
		case key == "level":
			if o.Level, err = pdf.ParseLevel(values[0]); err != nil {
				err = problem.New(problem.BadParameter, "%v", err).At("", key)
			}
		case key == "name" && len(values[0]) <= 255:
			name = values[0]
		case key == "timestamp":
			if o.Stamp, err = strconv.ParseBool(values[0]); err != nil {
				err = problem.New(problem.BadParameter, "timestamp must be true or false").At("", key)
			}
			o.NoStamp = !o.Stamp
		case key == "replace":
			if o.Replace, err = strconv.ParseBool(values[0]); err != nil {
				err = problem.New(problem.BadParameter, "replace must be true or false").At("", key)
			}
		default:
			err = problem.New(problem.BadParameter,
				"%s cannot be read; allowed: key, format, timestamp, replace, level, name (at most 255 bytes) and field.NAME",
				problem.Quote(key))
		}

		if err != nil {
			return o, "", err
		}
	}

	return o, name, nil
}

// withQueryParameter names the parameter where a refusal names a member of a JSON body.
func withQueryParameter(err error) error {
	var r *refusal.Error
	if !errors.As(err, &r) || r.Code.Source() != refusal.Signing {
		return err
	}
	in := *r
	in.Field = strings.TrimPrefix(strings.TrimPrefix(r.Field, "/statement"), "/")
	return &in
}

// uploadOf returns the file that is the body of a request.
func uploadOf(c web.Context, name string) signing.Upload {
	content, size := web.OpenFile(c)
	return signing.Upload{Body: content, Size: size, Name: name}
}
