package policies

import (
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/policy"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/cmd/features"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/feature"
	"chancery/hsmstore/hsmapi"
	"chancery/hsmstore/versions"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/requests"
)

// ApplyCommand returns chancery apply.
func ApplyCommand() *cobra.Command {
	var g approve.Request
	var dir string
	var plan, prune bool
	c := &cobra.Command{
		Use: "apply -f DIR", Short: "Apply profiles, provisioners and other policies from files",
		Long: "DIR holds one document per file, JSON or YAML: profiles/NAME.json, issuers/NAME.yaml, provisioners/NAME.yaml,\n" +
			"signing/KEY.yaml, sealing/KEY.yaml, xks/NAME.yaml, logins/NAME.yaml, mounts/NAME.yaml, enrolments/NAME.yaml,\n" +
			"ssh/NAME.yaml, and in server/ the files server.yaml, names.yaml, organization.yaml and witnessed.yaml. Differences from\n" +
			"the policies in force are shown field by field. Without --plan, all changes go to the officers as one request. Run it\n" +
			"again after approval to confirm that nothing is left to do.",
		Example: "  chancery apply -f policies --plan\n  chancery apply -f policies --reason \"shorter lives\" --wait",
		Args:    command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if dir == "" {
				return exit.Errorf(exit.Usage, "give -f DIR, a folder with profiles/NAME.json and the like")
			}

			wanted, err := readPolicies(dir)
			if err != nil {
				return exit.With(exit.Usage, err)
			}

			now, err := g.API.Get(c.Context(), adminapi.ListPolicies)
			if err != nil {
				return err
			}

			changes, err := difference(c.OutOrStdout(), wanted, now.Policies, prune)
			if err != nil {
				return err
			}
			if len(changes) == 0 {
				return plaintext.Printf(c.OutOrStdout(), "Nothing to do: the files match the policies in force.\n")
			}

			if err := PrintOCSPCosts(c.Context(), c.OutOrStdout(), &g.API, changes); err != nil {
				return err
			}
			if err := approve.PlanPolicies(c.Context(), c.OutOrStdout(), &g.API, changes); err != nil {
				return err
			}
			if plan {
				return nil
			}

			g.Warned = true
			return g.Run(c, admin.ChangePolicy, policy.Parameters{Changes: changes})
		},
	}

	g.Flags(c)
	c.Flags().StringVarP(&dir, "file", "f", "", "`FOLDER` containing the documents")
	c.Flags().BoolVar(&plan, "plan", false, "show what would change, and change nothing")
	c.Flags().BoolVar(&prune, "prune", false, "deactivate policies that have no file")
	return command.Needs(c, rbac.ReadPolicies, rbac.ReadApprovals, rbac.Propose)
}

// policyFolders returns the folders of a tree of policies, each with the kind that is in it.
func policyFolders() map[string]feature.PolicyKind {
	folders := map[string]feature.PolicyKind{}
	for _, kind := range requests.PolicyKinds(features.All()) {
		if kind.Folder != "" {
			folders[kind.Folder] = kind
		}
	}
	return folders
}

// notPolicy matches the names of notes, and of the copies that editors and patch leave.
var notPolicy = regexp.MustCompile(`(?i)^readme|(\.md|\.bak|\.orig|~)$`)

// readPolicies reads a tree of documents.
func readPolicies(dir string) ([]policy.Change, error) {
	var out []policy.Change
	folders := policyFolders()
	err := filepath.WalkDir(dir+string(filepath.Separator), func(path string, d fs.DirEntry, err error) error { // dir may be a link
		if err != nil {
			return err
		}
		if d.IsDir() || strings.HasPrefix(d.Name(), ".") {
			return nil
		}

		kind, inFolder := folders[strings.ToLower(filepath.Base(filepath.Dir(path)))]
		if !slices.Contains([]string{".json", ".yaml", ".yml"}, strings.ToLower(filepath.Ext(path))) {
			// To skip a policy, or a link to a folder of them, would leave it unapplied, and with --prune deactivate it.
			_, likeFolder := folders[d.Name()]
			if likeFolder || inFolder && !notPolicy.MatchString(d.Name()) {
				return fmt.Errorf("%s: it is not a file that ends in .json, .yaml or .yml; rename it, or move it away", path)
			}
			return nil
		}
		if !inFolder {
			return fmt.Errorf("%s: it is not in any of the folders %s", path, strings.Join(slices.Sorted(maps.Keys(folders)), ", "))
		}

		change, err := readPolicy(kind, strings.TrimSuffix(d.Name(), filepath.Ext(path)), path)
		out = append(out, change)
		return err
	})
	if err == nil && len(out) == 0 {
		err = fmt.Errorf("%s contains no documents, e.g. profiles/web.json", dir)
	}

	return out, err
}

// readPolicy reads one document and checks it as the server does.
func readPolicy(kind feature.PolicyKind, name, path string) (none policy.Change, _ error) {
	v, err := command.ReadDocument(path)
	if err != nil {
		return none, err
	}
	if err := kind.Read(name, v); err != nil {
		return none, fmt.Errorf("%s: %w", path, err)
	}

	return feature.PolicyKinds{kind}.Complete(policy.Change{Kind: kind.Name, Name: name, Document: v})
}

// difference prints what is to change and returns it.
func difference(w io.Writer, wanted []policy.Change, now []adminapi.Policy, prune bool) (changes []policy.Change, err error) {
	find := func(kind, name string) (adminapi.Policy, bool) {
		i := slices.IndexFunc(now, func(p adminapi.Policy) bool { return p.Kind == kind && p.Name == name })
		if i < 0 {
			return adminapi.Policy{}, false
		}
		return now[i], true
	}

	for _, c := range wanted {
		have, exists := find(c.Kind, c.Name)
		mark := "~"
		if !exists {
			mark = "+"
			have.Document = []byte("{}")
		}

		lines, err := changedMembers(have.Document, c.Document)
		if err != nil {
			return nil, err
		}
		if exists && len(lines) == 0 {
			continue
		}

		plaintext.Printf(w, "%s %s %s\n", mark, c.Kind, c.Name)
		for _, l := range lines {
			plaintext.Printf(w, "    %s\n", l)
		}
		changes = append(changes, c)
	}

	for _, have := range now {
		if has := slices.ContainsFunc(wanted, func(c policy.Change) bool { return c.Kind == have.Kind && c.Name == have.Name }); prune &&
			have.Kind != versions.PolicyKind &&
			!has && have.Version > 0 {
			plaintext.Printf(w, "- %s %s\n", have.Kind, have.Name)
			changes = append(changes, policy.Change{Kind: have.Kind, Name: have.Name})
		}
	}

	return changes, nil
}

// changedMembers lists the members in which two documents differ.
func changedMembers(before, after []byte) (lines []string, err error) {
	var a, b map[string]json.RawMessage
	if err := errors.Join(json.Unmarshal(before, &a), json.Unmarshal(after, &b)); err != nil {
		return nil, fmt.Errorf("comparing documents: %w", err)
	}

	all := maps.Clone(a)
	maps.Copy(all, b)

	for _, name := range slices.Sorted(maps.Keys(all)) {
		x, y := slices.Clone(a[name]), slices.Clone(b[name])
		for _, v := range []*jsontext.Value{&x, &y} {
			if *v != nil {
				if err := v.Canonicalize(); err != nil {
					return nil, fmt.Errorf("comparing documents: %w", err)
				}
			}
		}

		switch {
		case string(x) == string(y):
		case x == nil:
			lines = append(lines, fmt.Sprintf("%s: %s (new)", name, y))
		case y == nil:
			lines = append(lines, fmt.Sprintf("%s: %s (gone)", name, x))
		default:
			more, err := changedValue(name, x, y)
			if err != nil {
				return nil, err
			}
			lines = append(lines, more...)
		}
	}

	return lines, nil
}

// maxShownWhole is the size in bytes above which a value is not printed twice, as nobody would find the difference.
const maxShownWhole = 16 << 10

// changedValue says how a member has changed. For a long object or list it names only the parts that differ.
func changedValue(name string, before, after jsontext.Value) (lines []string, err error) {
	long := max(len(before), len(after)) > maxShownWhole
	if long && before.Kind() == '{' && after.Kind() == '{' {
		lines, err = changedMembers(before, after)
		for i := range lines {
			lines[i] = name + "." + lines[i]
		}
		return lines, err
	}

	var was, next []string
	if long && json.Unmarshal(before, &was) == nil && json.Unmarshal(after, &next) == nil {
		for _, entry := range without(was, next) {
			lines = append(lines, fmt.Sprintf("%s: %q (gone)", name, entry))
		}
		for _, entry := range without(next, was) {
			lines = append(lines, fmt.Sprintf("%s: %q (new)", name, entry))
		}
	}
	if lines != nil {
		return lines, nil
	}

	return []string{fmt.Sprintf("%s: %s → %s", name, before, after)}, nil
}

// without returns the entries of a list that another list lacks.
func without(list, other []string) []string {
	sorted := slices.Sorted(slices.Values(other))
	return slices.DeleteFunc(slices.Clone(list), func(entry string) bool {
		_, found := slices.BinarySearch(sorted, entry)
		return found
	})
}

// PrintOCSPCosts prints, before officers are asked, how many signatures OCSP will cost the HSMs, next to their current load.
func PrintOCSPCosts(ctx context.Context, w io.Writer, r *client.Remote, changes []policy.Change) error {
	for _, c := range changes {
		var s ca.IssuerSettings
		if c.Kind != ca.IssuerPolicy || c.Document == nil || json.Unmarshal(c.Document, &s) != nil || !s.OCSP.Enabled {
			continue
		}

		valid, err := countValid(ctx, r, c.Name)
		if err != nil {
			return err
		}

		now, err := signsDaily(ctx, r)
		if err != nil {
			return err
		}

		maxDaily := float64(valid) * s.OCSP.Daily()
		how := "if each of them is queried"
		if s.OCSP.Presign {
			how = "signed in advance"
		}
		plaintext.Printf(w,
			"    OCSP of %s: %d valid certificates that expire within %d days; %s, about %.0f signatures a day (%.2f a second).\n",
			c.Name, valid, expiryDays, how, maxDaily, maxDaily/86400)
		plaintext.Printf(w,
			"    The HSMs make about %.0f a day now, in total. Responses with a nonce are additional: at most %d a second.\n",
			now, s.OCSP.MaxLive())
	}

	return nil
}

// expiryDays is the longest time that the API counts certificates for.
const expiryDays = 400

// countValid counts the certificates of an issuer that are neither expired nor revoked.
func countValid(ctx context.Context, r *client.Remote, issuer string) (n int, err error) {
	out, err := r.Get(ctx, api.CountExpiry.Where(url.Values{"days": {fmt.Sprint(expiryDays)}}))
	for _, e := range out.Expiry {
		if e.Issuer == issuer {
			n += e.Certificates
		}
	}
	return n, err
}

// signsDaily returns how many signatures the HSMs make per day, based on their counts since they came up.
func signsDaily(ctx context.Context, r *client.Remote) (sum float64, err error) {
	out, err := r.Get(ctx, hsmapi.ListHSMs)
	for _, m := range out.HSMs {
		sum += float64(m.Signatures) / max(time.Since(m.Since), time.Minute).Hours() * 24
	}
	return sum, err
}
