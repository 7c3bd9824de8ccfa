package hsms

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"testing"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/client"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

// The server relays an endorsed key, and changes what it says about it.
func TestShareIsForWhatWasEndorsed(t *testing.T) {
	identity, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	expect.ErrorIs(t, "generating the identity key", err, nil)
	der, err := x509.MarshalPKCS8PrivateKey(identity)
	expect.ErrorIs(t, "encoding it", err, nil)

	offered := protocol.OfferedKey{Use: protocol.UseForShares(protocol.PINOfUser), HSM: "vault", Minutes: 1440, SPKI: []byte("key")}
	endorsement, err := (&protocol.Guard{Identity: der}).Endorse(offered)
	expect.ErrorIs(t, "Endorse", err, nil)

	var signers client.Signers
	c := &cobra.Command{}
	signers.Flag(c)
	expect.ErrorIs(t, "the flag", c.Flags().Set("signer", protocol.SignerFingerprint(endorsement.Signer)), nil)
	expect.ErrorIs(t, "Load", signers.Load(c, &client.Remote{Source: "a test"}), nil)

	check := func(change func(*hsmstore.Collection)) error {
		one := hsmstore.Collection{HSM: "vault", Key: offered.SPKI, Minutes: offered.Minutes, Endorsement: endorsement}
		one.Sets = []hsmstore.ShareSet{{HSM: "vault", Of: protocol.PINOfUser}}
		change(&one)
		return checkEndorsed(&signers, []hsmstore.Collection{one}, "vault")
	}

	const notForThis = "has not endorsed this key for this use"
	expect.ErrorIs(t, "no change", check(func(*hsmstore.Collection) {}), nil)
	expect.Error(t, "fewer minutes", check(func(one *hsmstore.Collection) { one.Minutes = 30 }), notForThis)
	expect.Error(t, "another key", check(func(one *hsmstore.Collection) { one.Key = []byte("theirs") }), notForThis)
	expect.Error(t, "the other PIN", check(func(one *hsmstore.Collection) { one.Sets[0].Of = protocol.PINOfSO }), notForThis)
	expect.Error(t, "another HSM's share", check(func(one *hsmstore.Collection) { one.Sets[0].HSM = "m1" }), `of HSM "m1"`)
	expect.Error(t, "no endorsement", check(func(one *hsmstore.Collection) { one.Endorsement = nil }), "no signer has endorsed")
}
