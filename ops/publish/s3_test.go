package publish_test

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/internal/awsauth"
	"chancery/internal/egress"
	"chancery/ops/publish"
	"chancery/test/fake/fakeaws"
	"chancery/test/kit/expect"
)

var aFile = publish.File{Name: "issuing.crl", Bytes: []byte("a crl")}

func withoutKey(t *testing.T, b publish.Bucket, g *egress.Guard) *publish.S3 {
	t.Helper()
	s3, err := publish.NewS3(b, g)
	if err != nil {
		t.Fatal(err)
	}
	return s3
}

// bucketOf returns the account's bucket, without a key in its settings.
func bucketOf(t *testing.T, account *fakeaws.Account) *publish.S3 {
	t.Helper()
	return withoutKey(t, publish.Bucket{Endpoint: account.URL, Region: "eu-central-1", Name: "pki"}, loopback())
}

func sharedFile(key fakeaws.Key) string {
	return fmt.Sprintf("[default]\naws_access_key_id=%s\naws_secret_access_key=%s\naws_session_token=%s\n", key.ID, key.Secret, key.Token)
}

func useVariables(t *testing.T, account *fakeaws.Account) {
	key := account.NewKey()
	t.Setenv("AWS_ACCESS_KEY_ID", key.ID)
	t.Setenv("AWS_SECRET_ACCESS_KEY", key.Secret)
	t.Setenv("AWS_SESSION_TOKEN", key.Token)
}

// roles set the variables of each way to a role, as AWS does. Every address is the stand-in's.
var roles = map[string]func(*testing.T, *fakeaws.Account){
	"web identity": func(t *testing.T, account *fakeaws.Account) {
		t.Setenv("AWS_ROLE_ARN", fakeaws.Role)
		t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", account.Write(fakeaws.IdentityToken))
	},
	"agent of a pod": func(t *testing.T, account *fakeaws.Account) {
		t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", account.URL+fakeaws.AgentPath)
		t.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", account.Write(fakeaws.IdentityToken))
	},
	"instance": func(t *testing.T, account *fakeaws.Account) {
		t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", account.URL)
		t.Setenv("AWS_EC2_METADATA_DISABLED", "false")
	},
}

func TestRolesAreRenewedBeforeTheyEnd(t *testing.T) {
	for name, use := range roles {
		t.Run(name, func(t *testing.T) {
			account := fakeaws.New(t)
			use(t, account)
			s3 := bucketOf(t, account)
			expect.Equal(t, "credentials that were fetched before the first request", account.Issued(), 0)

			account.SetLifetime(4 * time.Minute)
			expect.Outcome(t, "the first Put", s3.Put(t.Context(), aFile), "")
			account.SetLifetime(time.Hour)
			expect.Outcome(t, "Put with four minutes left", s3.Put(t.Context(), aFile), "")
			expect.Equal(t, "credentials that were fetched", account.Issued(), 2)

			expect.Outcome(t, "Put with an hour left", s3.Put(t.Context(), aFile), "")
			expect.Equal(t, "credentials that were fetched then", account.Issued(), 2)
		})
	}
}

// AWS's library has clients of its own, and with AWS_CA_BUNDLE it insists on them.
func TestRolesAreFetchedThroughTheGuard(t *testing.T) {
	for name, use := range roles {
		t.Run(name, func(t *testing.T) {
			account := fakeaws.New(t)
			use(t, account)
			secure := httptest.NewTLSServer(account)
			defer secure.Close()
			bundle := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw})
			t.Setenv("AWS_CA_BUNDLE", account.Write(string(bundle)))

			guard := loopback()
			guard.Dial = func(context.Context, string, string) (net.Conn, error) {
				return nil, errors.New("the test's dialer refuses")
			}

			err := withoutKey(t, publish.Bucket{Endpoint: account.URL, Region: "eu-central-1"}, guard).Put(t.Context(), aFile)
			expect.ErrorIs(t, "Put", err, awsauth.ErrMissing)
			expect.Error(t, "Put", err, "the test's dialer refuses")
			expect.Equal(t, "credentials that were fetched past the guard", account.Issued(), 0)
		})
	}
}

func TestMissingCredentialsNameTheirCause(t *testing.T) {
	account := fakeaws.New(t)
	s3 := bucketOf(t, account)
	_, err := s3.Get(t.Context(), aFile.Name)
	expect.ErrorIs(t, "Get without any source", err, awsauth.ErrMissing)
	expect.Equal(t, "that error is taken for a missing file", errors.Is(err, publish.ErrNothing), false)

	token := account.Write("the token of another account")
	t.Setenv("AWS_ROLE_ARN", fakeaws.Role)
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", token)
	err = s3.Put(t.Context(), aFile)
	expect.ErrorIs(t, "Put with a token that the role does not trust", err, awsauth.ErrMissing)
	expect.ErrorIs(t, "Put with a token that the role does not trust", err, awsauth.ErrRoleRefused)
	expect.Error(t, "Put with a token that the role does not trust", err, "AccessDenied")

	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", token+".gone")
	expect.ErrorIs(t, "Put without the token's file", s3.Put(t.Context(), aFile), awsauth.ErrSourceFailed)
}

func TestVariableThatLacksItsPartnerIsNamed(t *testing.T) {
	for given, needed := range map[string]string{
		"AWS_ACCESS_KEY_ID":     "AWS_SECRET_ACCESS_KEY",
		"AWS_SECRET_ACCESS_KEY": "AWS_ACCESS_KEY_ID",
		"AWS_ROLE_ARN":          "AWS_WEB_IDENTITY_TOKEN_FILE",
	} {
		t.Run(given, func(t *testing.T) {
			account := fakeaws.New(t)
			t.Setenv(given, "something")

			err := bucketOf(t, account).Put(t.Context(), aFile)
			expect.ErrorIs(t, "Put", err, awsauth.ErrIncomplete)
			expect.Error(t, "Put", err, given+" is set without "+needed)
		})
	}
}

func TestCorrectedSecretOfTheSameKeyIsUsed(t *testing.T) {
	account := fakeaws.New(t)
	key := account.NewKey()
	mistyped := key
	mistyped.Secret += "x"
	file := account.Write(sharedFile(mistyped))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	s3 := bucketOf(t, account)

	_, err := s3.Get(t.Context(), aFile.Name)
	expect.Error(t, "Get with a wrong secret", err, "SignatureDoesNotMatch")
	expect.Equal(t, "that error is taken for a missing file", errors.Is(err, publish.ErrNothing), false)

	expect.Outcome(t, "correcting the file", os.WriteFile(file, []byte(sharedFile(key)), 0o600), "")
	expect.Outcome(t, "Put after the correction", s3.Put(t.Context(), aFile), "")
}

func TestSharedFileIsReadAgainWhateverTheStoreCallsItsRefusal(t *testing.T) {
	for _, code := range []string{"InvalidTokenId", "AccessDenied", "OfAnotherStore"} {
		account := fakeaws.New(t)
		old := account.NewKey()
		file := account.Write(sharedFile(old))
		t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)

		// The file is renewed just as the store refuses the old key.
		store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("X-Amz-Security-Token") != old.Token {
				account.ServeHTTP(w, r)
				return
			}
			expect.Outcome(t, "renewing the file", os.WriteFile(file, []byte(sharedFile(account.NewKey())), 0o600), "")
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprintf(w, "<Error><Code>%s</Code><Message>No.</Message></Error>", code)
		}))
		t.Cleanup(store.Close)

		s3 := withoutKey(t, publish.Bucket{Endpoint: store.URL, Region: "auto", Name: "pki"}, loopback())
		expect.Error(t, "Put", s3.Put(t.Context(), aFile), code)
		expect.Outcome(t, "Put after "+code, s3.Put(t.Context(), aFile), "")

		// What the old key did not get to see must not pass for missing.
		expect.Outcome(t, "going back to the old key", os.WriteFile(file, []byte(sharedFile(old)), 0o600), "")
		stale := withoutKey(t, publish.Bucket{Endpoint: store.URL, Region: "auto", Name: "pki"}, loopback())

		content, err := stale.Get(t.Context(), aFile.Name)
		expect.Outcome(t, "Get after "+code, err, "")
		expect.Equal(t, "the file after "+code, content, aFile.Bytes)
	}
}

func TestRenewedSharedFileIsReadAgain(t *testing.T) {
	account := fakeaws.New(t)
	file := account.Write(sharedFile(account.NewKey()))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	s3 := bucketOf(t, account)
	expect.Outcome(t, "Put", s3.Put(t.Context(), aFile), "")

	account.Expire()
	err := s3.Put(t.Context(), aFile)
	expect.ErrorIs(t, "Put after the end", err, publish.ErrCredentialsRejected)
	expect.Error(t, "Put after the end", err, "status 400 (Bad Request): ExpiredToken")

	expect.Outcome(t, "renewing the file", os.WriteFile(file, []byte(sharedFile(account.NewKey())), 0o600), "")
	expect.Outcome(t, "Put after the renewal", s3.Put(t.Context(), aFile), "")
}

// Such a program would get the server's environment, and its output would be quoted in errors.
func TestCredentialProcessIsNotRun(t *testing.T) {
	account := fakeaws.New(t)
	trace := filepath.Join(t.TempDir(), "ran")
	t.Setenv("AWS_CONFIG_FILE", account.Write("[default]\ncredential_process = touch "+trace+"\n"))

	expect.Error(t, "Put", bucketOf(t, account).Put(t.Context(), aFile), "which Chancery does not run")
	_, err := os.Stat(trace)
	expect.ErrorIs(t, "looking for what the program would write", err, os.ErrNotExist)
}

func TestEveryPathIsSignedAsS3EncodesIt(t *testing.T) {
	for _, c := range []struct{ path, bucket, prefix, want string }{
		{"", "pki", "env=prod/", "/pki/env=prod/issuing.crl"},
		{"", "pki", "a+b@c,d;e:f&g$h!'(i)*", "/pki/a+b@c,d;e:f&g$h!'(i)*/issuing.crl"},
		{"", "pki", "/a b//認証局?#", "/pki/a b/認証局?#/issuing.crl"},
		{"", "pki", "100%25", "/pki/100%/issuing.crl"},
		{"", "tenant:Old_Name", "", "/tenant:Old_Name/issuing.crl"},
		{"", "", "", "/issuing.crl"},
		{"/storage/v=1/", "pki", "crl", "/storage/v=1/pki/crl/issuing.crl"},
	} {
		account := fakeaws.New(t)
		useVariables(t, account)
		settings := publish.Bucket{Endpoint: account.URL + c.path, Region: "my_region", Name: c.bucket, Prefix: c.prefix}
		s3 := withoutKey(t, settings, loopback())

		_, err := s3.Get(t.Context(), aFile.Name)
		expect.ErrorIs(t, "Get before Put of "+c.want, err, publish.ErrAbsent)
		expect.Outcome(t, "Put of "+c.want, s3.Put(t.Context(), aFile), "")
		expect.Equal(t, "the objects", account.Objects(), []string{c.want})

		back, err := s3.Get(t.Context(), aFile.Name)
		expect.Outcome(t, "Get of "+c.want, err, "")
		expect.Equal(t, "what came back", back, aFile.Bytes)
	}
}

// Left to itself, the library sends a large file under TLS in ways that many other stores refuse.
func TestUploadsSuitOtherStores(t *testing.T) {
	account := fakeaws.New(t)
	useVariables(t, account)
	secure := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		expect.Equal(t, "the query", r.URL.RawQuery, "")
		account.ServeHTTP(w, r)
	}))
	defer secure.Close()

	guard := loopback()
	guard.Roots = x509.NewCertPool()
	guard.Roots.AddCert(secure.Certificate())
	s3 := withoutKey(t, publish.Bucket{Endpoint: secure.URL, Region: "auto", Name: "pki"}, guard)
	expect.Outcome(t, "Put", s3.Put(t.Context(), publish.File{Name: "entries.bin", Bytes: make([]byte, 3<<20)}), "")

	header := account.LastHeader()
	expect.Contains(t, "Authorization", header.Get("Authorization"), "/auto/s3/aws4_request")
	expect.Lacks(t, "Authorization", header.Get("Authorization"), "accept-encoding")
	for name := range header {
		if name == "Expect" || name == "Content-Encoding" || name == "Cache-Control" || strings.Contains(name, "Checksum") {
			t.Errorf("the upload has the header %s, want none", name)
		}
	}
}

func TestBucketsThatAreRefused(t *testing.T) {
	secret := func() (string, error) { return "secret", nil }
	for reason, b := range map[string]publish.Bucket{
		"region: it is missing":     {Endpoint: "https://s3.test"},
		"access_key: it is missing": {Endpoint: "https://s3.test", Region: "auto", SecretKey: secret},
		"write the percent sign":    {Endpoint: "https://s3.test", Region: "auto", Prefix: "100%"},
		"not a valid bucket name":   {Endpoint: "https://s3.test", Region: "auto", Name: "a/b"},
	} {
		_, err := publish.NewS3(b, loopback())
		expect.Error(t, "NewS3", err, reason)
	}
}

// NewS3 contacts nothing.
func TestOnlyWhatAmazonWouldAlwaysRefuseIsAMistake(t *testing.T) {
	for _, c := range []struct{ host, region, bucket, prefix, refusal string }{
		{"s3.eu-central-1.amazonaws.com", "eu-central-1", "pki", "", ""},
		{"s3.eu-central-1.amazonaws.com", "eu-central-1", "arn:aws:s3:::pki", "", "is an ARN"},
		{"s3.eu-central-1.amazonaws.com", "eu-central-1", "", "", "bucket: it is missing"},
		{"s3.amazonaws.com", "us-east-1", "", "/", "bucket: it is missing"},
		{"s3.eu-central-1.amazonaws.com", "eu-central-1", "", "pki/crl", ""},
		{"s3.eu-central-1.amazonaws.com/pki", "eu-central-1", "", "", ""},
		{"pki.s3.eu-central-1.amazonaws.com", "eu-central-1", "", "", ""},
		{"pki.s3.amazonaws.com", "eu-central-1", "", "", ""},
		{"s3.eu-central-1.amazonaws.com", "us-east-1", "pki", "", "the endpoint is in eu-central-1"},
		{"pki.s3.dualstack.eu-west-1.amazonaws.com", "us-east-1", "", "", "the endpoint is in eu-west-1"},
		{"s3-fips.us-gov-west-1.amazonaws.com", "us-east-1", "pki", "", "the endpoint is in us-gov-west-1"},
		{"s3-external-1.amazonaws.com", "us-east-1", "pki", "", ""},
		{"s3.eu-central-1.store.test", "us-east-1", "", "", ""},
	} {
		settings := publish.Bucket{Endpoint: "https://" + c.host, Region: c.region, Name: c.bucket, Prefix: c.prefix}
		s3, err := publish.NewS3(settings, loopback())
		if err == nil {
			err = s3.Mistake()
		}
		expect.Outcome(t, fmt.Sprint("NewS3 of ", c), err, c.refusal)
	}
}

func TestListFollowsPagesBelowThePrefix(t *testing.T) {
	account := fakeaws.New(t)
	useVariables(t, account)
	top := bucketOf(t, account)
	for _, name := range []string{"ca one/a/1", "ca one/a/2", "ca one/b/1", "ca one/c/1", "ca one/file", "ca one-other/d/1"} {
		expect.Outcome(t, "Put", top.Put(t.Context(), publish.File{Name: name}), "")
	}

	below := withoutKey(t, publish.Bucket{Endpoint: account.URL, Region: "eu-central-1", Name: "pki", Prefix: "ca one/"}, loopback())
	for _, c := range []struct {
		in     *publish.S3
		folder string
		want   []string
	}{
		{top, "", []string{"ca one", "ca one-other"}}, {below, "", []string{"a", "b", "c", "file"}},
		{below, "a", []string{"1", "2"}}, {below, "absent", nil},
	} {
		got, err := c.in.List(t.Context(), c.folder)
		expect.Outcome(t, "List", err, "")
		slices.Sort(got)
		expect.Equal(t, "List of "+c.folder, got, c.want)
	}
}
