package sigv4_test

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"chancery/web/compat/sigv4"
)

var now = time.Date(2027, 1, 2, 3, 4, 5, 0, time.UTC)

// signed returns a request that AWS's own library has signed.
func signed(t testing.TB) *http.Request {
	r := httptest.NewRequest("POST", "https://ca.example:8443/", strings.NewReader("{}"))
	r.Header = http.Header{"X-Amz-Target": {"TrentService.Encrypt"}, "X-Amz-Other": {"a   b", "c"}}
	err := v4.NewSigner().SignHTTP(t.Context(), aws.Credentials{AccessKeyID: "ID", SecretAccessKey: "secret"}, r,
		fmt.Sprintf("%x", sha256.Sum256([]byte("{}"))), "kms", "eu-west-1", now)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func valid(r *http.Request, body, service string, at time.Time) bool {
	s, err := sigv4.Parse(r, []byte(body), service, at, time.Minute)
	return err == nil && s.MadeWith("secret")
}

func TestVerify(t *testing.T) {
	r := signed(t)
	if !valid(r, "{}", "kms", now) {
		t.Fatal("a good signature is refused")
	}
	if valid(r, "[]", "kms", now) || valid(r, "{}", "s3", now) || valid(r, "{}", "kms", now.Add(time.Hour)) ||
		valid(r, "{}", "kms", now.Add(-time.Hour)) {
		t.Error("it holds for another body, service or time")
	}

	for name, change := range map[string]func(){
		"host":      func() { r.Host = "ca.example" },
		"path":      func() { r.URL.Path = "/other" },
		"query":     func() { r.URL.RawQuery = "a" },
		"operation": func() { r.Header.Set("X-Amz-Target", "TrentService.Decrypt") },
	} {
		r = signed(t)
		if change(); valid(r, "{}", "kms", now) {
			t.Errorf("it holds for another %s", name)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(signed(f).Header.Get("Authorization"), "20270102T030405Z")
	f.Fuzz(func(t *testing.T, authorization, date string) {
		r := signed(t)
		r.Header["Authorization"], r.Header["X-Amz-Date"] = []string{authorization}, []string{date}
		if valid(r, "other", "kms", now) {
			t.Error("a body that nobody signed is accepted")
		}
	})
}
