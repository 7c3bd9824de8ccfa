package admin_test

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/test/kit/expect"
)

// vectors is what testdata/make_vectors.py wrote, which knows nothing of this code.
type vectors struct {
	Policies []struct {
		Quorum, Officers int
		Digest           string
	}
	Parameters []struct{ Given, Canonical, Digest string }
	Proposals  []vector
}

type vector struct {
	Name, Ledger, Action, Parameters string
	Acts                             []string
	Policy, Roster, Requester, Nonce string
	NotBefore                        int64 `json:"not_before"`
	Expires                          int64
	Proposal, Hash, ID, Grant        string
	Approvals, Texts, Votes          []string
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func unhex(s string) []byte    { return must(hex.DecodeString(s)) }
func hash32(s string) [32]byte { return [32]byte(unhex(s)) }

func load(t testing.TB) (v vectors) {
	t.Helper()
	if err := json.Unmarshal(must(os.ReadFile("testdata/vectors.json")), &v); err != nil {
		t.Fatal(err)
	}
	return v
}

func (v vector) proposal() quorum.Proposal {
	return quorum.Proposal{
		Ledger: audit.LedgerID(hash32(v.Ledger)), Action: v.Action, Parameters: hash32(v.Parameters), Acts: v.Acts,
		Policy:   hash32(v.Policy),
		UserList: hash32(v.Roster), Requester: v.Requester, Nonce: hash32(v.Nonce), NotBefore: time.Unix(v.NotBefore, 0).UTC(),
		Expires: time.Unix(v.Expires, 0).UTC(),
	}
}

func TestVectors(t *testing.T) {
	all := load(t)
	for _, p := range all.Policies {
		r := quorum.UserList{Officers: make([]quorum.Officer, p.Officers), Quorum: p.Quorum}
		if got := r.PolicyDigest(); hex.EncodeToString(got[:]) != p.Digest {
			t.Errorf("policy %d of %d: digest %x, want %s", p.Quorum, p.Officers, got, p.Digest)
		}
	}

	for _, p := range all.Parameters {
		c := must(quorum.CanonicalParameters([]byte(p.Given)))
		digest := quorum.ParametersDigest(c)
		expect.Equal(t, "the canonical form of "+p.Given, string(c), p.Canonical)
		expect.Equal(t, "the digest of "+p.Given, hex.EncodeToString(digest[:]), p.Digest)
	}

	for _, v := range all.Proposals {
		t.Run(v.Name, func(t *testing.T) {
			b, err := v.proposal().Encode()
			if err != nil {
				t.Fatalf("Encode: %v", err)
			}
			expect.Equal(t, "the encoding", hex.EncodeToString(b), v.Proposal)

			back, err := quorum.DecodeProposal(b)
			if err != nil {
				t.Fatalf("DecodeProposal: %v", err)
			}
			if !reflect.DeepEqual(back, v.proposal()) {
				t.Errorf("DecodeProposal = %+v, want %+v", back, v.proposal())
			}

			h := quorum.ProposalHash(b)
			expect.Equal(t, "the hash", hex.EncodeToString(h[:]), v.Hash)
			expect.Equal(t, "the ID", quorum.ProposalID(h), v.ID)

			for d := range v.Approvals {
				digest := quorum.ApprovalDigest(quorum.Decision(d), b)
				expect.Equal(t, fmt.Sprint("the digest of decision ", d), hex.EncodeToString(digest[:]), v.Approvals[d])
				expect.Equal(t, fmt.Sprint("the text of decision ", d), string(quorum.VoteText(quorum.Decision(d), b)), v.Texts[d])
			}

			var votes []uint64
			for _, s := range v.Votes {
				votes = append(votes, must(strconv.ParseUint(s, 10, 64)))
			}
			grant := quorum.GrantHash(h, votes)
			expect.Equal(t, "the grant", hex.EncodeToString(grant[:]), v.Grant)
		})
	}
}

func TestDecodeProposalIsStrict(t *testing.T) {
	good := unhex(load(t).Proposals[0].Proposal)
	edit := func(f func([]byte) []byte) []byte { return f(bytes.Clone(good)) }
	for name, b := range map[string][]byte{
		"empty":           nil,
		"cut":             good[:len(good)-1],
		"without the end": good[:len(good)-14],
		"trailing octet":  append(bytes.Clone(good), 0),
		"repeated":        append(bytes.Clone(good), good...),
		"unknown tag":     append(bytes.Clone(good), 0, 11, 0, 0, 0, 1, 0),
		"first tag 2":     edit(func(b []byte) []byte { b[1] = 2; return b }),
		"length too long": edit(func(b []byte) []byte { b[2] = 0xff; return b }),
		"short ledger":    edit(func(b []byte) []byte { b[5] = 31; return slices.Delete(b, 6, 7) }),
		"control in text": bytes.Replace(good, []byte("generate-key"), []byte("generate\nkey"), 1),
		"no NFC":          bytes.Replace(good, []byte("generate-key"), []byte("generatee\xcc\x81y"), 1),
		"list cut short": bytes.Replace(good, append([]byte{0, 26}, "generate-key k1"...),
			append([]byte{0, 27}, "generate-key k1"...), 1),
		"lives no time":    edit(func(b []byte) []byte { copy(b[len(b)-8:], b[len(b)-22:]); return b }),
		"lives eight days": edit(func(b []byte) []byte { binary.BigEndian.PutUint64(b[len(b)-8:], 1790000000+8*86400); return b }),
		"never expires":    edit(func(b []byte) []byte { binary.BigEndian.PutUint64(b[len(b)-8:], 1<<63); return b }),
		"too long":         make([]byte, 17<<10),
	} {
		t.Run(name, func(t *testing.T) {
			if bytes.Equal(b, good) {
				t.Fatal("the case changes nothing")
			}
			_, err := quorum.DecodeProposal(b)
			expect.ErrorIs(t, "DecodeProposal", err, quorum.ErrProposal)
		})
	}

	for _, j := range []string{``, `{`, `{"a":1,"a":2}`, `{"a":1} {}`, "{\"a\":\"\xff\"}"} {
		_, err := quorum.CanonicalParameters([]byte(j))
		expect.Error(t, fmt.Sprintf("CanonicalParameters(%q)", j), err, "not valid JSON")
	}
}

// FuzzDecodeProposal: what is accepted has exactly one encoding.
func FuzzDecodeProposal(f *testing.F) {
	for _, v := range load(f).Proposals {
		f.Add(unhex(v.Proposal))
	}

	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := quorum.DecodeProposal(b)
		if err != nil {
			return
		}
		if again, err := p.Encode(); err != nil || !bytes.Equal(again, b) {
			t.Errorf("%x was read and is written %x, %v", b, again, err)
		}
	})
}

func TestActTexts(t *testing.T) {
	h := hash32("aa" + "bb0000000000000000000000000000000000000000000000000000000000" + "cc")
	hex := "aabb0000000000000000000000000000000000000000000000000000000000cc"
	name := []byte{0x30, 0}

	for got, want := range map[string]string{
		quorum.GenerateKeyAct("k", "code", "P-256", nil):           "generate-key k code P-256",
		quorum.GenerateKeyAct("k", "code", "P-256", nil, "b", "a"): "generate-key k code P-256 on a,b",
		quorum.GenerateKeyAct("k", "code", "P-256", nil, "a,b"):    `generate-key k code P-256 on "\"a,b\""`,
		quorum.AdoptKeyAct("k", "code", "P-256", nil, h):           "adopt-key k code P-256 " + hex,
		quorum.ImportKeyAct("k", "code", "P-256", nil, h):          "import-key k code P-256 " + hex,
		quorum.DestroyKeyAct("k", h):                               "destroy-key k " + hex,
		quorum.RepairKeyAct("k", "m"):                              "repair-key k m",
		quorum.AddHSMAct("m", "0a1b", ""):                          "add-member m 0a1b",
		quorum.AddHSMAct("m", "0a1b", "checkpoint"):                "add-member m 0a1b checkpoint",
		quorum.RemoveHSMAct("m", "0a1b"):                           "remove-member m 0a1b",
		quorum.RotateSOPINAct("m", 3):                              "rotate-so-pin m 3",
		quorum.BackupRecipientAct("r", "0a1b"):                     "backup-recipient r 0a1b",
		quorum.RemoveRecipientAct("r", "0a1b"):                     "remove-backup-recipient r 0a1b",
		quorum.RetireAct():                                         "retire-cluster",
		quorum.BackupAct("r", "0a1b"):                              "backup r 0a1b",
		quorum.RestoreAct(h):                                       "restore " + hex,
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}

	if quorum.AdoptKeyAct("k", "issuer", "P-256", name, h) == quorum.AdoptKeyAct("k", "issuer", "P-256", nil, h) {
		t.Error("the subject is not in the act")
	}
}
