// Package key is chancery key: the keys in the HSMs.
package key

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/cmd/features"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/kms/kmsapi"
	"chancery/ops/keys"
	"chancery/ops/requests"
	"chancery/web/problem"
)

// Command returns chancery key.
func Command() *cobra.Command {
	c := &cobra.Command{Use: "key", Short: "Manage keys in the HSM cluster"}
	c.AddCommand(keyListCommand(), keyShowCommand(), keyCreateCommand(), keyAdoptCommand(), keyImportSessionCommand(), keyImportCommand(),
		keyDestroyCommand(), keyRepairCommand(), keyFindCommand(), keyAttributesCommand(), keyExportCommand(),
		keyRotateCommand(), keyRetireCommand(), keyVersionsCommand(),
		switchCommand(hsmapi.DisableKey, "Disable a key with all its versions; it can be enabled again",
			client.KeyNames(func(k hsmapi.Key) bool { return k.State == hsmstore.KeyUsable })),
		switchCommand(hsmapi.EnableKey, "Re-enable a disabled key",
			client.KeyNames(func(k hsmapi.Key) bool { return k.State == hsmstore.KeyDisabled })),
		keyDescribeCommand(), keyConfirmBackupCommand())
	return c
}

func keyDescribeCommand() *cobra.Command {
	c := new(client.Remote).ActCommand(hsmapi.DescribeKey, "key", "Set a key's description to TEXT", client.OnlyReason)
	c.Use += " --reason TEXT"
	command.CompleteArg(c, client.KeyNames(nil))
	c.Example = `  chancery key describe release --reason "signs the installers"`
	return command.Needs(c, rbac.ManageKeys)
}

func keyConfirmBackupCommand() *cobra.Command {
	const short = "Confirm that the HSM vendor's backup has a key"
	c := new(client.Remote).ActCommand(hsmapi.ConfirmVendorBackup, "key", short, client.OnlyReason)
	c.Long = "No backup HSM can hold the keys of native HSMs, adopted keys, or keys that their device cannot wrap. chancery status\n" +
		"warns of each such key until you confirm that you have backed it up with the vendor's tools. The audit log records that."
	command.CompleteArg(c, client.KeyNames(nil))
	c.Example = `  chancery key confirm-backup release --reason "in the cluster backup of 12 May"`
	return command.Needs(c, rbac.ManageBackups)
}

// switchCommand returns key disable or key enable. Afterwards they say whether a key with several versions works.
func switchCommand(op api.Action[api.ReasonRequest, api.Empty], short string, names command.Words) *cobra.Command {
	var r client.Remote
	c := r.ActCommand(op, "key", short, client.OnlyReason)
	command.CompleteArg(c, names)
	act := c.Name()
	c.Example = "  chancery key " + act + ` orders --reason "incident 42"`
	if act == "disable" {
		c.Long = "It first lists what uses the key and would stop working. With --dry-run it does nothing else."
		c.Example = "  chancery key disable orders --dry-run\n" + c.Example
	}

	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		namesRetired := false
		before, err := wholeKey(c, &r, args)
		if err == nil && act == "disable" { // otherwise the operation says what is wrong
			v, _ := before.Named(args[0])
			namesRetired = v.State == keys.Retired && args[0] != before.Name
			if !namesRetired {
				approve.PrintImpact(c.Context(), c.ErrOrStderr(), &r, before.Name, keys.Disable, before.Current)
			}
		}

		if err := run(c, args); err != nil {
			return explainRepeat(err, act, args, before)
		}

		k, err := wholeKey(c, &r, args)
		name := plaintext.Visible(k.Name)
		switch {
		case err != nil:
		case act == "enable" && args[0] == k.Name: // another node may answer, which learns of it within a second
		case k.State == keys.Disabled && k.Encrypts():
			plaintext.Printf(c.OutOrStdout(), "No version of %s encrypts or decrypts until: chancery key enable %[1]s\n", name)
		case k.State == keys.Disabled && len(k.Versions) > 1:
			plaintext.Printf(c.OutOrStdout(), "No version of %s signs until: chancery key enable %[1]s\n", name)
		case k.State == keys.Usable && namesRetired: // otherwise another node has answered, which learns of it within a second
			plaintext.Printf(c.OutOrStdout(), "That version was retired, so %s still works. To stop it: chancery key disable %[1]s\n", name)
		}

		return nil
	}

	return command.Needs(c, rbac.ManageKeys, rbac.ReadKeys)
}

// explainRepeat rewords the refusal to enable or disable a whole key that was in that state before. The server decides, because the
// versions of a key can be in different states.
func explainRepeat(err error, act string, args []string, before keys.Key) error {
	answer, ok := errors.AsType[client.StatusError](err)
	if !ok || answer.Kind != problem.HSMConflict || args[0] != before.Name {
		return err
	}

	isEnabledAgain := act == "enable" && before.State == keys.Usable
	isDisabledAgain := act == "disable" && before.State == keys.Disabled && len(before.Versions) == 1
	if isEnabledAgain || isDisabledAgain {
		return fmt.Errorf("key %s is already %sd", plaintext.Visible(before.Name), act)
	}
	return err
}

// creation is a request for a new key.
type creation struct {
	approve.Request
	key admin.KeyParameters
}

func keyCreateCommand() *cobra.Command {
	var o creation
	c := &cobra.Command{
		Use: "create NAME --purpose P [--algorithm A]", Short: "Ask the officers for a new key",
		Example: "  chancery key create orders --purpose encryption --wait\n" +
			"  chancery key create release --purpose code",
		Long: "The key is generated when enough officers have approved (chancery approve); until then the command exits with code 5.\n" +
			"With --officer and --officer-key, that officer is the requester, and cannot approve; otherwise the caller is the\n" +
			"requester.\n\n" +
			"The default algorithm is RSA-3072 for code, P-384 for an issuer, and P-256 for other keys that sign.\n" +
			"Documents, programs and time-stamps are signed with P-256, P-384, RSA-3072 or RSA-4096, " +
			"unless their profiles say otherwise; OpenPGP\n" +
			"has no P-521, and RSA-PSS is only for digest and ocsp keys. A key that could never sign is refused immediately.",
	}

	c.RunE = func(c *cobra.Command, args []string) error {
		err := o.run(c, args)
		isRequested := o.ID != ""
		if isRequested && !c.Flags().Changed("purpose") && !o.JSON {
			plaintext.Printf(c.ErrOrStderr(), "note: without --purpose, this has asked for a key that signs documents (%s). "+
				"To encrypt, ask with --purpose encryption.\n", o.key.Algorithm)
		}
		return err
	}

	o.Flags(c)
	c.Flags().StringSliceVar(&o.key.HSMs, "hsm", nil, "HSMs that should hold it; default all")
	addPurposeFlag(c, &o.key.Purpose, "document", "permanent purpose: "+purposeHelp()+"; issuer with --subject")
	c.Flags().Var(dn.Flag{Name: &o.key.Subject}, "subject",
		"subject of an issuer whose certificate another CA signs (chancery ca csr): O=Lab,CN=Lab CA")
	c.Flags().StringVar(&o.key.Algorithm, "algorithm", "", keyalg.Choices())
	command.CompleteArg(c, command.NoWords)
	command.CompleteFlag(c, "purpose", command.FixedWords(purposeNames()...))
	command.CompleteFlag(c, "algorithm", command.FixedWords(requests.KeyAlgorithms...))
	command.CompleteFlag(c, "hsm", client.HSMNames())
	return command.Needs(c, rbac.ReadKeys, rbac.ReadApprovals, rbac.Propose)
}

func (o *creation) run(c *cobra.Command, args []string) error {
	if len(args) != 1 {
		return exit.Errorf(exit.Usage, "give one NAME; see %s --help", c.CommandPath())
	}

	o.key.Name = args[0]
	if !c.Flags().Changed("algorithm") {
		o.key.Algorithm = o.defaultAlgorithm(c.Context())
	}

	if command.IsDryRun(c.Context()) {
		if err := checkKeyCanWork(c.Context(), &o.API, o.key.Purpose, o.key.Algorithm, o.key.HSMs); err != nil {
			return exit.With(exit.Usage, err)
		}
	}

	var err error
	if o.key.WithTimestampKey, err = bringsTimestampKey(c.Context(), &o.API, o.key.Name, o.key.Purpose); err != nil {
		return err
	}
	return o.Run(c, admin.GenerateKey, o.key)
}

// bringsTimestampKey completes the request for a key before an officer signs it.
func bringsTimestampKey(ctx context.Context, r *client.Remote, name, purpose string) (bool, error) {
	if !keys.BringsTimestampKey(name, purpose, nil) {
		return false, nil
	}
	list, err := r.Get(ctx, hsmapi.ListKeys)
	if err != nil {
		return false, err
	}

	var all []hsmstore.KeyInfo
	for _, k := range list.Keys {
		all = append(all, hsmstore.KeyInfo{Name: k.Name, Purpose: purposes().Named(k.Purpose).ID, State: k.State})
	}
	return keys.BringsTimestampKey(name, purpose, all), nil
}

func (o *creation) defaultAlgorithm(ctx context.Context) string {
	if o.key.Purpose != audit.PurposeIssuer.String() {
		// An unknown purpose is refused later, and should not look like a missing algorithm.
		return cmp.Or(purposes().Named(o.key.Purpose).DefaultAlgorithm(), "P-256")
	}

	cluster, _ := o.API.Get(ctx, hsmapi.ListHSMs) // without it, the server checks
	return keyalg.Preferred(func(algorithm string) bool { return cluster.AllOffer(algorithm, o.key.HSMs) })
}

func keyListCommand() *cobra.Command {
	var v client.View
	var usable bool
	c := &cobra.Command{
		Use:     "list",
		Short:   "List the keys",
		Long:    "Each key has one row, which shows its current version. --json lists every version.",
		Example: "  chancery key list",
		Args:    command.NoArgs,
	}

	c.RunE = func(c *cobra.Command, _ []string) error {
		if usable {
			return v.Show(c, kmsapi.ListKeys, printUsable)
		}
		return v.Show(c, hsmapi.ListKeys, printCurrentVersions)
	}

	v.Flags(c)
	c.Flags().BoolVar(&usable, "usable", false, "list the encryption and decryption keys that you may use or read; needs no permission")
	return command.Needs(c, rbac.ReadKeys)
}

func printCurrentVersions(w io.Writer, list hsmapi.KeyList) {
	var current []hsmapi.Key
	for _, k := range list.Keys {
		if k.Of.Version == k.Of.Current {
			k.Name = cmp.Or(k.Of.Key, k.Name)
			current = append(current, k)
		}
	}
	keyTable.Print(w, current)
}

var states = cmdline.States{string(hsmstore.KeyUnproved): "not yet verified", "needs-backup": "needs a backup"}

var keyTable = cmdline.Table[hsmapi.Key]{
	cmdline.ID("NAME", func(k hsmapi.Key) string { return k.Name }),
	cmdline.Text("PURPOSE", func(k hsmapi.Key) string { return keys.DisplayPurpose(k.Purpose) }),
	cmdline.Text("ALGORITHM", func(k hsmapi.Key) string { return k.Algorithm }),
	cmdline.State(states, shownState),
	cmdline.Number("VERSION", func(k hsmapi.Key) int { return max(1, k.Of.Version) }),
	cmdline.Text("READY", func(k hsmapi.Key) string { return fmt.Sprintf("%d of %d", len(k.Ready), len(k.HSMs)) }),
	cmdline.Text("HSMS", func(k hsmapi.Key) string { return strings.Join(k.HSMs, ",") }),
	cmdline.Text("SPKI SHA-256", func(k hsmapi.Key) string { return k.SPKI }).Minor(),
}

// shownState is the state of the whole key for its current version, and otherwise the state of the version.
func shownState(k hsmapi.Key) string {
	if k.Of.Version == k.Of.Current {
		return cmp.Or(k.Of.KeyState, string(k.State))
	}
	return cmp.Or(k.Of.State, string(k.State))
}

const encryption = "encryption"

// purposeFlag reads a purpose by either word.
type purposeFlag struct{ to *string }

func (f purposeFlag) String() string { return *f.to }
func (purposeFlag) Type() string     { return "string" }

func (f purposeFlag) Set(text string) error {
	if *f.to = strings.ToLower(text); *f.to == encryption {
		*f.to = audit.PurposeEncryption.String()
	}
	return nil
}

func addPurposeFlag(c *cobra.Command, to *string, initial, usage string) {
	*to = initial
	c.Flags().Var(purposeFlag{to}, "purpose", usage)
}

func keyShowCommand() *cobra.Command {
	var usage bool
	var v client.View
	c := &cobra.Command{
		Use:     "show NAME",
		Short:   "Show a key and its current attributes on each HSM",
		Long:    "NAME shows the current version, or version 1 of an encryption key. NAME.v1, NAME.v2 and so on show that version.",
		Example: "  chancery key show release\n  chancery key show release.v1\n  chancery key show orders --usage",
		RunE: func(c *cobra.Command, args []string) error {
			if usage && len(args) == 1 {
				return v.Show(c, kmsapi.ShowKey.For(args[0]), printUsage)
			}

			t, err := findTarget(c, &v.API, args)
			if err != nil {
				return err
			}

			return v.Show(c, hsmapi.ShowKey.For(t.version.ClusterKey), func(w io.Writer, k hsmapi.Key) {
				printIdentity(w, t, k)
				for _, line := range [][2]string{
					{"SPKI SHA-256", k.SPKI}, {"CKA_ID", k.ID}, {"created on", k.Origin},
					{"created in", fmt.Sprintf("audit log entry %d", k.Birth)}, {"adopted", fmt.Sprint(k.Adopted)},
					{"description", k.Description},
				} {
					plaintext.Printf(w, "%s\t%s\n", line[0], line[1])
				}

				for _, a := range k.Attributes {
					for _, o := range a.Objects {
						plaintext.Printf(w, "on %s\t%s: %s\n", a.HSM, o.Label, strings.Join(o.Attributes, " "))
					}

					if len(a.GivenUp) > 0 {
						plaintext.Printf(w, "given up\t%s\n", strings.Join(a.GivenUp, ", "))
					}
					if a.Err != "" {
						plaintext.Printf(w, "on %s\t%s\n", a.HSM, a.Err)
					}
				}

				plaintext.Printf(w, "public key\t%s\n", base64.StdEncoding.EncodeToString(k.PublicKey))
				if check := keyalg.CheckValueIn(k.PublicKey, k.Algorithm); check != nil {
					plaintext.Printf(w, "check value\t%x\n", check)
				}
			})
		},
	}

	v.Flags(c)
	c.Flags().BoolVar(&usage, "usage", false, "for an encryption or decryption key: who uses each version, and the public key in PEM")
	command.CompleteArg(c, client.KeyNames(nil))
	return command.Needs(c, rbac.ReadKeys)
}

// printIdentity writes the first lines of key show. k is the version of t.
func printIdentity(w io.Writer, t target, k hsmapi.Key) {
	line := func(label, text string) { plaintext.Printf(w, "%s\t%s\n", label, text) }
	name, state := k.Name, string(k.State)
	if t.several() {
		name = t.key.Name
		state = string(t.version.State)
	}
	if t.several() && t.bare {
		state = string(t.key.State)
	}

	line("name", name)
	if t.several() {
		line("version", fmt.Sprintf("%d; current is %d, and chancery key versions %s lists all", t.version.Number, t.key.Current, name))
	}

	line("purpose", keys.DisplayPurpose(k.Purpose))
	line("algorithm", k.Algorithm)
	if k.Purpose == audit.PurposeEncryption.String() {
		line("encrypts with", "AES-256-GCM, under keys that the HSM derives from this one")
	}
	states.PrintRow(w, state)
	if w := k.Witnesses; w.Quorum > 0 {
		line("witnesses", fmt.Sprintf("it signs only what %d of these have seen: %s", w.Quorum, strings.Join(w.Keys, ", ")))
	}
}

func keyDestroyCommand() *cobra.Command {
	var g approve.Request
	var number int
	c := &cobra.Command{
		Use:   "destroy NAME [--version N]",
		Short: "Ask the officers to destroy a key, or one version of it",
		Long: "Versions are destroyed one by one: give --version N, or NAME.vN. Without either, NAME means version 1 of an\n" +
			"encryption key, or a retired version 1 of any key. The command first lists what uses the key and would stop working.",
		Example: "  chancery key destroy release --reason \"no longer needed\"\n  chancery key destroy orders --version 2",
		RunE: func(c *cobra.Command, args []string) error {
			if c.Flags().Changed("version") && number < 1 {
				return exit.Errorf(exit.Usage, "--version must be 1 or more")
			}

			t, err := findTarget(c, &g.API, args)
			if err != nil {
				return err
			}
			v, err := t.toDestroy(number)
			if err != nil {
				return err
			}

			k, err := g.API.Get(c.Context(), hsmapi.ShowKey.For(v.ClusterKey))
			if err != nil {
				return err
			}

			name := plaintext.Visible(t.key.Name)
			if t.several() {
				plaintext.Printf(c.ErrOrStderr(), "note       This request is for version %d of %s only\n", v.Number, name)
			}

			approve.PrintImpact(c.Context(), c.ErrOrStderr(), &g.API, v.ClusterKey, keys.Destroy, 0)
			g.Warned = true
			if err := g.Run(c, admin.DestroyKey, admin.DestroyParameters{Name: v.ClusterKey, SPKI: k.SPKI}); err != nil {
				return err
			}
			if t.several() && !g.JSON {
				plaintext.Printf(c.OutOrStdout(), "Version %d of %s is destroyed. Others: chancery key versions %[2]s\n", v.Number, name)
			}

			return nil
		},
	}

	g.Flags(c)
	c.Flags().IntVar(&number, "version", 0, "the version to destroy")
	command.CompleteArg(c, client.KeyNames(func(k hsmapi.Key) bool { return k.State != hsmstore.KeyDestroyed }))
	return command.Needs(c, rbac.ReadKeys, rbac.ReadApprovals, rbac.Propose)
}

func keyRepairCommand() *cobra.Command {
	var g approve.Request
	var hsm string
	c := &cobra.Command{
		Use:     "repair NAME --hsm HSM",
		Short:   "Ask the officers to copy a key again to an HSM that lost it",
		Example: "  chancery key repair release --hsm beta",
		RunE: command.WithName(func(c *cobra.Command, name string) error {
			return g.Run(c, admin.RepairKey, admin.RepairParameters{Name: name, HSM: hsm})
		}),
	}

	g.Flags(c)
	c.Flags().StringVar(&hsm, "hsm", "", "HSM whose copy should be replaced")
	command.CompleteArg(c, client.KeyNames(func(k hsmapi.Key) bool { return k.State != hsmstore.KeyDestroyed }))
	command.CompleteFlag(c, "hsm", client.HSMNames())
	return command.Needs(c, rbac.ReadApprovals, rbac.Propose)
}

func keyAdoptCommand() *cobra.Command {
	var g approve.Request
	var p admin.AdoptParameters
	var subject, attestation string
	var dry bool
	c := &cobra.Command{
		Use:     "adopt NAME --hsm HSM (--cka-id HEX | --label TEXT) --purpose P --algorithm A",
		Short:   "Ask the officers to take over a key that an HSM already holds",
		Example: "  chancery key adopt old --hsm alpha --label \"old key\" --purpose code --algorithm RSA-3072 --dry-run",
		Long: "Start with --dry-run, which shows the key and where it is weaker than a key generated here. " +
			"Each weakness must be accepted\nby name (--accept DECRYPT=true) and is part of what the officers sign. " +
			"Attributes that would expose the key are\nnever accepted.",
		RunE: command.WithName(func(c *cobra.Command, name string) error {
			reply, err := g.API.PostReply(c.Context(), hsmapi.InspectKey,
				hsmapi.InspectRequest{HSM: p.HSM, CKAID: p.CKAID, Label: p.Label})
			if err != nil {
				return err
			}
			if dry {
				return command.PrintJSON(c.OutOrStdout(), reply.JSON)
			}

			if p.Subject, err = subjectOf(subject); err != nil {
				return err
			}

			if attestation != "" {
				if p.Attestation, err = command.ReadFile(attestation); err != nil {
					return exit.Errorf(exit.Usage, "--attestation: %w", err)
				}
			}

			hash := sha256.Sum256(reply.Value.Object.SPKI)
			p.Name, p.SPKI = name, hex.EncodeToString(hash[:])
			p.Expires = reply.Value.Object.Expires
			if p.WithTimestampKey, err = bringsTimestampKey(c.Context(), &g.API, name, p.Purpose); err != nil {
				return err
			}
			return g.Run(c, admin.AdoptKey, p)
		}),
	}

	g.Flags(c)
	f := c.Flags()
	f.StringVar(&p.HSM, "hsm", "", "HSM whose token holds the key")
	f.StringVar(&p.CKAID, "cka-id", "", "CKA_ID of the key, hex")
	f.StringVar(&p.Label, "label", "", "CKA_LABEL of the key")
	addPurposeFlag(c, &p.Purpose, "document", "permanent purpose: issuer, document, code, ocsp, timestamp, "+
		"or any other purpose of chancery key create except secret")
	f.StringVar(&p.Algorithm, "algorithm", "P-256", "algorithm of the key, such as P-256 or RSA-3072; --dry-run lists those that fit it")
	f.StringSliceVar(&p.AcceptWeak, "accept", nil, "weak attributes that are accepted, e.g. MODIFIABLE=true")
	f.StringVar(&subject, "cert", "", "PEM `FILE` of the CA's certificate, to whose subject an issuer key is bound")

	f.StringVar(&attestation, "attestation", "", "`FILE` with the vendor's evidence for the key; it is kept in the audit log")
	f.BoolVar(&dry, "dry-run", false, "show the key and its weak attributes, without submitting a request")
	command.CompleteArg(c, command.NoWords)
	command.CompleteFlag(c, "hsm", client.HSMNames())
	command.CompleteFlag(c, "purpose", command.FixedWords(append(purposeNames(), audit.PurposeIssuer.String())...))
	command.CompleteFlag(c, "algorithm", command.FixedWords(requests.KeyAlgorithms...))
	command.CompleteFlag(c, "accept", command.FixedWords(protocol.AcceptableWeaknesses...))
	return command.Needs(c, rbac.ManageHSM, rbac.ReadKeys, rbac.ReadApprovals, rbac.Propose)
}

// subjectOf returns the subject Name, DER, of a certificate in a PEM file; none for "".
func subjectOf(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}

	b, err := command.ReadFile(path)
	if err != nil {
		return nil, exit.Errorf(exit.Usage, "--cert: %w", err)
	}

	all, err := certfile.Certificates(b)
	if err != nil {
		return nil, exit.Errorf(exit.Usage, "--cert: %s: %w", path, err)
	}
	cert, err := certfile.Parse(all[0])
	if err != nil {
		return nil, exit.Errorf(exit.Usage, "--cert: %s: %w", path, err)
	}

	return cert.RawSubject, nil
}

func purposes() feature.Purposes { return keys.Purposes(features.All()) }

func purposeNames() (out []string) {
	for _, name := range purposes().Listed() {
		out = append(out, keys.DisplayPurpose(name))
	}
	return out
}

// purposeHelp lists the purposes for the help of a flag: the most wanted first, and without the purpose of the server's own keys.
func purposeHelp() string {
	names := []string{encryption, "document", "code", "openpgp", "digest", "decrypt", "timestamp"}
	for _, name := range purposeNames() {
		if !slices.Contains(names, name) && name != audit.PurposeCheckpoint.String() {
			names = append(names, name)
		}
	}
	return strings.Join(names, ", ")
}
