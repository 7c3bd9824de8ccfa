package key

import (
	"bytes"
	"crypto"
	_ "crypto/sha1" // for signatures that a key made before it came here
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/hsmstore/hsmapi"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/plaintext"
	"chancery/ops/keys"
	"chancery/ops/opsapi"
)

// verifyHashes are the hashes that a signature may have been made with. The first two never sign here.
var verifyHashes = []crypto.Hash{crypto.SHA1, crypto.SHA224, crypto.SHA256, crypto.SHA384, crypto.SHA512}

var vaultPrefix = regexp.MustCompile(`^vault:v\d+:`)

// VerifyRaw checks a raw signature of a file with the versions of a key. hash may be empty.
func VerifyRaw(c *cobra.Command, r *client.Remote, name, file, signature, hash string) error {
	sig, err := command.ReadFile(signature)
	if err != nil {
		return exit.Errorf(exit.Usage, "reading the signature: %w", err)
	}

	text := vaultPrefix.ReplaceAllString(string(bytes.TrimSpace(sig)), "")
	if decoded, err := base64.StdEncoding.DecodeString(text); err == nil { // as the API, Vault and cosign write it
		sig = decoded
	}

	signed, err := os.Open(file)
	if err != nil {
		return exit.With(exit.Usage, err)
	}
	defer signed.Close()

	whole, err := r.Get(c.Context(), opsapi.ListKeyVersions.For(name))
	if err != nil {
		return err
	}

	for _, v := range slices.Backward(whole.Versions) {
		if name != whole.Name && name != v.ClusterKey {
			continue
		}

		var used crypto.Hash
		if used, err = verifyWith(c, r, v, hash, signed, sig); err == nil {
			return reportSigner(c, whole, v, used)
		}
		if exit.Code(err) != exit.Verify {
			break
		}
	}

	return err
}

// rawSigner is the result for --json.
type rawSigner struct {
	Key     string `json:"key"`
	Version int    `json:"version"`
	State   string `json:"state"`
	Hash    string `json:"hash"`
}

// reportSigner says which version made a signature, and refuses a version that is retired.
func reportSigner(c *cobra.Command, k keys.Key, v keys.Version, used crypto.Hash) error {
	name := plaintext.Visible(k.Name)
	if v.State == keys.Retired || v.Number < k.Schedule.Oldest {
		return exit.Errorf(exit.Verify, "version %d of key %s made this signature, but that version is retired", v.Number, name)
	}

	state := k.State
	if len(k.Versions) > 1 {
		name += fmt.Sprint(", version ", v.Number)
		state = v.State
	}

	if asJSON, _ := c.Flags().GetBool("json"); asJSON {
		return plaintext.PrintJSON(c.OutOrStdout(), rawSigner{Key: k.Name, Version: v.Number, State: string(state), Hash: used.String()})
	}
	return plaintext.Printf(c.OutOrStdout(), "valid: key %s (%s), %v\n", name, state, used)
}

// verifyWith checks a signature with one version, and returns its hash.
func verifyWith(c *cobra.Command, r *client.Remote, v keys.Version, hash string, signed *os.File, sig []byte) (crypto.Hash, error) {
	k, err := r.Get(c.Context(), hsmapi.ShowKey.For(v.ClusterKey))
	if err != nil {
		return 0, err
	}

	used, err := verifyBare(k, hash, interrupt.Reader(c.Context(), signed), sig)
	if err != nil {
		if _, pipe := signed.Seek(0, io.SeekStart); pipe != nil && v.Number > 1 { // the next version would see an empty file
			return 0, exit.Errorf(exit.Usage, "version %d did not sign it; to try earlier ones, give a file instead of a pipe", v.Number)
		}
	}

	return used, err
}

// verifyBare checks a signature by the key's scheme with the named hash, and returns that hash.
func verifyBare(k hsmapi.Key, hash string, signed io.Reader, sig []byte) (crypto.Hash, error) {
	pub, own, err := keyalg.ParseSPKI(k.PublicKey, k.Algorithm)
	if err != nil {
		return 0, fmt.Errorf("reading the server's response: %w", err)
	}

	alg := *own
	if alg.Scheme != keyalg.SchemeECDSA && alg.Scheme != keyalg.SchemePKCS1 && alg.Scheme != keyalg.SchemePSS {
		return 0, exit.Errorf(exit.Usage, "key %s is %s; only RSA and ECDSA signatures are checked", plaintext.Visible(k.Name), alg.Name)
	}

	if hash != "" {
		plain := strings.NewReplacer("-", "").Replace
		i := slices.IndexFunc(verifyHashes, func(h crypto.Hash) bool { return strings.EqualFold(plain(h.String()), plain(hash)) })
		if i < 0 {
			return 0, exit.Errorf(exit.Usage, "--hash %q is unknown; allowed: %v", hash, verifyHashes)
		}
		alg.Hash = verifyHashes[i]
	}

	h := alg.Hash.New()
	if _, err := io.Copy(h, signed); err != nil {
		return 0, exit.With(exit.Usage, err)
	}

	digest := h.Sum(nil)
	if der, err := alg.EncodeSignature(sig); alg.Verify(pub, digest, sig) || err == nil && alg.Verify(pub, digest, der) {
		return alg.Hash, nil
	}

	return 0, exit.Errorf(exit.Verify, "this is not a signature of key %s over that file with %v", plaintext.Visible(k.Name), alg.Hash)
}
