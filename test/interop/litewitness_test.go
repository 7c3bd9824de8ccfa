package interop

import (
	"crypto/ed25519"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	xssh "golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"
	"golang.org/x/mod/sumdb/note"

	"chancery/audit/witness"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

const litewitnessName = "lite.example/one"

// serveWitnessKey runs the SSH agent in which litewitness expects its key.
func serveWitnessKey(t *testing.T) (socket, fingerprint string) {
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

// startLitewitness returns its URL and its key. Without a bastion in its database it connects to nobody.
func startLitewitness(t *testing.T, database string) (url, key string) {
	socket, fingerprint := serveWitnessKey(t)
	address := ports.Addr(t)
	log := new(program.Output)

	cmd := exec.Command(program.Litewitness(t), "-db", database, "-name", litewitnessName, "-key", fingerprint, "-ssh-agent", socket,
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
	return "http://" + address, regexp.MustCompile(`vkey="?([^"\s]+)`).FindStringSubmatch(log.String())[1]
}

func TestLitewitness(test *testing.T) {
	test.Parallel()
	t := story.Of(test)
	s := site.New(t)
	database := filepath.Join(test.TempDir(), "witness.db")
	url, key := startLitewitness(test, database)
	s.AddSettings(site.WitnessSettings(map[string]string{key: url}))
	s.Start()

	logKeys := s.CheckpointKeys()
	origin, _, _ := strings.Cut(logKeys[0], "+")
	program.Must(t, nil, program.Witnessctl(t), "add-log", "-db", database, "-origin", origin)
	for _, logKey := range logKeys {
		program.Must(t, nil, program.Witnessctl(t), "add-key", "-db", database, "-origin", origin, "-key", logKey)
	}

	// torchwood demands a signature of every log in a policy, so this one names a single key.
	policy := s.TempFile("policy", fmt.Sprintf("log %s\nwitness lite %s\nquorum lite\n", logKeys[0], key))

	t.Step("it cosigns, and both verifiers demand that", func() {
		proof := s.AwaitCosignedProof("", litewitnessName)
		program.Must(t, nil, program.Torchwood(t), "verify", policy, s.TempFile("proof", proof))

		bundle := s.TempFile("proof.json", s.AwaitCosignedProof(".json", litewitnessName))
		expect.Contains(t, "chancery-verify", program.Must(t, nil, program.Verifier(t), "--policy", policy, bundle), litewitnessName)

		stripped, _, _ := strings.Cut(proof, "\u2014 "+litewitnessName)
		if out, code := program.Run(t, nil, program.Torchwood(t), "verify", policy, s.TempFile("stripped", stripped)); code != 1 {
			t.Errorf("torchwood without the cosignature: exit code %d, want 1\n%s", code, out)
		}
	})

	t.Step("a cosignature that torchwood makes with ML-DSA verifies", func() {
		export := filepath.Join(test.TempDir(), "export")
		program.Must(t, nil, program.Chancery, "audit", "export", "--dir", s.Dir, "--config", s.OverlayFile, "--out", export)
		checkpoint := filepath.Join(export, "checkpoint")
		key, cosigned, _ := strings.Cut(program.Must(t, nil, program.Torchwood(t), "cosign", "pq.example", checkpoint), "\n")

		inTheServer, err := witness.ParseKey(key)
		if err != nil {
			t.Fatal(err)
		}
		_, err = note.Open([]byte(cosigned), note.VerifierList(inTheServer))
		expect.ErrorIs(t, "the server's check", err, nil)

		expect.ErrorIs(t, "writing the checkpoint", os.WriteFile(checkpoint, []byte(cosigned), 0o600), nil)
		program.Must(t, nil, program.Verifier(t), "--policy", s.TempFile("pq", "witness pq "+key+"\nquorum pq\n"), export)
	})

	t.Step("it refuses after the database, the journals and the anchors were rolled back together", func() {
		s.Stop()
		older := filepath.Join(test.TempDir(), "older")
		program.Must(t, nil, "cp", "-a", s.Dir, older)

		s.Start()
		s.AwaitCosignedProof("", litewitnessName)
		s.Stop()
		expect.ErrorIs(t, "removing the CA's folder", os.RemoveAll(s.Dir), nil)
		program.Must(t, nil, "cp", "-a", older, s.Dir)

		s.Start()
		await.Until(t, "the status has the alarm", func() bool {
			return slices.Contains(s.FindingsOf("witness-contradicts"), "witness-contradicts "+litewitnessName)
		})

		// It stays so when the other history has grown past the first.
		await.Until(t, "the witness rejects the proof", func() bool {
			s.AwaitCosignedProof("")
			out, _ := s.Try("status")
			return strings.Contains(out, "has seen other entries")
		})

		bundle := s.TempFile("proof.json", s.AwaitCosignedProof(".json"))
		program.Must(t, nil, program.Verifier(t), bundle)
		out, code := program.Run(t, nil, program.Verifier(t), "--policy", policy, bundle)
		expect.Equal(t, "the exit code of chancery-verify --policy", code, 7)
		expect.Contains(t, "its message", out, "there is none of lite")
	})
}
