// Package sigv4 verifies AWS Signature Version 4 in the Authorization header, as AWS's IAM guide describes it. The requests that
// it is for have no query, and paths that need no escaping.
package sigv4

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	algorithm  = "AWS4-HMAC-SHA256"
	timeLayout = "20060102T150405Z"
)

// Errors of [Parse]. They depend on the request alone, and so reveal nothing about credentials.
var (
	ErrMalformed = errors.New("the request needs an Authorization header of AWS Signature Version 4 that signs Host and X-Amz-Date")
	ErrSkew      = errors.New("Signature expired") // SDKs correct their clock when they read these words
)

// Signature is a request's signature with what it is over.
type Signature struct {
	KeyID, Region string
	scope         []string
	toSign        string
	value         []byte
}

// Parse reads the signature of a request to a service.
func Parse(r *http.Request, body []byte, service string, now time.Time, skew time.Duration) (*Signature, error) {
	list, ok := strings.CutPrefix(r.Header.Get("Authorization"), algorithm+" ")
	fields := map[string]string{}
	for field := range strings.SplitSeq(list, ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(field), "=")
		fields[name] = value
	}

	credential := strings.Split(fields["Credential"], "/")
	signed := strings.Split(fields["SignedHeaders"], ";")
	date := r.Header.Get("X-Amz-Date")
	at, badDate := time.Parse(timeLayout, date)
	value, badValue := hex.DecodeString(fields["Signature"])
	switch {
	case !ok, badDate != nil, badValue != nil, len(credential) != 5, len(signed) > 32, r.URL.RawQuery != "",
		!slices.Contains(signed, "host"), !slices.Contains(signed, "x-amz-date"):
		return nil, ErrMalformed
	case r.Header.Get("X-Amz-Target") != "" && !slices.Contains(signed, "x-amz-target"):
		return nil, fmt.Errorf("%w, and X-Amz-Target", ErrMalformed)
	case credential[1] != date[:8], !isRegion(credential[2]), credential[3] != service, credential[4] != "aws4_request":
		return nil, fmt.Errorf("%w, with the scope DATE/REGION/%s/aws4_request", ErrMalformed, service)
	case now.Sub(at).Abs() > skew:
		return nil, fmt.Errorf("%w: %s is more than %v from the server's time %s; check the clock",
			ErrSkew, at.Format(timeLayout), skew, now.UTC().Format(timeLayout))
	}

	canonical := append(make([]byte, 0, 512), r.Method+"\n"+r.URL.EscapedPath()+"\n\n"...)
	for _, name := range signed {
		canonical = append(canonical, name+":"+headerValue(r, name)+"\n"...)
	}

	canonical = append(canonical, "\n"+fields["SignedHeaders"]+"\n"...)
	bodySum := sha256.Sum256(body)
	sum := sha256.Sum256(hex.AppendEncode(canonical, bodySum[:]))
	return &Signature{KeyID: credential[0], Region: credential[2], scope: credential[1:], value: value,
		toSign: algorithm + "\n" + date + "\n" + strings.Join(credential[1:], "/") + "\n" + hex.EncodeToString(sum[:])}, nil
}

func isRegion(s string) bool {
	return s != "" && len(s) <= 64 && strings.Trim(s, "abcdefghijklmnopqrstuvwxyz0123456789-") == ""
}

func headerValue(r *http.Request, name string) string {
	switch name { // net/http keeps these apart
	case "host":
		return r.Host
	case "content-length":
		return strconv.FormatInt(r.ContentLength, 10)
	}
	return strings.Join(strings.Fields(strings.Join(r.Header.Values(name), ",")), " ")
}

// MadeWith reports whether a secret access key made the signature.
func (s *Signature) MadeWith(secret string) bool {
	key := []byte("AWS4" + secret)
	for _, step := range append(slices.Clip(s.scope), s.toSign) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(step))
		key = mac.Sum(nil)
	}
	return hmac.Equal(key, s.value)
}
