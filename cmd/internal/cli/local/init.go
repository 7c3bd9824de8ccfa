package local

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/server"
	"chancery/hsmstore"
	"chancery/internal/certfile"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/requests"
)

func initCommand() *cobra.Command {
	var in initCA
	c := &cobra.Command{
		Use:     "init --config FILE --officer NAME=FILE.pem --officer NAME=FILE.pem",
		Short:   "Create a production CA: its keys, certificates, officers and audit log",
		Example: "  chancery init --config chancery.yaml --officer ada=ada.pem.pub --officer bob=bob.pem.pub",
		Long: "Runs the ceremony that starts a ledger. The tokens must be initialized with user PIN and SO PIN; so_pin must be\n" +
			"readable now and removed afterwards. The officers' public keys become the roster: later sensitive requests\n" +
			"need M of them. If interrupted, run it again to resume.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			in.out, in.build = c.OutOrStdout(), c.Root().Version
			return in.run(c.Context())
		},
	}

	c.Flags().StringVar(&in.file, "config", config.InstalledFile, "configuration `FILE`")
	c.Flags().StringArrayVar(&in.officers, "officer", nil, "officer's name and public key (PEM), at least two")
	c.Flags().IntVar(&in.quorum, "quorum", 2, "how many officers a request needs, 2 to 20")
	c.Flags().StringArrayVar(&in.administrators, "administrator", nil,
		"name of an administrator (repeatable); prints a link for creating a passkey")
	c.Flags().StringVar(&in.tokenFile, "admin-token", "admin.token", "`FILE` for the admin token (0600); created if it does not exist")
	c.Flags().StringVar(&in.level, "log", "warn", "log level for standard error: debug, info, warn, error")
	c.Flags().StringVar(&in.algorithms.Root, "root-algorithm", "",
		"algorithm of the root's key; default P-384, or P-256 if the HSM lacks it")
	c.Flags().StringVar(&in.algorithms.Issuing, "issuing-algorithm", "P-256", "algorithm of the issuing CA's key")

	for _, flag := range []string{"root-algorithm", "issuing-algorithm"} {
		command.CompleteFlag(c, flag, command.FixedWords("P-256", "P-384", "RSA-3072", "RSA-4096", "RSA-4096-SHA384"))
	}

	command.CompleteFlag(c, "log", command.LogLevels)
	return command.NeedsNone(c, "begins a ledger")
}

type initCA struct {
	file, tokenFile, level string
	officers               []string
	administrators         []string
	build                  string
	quorum                 int
	algorithms             server.Algorithms
	out                    io.Writer
}

func (in *initCA) run(ctx context.Context) error {
	log, err := command.NewLog(in.level)
	if err != nil {
		return err
	}

	roster, err := in.roster()
	if err != nil {
		return err
	}

	for flag, name := range map[string]string{"--root-algorithm": in.algorithms.Root, "--issuing-algorithm": in.algorithms.Issuing} {
		if err := requests.CheckFirstIssuer(name); name != "" && err != nil {
			return exit.Errorf(exit.Usage, "%s: %w", flag, err)
		}
	}

	cfg, err := config.LoadChecked(in.file)
	if err != nil {
		return err
	}
	members, err := cfg.Members()
	if err != nil {
		return err
	}

	for i, m := range cfg.HSM.Members {
		if err := members[i].CheckNew(); err != nil {
			return exit.With(exit.Config, err)
		}

		// Without a SO nothing is copied: not to a role's own token, nor by a vendor's cluster, nor into a module like NSS.
		if m.SOPIN == "" && m.Role == "" && members[i].Replication != hsmstore.ReplicateNative && !m.WeakUnwrap {
			return exit.Errorf(exit.Config,
				"config: hsm.members[%d] (%s): so_pin is missing; the ceremony needs it, serve refuses it. An HSM that has none, "+
					"because its keys never leave it, needs replication: native", i, m.Name)
		}
		if strings.Contains(m.Token, config.DevTokenLabel) {
			return exit.Errorf(exit.Config, "config: hsm.members[%d] (%s): the token was made by chancery dev; create one for production",
				i, m.Name)
		}
	}

	token, err := server.LoadAdminToken(in.tokenFile)
	if err != nil {
		return err
	}
	if err := cfg.BecomeServiceUser(config.UserPIN, config.SOPIN); err != nil {
		return err
	}

	command.Stderr.Show("the ceremony: generating keys, copying them to every HSM and verifying them")
	defer command.Stderr.End()

	options := server.Options{Build: in.build, Log: log, Algorithms: in.algorithms}
	made, err := server.Init(ctx, cfg, options, roster, sha256.Sum256([]byte(token)), in.administrators)
	if err != nil {
		return err
	}

	command.Stderr.End()
	var keys strings.Builder
	for _, k := range slices.Backward(made.Keys) {
		fmt.Fprintf(&keys, "  Key %-9s %s on %s\n", k.Name, k.Algorithm, strings.Join(k.Members, ", "))
	}

	fmt.Fprintf(in.out,
		"The CA has been created.\n\n  Root SHA-256  %s\n  Ledger ID     %x\n  Admin token   %s\n%s\n"+
			"Remove the SO PINs from this machine, then run: chancery serve --config %s\n\n%s",
		server.Fingerprint(made.Root), made.Ledger[:], in.tokenFile, &keys, plaintext.ShellQuote(in.file), certfile.PEM(made.Root))

	for i, link := range made.Links {
		fmt.Fprintf(in.out, "\n%s can create passkeys with this link; it works once, within a day, while the server runs:\n\n  %s\n",
			visible(in.administrators[i]), link)
	}

	return nil
}

// roster reads the officers' public keys.
func (in *initCA) roster() (r admin.Roster, err error) {
	r.Quorum = in.quorum
	for _, o := range in.officers {
		name, file, ok := strings.Cut(o, "=")
		if !ok || name == "" {
			return r, exit.Errorf(exit.Usage, "--officer %q must be NAME=FILE.pem", o)
		}

		spki, err := command.ReadPublicKey(file)
		if err != nil {
			return r, fmt.Errorf("officer %s: %w", name, err)
		}

		off, err := admin.ParseOfficer(name, spki)
		if err != nil {
			return r, err
		}
		r.Officers = append(r.Officers, off)
	}

	if err := r.Check(); err != nil {
		return r, exit.Errorf(exit.Usage, "--officer NAME=FILE.pem, --quorum M: %w", err)
	}

	return r, nil
}
