// Command torchwood calls the library of that name, which has no command for either job:
//
//	torchwood verify POLICY PROOF   verifies a tlog-proof whose extra data is the entry
//	torchwood cosign NAME NOTE      prints the key of a new witness with ML-DSA-44, and then the note with its cosignature
package main

import (
	"crypto/mldsa"
	"errors"
	"fmt"
	"os"
	"strings"

	"filippo.io/torchwood"
	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "torchwood:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	jobs := map[string]func(string, []byte) error{"verify": verify, "cosign": cosign}
	if len(args) != 3 || jobs[args[0]] == nil {
		return errors.New("usage: torchwood verify POLICY PROOF | cosign NAME NOTE")
	}

	input, err := os.ReadFile(args[2])
	if err != nil {
		return err
	}
	return jobs[args[0]](args[1], input)
}

func verify(policyFile string, proof []byte) error {
	text, err := os.ReadFile(policyFile)
	if err != nil {
		return err
	}
	policy, err := torchwood.ParsePolicy(text)
	if err != nil {
		return err
	}

	entry, err := torchwood.ProofExtraData(proof)
	if err != nil {
		return err
	}
	return torchwood.VerifyProof(policy, tlog.RecordHash(entry), proof)
}

func cosign(name string, signed []byte) error {
	key, err := mldsa.GenerateKey(mldsa.MLDSA44())
	if err != nil {
		return err
	}
	signer, err := torchwood.NewCosignatureSigner(name, key)
	if err != nil {
		return err
	}

	text, lines, _ := strings.Cut(string(signed), "\n\n")
	cosigned, err := note.Sign(&note.Note{Text: text + "\n"}, signer)
	if err != nil {
		return err
	}

	_, err = fmt.Printf("%s\n%s%s", signer.Verifier(), cosigned, lines)
	return err
}
