package key

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
	"chancery/ops/requests"
)

func keyImportSessionCommand() *cobra.Command {
	var r client.Remote
	var signers client.Signers
	var hsm, out string
	var end bool
	c := &cobra.Command{
		Use:     "import-session (--hsm HSM --out FILE.pem | --close)",
		Short:   "Begin an import: get the one-time key for wrapping a private key",
		Example: "  chancery key import-session --hsm alpha --out wrap.pem",
		Long: "The private key, as PKCS #8 DER, is wrapped at its source: RSA-AES is RSA_AES_KEY_WRAP of PKCS#11 (an AES-256 key\n" +
			"under RSA-OAEP, followed by the private key under that AES key by RFC 5649). The session expires after 15 minutes, " +
			"or ends with --close; only one can be open at a time.\n" +
			"With --signer, the wrapping key is written only if the signer has endorsed it.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			closeSession := func() error {
				_, err := r.Post(c.Context(), hsmapi.CloseImport, api.Empty{})
				return err
			}
			if end {
				return closeSession()
			}
			if out == "" {
				return exit.Errorf(exit.Usage, "give --out FILE.pem for the wrapping key")
			}

			file := userfile.Output{Path: out, Kind: command.PublicKeyFile}
			if err := file.Check(); err != nil {
				return err
			}
			if err := signers.Load(c, &r); err != nil {
				return err
			}

			t, err := r.Post(c.Context(), hsmapi.OpenImport, hsmapi.ImportRequest{HSM: hsm})
			if err != nil {
				return err
			}

			// A session whose key is refused is closed, or it would keep the next one from starting.
			offered := protocol.OfferedKey{Use: protocol.UseForImport, HSM: hsm, SPKI: t.WrappingKey}
			if err := signers.Check(offered, t.Endorsement); err != nil {
				_ = closeSession() // the refusal is what the user must see
				return err
			}

			if err := file.Write(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: t.WrappingKey})); err != nil {
				return err
			}

			err = plaintext.Printf(c.OutOrStdout(),
				"session %s until %s\nwrap to %s with %s, OAEP and MGF1 with %s, empty label; then:\n\n"+
					"  %s key import NAME --session %s --blob FILE --public-key FILE.pem …\n\nSHA-256 of the wrapping key: %x\n",
				t.Session, t.Expires.Format(time.RFC3339), out, strings.Join(t.Mechanisms, " or "),
				t.Hash,
				command.Program(), t.Session, sha256.Sum256(t.WrappingKey))
			return errors.Join(err, signers.Done(c.ErrOrStderr()))
		},
	}

	r.Flags(c)
	signers.Flag(c)
	c.Flags().StringVar(&hsm, "hsm", "", "HSM whose token unwraps the key")
	command.OutFlag(c, &out, "file for the wrapping key, PEM")
	c.Flags().BoolVar(&end, "close", false, "close the open session so that another can start")
	command.CompleteFlag(c, "hsm", client.HSMNames())
	return command.Needs(c, rbac.ManageHSM)
}

// publicHalf reads the public key of a PEM file, or the check value of an AES key.
func publicHalf(algorithm, path, check string) ([]byte, error) {
	if check != "" {
		v, err := hex.DecodeString(check)
		if err != nil || len(v) != 16 || path != "" {
			return nil, exit.Errorf(exit.Usage, "--check-value: must be 32 hex digits and cannot be combined with --public-key")
		}
		if algorithm == keyalg.HMAC256 {
			return keyalg.MarshalPublic(keyalg.HMACCheck(v))
		}
		return keyalg.CheckInfo([16]byte(v)), nil
	}

	if path == "" {
		return nil, exit.Errorf(exit.Usage, "give --public-key FILE, or --check-value for a secret or encryption key")
	}

	return publicKeyIn("--public-key", path)
}

// importFiles are the flags of key import that say which key the blob has.
type importFiles struct{ blob, public, check, certificate string }

// read completes a request from the files, and refuses the slips that would show only after the vote.
func (f importFiles) read(warnings io.Writer, p *admin.ImportParameters) (err error) {
	if p.Blob, err = command.ReadFile(f.blob); err != nil {
		return exit.Errorf(exit.Usage, "--blob: %w", err)
	}
	if err := protocol.CheckWrapped(p.Blob); err != nil {
		return exit.Errorf(exit.Usage, "--blob: %s: %w", f.blob, err)
	}

	p.Mechanism = strings.ToUpper(p.Mechanism)
	if f.check != "" {
		if p.Purpose != audit.PurposeEncryption.String() && p.Purpose != audit.PurposeSecret.String() {
			return exit.Errorf(exit.Usage, "--check-value needs --purpose encryption or --purpose secret")
		}
		p.Algorithm = cmp.Or(p.Algorithm, keyalg.HMAC256)
	}

	if p.SPKI, err = publicHalf(p.Algorithm, f.public, f.check); err != nil {
		return err
	}

	decrypts := p.Purpose == audit.PurposeDecrypt.String() || p.Purpose == audit.PurposeEnvelope.String()
	p.Algorithm = cmp.Or(p.Algorithm, keyalg.UsualName(p.SPKI, decrypts))
	if p.Algorithm == "" {
		return exit.Errorf(exit.Usage, "--public-key: %s has neither an ECDSA key nor a plain RSA key; "+
			"one that is restricted to PSS must be encoded as plain RSA", f.public)
	}
	if p.Purpose == audit.PurposeIssuer.String() && f.certificate == "" {
		return exit.Errorf(exit.Usage, "--purpose issuer needs --cert with the CA's certificate")
	}

	if p.Subject, err = subjectOf(f.certificate); err != nil {
		return err
	}
	if f.certificate == "" {
		return nil
	}

	certified, err := publicKeyIn("--cert", f.certificate)
	if err != nil {
		return err
	}
	if !bytes.Equal(certified, p.SPKI) { // as intended where a CA changes its key
		plaintext.Printf(warnings, "warning    %s certifies another key, and this one will be bound to its subject for good. "+
			"If that is the wrong file, cancel the request\n", f.certificate)
	}

	return nil
}

func keyImportCommand() *cobra.Command {
	var g approve.Request
	var p admin.ImportParameters
	var files importFiles
	c := &cobra.Command{
		Use:   "import NAME --session ID --blob FILE --public-key FILE.pem",
		Short: "Ask the officers to import a key that was wrapped for an import session",
		Long: "The blob is an AES-256 key encrypted with RSA-OAEP, followed by the PKCS #8 key wrapped with that AES key\n" +
			"(RFC 5649). An EC key is small enough for --mechanism RSA-OAEP alone. The check value is a CMAC for an AES-256 key,\n" +
			"and an HMAC for an HMAC-256 key. A key that was destroyed in this CA cannot be imported again.\n" +
			"\n" +
			"A blob that does not match the public key is normally refused without a trace. On an HSM without temporary objects,\n" +
			"a wrong EC or ML-DSA key is noticed only after it has been recorded, and its name and public key cannot be used again.",
		Example: "  chancery key import release --session ID --blob key.blob --public-key public.pem --purpose code",
		RunE: command.WithName(func(c *cobra.Command, name string) (err error) {
			if err := files.read(c.ErrOrStderr(), &p); err != nil {
				return err
			}
			p.Name = name
			if p.WithTimestampKey, err = bringsTimestampKey(c.Context(), &g.API, name, p.Purpose); err != nil {
				return err
			}
			return g.Run(c, admin.ImportKey, p)
		}),
	}

	g.Flags(c)
	f := c.Flags()
	f.StringVar(&p.Session, "session", "", "`ID` that chancery key import-session printed")
	f.StringVar(&files.blob, "blob", "", "`FILE` containing the wrapped private key")
	f.StringVar(&files.public, "public-key", "", "`FILE` with the public key, or a certificate of it")
	f.StringVar(&files.check, "check-value", "",
		"for a secret key instead: the first 32 hex digits of its MAC over \"chancery/key-check/v1\\n\"")
	f.StringVar(&p.Mechanism, "mechanism", hsmstore.ImportRSAAES, hsmstore.ImportRSAAES+" or "+hsmstore.ImportRSAOAEP)
	addPurposeFlag(c, &p.Purpose, "document", "permanent purpose: "+strings.Join(importPurposes(), ", "))
	f.StringVar(&p.Algorithm, "algorithm", "", keyalg.Choices()+"; default that of the public key, or HMAC-256")
	f.StringSliceVar(&p.HSMs, "hsm", nil, "HSMs that should hold it; default all")

	f.StringVar(&files.certificate, "cert", "", "PEM `FILE` of the CA's certificate, to whose subject an issuer key is bound")
	command.CompleteArg(c, command.NoWords)
	command.CompleteFlag(c, "session", command.NoWords)
	command.CompleteFlag(c, "mechanism", command.FixedWords(hsmstore.ImportRSAAES, hsmstore.ImportRSAOAEP))
	command.CompleteFlag(c, "purpose", command.FixedWords(importPurposes()...))
	command.CompleteFlag(c, "algorithm", command.FixedWords(requests.KeyAlgorithms...))
	command.CompleteFlag(c, "hsm", client.HSMNames())
	return command.Needs(c, rbac.ReadKeys, rbac.ReadApprovals, rbac.Propose)
}

func importPurposes() []string {
	names := slices.DeleteFunc(purposeNames(), func(name string) bool { return name == audit.PurposeCheckpoint.String() })
	return append(names, audit.PurposeIssuer.String())
}
