package local

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/softhsm/distro"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile"
)

func hsmPrepareCommand() *cobra.Command {
	var file string
	c := &cobra.Command{
		Use: "prepare", Short: "Give this machine's signer the user PINs and SoftHSM's tokens",
		Example: "  chancery hsm prepare",
		Long: "Run this as root on a new machine, once the package, the configuration file, the user PINs and the tokens are there.\n" +
			"It puts the PINs where the signer expects them, sets their owner and mode, and gives the signer SoftHSM's tokens and\n" +
			"group. With hsm.signer: child, the server gets them. It is safe to repeat. It ends with what is left for you to do.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := checkRoot(); err != nil {
				return err
			}
			cfg, err := config.LoadChecked(file)
			if err != nil {
				return err
			}

			if err := prepareMachine(c.Context(), c.OutOrStdout(), cfg); err != nil {
				return err
			}
			return plaintext.Printf(c.OutOrStdout(), "Test the HSMs with: sudo chancery doctor\n")
		},
	}

	c.Flags().StringVar(&file, "config", config.InstalledFile, "configuration `FILE`")
	return command.NeedsNone(c, "changes the files and groups of this machine, as root")
}

func checkRoot() error {
	if os.Geteuid() != 0 {
		return exit.Errorf(exit.Usage, "this command changes the owners of files; run it with sudo")
	}
	return nil
}

// The users of the package, and SoftHSM's folder on both Debian and Red Hat.
const (
	serverUser    = "chancery"
	signerUser    = "chancery-hsm"
	softHSMTokens = "/var/lib/softhsm/tokens"
)

// preparation gives the tokens and their user PINs to the service that logs in.
type preparation struct {
	out  io.Writer
	user string
	pins hsmconfig.Credentials
}

// prepareMachine runs as root. A PIN or token that is missing is only reported, because a recovery may have to do without its HSM.
func prepareMachine(ctx context.Context, out io.Writer, cfg *config.Config) error {
	p := preparation{out: out, user: serverUser, pins: hsmconfig.ServerCredentials}
	if !cfg.HasChildSigner() {
		p = preparation{out: out, user: signerUser, pins: hsmconfig.SignerCredentials}
	}

	members, err := cfg.HSMs()
	if err != nil {
		return err
	}
	backups, err := cfg.Backups()
	if err != nil {
		return err
	}

	var soft []hsmstore.HSMConfig
	for _, m := range slices.Concat(members, backups) {
		if err := p.placePIN(m); err != nil {
			return err
		}

		hasOwnSettings := slices.ContainsFunc(m.Env, func(v string) bool { return strings.HasPrefix(v, "SOFTHSM2_CONF=") })
		if distro.IsModule(m.Module) && !hasOwnSettings {
			soft = append(soft, m)
			continue
		}
		plaintext.Printf(out, "to do: let the user %s reach the device of %s; see docs/hsms/README.md#set-up-a-device\n", p.user, m.Name)
	}

	if len(soft) == 0 {
		return nil
	}
	return p.giveSoftHSM(ctx, soft)
}

func (p preparation) placePIN(m hsmstore.HSMConfig) error {
	if m.PINSource == nil {
		return nil // officers hold it in shares
	}

	source := m.PINSource().Name
	name, isCredential := strings.CutPrefix(source, "credential:")
	if !isCredential {
		return plaintext.Printf(p.out, "to do: check that only the user %s can read or replace the PIN %s\n", p.user, source)
	}

	// A PIN is never overwritten, because a token whose PIN is lost is lost with all its keys.
	path := filepath.Join(string(p.pins), name)
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		err = os.Rename(filepath.Join(string(hsmconfig.ServerCredentials), name), path)
		if errors.Is(err, fs.ErrNotExist) {
			return plaintext.Printf(p.out, "to do: put the user PIN of %s into %s, unless that HSM is lost\n", m.Name, path)
		}
		if err != nil {
			return err
		}
	}

	if err := errors.Join(os.Chown(path, 0, 0), os.Chmod(path, 0o600)); err != nil {
		return err
	}
	return plaintext.Printf(p.out, "The user PIN of %s is in %s.\n", m.Name, path)
}

// giveSoftHSM changes the owner of the configured tokens, and leaves other programs' tokens alone.
func (p preparation) giveSoftHSM(ctx context.Context, tokens []hsmstore.HSMConfig) error {
	group, err := tokensGroup(softHSMTokens)
	if err != nil {
		return err
	}
	if err := p.checkMayJoin(group); err != nil {
		return err
	}

	steps := [][]string{{"usermod", "--append", "--groups", group.Name, p.user}}
	if p.user == signerUser {
		// The group can rename and add tokens, so the signer takes the server's place in it.
		if isMember(ctx, serverUser, group.Name) {
			steps = append(steps, []string{"gpasswd", "--delete", serverUser, group.Name})
		}
		steps = append(steps, []string{"chown", "--recursive", "--from", serverUser, signerUser, softHSMTokens})
	}

	var report []string
	for _, m := range tokens {
		folder := findSoftHSMToken(m)
		if folder == "" {
			report = append(report, fmt.Sprintf("to do: copy the token of %s into %s, unless that HSM is lost", m.Name, softHSMTokens))
			continue
		}
		steps = append(steps, []string{"chown", "--recursive", p.user + ":" + group.Name, folder})
		report = append(report, fmt.Sprintf("The token of %s belongs to %s.", m.Name, p.user))
	}

	for _, step := range steps {
		if said, err := exec.CommandContext(ctx, step[0], step[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", strings.Join(step, " "), err, bytes.TrimSpace(said))
		}
	}
	for _, line := range report {
		plaintext.Printf(p.out, "%s\n", line)
	}
	return nil
}

// tokensGroup returns the group that owns SoftHSM's token folder: softhsm on Debian, ods on Red Hat.
func tokensGroup(folder string) (*user.Group, error) {
	info, err := os.Stat(folder)
	if err != nil {
		return nil, fmt.Errorf("%w; install SoftHSM: %s", err, distro.InstallCommands)
	}
	_, gid, ok := safefile.Owner(info)
	if !ok {
		return nil, fmt.Errorf("the group of %s is unknown on this system", folder)
	}

	group, err := user.LookupGroupId(strconv.FormatUint(uint64(gid), 10))
	if err != nil {
		return nil, fmt.Errorf("looking up the group of %s: %w", folder, err)
	}
	return group, nil
}

// checkMayJoin refuses a group that would give the service more than the tokens, or that the server could not leave to the signer.
func (p preparation) checkMayJoin(group *user.Group) error {
	isRoot := group.Gid == "0"
	sharedWithServer := p.user == signerUser && group.Name == serverUser
	readsThePINs := p.user == serverUser && group.Name == signerUser
	if isRoot || sharedWithServer || readsThePINs {
		return fmt.Errorf("%s belongs to the group %s, which the user %s must not join; "+
			"use chgrp to give the folder to SoftHSM's group (softhsm on Debian, ods on Red Hat)", softHSMTokens, group.Name, p.user)
	}
	return nil
}

func isMember(ctx context.Context, name, group string) bool {
	groups, _ := exec.CommandContext(ctx, "id", "--name", "--groups", name).Output() // chown reports a user who is missing
	return slices.Contains(strings.Fields(string(groups)), group)
}

// findSoftHSMToken returns the folder of a token, or "". SoftHSM stores the label, padded to 32 bytes, and the serial number in plaintext.
func findSoftHSMToken(m hsmstore.HSMConfig) string {
	mark := cmp.Or(m.TokenSerial, fmt.Sprintf("%-32s", m.TokenLabel))

	// The type of an entry is that of a link itself, so no link is followed.
	entries, _ := os.ReadDir(softHSMTokens)
	for _, entry := range entries {
		if !entry.IsDir() {
			continue
		}
		folder := filepath.Join(softHSMTokens, entry.Name())
		if attributes, _ := os.ReadFile(filepath.Join(folder, "token.object")); bytes.Contains(attributes, []byte(mark)) {
			return folder
		}
	}
	return ""
}
