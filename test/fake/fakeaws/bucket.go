package fakeaws

import (
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Objects returns the paths of the objects, with the bucket's name, in order.
func (a *Account) Objects() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Sorted(maps.Keys(a.objects))
}

// LastHeader returns the header of the last request to the bucket.
func (a *Account) LastHeader() http.Header {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.last
}

// serveObject is a bucket with Object Lock, whose policy requires signed content.
func (a *Account) serveObject(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // a short body fails its checksum
	refuse := func(status int, code string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>The stand-in refuses the request.</Message></Error>", code)
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	a.last = r.Header

	if status, code := a.authenticate(r, body); code != "" {
		refuse(status, code)
		return
	}

	checksum := md5.Sum(body)
	object, exists := a.objects[r.URL.Path]
	switch {
	case r.Method == http.MethodPut && r.Header.Get("Content-MD5") != base64.StdEncoding.EncodeToString(checksum[:]):
		refuse(http.StatusBadRequest, "InvalidRequest")
	case r.Method == http.MethodPut && r.Header.Get("If-None-Match") != "" && r.Header.Get("If-None-Match") != "*":
		refuse(http.StatusNotImplemented, "NotImplemented")
	case r.Method == http.MethodPut && r.Header.Get("If-None-Match") == "*" && exists:
		refuse(http.StatusPreconditionFailed, "PreconditionFailed")
	case r.Method == http.MethodPut:
		a.objects[r.URL.Path] = body
	case r.URL.Query().Get("list-type") == "2":
		a.list(w, r)
	case exists:
		_, _ = w.Write(object)
	default:
		refuse(http.StatusNotFound, "NoSuchKey")
	}
}

// listPage is small, so that a client must follow the pages. Amazon may return fewer keys than were asked for.
const listPage = 2

// list answers ListObjectsV2 (S3 API reference) for the bucket in the path.
func (a *Account) list(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	prefix, delimiter := query.Get("prefix"), query.Get("delimiter")

	var found []string
	for name := range a.objects {
		rest, ok := strings.CutPrefix(name, strings.TrimSuffix(r.URL.Path, "/")+"/"+prefix)
		if folder, _, below := strings.Cut(rest, delimiter); below && delimiter != "" {
			rest = folder + delimiter
		}
		if ok && prefix+rest > max(query.Get("continuation-token"), query.Get("start-after")) {
			found = append(found, prefix+rest)
		}
	}
	slices.Sort(found)
	found = slices.Compact(found)

	fmt.Fprint(w, "<ListBucketResult>")
	if len(found) > listPage {
		found = found[:listPage]
		fmt.Fprintf(w, "<IsTruncated>true</IsTruncated><NextContinuationToken>%s</NextContinuationToken>", found[listPage-1])
	}
	for _, key := range found {
		if delimiter != "" && strings.HasSuffix(key, delimiter) {
			fmt.Fprintf(w, "<CommonPrefixes><Prefix>%s</Prefix></CommonPrefixes>", key)
		} else {
			fmt.Fprintf(w, "<Contents><Key>%s</Key></Contents>", key)
		}
	}
	fmt.Fprint(w, "</ListBucketResult>")
}

var authorization = regexp.MustCompile(`^AWS4-HMAC-SHA256 Credential=([^/]+)/([^,]+), ?SignedHeaders=([^,]+), ?Signature=(\w+)$`)

// authenticate checks Signature Version 4 without the library under test. It returns the refusal, if there is one.
func (a *Account) authenticate(r *http.Request, body []byte) (status int, code string) {
	parts := authorization.FindStringSubmatch(r.Header.Get("Authorization"))
	if parts == nil {
		return http.StatusForbidden, "AccessDenied"
	}
	key := a.keys[parts[1]]

	switch {
	case key == nil || key.Token != r.Header.Get("X-Amz-Security-Token"):
		return http.StatusForbidden, "InvalidAccessKeyId"
	case time.Now().After(key.Expires):
		return http.StatusBadRequest, "ExpiredToken"
	}

	if !SignedWith(r, body, key.Secret) {
		return http.StatusForbidden, "SignatureDoesNotMatch"
	}
	return http.StatusOK, ""
}

// Caller returns the access key and the Region that a request's signature names, without checking the signature.
func Caller(r *http.Request) (accessKeyID, region string) {
	parts := authorization.FindStringSubmatch(r.Header.Get("Authorization"))
	if parts == nil {
		return "", ""
	}

	_, afterDate, _ := strings.Cut(parts[2], "/")
	region, _, _ = strings.Cut(afterDate, "/")
	return parts[1], region
}

// SignedWith reports whether a request was signed with a secret access key.
func SignedWith(r *http.Request, body []byte, secretKey string) bool {
	parts := authorization.FindStringSubmatch(r.Header.Get("Authorization"))
	if parts == nil {
		return false
	}
	scope, signedHeaders, signature := parts[2], parts[3], parts[4]

	secret := []byte("AWS4" + secretKey)
	for part := range strings.SplitSeq(scope, "/") {
		secret = mac(secret, part)
	}
	request := sha256.Sum256([]byte(canonicalRequest(r, signedHeaders, body)))
	toSign := fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", r.Header.Get("X-Amz-Date"), scope, request)
	return fmt.Sprintf("%x", mac(secret, toSign)) == signature
}

// canonicalRequest encodes the path again, as S3 does: all but the unreserved characters and the slashes, whatever was sent.
func canonicalRequest(r *http.Request, signedHeaders string, body []byte) string {
	path := strings.NewReplacer("+", "%20", "%2F", "/").Replace(url.QueryEscape(r.URL.Path))
	lines := []string{r.Method, path, r.URL.RawQuery}

	header := r.Header.Clone()
	header.Set("Host", r.Host)
	for name := range strings.SplitSeq(signedHeaders, ";") {
		lines = append(lines, name+":"+header.Get(name))
	}

	return strings.Join(append(lines, "", signedHeaders, fmt.Sprintf("%x", sha256.Sum256(body))), "\n")
}

func mac(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}
