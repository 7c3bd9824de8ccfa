package vault

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"chancery/hsmstore"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/web"
)

// Limits in bytes.
const (
	maxBody = 8 << 20
	// smallBody is for everything but data to encrypt or sign.
	smallBody = web.BodyBytes - 1
	// maxCiphertexts leaves room for what each item of a batch grows by, so that what was encrypted or signed in one request is
	// decrypted or verified in one.
	maxCiphertexts = maxBody + maxItems<<10
	// allLargeBodies bounds the bodies above [web.BodyBytes] that are in progress together.
	allLargeBodies = 64 << 20
)

// readBody returns the body of a request as JSON.
func (s *server) readBody(w http.ResponseWriter, r *http.Request, limit int64) ([]byte, error) {
	unreadable := func() error {
		return kms.Refuse(refusal.Invalid, "the body is incomplete, or longer than %d bytes", limit)
	}
	in := http.MaxBytesReader(w, r.Body, limit)
	body, err := io.ReadAll(io.LimitReader(in, web.BodyBytes))
	if err != nil {
		return nil, unreadable()
	}
	if len(body) == web.BodyBytes {
		if err := s.reserve(r, limit); err != nil {
			return nil, err
		}
		body, err = io.ReadAll(io.MultiReader(bytes.NewReader(body), in))
		if err != nil {
			return nil, unreadable()
		}
	}
	body = bytes.TrimSpace(bytes.TrimPrefix(body, []byte("\ufeff")))
	if strings.HasPrefix(r.Header.Get("Content-Type"), "application/x-www-form-urlencoded") && formStart.Match(body) {
		return formAsJSON(body)
	}
	return body, nil
}

// reserve waits until there is room for a large body. The room is taken until the request ends.
func (s *server) reserve(r *http.Request, limit int64) error {
	size := limit
	if r.ContentLength > 0 {
		size = min(r.ContentLength, limit)
	}
	ctx, cancel := context.WithTimeout(r.Context(), s.Timeout)
	defer cancel()
	if err := s.largeBodies.Acquire(ctx, size); err != nil {
		return fmt.Errorf("%w: too many large requests are in progress", hsmstore.ErrBusy)
	}
	context.AfterFunc(r.Context(), func() { s.largeBodies.Release(size) })
	return nil
}

// formStart tells a form from JSON, which curl sends under the same Content-Type.
var formStart = regexp.MustCompile(`^\w+=`)

func formAsJSON(body []byte) ([]byte, error) {
	errForm := kms.Refuse(refusal.Invalid, "the body is neither JSON nor a form in UTF-8 that has each name once")
	form, err := url.ParseQuery(string(body))
	if err != nil {
		return nil, errForm
	}
	members := map[string]string{}
	for name, values := range form {
		if len(values) > 1 {
			return nil, errForm
		}
		members[name] = values[0]
	}
	object, err := json.Marshal(members)
	if err != nil {
		return nil, errForm
	}
	return object, nil
}
