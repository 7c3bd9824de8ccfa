// Package litewitness runs the unmodified witness of the project torchwood.
package litewitness

import (
	"crypto/ed25519"
	"net"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	xssh "golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"chancery/test/kit/expect"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
)

// Name is that of the witness.
const Name = "lite.example/one"

// serveWitnessKey runs the SSH agent in which litewitness expects its key.
func serveWitnessKey(t testing.TB) (socket, fingerprint string) {
	private := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	keys := agent.NewKeyring()
	expect.ErrorIs(t, "adding the key", keys.Add(agent.AddedKey{PrivateKey: private}), nil)
	public, err := xssh.NewPublicKey(private.Public())
	expect.ErrorIs(t, "encoding the key", err, nil)

	socket = filepath.Join(t.TempDir(), "agent")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })

	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				_ = agent.ServeAgent(keys, conn) // it ends with the witness
			}()
		}
	}()
	return socket, xssh.FingerprintSHA256(public)
}

// Witness is a running litewitness.
type Witness struct {
	URL, Key string
	database string
}

// Start runs one until the test ends. Without a bastion in its database it connects to nobody.
func Start(t testing.TB) Witness {
	database := filepath.Join(t.TempDir(), "witness.db")
	socket, fingerprint := serveWitnessKey(t)
	address := ports.Addr(t)
	log := new(program.Output)

	cmd := exec.Command(program.Litewitness(t), "-db", database, "-name", Name, "-key", fingerprint, "-ssh-agent", socket,
		"-listen", address)
	cmd.Stderr = log.File()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it reports the signal
	})

	log.Await(t, "listening")
	key := regexp.MustCompile(`vkeys="?([^"\s]+)`).FindStringSubmatch(log.String())[1]
	return Witness{URL: "http://" + address, Key: key, database: database}
}

// AddLog introduces a log by its verifier keys, as the witness's operator would.
func (w Witness) AddLog(t testing.TB, keys ...string) {
	origin, _, _ := strings.Cut(keys[0], "+")
	program.Must(t, nil, program.Witnessctl(t), "add-log", "-db", w.database, "-origin", origin)
	for _, key := range keys {
		program.Must(t, nil, program.Witnessctl(t), "add-key", "-db", w.database, "-origin", origin, "-key", key)
	}
}
