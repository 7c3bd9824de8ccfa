package signclient

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"chancery/internal/plaintext"

	"chancery/signing/signapi"
	"github.com/spf13/cobra"
)

// policy holds what officers have decided about a key (web/openapi.yaml, SigningPolicy).
type policy struct {
	Hashes     []string            `json:"hashes"`
	Requesters []string            `json:"requesters"`
	Claims     map[string][]string `json:"claims"`
	Hours      *struct {
		Days     []string `json:"days"`
		From, To string
	} `json:"hours"`
	PerHour  uint64 `json:"per_hour"`
	Total    uint64 `json:"total"`
	MaxSize  int64  `json:"max_size"`
	Stamp    string `json:"stamp"`
	StampURL string `json:"stamp_url"`

	Certificates string `json:"certificates"`

	Approval  bool `json:"approval"`
	Checked   bool `json:"checked"`
	Approvers *struct {
		People []string `json:"people"`
		Need   int      `json:"need"`
	} `json:"approvers"`
	Builders []string `json:"builders"`
}

// condition says when the key signs what it is asked to.
func (p policy) condition() string {
	switch {
	case p.Approvers != nil:
		return "once its approvers have approved it"
	case p.Approval:
		return "once officers have approved it"
	case len(p.Builders) > 0:
		return "once a second builder has sent the same"
	}
	return "without asking officers"
}

// PolicyCommand is `policy`, with `policy explain KEY`.
func PolicyCommand(s Server) *cobra.Command {
	c := &cobra.Command{Use: "policy", Short: "What signing keys may sign"}
	c.AddCommand(explainCommand(s))
	return c
}

// explainCommand is `policy explain KEY`.
func explainCommand(s Server) *cobra.Command {
	var asJSON, public bool
	c := &cobra.Command{
		Use: "explain KEY", Short: "Show what a signing key signs, for whom, how often, and who has to approve",
		Example: "  policy explain release\n  policy explain release --public > release.pem    # for verify --signer\n" +
			"  policy explain packages --public | gpg --import",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 {
				return usage("give one KEY; see %s --help", c.CommandPath())
			}

			if asJSON {
				var answer json.RawMessage
				if _, err := callAPI(c.Context(), s, signapi.ShowKey.For(args[0]).Operation, "", nil,
					&answer); err != nil {
					return err
				}
				return plaintext.PrintJSON(c.OutOrStdout(), answer)
			}

			k, err := findKey(c.Context(), s, args[0])
			if err != nil {
				return err
			}

			if public {
				text := k.Chain + k.OpenPGP
				if strings.ContainsFunc(text, func(r rune) bool { return r != '\n' && r != '\r' && (r < ' ' || r > '~') }) {
					return fmt.Errorf("the server sent something that is neither a certificate nor an OpenPGP key")
				}
				_, err = io.WriteString(c.OutOrStdout(), text)
				return err
			}

			return k.explain(c.OutOrStdout())
		},
	}

	c.Flags().BoolVar(&public, "public", false, "print only what verifiers need: the key's certificates, or its OpenPGP key")
	c.Flags().BoolVar(&asJSON, "json", false, "print the server's response")
	return c
}

func (k *key) explain(w io.Writer) error {
	p := &k.Policy
	lines := []string{fmt.Sprintf("Key %s (%s, %s) signs %s.", k.Name, k.Purpose, k.Algorithm, strings.Join(k.Formats, ", "))}
	say := func(when bool, format string, args ...any) {
		if when {
			lines = append(lines, "  "+fmt.Sprintf(format, args...))
		}
	}

	say(len(p.Hashes) > 0, "Hashes: %s.", strings.Join(p.Hashes, ", "))
	say(len(p.Requesters) > 0, "Only for %s.", strings.Join(p.Requesters, ", "))

	for _, name := range slices.Sorted(maps.Keys(p.Claims)) {
		say(true, "Only for workloads whose token says %s: %s.", name, strings.Join(p.Claims[name], " or "))
	}
	if p.Hours != nil {
		say(true, "From %s to %s UTC %s.", p.Hours.From, p.Hours.To, strings.Join(p.Hours.Days, ", "))
	}

	say(p.PerHour > 0, "At most %d signatures an hour.", p.PerHour)
	say(p.Total > 0, "At most %d signatures in all.", p.Total)
	say(p.MaxSize > 0, "Files of at most %d bytes.", p.MaxSize)
	say(p.Stamp == "always", "Each signature gets a time-stamp.")
	say(p.Stamp == "never", "Signatures get no time-stamp.")
	say(p.StampURL != "", "Time-stamps are from %s.", p.StampURL)
	say(p.Approval && p.Approvers == nil, "Officers must approve each file.")
	if p.Approvers != nil {
		say(true, "%d of these must approve each release: %s.", p.Approvers.Need, strings.Join(p.Approvers.People, ", "))
	}

	say(len(p.Builders) > 0, "Two of these builders must send the same file: %s.", strings.Join(p.Builders, ", "))
	say(p.Checked && p.Approval, "Those who approve must check the files, unless you send them to the server with --upload.")
	say(p.Checked && !p.Approval && len(p.Builders) == 0, "The server must see each file: sign with --upload.")
	say(len(lines) == 1, "Anyone with the permission may sign; there are no other conditions.")
	say(k.NoTimestamps != "", "Signatures can lack a timestamp: %s", k.NoTimestamps)

	for _, line := range lines {
		if err := plaintext.Printf(w, "%s\n", line); err != nil {
			return err
		}
	}

	return nil
}
