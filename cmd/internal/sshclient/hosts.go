package sshclient

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"
	"golang.org/x/term"

	"chancery/cmd/internal/cmdline"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/textfile"
	"chancery/sshca/sshapi"
)

const usualHostKey = "/etc/ssh/ssh_host_ed25519_key"

// hostKey returns the private key's file, given the file of the key, its public half or its certificate.
func hostKey(args []string) (string, error) {
	switch len(args) {
	case 0:
		return usualHostKey, nil
	case 1:
		return strings.TrimSuffix(strings.TrimSuffix(args[0], "-cert.pub"), ".pub"), nil
	}
	return "", exit.Errorf(exit.Usage, "give one host key, like %s", usualHostKey)
}

// EnrolCommand returns ssh enrol.
func EnrolCommand(connect Connect) *cobra.Command {
	var o output
	var passwordFile string
	c := &cobra.Command{
		Use: "enrol [KEY]", Short: "Get this host's first certificate, with the password of an invitation",
		Long:    "It needs no login, and writes KEY-cert.pub. KEY is " + usualHostKey + " unless you name another.",
		Example: example("enrol --password-file password.txt --server https://ca.example --roots root.pem"),
	}

	send := connect(c, true)
	c.RunE = func(c *cobra.Command, args []string) error {
		file, err := hostKey(args)
		if err != nil {
			return err
		}
		key, err := Read(file+".pub", sshapi.ReadKey)
		if err != nil {
			return err
		}

		password, err := readPassword(c, passwordFile)
		if err != nil {
			return err
		}

		request := sshapi.EnrolRequest{Password: password, PublicKey: sshapi.Line(key)}
		return o.write(c, send, sshapi.EnrolHost.Operation, request, certificateFile(file))
	}

	o.flags(c)
	c.Flags().StringVar(&passwordFile, "password-file", "-", "`FILE` with the one-time password, or - for standard input")
	return c
}

// readPassword takes the first line.
func readPassword(c *cobra.Command, file string) (string, error) {
	from := c.InOrStdin()
	if file != "-" {
		f, err := os.Open(file)
		if err != nil { // without its name, which may be the password
			return "", exit.Errorf(exit.Usage, "--password-file takes the name of a file: %w", errors.Unwrap(err))
		}
		defer f.Close()
		from = f
	} else if term.IsTerminal(int(os.Stdin.Fd())) {
		plaintext.Printf(c.ErrOrStderr(), "Password of the invitation: ")
	}

	lines := bufio.NewScanner(textfile.Lines(io.LimitReader(from, 1024)))
	if !lines.Scan() || strings.TrimSpace(lines.Text()) == "" {
		return "", exit.Errorf(exit.Usage,
			"give the password that chancery ssh invite has printed, on standard input or in --password-file")
	}

	return lines.Text(), nil
}

// RenewCommand returns ssh renew.
func RenewCommand(connect Connect) *cobra.Command {
	var o output
	var force bool
	c := &cobra.Command{
		Use: "renew [KEY]", Short: "Renew this host's certificate when it is due",
		Long: "Renewal is due when half of the certificate's lifetime has passed, or when the CA's key has been rotated. Until then,\n" +
			"the command only checks that it could renew. Run it several times a day, and reload sshd afterwards. It needs no login:\n" +
			"the host's key signs the request. KEY is " + usualHostKey + " unless you name another.",
		Example: example("renew --server https://ca.example --roots root.pem"),
	}

	send := connect(c, true)
	c.RunE = func(c *cobra.Command, args []string) error {
		file, err := hostKey(args)
		if err != nil {
			return err
		}
		old, err := Read(certificateFile(file), sshapi.ReadCertificate)
		if err != nil {
			return fmt.Errorf("%w; %s ssh enrol gets the first certificate", err, cmdline.Name())
		}

		request, err := proveKey(file, old)
		if err != nil {
			return err
		}
		request.IfDue = !force
		return o.write(c, send, sshapi.RenewHost.Operation, request, certificateFile(file))
	}

	o.flags(c)
	c.Flags().BoolVar(&force, "force", false, "renew now")
	return c
}

func proveKey(file string, old *ssh.Certificate) (none sshapi.RenewRequest, err error) {
	signer, err := Read(file, func(text []byte) (ssh.Signer, error) {
		signer, err := ssh.ParsePrivateKey(text)
		if err != nil {
			return nil, errors.New("it is not a private key without a passphrase, as hosts have")
		}
		return signer, nil
	})
	if err != nil {
		return none, err
	}
	if !bytes.Equal(signer.PublicKey().Marshal(), old.Key.Marshal()) {
		return none, exit.Errorf(exit.Usage, "%s is for another key than %s; a new key needs a new invitation", certificateFile(file), file)
	}

	algorithm := ""
	if old.Key.Type() == ssh.KeyAlgoRSA {
		algorithm = ssh.KeyAlgoRSASHA256
	}

	now := time.Now()
	proof, err := signer.(ssh.AlgorithmSigner).SignWithAlgorithm(rand.Reader, sshapi.RenewalMessage(old, now), algorithm)
	if err != nil {
		return none, fmt.Errorf("signing with %s: %w", file, err)
	}

	return sshapi.RenewRequest{Certificate: sshapi.Line(old), Time: now.Unix(), Signature: ssh.Marshal(proof)}, nil
}
