package e2e

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	formatsnote "github.com/transparency-dev/formats/note"
	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"

	"chancery/signing/signapi"
	"chancery/test/fake/fakewitness"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// listen returns the settings for some witnesses, which it serves.
func listen(t *testing.T, witnesses ...*fakewitness.Witness) (settings string) {
	urls := map[string]string{}
	for _, w := range witnesses {
		server := httptest.NewServer(w)
		t.Cleanup(server.Close)
		urls[w.Key()] = server.URL
	}
	return site.WitnessSettings(urls)
}

// introduce gives witnesses the keys of a CA, as their operators would.
func introduce(s *site.Site, witnesses ...*fakewitness.Witness) {
	var keys []note.Verifier
	for _, text := range s.CheckpointKeys() {
		key, err := formatsnote.NewVerifier(text)
		expect.ErrorIs(s.T, "reading a checkpoint key", err, nil)
		keys = append(keys, key)
	}

	for _, w := range witnesses {
		w.Trust(keys...)
	}
}

func awaitWitnessFindings(s *site.Site, want ...string) {
	s.T.Helper()
	await.Until(s.T, fmt.Sprintf("the findings about witnesses are %q", want), func() bool {
		return slices.Equal(s.FindingsOf("witness", "witness-contradicts"), want)
	})
}

func TestWitnesses(test *testing.T) {
	test.Parallel()
	t := story.Of(test)
	s := site.New(t)
	one, two := fakewitness.New("one.example"), fakewitness.NewMLDSA("two.example")
	s.AddSettings(listen(test, one, two))
	s.Start()

	const policy = "witness one %s\nwitness two %s\ngroup ours %s one two\nquorum ours\n"
	both := s.TempFile("both.policy", fmt.Sprintf(policy, one.Key(), two.Key(), "all"))
	either := s.TempFile("either.policy", fmt.Sprintf(policy, one.Key(), two.Key(), "any"))
	verify := func(want int, policy, input string) string {
		t.Helper()
		out, code := program.Run(t, nil, program.Verifier(t), "--any-ledger", "--policy", policy, input)
		if code != want {
			t.Fatalf("chancery-verify --policy %s: exit code %d, want %d\n%s", filepath.Base(policy), code, want, out)
		}
		return out
	}
	export := filepath.Join(test.TempDir(), "export")

	t.Step("a witness that has not been told of the log shows in the status", func() {
		awaitWitnessFindings(s, "witness one.example", "witness two.example")
		awaitStatusSays(test, s, "chancery audit keys")

		introduce(s, one, two)
		awaitWitnessFindings(s)
	})

	t.Step("proofs, the checkpoint and exports carry the cosignatures", func() {
		bundle := s.TempFile("proof.json", s.AwaitCosignedProof(".json", "one.example", "two.example"))
		expect.Contains(t, "the proof", verify(0, both, bundle), "cosigned     by two.example at 20")

		await.Until(t, "the checkpoint is cosigned", func() bool {
			_, checkpoint := s.Get(s.Client(), "/ledger/checkpoint")
			return strings.Contains(checkpoint, "\u2014 one.example ")
		})
		await.Until(t, "an export is cosigned", func() bool {
			return !strings.Contains(auditCommand(test, s, 0, "export", "--out", export), "have not cosigned")
		})
		expect.Contains(t, "the export", verify(0, both, export), "cosigned     by one.example at 20")
	})

	t.Step("a witness that is down stops nothing, and is missed by a policy that needs it", func() {
		one.Fail(http.StatusServiceUnavailable)
		bundle := s.TempFile("proof.json", s.AwaitCosignedProof(".json", "two.example"))
		awaitWitnessFindings(s, "witness one.example")
		verify(0, either, bundle)
		expect.Contains(t, "the proof", verify(7, both, bundle), "there is none of one")

		expect.Contains(t, "audit export", auditCommand(test, s, 0, "export", "--out", export), "have not cosigned the checkpoint")
		expect.Contains(t, "the export", verify(7, both, export), "there is none of one")

		one.Fail(0)
		awaitWitnessFindings(s)
	})

	t.Step("a recovery explains the alarm, which ends when the witness begins again", func() {
		s.Stop()
		putBackAfter(test, s, func() { s.AwaitCosignedProof("", "one.example", "two.example") })
		request := filepath.Join(test.TempDir(), "request.json")
		recoverAuditLog(test, s, 0, "--request", request, "--reason", "the database was put back")
		signAsOfficers(test, s, request)
		recoverAuditLog(test, s, 0, "--warrant", request)

		s.Start()
		awaitWitnessFindings(s, "witness-contradicts one.example", "witness-contradicts two.example")
		awaitStatusSays(test, s, "perhaps those lost in the recovery at entry")

		one.Remember(tlog.Tree{})
		s.AwaitCosignedProof("", "one.example")
		awaitWitnessFindings(s, "witness-contradicts two.example")
	})

	t.Step("a stored checkpoint of another tree is not submitted", func() {
		one.Fail(http.StatusServiceUnavailable)
		s.AwaitCosignedProof("")
		awaitStatusSays(test, s, "status 503")

		// The server may sign another checkpoint at any time, so the change is repeated.
		s.Alarms = true
		await.Until(t, "the status has the cause", func() bool {
			lines := strings.Split(s.SignedHead(), "\n")
			otherRoot := base64.StdEncoding.EncodeToString(make([]byte, 32))
			s.SQL("UPDATE ledger_checkpoint SET note = replace(note, ?, ?)", lines[2], otherRoot)

			out, _ := s.Try("status", "--all") // with the consequences of the audit log's own alarm
			return strings.Contains(out, "The cause is in the audit log, and not at the witness")
		})
	})
}

// The signing client keeps more files in progress for a key that is described as witnessed.
func TestReleaseIsSignedWithAWitnessedKey(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	one := fakewitness.New("one.example")
	s.AddSettings(listen(t, one))
	s.Start()
	introduce(s, one)

	s.Decided("key", "create", "release", "--purpose", "document", "--algorithm", "P-256")
	s.AwaitCosignedProof("", "one.example")
	s.PutInForce(map[string]string{"server/witnessed": fmt.Sprintf(`{"keys": {"release": {"witnesses": [%q]}}}`, one.Key())})

	for name, want := range map[string]bool{"release": true, "document": false} {
		var key signapi.Key
		must1(s.API(s.Client(), s.Token(), "GET", signapi.ShowKey.For(name).Path, nil, &key))
		expect.Equal(t, "whether "+name+" is witnessed", key.Witnessed, want)
	}

	sign := []string{"sign", "--key", "release"}
	for i := range 60 {
		sign = append(sign, s.TempFile(fmt.Sprint(i, ".txt"), fmt.Sprint(i)))
	}
	s.Command(0, sign...)
}

func TestWitnessProvesARollback(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	one := fakewitness.New("one.example")
	s.AddSettings(listen(t, one))
	s.Start()
	introduce(s, one)
	s.Stop()

	journals := filepath.Join(s.Dir, "journal")
	image := filepath.Join(t.TempDir(), "journal")
	copyAll(t, journals, image)
	putBackAfter(t, s, func() { s.AwaitCosignedProof("", "one.example") })
	expect.ErrorIs(t, "removing the journals", os.RemoveAll(journals), nil)
	copyAll(t, image, journals)
	fail(s, 7, "witness one.example has a signed checkpoint")

	// No journal explains the witness's checkpoint, so the request says what is missing.
	request := filepath.Join(t.TempDir(), "request.json")
	plan := recoverAuditLog(t, s, 0, "--request", request, "--reason", "the machine was reverted")
	expect.Contains(t, "the plan", plan, "WARNING: the CA signed a checkpoint")
	signAsOfficers(t, s, request)
	recoverAuditLog(t, s, 0, "--warrant", request)
	s.Start()
	awaitWitnessFindings(s, "witness-contradicts one.example")
}

func TestNodesShareAWitness(t *testing.T) {
	t.Parallel()
	first := site.NewOn(t, pgcluster.New(t).Database())
	one := fakewitness.New("one.example")
	settings := listen(t, one)
	first.AddSettings(settings)
	first.Start()
	introduce(first, one)

	second := first.AnotherNode("second")
	second.AddSettings(settings)
	second.Start()

	for _, node := range []*site.Site{first, second, first, second} {
		node.AwaitCosignedProof("", "one.example")
	}
	for _, node := range []*site.Site{first, second} {
		awaitWitnessFindings(node)
		expect.Lacks(t, "the log of a node", node.Log.String(), "a witness has seen a different")
	}
}
