package key

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/api/rbac"
	"chancery/audit"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/certfile"
	"chancery/internal/exit"
	"chancery/ops/keys"
)

// keyFilter is what key find looks for. An empty field matches every key.
type keyFilter struct{ text, purpose, algorithm, state, hsm, spki string }

func (f keyFilter) matches(k hsmapi.Key) bool {
	is := func(want, got string) bool { return want == "" || strings.EqualFold(want, got) }
	text := strings.ToLower(f.text)
	digits := strings.ReplaceAll(strings.TrimPrefix(text, "0x"), ":", "")
	named := strings.Contains(k.Name, text) || strings.Contains(strings.ToLower(k.Description), text) ||
		text == "chancery:"+k.Purpose+":"+k.Name ||
		len(digits) >= 4 && (strings.HasPrefix(k.SPKI, digits) || strings.HasPrefix(k.ID, digits))
	shown := shownState(k)
	idle := k.State == hsmstore.KeyUsable && (shown == string(keys.Retired) || shown == string(keys.Prepared))
	inState := is(f.state, shown) || is(f.state, string(k.State)) && !idle
	return named && is(f.purpose, k.Purpose) && inState && is(f.spki, k.SPKI) &&
		strings.HasPrefix(strings.ToLower(k.Algorithm), strings.ToLower(f.algorithm)) &&
		(f.hsm == "" || slices.Contains(k.HSMs, f.hsm))
}

func keyFindCommand() *cobra.Command {
	var v client.View
	var f keyFilter
	var public string
	c := &cobra.Command{
		Use: "find [TEXT…]", Short: "Find keys by name, identifier, public key or kind",
		Example: "  chancery key find release\n  chancery key find --public-key signer.pem",
		Long: "TEXT is part of a name or description, a CKA_LABEL, or at least four hex digits from the start of a CKA_ID or\n" +
			"of the SHA-256 of a public key. A key must match every flag too. Exit code 1 if none does.",
		RunE: func(c *cobra.Command, args []string) error {
			f.text = strings.Join(args, " ")
			f.state = states.Stored(f.state)
			if public != "" {
				spki, err := publicKeyIn("--public-key", public)
				if err != nil {
					return err
				}
				f.spki = fmt.Sprintf("%x", sha256.Sum256(spki))
			}

			list, err := v.API.Get(c.Context(), hsmapi.ListKeys)
			if err != nil {
				return err
			}
			list.Keys = slices.DeleteFunc(list.Keys, func(k hsmapi.Key) bool { return !f.matches(k) })

			err = v.PrintItem(c, list, func(w io.Writer) { keyTable.Print(w, list.Keys) })
			if err == nil && len(list.Keys) == 0 {
				err = errors.New("no key matches; chancery key list shows them all")
			}

			return err
		},
	}

	v.Flags(c)
	addPurposeFlag(c, &f.purpose, "", "keys with this purpose")
	c.Flags().StringVar(&f.algorithm, "algorithm", "", "keys whose algorithm begins like this, such as RSA or P-256")
	c.Flags().StringVar(&f.state, "state", "", "keys in this state")
	c.Flags().StringVar(&f.hsm, "hsm", "", "keys that this HSM holds")
	c.Flags().StringVar(&public, "public-key", "", "the key of this public key or certificate file")
	command.CompleteArg(c, client.KeyNames(nil))
	command.CompleteFlag(c, "purpose", command.FixedWords(append(purposeNames(), audit.PurposeIssuer.String())...))
	command.CompleteFlag(c, "algorithm", command.FixedWords(keyalg.Names()...))
	command.CompleteFlag(c, "state", command.FixedWords("usable", "prepared", "retired", "disabled", "quarantined", "destroyed", "lost"))
	command.CompleteFlag(c, "hsm", client.HSMNames())
	return command.Needs(c, rbac.ReadKeys)
}

// publicKeyIn returns the SPKI DER in a file that holds a public key or a certificate.
func publicKeyIn(flag, path string) ([]byte, error) {
	b, err := command.ReadFile(path)
	if err != nil {
		return nil, exit.Errorf(exit.Usage, "%s: %w", flag, err)
	}

	if all, err := certfile.Certificates(b); err == nil {
		if cert, err := certfile.Parse(all[0]); err == nil {
			return cert.RawSubjectPublicKeyInfo, nil
		}
	}

	bare, _ := base64.StdEncoding.DecodeString(strings.TrimSpace(string(b))) // as key show prints it
	for _, der := range [][]byte{b, bare} {
		if _, err := keyalg.ParsePublic(der); err == nil {
			return der, nil
		}
	}

	der, err := certfile.OnlyBlock(b, "PUBLIC KEY")
	if err != nil {
		return nil, exit.Errorf(exit.Usage, "%s: %s: %w", flag, path, err)
	}

	return der, nil
}

func keyAttributesCommand() *cobra.Command {
	var v client.View
	c := &cobra.Command{
		Use: "attributes NAME", Short: "Show a key's PKCS#11 attributes as each HSM has them now",
		Example: "  chancery key attributes release",
		RunE: func(c *cobra.Command, args []string) error {
			t, err := findTarget(c, &v.API, args)
			if err != nil {
				return err
			}

			return v.Show(c, hsmapi.ShowKey.For(t.version.ClusterKey), func(w io.Writer, k hsmapi.Key) {
				var rows []attribute
				for _, on := range k.Attributes {
					for _, row := range attributeRows(on) {
						rows = append(rows, attribute{hsm: on.HSM, name: row[0], value: row[1]})
					}
				}
				attributeTable.Print(w, rows)
			})
		},
	}

	v.Flags(c)
	command.CompleteArg(c, client.KeyNames(nil))
	return command.Needs(c, rbac.ReadKeys)
}

type attribute struct{ hsm, name, value string }

var attributeTable = cmdline.Table[attribute]{
	cmdline.Text("HSM", func(a attribute) string { return a.hsm }),
	cmdline.Text("ATTRIBUTE", func(a attribute) string { return a.name }),
	cmdline.Text("VALUE", func(a attribute) string { return a.value }),
}

func attributeRows(on hsmstore.HSMAttributes) (rows [][2]string) {
	if len(on.Objects) == 0 {
		return [][2]string{{"-", cmp.Or(on.Err, "the token does not hold the key")}}
	}

	for _, o := range on.Objects {
		rows = append(rows, [][2]string{
			{"CKA_CLASS", o.Class}, {"CKA_KEY_TYPE", o.KeyType}, {"CKA_LABEL", o.Label}, {"CKA_ID", o.CKAID},
		}...)
		for _, a := range o.Attributes {
			name, value, _ := strings.Cut(a, "=")
			rows = append(rows, [2]string{"CKA_" + name, value})
		}

		if len(o.Mechanisms) > 0 {
			rows = append(rows, [2]string{"CKA_ALLOWED_MECHANISMS", strings.Trim(fmt.Sprintf("%#x", o.Mechanisms), "[]")})
		}

		var subject pkix.RDNSequence
		if _, err := asn1.Unmarshal(o.Subject, &subject); err == nil {
			rows = append(rows, [2]string{"CKA_SUBJECT", subject.String()})
		}
	}

	if len(on.GivenUp) > 0 {
		rows = append(rows, [2]string{"given up", strings.Join(on.GivenUp, ", ")})
	}

	return rows
}
