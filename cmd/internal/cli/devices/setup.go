package devices

import (
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cli/policies"
	"chancery/enrol/devices"
	"chancery/feature/connect"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/opsapi"
)

type setupOptions struct {
	approve.Request
	options     devices.Outline
	file        string
	softwareKey bool
}

func setupCommand() *cobra.Command {
	var o setupOptions
	c := &cobra.Command{
		Use: "create NAME", Aliases: []string{"setup"}, Short: "Ask for an EST or SCEP provisioner and its key, in one request",
		Long: "The provisioner says which names devices may have. It replaces any provisioner of that name, including all its\n" +
			"settings. For Intune, Jamf, service accounts or manufacturers' certificates, define the provisioner in a file. SCEP's\n" +
			"key is generated unless it exists. A rule is a domain, which stands for all hosts below it, a network, or a pattern\n" +
			"like dns:sw-*.net.example.",
		RunE: o.run,
	}

	o.CallerFlags(c)
	f := c.Flags()
	f.StringArrayVar(&o.options.Names, "names", nil, "`RULES` for the devices' names, with commas; '*' for whatever the profile allows")
	f.StringSliceVar(&o.options.Protocols, "protocols", []string{"est", "scep"}, "est, scep or both")
	f.StringVar(&o.options.Profile, "profile", "", "the certificate profile; default "+devices.DefaultProfile)
	f.StringVar(&o.options.Issuer, "issuer", "", "the CA that signs; default: the profile's issuer")
	f.StringVar(&o.options.Key, "key", "", "the key for SCEP, to use or to generate; default "+devices.DefaultKey)
	f.BoolVar(&o.softwareKey, "software-key", false, "for HSMs in FIPS mode: keep the SCEP key in software, "+
		"encrypted under a key in the HSMs")
	f.StringVarP(&o.file, "file", "f", "", "`FILE` with the whole provisioner, in JSON or YAML")
	command.CompleteFlag(c, "protocols", command.FixedWords("est", "scep"))
	return command.Needs(c, rbac.ReadPolicies, rbac.ReadApprovals, rbac.Propose)
}

func (o *setupOptions) run(c *cobra.Command, args []string) error {
	name, err := command.OneName(c, args)
	if err != nil {
		return err
	}

	document, err := o.document(c)
	if err != nil {
		return err
	}
	provisioner, err := devices.Read(name, document)
	if err != nil {
		return exit.Errorf(exit.Usage, "provisioner %s: %w", name, err)
	}

	options := connect.Options{Name: name, Use: devices.Use, Provisioner: document}
	if o.softwareKey {
		options.Purpose = audit.PurposeSecret.String()
	}

	p, err := o.API.Post(c.Context(), opsapi.PlanConnection, options)
	if err != nil {
		return err
	}
	if p.IsFulfilled() {
		plaintext.Printf(c.ErrOrStderr(), "Nothing to do: provisioner %s is in force like this.\n", name)
		return o.printURLs(c, provisioner)
	}

	o.Done = func(*approve.Proposal) error { return o.printURLs(c, provisioner) }
	err = o.Run(c, admin.ConnectProgram, p)
	if exit.Code(err) == exit.Pending && !o.JSON {
		plaintext.Printf(c.OutOrStdout(), "Once they have approved, this shows the URLs:\n\n  %s enrol list\n\n", command.Program())
	}

	return err
}

// document returns the provisioner of the flags or of the file.
func (o *setupOptions) document(c *cobra.Command) ([]byte, error) {
	if o.file == "" && len(o.options.Names) == 0 {
		return nil, exit.Errorf(exit.Usage, "give the names that devices may have, like --names net.example.internal, or give --file")
	}
	if o.file == "" {
		return o.options.Document()
	}

	return policies.ReadWhole(c, o.file, "names", "protocols", "profile", "issuer", "key")
}

func (o *setupOptions) printURLs(c *cobra.Command, p *devices.Provisioner) error {
	if o.JSON {
		return nil
	}

	list, err := o.API.Get(c.Context(), api.ListDeviceProvisioners)
	if err != nil {
		return err
	}

	at := slices.IndexFunc(list.Provisioners, func(one api.DeviceProvisioner) bool { return one.Name == p.Name })
	if at < 0 {
		return fmt.Errorf("provisioner %s is no longer in force", p.Name)
	}
	printNextSteps(c.OutOrStdout(), list.Provisioners[at], p.Intune != nil)
	return nil
}

func printNextSteps(w io.Writer, p api.DeviceProvisioner, intune bool) {
	if p.ESTURL != "" {
		plaintext.Printf(w, "EST URL   %s\n", p.ESTURL)
	}
	if p.SCEPURL != "" {
		plaintext.Printf(w, "SCEP URL  %s\n", p.SCEPURL)
	}

	if intune {
		plaintext.Printf(w, "\nEnter this URL in Intune's SCEP certificate profile.\n")
		plaintext.Printf(w, "Android needs HTTPS: there, enter the same path below the server's public_url.\n")
		return
	}

	plaintext.Printf(w, "\nThis gives a device its one-time password:\n\n  %s enrol invite NAME --provisioner %s\n",
		command.Program(), plaintext.Verbatim(plaintext.ShellQuote(p.Name)))
}
