package e2e

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/webauthn"
	"github.com/chromedp/chromedp"

	"chancery/formats"
	"chancery/formats/authenticode"
	"chancery/signing/release"
	"chancery/signing/signapi"
	"chancery/test/fake/packages"
	"chancery/test/kit/await"
	"chancery/test/kit/browse"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// releaseSite is a CA with the key release, and two builds that may sign with it.
type releaseSite struct {
	*site.Site
	t     testing.TB
	cache string // of the journals of chancery sign
}

func newReleaseSite(t testing.TB, s *site.Site) *releaseSite {
	s.OwnGenesis = true // verify fetches the CRL that the issuer's certificate names
	s.Start()
	s.Decided("key", "create", "release", "--purpose", "code", "--algorithm", "RSA-3072")
	for _, name := range []string{"build-a", "build-b"} {
		s.Command(0, "service-account", "create", name, "--role", "signer,key=release", "--out", filepath.Join(s.Dir, name+".token"))
	}
	return &releaseSite{Site: s, t: t, cache: t.TempDir()}
}

func (s *releaseSite) setPolicy(text string) {
	s.PutInForce(map[string]string{"signing/release": text})
}

func (s *releaseSite) signArguments(build string, args ...string) []string {
	return append([]string{"sign", "--key", "release", "--dir", s.Dir, "--token-file", filepath.Join(s.Dir, build+".token")}, args...)
}

// sign runs chancery sign as a build.
func (s *releaseSite) sign(want int, build string, args ...string) string {
	s.t.Helper()
	args = s.signArguments(build, args...)
	out, code := program.Run(s.t, []string{"XDG_CACHE_HOME=" + s.cache}, program.Chancery, args...)
	if code != want {
		s.t.Fatalf("chancery %s: exit code %d, want %d\n%s", strings.Join(args, " "), code, want, out)
	}
	return out
}

// publisher is the subject of the key's certificate, as the manifest of an MSIX package must have it.
const publisher = `CN="Code signing, key release", O=Chancery at localhost`

var requestFlag = regexp.MustCompile(`--request ([0-9a-f]{16})@\S+`)

// ask runs chancery sign until it waits for approval, and returns the request.
func (s *releaseSite) ask(args ...string) string {
	s.t.Helper()
	out := s.sign(5, "build-a", args...)
	found := requestFlag.FindStringSubmatch(out)
	if found == nil {
		s.t.Fatalf("no request in %q", out)
	}
	return found[1]
}

// as returns the flags with which a person votes, without the admin token.
func (s *releaseSite) as(person string) []string {
	return []string{"--server", s.URL(""), "--roots", filepath.Join(s.Dir, "root.pem"),
		"--officer", person, "--officer-key", filepath.Join(s.Dir, "officers", person+".pem")}
}

func (s *releaseSite) runAs(want int, person string, args ...string) string {
	s.t.Helper()
	out, code := program.Run(s.t, nil, program.Chancery, append(args, s.as(person)...)...)
	if code != want {
		s.t.Fatalf("chancery %s as %s: exit code %d, want %d\n%s", strings.Join(args, " "), person, code, want, out)
	}
	return out
}

func (s *releaseSite) addApprover(name string) {
	key := filepath.Join(s.Dir, "officers", name+".pem")
	program.Must(s.t, nil, program.Chancery, "people", "new-key", name, "--out", key)
	s.Decided("people", "add", name, "--public-key", key+".pub", "--role", "approver")
}

// post calls the API as a build, and returns the status and the answer.
func (s *releaseSite) post(build, path string, body any) (int, string) {
	s.t.Helper()
	req := must1(http.NewRequest(http.MethodPost, s.URL(path), bytes.NewReader(must1(json.Marshal(body)))))
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(s.Read(build+".token")))
	req.Header.Set("Content-Type", "application/json")

	resp := must1(s.Client().Do(req))
	defer resp.Body.Close()
	return resp.StatusCode, string(must1(io.ReadAll(resp.Body)))
}

// signatures counts the signatures of files in the ledger.
func (s *releaseSite) signatures() uint64 {
	hashes := s.Settled().Hashes
	return hashes.Checked + hashes.Stated
}

// scripts writes a folder with so many scripts, whose content follows from word, and a file that gets a detached signature.
func scripts(t testing.TB, word string, n int) string {
	dir := t.TempDir()
	for i := range n {
		writeFile(t, filepath.Join(dir, fmt.Sprintf("s%d.ps1", i)), fmt.Sprintf("Write-Host %s %d\r\n", word, i))
	}
	writeFile(t, filepath.Join(dir, "readme.txt"), word)
	return dir
}

func writeFile(t testing.TB, path, content string) {
	t.Helper()
	expect.Outcome(t, "writing "+path, os.WriteFile(path, []byte(content), 0o600), "")
}

func statementOf(t testing.TB, script string) formats.Statement {
	f := must1(os.Open(script))
	t.Cleanup(func() { f.Close() })
	return must1(authenticode.PowerShell.Prepare(f, formats.Options{})).Statement()
}

// lie returns a statement that has the SHA-256 of one script, and the digest of another.
func lie(t testing.TB, shown string) formats.Statement {
	claim := statementOf(t, shown)
	claim.Digest = statementOf(t, filepath.Join(scripts(t, "evil", 1), "s0.ps1")).Digest
	return claim
}

func TestManyFilesAreSignedOnce(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	s := newReleaseSite(t, site.New(t))
	dir := scripts(t, "many", 30)

	t.Step("a run that the quota cuts off says what is left", func() {
		s.setPolicy(`{"total": 10}`)
		expect.Contains(t, "the report", s.sign(1, "build-a", dir, "--timestamp", "--exclude", "*.txt"), "Signed 10 files with key release")
	})

	t.Step("the same command signs only the rest", func() {
		s.setPolicy(`{}`)
		var summary struct{ Signed, Resumed, Skipped int }
		expect.Outcome(t, "--json", json.Unmarshal([]byte(s.sign(0, "build-a", dir, "--timestamp", "--json")), &summary), "")
		expect.Equal(t, "the summary", summary, struct{ Signed, Resumed, Skipped int }{31, 10, 0})
		expect.Equal(t, "signatures in the ledger", s.signatures(), uint64(31))
		s.Command(0, "verify", dir)
	})

	t.Step("a run that is killed signs nothing twice, and leaves nothing behind", func() {
		const files = 100
		dir, before := scripts(t, "killed", files), s.signatures()
		cmd := exec.Command(program.Chancery, s.signArguments("build-a", dir)...)
		cmd.Env = append(os.Environ(), "XDG_CACHE_HOME="+s.cache)
		expect.Outcome(t, "starting", cmd.Start(), "")

		await.Until(t, "a file is signed", func() bool { return strings.Contains(s.ReadFile(filepath.Join(dir, "s0.ps1")), "SIG #") })
		_ = cmd.Process.Kill() // on a fast machine it may have finished
		if cmd.Wait() != nil {
			s.sign(0, "build-a", dir)
		}

		expect.Equal(t, "new signatures", s.signatures()-before, uint64(files+1))
		expect.Equal(t, "files in the folder", len(must1(os.ReadDir(dir))), files+2)
	})

	t.Step("a damaged file does not hold up the others", func() {
		dir, out := scripts(t, "damaged", 2), filepath.Join(t.TempDir(), "signed")
		writeFile(t, filepath.Join(dir, "broken.exe"), "no program")
		expect.Contains(t, "the report", s.sign(1, "build-a", dir, "--out", out), "Signed 2 files with key release; 1 failed")
		s.Command(0, "verify", filepath.Join(out, "s1.ps1"))
		s.Command(7, "verify", filepath.Join(dir, "s1.ps1"))
	})

	t.Step("a file that cannot be written costs no signature", func() {
		dir, before := scripts(t, "unwritable", 1), s.signatures()
		script := filepath.Join(dir, "s0.ps1")
		s.sign(1, "build-a", script, "--out", filepath.Join(dir, "missing", "s0.ps1"))
		expect.Contains(t, "--out of the same folder", s.sign(2, "build-a", script, "--out", dir), "would replace")
		expect.Equal(t, "signatures", s.signatures(), before)
	})

	t.Step("a package that the key has signed is signed again", func() {
		app := filepath.Join(t.TempDir(), "app.msix")
		writeFile(t, app, string(packages.MSIX(t, publisher, packages.File{Name: "a.ps1", Content: "Write-Host a"})))
		s.sign(0, "build-a", app)
		s.sign(0, "build-a", app, "--inside")
		s.Command(0, "verify", app)
	})

	t.Step("what stays unsigned in an archive is named", func() {
		archive := filepath.Join(t.TempDir(), "a.zip")
		files := []packages.File{{Name: "a.ps1", Content: "Write-Host a"}, {Name: "more.zip"}, {Name: "a.docx"}}
		writeFile(t, archive, string(packages.ZIP(t, files...)))

		out := s.sign(0, "build-a", archive, "--inside")
		expect.Contains(t, "the warnings", out, "more.zip in "+archive+" stays unsigned")
		expect.Contains(t, "the warnings", out, "a.docx in "+archive+" stays unsigned")
	})

	t.Step("a policy can demand that the server sees each file", func() {
		s.setPolicy(`{"checked": true}`)
		script := filepath.Join(scripts(t, "uploaded", 1), "s0.ps1")
		status, answer := s.post("build-a", "/api/v1/sign/attributes", signapi.Request{Key: "release", Statement: lie(t, script)})
		expect.Equal(t, "the status of a lie: "+answer, status, http.StatusForbidden)

		expect.Contains(t, "the refusal", s.sign(2, "build-a", script), "--upload")
		s.sign(0, "build-a", script, "--upload")
		expect.Equal(t, "checked hashes", s.Settled().Hashes.Checked, uint64(1))
	})
}

// Threat (signing): A build shows one file and has another signed. Defence: with `checked` or `builders`, somebody else derives the
// digest. See also TestTwoBuildersMustAgree.
func TestApproversCheckARelease(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	s := newReleaseSite(t, site.New(t))
	s.addApprover("rita")
	s.addApprover("ravi")
	s.setPolicy(`{"checked": true, "approvers": {"people": ["rita"], "need": 1}}`)

	t.Step("a slip in an approver's name is refused before the vote", func() {
		folder := t.TempDir()
		expect.Outcome(t, "Mkdir", os.Mkdir(filepath.Join(folder, "signing"), 0o700), "")
		writeFile(t, filepath.Join(folder, "signing", "release.yaml"), "approvers: {people: [ritta], need: 1}\n")
		expect.Contains(t, "the refusal", s.Command(1, "apply", "-f", folder), `"ritta" cannot approve`)
	})

	dir, copies := scripts(t, "release", 3), scripts(t, "release", 3)
	inner := packages.File{Name: "tools/install.ps1", Content: "Write-Host inner\r\n"}
	archive := string(packages.ZIP(t, inner))
	writeFile(t, filepath.Join(dir, "app.zip"), archive)
	writeFile(t, filepath.Join(copies, "app.zip"), archive)

	t.Step("no approval covers a package whose digest depends on the signatures inside it", func() {
		app := s.TempFile("app.msix", string(packages.MSIX(t, publisher, inner)))
		expect.Contains(t, "the refusal", s.sign(4, "build-a", app, "--inside"), "sign the files before you pack them")
	})

	command := []string{dir, "--inside", "--timestamp"}
	var id string
	t.Step("many files make one request, however often the build asks", func() {
		id = s.ask(command...)
		expect.Equal(t, "the second request", s.ask(command...), id)
		sum := fmt.Sprintf("%x", sha256.Sum256([]byte(inner.Content)))
		expect.Contains(t, "approve show", s.runAs(0, "rita", "approve", "show", id), sum+"  tools/install.ps1")
	})

	t.Step("only the key's approvers see and decide it", func() {
		expect.Contains(t, "another approver", s.runAs(1, "ravi", "approve", "show", id), "no request with this id")
		expect.Contains(t, "an officer", s.runAs(4, "officer-1", "approve", "sign", id, "--file", copies), "not an approver of this key")

		other := s.Asked("key", "create", "other", "--purpose", "code", "--algorithm", "P-256")
		expect.Contains(t, "another kind of request", s.runAs(1, "rita", "approve", "sign", other), "no request with this id")
	})

	t.Step("an approver needs all the files", func() {
		expect.Contains(t, "no files", s.runAs(2, "rita", "approve", "sign", id), "--file")
		expect.Contains(t, "one file", s.runAs(7, "rita", "approve", "sign", id, "--file", filepath.Join(copies, "s0.ps1")), "3 more")
	})

	t.Step("others see that an approver's copy differs", func() {
		s.runAs(7, "rita", "approve", "sign", id, "--file", s.TempFile("s0.ps1", "Write-Host other\r\n"))
		expect.Contains(t, "approve show", s.Command(0, "approve", "show", id), "s0.ps1 DIFFERS from the copy of rita")
	})

	t.Step("a dry run checks the files, and prints no vote", func() {
		out := s.runAs(0, "rita", "approve", "sign", id, "--file", copies, "--dry-run")
		expect.Contains(t, "the check", out, "follows from your files")
		expect.Lacks(t, "the request that is shown", out, `"signature":"M`)
	})

	t.Step("one approval signs the files and the content of archives", func() {
		vote := s.runAs(0, "rita", "approve", "sign", id, "--file", copies, "--wait")
		expect.Lacks(t, "the vote of an approver, who cannot read the audit log", vote, "not proved")
		expect.Contains(t, "the report", s.sign(0, "build-a", command...), "Signed 5 files and 1 inside packages")
		expect.Contains(t, "verify", s.Command(7, "verify", dir), "FAILED: "+filepath.Join(dir, "app.zip"))
		s.Command(0, "verify", dir, "--exclude", "app.zip")

		for _, f := range packages.Files(t, must1(os.ReadFile(filepath.Join(dir, "app.zip")))) {
			if f.Name == inner.Name {
				s.Command(0, "verify", s.TempFile("install.ps1", f.Content))
			}
		}
	})

	t.Step("the approval is for nothing else, and for nobody else", func() {
		ask := signapi.Request{Key: "release", Timestamp: new(true), Release: id, Statement: lie(t, filepath.Join(copies, "s0.ps1"))}
		_, answer := s.post("build-a", "/api/v1/sign/attributes", ask)
		expect.Contains(t, "another digest", answer, "was not approved")

		ask.Statement = statementOf(t, filepath.Join(copies, "s0.ps1"))
		_, answer = s.post("build-b", "/api/v1/sign/attributes", ask)
		expect.Contains(t, "another build", answer, "no request with this id")

		before := s.signatures()
		status, _ := s.post("build-a", "/api/v1/sign/attributes", ask)
		expect.Equal(t, "the status of a repeated call", status, http.StatusCreated)
		expect.Equal(t, "signatures after it", s.signatures(), before)
	})

	t.Step("a build that lies about its file gets no signature", func() {
		honest := filepath.Join(scripts(t, "honest", 1), "s0.ps1")
		claim := lie(t, honest)
		_, answer := s.post("build-a", "/api/v1/sign/attributes", signapi.Request{Key: "release", Statement: claim})
		expect.Contains(t, "a request for one file", answer, "only the files of an approved release")

		var asked signapi.Pending
		_, answer = s.post("build-a", "/api/v1/sign/releases",
			signapi.ReleaseRequest{Key: "release", Files: []release.File{{Name: "s0.ps1", Statement: &claim}}})
		expect.Outcome(t, "reading "+answer, json.Unmarshal([]byte(answer), &asked), "")
		expect.Contains(t, "the check", s.runAs(7, "rita", "approve", "sign", asked.ID, "--file", honest), "would sign something else")

		_, answer = s.post("build-a", "/api/v1/sign/attributes", signapi.Request{Key: "release", Statement: claim, Release: asked.ID})
		expect.Contains(t, "collecting", answer, "is pending")
	})

	t.Step("after an upload the approver needs no files", func() {
		dir := scripts(t, "uploaded", 2)
		id := s.ask(dir, "--upload")
		expect.Contains(t, "the vote", s.runAs(0, "rita", "approve", "sign", id, "--wait"), "by the server")
		s.sign(0, "build-a", dir, "--upload")
	})

	t.Step("an approval ends when the officers name other approvers", func() {
		dir := scripts(t, "late", 1)
		id := s.ask(dir)
		s.runAs(0, "rita", "approve", "sign", id, "--file", dir, "--wait")
		undecided := scripts(t, "undecided", 1)
		waiting := requestFlag.FindString(s.sign(5, "build-a", undecided))
		s.setPolicy(`{"checked": true, "approvers": {"people": ["ravi"], "need": 1}}`)

		waitFor := append(strings.Fields(waiting), undecided, "--wait")
		expect.Contains(t, "a build that waits", s.sign(1, "build-a", waitFor...), "can no longer work")

		ask := signapi.Request{Key: "release", Release: id, Statement: statementOf(t, filepath.Join(dir, "s0.ps1"))}
		_, answer := s.post("build-a", "/api/v1/sign/attributes", ask)
		expect.Contains(t, "collecting", answer, "policy has changed")
		expect.Contains(t, "the same command", s.sign(5, "build-a", dir), "this is a new request")
	})

	t.Step("both verifiers accept the approvals, and count the checked hashes", func() {
		expect.Equal(t, "checked hashes", s.Settled().Hashes.Checked, uint64(8))
		s.ExportVerify()
	})

	t.Step("status reports a key whose approvers have left", func() {
		s.setPolicy(`{"approvers": {"people": ["rita", "ravi"], "need": 2}}`)
		s.Decided("people", "remove", "ravi")
		await.Until(t, "status names the key", func() bool {
			out, _ := s.Try("status")
			return strings.Contains(out, "too few of its approvers are left")
		})
	})
}

func TestTwoBuildersMustAgree(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	s := newReleaseSite(t, site.NewOn(t, pgcluster.New(t).Database()))
	s.setPolicy(`{"builders": ["machine:build-a/*", "machine:build-b/*"]}`)
	ours, theirs := scripts(t, "same", 3), scripts(t, "same", 3)

	t.Step("one builder gets nothing, however often it asks", func() {
		for range 2 {
			expect.Contains(t, "the answer", s.sign(5, "build-a", ours), "no second builder")
		}
		expect.Contains(t, "the admin token", s.Command(4, "sign", filepath.Join(ours, "s0.ps1"), "--key", "release"), "does not sign for")
	})

	t.Step("a builder that lies about its file agrees with nobody", func() {
		claim := lie(t, filepath.Join(theirs, "s0.ps1"))
		status, answer := s.post("build-b", "/api/v1/sign/attributes", signapi.Request{Key: "release", Statement: claim})
		expect.Equal(t, "the status of "+answer, status, http.StatusAccepted)
		expect.Equal(t, "signatures", s.signatures(), uint64(0))
	})

	t.Step("both get the same signature without a vote", func() {
		s.sign(0, "build-b", theirs)
		s.sign(0, "build-a", ours)
		expect.Equal(t, "the signed file", s.ReadFile(filepath.Join(ours, "s1.ps1")), s.ReadFile(filepath.Join(theirs, "s1.ps1")))
		expect.Equal(t, "checked hashes", s.Settled().Hashes.Checked, uint64(4))
		s.Command(0, "verify", ours)
		s.ExportVerify()
	})
}

func TestApproverChecksFilesInTheBrowser(t *testing.T) {
	t.Parallel()
	s := newReleaseSite(t, site.New(t))
	b := site.NewBrowser(t)
	b.Authenticator(webauthn.AuthenticatorTransportInternal)
	line := site.CommandLine{T: t, S: s.Site}
	b.Admitted(line, site.LinkIn(t, s.Command(0, "people", "invite", "rita", "--role", "approver")))
	s.setPolicy(`{"checked": true, "approvers": {"people": ["rita"], "need": 1}}`)

	dir := scripts(t, "browser", 2)
	id := s.ask(dir, "--exclude", "*.txt")
	b.SignIn(site.ConsoleURL(s.Site))
	expect.Contains(t, "the overview", b.Text("main"), "needs your approval")
	b.Do(browse.Open(site.ConsoleURL(s.Site)+"approvals/"+id), browse.Shown("#check-first"), browse.Shown("#approve-later:disabled"))

	check := func(files ...string) {
		b.Do(chromedp.SetUploadFiles("#files", files))
	}
	check(filepath.Join(dir, "s0.ps1"), filepath.Join(dir, "readme.txt"))
	await.Until(t, "one file is checked", func() bool { return strings.Contains(b.Text("#checked"), "1 of 2") })
	expect.Contains(t, "the files that are not in the request", b.Text("#unlisted"), "readme.txt")

	check(s.TempFile("s1.ps1", "Write-Host other\r\n"))
	b.Do(browse.Shown(".mismatch"))
	expect.Contains(t, "the files", b.Text("#release-files"), "Differs")
	b.Do(browse.Open(site.ConsoleURL(s.Site) + "approvals/" + id))
	expect.Contains(t, "the request", b.Text(".mismatch"), "s1.ps1 differs from your copy")
	expect.Contains(t, "what others see", s.Command(0, "approve", "show", id), "s1.ps1 DIFFERS from the copy of rita")

	b.Do(browse.Shown("#approve-later:disabled"))
	check(filepath.Join(dir, "s1.ps1"))
	b.Do(browse.Click("#approve"), browse.Shown("#outcome"))

	s.sign(0, "build-a", dir, "--exclude", "*.txt")
	expect.Equal(t, "checked hashes", s.Settled().Hashes.Checked, uint64(2))
	s.ExportVerify()
}
