package externalkms_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"chancery/internal/awsauth"
	"chancery/kms/blob"
	"chancery/kms/externalkms"
	"chancery/test/fake/fakeaws"
	"chancery/test/kit/expect"
)

func TestAWSIsCalledWithARole(t *testing.T) {
	account := fakeaws.New(t)
	kms := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		expect.Contains(t, "the session token", r.Header.Get("X-Amz-Security-Token"), "session-")
		expect.Contains(t, "the signature", r.Header.Get("Authorization"), "/eu-central-1/kms/aws4_request")
		io.WriteString(w, `{"CiphertextBlob": "c2VhbGVk"}`)
	}))
	defer kms.Close()

	t.Setenv(externalkms.AWSAddress, kms.URL)
	t.Setenv("AWS_REGION", "eu-central-1")
	key, err := externalkms.AWS("alias/next")
	if err != nil {
		t.Fatal(err)
	}

	_, err = key.Encrypt(t.Context(), []byte("text"), blob.Binding{})
	expect.ErrorIs(t, "Encrypt without credentials", err, awsauth.ErrMissing)

	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", account.URL+fakeaws.AgentPath)
	t.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN", fakeaws.IdentityToken)
	ciphertext, err := key.Encrypt(t.Context(), []byte("text"), blob.Binding{})
	expect.Outcome(t, "Encrypt with the role of a task", err, "")
	expect.Equal(t, "the ciphertext", ciphertext, "c2VhbGVk")
}
