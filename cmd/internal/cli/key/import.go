// Package key is chancery key: the keys in the HSMs.
package key

import (
	"cmp"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/audit"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/certfile"
	"chancery/internal/exit"
	"chancery/internal/ops/acts"
	"chancery/internal/plaintext"
	"chancery/internal/safefile"
)

func keyImportSessionCommand() *cobra.Command {
	var r client.Remote
	var member, out string
	var end bool
	c := &cobra.Command{
		Use:     "import-session (--hsm HSM --out FILE.pem | --close)",
		Short:   "Begin an import: get the one-time key to wrap a private key to",
		Example: "  chancery key import-session --hsm alpha --out wrap.pem",
		Long: "The private key, as PKCS #8 DER, is wrapped at its source: RSA-AES is RSA_AES_KEY_WRAP of PKCS#11 (an AES-256 key\n" +
			"under RSA-OAEP, followed by the private key under that AES key by RFC 5649). The session expires after 15 minutes, " +
			"or ends with --close; only one can be open at a time.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if end {
				return r.Post(c.Context(), "/api/v1/keys/import-sessions/close", struct{}{}, &struct{}{})
			}
			if out == "" {
				return exit.Errorf(exit.Usage, "give --out FILE.pem for the wrapping key")
			}
			var t hsmstore.ImportTerms
			if err := r.Post(c.Context(), "/api/v1/keys/import-sessions", map[string]string{"member": member}, &t); err != nil {
				return err
			}
			if err := safefile.Write(out, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: t.WrappingKey}), 0o644); err != nil {
				return err
			}
			_, err := fmt.Fprintf(c.OutOrStdout(),
				"session %s until %s\nwrap to %s with %s, OAEP and MGF1 with %s, empty label; then:\n\n"+
					"  %s key import NAME --session %s --blob FILE --public-key FILE.pem …\n",
				plaintext.Visible(t.Session), t.Expires.Format(time.RFC3339), out, plaintext.Visible(strings.Join(t.Mechanisms, " or ")),
				plaintext.Visible(t.Hash),
				command.Program(), plaintext.Visible(t.Session))
			return err
		},
	}
	r.Flags(c)
	c.Flags().StringVar(&member, "hsm", "", "HSM whose token unwraps the key")
	cmdline.Alias(c.Flags(), "member", "hsm")
	command.OutFlag(c, &out, "file for the wrapping key, PEM")
	c.Flags().BoolVar(&end, "close", false, "close the open session so that another can start")
	command.CompleteFlag(c, "hsm", client.MemberNames())
	return command.Needs(c, admin.ManageHSM)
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
	b, err := command.ReadFile(path)
	if err != nil {
		return nil, exit.Errorf(exit.Usage, "--public-key: %w", err)
	}
	der, err := certfile.OnlyBlock(b, "PUBLIC KEY")
	if err != nil {
		return nil, exit.Errorf(exit.Usage, "--public-key: %s: %w", path, err)
	}
	return der, nil
}

func keyImportCommand() *cobra.Command {
	var g approve.Request
	var p admin.ImportParameters
	var blob, public, check, certificate string
	c := &cobra.Command{
		Use:     "import NAME --session ID --blob FILE --public-key FILE.pem",
		Short:   "Ask the officers to import a key that was wrapped for an import session",
		Example: "  chancery key import release --session ID --blob key.blob --public-key public.pem --purpose code",
		RunE: func(c *cobra.Command, args []string) error {
			name, err := command.OneName(c, args)
			if err != nil {
				return err
			}
			if p.Blob, err = command.ReadFile(blob); err != nil {
				return exit.Errorf(exit.Usage, "--blob: %w", err)
			}
			if p.Algorithm == "" && check != "" {
				p.Algorithm = keyalg.HMAC256
			}
			if p.SPKI, err = publicHalf(p.Algorithm, public, check); err != nil {
				return err
			}
			p.Algorithm = cmp.Or(p.Algorithm, keyalg.UsualName(p.SPKI, p.Purpose == audit.PurposeDecrypt.String()), "P-256")
			if p.Subject, err = subjectOf(certificate); err != nil {
				return err
			}
			p.Name = name
			return g.Run(c, admin.ImportKey, p)
		},
	}
	g.Flags(c)
	f := c.Flags()
	f.StringVar(&p.Session, "session", "", "import session")
	f.StringVar(&blob, "blob", "", "file containing the wrapped private key")
	f.StringVar(&public, "public-key", "", "PEM file of the public key")
	f.StringVar(&check, "check-value", "", "for a secret key instead: the first 32 hex digits of its MAC over \"chancery/key-check/v1\\n\"")
	f.StringVar(&p.Mechanism, "mechanism", hsmstore.ImportRSAAES, hsmstore.ImportRSAAES+" or "+hsmstore.ImportRSAOAEP)
	addPurposeFlag(c, &p.Purpose, "document", "permanent purpose: issuer, document, code, ocsp, timestamp")
	f.StringVar(&p.Algorithm, "algorithm", "", keyalg.Choices()+"; default that of the public key, or HMAC-256")
	f.StringSliceVar(&p.Members, "hsm", nil, "HSMs that should hold it; default all")
	cmdline.Alias(f, "members", "hsm")
	f.StringVar(&certificate, "cert", "", "PEM file of the CA's certificate, whose subject an issuer key is bound to")
	cmdline.Alias(f, "certificate", "cert")
	command.CompleteArg(c, command.NoWords)
	command.CompleteFlag(c, "session", command.NoWords)
	command.CompleteFlag(c, "mechanism", command.FixedWords(hsmstore.ImportRSAAES, hsmstore.ImportRSAOAEP))
	command.CompleteFlag(c, "purpose", command.FixedWords(append(purposeNames(), audit.PurposeIssuer.String())...))
	command.CompleteFlag(c, "algorithm", command.FixedWords(acts.KeyAlgorithms...))
	command.CompleteFlag(c, "hsm", client.MemberNames())
	return command.Needs(c, admin.ReadApprovals, admin.Propose)
}
