package policies

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/exit"
)

var profiles = Kind{Name: ca.ProfilePolicy, Noun: "profile"}

// profileCreation is a request for a profile that starts from another, or from a file.
type profileCreation struct {
	approve.Request
	from string
	file string

	description string
	validity    string
	keys        []string
	issuers     []string
	requesters  []string
	permit      []string
	deny        []string
	approval    bool
}

func profileCreateCommand() *cobra.Command {
	var o profileCreation
	c := &cobra.Command{
		Use: "create NAME (--from PROFILE | --file FILE)", Short: "Ask the officers for a new profile, starting from another",
		Long: "The new profile is a copy, in which each flag replaces one setting. Later changes of the other profile do not affect it.",
		RunE: o.run,
	}

	o.Flags(c)
	f := c.Flags()
	f.StringVar(&o.from, "from", "", "`PROFILE` to start from")
	f.StringVarP(&o.file, "file", "f", "", "`FILE` with the whole profile, in JSON or YAML")
	f.StringVar(&o.description, "description", "", "what the profile is for; default: a note of the profile that it was copied from")
	f.StringVar(&o.validity, "validity", "", "how long its certificates are valid, such as 7d or 1y")
	f.StringSliceVar(&o.keys, "keys", nil, "the allowed key types, such as P-256,RSA-3072")
	f.StringSliceVar(&o.issuers, "issuers", nil, "the CAs that may sign, the default first")
	f.StringSliceVar(&o.requesters, "requesters", nil, "who may request certificates, such as acme:*")
	f.StringSliceVar(&o.permit, "permit", nil, "the only domains and networks that it certifies")
	f.StringSliceVar(&o.deny, "deny", nil, "domains and networks that it never certifies")
	f.BoolVar(&o.approval, "approval", false, "require the officers' approval for each certificate")
	cmdline.Alias(f, "valid-for", "validity")

	command.CompleteArg(c, command.NoWords)
	command.CompleteFlag(c, "from", client.ProfileNames)
	return command.Needs(c, rbac.ReadPolicies, rbac.ReadApprovals, rbac.Propose)
}

func (o *profileCreation) run(c *cobra.Command, args []string) error {
	name, err := command.OneName(c, args)
	if err != nil {
		return err
	}

	document, err := o.document(c)
	if err != nil {
		return err
	}
	return profiles.Create(c, &o.Request, name, document)
}

func (o *profileCreation) document(c *cobra.Command) (jsontext.Value, error) {
	if o.file != "" {
		return ReadWhole(c, o.file, "from", "description", "validity", "keys", "issuers", "requesters", "permit", "deny", "approval")
	}
	if o.from == "" {
		return nil, exit.Errorf(exit.Usage, "give the profile to start from, like --from tls-server, or give --file")
	}
	if err := RefuseEmptyLists(c, "keys", "issuers", "requesters", "permit", "deny"); err != nil {
		return nil, err
	}

	original, err := fetchPolicy(c, &o.API, ca.ProfilePolicy, o.from, 0)
	if err != nil {
		return nil, err
	}
	return o.changed(c, original.Document)
}

// changed returns a profile with the settings of the flags. It edits the document as it is written, so all else stays the same.
func (o *profileCreation) changed(c *cobra.Command, original jsontext.Value) (jsontext.Value, error) {
	var profile map[string]any
	if err := json.Unmarshal(original, &profile); err != nil || profile == nil {
		return nil, fmt.Errorf("the server has sent no document for the profile %s", o.from)
	}

	profile["description"] = cmp.Or(o.description, "Based on "+o.from)
	settings := map[string]any{
		"validity": o.validity, "keys": o.keys, "issuers": o.issuers, "requesters": o.requesters, "approval": o.approval,
	}
	for flag, value := range settings {
		if c.Flags().Changed(flag) {
			profile[flag] = value
		}
	}

	for flag, rules := range map[string][]string{"permit": o.permit, "deny": o.deny} {
		if !c.Flags().Changed(flag) {
			continue
		}
		if profile["names"] == nil {
			profile["names"] = map[string]any{}
		}
		if names, ok := profile["names"].(map[string]any); ok {
			names[flag] = certprofile.SplitRules(strings.Join(rules, ","))
		}
	}

	return json.Marshal(profile)
}
