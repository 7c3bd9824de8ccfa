package test

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/big"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"chancery/admin"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/test/kit/await"
	"chancery/test/kit/loopback"
	"chancery/test/kit/pgcluster"
)

type members = map[string]any

// kmsSite is a running server that does not time out on a slow machine.
type kmsSite struct{ *site }

func newKMS(t testing.TB, database, settings string) *kmsSite {
	s := &kmsSite{newSiteOn(t, database)}
	text, err := os.ReadFile(s.overlayFile)
	s.check(err)
	s.check(os.WriteFile(s.overlayFile, append(text, "sealing:\n  timeout: 30s\n"+settings...), 0o600))
	s.profiled()
	s.start()
	return s
}

func (s *kmsSite) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *kmsSite) generate(name, purpose, algorithm string) {
	s.t.Helper()
	s.decided("key", "generate", name, "--purpose", purpose, "--algorithm", algorithm)
}

// kmsClient speaks the APIs of AWS KMS, signed by AWS's own library, and of Vault.
type kmsClient struct {
	t           testing.TB
	http        *http.Client
	base, token string
	credentials aws.Credentials
	clock       time.Duration
}

func (s *kmsSite) machine(name string, roles ...string) kmsClient {
	s.t.Helper()
	var made struct{ Token string }
	_, err := s.api(s.client(), s.token(), "POST", "/api/v1/machines", members{"name": name, "roles": roles, "lifetime": 86400}, &made)
	s.check(err)
	var key kms.AccessKey
	_, err = s.api(s.client(), made.Token, "GET", "/api/v1/sealing/access-key", nil, &key)
	s.check(err)
	return kmsClient{s.t, s.client(), s.url(""), made.Token, aws.Credentials{AccessKeyID: key.ID, SecretAccessKey: key.Secret}, 0}
}

type kmsAnswer struct {
	Type                                            string `json:"__type"`
	KeyID, KeySpec, NextMarker                      string
	Plaintext, CiphertextBlob, Signature, PublicKey []byte
	PrivateKeyPlaintext, PrivateKeyCiphertextBlob   []byte
	Data                                            members
	status                                          int
	raw                                             string
}

// send calls an AWS operation, or a Vault path; that by GET if there is no body.
func (c kmsClient) send(operation string, in members) (out kmsAnswer, err error) {
	body, err := json.Marshal(in)
	if err != nil {
		return out, err
	}
	r, err := http.NewRequest("POST", c.base+"/", bytes.NewReader(body))
	if err != nil {
		return out, err
	}
	if strings.Contains(operation, "/") {
		r.URL.Path, r.URL.RawQuery, _ = strings.Cut("/v1/"+operation, "?")
		if r.Header.Set("X-Vault-Token", c.token); in == nil {
			r.Method = "GET"
		}
	} else {
		r.Header.Set("X-Amz-Target", "TrentService."+operation)
		hash := fmt.Sprintf("%x", sha256.Sum256(body))
		if err := v4.NewSigner().SignHTTP(r.Context(), c.credentials, r, hash, "kms", "eu-west-1", time.Now().Add(c.clock)); err != nil {
			return out, err
		}
	}
	resp, err := c.http.Do(r)
	if err != nil {
		return out, err
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(resp.Body)
	out.status, out.raw = resp.StatusCode, string(body)
	if err = cmp.Or(err, json.Unmarshal(body, &out)); out.status/100 != 2 {
		err = fmt.Errorf("%s: %d %s", operation, out.status, body)
	}
	return out, err
}

func (c kmsClient) do(operation string, in members) kmsAnswer {
	c.t.Helper()
	out, err := c.send(operation, in)
	if err != nil {
		c.t.Fatal(err)
	}
	return out
}

// fails expects the name of an AWS error, or the status of one from Vault.
func (c kmsClient) fails(want, operation string, in members) kmsAnswer {
	c.t.Helper()
	out, _ := c.send(operation, in)
	if out.Type != want+"Exception" && strconv.Itoa(out.status) != want {
		c.t.Errorf("%s: %d %s; want %s", operation, out.status, out.raw, want)
	}
	return out
}

var (
	kmsSecret  = []byte("the-plaintext-canary")
	kmsContext = members{"customer": "jane-canary", "a": "bc"}
	toSeal     = members{"KeyId": "alias/orders", "Plaintext": kmsSecret, "EncryptionContext": kmsContext}
)

func toOpen(blob []byte) members {
	return members{"CiphertextBlob": blob, "EncryptionContext": kmsContext}
}

func butWith(m members, name string, value any) members {
	m = maps.Clone(m)
	m[name] = value
	return m
}

func (c kmsClient) opens(blob []byte) {
	c.t.Helper()
	if got := c.do("Decrypt", toOpen(blob)).Plaintext; !bytes.Equal(got, kmsSecret) {
		c.t.Errorf("it opens as %q", got)
	}
}

// seals returns a new ciphertext, which must be of a version.
func (c kmsClient) seals(version uint16) []byte {
	c.t.Helper()
	sealed := c.do("Encrypt", toSeal).CiphertextBlob
	if h, _ := blob.Parse(sealed); h.Version != version {
		c.t.Errorf("version %d has sealed, want %d", h.Version, version)
	}
	return sealed
}

func (s *kmsSite) history(sealed []byte) []kms.Event {
	var page kms.Page
	_, err := s.api(s.client(), s.token(), "GET", "/api/v1/sealing/ciphertexts/"+blob.Find(sealed)[0], nil, &page)
	s.check(err)
	return page.Events
}

func TestEncryption(t *testing.T) {
	t.Parallel()
	s := newKMS(t, "", "")
	s.generate("orders", "sealing", "HMAC-256")
	s.generate("other", "sealing", "HMAC-256")
	s.generate("wallet", "digest", "secp256k1")
	app, backup := s.machine("app", "sealer", "opener", "signer"), s.machine("backup", "sealer,key=orders")
	s.awsOperations(app)
	s.awsErrors(app, backup)
	s.vaultOperations(app, backup)
	s.provesWhoOpened(app, backup)
	s.erasesSingleNotes(app)
	s.losesMember(app)
	s.rotatesAndRetires(app, backup)
	t.Run("console", func(sub *testing.T) {
		s.t, app.t = sub, sub
		defer func() { s.t = t }()
		s.tracesInConsole(app)
	})
	if rep := s.settled(); rep.Uses < 400 {
		t.Errorf("%+v", rep)
	}
	s.stop()
	for _, secret := range []string{string(kmsSecret), base64.StdEncoding.EncodeToString(kmsSecret)} {
		if log := s.log.String(); strings.Contains(log+s.read("chancery.db"), secret) || strings.Contains(log, "jane-canary") {
			t.Error("a plaintext is in the log or the database, or a context in the log")
		}
	}
}

func (s *kmsSite) awsOperations(app kmsClient) {
	t, sealed := s.t, app.do("Encrypt", toSeal)
	id := blob.IDOf("orders").String()
	if sealed.KeyID != "arn:aws:kms:eu-west-1:000000000000:key/"+id {
		t.Errorf("ARN %s", sealed.KeyID)
	}
	for _, name := range []string{id, sealed.KeyID, "alias/orders", "arn:aws:kms:eu-west-1:000000000000:alias/orders"} {
		if got := app.do("Decrypt", butWith(toOpen(sealed.CiphertextBlob), "KeyId", name)); got.KeyID != sealed.KeyID {
			t.Errorf("%s: %s", name, got.raw)
		}
	}
	open := func(blob []byte) []byte {
		return app.do("Decrypt", members{"CiphertextBlob": blob, "EncryptionContext": members{}}).Plaintext
	}
	if k := app.do("GenerateDataKey", members{"KeyId": id, "KeySpec": "AES_128"}); len(k.Plaintext) != 16 ||
		!bytes.Equal(open(k.CiphertextBlob), k.Plaintext) {
		t.Errorf("data key: %s", k.raw)
	}
	if k := app.do("GenerateDataKeyWithoutPlaintext", members{"KeyId": id, "NumberOfBytes": 1024}); k.Plaintext != nil ||
		len(open(k.CiphertextBlob)) != 1024 {
		t.Errorf("wrapped key: %s", k.raw)
	}
	pair := app.do("GenerateDataKeyPair", members{"KeyId": id, "KeyPairSpec": "ECC_NIST_P256"})
	_, err := x509.ParsePKCS8PrivateKey(open(pair.PrivateKeyCiphertextBlob))
	s.check(err)
	moved := app.do("ReEncrypt", members{
		"CiphertextBlob": sealed.CiphertextBlob, "SourceEncryptionContext": kmsContext, "DestinationKeyId": "alias/other",
	})
	if !bytes.Equal(open(moved.CiphertextBlob), kmsSecret) || len(app.do("GenerateRandom", members{"NumberOfBytes": 7}).Plaintext) != 7 {
		t.Error("ReEncrypt or GenerateRandom gives the wrong bytes")
	}
	first := app.do("ListKeys", members{"Limit": 2})
	if rest := app.do("ListAliases", members{"Marker": first.NextMarker}).raw; !strings.Contains(first.raw, id) ||
		strings.Contains(rest, id) || !strings.Contains(rest, "alias/wallet") {
		t.Errorf("pages: %s %s", first.raw, rest)
	}

	sign := members{"KeyId": "alias/wallet", "Message": kmsSecret, "SigningAlgorithm": "ECDSA_SHA_256"}
	public, dir := app.do("GetPublicKey", sign), t.TempDir()
	var sig []byte
	for range 16 {
		var numbers struct{ R, S *big.Int }
		sig = app.do("Sign", sign).Signature
		if _, err := asn1.Unmarshal(sig, &numbers); err != nil || numbers.S.BitLen() > 255 || public.KeySpec != "ECC_SECG_P256K1" {
			t.Errorf("%s signs %x", public.KeySpec, sig)
		}
	}
	s.check(errors.Join(os.WriteFile(dir+"/key", public.PublicKey, 0o600), os.WriteFile(dir+"/sig", sig, 0o600),
		os.WriteFile(dir+"/text", kmsSecret, 0o600)))
	t.(*testing.T).Run("openssl", func(t *testing.T) {
		loopback.Run(t, loopback.Script{Dir: dir, Text: "openssl dgst -sha256 -keyform DER -verify key -signature sig text"})
	})
	app.do("Verify", butWith(sign, "Signature", sig))
	app.fails("KMSInvalidSignature", "Verify", butWith(butWith(sign, "Signature", sig), "Message", []byte("x")))
	app.fails("InvalidKeyUsage", "Sign", butWith(sign, "SigningAlgorithm", "ECDSA_SHA_384"))
	app.fails("InvalidKeyUsage", "Sign", butWith(sign, "KeyId", id))
	app.fails("Validation", "Sign", butWith(sign, "MessageType", "DIGEST"))
	s.machine("reader", "auditor").fails("AccessDenied", "Sign", sign)
}

func (s *kmsSite) awsErrors(app, backup kmsClient) {
	sealed := backup.seals(1)
	open := toOpen(sealed)
	for _, at := range []int{0, 21, 30, 45, len(sealed) - 1} {
		changed := bytes.Clone(sealed)
		changed[at] ^= 4
		app.fails("InvalidCiphertext", "Decrypt", toOpen(changed))
	}
	app.fails("InvalidCiphertext", "Decrypt", butWith(open, "EncryptionContext", members{"customer": "jane-canary", "ab": "c"}))
	app.fails("IncorrectKey", "Decrypt", butWith(open, "KeyId", "alias/other"))
	app.fails("Validation", "Decrypt", butWith(open, "Recipient", members{}))
	app.fails("DryRunOperation", "Decrypt", butWith(open, "DryRun", true))
	app.fails("InvalidKeyUsage", "Encrypt", butWith(toSeal, "KeyId", "alias/wallet"))
	for _, plaintext := range []any{nil, 7, "*", make([]byte, 4097), make([]byte, 64<<10)} {
		app.fails("Validation", "Encrypt", butWith(toSeal, "Plaintext", plaintext))
	}
	app.fails("Validation", "GenerateDataKey", members{"KeyId": "alias/orders", "NumberOfBytes": -1})
	app.fails("AccessDenied", "CreateKey", members{})
	app.fails("UnsupportedOperation", "GenerateMac", members{})
	backup.fails("AccessDenied", "Decrypt", open)
	backup.fails("AccessDenied", "ReEncrypt", members{
		"CiphertextBlob": sealed, "SourceEncryptionContext": kmsContext, "DestinationKeyId": "alias/orders",
	})

	message := func(a kmsAnswer) string { return regexp.MustCompile(`"message":"[^"]*`).FindString(a.raw) }
	unknown, wrong, late := app, app, app
	unknown.credentials.AccessKeyID, wrong.credentials.SecretAccessKey, late.clock = "CHANCERYAAAAAAAAAAAAA", "wrong", -20*time.Minute
	if message(unknown.fails("InvalidSignature", "Encrypt", toSeal)) != message(wrong.fails("InvalidSignature", "Encrypt",
		members{"KeyId": "x"})) ||
		message(backup.fails("NotFound", "DescribeKey", members{"KeyId": "alias/other"})) != message(backup.fails("NotFound", "DescribeKey",
			members{"KeyId": "x"})) {
		s.t.Error("an answer shows which credentials or keys exist")
	}
	if got := late.fails("InvalidSignature", "Encrypt", toSeal); !strings.Contains(got.raw, "Signature expired") {
		s.t.Errorf("a clock that is off: %s", got.raw)
	}
}

func (s *kmsSite) vaultOperations(app, backup kmsClient) {
	item := members{"plaintext": "aGk=", "context": "/w==", "associated_data": "YQ=="}
	results := backup.do("transit/encrypt/orders", members{"batch_input": []members{{"plaintext": ""}, item}}).Data["batch_results"].([]any)
	item = butWith(item, "ciphertext", results[1].(members)["ciphertext"])
	item["ciphertext"] = backup.do("transit/rewrap/orders", item).Data["ciphertext"]
	if got := app.do("transit/decrypt/orders", item); got.Data["plaintext"] != "aGk=" {
		s.t.Error(got.raw)
	}
	if got := app.do("transit/datakey/wrapped/orders", members{}); got.Data["plaintext"] != nil {
		s.t.Error(got.raw)
	}
	app.fails("400", "transit/decrypt/orders", butWith(item, "associated_data", "Yg=="))
	app.fails("400", "transit/decrypt/orders", butWith(item, "context", nil))
	app.fails("400", "transit/decrypt/other", item)
	app.fails("403", "transit/keys/orders/rotate", members{})
	app.fails("404", "orders/data/1?version=9", nil)
	backup.fails("403", "transit/decrypt/orders", item)
	backup.fails("403", "orders/data/1", nil)
	app.token += "x"
	app.fails("403", "transit/keys/missing", nil)
}

func (s *kmsSite) provesWhoOpened(app, backup kmsClient) {
	sealed := backup.seals(1)
	_, err := concurrently(8, 8, func() error { _, err := app.send("Decrypt", toOpen(sealed)); return err })
	s.check(err)
	app.fails("InvalidCiphertext", "Decrypt", members{"CiphertextBlob": sealed})
	events, story := s.history(sealed), ""
	for _, e := range events {
		story += fmt.Sprintln(e.Action, e.Outcome, strings.TrimSuffix(e.Requester, "/"+admin.AdminToken))
	}
	if story != "open refused machine:app\n"+strings.Repeat("open done machine:app\n", 8)+"seal done machine:backup\n" {
		s.t.Fatal(story)
	}
	s.prove(events[0], 0, "released: false")
	s.prove(events[3], 0, "context.customer=jane-canary")
	s.prove(events[3], 7, "note is not that of the use", "jane-canary", "joan")
	s.prove(events[3], 7, "does not contain the use", `"record":"`, `"record":"AAAA`)
	s.command(0, "audit", "erase", "--value", "jane-canary", "--reason", "asked")
	if e := s.history(sealed)[3]; !e.Erased || len(e.Note) > 0 {
		s.t.Errorf("after the erasure: %+v", e)
	}
	s.prove(events[3], 0, "open by machine:app")
}

// prove gives the proof of a use to the independent verifier, after replacing texts in it.
func (s *kmsSite) prove(e kms.Event, code int, says string, replace ...string) {
	s.t.Helper()
	bin, err := verifier()
	s.check(err)
	var proof json.RawMessage
	await.Until(s.t, "a checkpoint covers the use", func() bool {
		status, _ := s.api(s.client(), s.token(), "GET", fmt.Sprintf("/ledger/bundle/%d/%d", e.Done, e.Position), nil, &proof)
		return status != http.StatusServiceUnavailable
	})
	file := filepath.Join(s.t.TempDir(), "proof.json")
	s.check(os.WriteFile(file, []byte(strings.NewReplacer(replace...).Replace(string(proof))), 0o600))
	if out, got := run(s.t, nil, bin, file); got != code || !strings.Contains(out, says) {
		s.t.Errorf("exit code %d, want %d and %q:\n%s", got, code, says, out)
	}
}

// sharesBatch returns ciphertexts that one large batch has sealed, each for a customer of its own.
func (s *kmsSite) sharesBatch(app kmsClient) (shared [][]byte) {
	await.Until(s.t, "eight uses share a batch", func() bool {
		var items []members
		for range 24 {
			items = append(items, members{"plaintext": "", "context": []byte(rand.Text())})
		}
		batches := map[uint64][][]byte{}
		for _, r := range app.do("transit/encrypt/orders", members{"batch_input": items}).Data["batch_results"].([]any) {
			sealed := []byte(r.(members)["ciphertext"].(string))
			intent := s.history(sealed)[0].Intent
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
func (s *kmsSite) erasesSingleNotes(app kmsClient) {
	shared := s.sharesBatch(app)
	event := func(i int) kms.Event { return s.history(shared[i])[0] }
	customer := func(i int) string { return strings.TrimPrefix(event(i).Note[1], "context.vault=") }
	kept, intent := customer(2), fmt.Sprint(event(2).Intent)
	for i := range 2 {
		gone := customer(i)
		s.command(0, "audit", "erase", "--value", gone, "--reason", "asked")
		stored := s.command(0, "audit", "open", "--entry", intent, "--config", s.overlayFile)
		if !event(0).Erased || !event(i).Erased || strings.Contains(stored, gone) || !strings.Contains(stored, kept) {
			s.t.Errorf("after erasing %s: %+v\n%s", gone, event(i), stored)
		}
	}
	s.prove(s.history(app.do("Encrypt", toSeal).CiphertextBlob)[0], 0, "seal by") // so a checkpoint covers the erasures
	s.prove(event(0), 0, "seal by machine:app")
	s.prove(event(2), 0, "context.vault="+kept)
	s.command(0, "audit", "verify", "--config", s.overlayFile)
	export := filepath.Join(s.t.TempDir(), "export")
	s.command(0, "audit", "export", "--config", s.overlayFile, "--with-openings", "--out", export)
	verifyExport(s.t, 0, export)
	s.command(0, "audit", "erase", "--entry", intent, "--reason", "asked")
	if !event(2).Erased {
		s.t.Error("erasing the entry leaves the notes that were kept")
	}
}

// spendsQuota has many callers at once use up the three uses an hour that a key has.
func (s *kmsSite) spendsQuota(app kmsClient, key string) {
	var allowed atomic.Int64
	hour := time.Now().UTC().Hour()
	_, err := concurrently(8, 16, func() error {
		got, err := app.send("Encrypt", butWith(toSeal, "KeyId", "alias/"+key))
		if got.Type == "ThrottlingException" {
			return nil
		}
		allowed.Add(1)
		return err
	})
	if s.check(err); allowed.Load() != 3 && hour == time.Now().UTC().Hour() {
		s.t.Errorf("%d uses under a quota of 3", allowed.Load())
	}
}

// losesMember kills a worker under load: no request fails.
func (s *kmsSite) losesMember(app kmsClient) {
	var n atomic.Int64
	worker := s.workers()[0]
	_, err := concurrently(16, 200, func() error {
		if n.Add(1) == 60 {
			return syscall.Kill(worker, syscall.SIGKILL)
		}
		sealed, err := app.send("Encrypt", toSeal)
		if err == nil {
			_, err = app.send("Decrypt", toOpen(sealed.CiphertextBlob))
		}
		return err
	})
	s.check(err)
	await.Until(s.t, "the member is back", func() bool { return !strings.Contains(s.command(0, "key", "list"), " 1 of 2") })
}

func (s *kmsSite) rotatesAndRetires(app, backup kmsClient) {
	old, left := app.seals(1), app.seals(1)
	derived := func(path string) any { return app.do("orders/data/"+path, nil).Data["data"].(members)["data"] }
	first := derived("1")
	s.decided("sealing", "rotate", "orders")
	app.opens(old)
	if derived("1?version=1") != first || derived("1") == first || derived("2?version=1") == first {
		s.t.Error("a derived key does not follow from name and version")
	}
	moved := backup.do("ReEncrypt", members{"CiphertextBlob": old, "DestinationKeyId": "alias/orders",
		"SourceEncryptionContext": kmsContext, "DestinationEncryptionContext": kmsContext}).CiphertextBlob
	pending := s.command(0, "sealing", "pending", "orders", "--version", "1")
	if strings.Contains(pending, blob.Find(old)[0]) || !strings.Contains(pending, blob.Find(left)[0]) ||
		strings.Count(pending, "\n") < 205 {
		s.t.Errorf("to be sealed again:\n%.1000s", pending)
	}
	if out := s.command(1, "key", "destroy", "orders"); !strings.Contains(out, "waiting time begins") ||
		!strings.Contains(out, "machine:backup") {
		s.t.Error(out)
	}
	s.command(0, "key", "disable", "orders", "--reason", "test")
	app.fails("Disabled", "Encrypt", toSeal)
	app.fails("Disabled", "Decrypt", toOpen(moved))
	if out := s.command(1, "key", "destroy", "orders"); !strings.Contains(out, "waiting time ends") {
		s.t.Error(out)
	}
	s.putInForce(map[string]string{"sealing/other": `{"per_hour": 3}`, "xks/aws": `{"keys": ["orders"], "machines": ["aws-1"]}`,
		"sealing/orders": `{"oldest_version": 2, "sealers": ["machine:app/*"], "context": {"customer": ["jane-*"]}}`})
	app.opens(moved)
	app.seals(2)
	app.fails("KMSInvalidState", "Decrypt", toOpen(old))
	app.fails("AccessDenied", "Encrypt", butWith(toSeal, "EncryptionContext", members{"customer": "joan"}))
	backup.fails("AccessDenied", "Encrypt", toSeal)
	s.spendsQuota(app, "other")
}

// On PostgreSQL: a key seals once it is backed up, and nothing while the database is away. What it sealed opens at another site.
func TestSealingSurvives(t *testing.T) {
	t.Parallel()
	token, database, out := newBackupToken(t, "far"), pgcluster.New(t), t.TempDir()
	s := newKMS(t, database.Database(), "hsm:\n  backups:\n"+token)
	s.decided("hsm", "backup", "far", "--designate")
	s.decided("hsm", "backup", "far")
	s.decided("key", "generate", "orders", "--purpose", "sealing")
	early := s.machine("early", "sealer")
	s.generate("aws-access", "secret", "AES-256")
	early.fails("InvalidSignature", "Encrypt", toSeal) // its secret followed from the database alone
	app := s.machine("app", "sealer", "opener")
	app.fails("KMSInvalidState", "Encrypt", toSeal)
	app.fails("400", "orders/data/1?version=1", nil)
	s.command(0, "hsm", "backup", "far", "--out", t.TempDir())
	s.decided("sealing", "rotate", "orders")
	first := app.seals(1)
	s.command(0, "hsm", "backup", "far", "--out", out)
	second := app.seals(2)
	s.erasesSingleNotes(app)

	database.Stop(syscall.SIGINT)
	app.fails("DependencyTimeout", "Decrypt", toOpen(first))
	app.fails("503", "transit/encrypt/orders", members{"plaintext": ""})
	database.Start()
	await.Until(t, "it opens again", func() bool { _, err := app.send("Decrypt", toOpen(second)); return err == nil })
	await.Until(t, "the history is read again", func() bool {
		_, err := s.api(app.http, s.token(), "GET", "/api/v1/sealing/keys/orders", nil, nil)
		return err == nil
	})
	if events := s.history(first); len(events) != 1 ||
		!strings.Contains(s.command(0, "sealing", "pending", "orders"), events[0].Ciphertext) {
		t.Errorf("%+v", events)
	}
	s.putInForce(map[string]string{"sealing/orders": `{"per_hour": 3}`})
	s.spendsQuota(app, "orders")
	s.stop()
	ledger := s.auditVerify().Ledger

	n := &kmsSite{newSite(t)}
	config, request := filepath.Join(n.dir, "chancery.yaml"), filepath.Join(out, "request.json")
	s.check(os.MkdirAll(n.dir, 0o700))
	s.check(os.WriteFile(config,
		fmt.Appendf(nil, "listen: {https: '%s', http: '%s'}\npublic_url: %s\npublic_http_url: http://localhost%s\n"+
			"node_id: second\ndatabase: %s\nsealing: {timeout: 30s}\nledger: {journal: %s/journal/intents}\n"+
			"acme: {validation: {http_port: 80}}\n"+
			"hsm:\n  members:\n%s", n.https, n.http, n.url(""), port(n.http), n.dbURL, n.dir, token), 0o600))
	manifests, err := filepath.Glob(out + "/*.manifest.json")
	s.check(err)
	restore := []string{"hsm", "restore", "--manifest", manifests[0], "--ledger", ledger}
	must(t, nil, chancery, append(restore, "--request", request)...)
	for _, name := range []string{"officer-1", "officer-2"} {
		must(t, nil, chancery, append([]string{"approve", "sign", "--file", request}, commandLine{t, s.site}.officer(name)...)...)
	}
	must(t, nil, chancery, append(restore, "--config", config, "--warrant", request, "--admin-token", n.dir+"/admin.token")...)
	n.start()
	app = n.machine("app", "sealer", "opener")
	app.opens(first)
	app.opens(second)
	app.seals(2)
	n.auditVerify()
}
