package publish_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"chancery/ops/publish"
	"chancery/test/fake/fakeaws"
	"chancery/test/kit/expect"
)

// behind returns a bucket of an account, whose requests go to a handler.
func behind(t *testing.T, account *fakeaws.Account, handler http.HandlerFunc) *publish.S3 {
	store := httptest.NewServer(handler)
	t.Cleanup(store.Close)

	key := account.NewUserKey()
	secret := func() (string, error) { return key.Secret, nil }
	return withoutKey(t, publish.Bucket{Endpoint: store.URL, Region: "auto", Name: "pki", AccessKey: key.ID, SecretKey: secret}, loopback())
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>No.</Message></Error>", code)
}

func TestEveryRequestSurvivesOneFailure(t *testing.T) {
	type fault = func(http.ResponseWriter, *http.Request, *fakeaws.Account)
	for name, fail := range map[string]fault{
		"SlowDown":   func(w http.ResponseWriter, _ *http.Request, _ *fakeaws.Account) { refuse(w, 503, "SlowDown") },
		"status 429": func(w http.ResponseWriter, _ *http.Request, _ *fakeaws.Account) { refuse(w, 429, "OfAnotherStore") },
		"a conflict": func(w http.ResponseWriter, _ *http.Request, _ *fakeaws.Account) {
			refuse(w, 409, "ConditionalRequestConflict")
		},
		"a lost answer": func(w http.ResponseWriter, r *http.Request, account *fakeaws.Account) {
			account.ServeHTTP(httptest.NewRecorder(), r)
			if r.Method == http.MethodGet {
				w.Header().Set("Content-Length", "100") // the connection breaks within the body
				return
			}
			refuse(w, 500, "InternalError")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			account := fakeaws.Start(t)
			var failsNext atomic.Bool
			s3 := behind(t, account, func(w http.ResponseWriter, r *http.Request) {
				if failsNext.Swap(false) {
					fail(w, r, account)
					return
				}
				account.ServeHTTP(w, r)
			})

			failsNext.Store(true)
			expect.Outcome(t, "Create", s3.Create(t.Context(), aFile), "")

			failsNext.Store(true)
			content, err := s3.Get(t.Context(), aFile.Name)
			expect.Outcome(t, "Get", err, "")
			expect.Equal(t, "the file", content, aFile.Bytes)

			failsNext.Store(true)
			names, err := s3.List(t.Context(), "")
			expect.Outcome(t, "List", err, "")
			expect.Equal(t, "the names", names, []string{aFile.Name})
		})
	}
}

func TestCreateNeverReplacesAFile(t *testing.T) {
	account := fakeaws.Start(t)
	s3 := behind(t, account, account.ServeHTTP)
	other := publish.File{Name: aFile.Name, Bytes: []byte("another")}

	expect.Outcome(t, "Create", s3.Create(t.Context(), aFile), "")
	expect.Equal(t, "If-None-Match", account.LastHeader().Get("If-None-Match"), "*")
	expect.Error(t, "Create with other content", s3.Create(t.Context(), other), "exists already with other content")
	expect.Outcome(t, "Put with other content", s3.Put(t.Context(), other), "")
}

func TestCreateSuitsAStoreWithoutConditionalWrites(t *testing.T) {
	account := fakeaws.Start(t)
	var refusals atomic.Int32
	s3 := behind(t, account, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("If-None-Match") != "" {
			refusals.Add(1)
			refuse(w, http.StatusNotImplemented, "NotImplemented")
			return
		}
		account.ServeHTTP(w, r)
	})

	for _, name := range []string{"first", "second"} {
		expect.Outcome(t, "Create", s3.Create(t.Context(), publish.File{Name: name}), "")
	}
	expect.Equal(t, "the refusals", refusals.Load(), 1)
}

func TestListAfterReturnsOnePage(t *testing.T) {
	account := fakeaws.Start(t)
	s3 := behind(t, account, account.ServeHTTP)
	for _, name := range []string{"a/1", "a/2", "a/3", "a/4", "b/5"} {
		expect.Outcome(t, "Create", s3.Create(t.Context(), publish.File{Name: name}), "")
	}

	for after, want := range map[string]string{"": "[1 2] true", "1": "[2 3] true", "3": "[4] false", "4": "[] false"} {
		names, more, err := s3.ListAfter(t.Context(), "a", after)
		expect.Outcome(t, "ListAfter", err, "")
		expect.Equal(t, "the page after "+after, fmt.Sprint(names, more), want)
	}
}
