package signer

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// asRoot runs a command on the CA's machine, and expects an exit code.
func asRoot(p *site.WithSigner, want int, args ...string) string {
	p.T.Helper()

	out, code := program.Run(p.T, nil, p.Bin, append(slices.Clip(args), "--config", p.Config)...)
	if code != want {
		p.T.Fatalf("chancery %v: exit code %d, want %d\n%s", args, code, want, out)
	}
	return out
}

// digestAfter returns the 64 hex digits that follow a label in a command's output.
func digestAfter(t testing.TB, label, out string) string {
	t.Helper()

	found := regexp.MustCompile(label + ` +([0-9a-f]{64})`).FindStringSubmatch(out)
	if found == nil {
		t.Fatalf("there is no %s in:\n%s", label, out)
	}
	return found[1]
}

// awaitCheckpoint lets the ledger grow, and waits until that many keys have signed a new checkpoint.
func awaitCheckpoint(p *site.WithSigner, keys int) {
	p.T.Helper()

	anchor := func() string {
		text, _ := os.ReadFile(filepath.Join(p.Dir, "journal", "checkpoints")) // there is none before the first checkpoint
		return string(text)
	}
	before := len(anchor())

	p.Certificate("checkpoint")
	await.Until(p.T, fmt.Sprintf("%d keys have signed a checkpoint", keys), func() bool {
		added := anchor()[before:]
		signatures := added[max(0, strings.LastIndex(added, "\n\n\u2014")):]
		return strings.Count(signatures, "\u2014") == keys
	})
}

// signerFiles describes all that is in the signer's folder.
func signerFiles(p *site.WithSigner) (files []string) {
	p.T.Helper()

	err := filepath.Walk(string(p.Folder), func(path string, info fs.FileInfo, err error) error {
		if err == nil {
			files = append(files, fmt.Sprintln(path, info.Mode(), info.Size(), info.ModTime()))
		}
		return err
	})
	if err != nil {
		p.T.Fatal(err)
	}
	return files
}

// expectSignersOwn checks that the server can read a file among the signer's journals, and not change it.
func expectSignersOwn(p *site.WithSigner, name string) {
	p.T.Helper()

	info := must(os.Lstat(filepath.Join(p.Folder.Journals(), name)))
	expect.Equal(p.T, "the mode of "+name, info.Mode(), protocol.SharedMode)
	expect.Equal(p.T, "the owner of "+name, info.Sys().(*syscall.Stat_t).Uid, p.SignerUser.Uid)
}

// changeDatabase runs a statement while the server is stopped, with the database secret that its user has.
func changeDatabase(p *site.WithSigner, statement string) {
	p.T.Helper()

	node := site.Site{T: p.T, Dir: p.Dir, DatabaseURL: p.Database}
	node.SQLAsNode(statement)
}

// giveTokensTo changes the user who can reach the tokens and their PINs.
func giveTokensTo(p *site.WithSigner, user string) {
	p.T.Helper()
	program.Must(p.T, nil, "chown", append([]string{"-R", user}, must(filepath.Glob(p.TokenFile("*", "")))...)...)
}

// foundByPreviousRelease has the previous release create a CA without a signer, and so without signing limits. It starts this release's
// server, and returns the audit log's ID.
func foundByPreviousRelease(p *site.WithSigner) (ledger string) {
	p.T.Helper()

	giveTokensTo(p, "nobody")
	p.ConfigureHSMs(p.HSMs + "  backups:\n" + p.Backups + p.More)
	p.ReplaceInConfiguration("  signer: child\n", "")
	program.Must(p.T, nil, "chmod", "644", p.Config)

	previous := filepath.Join(p.Dir, "chancery-previous")
	program.Must(p.T, nil, "install", program.Previous(p.T), previous)
	args := []string{"init", "--config", p.Config, "--admin-token", filepath.Join(p.Dir, "admin.token"), "--designate", "far"}
	for _, officer := range []string{"alice", "bob"} {
		key := filepath.Join(p.Dir, officer+".pem")
		program.Must(p.T, nil, p.Bin, "people", "new-key", officer, "--out", key)
		args = append(args, "--officer", officer+"="+key+".pub")
	}
	ledger = digestAfter(p.T, "Ledger ID", program.Must(p.T, nil, previous, args...))

	program.Must(p.T, nil, "chown", append([]string{"root"}, must(filepath.Glob(p.TokenFile("*", "so-pin")))...)...)
	p.Start()
	return ledger
}

func TestCAOfThePreviousReleaseGetsASeparateSigner(whole *testing.T) {
	tier.Long(whole)
	whole.Parallel()
	p := site.NewWithSigner(whole)
	t := story.Of(whole)

	ledger := foundByPreviousRelease(p)
	served := func() string { return must(statelog.Read(p.Folder.Authority())).Ledger }
	trust := func(want int, more ...string) string {
		return asRoot(p, want, append([]string{"hsm", "trust", "--ledger", ledger}, more...)...)
	}
	var officers string

	t.Step("the status says what it lacks", func() {
		p.Says(0, "sudo chancery hsm trust --add-signer", "status")
		expect.Contains(t, "hsm trust without a signer", trust(3), "names no separate signer")

		key := filepath.Join(p.Dir, "carol.pem")
		program.Must(t, nil, p.Bin, "people", "new-key", "carol", "--out", key)
		p.Run(0, "approve", "cancel", serversRequest(p))
		p.Act("people", "add", "carol", "--public-key", key+".pub", "--role", "crypto-officer")
	})

	t.Step("it needs signing limits first", func() {
		asked := ask(p, "hsm", "ceilings", "propose", "--reason", "ticket 4711")
		p.Says(0, "ticket 4711", "approve", "show", asked)
		p.Run(0, "approve", "cancel", asked)

		out, _ := p.Try(apply(p, "server/names", `{"permit": ["dns:lab.example"]}`)...)
		expect.Contains(t, "bounding its names", out, "has none yet")

		oneUser := string(must(os.ReadFile(p.Config)))
		p.Reconfigure()
		expect.Contains(t, "hsm trust", trust(3), "chancery hsm ceilings propose")
		expect.ErrorIs(t, "putting the settings back", os.WriteFile(p.Config, []byte(oneUser), 0o600), nil)
	})

	t.Step("a start asks for them again, but not twice", func() {
		early := ask(p, "key", "create", "early", "--purpose", "document", "--algorithm", "P-256")
		expect.Lacks(t, "a request without ceilings", p.Run(0, "approve", "show", early, "--json"), `"terms"`)
		p.Run(0, "approve", "cancel", early)

		p.S.Stop()
		p.Start()
		first := serversRequest(p)
		p.S.Stop()
		p.Start()
		expect.Equal(t, "the request after a restart", serversRequest(p), first)

		p.Says(0, "signing limit  profile tls-server: certificates for up to 90d", "approve", "show", first)
		expect.Equal(t, "the first ceilings", p.Approve(first).State, "done")
	})

	t.Step("the operator is shown the newest officers", func() {
		p.Reconfigure()
		shown := trust(2)
		officers = digestAfter(t, "Officers", shown)

		own := program.Must(t, nil, "sh", "-c", `openssl pkey -pubin -in "$0" -outform DER | sha256sum`, p.Dir+"/carol.pem.pub")
		expect.Equal(t, "the fingerprint of carol's key", digestAfter(t, "carol +CLI key", shown), strings.Fields(own)[0])
	})

	t.Step("nothing else founds the signer", func() {
		other := strings.Repeat("0", 64)
		expect.Contains(t, "other officers", trust(7, "--officers", other), "not those that --officers names")
		expect.Contains(t, "another ledger", trust(7, "--officers", officers, "--ledger", other), "does not hold the audit log")
		expect.Contains(t, "a running server", trust(1, "--officers", officers), "stop the server first")

		p.S.Stop()
		giveTokensTo(p, "sync")
		expect.Contains(t, "init", asRoot(p, 3, p.InitArguments()...), "chancery hsm trust")
		expect.Equal(t, "the signer's ledger", served(), "")
	})

	t.Step("what the server has planted is not taken over", func() {
		planted := filepath.Join(p.Dir, "journal", "hsm-beta.journal.logins")
		program.Must(t, nil, "ln", "-sf", p.TokenFile("beta", "pin"), planted)
		expect.Contains(t, "a link to a PIN", trust(7, "--officers", officers), "is a symbolic link")
		program.Must(t, nil, "rm", planted)

		program.Must(t, nil, "install", "-o", "nobody", p.Write("planted", "retired\n"), p.Dir+"/journal/hsm-signer.mandates")
		program.Must(t, nil, "sh", "-c", `echo "recovered 1 999999 00" >>"$0"`, p.Dir+"/journal/hsm-beta.journal.mandates")
		trust(0, "--officers", officers)

		expect.Equal(t, "retired", must(statelog.Read(p.Folder.Authority())).Retired, false)
		beta := must(statelog.Read(filepath.Join(p.Folder.Journals(), "hsm-beta.journal.mandates")))
		expect.Equal(t, "beta is sealed", beta.Sealed, true)
		expect.Equal(t, "beta's last recovery", beta.LastRecovery, statelog.Recovery{})
	})

	t.Step("the CA continues with its journals", func() {
		trust(0, "--officers", strings.ToUpper(officers))
		expectSignersOwn(p, "hsm-alpha.journal")
		expectSignersOwn(p, "hsm-backup-far.journal.mandates")

		p.StartSigner()
		p.Start()
		awaitCheckpoint(p, 2)
		p.Act("key", "create", "later", "--purpose", "document", "--algorithm", "P-256")

		expect.Equal(t, "the signer's officers", digestAfter(t, "Officers", p.Signer(0, "status")), officers)
		if status := p.Run(0, "status"); strings.Contains(status, "signer.md") {
			t.Errorf("the status still advises a signer:\n%s", status)
		}
	})
}

func TestOperatorsCommandsWorkWithASigner(whole *testing.T) {
	whole.Parallel()
	p := site.NewWithSigner(whole)
	t := story.Of(whole)

	t.Step("init is repeated after a wrong PIN", func() {
		site.SecretFile(t, p.TokenFile("beta", ""), "pin", "mistyped")
		giveTokensTo(p, "sync")
		asRoot(p, 6, p.InitArguments()...)
		expect.Contains(t, "doctor", asRoot(p, 6, "doctor", "--no-login"), "chancery hsm retry-pin beta")

		site.SecretFile(t, p.TokenFile("beta", ""), "pin", "user-pin")
		giveTokensTo(p, "sync")
		expect.Contains(t, "retry-pin", asRoot(p, 0, "hsm", "retry-pin", "beta"), "once more")
		expect.Contains(t, "retry-pin of a backup token", asRoot(p, 0, "hsm", "retry-pin", "far"), "No rejected PIN")
	})

	t.Step("and after a crash", func() {
		arguments := append(p.InitArguments(), "--designate", "far")
		for _, failpoint := range []string{"genesis-designated", "genesis-ceilings"} {
			if out, code := program.Run(t, []string{"CHANCERY_FAILPOINT=" + failpoint + ":1"}, p.Bin, arguments...); code != -1 {
				t.Fatalf("init was not interrupted at %s:\n%s", failpoint, out)
			}
		}

		expect.Contains(t, "init after its last step", asRoot(p, 3, arguments...), "the services can be started")
		p.StartSigner()
		p.Start()
		expectSigningLimitsInStep(p)
		p.Run(0, "hsm", "backup", "far", "--out", filepath.Join(p.Dir, "manifests"))
		p.S.Stop()
		p.StopSigner(syscall.SIGTERM)
	})

	t.Step("commands that only try tokens leave the signer's files alone", func() {
		ledger := must(statelog.Read(p.Folder.Authority())).Ledger
		before := signerFiles(p)

		asRoot(p, 0, "config", "check")
		asRoot(p, 8, "doctor") // the signer is stopped
		asRoot(p, 0, "backup", "verify", "--manifest", filepath.Join(p.Dir, "manifests"), "--ledger", ledger, "--out", p.Dir+"/report.md")

		profile := filepath.Join(p.Dir, "alpha.profile")
		asRoot(p, 0, "hsm", "qualify", "--hsm", "alpha", "--algorithms", "P-384", "--profile", profile)
		expect.ErrorIs(t, "the protection of the profile", protocol.CheckProtected(profile), nil)

		expect.Equal(t, "the signer's files", signerFiles(p), before)
		strangers := program.Must(t, nil, "find", p.TokenFile("alpha", ""), p.TokenFile("far", ""), "!", "-user", "sync")
		expect.Equal(t, "files of the tokens that are not the signer's", strangers, "")
	})

	t.Step("settings that the server can change are refused, and so is a signer in development mode", func() {
		dev := []string{"dev", "--dir", filepath.Join(p.Dir, "dev")}
		expect.Contains(t, "dev", asRoot(p, 3, dev...), "hsm.signer")

		program.Must(t, nil, "chown", "nobody", p.Config)
		expect.Contains(t, "doctor", asRoot(p, 3, "doctor"), "only root may be able to change the configuration file")
	})
}

func TestTheSignersCommandsNameADamagedJournal(t *testing.T) {
	t.Parallel()
	p := site.NewWithSigner(t)
	p.Found()
	p.S.Stop()
	expect.Contains(t, "a search without a result", p.Signer(0, "journal", "--name", "absent"), "which go back to 20")
	expect.Contains(t, "a search for nothing", p.Signer(2, "journal", "--digest", ""), "is empty")

	f := must(os.OpenFile(filepath.Join(p.Folder.Journals(), "hsm-alpha.journal"), os.O_WRONLY, 0))
	defer f.Close()
	must(f.WriteAt([]byte("damage"), journal.RecordSize+8))
	expect.Contains(t, "chancery-hsm status", p.Signer(7, "status"), "is damaged")
}
