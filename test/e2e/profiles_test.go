package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// A profile goes from a file through a preview and the officers' signatures into force, in the ledger, and nobody puts
// another into its place in the database.
func TestProfiles(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.Start()
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	const web = `{"keys": ["P-256"], "validity": "7d", "key_usage": ["digitalSignature"], "ext_key_usage": ["serverAuth"],
		"subject": {"fixed": {"O": "Lab"}},
		"names": {"kinds": ["dns"], "permit": ["dns:lab.internal"]}}`
	file := write("policies/profiles/web.json", web)
	text, err := site.NewCSR("www.lab.internal")
	if err != nil {
		t.Fatal(err)
	}
	csr := write("request.pem", text)

	t.Step("a draft is previewed and planned", func() {
		if out := s.Command(0, "profile", "preview", "web", "--file", file, "--csr", csr); !strings.Contains(out, "O=Lab") ||
			!strings.Contains(out, "www.lab.internal") || !strings.Contains(out, "BEGIN CERTIFICATE") {
			t.Errorf("the preview must have the subject, the name and a certificate:\n%s", out)
		}
		if out := s.Command(2, "profile", "preview", "web", "--file", write("bad.json", strings.Replace(web, "key_usage", "key_usages", 1)),
			"--csr", csr); !strings.Contains(out, "key_usages") {
			t.Errorf("the preview must name the misspelt member key_usages:\n%s", out)
		}

		write("policies/server/server.yaml", "issuer: issuing\n")
		if out := s.Command(0, "apply", "-f", filepath.Join(dir, "policies"), "--plan"); !strings.Contains(out, "+ profile web") ||
			!strings.Contains(out, "+ server server") {
			t.Errorf("the plan must add the profile web and the policy server:\n%s", out)
		}
	})

	c, token := s.Client(), s.Token()
	ask := func(profile, name string) (int, map[string]any) {
		csr, err := site.NewCSR(name)
		if err != nil {
			t.Fatal(err)
		}

		out := map[string]any{}
		status, err := s.API(c, token, "POST", "/api/v1/certificates", map[string]string{"csr": csr, "profile": profile}, &out)
		if err != nil {
			out["problem"] = err.Error()
		}

		return status, out
	}

	t.Step("an approved profile limits names", func() {
		if status, _ := ask("web", "a.lab.internal"); status != 400 {
			t.Errorf("a profile that is not in force: %d", status)
		}

		s.Decided("apply", "-f", filepath.Join(dir, "policies"))
		if out := s.Command(0, "apply", "-f", filepath.Join(dir, "policies"), "--plan"); !strings.Contains(out, "Nothing to do") {
			t.Errorf("after it was put into force:\n%s", out)
		}
		if status, out := ask("web", "a.lab.internal"); status != 201 {
			t.Errorf("a permitted name = %d %v, want 201", status, out)
		}
		if status, out := ask("web", "a.evil.example"); status != 400 || !strings.Contains(out["problem"].(string), "dns:lab.internal") {
			t.Errorf("another name = %d %v, want 400 and the rule dns:lab.internal", status, out)
		}
	})

	t.Step("a profile can require approval of each certificate", func() {
		grave := write("grave.json", strings.Replace(web, `"validity"`, `"approval": true, "validity"`, 1))
		s.Decided("policy", "edit", "profile", "grave", "--file", grave)
		status, out := ask("grave", "vault.lab.internal")
		if status != 202 || out["state"] != "pending" {
			t.Fatalf("a certificate that needs approval = %d %v, want 202 and pending", status, out)
		}

		id := out["id"].(string)
		result := s.Approve(id)
		if _, err := s.API(c, token, "GET", "/api/v1/certificate-requests/"+id, nil, &out); err != nil {
			t.Fatalf("the approved request: %v", err)
		}
		expect.Equal(t, "the approved request: state", out["state"], "done")
		expect.Equal(t, "the approved request: certificate", out["certificate"], result["certificate"])

		var issued struct{ Serial, Profile string }
		code, err := s.API(c, token, "GET", "/api/v1/certificates/"+result["serial"].(string), nil, &issued)
		if err != nil {
			t.Fatalf("the approved certificate: %v", err)
		}
		expect.Equal(t, "the approved certificate: status", code, 200)
		expect.Equal(t, "the approved certificate: Profile", issued.Profile, "grave")
	})

	t.Step("a profile survives a restart and can be retired", func() {
		s.Stop()
		s.Start()
		if status, out := ask("web", "b.lab.internal"); status != 201 {
			t.Errorf("a permitted name after the restart = %d %v, want 201", status, out)
		}

		s.Decided("profile", "retire", "web")
		if status, _ := ask("web", "c.lab.internal"); status != 400 {
			t.Errorf("a retired profile: status %d, want 400", status)
		}
		s.AuditVerify()
	})

	t.Step("the database cannot change a profile", func() {
		s.Stop()
		s.SQLAsNode("UPDATE policy SET document = ? WHERE name = 'grave'",
			strings.Replace(string(json.RawMessage(
				`{"ext_key_usage":["serverAuth"],"key_usage":["digitalSignature"],"keys":["P-256"],"names":{"kinds":["dns"]},`+
					`"validity":"7d"}`)), " ", "", -1))
		if out, code := program.Run(t, nil, program.Chancery, append([]string{"dev", "--dir", s.Dir}, s.Args...)...); code != 7 ||
			!strings.Contains(out, "grave") {
			t.Errorf("start with a changed profile: exit code %d\n%s", code, out)
		}
	})
}
