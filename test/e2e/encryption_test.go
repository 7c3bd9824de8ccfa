package e2e

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"chancery/admin/quorum"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/loopback"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

func history(s *site.KMS, sealed []byte) []kms.Event {
	var page kms.Page
	_, err := s.API(s.Client(), s.Token(), "GET", "/api/v1/sealing/ciphertexts/"+blob.Find(sealed)[0], nil, &page)
	s.Check(err)
	return page.Events
}

func TestEncryption(t *testing.T) {
	tier.Journey(t)
	t.Parallel()

	s := site.NewKMS(t, "", "")
	s.Generate("orders", "sealing", "HMAC-256")
	s.Generate("other", "sealing", "HMAC-256")
	s.Generate("wallet", "digest", "secp256k1")

	app, backup := s.Machine("app", "sealer", "opener", "signer"), s.Machine("backup", "sealer,key=orders")
	awsOperations(s, app)
	awsErrors(s, app, backup)
	vaultOperations(s, app, backup)
	provesWhoOpened(s, app, backup)
	erasesSingleNotes(s, app)
	losesMember(s, app)
	rotatesAndRetires(s, app, backup)

	t.Run("console", func(sub *testing.T) {
		s.T, app.T = sub, sub
		defer func() { s.T = t }()
		tracesInConsole(s, app)
	})

	if rep := s.Settled(); rep.Uses < 400 {
		t.Errorf("the ledger has %d uses, want at least 400", rep.Uses)
	}

	s.Stop()
	for _, secret := range []string{string(site.Plaintext), base64.StdEncoding.EncodeToString(site.Plaintext)} {
		if log := s.Log.String(); strings.Contains(log+s.Read("chancery.db"), secret) || strings.Contains(log, "jane-canary") {
			t.Error("a plaintext is in the log or the database, or a context in the log")
		}
	}
}

func awsOperations(s *site.KMS, app site.KMSClient) {
	t, sealed := s.T, app.Do("Encrypt", site.ToEncrypt)
	id := blob.IDOf("orders").String()
	expect.Equal(t, "Encrypt: KeyID", sealed.KeyID, "arn:aws:kms:eu-west-1:000000000000:key/"+id)
	for _, name := range []string{id, sealed.KeyID, "alias/orders", "arn:aws:kms:eu-west-1:000000000000:alias/orders"} {
		if got := app.Do("Decrypt", site.ButWith(site.ToDecrypt(sealed.CiphertextBlob), "KeyId", name)); got.KeyID != sealed.KeyID {
			t.Errorf("Decrypt with the KeyId %s = %s, want the key %s", name, got.Raw, sealed.KeyID)
		}
	}
	open := func(blob []byte) []byte {
		return app.Do("Decrypt", members{"CiphertextBlob": blob, "EncryptionContext": members{}}).Plaintext
	}
	if k := app.Do("GenerateDataKey", members{"KeyId": id, "KeySpec": "AES_128"}); len(k.Plaintext) != 16 ||
		!bytes.Equal(open(k.CiphertextBlob), k.Plaintext) {
		t.Errorf("GenerateDataKey = %s, want 16 bytes and a ciphertext of them", k.Raw)
	}
	if k := app.Do("GenerateDataKeyWithoutPlaintext", members{"KeyId": id, "NumberOfBytes": 1024}); k.Plaintext != nil ||
		len(open(k.CiphertextBlob)) != 1024 {
		t.Errorf("GenerateDataKeyWithoutPlaintext = %s, want only a ciphertext of 1024 bytes", k.Raw)
	}
	pair := app.Do("GenerateDataKeyPair", members{"KeyId": id, "KeyPairSpec": "ECC_NIST_P256"})
	_, err := x509.ParsePKCS8PrivateKey(open(pair.PrivateKeyCiphertextBlob))
	s.Check(err)
	moved := app.Do("ReEncrypt", members{
		"CiphertextBlob": sealed.CiphertextBlob, "SourceEncryptionContext": site.EncryptionContext, "DestinationKeyId": "alias/other",
	})
	if !bytes.Equal(open(moved.CiphertextBlob), site.Plaintext) ||
		len(app.Do("GenerateRandom", members{"NumberOfBytes": 7}).Plaintext) != 7 {
		t.Error("ReEncrypt or GenerateRandom gives the wrong bytes")
	}
	first := app.Do("ListKeys", members{"Limit": 2})
	if rest := app.Do("ListAliases", members{"Marker": first.NextMarker}).Raw; !strings.Contains(first.Raw, id) ||
		strings.Contains(rest, id) || !strings.Contains(rest, "alias/wallet") {
		t.Errorf("the pages of aliases are %s and %s; want orders on the first alone, and wallet on the second", first.Raw, rest)
	}

	sign := members{"KeyId": "alias/wallet", "Message": site.Plaintext, "SigningAlgorithm": "ECDSA_SHA_256"}
	public, dir := app.Do("GetPublicKey", sign), t.TempDir()
	var sig []byte
	for range 16 {
		var numbers struct{ R, S *big.Int }
		sig = app.Do("Sign", sign).Signature
		if _, err := asn1.Unmarshal(sig, &numbers); err != nil || numbers.S.BitLen() > 255 || public.KeySpec != "ECC_SECG_P256K1" {
			t.Errorf("a key of %s signs %x, want ECC_SECG_P256K1 and a low S", public.KeySpec, sig)
		}
	}
	s.Check(errors.Join(os.WriteFile(dir+"/key", public.PublicKey, 0o600), os.WriteFile(dir+"/sig", sig, 0o600),
		os.WriteFile(dir+"/text", site.Plaintext, 0o600)))
	t.(*testing.T).Run("openssl", func(t *testing.T) {
		loopback.Run(t, loopback.Script{Dir: dir, Text: "openssl dgst -sha256 -keyform DER -verify key -signature sig text"})
	})
	app.Do("Verify", site.ButWith(sign, "Signature", sig))
	app.Fails("KMSInvalidSignature", "Verify", site.ButWith(site.ButWith(sign, "Signature", sig), "Message", []byte("x")))
	app.Fails("InvalidKeyUsage", "Sign", site.ButWith(sign, "SigningAlgorithm", "ECDSA_SHA_384"))
	app.Fails("InvalidKeyUsage", "Sign", site.ButWith(sign, "KeyId", id))
	app.Fails("Validation", "Sign", site.ButWith(sign, "MessageType", "DIGEST"))
	s.Machine("reader", "auditor").Fails("AccessDenied", "Sign", sign)
}

func awsErrors(s *site.KMS, app, backup site.KMSClient) {
	sealed := backup.Seals(1)
	open := site.ToDecrypt(sealed)
	for _, at := range []int{0, 21, 30, 45, len(sealed) - 1} {
		changed := bytes.Clone(sealed)
		changed[at] ^= 4
		app.Fails("InvalidCiphertext", "Decrypt", site.ToDecrypt(changed))
	}
	app.Fails("InvalidCiphertext", "Decrypt", site.ButWith(open, "EncryptionContext", members{"customer": "jane-canary", "ab": "c"}))
	app.Fails("IncorrectKey", "Decrypt", site.ButWith(open, "KeyId", "alias/other"))
	app.Fails("Validation", "Decrypt", site.ButWith(open, "Recipient", members{}))
	app.Fails("DryRunOperation", "Decrypt", site.ButWith(open, "DryRun", true))
	app.Fails("InvalidKeyUsage", "Encrypt", site.ButWith(site.ToEncrypt, "KeyId", "alias/wallet"))
	for _, plaintext := range []any{nil, 7, "*", make([]byte, 4097), make([]byte, 64<<10)} {
		app.Fails("Validation", "Encrypt", site.ButWith(site.ToEncrypt, "Plaintext", plaintext))
	}
	app.Fails("Validation", "GenerateDataKey", members{"KeyId": "alias/orders", "NumberOfBytes": -1})
	app.Fails("AccessDenied", "CreateKey", members{})
	app.Fails("UnsupportedOperation", "DeriveSharedSecret", members{})
	backup.Fails("AccessDenied", "Decrypt", open)
	backup.Fails("AccessDenied", "ReEncrypt", members{
		"CiphertextBlob": sealed, "SourceEncryptionContext": site.EncryptionContext, "DestinationKeyId": "alias/orders",
	})

	message := func(a site.KMSAnswer) string { return regexp.MustCompile(`"message":"[^"]*`).FindString(a.Raw) }
	unknown, wrong, late := app, app, app
	unknown.Credentials.AccessKeyID, wrong.Credentials.SecretAccessKey, late.Clock = "CHANCERYAAAAAAAAAAAAA", "wrong", -20*time.Minute
	if message(unknown.Fails("InvalidSignature", "Encrypt", site.ToEncrypt)) != message(wrong.Fails("InvalidSignature", "Encrypt",
		members{"KeyId": "x"})) ||
		message(backup.Fails("NotFound", "DescribeKey", members{"KeyId": "alias/other"})) != message(backup.Fails("NotFound", "DescribeKey",
			members{"KeyId": "x"})) {
		s.T.Error("an answer shows which credentials or keys exist")
	}
	if got := late.Fails("InvalidSignature", "Encrypt", site.ToEncrypt); !strings.Contains(got.Raw, "Signature expired") {
		s.T.Errorf("a clock that is off: %s", got.Raw)
	}
}

func vaultOperations(s *site.KMS, app, backup site.KMSClient) {
	item := members{"plaintext": "aGk=", "context": "/w==", "associated_data": "YQ=="}
	results := backup.Do("transit/encrypt/orders", members{"batch_input": []members{{"plaintext": ""}, item}}).Data["batch_results"].([]any)
	item = site.ButWith(item, "ciphertext", results[1].(members)["ciphertext"])
	item["ciphertext"] = backup.Do("transit/rewrap/orders", item).Data["ciphertext"]
	if got := app.Do("transit/decrypt/orders", item); got.Data["plaintext"] != "aGk=" {
		s.T.Errorf("decrypt after rewrap = %s, want the plaintext aGk=", got.Raw)
	}
	if got := app.Do("transit/datakey/wrapped/orders", members{}); got.Data["plaintext"] != nil {
		s.T.Errorf("a wrapped data key = %s, want no plaintext", got.Raw)
	}

	app.Fails("400", "transit/decrypt/orders", site.ButWith(item, "associated_data", "Yg=="))
	app.Fails("400", "transit/decrypt/orders", site.ButWith(item, "context", nil))
	app.Fails("400", "transit/decrypt/other", item)
	app.Fails("403", "transit/keys/orders/rotate", members{})
	app.Fails("404", "orders/data/1?version=9", nil)
	backup.Fails("403", "transit/decrypt/orders", item)
	backup.Fails("403", "orders/data/1", nil)
	app.Token += "x"
	app.Fails("403", "transit/keys/missing", nil)
}

func provesWhoOpened(s *site.KMS, app, backup site.KMSClient) {
	sealed := backup.Seals(1)
	_, err := site.Concurrently(8, 8, func() error { _, err := app.Send("Decrypt", site.ToDecrypt(sealed)); return err })
	s.Check(err)

	app.Fails("InvalidCiphertext", "Decrypt", members{"CiphertextBlob": sealed})
	events, story := history(s, sealed), ""
	for _, e := range events {
		story += fmt.Sprintln(e.Action, e.Outcome, strings.TrimSuffix(e.Requester, "/"+quorum.AdminToken))
	}
	if story != "open refused machine:app\n"+strings.Repeat("open done machine:app\n", 8)+"seal done machine:backup\n" {
		s.T.Fatalf("the history must be one refusal, eight decryptions by app and one encryption by backup, but is:\n%s", story)
	}

	prove(s, events[0], 0, "released: false")
	prove(s, events[3], 0, "context.customer=jane-canary")
	prove(s, events[3], 7, "note is not that of the use", "jane-canary", "joan")
	prove(s, events[3], 7, "does not contain the use", `"record":"`, `"record":"AAAA`)
	s.Command(0, "audit", "erase", "--value", "jane-canary", "--reason", "asked")
	if e := history(s, sealed)[3]; !e.Erased || len(e.Note) > 0 {
		s.T.Errorf("after the erasure: %+v", e)
	}
	prove(s, events[3], 0, "open by machine:app")
}

// prove gives the proof of a use to the independent verifier, after replacing texts in it.
func prove(s *site.KMS, e kms.Event, code int, says string, replace ...string) {
	s.T.Helper()

	bin := program.Verifier(s.T)
	var proof json.RawMessage
	await.Until(s.T, "a checkpoint covers the use", func() bool {
		status, _ := s.API(s.Client(), s.Token(), "GET", fmt.Sprintf("/ledger/bundle/%d/%d", e.Done, e.Position), nil, &proof)
		return status != http.StatusServiceUnavailable
	})

	file := filepath.Join(s.T.TempDir(), "proof.json")
	s.Check(os.WriteFile(file, []byte(strings.NewReplacer(replace...).Replace(string(proof))), 0o600))
	if out, got := program.Run(s.T, nil, bin, "--any-ledger", file); got != code || !strings.Contains(out, says) {
		s.T.Errorf("exit code %d, want %d and %q:\n%s", got, code, says, out)
	}
}

// sharesBatch returns ciphertexts that one large batch has sealed, each for a customer of its own.
func sharesBatch(s *site.KMS, app site.KMSClient) (shared [][]byte) {
	await.Until(s.T, "eight uses share a batch", func() bool {
		var items []members
		for range 24 {
			items = append(items, members{"plaintext": "", "context": []byte(rand.Text())})
		}

		batches := map[uint64][][]byte{}
		for _, r := range app.Do("transit/encrypt/orders", members{"batch_input": items}).Data["batch_results"].([]any) {
			sealed := []byte(r.(members)["ciphertext"].(string))
			intent := history(s, sealed)[0].Intent
			if batches[intent] = append(batches[intent], sealed); len(batches[intent]) == 8 {
				shared = batches[intent]
				break
			}
		}

		return shared != nil
	})

	return shared
}

// erasesSingleNotes erases two customers in turn. The others in their batch stay readable and provable.
func erasesSingleNotes(s *site.KMS, app site.KMSClient) {
	shared := sharesBatch(s, app)
	event := func(i int) kms.Event { return history(s, shared[i])[0] }
	customer := func(i int) string { return strings.TrimPrefix(event(i).Note[1], "context.vault=") }
	kept, intent := customer(2), fmt.Sprint(event(2).Intent)
	for i := range 2 {
		gone := customer(i)
		s.Command(0, "audit", "erase", "--value", gone, "--reason", "asked")
		stored := s.Command(0, "audit", "open", "--entry", intent, "--config", s.OverlayFile)
		if !event(0).Erased || !event(i).Erased || strings.Contains(stored, gone) || !strings.Contains(stored, kept) {
			s.T.Errorf("after erasing %s: %+v\n%s", gone, event(i), stored)
		}
	}

	prove(s, history(s, app.Do("Encrypt", site.ToEncrypt).CiphertextBlob)[0], 0, "seal by") // so a checkpoint covers the erasures
	prove(s, event(0), 0, "seal by machine:app")
	prove(s, event(2), 0, "context.vault="+kept)
	s.Command(0, "audit", "verify", "--config", s.OverlayFile)

	export := filepath.Join(s.T.TempDir(), "export")
	s.Command(0, "audit", "export", "--config", s.OverlayFile, "--with-openings", "--out", export)
	program.VerifyExport(s.T, 0, export)
	s.Command(0, "audit", "erase", "--entry", intent, "--reason", "asked")
	if !event(2).Erased {
		s.T.Error("erasing the entry leaves the notes that were kept")
	}
}

// spendsQuota has many callers at once use up the uses an hour that a key has.
func spendsQuota(s *site.KMS, app site.KMSClient, key string, quota int) {
	var allowed atomic.Int64
	hour := time.Now().UTC().Hour()
	_, err := site.Concurrently(8, quota+16, func() error {
		got, err := app.Send("Encrypt", site.ButWith(site.ToEncrypt, "KeyId", "alias/"+key))
		if got.Type == "ThrottlingException" {
			return nil
		}
		allowed.Add(1)
		return err
	})
	if s.Check(err); allowed.Load() != int64(quota) && hour == time.Now().UTC().Hour() {
		s.T.Errorf("%d uses under a quota of %d", allowed.Load(), quota)
	}
}

// losesMember kills a worker under load: no request fails.
func losesMember(s *site.KMS, app site.KMSClient) {
	var n atomic.Int64
	worker := s.Workers()[0]
	_, err := site.Concurrently(16, 200, func() error {
		if n.Add(1) == 60 {
			return syscall.Kill(worker, syscall.SIGKILL)
		}
		sealed, err := app.Send("Encrypt", site.ToEncrypt)
		if err == nil {
			_, err = app.Send("Decrypt", site.ToDecrypt(sealed.CiphertextBlob))
		}
		return err
	})
	s.Check(err)
	await.Until(s.T, "the member is back", func() bool { return !strings.Contains(s.Command(0, "key", "list"), " 1 of 2") })
}

func rotatesAndRetires(s *site.KMS, app, backup site.KMSClient) {
	old, left := app.Seals(1), app.Seals(1)
	derived := func(path string) any { return app.Do("orders/data/"+path, nil).Data["data"].(members)["data"] }
	first := derived("1")
	s.Decided("key", "rotate", "orders")
	app.Opens(old)
	if derived("1?version=1") != first || derived("1") == first || derived("2?version=1") == first {
		s.T.Error("a derived key does not follow from name and version")
	}

	moved := backup.Do("ReEncrypt", members{"CiphertextBlob": old, "DestinationKeyId": "alias/orders",
		"SourceEncryptionContext": site.EncryptionContext, "DestinationEncryptionContext": site.EncryptionContext}).CiphertextBlob
	pending := s.Command(0, "encryption", "pending", "orders", "--version", "1")
	if strings.Contains(pending, blob.Find(old)[0]) || !strings.Contains(pending, blob.Find(left)[0]) ||
		strings.Count(pending, "\n") < 205 {
		s.T.Errorf("to be sealed again:\n%.1000s", pending)
	}

	out := s.Command(1, "key", "destroy", "orders")
	expect.Contains(s.T, "key destroy of a key in use: output", out, "waiting time begins")
	expect.Contains(s.T, "key destroy of a key in use: output", out, "machine:backup")

	s.Command(0, "key", "disable", "orders", "--reason", "test")
	app.Fails("Disabled", "Encrypt", site.ToEncrypt)
	app.Fails("Disabled", "Decrypt", site.ToDecrypt(moved))
	expect.Contains(s.T, "key destroy of a disabled key", s.Command(1, "key", "destroy", "orders"), "waiting time ends")

	s.PutInForce(map[string]string{"sealing/other": `{"per_hour": 3}`, "xks/aws": `{"keys": ["orders"], "machines": ["aws-1"]}`,
		"sealing/orders": `{"oldest_version": 2, "sealers": ["machine:app/*"], "context": {"customer": ["jane-*"]}}`})
	app.Opens(moved)
	app.Seals(2)
	app.Fails("KMSInvalidState", "Decrypt", site.ToDecrypt(old))
	app.Fails("AccessDenied", "Encrypt", site.ButWith(site.ToEncrypt, "EncryptionContext", members{"customer": "joan"}))
	backup.Fails("AccessDenied", "Encrypt", site.ToEncrypt)
	spendsQuota(s, app, "other", 3)
}

// On PostgreSQL: a key seals once it is backed up, and nothing while the database is away. What it sealed opens at another site.
func TestEncryptionSurvives(t *testing.T) {
	t.Parallel()
	token, database, out := site.NewBackupToken(t, "far"), pgcluster.New(t), t.TempDir()
	s := site.NewKMS(t, database.Database(), "hsm:\n  backups:\n"+token)
	s.Decided("hsm", "backup", "far", "--designate")
	s.Decided("hsm", "backup", "far")
	s.Decided("key", "create", "orders", "--purpose", "sealing")
	early := s.Machine("early", "sealer")
	s.Generate("aws-access", "secret", "AES-256")
	early.Fails("InvalidSignature", "Encrypt", site.ToEncrypt) // its secret followed from the database alone
	app := s.Machine("app", "sealer", "opener")
	app.Fails("KMSInvalidState", "Encrypt", site.ToEncrypt)
	app.Fails("400", "orders/data/1?version=1", nil)
	s.Command(0, "hsm", "backup", "far", "--out", t.TempDir())
	s.Decided("key", "rotate", "orders")
	first := app.Seals(1)
	s.PutInForce(map[string]string{"sealing/orders": `{"oldest_version": 1}`})
	s.Command(0, "hsm", "backup", "far", "--out", out)
	second := app.Seals(2)
	erasesSingleNotes(s, app)

	database.Stop(syscall.SIGINT)
	app.Fails("DependencyTimeout", "Decrypt", site.ToDecrypt(first))
	app.Fails("503", "transit/encrypt/orders", members{"plaintext": ""})
	database.Start()
	await.Until(t, "it opens again", func() bool { _, err := app.Send("Decrypt", site.ToDecrypt(second)); return err == nil })
	await.Until(t, "the history is read again", func() bool {
		_, err := s.API(app.HTTP, s.Token(), "GET", "/api/v1/sealing/keys/orders", nil, nil)
		return err == nil
	})
	if events := history(s, first); len(events) != 1 ||
		!strings.Contains(s.Command(0, "encryption", "pending", "orders"), events[0].Ciphertext) {
		t.Errorf("the history is %+v, want one event, whose ciphertext is listed as pending", events)
	}

	// The signing limit that follows from a quota also counts the uses above.
	s.PutInForce(map[string]string{"sealing/orders": `{"per_hour": 300}`})
	spendsQuota(s, app, "orders", 300)
	s.Stop()
	ledger := s.AuditVerify().Ledger

	n := &site.KMS{Site: site.New(t)}
	config, request := filepath.Join(n.Dir, "chancery.yaml"), filepath.Join(out, "request.json")
	s.Check(os.MkdirAll(n.Dir, 0o700))
	s.Check(os.WriteFile(config,
		fmt.Appendf(nil, "listen: {https: '%s', http: '%s'}\npublic_url: %s\npublic_http_url: http://localhost%s\n"+
			"node_id: second\ndatabase: %s\nsealing: {timeout: 30s}\nledger: {journal: %s/journal/intents}\n"+
			"acme: {validation: {http_port: 80}}\n"+
			"hsm:\n  members:\n%s", n.HTTPS, n.HTTP, n.URL(""), port(n.HTTP), n.DatabaseURL, n.Dir, token), 0o600))
	manifests, err := filepath.Glob(out + "/*.manifest.json")
	s.Check(err)
	restore := []string{"recover", "from-manifest", "--manifest", manifests[0], "--ledger", ledger}
	program.Must(t, nil, program.Chancery, append(restore, "--request", request)...)
	for _, name := range []string{"officer-1", "officer-2"} {
		program.Must(t, nil, program.Chancery, append([]string{"approve", "sign", "--file", request},
			site.CommandLine{T: t, S: s.Site}.Officer(name)...)...)
	}
	program.Must(t, nil, program.Chancery, append(restore, "--config", config, "--warrant", request, "--admin-token",
		n.Dir+"/admin.token")...)
	n.Start()
	app = at(app, n)
	app.Opens(first)
	app.Opens(second)
	afterwards := blob.VaultText(app.Seals(2))
	if out := n.Command(0, "audit", "why", afterwards, "--config", config); !strings.Contains(out, "restored from a backup") {
		t.Errorf("audit why does not name the restored policy: %s", out)
	}
	if out := n.Command(1, "encryption", "pending", "orders"); !strings.Contains(out, "may lack what was encrypted before") {
		t.Errorf("what a restored key has sealed: %s", out)
	}
	n.AuditVerify()
}
