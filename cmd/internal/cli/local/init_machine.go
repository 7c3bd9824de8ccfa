package local

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/install"
	"chancery/hsmstore/hsmconfig"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
)

// setUpMachine does the whole job on a machine that has the package, and no configuration file.
func (in *initCA) setUpMachine(c *cobra.Command) error {
	ctx := c.Context()
	if flag := firstGiven(c, "designate", "admin-token"); flag != "" {
		return exit.Errorf(exit.Usage, "--%s is for a configuration file that you have written, and there is no %s", flag, in.file)
	}
	if err := install.CheckMachine(); err != nil {
		return err
	}

	// 1. Collect the answers. Nothing is changed until all are known to be good.
	plan := install.Plan{RecoveryKey: in.machine.recoveryKey}
	questions := in.questions(&plan)
	iv, err := newInterview(c, questions, command.AtTerminal(c.InOrStdin()))
	if err != nil {
		return err
	}
	if err := iv.answer(questions); err != nil {
		return err
	}
	if err := plan.Check(ctx); err != nil {
		return err
	}
	pins, err := in.devicePINs(c, plan)
	if err != nil {
		return err
	}
	if err := iv.confirm(in.organization, plan.Host, in.domains); err != nil {
		return err
	}

	// 2. Prepare the machine, and create the CA.
	defer command.Stderr.End()
	command.Stderr.Show("preparing the tokens and the configuration")
	if err := plan.Prepare(ctx, pins); err != nil {
		return withAdviceToRepeat(ctx, err)
	}
	args, err := in.ceremonyArguments(plan)
	if err != nil {
		return withAdviceToRepeat(ctx, err)
	}

	command.Stderr.Show(ceremonyProgress)
	result, failure := in.runCeremony(ctx, args)
	if result.Ledger == "" {
		return withAdviceToRepeat(ctx, failure)
	}

	// 3. The CA exists, so it is reported whatever fails from here on.
	started := false
	err = plan.Finish(result.summary() + "\n" + result.Root)
	if err == nil {
		command.Stderr.Show("starting the services")
		started, err = install.Start(ctx)
	}
	command.Stderr.End()

	result.Secrets = config.SecretsFolder
	command.SetResult(ctx, result)
	in.reportMachine(plan, result, started)
	return errors.Join(failure, err)
}

func withAdviceToRepeat(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("interrupted; run the command again with the same answers: %w", err)
	}
	return fmt.Errorf("%w. Correct that, and run the command again", err)
}

// newUser is a user of a new machine.
type newUser struct {
	quorum.Officer
	publicFile string
	key        *admin.OfficerKey // nil: the user has brought a key
}

// planUsers reads the values NAME[=FILE] of a flag. A user without a file gets a new key, which is not saved yet.
func planUsers(flag string, values []string) (users []newUser, err error) {
	for _, value := range values {
		name, file, hasFile := strings.Cut(value, "=")
		user := newUser{publicFile: file}
		if hasFile {
			user.Officer, err = readUser(flag, value)
		} else {
			user, err = userWithNewKey(name)
		}
		if err != nil {
			return nil, err
		}
		users = append(users, user)
	}
	return users, nil
}

func userWithNewKey(name string) (user newUser, err error) {
	if strings.ContainsAny(name, "/ ") || strings.HasPrefix(name, ".") {
		return user, fmt.Errorf("%q cannot name a key file; write one word for each user, such as ada, and commas between users", name)
	}

	user.publicFile = keyFileOf(name) + ".pub"
	if user.key, err = admin.NewOfficerKey(name); err != nil {
		return user, err
	}
	user.Officer, err = user.key.Officer()
	return user, err
}

// keyFileOf returns where a user's generated key is left.
func keyFileOf(name string) string { return filepath.Join(config.SecretsFolder, name+".pem") }

// save stores a generated key, unless an earlier attempt has left the user's key. The public half comes last, and shows that.
func (u newUser) save() error {
	if _, err := os.Stat(u.publicFile); u.key == nil || !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	if err := u.key.Save(keyFileOf(u.Name)); err != nil {
		return err
	}
	public := userfile.Output{Path: u.publicFile, Kind: command.PublicKeyFile}
	return public.Write(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: u.SPKI}))
}

// checkStandardUsers refuses users among whom the loss of one person would stop all changes.
func (in *initCA) checkStandardUsers() error {
	if len(in.officers) <= in.quorum {
		return fmt.Errorf("name at least %d officers, separated by commas, so that %d can still approve if one is lost",
			in.quorum+1, in.quorum)
	}

	var lists [2][]quorum.Officer
	for i, values := range [][]string{in.officers, in.administrators} {
		users, err := planUsers("officer", values)
		if err != nil {
			return err
		}
		for _, user := range users {
			lists[i] = append(lists[i], user.Officer)
		}
	}

	_, err := in.userListOf(lists[0], lists[1])
	return err
}

// devicePINs returns the PINs of the tokens that the operator has initialized, from --pins or from the terminal.
func (in *initCA) devicePINs(c *cobra.Command, plan install.Plan) (map[string]install.PINs, error) {
	read := func(file, what string) (string, error) {
		if in.pins != "" {
			return hsmconfig.CredentialSecret(filepath.Join(in.pins, file))()
		}
		if !command.AtTerminal(c.InOrStdin()) {
			return "", fmt.Errorf("give --pins FOLDER, with %s in the file %s", what, file)
		}
		return cmdline.AskSecret(c, "Type "+what)
	}

	all := map[string]install.PINs{}
	for _, t := range plan.Tokens() {
		if t.Store == install.SoftHSM {
			continue
		}

		var pins install.PINs
		var err error
		if !t.Offline {
			if pins.User, err = read(t.PINFile(), "the user PIN of "+t.Name+" ("+t.Store+")"); err != nil {
				return nil, exit.With(exit.Usage, err)
			}
		}
		if pins.SO, err = read(t.SOPINFile(), "the SO PIN of "+t.Name); err != nil {
			return nil, exit.With(exit.Usage, err)
		}
		all[t.Name] = pins
	}
	return all, nil
}

// ceremonyArguments saves the users' new keys, and returns the command that creates the CA from the draft of the configuration.
func (in *initCA) ceremonyArguments(plan install.Plan) ([]string, error) {
	args := []string{
		"init", "--json", "--config=" + install.Draft, "--pins=" + config.SecretsFolder, "--log=" + in.level,
		"--organization=" + in.organization, "--domain=" + strings.Join(in.domains, ","), "--quorum=" + strconv.Itoa(in.quorum),
		"--root-algorithm=" + in.algorithms.Root, "--issuing-algorithm=" + in.algorithms.Issuing,
	}
	for _, role := range in.roles {
		args = append(args, "--role="+role)
	}
	for _, t := range plan.Tokens() {
		if t.Backup {
			args = append(args, "--designate="+t.Name)
		}
	}

	for flag, values := range map[string][]string{"officer": in.officers, "administrator": in.administrators} {
		users, err := planUsers(flag, values)
		if err != nil {
			return nil, err
		}
		for _, user := range users {
			if err := user.save(); err != nil {
				return nil, err
			}
			args = append(args, "--"+flag+"="+user.Name+"="+user.publicFile)
		}
	}
	return args, nil
}

// runCeremony runs this program again, because the ceremony gives up root's rights, which are needed afterwards. The result may be
// complete in spite of an error.
func (in *initCA) runCeremony(ctx context.Context, args []string) (result initResult, err error) {
	self, err := os.Executable()
	if err != nil {
		return result, err
	}

	var out, log bytes.Buffer
	cmd := exec.CommandContext(ctx, self, args...)
	cmd.Stdout = &out
	cmd.Stderr = &log
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // it removes the keys that it has not recorded
	failure := cmd.Run()
	command.Stderr.End()

	if out.Len() > 0 {
		if err := json.Unmarshal(out.Bytes(), &result); err != nil {
			return initResult{}, errors.Join(failure, fmt.Errorf("reading the result of the ceremony: %w", err))
		}
	}
	if failure == nil || cmd.ProcessState == nil {
		plaintext.Printf(in.errs, "%s", plaintext.Verbatim(log.String()))
		return result, failure
	}
	return result, in.ceremonyError(strings.TrimSpace(log.String()), cmd.ProcessState.ExitCode(), failure)
}

// ceremonyError passes the ceremony's log on, and returns the error in its last line. That is JSON, unless a result came first.
func (in *initCA) ceremonyError(log string, code int, failure error) error {
	at := strings.LastIndexByte(log, '\n') + 1
	plaintext.Printf(in.errs, "%s", plaintext.Verbatim(log[:at]))

	var last struct {
		Message string `json:"error"`
	}
	if json.Unmarshal([]byte(log[at:]), &last) != nil {
		last.Message = strings.TrimPrefix(log[at:], "chancery: ")
	}
	if last.Message == "" || code <= 0 {
		return fmt.Errorf("the ceremony was interrupted: %w", failure)
	}
	return exit.Errorf(code, "%s", last.Message)
}

// reportMachine ends with the list of what to take off the machine.
func (in *initCA) reportMachine(plan install.Plan, r initResult, started bool) {
	line := func(format string, args ...any) { plaintext.Printf(in.out, format+"\n", args...) }

	if started {
		line("The CA has been created, and is running at https://%s.\n", plan.Host)
	} else {
		line("The CA has been created. Start it with: %s\n", install.StartCommand)
	}
	line("%s", plaintext.Verbatim(r.summary()))

	administrator, _, _ := strings.Cut(in.administrators[0], "=")
	line("To log in, %s runs:\n\n  chancery login https://%s --officer %s --officer-key %s \\\n    --fingerprint %s",
		administrator, plan.Host, plaintext.ShellQuote(administrator), plaintext.ShellQuote(administrator+".pem"), r.RootSHA256)
	in.reportLacks(r)

	line("\nMove the folder %s off this machine:\n", config.SecretsFolder)
	table := cmdline.Align(in.out)
	for _, item := range in.secrets(plan) {
		plaintext.Printf(table, "  %s\t%s\n", strings.Join(item.files, ", "), item.where)
	}
	table.Flush()
}

// secret is a line in the list of what to take off the machine.
type secret struct {
	files []string
	where string
}

func (in *initCA) secrets(plan install.Plan) (list []secret) {
	add := func(where string, files ...string) {
		if len(files) > 0 {
			list = append(list, secret{files: files, where: where})
		}
	}

	var keys, soPINs []string
	for _, user := range slices.Concat(in.administrators, in.officers) {
		if !strings.Contains(user, "=") {
			keys = append(keys, filepath.Base(keyFileOf(user)))
		}
	}
	for _, t := range plan.Tokens() {
		if !t.Split {
			soPINs = append(soPINs, t.SOPINFile())
		}
	}

	add("each to its owner alone", keys...)
	add("into a safe; each new key needs them", soPINs...)
	if plan.RecoveryKey == "" {
		add("two copies, apart from the backups, which it decrypts", install.RecoveryKeyName)
	}
	add("into your records, for audits and disaster recovery", install.RecordsName)
	return list
}
