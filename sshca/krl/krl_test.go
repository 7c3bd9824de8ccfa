package krl_test

import (
	"crypto/ed25519"
	"crypto/sha256"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/crypto/ssh"

	"chancery/sshca/krl"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
)

func sample() *krl.List {
	return krl.Of([]krl.Entry{{CA: "a", Serial: 7}, {CA: "a", KeyID: "host"}, {CA: "b", Serial: 7}, {Key: [32]byte{1}}}...)
}

func TestParseReadsWhatMarshalWrites(t *testing.T) {
	read, err := krl.Parse(sample().Marshal(1))
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "the entries", read.Entries(), sample().Entries())
}

func TestWithoutTellsCAsApart(t *testing.T) {
	other := krl.Of(krl.Entry{CA: "a", Serial: 7}, krl.Entry{CA: "b", KeyID: "host"}, krl.Entry{Key: [32]byte{1}})
	expect.Equal(t, "what the other lacks", sample().Without(other), []krl.Entry{{CA: "a", KeyID: "host"}, {CA: "b", Serial: 7}})
}

func TestParseRefusesWhatIsCutShort(t *testing.T) {
	whole := sample().Marshal(1)
	for _, n := range []int{0, 8, 43, len(whole) - 1} {
		_, err := krl.Parse(whole[:n])
		expect.ErrorIs(t, "a part of a list", err, krl.ErrMalformed)
	}
}

// keygen has ssh-keygen make a list of a specification, with a key as the CA's.
func keygen(t *testing.T, ca ssh.PublicKey, specification string) (*krl.List, error) {
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	for name, content := range map[string][]byte{"ca.pub": ssh.MarshalAuthorizedKey(ca), "spec": []byte(specification)} {
		if err := os.WriteFile(in(name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	program.Must(t, nil, "ssh-keygen", "-k", "-f", in("krl"), "-s", in("ca.pub"), in("spec"))
	made, err := os.ReadFile(in("krl"))
	if err != nil {
		t.Fatal(err)
	}
	return krl.Parse(made)
}

func TestParseReadsTheListsOfOpenSSH(t *testing.T) {
	key, err := ssh.NewPublicKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)).Public())
	if err != nil {
		t.Fatal(err)
	}
	ca := string(key.Marshal())
	line := string(ssh.MarshalAuthorizedKey(key))

	// These serials make ssh-keygen write a bitmap, a range and a list.
	got, err := keygen(t, key, "serial: 2\nserial: 4\nserial: 7\nserial: 9\nserial: 5000-5999\nserial: 900000000\nid: web\nkey: "+line)
	if err != nil {
		t.Fatal(err)
	}

	want := krl.Of(krl.Entry{CA: ca, KeyID: "web"}, krl.Entry{Key: sha256.Sum256(key.Marshal())})
	for _, serial := range []uint64{2, 4, 7, 9, 900000000} {
		want.RevokeSerial(key.Marshal(), serial)
	}
	for n := range uint64(1000) {
		want.RevokeSerial(key.Marshal(), 5000+n)
	}
	expect.Equal(t, "the entries that were not read", want.Without(got), nil)
	expect.Equal(t, "the entries that were made up", got.Without(want), nil)

	_, err = keygen(t, key, "sha1: "+line)
	expect.Error(t, "a SHA-1 fingerprint", err, "not supported")

	_, err = keygen(t, key, "serial: 1-9000000000\n")
	expect.Error(t, "a huge range", err, "more than")
}

func FuzzParse(f *testing.F) {
	f.Add(sample().Marshal(1))
	f.Add(new(krl.List).Marshal(0))
	f.Fuzz(func(t *testing.T, b []byte) {
		list, err := krl.Parse(b)
		if err != nil {
			return
		}

		again, err := krl.Parse(list.Marshal(0))
		if err != nil {
			t.Fatalf("a list that was read and written cannot be read again: %v", err)
		}
		expect.Equal(t, "what writing it has lost", list.Without(again), nil)
	})
}
