package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/mod/sumdb/note"

	"chancery/audit/cosign"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/litewitness"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

const litewitnessName = litewitness.Name

func TestLitewitness(test *testing.T) {
	test.Parallel()
	t := story.Of(test)
	s := site.New(t)
	lite := litewitness.Start(test)
	s.AddSettings(site.WitnessSettings(map[string]string{lite.Key: lite.URL}))
	s.Start()

	logKeys := s.CheckpointKeys()
	lite.AddLog(test, logKeys...)

	// torchwood demands a signature of every log in a policy, so this one names a single key.
	policy := s.TempFile("policy", fmt.Sprintf("log %s\nwitness lite %s\nquorum lite\n", logKeys[0], lite.Key))

	t.Step("it cosigns, and both verifiers demand that", func() {
		proof := s.AwaitCosignedProof("", litewitnessName)
		program.Must(t, nil, program.Torchwood(t), "verify", policy, s.TempFile("proof", proof))

		bundle := s.TempFile("proof.json", s.AwaitCosignedProof(".json", litewitnessName))
		verdict := program.Must(t, nil, program.Verifier(t), "--any-ledger", "--policy", policy, bundle)
		expect.Contains(t, "chancery-verify", verdict, litewitnessName)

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

		inTheServer, err := cosign.ParseKey(key)
		if err != nil {
			t.Fatal(err)
		}
		_, err = note.Open([]byte(cosigned), note.VerifierList(inTheServer))
		expect.ErrorIs(t, "the server's check", err, nil)

		expect.ErrorIs(t, "writing the checkpoint", os.WriteFile(checkpoint, []byte(cosigned), 0o600), nil)
		program.VerifyExport(t, 0, "--policy", s.TempFile("pq", "witness pq "+key+"\nquorum pq\n"), export)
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
			return strings.Contains(out, "has seen entries that differ")
		})

		bundle := s.TempFile("proof.json", s.AwaitCosignedProof(".json"))
		program.Must(t, nil, program.Verifier(t), "--any-ledger", bundle)
		out, code := program.Run(t, nil, program.Verifier(t), "--any-ledger", "--policy", policy, bundle)
		expect.Equal(t, "the exit code of chancery-verify --policy", code, 7)
		expect.Contains(t, "its message", out, "there is none of lite")
	})
}
