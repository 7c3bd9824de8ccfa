package e2e

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// watchArgs returns the arguments of a new watch of a running CA, with the token of a new auditor.
func watchArgs(s *site.Site) []string {
	dir := s.T.TempDir()
	token := filepath.Join(dir, "token")
	s.Command(0, "service-account", "create", "watch", "--role", "auditor", "--out", token)

	return []string{
		"watch", "--server", s.URL(""), "--roots", filepath.Join(s.Dir, "root.pem"), "--token-file", token,
		"--ledger", s.ExportVerify().Ledger, "--state", filepath.Join(dir, "state"),
	}
}

// runningWatch is a process of chancery-verify watch.
type runningWatch struct {
	*exec.Cmd
	output *program.Output
	exited chan int
}

func startWatch(t *testing.T, args []string) runningWatch {
	w := runningWatch{Cmd: exec.Command(program.Verifier(t), args...), output: new(program.Output), exited: make(chan int, 1)}
	w.Stdout, w.Stderr = w.output.File(), w.output.File()
	expect.ErrorIs(t, "starting the watch", w.Start(), nil)

	go func() {
		_ = w.Wait() // the exit code is what counts
		w.exited <- w.ProcessState.ExitCode()
	}()
	t.Cleanup(func() {
		_ = w.Process.Kill() // it may have ended
		if t.Failed() {
			t.Logf("the watch:\n%s", w.output)
		}
	})
	return w
}

// withoutEd25519 is a line of softhsm2.conf for a token that gets a checkpoint key of P-256.
const withoutEd25519 = "\nslots.mechanisms = CKM_EC_KEY_PAIR_GEN,CKM_ECDSA,CKM_RSA_PKCS_KEY_PAIR_GEN,CKM_RSA_PKCS,CKM_RSA_PKCS_OAEP," +
	"CKM_RSA_PKCS_PSS,CKM_AES_KEY_GEN,CKM_AES_KEY_WRAP,CKM_AES_KEY_WRAP_PAD\n"

func TestWatch(test *testing.T) {
	test.Parallel()
	t := story.Of(test)
	s := site.NewKMS(t, "", "")
	s.Generate("orders", "sealing", "HMAC-256")

	const witness = "watch.example"
	hook := site.NewWebhook(t)
	address := ports.Addr(t)
	args := watchArgs(s.Site)
	state := args[len(args)-1]
	args = append(args, "--name", "pay.localhost", "--key", "orders", "--interval", "100ms",
		"--listen", address, "--witness-name", witness,
		"--webhook", hook.URL, "--webhook-secret-file", s.TempFile("secret", "whsec_"+base64.StdEncoding.EncodeToString(hook.Key)))

	w := startWatch(test, args)
	w.output.Await(t, "following")
	key := strings.TrimSpace(s.ReadFile(filepath.Join(state, "witness.pub")))
	expect.Contains(t, "the output", w.output.String(), "public_key: "+key)

	next := func(kind, subject string) (text string) {
		t.Helper()
		notice := await.Receive(t, "the event "+kind, hook.Got)
		expect.Equal(t, "the next event", fmt.Sprint(notice.Type, " ", notice.Data.Subject), kind+" "+subject)
		return notice.Data.Text
	}
	issue := func(name string) (serial string) { return must1(s.Issue(s.Client(), s.Token(), name)).Serial }
	origin, _, _ := strings.Cut(s.SignedHead(), "\n")

	asWitness := site.WitnessSettings(map[string]string{key: "http://" + address})
	t.Step("it outlasts a restart of the server, and is its witness", func() {
		s.Stop()
		w.output.Await(t, "the server fails")
		s.AddSettings(asWitness)
		s.Start()

		bundle := s.TempFile("proof.json", s.AwaitCosignedProof(".json", witness))
		program.Must(t, nil, program.Verifier(t), "--any-ledger", "--policy", s.TempFile("policy", "witness w "+key+"\nquorum w\n"), bundle)
	})

	t.Step("it reports the team's certificates and no others", func() {
		issue("other.localhost")
		serial := issue("api.pay.localhost")
		expect.Contains(t, "the event", next("certificate.issued", "dns:api.pay.localhost"), serial)
	})

	t.Step("it reports the uses and the new versions of the team's key", func() {
		app := s.Machine("app", "sealer")
		must1(encrypt(app, 1, "customer"))
		expect.Contains(t, "the event", next("key.used", "orders"), "was used (seal) for machine:app")

		s.Decided("key", "rotate", "orders", "--reason", "a test")
		next("key.changed", "orders.v2")
	})

	t.Step("it follows new officers and CAs", func() {
		s.Decided("people", "add", "newcomer", "--public-key", newOfficer(s.Site, "newcomer"), "--role", "crypto-officer")
		s.Decided("ca", "rotate", "issuing", "--to", "second", "--common-name", "Second CA")
		expect.Contains(t, "the event", await.Receive(t, "an event", hook.Got).Data.Text, "the CA CN=Second CA")
	})

	t.Step("its witness takes the P-256 key of a new HSM", func() {
		configure(s.Site, "gamma", "    role: checkpoint\n")
		conf := filepath.Join(s.Dir, "hsm", "gamma", "softhsm2.conf")
		s.Check(os.WriteFile(conf, []byte(s.ReadFile(conf)+withoutEd25519), 0o600))
		site.CommandLine{T: t, S: s.Site}.Approve(nil, "hsm", "add", "gamma")
		s.AwaitCosignedProof("", witness)

		// A signature of Ed25519 has 64 bytes after the key's ID, and one of ECDSA is longer.
		await.Until(t, "a checkpoint with only that signature is cosigned", func() bool {
			_, note := s.Get(s.Client(), "/ledger/checkpoint")
			lines := slices.DeleteFunc(strings.SplitAfter(note, "\n"), func(line string) bool {
				value, isOfLog := strings.CutPrefix(line, "\u2014 "+origin+" ")
				return isOfLog && len(must1(base64.StdEncoding.DecodeString(value))) == 4+64
			})

			body := "old " + lines[1] + "\n" + strings.Join(lines, "")
			response := must1(await.Client.Post("http://"+address+"/add-checkpoint", "text/plain", strings.NewReader(body)))
			defer response.Body.Close()
			return response.StatusCode == http.StatusOK
		})
	})

	t.Step("a restart neither loses nor repeats an event", func() {
		s.Check(w.Process.Signal(syscall.SIGTERM))
		expect.Equal(t, "the exit code", await.Receive(t, "the end of the watch", w.exited), 0)

		issue("meanwhile.pay.localhost")
		w = startWatch(test, args)
		next("certificate.issued", "dns:meanwhile.pay.localhost")
		s.AwaitCosignedProof("", witness)
		expect.Equal(t, "the lines of events", strings.Count(w.output.String(), " UTC  "), 1)
	})

	t.Step("a recovery is a rollback until its operator accepts it", func() {
		s.Stop()
		putBackAfter(test, s.Site, func() {
			issue("lost.pay.localhost")
			next("certificate.issued", "dns:lost.pay.localhost")
			s.AwaitCosignedProof("", witness)
		})
		request := filepath.Join(test.TempDir(), "request.json")
		recoverAuditLog(test, s.Site, 0, "--request", request, "--reason", "the database was put back")
		signAsOfficers(test, s.Site, request)
		recoverAuditLog(test, s.Site, 0, "--warrant", request)
		s.Start()

		expect.Equal(t, "the exit code", await.Receive(t, "the end of the watch", w.exited), 7)
		next("log.broken", origin)

		entry := fmt.Sprint(s.ExportVerify().Recoveries[0].Entry)
		out := program.Must(t, nil, program.Verifier(t), append(args, "--accept-recovery", entry)...)
		expect.Contains(t, "--accept-recovery", out, "the database was put back")

		w = startWatch(test, args)
		got := []string{string(await.Receive(t, "an event", hook.Got).Type), string(await.Receive(t, "an event", hook.Got).Type)}
		expect.Equal(t, "the events", slices.Sorted(slices.Values(got)), []string{"log.broken", "log.recovered"})
		s.AwaitCosignedProof("", witness)
		awaitWitnessFindings(s.Site)
	})

	t.Step("it notices that the database, the journals and the anchors were rolled back together", func() {
		s.Stop()
		older := filepath.Join(test.TempDir(), "older")
		program.Must(t, nil, "cp", "-a", s.Dir, older)

		s.Start()
		issue("hidden.pay.localhost")
		next("certificate.issued", "dns:hidden.pay.localhost")
		s.Stop()
		s.Check(os.RemoveAll(s.Dir))
		program.Must(t, nil, "cp", "-a", older, s.Dir)

		// A server that asks its witness would not start.
		s.Check(os.WriteFile(s.OverlayFile, []byte(strings.Replace(s.ReadFile(s.OverlayFile), asWitness, "", 1)), 0o600))
		s.Start()

		expect.Equal(t, "the exit code", await.Receive(t, "the end of the watch", w.exited), 7)
		next("log.broken", origin)

		entry := fmt.Sprint(s.ExportVerify().Recoveries[0].Entry)
		out, code := program.Run(t, nil, program.Verifier(t), append(args, "--accept-recovery", entry)...)
		expect.Equal(t, "the exit code of --accept-recovery with the earlier recovery", code, 7)
		expect.Contains(t, "its message", out, "does not explain")
	})
}

func TestWatchReadsTheArchive(t *testing.T) {
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		watchArchive(t, "")
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		watchArchive(t, pgcluster.New(t).Database())
	})
}

func watchArchive(t *testing.T, database string) {
	a := newArchiving(t, database)
	args := append(watchArgs(a.Site), "--once", "--json", "--from", "0", "--name", "pay.localhost")
	reported := func() (subjects []string) {
		a.AwaitCheckpoint()
		for line := range strings.Lines(program.Must(t, nil, program.Verifier(t), args...)) {
			var event struct {
				Data struct {
					Subject string `json:"subject"`
				} `json:"data"`
			}
			a.Check(json.Unmarshal([]byte(line), &event))
			subjects = append(subjects, event.Data.Subject)
		}
		return subjects
	}
	reported()

	// The watch continues in the middle of a segment, and goes on into the database.
	must1(a.http01.Chain(a.AcmeClient(), "old.pay.localhost", &x509.CertificateRequest{DNSNames: []string{"old.pay.localhost"}}))
	a.archiveAll(a.app())
	must1(a.Issue(a.Client(), a.Token(), "new.pay.localhost"))
	expect.Equal(t, "the subjects", reported(), []string{"dns:old.pay.localhost", "dns:new.pay.localhost"})
}
