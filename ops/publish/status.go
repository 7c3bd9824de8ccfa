package publish

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"chancery/audit"
)

// ErrAbsent is an [ErrNothing] of which the target says that the file does not exist.
var ErrAbsent = errors.New("no such file")

// ErrCredentialsRejected means that an object store does not know the credentials, or that they have expired.
var ErrCredentialsRejected = errors.New("the credentials were rejected")

// unreadable are the statuses of a GET that say that no file is there, or that this target never lets
// one be read. Others, like 503 of a busy store, say nothing about the file.
var unreadable = []int{
	http.StatusNotFound, http.StatusGone, http.StatusUnauthorized, http.StatusForbidden, http.StatusMethodNotAllowed,
	http.StatusNotImplemented,
}

// rejections are the codes of [ErrCredentialsRejected] (Amazon S3, "Error responses"). The last is MinIO's for a wrong session token.
var rejections = []string{
	"ExpiredToken", "InvalidToken", "TokenRefreshRequired", "InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidTokenId",
}

// denials are the statuses that other credentials may remedy, whatever code a store has for them.
var denials = []int{http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden}

// statusError is an unsuccessful status.
type statusError struct {
	method string
	status int

	// An object store adds these. They tell a wrong key from a wrong clock, region or form of the URL.
	code, message string
}

func (a *statusError) Error() string {
	text := fmt.Sprintf("it answered %s with status %d (%s)", a.method, a.status, http.StatusText(a.status))
	if a.code == "" {
		return text
	}
	return text + ": " + audit.Text(a.code+": "+a.message, 300)
}

// Is finds [ErrCredentialsRejected], and in the answer to a GET also [ErrNothing] and [ErrAbsent].
func (a *statusError) Is(target error) bool {
	switch target {
	case ErrCredentialsRejected:
		return slices.Contains(rejections, a.code)
	case ErrNothing:
		// The next request may have better credentials, and would then replace a file that nobody has looked at.
		rejected := slices.Contains(rejections, a.code)
		return a.method == http.MethodGet && slices.Contains(unreadable, a.status) && !rejected
	case ErrAbsent:
		return a.method == http.MethodGet && a.status == http.StatusNotFound && a.code != "NoSuchBucket"
	}
	return false
}

// withoutURL returns the cause of a request's failure. A timeout keeps its URL, because it does not name the host otherwise.
func withoutURL(err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok && !failed.Timeout() {
		return failed.Err
	}
	return err
}
