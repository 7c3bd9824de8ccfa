package ssh

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/sshclient"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/sshca"
	"chancery/sshca/sshapi"
)

func revokeCommand() *cobra.Command {
	var r client.Remote
	var key, reason string
	c := &cobra.Command{
		Use: "revoke SERIAL|FILE…", Short: "Revoke SSH certificates, or a key with all its certificates",
		Long: "Revoking the certificate of an invited host also revokes all its renewals. A revoked key is refused permanently, even\n" +
			"in authorized_keys. If you give its file, its X.509 certificates are revoked too. Revocation cannot be undone. Hosts\n" +
			"learn of it when they next run ssh setup --out.",
		Example: "  chancery ssh revoke 7342980114563029541 --reason \"left the company\"\n" +
			"  chancery ssh revoke --key id_ed25519.pub --reason \"laptop stolen\"",
	}

	c.RunE = func(c *cobra.Command, args []string) error {
		requests, err := revocations(args, key)
		if err != nil {
			return err
		}

		var failures []error
		for _, body := range requests {
			body.Reason = reason
			if err := revoke(c, &r, body); err != nil {
				failures = append(failures, err)
			}
		}

		if key != "" && failures == nil {
			return revokeX509(c, &r, key, reason)
		}
		if len(failures) > 0 && len(requests) > 1 {
			return fmt.Errorf("%d of %d are not revoked: %w", len(failures), len(requests), errors.Join(failures...))
		}

		return errors.Join(failures...)
	}

	r.Flags(c)
	c.Flags().StringVar(&key, "key", "", "revoke this `KEY` instead: its fingerprint (SHA256:…), or a file with the key or its certificate")
	command.ReasonFlag(c, &reason)
	return command.Needs(c, rbac.RevokeCertificates)
}

func revoke(c *cobra.Command, r *client.Remote, body sshapi.RevokeRequest) error {
	done, err := r.Post(c.Context(), sshapi.Revoke, body)
	if err != nil {
		return err
	}

	printRevoked(c, *done)
	if done.Unknown {
		plaintext.Printf(c.ErrOrStderr(), "Warning: no certificate in the list has this key. If one should, check the fingerprint.\n")
	}

	return nil
}

// revokeX509 revokes the X.509 certificates of a key that has been revoked for SSH. Only the key itself leads to them.
func revokeX509(c *cobra.Command, r *client.Remote, file, reason string) error {
	if strings.HasPrefix(file, "SHA256:") {
		return plaintext.Printf(c.ErrOrStderr(), "The key is blocked for X.509 too. A fingerprint does not identify such certificates; "+
			"to revoke them, repeat the command with the file of the key.\n")
	}

	key, err := sshclient.Read(file, sshapi.Read)
	if err != nil {
		return err
	}
	spki, certifiable := sshca.SPKIHash(key)
	if !certifiable {
		return nil
	}

	// Most keys have none, and the retired key of an SSH CA could not even be named in a revocation.
	request := api.BulkRequest{Key: hex.EncodeToString(spki[:]), Reason: ca.KeyCompromise.String(), Comment: reason}
	covered, err := r.Post(c.Context(), api.PreviewRevocation, request)
	if err != nil {
		return fmt.Errorf("looking for X.509 certificates of the key: %w", err)
	}
	if covered.Total == 0 {
		return nil
	}

	result, err := r.Post(c.Context(), api.RevokeCertificates, request)
	if err != nil {
		return fmt.Errorf("revoking the X.509 certificates of the key: %w", err)
	}
	if len(result.Failed)+len(result.Unpublished) > 0 {
		return fmt.Errorf("clients still accept X.509 certificates of the key; see chancery cert revoke --of-key %s --cause keyCompromise",
			request.Key)
	}
	return plaintext.Printf(c.OutOrStdout(), "X.509 certificates of the key, revoked too: %d\n", result.Revoked)
}

func printRevoked(c *cobra.Command, r sshapi.Revocation) {
	what := cmp.Or(r.Serial, r.Key, "host "+r.KeyID+" with all its renewals")
	plaintext.Printf(c.OutOrStdout(), "%s: revoked since %s\n", what, r.At)
}

// revocations reads all arguments before anything is revoked.
func revocations(args []string, key string) (requests []sshapi.RevokeRequest, err error) {
	if (len(args) == 0) == (key == "") {
		return nil, exit.Errorf(exit.Usage, "give either certificates, by serial or file, or --key")
	}
	if key != "" {
		fingerprint, err := fingerprintOf(key)
		return []sshapi.RevokeRequest{{Key: fingerprint}}, err
	}

	for _, arg := range args {
		if _, err := sshca.ParseSerial(arg); err == nil {
			requests = append(requests, sshapi.RevokeRequest{Serial: arg})
			continue
		}

		cert, err := sshclient.Read(arg, sshapi.ReadCertificate)
		if err != nil {
			return nil, fmt.Errorf(
				"give serials, as chancery ssh list NAME shows them, or files of certificates; a key goes after --key: %w", err)
		}
		requests = append(requests, sshapi.RevokeRequest{Certificate: sshapi.Line(cert)})
	}

	return requests, nil
}

func fingerprintOf(arg string) (string, error) {
	if strings.HasPrefix(arg, "SHA256:") {
		return strings.TrimRight(arg, "="), nil
	}

	key, err := sshclient.Read(arg, sshapi.Read)
	if err != nil {
		return "", err
	}
	if cert, ok := key.(*ssh.Certificate); ok {
		key = cert.Key
	}

	return ssh.FingerprintSHA256(key), nil
}
