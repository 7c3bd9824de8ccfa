package sshclient

import (
	"bytes"
	"cmp"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cmdline"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
	"chancery/sshca/sshapi"
)

// The files of ssh setup --out.
const (
	usualFolder    = "/etc/ssh/chancery"
	userKeysFile   = "user_ca.pub"
	knownHostsFile = "known_hosts"
	krlFile        = "revoked.krl"
	nameFile       = "chancery-ca-name" // without it, another CA could become the default, and change who may log in
)

type setup struct {
	output
	send       Send
	ca, folder string
	quiet      bool
}

// SetupCommand returns ssh setup.
func SetupCommand(connect Connect) *cobra.Command {
	var s setup
	c := &cobra.Command{
		Use: "setup", Short: "Print the configuration that makes sshd and ssh trust an SSH CA, and fetch its keys and revocations",
		Long: "It needs no login, and changes no configuration. With --out it writes " + userKeysFile + ", " + knownHostsFile + " and " +
			krlFile + ".\nRun that every few minutes: revocations reach a machine only this way. The folder stays with its CA,\n" +
			"unless --ca names another.",
		Example: example("setup", "setup --out "+usualFolder+" --quiet --server https://ca.example --roots root.pem"),
		RunE:    s.run,
	}

	s.send = connect(c, true)
	s.flags(c)
	CAFlag(c, &s.ca)

	c.Flags().FuncP("out", "o", "`FOLDER` for the CA's keys and the list of revocations", func(folder string) error {
		if folder == "-" || folder == "" {
			return errors.New("name a folder; without --out the lines are printed")
		}
		s.folder = folder
		return nil
	})

	c.Flags().BoolVarP(&s.quiet, "quiet", "q", false, "with --out, print nothing")
	return c
}

func (s *setup) run(c *cobra.Command, args []string) error {
	if len(args) > 0 {
		return exit.Errorf(exit.Usage,
			"ssh setup takes no arguments; name a CA with --ca, and create one with chancery connect default --for ssh")
	}
	if s.quiet && s.folder == "" {
		return exit.Errorf(exit.Usage, "--quiet goes with --out")
	}

	folder, err := filepath.Abs(cmp.Or(s.folder, usualFolder))
	if err != nil {
		return err
	}

	if printsLines := !s.quiet && !s.json; printsLines {
		if err := checkNameable(folder); err != nil {
			return err
		}
	}

	if s.folder != "" {
		earlier, err := caOf(folder)
		if err != nil {
			return err
		}
		s.ca = cmp.Or(s.ca, earlier)
		if err := s.send.updateKRL(c.Context(), folder); err != nil { // first, so that revocations arrive also when the CA is retired
			return err
		}
	}

	raw, err := s.send.read(c.Context(), sshapi.ShowTrust.Where(url.Values{"ca": {s.ca}}).Operation, nil)
	if err != nil && s.folder != "" {
		return fmt.Errorf("%s is up to date, but the keys are not: %w", krlFile, err)
	}
	if err != nil {
		return err
	}

	var trust sshapi.Trust
	if err := json.Unmarshal(raw, &trust); err != nil {
		return fmt.Errorf("reading the response: %w", err)
	}

	if s.folder != "" {
		if err := writeKeys(folder, trust); err != nil {
			return err
		}
	}

	switch {
	case s.json:
		err = printJSON(c, raw)
	case !s.quiet:
		s.printLines(c.OutOrStdout(), trust, folder)
	}

	if missing := strings.TrimSpace(trust.UsersProblem + " " + trust.HostsProblem); missing != "" {
		return errors.New(plaintext.Visible(missing))
	}

	return err
}

// caOf returns the CA for which a folder was written, or "" for a new folder. It refuses a folder with files of others, like ~/.ssh.
func caOf(folder string) (string, error) {
	name, err := os.ReadFile(filepath.Join(folder, nameFile))
	if !errors.Is(err, fs.ErrNotExist) {
		return strings.TrimSpace(string(name)), err
	}
	for _, file := range []string{userKeysFile, knownHostsFile} {
		if info, err := os.Stat(filepath.Join(folder, file)); err == nil && info.Size() > 0 {
			return "", exit.Errorf(exit.Usage, "%s has a %s that this command did not write; give --out a folder of its own", folder, file)
		}
	}
	return "", nil
}

// writeKeys leaves the file of a half that has no key now, and still writes the other.
func writeKeys(folder string, trust sshapi.Trust) error {
	if err := replace(filepath.Join(folder, nameFile), asFile([]string{trust.CA})); err != nil {
		return err
	}

	var users, hosts error
	if trust.UsersProblem == "" {
		users = replace(filepath.Join(folder, userKeysFile), asFile(trust.UserKeys))
	}
	if trust.HostsProblem == "" {
		hosts = replace(filepath.Join(folder, knownHostsFile), asFile(trust.KnownHosts))
	}

	return errors.Join(users, hosts)
}

// makeFolder ignores the umask: the ssh of a user who cannot read the list refuses every host.
func makeFolder(folder string) error {
	const forAll = 0o755
	if _, err := os.Stat(folder); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := makeFolder(filepath.Dir(folder)); err != nil {
		return err
	}
	if err := os.Mkdir(folder, forAll); err != nil {
		return err
	}

	return os.Chmod(folder, forAll)
}

// replace writes a file unless it has that content.
func replace(file string, content []byte) error {
	if old, err := os.ReadFile(file); err == nil && bytes.Equal(old, content) {
		return nil
	}
	return userfile.Output{Path: file, Kind: userfile.Own, IgnoreUmask: true}.Write(content)
}

func asFile(lines []string) (file []byte) {
	for _, line := range lines {
		file = append(file, plaintext.Visible(line)+"\n"...)
	}
	return file
}

func (s *setup) printLines(w io.Writer, trust sshapi.Trust, folder string) {
	in := func(name string) plaintext.Verbatim {
		return plaintext.Verbatim(configWord(filepath.Join(folder, name)))
	}

	plaintext.Printf(w, "# Run this on each machine before you add the lines below, and then every few minutes.\n"+
		"# While the list of revocations is missing, OpenSSH refuses all keys.\n"+
		"#   %s ssh setup --ca %s --out %s --quiet --server %s --roots root.pem\n",
		cmdline.Name(), plaintext.Verbatim(plaintext.ShellQuote(trust.CA)), plaintext.Verbatim(plaintext.ShellQuote(folder)),
		plaintext.Verbatim(plaintext.ShellQuote(strings.TrimSuffix(trust.KRLURL, sshapi.DownloadKRL.Path))))
	plaintext.Printf(w, "\n# On servers, in sshd_config, before any Match:\n")
	if len(trust.UserKeys) > 0 {
		plaintext.Printf(w, "TrustedUserCAKeys %s\nRevokedKeys %s\n", in(userKeysFile), in(krlFile))
	}
	if len(trust.KnownHosts) > 0 {
		plaintext.Printf(w, "HostCertificate %s\n", certificateFile(usualHostKey))
		plaintext.Printf(w, "\n# On clients, in ssh_config:\nGlobalKnownHostsFile /etc/ssh/ssh_known_hosts %s\nRevokedHostKeys %s\n",
			in(knownHostsFile), plaintext.Verbatim(expandedWord(filepath.Join(folder, krlFile))))
		if strings.Contains(folder, "%") {
			plaintext.Printf(w, "# For OpenSSH before 9.4, undo the doubling of the percent signs in RevokedHostKeys.\n")
		}
	}
	if len(trust.UserKeys) > 0 {
		plaintext.Printf(w, "\n# The CA for users, as %s has it:\n%s", userKeysFile, plaintext.Verbatim(asFile(trust.UserKeys)))
	}
	if len(trust.KnownHosts) > 0 {
		plaintext.Printf(w, "\n# The CA for hosts, as %s has it. Without revocations, ~/.ssh/known_hosts can have it instead:\n%s",
			knownHostsFile, plaintext.Verbatim(asFile(trust.KnownHosts)))
	}
}
