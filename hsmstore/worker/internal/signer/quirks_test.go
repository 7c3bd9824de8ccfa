package signer

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/audit/logformat"
	"chancery/hsmstore/device"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
	"chancery/hsmstore/worker/internal/tokentest"
	"chancery/test/kit/expect"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func quirksOf(t *testing.T, w *worker) *tokentest.Quirks {
	return tokentest.Intercept(t, token.FunctionList(w.token.Module))
}

// keepRuntimeSettings undoes what a worker changes for its whole process.
func keepRuntimeSettings(t *testing.T) {
	threads := runtime.GOMAXPROCS(0)
	percent := debug.SetGCPercent(100)
	t.Cleanup(func() {
		runtime.GOMAXPROCS(threads)
		debug.SetGCPercent(percent)
	})
}

func TestWorkerThatCannotAnswerEndsInOrder(t *testing.T) {
	first := workerWithToken(t)
	quirks := quirksOf(t, first)
	info := must(first.token.Module.GetTokenInfo(first.token.Slot))
	p := starting(t, first.token.Module).child
	p.Setup.Profile = &device.Profile{Manufacturer: info.ManufacturerID, Model: info.Model, Sessions: 16}

	released := make(chan struct{})
	quirks.Handle(tokentest.CloseAllSessions, func(tokentest.Call) pkcs11.Error {
		close(released)
		return pkcs11.CKR_OK
	})

	// The server sends one request, and reads nothing.
	ends := must(syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0))
	check(t, syscall.Close(ends[1]))
	p.Conn = must(protocol.SocketOf(os.NewFile(uintptr(ends[0]), "socket")))
	defer p.Conn.Close()
	silence, server := io.Pipe()
	defer server.Close()
	load := protocol.FinishFrame(append(protocol.NewFrame(1, protocol.OpLoad, 0), "{}"...))
	p.Reader = bufio.NewReader(io.MultiReader(bytes.NewReader(load), silence))

	keepRuntimeSettings(t)
	runtime.GOMAXPROCS(2)
	err := Main(p)
	<-released

	expect.ErrorIs(t, "Main", err, syscall.EPIPE)
	if fault, _ := errors.AsType[*protocol.Fault](err); fault == nil || fault.Code != protocol.ExitOK {
		t.Errorf("the fault is %#v, want the exit code of a normal end", fault)
	}

	records := must(journal.Read(p.Setup.Journal))
	expect.Equal(t, "the last record", records[len(records)-1].Kind, journal.KindEnded)
	expect.Equal(t, "the PIN that it keeps", p.UserPIN, "")
	expect.Equal(t, "its threads", runtime.GOMAXPROCS(0), 1)
	expect.Equal(t, "its GOGC", debug.SetGCPercent(100), 50)
}

func TestWorkerEndsWhenTheServerHangsUp(t *testing.T) {
	p := starting(t, workerWithToken(t).token.Module).child
	ends := must(syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0))
	defer syscall.Close(ends[1])
	p.Conn = must(protocol.SocketOf(os.NewFile(uintptr(ends[0]), "socket")))
	defer p.Conn.Close()

	// The server hangs up once the worker has answered, and so is idle.
	load := protocol.FinishFrame(append(protocol.NewFrame(1, protocol.OpLoad, 0), "{}"...))
	p.Reader = bufio.NewReader(io.MultiReader(bytes.NewReader(load), afterAnswer(ends[1])))

	keepRuntimeSettings(t)
	expect.ErrorIs(t, "Main", Main(p), io.EOF)
}

// afterAnswer is an input that ends when something arrives at a socket.
type afterAnswer int

func (socket afterAnswer) Read([]byte) (int, error) {
	_, err := syscall.Read(int(socket), make([]byte, 1))
	return 0, cmp.Or(err, io.EOF)
}

func TestOnlyASoleNodeInServiceUsesTheLastAttempt(t *testing.T) {
	w := workerWithToken(t)
	w.child.UserPIN = tokentest.PIN
	quirks := quirksOf(t, w)
	quirks.ShowFlags(pkcs11.CKF_USER_PIN_FINAL_TRY)

	expect.Error(t, "one of several nodes", w.login(false), "has one attempt left")
	expect.ErrorIs(t, "the only node", w.login(true), nil)
}

func TestRandomSourceIsJudgedByItsOutput(t *testing.T) {
	w := workerWithToken(t)
	quirks := quirksOf(t, w)
	block := func(value byte, times int) []byte {
		return append(bytes.Repeat([]byte{value}, times), "abcdefghijklmnopqrstuvwxyzABCDEF"[times:]...)
	}

	quirks.ShowRandom(block(1, 8), block(2, 8))
	expect.ErrorIs(t, "one value 8 times", w.testRandom(), nil)

	quirks.ShowRandom(block(3, 9), block(4, 8))
	expect.ErrorIs(t, "one value 9 times", w.testRandom(), protocol.ErrRandom)
}

func TestSecretKeyThatCanEncryptIsLoadedOnlyOnAWeakHSM(t *testing.T) {
	w := connect(t, workerWithToken(t))
	hmac := must(keyalg.ByName(keyalg.HMAC256))
	key := protocol.KeyObject{ID: protocol.NewKeyID("k"), Name: "k", Purpose: logformat.PurposeSecret, Algorithm: hmac.Name}
	created := must((&keyops.Token{Token: w.token}).GenerateMACKey(key, hmac, false))
	pin := protocol.PinnedKey{ID: key.ID, Name: key.Name, Purpose: key.Purpose, Algorithm: key.Algorithm, SPKI: created.SPKI}
	quirksOf(t, w).ShowAttribute(pkcs11.CKA_ENCRYPT, true)

	expect.Error(t, "findKey", errorOf(w.findKey(pin)), "ENCRYPT=true")
	w.weak = true
	expect.ErrorIs(t, "findKey on a weak HSM", errorOf(w.findKey(pin)), nil)
}

func TestFaultOfOneKeyDoesNotEndTheWorker(t *testing.T) {
	w, key, proof := withKey(t)
	quirks := quirksOf(t, w)

	quirks.ShowOutput(tokentest.Sign, []byte{1})
	submit(t, w, protocol.SignFrame(1, key.ID, 5, proof))
	expect.Equal(t, "a signature of an impossible length", said(t, w), "ok: ")

	quirks.Answer(tokentest.SignInit, pkcs11.CKR_KEY_FUNCTION_NOT_PERMITTED)
	submit(t, w, protocol.SignFrame(2, key.ID, 6, proof))
	expectSaid(t, "a key that may not sign", w, "key fault", "CKR_KEY_FUNCTION_NOT_PERMITTED")
}

func TestOnlyASignatureRestartsThePatienceWithAQuota(t *testing.T) {
	w, key, proof := withKey(t)
	w.native = true
	w.token.Vendor.ThrottlesAsDeviceError = true
	quirks := quirksOf(t, w)

	synctest.Test(t, func(t *testing.T) {
		failAfterAWhile := func(want string) {
			time.Sleep(6 * time.Second)
			quirks.AnswerFirst(tokentest.SignInit, 1, pkcs11.CKR_DEVICE_ERROR)
			submit(t, w, protocol.SignFrame(1, key.ID, 5, proof))
			if got := said(t, w); !strings.HasPrefix(got, want) {
				t.Errorf("the worker said %q, want %q", got, want)
			}
		}

		failAfterAWhile("busy")
		failAfterAWhile("busy")

		submit(t, w, protocol.SignFrame(1, key.ID, 5, proof))
		expect.Contains(t, "the answer in between", said(t, w), "ok: ")

		failAfterAWhile("busy")
		failAfterAWhile("busy")
		failAfterAWhile("exit 76")
	})
}

func TestOnlyTheFirstSessionIsWaitedFor(t *testing.T) {
	w := workerWithToken(t)
	w.native = true
	w.retryFor = time.Hour
	w.jobs = make(chan job)
	defer close(w.jobs)
	quirks := quirksOf(t, w)

	for sessions, reason := range map[int]string{1: "", 2: "CKR_SESSION_COUNT"} {
		w.pool.n = sessions
		quirks.AnswerFirst(tokentest.OpenSession, 1, pkcs11.CKR_SESSION_COUNT)
		expect.Outcome(t, fmt.Sprint("session ", sessions), w.addSession(), reason)
	}
}

func TestPoolGrowsByTheSessionsThatTheTokenGrants(t *testing.T) {
	w := connect(t, workerWithToken(t))
	quirks := quirksOf(t, w)
	keepRuntimeSettings(t)

	for code, want := range map[pkcs11.Error]int{pkcs11.CKR_OK: 2, pkcs11.CKR_SESSION_COUNT: 1} {
		synctest.Test(t, func(t *testing.T) {
			quirks.Answer(tokentest.OpenSession, code)
			w.pool = pool{n: 1, max: 2, lastLatency: time.Second, sampled: time.Now(), idle: true}
			w.jobs = make(chan job, 1)
			w.jobs <- job{}
			close(w.jobs)

			runtime.GOMAXPROCS(1)
			w.growPool()
			synctest.Wait()

			expect.Equal(t, "the sessions", w.pool.size(), want)
			expect.Equal(t, "the threads", runtime.GOMAXPROCS(0), min(4, runtime.NumCPU()))
			expect.Equal(t, "whether the server hears of them", strings.Contains(said(t, w), ": \x00\x02"), want == 2)
		})
	}
}
