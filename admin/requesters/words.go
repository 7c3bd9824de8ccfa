package requesters

import (
	"regexp"
	"strings"

	"chancery/internal/phrase"
)

// InWords says who a requester of the audit log is: login:k8s/web/shop/api is "pod api in shop (login k8s)". It also takes the
// patterns of policies. What others can choose, such as the subject of a token, always stands beside the way by which it came, so
// that it cannot pass for an officer. A notation that it does not know stays as it is.
func InWords(requester string) phrase.Phrase {
	kind, name, _ := strings.Cut(requester, ":")
	switch kind {
	case "*":
		return phrase.Of("anyone")
	case "officer":
		return person(name)
	case "machine":
		return serviceAccount(name)
	case "login":
		return loggedIn(name)
	case "oidc":
		return phrase.Of("%s (OpenID Connect)", anyoneOr(name))
	case "group":
		return phrase.Of("group %s", name)
	case "acme":
		return acmeAccount(name)
	case "est", "scep":
		return enrolled(strings.ToUpper(kind), name)
	case "ssh":
		return phrase.Of("SSH host (%s)", name)
	case "renewal":
		return phrase.Of("holder of certificate %s", name)
	case "server", "key", "backup", "crl", "ocsp", "shadow":
		return phrase.Of("Chancery")
	case "ceremony":
		return phrase.Of("Chancery (key ceremony or start-up check)")
	case "officers":
		return phrase.Of("officers")
	}

	if requester == "admin-token" || requester == "api:admin-token" {
		return phrase.Of("admin token")
	}
	return phrase.Of("%s", requester)
}

// exactInWords matches the patterns that no other pattern shares its words with.
var exactInWords = regexp.MustCompile(`^(\*|api:admin-token|(officer|group):.+|machine:[^/]+(/\*)?|login:[^/*]+/[^/*]+/\*)$`)

// LosesDetailInWords reports whether [InWords] may leave out something that decides whom a pattern admits. Approvers see such a pattern
// as it is written.
func LosesDetailInWords(pattern string) bool { return !exactInWords.MatchString(pattern) }

func anyoneOr(name string) phrase.Phrase {
	if name == "*" {
		return phrase.Of("anyone")
	}
	return phrase.Of("%s", name)
}

func person(name string) phrase.Phrase {
	if name == "*" {
		return phrase.Of("any user")
	}
	return phrase.Of("%s", name)
}

// serviceAccount reads NAME/CREATOR.
func serviceAccount(text string) phrase.Phrase {
	name, creator, _ := strings.Cut(text, "/")
	switch {
	case name == "*":
		return phrase.Of("any service account")
	case name == "@cli": // see admin.Principal.Proposer
		return phrase.Of("%s (command line)", InWords(creator))
	case creator == "" || creator == "*":
		return phrase.Of("%s (service account)", name)
	}
	return phrase.Of("%s (created by %s)", name, InWords(creator))
}

// The subjects of logins. A pod's subject is written by package workload. The subjects of jobs are the claim "sub" of their ID tokens, from
// GitHub's "OpenID Connect reference" and GitLab's "OpenID Connect (OIDC) Authentication Using ID Tokens".
var (
	podSubject    = regexp.MustCompile(`^([a-z0-9-]+)/([a-z0-9.-]+)$`)
	githubSubject = regexp.MustCompile(`^repo:([^:]+):(?:ref:refs/(?:heads|tags)/|environment:)(.+)$`)
	gitlabSubject = regexp.MustCompile(`^project_path:([^:]+):ref_type:(?:branch|tag):ref:(.+)$`)
)

// loggedIn reads LOGIN/ROLE/SUBJECT.
func loggedIn(text string) phrase.Phrase {
	login, rest, _ := strings.Cut(text, "/")
	role, subject, _ := strings.Cut(rest, "/")
	switch {
	case login == "*":
		return phrase.Of("any pod or job that logs in")
	case role == "" || role == "*":
		return phrase.Of("any pod or job (login %s)", login)
	case subject == "" || subject == "*":
		return phrase.Of("any pod or job with role %s (login %s)", role, login)
	}

	if pod := podSubject.FindStringSubmatch(subject); pod != nil {
		return phrase.Of("pod %s in %s (login %s)", pod[2], pod[1], login)
	}
	for _, form := range []*regexp.Regexp{githubSubject, gitlabSubject} {
		if job := form.FindStringSubmatch(subject); job != nil {
			return phrase.Of("job in %s at %s (login %s)", job[1], job[2], login)
		}
	}
	return phrase.Of("%s (login %s)", subject, login)
}

func acmeAccount(id string) phrase.Phrase {
	const recognizable = 8
	switch {
	case id == "*":
		return phrase.Of("any ACME client")
	case ACMEAccount.form().MatchString("acme:" + id):
		return phrase.Of("ACME account %s…", id[:recognizable])
	}
	return phrase.Of("ACME account %s", id)
}

// enrolled reads PROVISIONER/WAY.
func enrolled(protocol, text string) phrase.Phrase {
	provisioner, way, _ := strings.Cut(text, "/")
	protocolName := protocol + " " + provisioner
	switch way {
	case "invitation":
		return phrase.Of("invited device (%s)", protocolName)
	case "renewal":
		return phrase.Of("renewing device (%s)", protocolName)
	case "manufacturer":
		return phrase.Of("device with a manufacturer certificate (%s)", protocolName)
	case "intune":
		return phrase.Of("Intune device (%s)", protocolName)
	case "account":
		return phrase.Of("service account for a device (%s)", protocolName)
	}
	return phrase.Of("any device (%s)", protocolName)
}
