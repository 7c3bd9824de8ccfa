package spawn

import (
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"chancery/audit/logformat"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

// TestMain plays the child: it copies its secrets to its socket, and exits when that is closed.
func TestMain(m *testing.M) {
	if len(os.Args) < 2 || !strings.HasPrefix(os.Args[1], "hsm-") {
		os.Exit(m.Run())
	}

	socket := os.NewFile(protocol.ChildSocket, "socket")
	_, sendErr := io.Copy(socket, os.NewFile(protocol.ChildSecrets, "secrets"))
	closeErr := syscall.Shutdown(protocol.ChildSocket, syscall.SHUT_WR)
	_, waitErr := io.Copy(io.Discard, socket)
	if errors.Join(sendErr, closeErr, waitErr) != nil {
		os.Exit(protocol.ExitProtocol)
	}
	os.Exit(protocol.ExitDevice)
}

func pin(text string) hsmconfig.Secret { return func() (string, error) { return text, nil } }

func newOrder() Order {
	return Order{
		Command: protocol.CeremonyCommand,
		HSM:     hsmconfig.HSM{Name: "alpha", PIN: pin("user"), SOPIN: pin("so")},
		PINs:    protocol.PINs{User: true, SO: true},
	}
}

func start(t *testing.T, o Order) (*Child, *os.File) {
	t.Helper()

	child, peer, err := Start(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		peer.Close()
		child.Wait()
	})
	return child, peer
}

func TestChildGetsOnlyThePINsOfItsOrder(t *testing.T) {
	for pins, want := range map[protocol.PINs][]string{{User: true}: {"", "user"}, {SO: true}: {"so", ""}} {
		o := newOrder()
		o.PINs = pins
		child, peer := start(t, o)

		secrets, err := io.ReadAll(peer)
		expect.ErrorIs(t, "reading the secrets", errors.Join(err, peer.Close()), nil)
		items, err := logformat.ParseList(secrets)
		expect.ErrorIs(t, "ParseList", err, nil)
		expect.Equal(t, "the PINs", []string{string(items[1]), string(items[2])}, want)

		expect.Equal(t, "Wait", child.Wait(), protocol.Exit{Code: protocol.ExitDevice, How: "exit status 76"})
		expect.ErrorIs(t, "closing the lending socket again", child.lending.Close(), net.ErrClosed)
	}
}

func TestGuardedChildDiesWithItsParent(t *testing.T) {
	o := newOrder()
	o.Guard = &protocol.Guard{}
	child, _ := start(t, o)
	expect.Equal(t, "the attributes", child.cmd.SysProcAttr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL})
}

func TestStartReportsWhatIsMissing(t *testing.T) {
	unreadable := func() (string, error) { return "", errors.New("unreadable") }
	for reason, change := range map[string]func(*Order){
		"getting the PIN of HSM alpha: unreadable":    func(o *Order) { o.HSM.PIN = unreadable },
		"getting the SO PIN of HSM alpha: unreadable": func(o *Order) { o.HSM.SOPIN = unreadable },
		"starting hsm-ceremony":                       func(o *Order) { o.HSM.Env = []string{"A=\x00"} },
		protocol.ErrNoKeeper.Error():                  func(o *Order) { o.Keeper = &Child{} },
	} {
		o := newOrder()
		change(&o)
		_, _, err := Start(o)
		expect.Error(t, "Start", err, reason)
	}
}

func TestKeeperThatDoesNotAnswerIsKilled(t *testing.T) {
	keeper, peer := start(t, newOrder())
	expect.ErrorIs(t, "CloseRead", keeper.lending.CloseRead(), nil)

	o := newOrder()
	o.Keeper = keeper
	_, _, err := Start(o)
	expect.ErrorIs(t, "Start", err, protocol.ErrNoKeeper)

	expect.ErrorIs(t, "closing the keeper's socket", peer.Close(), nil)
	expect.Equal(t, "the keeper's exit", keeper.Wait(), protocol.Exit{Code: -1, How: "signal: killed"})
}

func TestSecretsFitIntoAPipe(t *testing.T) {
	fill := func(o Order) error {
		pipe, err := secretsPipe(o)
		if err != nil {
			return err
		}
		return pipe.Close()
	}

	expect.Boundary(t, "the longest PIN", maxPIN, maxPIN+1, func(length int) error {
		o := newOrder()
		o.HSM.SOPIN = pin(strings.Repeat("1", length))
		return fill(o)
	})
	expect.Boundary(t, "the longest setup", maxSetup, maxSetup+1, func(length int) error {
		const empty = `{"member":"","module":"","journal":""}`
		return fill(Order{HSM: hsmconfig.HSM{Module: strings.Repeat("m", length-len(empty))}})
	})
}
