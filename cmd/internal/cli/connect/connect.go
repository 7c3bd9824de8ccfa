// Package connect is chancery connect: one request that sets up whatever is to get certificates or use a key.
package connect

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/cmd/features"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/enrol/devices"
	"chancery/feature/connect"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
	"chancery/internal/textfile"
	"chancery/ops/opsapi"
)

// encryption is the default use, and the word for the purpose of its keys.
const encryption = "encryption"

type connection struct {
	approve.Request
	options                 connect.Options
	use                     string
	out, request            string
	clusterFile, policyFile string
	softwareKey, exclusive  bool
	all, watch              bool
}

// Command returns chancery connect.
func Command() *cobra.Command {
	var o connection
	c := &cobra.Command{
		Use: "connect NAME", Short: "Connect servers, a CI system, a namespace, devices, SSH or a program, in one request",
		Long: "NAME becomes a service account, for GitHub and GitLab a login, for Kubernetes a login and a mount, for SSH a CA, and\n" +
			"for ACME and devices a provisioner. A key is generated and backed up unless it exists, and its policy is extended to\n" +
			"the program. An API token is written to a file at once, and works once the officers have approved. Finally, the command\n" +
			"prints the commands or the workflow to paste.",
		Example: `  chancery connect shop --key orders --wait
  chancery connect ci --for signing --key release
  chancery connect release --for github --repository example/app --tags 'v*' --approval --wait
  chancery connect web --for acme --domains web.example.internal --many --wait --watch
  chancery connect k8s --for kubernetes --namespace shop --cluster cluster.json
  chancery connect switches --for devices --domains net.example.internal
  chancery connect default --for ssh --users 'officer:*' --domains example.internal
  chancery connect --request 4f2a9c1b7d3e5a60`,
		RunE: func(c *cobra.Command, args []string) (err error) {
			o.Done = func(a *approve.Proposal) error { return o.finish(c, a.ID) }
			o.Wait = o.Wait || o.watch
			if o.request != "" && len(args) == 0 {
				return o.Follow(c, client.RequestID(o.request))
			}
			if o.request != "" {
				return exit.Errorf(exit.Usage, "--request shows the instructions for an earlier request; leave NAME out")
			}
			if o.options.Name, err = command.OneName(c, args); err != nil {
				return err
			}
			return o.ask(c)
		},
	}

	o.CallerFlags(c)
	f := c.Flags()
	f.StringVar(&o.use, "for", encryption,
		"what to connect: encryption, encrypt-only, decrypt-only, signing, github, gitlab, acme, kubernetes, devices or ssh")
	f.StringVar(&o.options.Key, "key", "", "the key to use or to generate; default NAME")
	f.StringVar(&o.options.Purpose, "purpose", "", "purpose of a new signing key: code (the default), document, digest or openpgp")
	f.StringVar(&o.options.Algorithm, "algorithm", "",
		"algorithm of a new signing key; default RSA-3072 for code, github and gitlab, else P-256")
	f.IntVar(&o.options.Days, "days", 0, "how many days the credential is valid; default 365, and 7 for an external account key")

	f.BoolVar(&o.options.Approval, "approval", false, "each release that the key signs waits for approvers, and its files are checked")
	f.StringSliceVar(&o.options.Approvers, "approvers", nil, "any one of these users can approve each release, in place of the officers")
	f.StringVar(&o.options.Repository, "repository", "", "for github and gitlab: `OWNER/NAME` or URL of the repository whose jobs sign")
	f.StringSliceVar(&o.options.Tags, "tags", nil, "the tags whose jobs sign; each may end in *; default, without --branches: all")
	f.StringSliceVar(&o.options.Branches, "branches", nil, "the branches whose jobs sign; each may end in *")
	f.StringVar(&o.options.Issuer, "token-issuer", "", "`URL` of the issuer of the jobs' ID tokens; default: that of the repository's host")
	f.BoolVar(&o.options.NoTimestamps, "no-timestamps", false, "do not generate a timestamp key, because the jobs ask for no timestamps")

	f.BoolVar(&o.options.AWS, "aws", false, "the program uses the AWS KMS API; generates the key aws-access if there is none")
	f.BoolVar(&o.options.VendorBackup, "vendor-backup", false, "the HSM's vendor backs the key up, so it needs no backup HSM")

	f.StringSliceVar(&o.options.Domains, "domains", nil, "the domains, with their subdomains, and networks that clients may get")
	f.StringVar(&o.options.Profile, "profile", "", "the certificate profile; default for ACME: tls-server")
	f.BoolVar(&o.options.Many, "many", false, "for acme: let any number of servers register with the same key")
	f.BoolVar(&o.exclusive, "exclusive", true, "for acme: directories that need no key refuse these domains; --exclusive=false shares them")
	f.StringVar(&o.options.Namespace, "namespace", "", "for kubernetes: the namespace whose cert-manager gets certificates")
	f.StringVar(&o.clusterFile, "cluster", "", "for a cluster's first namespace: `FILE` with its OpenID configuration and its JWK set")
	f.StringSliceVar(&o.options.Users, "users", nil, "for ssh: the requesters who log in under their own names, such as officer:*")
	f.StringVarP(&o.policyFile, "file", "f", "", "for devices and ssh: `FILE` with the whole policy, in JSON or YAML")
	f.BoolVar(&o.softwareKey, "software-key", false,
		"for devices, with HSMs in FIPS mode: keep the SCEP key in software, encrypted under a key in the HSMs")

	f.BoolVar(&o.all, "all", false, "on a terminal, print the instructions for every client, not only the first")
	f.BoolVar(&o.watch, "watch", false, "after printing the instructions, wait for the client's first request, and explain any refusal; "+
		"implies --wait")
	f.StringVar(&o.request, "request", "", "print the instructions for your earlier request with this `ID` again")
	command.OutFlag(c, &o.out, "new file for the API token; default NAME.token")
	command.CompleteFlag(c, "for", command.FixedWords(useChoices()...))
	command.CompleteFlag(c, "purpose", command.FixedWords(purposeChoices()...))
	return command.Needs(c, rbac.ReadApprovals, rbac.Propose)
}

func useChoices() (all []string) {
	for _, template := range features.All().Templates() {
		all = append(all, string(template.Use))
	}
	return all
}

// purposeChoices returns the purposes of the uses that have more than one.
func purposeChoices() (all []string) {
	for _, template := range features.All().Templates() {
		if len(template.Purposes) > 1 && template.GivesToken() {
			all = append(all, template.Purposes...)
		}
	}
	return all
}

// chooseTemplate sets the use and the purpose of the options. Unless the use is named, the purpose says which is meant.
func (o *connection) chooseTemplate(named bool) (connect.Template, error) {
	o.options.Use = connect.Use(strings.ToLower(o.use))
	o.options.Purpose = strings.ToLower(o.options.Purpose)
	if o.options.Purpose == encryption {
		o.options.Purpose = audit.PurposeEncryption.String()
	}

	templates := features.All().Templates()
	implied := slices.IndexFunc(templates, func(template connect.Template) bool {
		return slices.Contains(template.Purposes, o.options.Purpose)
	})
	if !named && implied >= 0 {
		o.options.Use = templates[implied].Use
	}

	template, _ := templates.Find(o.options.Use) // the server refuses a use that it does not know
	return template, nil
}

// readPolicy reads the flags of the uses that put a whole policy in force: devices and SSH.
func (o *connection) readPolicy(template connect.Template) (err error) {
	byFlags := len(o.options.Domains)+len(o.options.Users) > 0 || o.options.Profile != ""
	switch {
	case o.softwareKey && (template.Use != devices.Use || o.options.Purpose != ""):
		return exit.Errorf(exit.Usage, "--software-key is only for --for devices, and replaces --purpose")
	case template.Gives != connect.NoCredential && o.policyFile != "":
		return exit.Errorf(exit.Usage, "--file is for devices and ssh; for other policies, use %s policy edit", command.Program())
	case template.Gives == connect.NoCredential && byFlags == (o.policyFile != ""):
		return exit.Errorf(exit.Usage, "for %s, give --domains, or only --file with the whole policy", template.Title)
	}

	if o.softwareKey {
		o.options.Purpose = audit.PurposeSecret.String()
	}
	if o.policyFile != "" {
		o.options.Provisioner, err = command.ReadDocument(o.policyFile)
	}
	return err
}

func (o *connection) ask(c *cobra.Command) error {
	template, err := o.chooseTemplate(c.Flags().Changed("for"))
	if err != nil {
		return err
	}
	if err := o.readPolicy(template); err != nil {
		return err
	}
	if c.Flags().Changed("exclusive") {
		o.options.Exclusive = &o.exclusive
	}
	hasToken := template.Gives == connect.Token

	token := admin.PlanToken()
	if hasToken {
		o.options.TokenDigest = admin.TokenDigest(token)
	} else if o.out != "" {
		return exit.Errorf(exit.Usage, "--out is for an API token, and this use gives none")
	}

	if o.clusterFile != "" {
		text, err := command.ReadFile(o.clusterFile)
		if err != nil {
			return fmt.Errorf("--cluster: %w", err)
		}
		o.options.Cluster = string(textfile.Text(text))
	}

	p, err := o.API.Post(c.Context(), opsapi.PlanConnection, o.options)
	if err != nil {
		return err
	}
	if p.TokenDigest != o.options.TokenDigest {
		return exit.Errorf(exit.Verify, "the server planned the request for another API token")
	}

	dry, _ := c.Flags().GetBool("dry-run")
	if hasToken && !dry { // first, so that no request lacks its token
		o.out = cmp.Or(o.out, strings.ToLower(o.options.Name)+".token")
		err := userfile.Output{Path: o.out, Mode: userfile.Private}.Write([]byte(token + "\n"))
		if err != nil {
			return fmt.Errorf("--out: %w", err)
		}
	}
	err = o.Run(c, admin.ConnectProgram, p)
	if o.ID == "" && hasToken && !dry {
		return errors.Join(err, os.Remove(o.out))
	}
	if exit.Code(err) == exit.Pending && !o.JSON {
		again := command.Program() + " connect --request " + o.ID
		if hasToken {
			again += " --out " + plaintext.ShellQuote(o.out)
			plaintext.Printf(c.OutOrStdout(), "The API token is in %s, and works once they have approved. ", o.out)
		}
		plaintext.Printf(c.OutOrStdout(), "Then this prints the lines to paste:\n\n  %s\n\n", again)
	}
	return err
}
