package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery/hsmstore/doctor"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/softhsm"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// TestDoctor inspects the HSMs of a dev folder: beside the running server, without it, and with one thing after another
// broken.
func TestDoctor(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.Start()
	pins := map[string]string{}
	all, err := filepath.Glob(filepath.Join(s.Dir, "hsm", "*", "*pin"))
	if err != nil || len(all) < 4 {
		t.Fatalf("got %d PIN files, %v; want at least 4", len(all), err)
	}
	for _, p := range all {
		b, err := os.ReadFile(p)
		if err != nil {
			t.Fatal(err)
		}
		pins[p] = strings.TrimSpace(string(b))
	}
	const wrong = "4711-wrong"
	runDoctor := func(want int, args ...string) string {
		t.Helper()

		out, code := program.Run(t, nil, program.Chancery, append([]string{"doctor", "--timeout", "2m"}, args...)...)
		if code != want {
			t.Errorf("chancery doctor %v: exit code %d, %d expected\n%s", args, code, want, out)
		}

		for p, pin := range pins {
			if strings.Contains(out, pin) {
				t.Errorf("the PIN of %s is in the output", p)
			}
		}

		if strings.Contains(out, wrong) {
			t.Error("the wrong PIN is in the output")
		}

		return out
	}

	t.Step("a running CA is healthy", func() {
		if out := runDoctor(0, "--dir", s.Dir); !strings.Contains(out, "✓ key root") || !strings.Contains(out, "HSM beta") ||
			strings.Contains(out, "✗") {
			t.Errorf("beside the server:\n%s", out)
		}
		s.Stop()
	})

	t.Step("a stopped CA is healthy", func() {
		var got struct {
			OK   bool               `json:"ok"`
			HSMs []doctor.Diagnosis `json:"members"`
		}

		if err := json.Unmarshal([]byte(runDoctor(0, "--dir", s.Dir, "--json", "--hsm", "beta")), &got); err != nil {
			t.Fatalf("the doctor's report on beta: %v", err)
		}
		if !got.OK {
			t.Errorf("the doctor's report on beta is not OK: %+v", got)
		}
		if len(got.HSMs) != 1 {
			t.Fatalf("the doctor's report on beta: got %d members, want 1: %+v", len(got.HSMs), got.HSMs)
		}
		expect.Equal(t, "the doctor's report on beta: name", got.HSMs[0].HSM, "beta")
		if len(got.HSMs[0].Steps) < 15 {
			t.Errorf("the doctor's report on beta: got %d steps, want at least 15: %+v",
				len(got.HSMs[0].Steps), got.HSMs[0].Steps)
		}

		expect.Contains(t, "the doctor without a login: output", runDoctor(0, "--dir", s.Dir, "--no-login"), "--no-login")
	})

	t.Step("a wrong PIN is named", func() {
		alpha := filepath.Join(s.Dir, "hsm", "alpha", "pin")
		if err := os.WriteFile(alpha, []byte(wrong+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}

		out := runDoctor(6, "--dir", s.Dir)
		for _, want := range []string{
			"✗ login", "C_Login: CKR_PIN_INCORRECT", "used one try", "cause:", "next:", "HSM beta", "✓ signature",
		} {
			expect.Contains(t, "the doctor: output", out, want)
		}

		t.Logf("%s", out)
		if err := os.WriteFile(alpha, []byte(pins[alpha]+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}

		if err := os.Chmod(alpha, 0o644); err != nil {
			t.Fatal(err)
		}
		if out := runDoctor(6, "--dir", s.Dir, "--hsm", "alpha"); !strings.Contains(out, "0600") {
			t.Errorf("PIN file for all to read:\n%s", out)
		}
		if err := os.Chmod(alpha, 0o600); err != nil {
			t.Fatal(err)
		}
	})

	t.Step("a missing token is named", func() {
		tokens := filepath.Join(s.Dir, "hsm", "alpha", "tokens")
		if err := os.Rename(tokens, tokens+".away"); err != nil {
			t.Fatal(err)
		}
		if out := runDoctor(6, "--dir", s.Dir, "--hsm", "alpha"); !strings.Contains(out, "token folder") {
			t.Errorf("token folder gone:\n%s", out)
		}
		if err := os.Rename(tokens+".away", tokens); err != nil {
			t.Fatal(err)
		}
	})

	t.Step("wrong flags and settings are refused", func() {
		runDoctor(2, "--dir", s.Dir, "--hsm", "gamma")
		runDoctor(2, "--dir", s.Dir, "--timeout", "0s")
		runDoctor(2, "--unknown")
		runDoctor(3, "--dir", filepath.Join(s.Dir, "nothing"))
		bad := filepath.Join(t.TempDir(), "bad.yaml")
		if err := os.WriteFile(bad, []byte("hsm: {members: [{name: x, colour: red}]}\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		runDoctor(3, "--config", bad)
	})

	t.Step("without its database it fails, and lists the keys", func() {
		if err := os.Rename(filepath.Join(s.Dir, "chancery.db"), filepath.Join(s.Dir, "away.db")); err != nil {
			t.Fatal(err)
		}
		if out := runDoctor(1, "--dir", s.Dir, "--hsm", "alpha"); !strings.Contains(out, "the database cannot be read") ||
			!strings.Contains(out, "chancery:issuer:root") {
			t.Errorf("without the database:\n%s", out)
		}
		_, err := os.Stat(filepath.Join(s.Dir, "chancery.db"))
		expect.ErrorIs(t, "the database after the doctor", err, os.ErrNotExist)
	})
}

// TestQualify finds out about a token of a dev folder as if nobody knew it.
func TestQualify(t *testing.T) {
	t.Parallel()

	s := site.New(t)
	s.Start()
	s.Stop()
	home := filepath.Join(s.Dir, "hsm", "alpha")
	m, err := softhsm.WriteConfig(s.Dir, "alpha")
	if err != nil {
		t.Fatal(err)
	}

	report := filepath.Join(t.TempDir(), "report.md")
	args := []string{
		"hsm", "qualify", "--module", m.Module, "--token", m.TokenLabel, "--pin", "file:" + filepath.Join(home, "pin"), "--env", m.Env[0],
		"--timeout", "2m",
	}
	out := program.Must(t, nil, program.Chancery, append(args, "--so-pin", "file:"+filepath.Join(home, "so-pin"), "--out", report,
		"--json")...)
	var q doctor.Qualification
	if err := json.Unmarshal([]byte(out), &q); err != nil {
		t.Fatalf("the qualification: %v", err)
	}
	expect.Equal(t, "the qualification: Verdict", q.Verdict, doctor.VerdictWrap)
	if len(q.Facts.Algorithms) != len(keyalg.Names())+1 { // and HMAC-256
		t.Errorf("the qualification: got %d algorithms, want %d: %+v",
			len(q.Facts.Algorithms), len(keyalg.Names())+1, q.Facts.Algorithms)
	}

	b, err := os.ReadFile(report)
	if err != nil {
		t.Fatalf("the report: %v", err)
	}
	expect.Contains(t, "the report: text", string(b), "**"+string(doctor.VerdictWrap)+"**")
	expect.Contains(t, "the report: text", string(b), "| RSA-4096 |")
	expect.Contains(t, "the report: text", string(b), "| Chancery | "+q.Version+" |")
	if q.Version == "" {
		t.Error("the qualification has no version of Chancery")
	}

	t.Logf("%s", b)
	for _, name := range []string{"pin", "so-pin"} {
		pin, err := m.PIN()
		if name == "so-pin" {
			pin, err = m.SOPIN()
		}
		if err != nil || strings.Contains(out+string(b), pin) {
			t.Errorf("%s is in the output (%v)", name, err)
		}
	}

	if !strings.Contains(string(b), "| encryption keys | yes") {
		t.Error("the report does not say that the token holds encryption keys")
	}

	profile := filepath.Join(home, "profile.json")
	for _, tc := range []struct {
		args []string
		want int
		says string
	}{
		{append(slices.Clone(args), "--algorithms", "P-256", "--out", report+".2"), 0, "\nattach it to an issue"},
		{append(args, "--out", report), 2, "exists"}, // a report is never lost
		{append(args, "--profile", report), 2, "not a device profile"},
		{append(args, "--profile", filepath.Join(home, "pin")), 2, "not a device profile"},
		{append(args, "--profile", home), 2, "is a folder"},
		{append(args, "--profile", profile, "--out", home+"/./profile.json"), 2, "the same file"},
		{append(args, "--profile", profile, "--algorithms", "P-256"), 0, "encryption keys: yes"},
		{append(args, "--profile", profile, "--module", "/nowhere.so"), 6, "encryption keys: not tested"}, // it could be replaced
		{args, 2, "--out"},
		{append(args, "--json", "--env", "nothing"), 2, "KEY=VALUE"},
		{[]string{"hsm", "qualify", "--module", m.Module, "--token", m.TokenLabel, "--pin", "4711", "--json"}, 2, "file:PATH"},
		{append(args, "--json", "--token", "nobody"), 6, "nobody"},
		{append(args, "--json", "--module", "/nowhere.so"), 6, "ENOENT"},
	} {
		if out, code := program.Run(t, nil, program.Chancery, tc.args...); code != tc.want || !strings.Contains(out, tc.says) {
			t.Errorf("%v: exit code %d, %d expected:\n%s", tc.args, code, tc.want, out)
		}
	}
}
