package vault

import (
	"bytes"
	"cmp"
	"encoding/json/v2"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/internal/refusal"
	"chancery/internal/textfile"
	"chancery/kms"
	"chancery/web/bodies"
)

// The limits in bytes of the routes that take data to encrypt or sign. All others take [bodies.Small].
const (
	maxData = 8 << 20
	// maxCiphertexts leaves room for what each item of a batch grows by, so that what was encrypted or signed in one request is decrypted
	// or verified in one request.
	maxCiphertexts = maxData + maxItems<<10
)

// keyPermissions are the permissions of which a caller needs at least one to do anything with a key of the transit engine.
var keyPermissions = []rbac.Permission{rbac.EncryptData, rbac.DecryptData, rbac.SignDocuments, rbac.ReadKeys}

// readBody returns the body of a request as JSON.
func (r route) readBody(request *http.Request, in *bodies.Body, caller admin.Principal) ([]byte, error) {
	limit := int64(bodies.Small)
	mayUseKeys := slices.ContainsFunc(keyPermissions, caller.MaySome)
	if mayUseKeys {
		limit = cmp.Or(r.maxBody, limit)
	}

	body, err := in.ReadAll(limit)
	_, tooLong := errors.AsType[*http.MaxBytesError](err)
	switch {
	case bodies.Refused(err):
		return nil, err
	case tooLong && r.maxBody > limit:
		return nil, kms.Refuse(refusal.Denied, "permission denied: %s has no role that may use a key", caller.Requester())
	case err != nil:
		return nil, kms.Refuse(refusal.Invalid, "the body is incomplete, or longer than %d bytes", limit)
	}

	body = bytes.TrimSpace(textfile.Text(body))
	if strings.HasPrefix(request.Header.Get("Content-Type"), "application/x-www-form-urlencoded") && formStart.Match(body) {
		return formAsJSON(body)
	}
	return body, nil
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
