package bodies_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery/admin"
	"chancery/ca/clienterror"
	"chancery/web/bodies"
)

const mib = 1 << 20

func account(name string) admin.Principal {
	return admin.Principal{Kind: admin.ByServiceAccount, Name: name}
}

func pod(role, serviceAccount string) admin.Principal {
	return admin.Principal{Kind: admin.ByLogin, Name: "cluster/" + role + "/shop/" + serviceAccount}
}

// open returns a body of so many bytes, which its request announces or not.
func open(b *bodies.Budget, caller admin.Principal, size int, announced bool) *bodies.Body {
	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(strings.Repeat(" ", size)))
	if !announced {
		r.ContentLength = -1
	}
	return b.Open(httptest.NewRecorder(), r, caller)
}

// upload starts the upload of a file, and leaves it in progress.
func upload(b *bodies.Budget, caller admin.Principal) (*bodies.Body, error) {
	body := open(b, caller, 1, true)
	_, err := body.File(body, 1).Read(make([]byte, 1))
	return body, err
}

// fill starts uploads until one is refused, and returns how many were admitted.
func fill(b *bodies.Budget, caller func(n int) admin.Principal) (n int) {
	for ; ; n++ {
		if _, err := upload(b, caller(n)); err != nil {
			return n
		}
	}
}

func wantRefusal(t *testing.T, err error, cause string) {
	t.Helper()
	if told := clienterror.For(err); !bodies.Refused(err) || !strings.Contains(told.Message, cause) {
		t.Errorf("got %v, answered as %q; want a refusal that names %q", err, told.Message, cause)
	}
}

func TestEachCallerGetsHalfOfWhatTheOthersLeave(t *testing.T) {
	b := bodies.New(bodies.Limits{WithRole: bodies.Size{Disk: mib, Files: 128}})
	for _, c := range []struct {
		who    string
		caller func(n int) admin.Principal
		want   int
	}{
		{"one account with many tokens", func(n int) admin.Principal {
			return admin.Principal{Kind: admin.ByServiceAccount, Name: "ci", Credential: fmt.Sprint(n), Short: true}
		}, 64},
		{"the pods of one service account", func(int) admin.Principal { return pod("web", "cart") }, 16},
		{"ever new service accounts of that role", func(n int) admin.Principal { return pod("web", fmt.Sprint(n)) }, 16},
		{"ever new builds of a CI system", func(n int) admin.Principal {
			return admin.Principal{Kind: admin.ByLogin, Name: fmt.Sprint("ci/sign/branch-", n)}
		}, 16},
		{"a newcomer", func(int) admin.Principal { return account("release") }, 8},
	} {
		if got := fill(b, c.caller); got != c.want {
			t.Errorf("%s got %d slots, want %d", c.who, got, c.want)
		}
	}
}

func TestAllCallersTogetherStayWithinTheBudget(t *testing.T) {
	b := bodies.New(bodies.Limits{WithRole: bodies.Size{Disk: mib, Files: 128}})
	if got := fill(b, func(n int) admin.Principal { return account(fmt.Sprint(n)) }); got != 128 {
		t.Errorf("%d accounts got a slot, want 128", got)
	}
}

func TestMemoryIsChargedWhetherOrNotTheLengthIsAnnounced(t *testing.T) {
	for _, announced := range []bool{true, false} {
		b := bodies.New(bodies.Limits{WithRole: bodies.Size{Memory: 4 * mib}})
		first := open(b, account("app"), 3*mib, announced)
		if got, err := first.ReadAll(3 * mib); err != nil || len(got) != 3*mib {
			t.Fatalf("the only request, above its share: got %d bytes and %v, want all", len(got), err)
		}

		_, err := open(b, account("app"), mib/2, announced).ReadAll(mib)
		wantRefusal(t, err, "memory")
		if _, err := open(b, account("app"), bodies.Small, announced).ReadAll(mib); err != nil {
			t.Errorf("a small body: got %v, want it to be free", err)
		}

		first.Close()
		if _, err := open(b, account("app"), mib/2, announced).ReadAll(mib); err != nil {
			t.Errorf("after the first request has ended: got %v, want room", err)
		}

		_, err = open(b, account("other"), mib+1, announced).ReadAll(mib)
		if _, long := errors.AsType[*http.MaxBytesError](err); !long {
			t.Errorf("a body above the route's limit: got %v, want a MaxBytesError", err)
		}
	}
}

func TestAFileIsChargedToTheDiskAndNotToMemory(t *testing.T) {
	for _, size := range []int64{2 * mib, -1} {
		b := bodies.New(bodies.Limits{WithRole: bodies.Size{Disk: 4 * mib, Files: 10}})
		send := func() error {
			body := open(b, account("ci"), 2*mib, size > 0)
			_, err := io.Copy(io.Discard, body.File(body, size))
			return err
		}

		if err := send(); err != nil {
			t.Fatalf("the first file of size %d: got %v, want room", size, err)
		}
		wantRefusal(t, send(), "disk")
	}
}

func TestARequestWaitsForRoomButNotForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := bodies.New(bodies.Limits{WithRole: bodies.Size{Disk: mib, Files: 2}, Wait: 3 * time.Second})
		first, err := upload(b, account("ci"))
		if err != nil {
			t.Fatal(err)
		}

		_, err = upload(b, account("ci"))
		wantRefusal(t, err, "slots")

		time.AfterFunc(2*time.Second, func() { first.Close() })
		if _, err := upload(b, account("ci")); err != nil {
			t.Errorf("with room after two seconds: got %v, want it admitted", err)
		}
	})
}
