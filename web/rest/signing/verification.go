package signing

import (
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"slices"

	"chancery/formats"
	"chancery/internal/refusal"
	"chancery/signing"
	"chancery/signing/examine"
	"chancery/signing/signapi"
	"chancery/web"
	"chancery/web/bodies"
	"chancery/web/problem"
)

// Verification reports on the signatures of an uploaded file.
type Verification struct {
	Spool    Spool
	Examiner *examine.Examiner
}

// Routes implements [web.Handlers].
func (s *Verification) Routes(web.Site) []web.Route {
	return []web.Route{
		web.Custom(signapi.VerifyFile.Operation, s.verify),
	}
}

// maxSignature bounds a detached signature, in bytes.
const maxSignature = 4 << 20

// verify handles [signapi.VerifyFile]: it reports on a file's signatures, checked against the roots of this CA.
func (s *Verification) verify(c web.Context) error {
	format, name := "", ""
	for key, values := range c.QueryParams() {
		into, ok := map[string]*string{"format": &format, "name": &name}[key]
		if !ok || len(values) != 1 || len(values[0]) > 255 {
			return problem.New(problem.BadParameter, "%s cannot be read; allowed, each once: format, name, of at most 255 bytes",
				problem.Quote(key))
		}
		*into = values[0]
	}
	file, detached, err := s.receiveSigned(c, name)
	if err != nil {
		return err
	}
	defer file.Close()
	ctx, cancel := web.DetachSlow(c)
	defer cancel()

	report, err := s.Examiner.File(ctx, web.Requester(c), file.File, format, detached)
	if errors.Is(err, formats.ErrUnsupported) {
		return problem.New(problem.BadParameter, "%v", err).At("", "format")
	}
	if err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, report)
}

// receiveSigned receives the file, and the signature if it is detached: the body is the file, or a form (RFC 7578) with the
// parts file and signature.
func (s *Verification) receiveSigned(c web.Context, name string) (file *signing.Spooled, detached []byte, err error) {
	kind, params, err := mime.ParseMediaType(c.Request().Header.Get("Content-Type"))
	if err != nil || kind != "multipart/form-data" {
		if err := requireBareFile(c.Request().Header); err != nil {
			return nil, nil, err
		}
		file, err = s.Spool.Keep(uploadOf(c, name))
		return file, nil, err
	}

	defer func() {
		if err != nil && file != nil {
			err, file = errors.Join(err, file.Close()), nil
		}
	}()

	body := web.OpenLongBody(c, maxSignature)
	form := multipart.NewReader(body, params["boundary"])
	var seen []string
	for {
		part, err := form.NextRawPart()
		if err == io.EOF {
			break
		}
		if bodies.Refused(err) {
			return file, nil, err
		}

		if _, long := errors.AsType[*http.MaxBytesError](err); long {
			return file, nil, problem.New(problem.TooLarge, "the form has more than %d bytes besides its file", maxSignature)
		}
		if err != nil {
			return file, nil, problem.New(problem.MalformedRequest,
				"the body is not a complete form: multipart/form-data (RFC 7578)")
		}

		field := part.FormName()
		if slices.Contains(seen, field) || field != "file" && field != "signature" {
			return file, nil, problem.New(problem.MalformedRequest,
				"part %s is not known, or appears twice; send file, and signature if that is a separate file", problem.Quote(field)).
				At("", refusal.Clip(field))
		}
		seen = append(seen, field)

		if field == "signature" {
			detached, err = io.ReadAll(io.LimitReader(part, maxSignature+1))
			if bodies.Refused(err) {
				return file, nil, err
			}
			if err != nil {
				return file, nil, signing.ErrCutOff
			}
			if len(detached) > maxSignature {
				return file, nil, problem.New(problem.TooLarge, "the signature is longer than %d bytes", maxSignature).At("", field)
			}
			continue
		}

		if name == "" {
			name = part.FileName()
		}
		if file, err = s.Spool.Keep(signing.Upload{Body: body.Part(part), Size: -1, Name: name}); err != nil {
			return nil, nil, err
		}
	}

	if file == nil {
		return nil, nil, problem.New(problem.MalformedRequest, "the form has no part named file").At("", "file")
	}

	return file, detached, nil
}
