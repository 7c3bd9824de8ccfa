package signing

import (
	"bytes"
	"cmp"
	"encoding/json/v2"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/feature/connect"
	"chancery/internal/period"
)

// ciSystem is a CI system whose jobs log in by their ID tokens.
type ciSystem struct {
	use  connect.Use
	host string // of its public service
	// issuer returns the issuer of the tokens of an installation.
	issuer     func(host string) string
	repository *regexp.Regexp
	// claims returns what the token of a job must say, if it runs for one of some Git references.
	claims   func(repository string, refs []string) map[string][]string
	workflow func(connect.Site, connect.Options) connect.Snippet
}

// githubEvents start a job for the code of its own reference, and only at the request of somebody who may write to the repository. Others,
// such as pull_request_target, workflow_run and issue_comment, can be caused by strangers, and yet have a branch of the repository as their
// ref (GitHub Docs, "Events that trigger workflows").
var githubEvents = []string{"push", "release", "schedule", "workflow_dispatch"}

// ciSystems has the claims of GitHub Docs, "OpenID Connect reference", and of GitLab Docs, "OpenID Connect (OIDC) authentication using
// ID tokens".
var ciSystems = []ciSystem{
	{
		use: "github", host: "github.com", repository: regexp.MustCompile(`^[\w.-]+/[\w.-]+$`), workflow: githubWorkflow,
		issuer: func(host string) string {
			if host == "github.com" {
				return "https://token.actions.githubusercontent.com"
			}
			// GitHub Docs, "Feature overview for GitHub Enterprise Cloud with data residency", the row "OIDC trusts".
			if strings.HasSuffix(host, ".ghe.com") {
				return "https://token.actions." + host
			}
			return "https://" + host + "/_services/token" // GitHub Enterprise Server
		},
		claims: func(repository string, refs []string) map[string][]string {
			return map[string][]string{"repository": {repository}, "ref": refs, "event_name": githubEvents}
		},
	},
	{
		use: "gitlab", host: "gitlab.com", repository: regexp.MustCompile(`^[\w.-]+(/[\w.-]+)+$`), workflow: gitlabWorkflow,
		issuer: func(host string) string { return "https://" + host },
		// Its claim ref does not tell a branch from a tag, and every developer can push a tag that is not protected.
		claims: func(repository string, refs []string) map[string][]string {
			return map[string][]string{"project_path": {repository}, "ref_path": refs, "ref_protected": {"true"}}
		},
	},
}

// jobRole is the one role of a login that a connection makes.
const jobRole = "sign"

func (c ciSystem) template() connect.Template {
	return connect.Template{
		Use: c.use, Place: templatePlace, Gives: connect.Login, PolicyKind: PolicyKind, Example: "release", TakesApproval: true,
		Roles:     []rbac.Role{rbac.Signer},
		Purposes:  []string{audit.PurposeCode.String(), audit.PurposeDocument.String(), audit.PurposeOpenPGP.String()},
		Algorithm: "RSA-3072", // NuGet and older versions of rpm take no other
		NewKey:    newKey,
		DefaultName: func(w connect.Options) string {
			return path.Base(strings.TrimSuffix(strings.TrimSpace(w.Repository), ".git"))
		},
		Lines: func(s connect.Site, w connect.Options, _ connect.Credential) []connect.Snippet {
			return []connect.Snippet{c.workflow(s, w)}
		},
	}
}

// planLogin writes the login of the jobs.
func (c ciSystem) planLogin(p *connect.Plan) error {
	if err := c.readRepository(&p.Jobs); err != nil {
		return err
	}
	refs, err := readRefs(&p.Jobs)
	if err != nil {
		return err
	}

	role := &workload.Role{Claims: c.claims(p.Repository, refs), Grants: []string{string(rbac.Signer) + ",key=" + p.Key}}
	role.Lifetimes = workload.Lifetimes{TTL: period.Duration(workload.JobLifetime), MaxTTL: period.Duration(workload.JobLifetime)}
	login := workload.Login{Method: workload.JWT, Issuer: p.Issuer, Roles: map[string]*workload.Role{jobRole: role}}
	text, err := json.Marshal(login)
	if err != nil {
		return err
	}
	if p.Login, err = p.Server.Canonical(workload.PolicyKind, p.Name, text); err != nil {
		return connect.Refuse("issuer", "%v", err)
	}

	// The same login may be left over from a request that was interrupted.
	now, _ := p.InForce.Find(workload.PolicyKind, p.Name)
	hasName := func(l *workload.Login) bool { return l.Name == p.Name }
	if slices.ContainsFunc(workload.LoginsOf(p.InForce), hasName) && !bytes.Equal(now.JSON, p.Login) {
		return connect.Refuse("name", "there is a login %s already, for other jobs; choose another name", p.Name)
	}
	return nil
}

// sshRemote matches the start of a remote such as git@HOST:PATH. On GHE.com, the user is the enterprise's name.
var sshRemote = regexp.MustCompile(`^[\w-]+@([\w.-]+)[:/]`)

// readRepository reduces a repository's URL, as a browser or git remote shows it, to its name, and fills in the issuer.
func (c ciSystem) readRepository(j *connect.Jobs) error {
	name := strings.TrimSpace(j.Repository)
	name = sshRemote.ReplaceAllString(name, "https://$1/")

	host := c.host
	u, err := url.Parse(name)
	isURL := err == nil && u.Scheme == "https" && u.Host != ""
	if isURL {
		host = strings.TrimSuffix(strings.ToLower(u.Host), ":443")
		name = u.Path
	}
	if host == "www."+c.host {
		host = c.host
	}

	name = strings.TrimSuffix(strings.Trim(name, "/"), ".git")
	if !c.repository.MatchString(name) || strings.Contains(name, "/-/") || strings.HasPrefix(name, c.host+"/") {
		return connect.Refuse("repository", "name the repository like example/app, or by its URL, like https://%s/example/app", c.host)
	}

	// If a host were taken for a group, the login would trust anyone who registers that group at the public service.
	issuer := strings.TrimSpace(j.Issuer)
	first, _, _ := strings.Cut(name, "/")
	if !isURL && issuer == "" && strings.Contains(first, ".") {
		return connect.Refuse("repository", "%s may be the name of a host; give the repository's whole URL, beginning with https://",
			audit.Text(first, 100))
	}

	j.Repository = name
	j.Issuer = cmp.Or(issuer, c.issuer(host))
	return nil
}

// refPattern also keeps out whatever means something in a workflow's YAML, filters or expressions.
var refPattern = regexp.MustCompile(`^(\*|\w[\w./-]{0,99}\*?)$`)

// readRefs returns the Git references whose jobs may sign. Without any, these are all tags.
func readRefs(j *connect.Jobs) (refs []string, err error) {
	if len(j.Tags)+len(j.Branches) == 0 {
		j.Tags = []string{"*"}
	}

	for _, kind := range []struct {
		member, prefix string
		names          []string
	}{{"tags", "refs/tags/", j.Tags}, {"branches", "refs/heads/", j.Branches}} {
		for _, name := range kind.names {
			if !refPattern.MatchString(name) || strings.HasPrefix(name, "refs/") {
				return nil, connect.Refuse(kind.member, "%q is not a name like main or v1.0, which may end in *", audit.Text(name, 100))
			}
			refs = append(refs, kind.prefix+name)
		}
	}
	return refs, nil
}
