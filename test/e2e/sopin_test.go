package e2e

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// In production the SO PINs are locked away. A request says which it needs, and its votes wait for them.
func TestRequestsWaitForSOPINs(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.Start()
	gamma, far, near := site.NewBackupToken(t, "gamma"), site.NewBackupToken(t, "far"), site.NewBackupToken(t, "near")
	tokens := strings.ReplaceAll("\n"+gamma+"  backups:\n"+far+near, "\n    ", "\n  ")[1:] // as chancery dev indents its lists
	settings := strings.Replace(s.Read("chancery.yaml"), "acme:", tokens+"acme:", 1)
	write(t, s.Dir, "chancery.yaml", []byte(settings))
	s.Decided("key", "create", "spare", "--purpose", "digest")
	s.Decided("hsm", "backup", "far", "--designate")
	pins := regexp.MustCompile(`so_pin: "?file:([^\s"]+)`).FindAllStringSubmatch(settings, -1)
	move := func(from, to string) {
		for _, pin := range pins {
			if err := os.Rename(pin[1]+from, pin[1]+to); err != nil {
				t.Fatal(err)
			}
		}
	}
	move("", ".away")

	t.Step("each request names the PINs that it needs", func() {
		dir := t.TempDir()
		wrapping := must1(x509.MarshalPKIXPublicKey(must1(rsa.GenerateKey(rand.Reader, 2048)).Public()))
		write(t, dir, "wrap.pem", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: wrapping}))

		for line, want := range map[string]string{
			"key create all --purpose sealing":                        "alpha beta far",
			"key create one --purpose sealing --hsm beta":             "beta far",
			"key repair spare --hsm beta":                             "alpha beta",
			"key export spare --to " + filepath.Join(dir, "wrap.pem"): "alpha",
			"ca rotate issuing":                                       "alpha beta far",
			"hsm add gamma":                                           "alpha gamma",
			"hsm split-so-pin beta":                                   "beta",
			"hsm backup near --designate":                             "alpha near",
			"hsm backup far":                                          "alpha far",
		} {
			var named []string
			asked := s.Command(5, strings.Fields(line)...)
			for _, m := range regexp.MustCompile(`SO PINs are needed for (.*?);`).FindAllStringSubmatch(asked, -1) {
				named = append(named, strings.ReplaceAll(m[1], ",", ""))
			}
			if strings.Join(named, "; ") != want {
				t.Errorf("%s needs the SO PINs of %q, want %q in one message", line, named, want)
			}
		}
	})
	t.Step("an approved request runs when they are back", func() {
		id, _, _ := strings.Cut(s.Command(5, "key", "create", "orders", "--purpose", "sealing"), " ")
		twin, _, _ := strings.Cut(s.Command(5, "key", "create", "orders", "--purpose", "sealing"), " ")
		var last string
		for _, officer := range []string{"officer-1", "officer-2"} {
			last = s.Command(0, append([]string{"approve", "sign", id}, site.CommandLine{T: t, S: s}.Officer(officer)...)...)
		}
		if !strings.Contains(last, "pending, 2 of 2 approvals\nIt cannot run yet: SO PINs are needed for alpha") {
			t.Errorf("the last officer reads:\n%s", last)
		}

		move(".away", "")
		await.Until(t, "the key is generated", func() bool { return strings.Contains(s.Command(0, "approve", "show", id), id+", done") })
		vote := s.Command(0, append([]string{"approve", "sign", twin}, site.CommandLine{T: t, S: s}.Officer("officer-1")...)...)
		if !strings.Contains(vote, `It can no longer work: name: key "orders" already exists`) || strings.Contains(vote, "Votes are kept") {
			t.Errorf("an officer reads about its twin:\n%s", vote)
		}
	})
	t.Step("wrong PINs and absent tokens show before the vote, and the votes wait for their remedy", func() {
		file := func(token, name string) string {
			return filepath.Join(filepath.Dir(regexp.MustCompile(`so_pin: file:(\S+)`).FindStringSubmatch(token)[1]), name)
		}

		var remedies []func()
		spoil := func(path string, with []byte) {
			was := must1(os.ReadFile(path))
			write(t, filepath.Dir(path), filepath.Base(path), with)
			remedies = append(remedies, func() { write(t, filepath.Dir(path), filepath.Base(path), was) })
		}

		spoil(file(far, "softhsm2.conf"), []byte("directories.tokendir = "+t.TempDir()+"\n"))
		spoil(file(near, "so-pin"), []byte("so-4712"))
		spoil(file(gamma, "pin"), []byte("user-4712"))

		var ids, twins []string
		for _, c := range [][2]string{
			{"hsm backup far", "the token of far is needed, and was not reachable"},
			{"hsm backup near --designate", "the SO PIN of near must be corrected"},
			{"hsm add gamma", "the user PIN of gamma must be corrected"},
		} {
			asked := s.Command(5, strings.Fields(c[0])...)
			id := regexp.MustCompile(`approve sign (\S+)`).FindStringSubmatch(asked)[1]
			ids = append(ids, id)
			if !strings.Contains(c[0], "--designate") { // which may be repeated
				twins = append(twins, regexp.MustCompile(`approve sign (\S+)`).FindStringSubmatch(s.Command(5, strings.Fields(c[0])...))[1])
			}

			var last string
			for _, officer := range []string{"officer-1", "officer-2"} {
				last = s.Command(0, append([]string{"approve", "sign", id}, site.CommandLine{T: t, S: s}.Officer(officer)...)...)
			}
			if !strings.Contains(asked, c[1]) || !strings.Contains(last, "pending, 2 of 2 approvals\nIt cannot run yet: "+c[1]) {
				t.Errorf("%s: the requester reads:\n%s\nThe last officer reads:\n%s", c[0], asked, last)
			}
		}

		for _, remedy := range remedies {
			remedy()
		}
		for _, id := range ids {
			await.Until(t, id+" is done", func() bool { return strings.Contains(s.Command(0, "approve", "show", id), id+", done") })
		}

		for _, id := range twins {
			if shown := s.Command(0, "approve", "show", id); !strings.Contains(shown, "It can no longer work: ") {
				t.Errorf("the twin of a request that has run:\n%s", shown)
			}
		}
	})
}
