package policies

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/cmd/features"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/feature"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
	"chancery/internal/yamlfile"
	"chancery/ops/requests"
)

// editing is the command policy edit.
type editing struct {
	g     approve.Request
	yes   bool
	draft bool   // save the policy, and do not ask the officers
	file  string // in place of an editor
	kind  feature.PolicyKind
	name  string

	before  jsontext.Value // the document in force; nil: there is none
	version uint64
}

func policyEditCommand() *cobra.Command {
	var e editing
	c := &cobra.Command{
		Use: "edit KIND NAME", Short: "Change or create a policy in your editor, and ask the officers",
		Args: cobra.ExactArgs(2), RunE: e.run,
		Long: "Opens the policy as YAML in the editor that VISUAL or EDITOR names. When you close the editor, the command checks the\n" +
			"policy and shows what changes, before it asks the officers. chancery policy list shows kinds and names, and\n" +
			"docs/reference/policies.md describes the fields. To keep policies in files, use chancery apply.",
		Example: "  chancery policy edit profile tls-server\n  chancery policy edit issuer issuing --reason \"shorter CRLs\" --wait",
	}

	e.g.Flags(c)
	c.Flags().StringVarP(&e.file, "file", "f", "", "take the new policy from this JSON or YAML `FILE`, instead of an editor")
	c.Flags().BoolVar(&e.draft, "draft", false, "only save the policy on the server as a draft; needs policies.write")
	c.Flags().BoolVarP(&e.yes, "yes", "y", false, "do not ask for confirmation")
	command.CompleteArg(c, kindNames, namesOfTypedKind)
	return command.Needs(c, rbac.ReadPolicies, rbac.ReadApprovals, rbac.Propose)
}

func (e *editing) run(c *cobra.Command, args []string) (err error) {
	if err := e.fetch(c, args[0], args[1]); err != nil {
		return err
	}

	if e.file != "" {
		change, err := readPolicy(e.kind, e.name, e.file)
		if err != nil {
			return exit.With(exit.Usage, err)
		}
		return e.request(c, change)
	}

	dir, err := os.MkdirTemp("", "chancery-policy-")
	if err != nil {
		return err
	}
	file, err := e.write(dir)
	if err == nil {
		err = e.editAndRequest(c, file)
	}

	if err == nil || exit.Code(err) == exit.Pending {
		_ = os.RemoveAll(dir) // the result matters more than a temporary file
		return err
	}
	return fmt.Errorf("%w; your text is kept; to continue with it, add: --file %s", err, file)
}

func (e *editing) fetch(c *cobra.Command, kind, name string) (err error) {
	var known bool
	if e.kind, known = requests.PolicyKinds(features.All()).Find(storedKind(strings.ToLower(kind))); !known || e.kind.Folder == "" {
		return exit.Errorf(exit.Usage, "policies of the kind %q cannot be edited; the kinds are: %s",
			kind, strings.Join(editableKinds(), ", "))
	}

	e.name = name
	if e.before, e.version, err = InForce(c.Context(), &e.g.API, e.kind.Name, name); err != nil {
		return err
	}
	if e.kind.Name == ca.IssuerPolicy && e.before == nil && !hasIssuer(c.Context(), &e.g.API, name) {
		return cmdline.UnknownName(fmt.Errorf("there is no CA %s; chancery ca list shows all", plaintext.Visible(name)))
	}

	isNew := e.before == nil && e.kind.Name != ca.IssuerPolicy && e.file == ""
	if isNew && e.asks(c) && !command.Confirm(c, fmt.Sprintf("There is no %s %q. Create it?", kind, name)) {
		return cmdline.UnknownName(fmt.Errorf("there is no %s %s", kind, plaintext.Visible(name)))
	}
	return nil
}

func editableKinds() (names []string) {
	for _, kind := range policyFolders() {
		names = append(names, shownKind(kind.Name))
	}
	slices.Sort(names)
	return names
}

// write writes the file for the editor.
func (e *editing) write(dir string) (file string, _ error) {
	state := "This is the policy in force."
	document := e.before
	if document == nil {
		state = "No such policy exists yet. This is an example to start from."
		document = jsontext.Value(cmp.Or(e.kind.Example, "{}"))
	}

	text, err := asYAML(document)
	if err != nil {
		return "", err
	}
	header := fmt.Sprintf("# %s %s. %s\n# Omitted fields have their defaults. For all fields, run: chancery docs reference/policies\n"+
		"# To cancel, close the editor without saving a change.\n", shownKind(e.kind.Name), plaintext.Visible(e.name), state)

	file = filepath.Join(dir, "policy.yaml")
	return file, userfile.Output{Path: file, Mode: userfile.Private}.Write(append([]byte(header), text...))
}

// asYAML returns a document in YAML's block style, or as JSON, which is YAML too, if a value would not survive the conversion.
func asYAML(document jsontext.Value) ([]byte, error) {
	canonical := document.Clone()
	if err := canonical.Canonicalize(); err != nil {
		return nil, fmt.Errorf("reading the policy: %w", err)
	}
	if string(canonical) == "{}" {
		return nil, nil
	}

	if text, err := yaml.JSONToYAML(document); err == nil {
		var back jsontext.Value
		if back, err = yamlfile.JSON(text); err == nil && back.Canonicalize() == nil && bytes.Equal(back, canonical) {
			return text, nil
		}
	}

	err := canonical.Indent(jsontext.WithIndent("  "))
	return append(canonical, '\n'), err
}

func (e *editing) editAndRequest(c *cobra.Command, file string) error {
	change, edited, err := e.edit(c, file)
	if err != nil {
		return err
	}
	if !edited {
		return e.g.NothingToDo(c, "Nothing was changed.")
	}
	return e.request(c, change)
}

// request shows what a change does, and asks the officers for it.
func (e *editing) request(c *cobra.Command, change policy.Change) error {
	if e.draft {
		return e.saveDraft(c, change)
	}

	var now []adminapi.Policy
	if e.before != nil {
		now = []adminapi.Policy{{Kind: e.kind.Name, Name: e.name, Document: e.before}}
	}
	shown := c.ErrOrStderr()
	changes, err := difference(shown, []policy.Change{change}, now, false)
	if err != nil {
		return err
	}
	if len(changes) == 0 {
		return e.g.NothingToDo(c, "Nothing was changed.")
	}

	if err := PrintOCSPCosts(c.Context(), shown, &e.g.API, changes); err != nil {
		return err
	}
	if err := approve.PlanPolicies(c.Context(), shown, &e.g.API, changes); err != nil {
		return err
	}
	if e.asks(c) && !command.Confirm(c, "Ask the officers to approve this change?") {
		return errors.New("nothing was requested")
	}

	// The request replaces the whole policy, and would undo what somebody else has changed meanwhile.
	_, version, err := InForce(c.Context(), &e.g.API, e.kind.Name, e.name)
	if err != nil {
		return err
	}
	if version != e.version {
		return errors.New("the policy was changed while you edited it; run the command again")
	}

	e.g.Warned = true
	return e.g.Run(c, admin.ChangePolicy, policy.Parameters{Changes: changes})
}

func (e *editing) saveDraft(c *cobra.Command, change policy.Change) error {
	saved, err := e.g.API.Post(c.Context(), adminapi.DraftPolicy.For(e.kind.Name, e.name), adminapi.DraftRequest{Document: change.Document})
	if err != nil {
		return err
	}

	if e.g.JSON {
		return plaintext.PrintJSON(c.OutOrStdout(), saved)
	}
	return plaintext.Printf(c.OutOrStdout(), "%s %s version %d is %s\n", shownKind(saved.Kind), saved.Name, saved.Version, saved.State)
}

// edit runs the editor until the file has a valid policy, or the user gives up.
func (e *editing) edit(c *cobra.Command, file string) (_ policy.Change, edited bool, _ error) {
	original, err := os.ReadFile(file)
	if err != nil {
		return policy.Change{}, false, err
	}

	for {
		if err := command.Edit(c, file); err != nil {
			return policy.Change{}, false, err
		}
		if text, err := command.ReadFile(file); err != nil || bytes.Equal(text, original) {
			return policy.Change{}, false, err
		}

		change, err := readPolicy(e.kind, e.name, file)
		if err == nil {
			return change, true, nil
		}
		if !e.asks(c) {
			return policy.Change{}, false, exit.With(exit.Usage, err)
		}

		plaintext.Printf(c.ErrOrStderr(), "%s\n", err)
		if !command.Confirm(c, "Edit it again?") {
			return policy.Change{}, false, exit.Errorf(exit.Usage, "nothing was requested")
		}
	}
}

// asks reports whether somebody is there to answer questions, and wants to.
func (e *editing) asks(c *cobra.Command) bool {
	in, isFile := c.InOrStdin().(*os.File)
	return isFile && term.IsTerminal(int(in.Fd())) && !e.yes
}
