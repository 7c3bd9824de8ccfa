package hsmstore_test

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/test/kit/expect"
)

// An AES key leaves by RSA-OAEP, and by RSA-AES in one step and in two, but only to the key that the officers named.
func TestExportKey(t *testing.T) {
	t.Parallel()

	f := newFaulty(t, func(cfg *hsmstore.Config) { cfg.SignTimeout = time.Minute })
	spec := hsmstore.KeySpec{Name: "mine", Purpose: audit.PurposeSecret, Algorithm: keyalg.AES256, HSMs: []string{"m1"}}
	k, err := f.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
	must(err)
	to, err := rsa.GenerateKey(rand.Reader, 2048)
	must(err)

	p := admin.ExportParameters{Name: "mine", WrappingKey: marshalSPKI(to.Public())}
	allowed := func() error { return nil }
	export := func(mechanism string) (first, rest []byte) {
		t.Helper()

		p.Mechanism = mechanism
		act := quorum.ExportKeyAct("mine", k.SPKIHash(), sha256.Sum256(p.WrappingKey), mechanism)
		out, err := f.Store.Lifecycle.Export(t.Context(), granting(act), p, allowed)
		if err != nil {
			t.Fatal(err)
		}
		if recorded, _ := f.DB.Leaf(f.DB.Size() - 1).Hash(audit.TagSubject); recorded != sha256.Sum256(out.Blob) {
			t.Error("the ledger does not name the blob")
		}

		hash := map[string]crypto.Hash{"SHA-1": crypto.SHA1, "SHA-256": crypto.SHA256}[out.Hash]
		first, err = rsa.DecryptOAEP(hash.New(), nil, to, out.Blob[:to.Size()], nil)
		must(err)
		return first, out.Blob[to.Size():]
	}

	openssl := func(in []byte, args ...string) []byte {
		file := filepath.Join(t.TempDir(), "in") // OpenSSL 3.5 does not unwrap from a pipe
		must(os.WriteFile(file, in, 0o600))
		out, err := exec.Command("openssl", slices.Insert(args, 1, "-in", file)...).Output()
		must(err)
		return out
	}

	secret, _ := export(hsmstore.ImportRSAOAEP)
	check := openssl(keyalg.CheckText, "mac", "-binary", "-cipher", "AES-256-CBC", "-macopt", fmt.Sprintf("hexkey:%x", secret), "CMAC")
	if !bytes.Equal(keyalg.CheckInfo([16]byte(check)), k.SPKI()) {
		t.Error("RSA-OAEP gave another key")
	}

	for _, oneStep := range []bool{false, true} {
		f.ctl["m1"].SetOneHop(oneStep)
		kek, body := export(hsmstore.ImportRSAAES)
		if !bytes.Equal(openssl(body, "enc", "-d", "-id-aes256-wrap-pad", "-iv", "A65959A6", "-K", fmt.Sprintf("%x", kek)), secret) {
			t.Errorf("RSA-AES (in one step: %t) gave another key", oneStep)
		}
	}

	elsewhere := granting(quorum.ExportKeyAct("mine", k.SPKIHash(), [32]byte{1}, p.Mechanism))
	if _, err := f.Store.Lifecycle.Export(t.Context(), elsewhere, p, allowed); !errors.Is(err, quorum.ErrNotGranted) {
		t.Errorf("to another key than the approved one: %v", err)
	}

	asked, disabled := 0, errors.New("disabled during the ceremony")
	onlyAtFirst := func() error {
		asked++
		if asked > 1 {
			return disabled
		}
		return nil
	}

	grant := granting(quorum.ExportKeyAct("mine", k.SPKIHash(), sha256.Sum256(p.WrappingKey), p.Mechanism))
	if out, err := f.Store.Lifecycle.Export(t.Context(), grant, p, onlyAtFirst); out != nil || !errors.Is(err, disabled) {
		t.Errorf("a key that was stopped meanwhile: %v, %v", out, err)
	}

	for want, change := range map[string]func(*admin.ExportParameters){
		"never leaves":     func(p *admin.ExportParameters) { p.Name = "issuing" },
		"wrapping_key":     func(p *admin.ExportParameters) { p.WrappingKey = f.Key(t, "issuing").SPKI() },
		"secret keys only": func(p *admin.ExportParameters) { p.Name, p.Mechanism = "document", hsmstore.ImportRSAOAEP },
		"hash:":            func(p *admin.ExportParameters) { p.Hash = "MD5" },
	} {
		bad := p
		change(&bad)
		expect.Error(t, "MayExport", f.Store.Lifecycle.MayExport(bad), want)
	}
}
