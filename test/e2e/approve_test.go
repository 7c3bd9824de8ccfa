package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/test/kit/await"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// TestApprove has two officers must approve a new key from the command line: it is generated when both have signed, never
// before, and everything is in the ledger.
func TestApprove(whole *testing.T) {
	tier.Journey(whole)
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.Start()
	at := []string{"--dir", s.Dir}
	cli := func(want int, args ...string) string {
		t.Helper()
		out, code := program.Run(t, nil, program.Chancery, append(args, at...)...)
		if code != want {
			t.Fatalf("chancery %s: exit code %d, want %d\n%s", strings.Join(args, " "), code, want, out)
		}
		return out
	}
	key := func(officer string) []string {
		return []string{"--officer", officer, "--officer-key", filepath.Join(s.Dir, "officers", officer+".pem")}
	}
	usable := func(name string) bool {
		keys, err := s.Database().Cluster().Keys(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		for _, k := range keys {
			if k.Name == name {
				return len(k.Members) == 2
			}
		}

		return false
	}
	propose := func(name string) (id string) {
		t.Helper()
		out, _, _ := strings.Cut(cli(5, "key", "create", name, "--purpose", "document", "--algorithm", "P-256"), " ")
		return out
	}

	var id string
	t.Step("two different officers approve a key", func() {
		id = propose("contracts")
		if out := cli(0, "approve", "list"); !strings.Contains(out, id) ||
			!strings.Contains(out, "key contracts") ||
			!strings.Contains(out, "0 of 2") {
			t.Errorf("approve list must show the request for the key contracts, with 0 of 2:\n%s", out)
		}
		if out := cli(0, "approve", "show", id); !strings.Contains(out, "would      generate-key contracts document P-256") ||
			!strings.Contains(out, "asked by   admin-token") {
			t.Errorf("approve show must have the act and the requester:\n%s", out)
		}

		cli(0, append([]string{"approve", "sign", id}, key("officer-1")...)...)
		cli(4, append([]string{"approve", "sign", id}, key("officer-1")...)...) // the same person
		second := filepath.Join(s.Dir, "officers", "officer-1.pem")
		cli(4, "approve", "sign", id, "--officer", "officer-2", "--officer-key", second) // under a second name
		if usable("contracts") {
			t.Fatal("one officer sufficed")
		}
		if out := cli(0, append([]string{"approve", "sign", id, "--wait"}, key("officer-2")...)...); !strings.Contains(out, id+": done") {
			t.Errorf("the last vote:\n%s", out)
		}
		if out := cli(0, "approve", "show", id); !strings.Contains(out, id+", done") || strings.Contains(out, "Warning") {
			t.Errorf("approve show must verify the proof without a warning:\n%s", out)
		}

		var bundle json.RawMessage
		if _, err := s.API(s.Client(), s.Token(), "GET", "/api/v1/approvals/"+id+"/proof.json", nil, &bundle); err != nil {
			t.Fatal(err)
		}
		program.Must(t, nil, program.Verifier(t), "--any-ledger", s.TempFile("proof.json", string(bundle)))

		var shown struct {
			State, Reason string
			Result        struct{ Key string }
		}
		if _, err := s.API(s.Client(), s.Token(), "GET", "/api/v1/approvals/"+id, nil, &shown); err != nil {
			t.Fatal(err)
		}

		if shown.State != "done" || shown.Result.Key != "contracts" {
			t.Fatalf("the approved request is %+v, want it done, with the key contracts", shown)
		}
		if !usable("contracts") {
			t.Fatal("the approved request: the key contracts is not usable")
		}
	})

	t.Step("the new key signs", func() {
		doc := filepath.Join(t.TempDir(), "contract.txt")
		if err := os.WriteFile(doc, []byte("a contract"), 0o600); err != nil {
			t.Fatal(err)
		}
		cli(0, "sign", doc, "--key", "contracts")
	})

	var third string
	t.Step("spent, rejected and cancelled requests are over", func() {
		// What was spent cannot be used again; the name is taken; a rejection by one of two ends it.
		cli(1, append([]string{"approve", "sign", id}, key("officer-2")...)...)
		cli(1, "key", "create", "contracts")
		other := propose("other")
		cli(0, append([]string{"approve", "reject", other, "--reason", "use the old key"}, key("officer-2")...)...)
		if out := cli(0, "approve", "show", other); !strings.Contains(out, ", rejected") ||
			!strings.Contains(out, "because: use the old key") {
			t.Errorf("approve show must have the rejection and its reason:\n%s", out)
		}

		third = propose("third")
		if status, _ := s.API(s.Client(), s.Token(), "GET", "/api/v1/approvals/"+third+"/proof.json", nil, nil); status != 409 {
			t.Errorf("the proof of a pending request has status %d, want 409", status)
		}
		cli(0, "approve", "cancel", third)
		cli(1, append([]string{"approve", "sign", third}, key("officer-1")...)...)
	})

	t.Step("requests that cannot succeed are refused", func() {
		// An officer who asks cannot approve, and without that vote two are not possible here.
		if out := cli(4, append([]string{"key", "create", "own"}, key("officer-1")...)...); !strings.Contains(out, "not possible") {
			t.Errorf("an officer asks:\n%s", out)
		}
		cli(2, "key", "create", "x", "--purpose", "issuer")
		cli(2, "approve", "sign", third)
		cli(1, "approve", "show", "0000000000000000")
	})

	t.Step("votes survive a crash", func() {
		waits := propose("later")
		cli(0, append([]string{"approve", "sign", waits}, key("officer-1")...)...)
		s.Kill()
		s.Start()
		cli(0, append([]string{"approve", "sign", waits}, key("officer-2")...)...)
		await.Until(t, "the key is usable", func() bool { return usable("later") })

		list := struct{ Approvals []struct{ State string } }{}
		if err := json.Unmarshal([]byte(cli(0, "approve", "list", "--state", "all", "--json")), &list); err != nil ||
			len(list.Approvals) != 4 {
			t.Errorf("approve list = %+v, %v; want 4 requests", list, err)
		}

		s.AuditVerify()
		grants := 0
		db := s.Database()
		head, err := db.Head(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		err = db.Leaves(t.Context(), 0, head.Size, func(_ uint64, b []byte) error {
			l, err := audit.DecodeLeaf(b)
			if err == nil && l.Op == audit.OpGrant {
				grants++
			}
			return err
		})
		if err != nil || grants != 2 {
			t.Errorf("%d grants on the ledger: %v", grants, err)
		}
	})

	t.Step("a waiting command learns the result", func() {
		waiting := make(chan string)
		go func() {
			out, _ := exec.Command(program.Chancery, append([]string{"key", "create", "awaited", "--wait"}, at...)...).Output()
			waiting <- string(out)
		}()

		var awaited string
		await.Until(t, "the request of the waiting command is there", func() bool {
			var list struct{ Approvals []struct{ ID string } }
			if err := json.Unmarshal([]byte(cli(0, "approve", "list", "--json")), &list); err != nil {
				t.Fatal(err)
			}
			if len(list.Approvals) == 1 {
				awaited = list.Approvals[0].ID
			}
			return awaited != ""
		})

		cli(0, append([]string{"approve", "sign", awaited}, key("officer-2")...)...)
		cli(0, append([]string{"approve", "sign", awaited}, key("officer-1")...)...)
		if out := <-waiting; !strings.Contains(out, awaited+": done") {
			t.Errorf("--wait printed %q, want the request done", out)
		}
	})

	t.Step("a quorum lowered in the database stops the start", func() {
		// A quorum that one person lowered, even with the database secret, ends the next start.
		s.Stop()
		s.SQLAsNode("UPDATE roster SET quorum = 1")
		out, code := program.Run(t, nil, program.Chancery, append([]string{"dev", "--dir", s.Dir}, s.Args...)...)
		if code != 7 || !strings.Contains(out, "entry 0") {
			t.Errorf("start with a lowered quorum: exit code %d\n%s", code, out)
		}
	})
}
