package quorum_test

import (
	"bytes"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin/quorum"
	"chancery/test/kit/expect"
)

func TestProposalIsValidUpToEachLimit(t *testing.T) {
	const latestSecond = math.MaxInt32 * 1000
	between := func(from, to int) func(*quorum.Proposal) {
		return func(p *quorum.Proposal) {
			p.NotBefore = time.Unix(int64(from), 0)
			p.Expires = time.Unix(int64(to), 0)
		}
	}
	acts := func(n int) func(*quorum.Proposal) {
		return func(p *quorum.Proposal) { p.Acts = slices.Repeat(p.Acts, n) }
	}
	size := func(n int) func(*quorum.Proposal) {
		return func(p *quorum.Proposal) {
			p.Acts = append(slices.Repeat([]string{strings.Repeat("a", 1000)}, 16), "a")
			p.Acts[16] += strings.Repeat("a", n-len(must(p.Encode())))
		}
	}

	encodeAndDecode := func(change func(*quorum.Proposal)) error {
		p := proposalFor(newUserList())
		change(&p)
		encoded, err := p.Encode()
		if err == nil {
			_, decodeErr := quorum.DecodeProposal(encoded)
			expect.Outcome(t, "DecodeProposal of what Encode wrote", decodeErr, "")
		}
		return err
	}
	expect.Boundary(t, "the number of acts", acts(64), acts(65), encodeAndDecode)
	expect.Boundary(t, "the size", size(16<<10), size(16<<10+1), encodeAndDecode)
	expect.Boundary(t, "the lifetime", between(5, 6), between(5, 5), encodeAndDecode)
	expect.Boundary(t, "the start", between(1, 5), between(0, 5), encodeAndDecode)
	expect.Boundary(t, "the end", between(latestSecond-5, latestSecond), between(latestSecond-5, latestSecond+1), encodeAndDecode)
}

func TestDecodeProposalSaysWhatIsMalformed(t *testing.T) {
	p := proposalFor(newUserList())
	valid := must(p.Encode())
	replacing := func(from, to string) []byte { return bytes.Replace(valid, []byte(from), []byte(to), 1) }

	for reason, encoded := range map[string][]byte{
		"it ends before tag 1":         valid[:5],
		"tag 1 claims 32 bytes, 0 are": valid[:6],
		"1 trailing bytes":             append(bytes.Clone(valid), 0),
		"targets: list is truncated":   replacing("\x0egenerate-key a", "\x0fgenerate-key a"),
		"is not plain text":            replacing("admin-token", "admin\ntoken"),
	} {
		_, err := quorum.DecodeProposal(encoded)
		expect.Error(t, "DecodeProposal", err, reason)
	}
}

func TestParametersAreJSONOfLimitedSize(t *testing.T) {
	expect.Boundary(t, "the size", quorum.MaxParameters, quorum.MaxParameters+1, func(n int) error {
		_, err := quorum.CanonicalParameters([]byte("{}" + strings.Repeat(" ", n-2)))
		return err
	})

	_, err := quorum.CanonicalParameters([]byte(`{"a":1,"a":2}`))
	expect.Error(t, "a repeated member", err, "not valid JSON")
}

func TestActsHaveOneSpelling(t *testing.T) {
	hash := quorum.HexHash([32]byte{})
	for want, got := range map[string]string{
		`generate-key k code P-256`:                          quorum.GenerateKeyAct("k", "code", "P-256", nil),
		`generate-key "k on" code P-256`:                     quorum.GenerateKeyAct("k on", "code", "P-256", nil),
		`generate-key k code P-256 on a,b`:                   quorum.GenerateKeyAct("k", "code", "P-256", nil, "b", "a", "b"),
		`adopt-key k code P-256 ` + hash:                     quorum.AdoptKeyAct("k", "code", "P-256", nil, [32]byte{}),
		`adopt-key k code P-256 ` + hash + ` accepting WRAP`: quorum.AdoptKeyAct("k", "code", "P-256", nil, [32]byte{}, "WRAP"),
	} {
		expect.Equal(t, "the act", got, want)
	}
}

func TestParseHashTakesExactly64Digits(t *testing.T) {
	digits := strings.Repeat("0", 64)
	for text, want := range map[string]bool{digits: true, digits[2:]: false, digits + "0": false, digits + "zz": false} {
		_, ok := quorum.ParseHash(text)
		expect.Equal(t, "whether ParseHash accepts "+text, ok, want)
	}
}
