package openpgp_test

import (
	"io"
	"os"
	"testing"

	"chancery/formats"
	"chancery/formats/openpgp"
	"chancery/test/kit/expect"
)

func optionsOf(s *signer) formats.Options {
	return formats.Options{OpenPGPKeyIDs: openpgp.KeyIDs(s.certificate)}
}

func TestSignatureOfAnotherKeyGoesOnlyOnRequest(t *testing.T) {
	vendor, own := signers()["RSA"], signers()["P-256"]
	for format, plain := range map[formats.Format]string{
		openpgp.RPM{}: buildRPM(t),
		openpgp.Deb{}: buildDeb(t),
		openpgp.DSC:   write(t, "hello.dsc", []byte("Format: 1.0\nSource: hello\n")),
	} {
		theirs := write(t, "theirs", signFile(t, vendor, format, plain, formats.Options{}))
		_, err := format.Prepare(open(t, theirs), optionsOf(own))
		expect.ErrorIs(t, format.Name()+" by another key", err, formats.ErrSignedByOther)

		verified(t, vendor, format, write(t, "again", signFile(t, vendor, format, theirs, optionsOf(vendor))), nil)
		ours := write(t, "ours", signFile(t, own, format, theirs, formats.Options{Replace: true}))
		verified(t, own, format, ours, nil)

		// Without the IDs of the key, its signature shows that it is another one.
		made, err := format.Signatures(open(t, ours), nil)
		expect.Outcome(t, "Signatures", err, "")
		p, err := format.Prepare(open(t, theirs), formats.Options{})
		expect.Outcome(t, "Prepare without IDs", err, "")
		expect.ErrorIs(t, format.Name()+" at Embed", p.Embed(io.Discard, made[0].Value), formats.ErrSignedByOther)
	}
}

func TestRPM6KeepsTheSignaturesOfOthers(t *testing.T) {
	vendor, own := signers()["RSA"], signers()["P-256"]
	content, err := os.ReadFile(buildRPM(t))
	if err != nil {
		t.Fatal(err)
	}

	path := write(t, "hello.rpm", latest(content))
	for _, s := range []*signer{vendor, own, own} {
		path = write(t, "hello.rpm", signFile(t, s, openpgp.RPM{}, path, optionsOf(s)))
	}

	all, err := openpgp.RPM{}.Signatures(open(t, path), nil)
	if err != nil || len(all) != 2 {
		t.Fatalf("Signatures = %+v, %v; want two", all, err)
	}
	for i, s := range []*signer{vendor, own} {
		_, err := openpgp.Verify(all[i].Frame.(*formats.OpenPGP), all[i].Value, s.certificate)
		expect.Outcome(t, "Verify", err, "")
	}

	out, err := rpmkeys(t, vendor, path) // rpm 4 reads the first
	must(t, out, err)
}
