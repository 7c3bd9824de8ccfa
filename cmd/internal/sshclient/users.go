package sshclient

import (
	"cmp"
	"crypto/ed25519"
	"fmt"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"chancery/cmd/internal/cmdline"
	"chancery/internal/exit"
	"chancery/sshca/sshapi"
)

// order is what sign and login share.
type order struct {
	output
	send       Send
	request    sshapi.SignRequest
	principals []string
	extensions []string
	lifetime   time.Duration
}

func (o *order) flags(c *cobra.Command, connect Connect) {
	o.send = connect(c, false)
	o.output.flags(c)
	f := c.Flags()
	f.StringArrayVarP(&o.principals, "principal", "n", nil, "`NAME` of an account or host; repeat it, or use commas; default: yours")
	f.StringVar(&o.request.Role, "role", "", "`NAME` of the CA's role; default: the one named default, or the only one that fits")
	f.StringArrayVar(&o.extensions, "extension", nil, "`NAME` of one of the role's extensions; repeat it, or use commas; default: all")
	cmdline.ValidFor(f, &o.lifetime, 0, "how long the certificate is valid; default: the role's ttl")
	CAFlag(c, &o.request.CA)
}

func (o *order) complete(c *cobra.Command) error {
	if c.Flags().Changed("valid-for") && o.lifetime < time.Second {
		return exit.Errorf(exit.Usage, "--valid-for must be at least 1s")
	}
	o.request.Principals = Split(o.principals)
	o.request.Extensions = Split(o.extensions)
	o.request.Lifetime = int64(o.lifetime / time.Second)
	return nil
}

func (o *order) signFile(c *cobra.Command, file, out string) error {
	key, err := Read(file, sshapi.ReadKey)
	if err != nil {
		return err
	}
	o.request.PublicKey = sshapi.Line(key)
	return o.write(c, o.send, sshapi.SignKey.Operation, o.request, cmp.Or(out, certificateFile(file)))
}

// SignCommand returns ssh sign.
func SignCommand(connect Connect) *cobra.Command {
	var o order
	var host bool
	var out string
	c := &cobra.Command{
		Use: "sign KEY.pub", Short: "Get a certificate for a public key, and write it to KEY-cert.pub",
		Long: "A role of the SSH CA must list you, and allow the principals. A host certificate from here does not renew itself.",
		Example: example("sign id_ed25519.pub --principal deploy",
			"sign ssh_host_ed25519_key.pub --host --principal web1.example.internal"),
	}

	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) != 1 {
			return exit.Errorf(exit.Usage, "give one public key, like: %s ssh sign id_ed25519.pub --principal NAME", cmdline.Name())
		}
		if err := o.complete(c); err != nil {
			return err
		}

		if host {
			o.request.Type = "host"
		}

		return o.signFile(c, args[0], out)
	}

	o.flags(c, connect)
	c.Flags().BoolVar(&host, "host", false, "the key is a host's, not a user's")
	c.Flags().StringVarP(&out, "out", "o", "", "`FILE` for the certificate, or - for standard output; default: KEY-cert.pub")
	return c
}

// LoginCommand returns ssh login.
func LoginCommand(connect Connect) *cobra.Command {
	var o order
	var file string
	c := &cobra.Command{
		Use: "login", Short: "Get a short-lived SSH certificate for yourself",
		Long: "If an ssh-agent is running, the command adds a new key and its certificate to the agent, and writes no files.\n" +
			"Otherwise, it certifies your key in ~/.ssh, and ssh finds the certificate beside it. Log in to Chancery first, with the\n" +
			"command login.",
		Example: example("login", "login --role admins --key ~/.ssh/id_ed25519_sk.pub"),
	}

	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) > 0 {
			return exit.Errorf(exit.Usage, "ssh login takes no arguments; name an account with --principal, and a key with --key")
		}
		if err := o.complete(c); err != nil {
			return err
		}

		if me, err := user.Current(); err == nil {
			o.request.Otherwise = filepath.Base(me.Username) // Windows puts the domain before it
		}
		if file != "" {
			return o.signFile(c, file, "")
		}

		var dialer net.Dialer
		if conn, err := dialer.DialContext(c.Context(), "unix", os.Getenv("SSH_AUTH_SOCK")); err == nil {
			defer conn.Close()
			return o.signIntoAgent(c, agent.NewClient(conn))
		}

		own, err := ownKey()
		if err != nil {
			return err
		}

		return o.signFile(c, own, "")
	}

	o.flags(c, connect)
	c.Flags().StringVar(&file, "key", "", "certify the public key in this `FILE`, even if an ssh-agent is running")
	return c
}

// ownKey returns the first public key that ssh would try (ssh_config(5), IdentityFile), the better kinds first.
func ownKey() (string, error) {
	home, err := os.UserHomeDir()
	if err != nil {
		return "", err
	}

	for _, kind := range []string{"ed25519_sk", "ecdsa_sk", "ed25519", "ecdsa", "rsa"} {
		file := filepath.Join(home, ".ssh", "id_"+kind+".pub")
		if _, err := os.Stat(file); err == nil {
			return file, nil
		}
	}

	return "", exit.Errorf(exit.Usage,
		"no ssh-agent is running, and ~/.ssh has no key; start one with eval $(ssh-agent), or create a key with ssh-keygen -t ed25519")
}

// signIntoAgent replaces the key of an earlier login in the same role: sshd gives up after six keys.
func (o *order) signIntoAgent(c *cobra.Command, keys agent.Agent) error {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return err
	}
	key, err := ssh.NewPublicKey(public)
	if err != nil {
		return err
	}

	earlier, err := keys.List()
	if err != nil {
		return fmt.Errorf("asking the ssh-agent: %w", err)
	}

	o.request.PublicKey = sshapi.Line(key)
	got, err := o.send.askForCertificate(c.Context(), sshapi.SignKey.Operation, o.request)
	if err != nil {
		return err
	}

	comment := fmt.Sprintf("chancery %s/%s %.15s", got.CA, got.Role, ssh.FingerprintSHA256(got.cert.SignatureKey))
	left := max(time.Until(got.NotAfter), time.Minute) // this computer's clock may be ahead
	added := agent.AddedKey{PrivateKey: private, Certificate: got.cert, Comment: comment, LifetimeSecs: uint32(left / time.Second)}
	if err := keys.Add(added); err != nil {
		return fmt.Errorf("the ssh-agent does not take the key (%w); certify one of your own with --key", err)
	}

	for _, one := range earlier {
		if one.Comment == comment {
			_ = keys.Remove(one) // it may just have expired
		}
	}

	return o.print(c, got, "ssh-agent: "+got.describe())
}
