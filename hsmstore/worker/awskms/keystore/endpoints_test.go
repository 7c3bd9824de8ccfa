package keystore

import (
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"chancery/hsmstore/awskms"
	"chancery/test/fake/fakeaws"
	"chancery/test/kit/expect"
)

const anAccessKey = "TESTSIGNERACCESSKEY1:SecretOfEveryTestAccessKey"

func settingsWith(t *testing.T, variables ...string) awskms.Settings {
	s, err := awskms.Parse(append(variables, "CHANCERY_KMS_TOKEN=test", "CHANCERY_KMS_REGIONS=us-east-1"))
	expect.ErrorIs(t, "Parse", err, nil)
	return s
}

// hostRecorder is an HTTP client that sends nothing.
type hostRecorder struct{ host string }

func (h *hostRecorder) Do(r *http.Request) (*http.Response, error) {
	h.host = r.URL.Host
	return nil, errors.New("the test sends nothing")
}

func TestVariablesChooseTheEndpoint(t *testing.T) {
	for variable, want := range map[string]string{
		"AWS_USE_FIPS_ENDPOINT=false":     "kms.us-east-1.amazonaws.com",
		"AWS_USE_FIPS_ENDPOINT=true":      "kms-fips.us-east-1.amazonaws.com",
		"AWS_USE_DUALSTACK_ENDPOINT=TRUE": "kms.us-east-1.api.aws",
	} {
		r := newRegion("us-east-1", settingsWith(t, variable), login{accessKeyID: "id", secret: "secret"}, nil, DefaultTiming)

		var recorder hostRecorder
		_, err := r.client.ListAliases(t.Context(), nil, func(o *kms.Options) { o.HTTPClient = &recorder })
		expect.Error(t, "ListAliases", err, "the test sends nothing")
		expect.Equal(t, "the host with "+variable, recorder.host, want)
	}
}

func TestBundleHasTheRoots(t *testing.T) {
	service := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") }))
	defer service.Close()
	account := fakeaws.Start(t)

	for bundle, reason := range map[string]string{
		account.Write(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: service.Certificate().Raw}))): "",

		"":                                   "unknown authority",
		account.Write("text"):                "has no PEM certificate",
		filepath.Join(t.TempDir(), "absent"): "no such file",
	} {
		settings := settingsWith(t, "AWS_ENDPOINT_URL="+service.URL, "AWS_CA_BUNDLE="+bundle)
		expect.Outcome(t, "Open", errorOf(Open(t.Context(), settings, anAccessKey, DefaultTiming)), reason)
	}
}

func TestEveryCallToSTSHasItsRegion(t *testing.T) {
	account := fakeaws.New(t)
	calls := make(chan string, 100)
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		calls <- r.FormValue("Action") + " " + filepath.Clean(r.URL.Path)
		r.URL.Path = "/"
		account.ServeHTTP(w, r)
	}))
	defer service.Close()

	endpoint := service.URL + "/{region}"
	t.Setenv("AWS_ENDPOINT_URL_STS", endpoint)
	t.Setenv("AWS_ROLE_ARN", fakeaws.Role)
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", account.Write(fakeaws.IdentityToken))

	signer := login{role: "arn:aws:iam::111122223333:role/signer", externalID: "secret"}
	provider := signer.provider("us-east-1", settingsWith(t, "AWS_ENDPOINT_URL_STS="+endpoint), nil, service.Client())
	expect.Error(t, "Retrieve", errorOf(provider.Retrieve(t.Context())), "AssumeRole")
	expect.Equal(t, "the calls", []string{<-calls, <-calls}, []string{"AssumeRoleWithWebIdentity /us-east-1", "AssumeRole /us-east-1"})
}
