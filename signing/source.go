package signing

import (
	"cmp"
	"net/url"
	"strings"
)

// Source is the CI job that asked for a release, as the claims of its ID token name it.
type Source struct {
	Repository, Ref, Commit, Run Link
	IsTag                        bool // Ref is known to be a tag
}

// Link is a name with the address of its page. URL is "" if that is not known.
type Link struct{ Text, URL string }

// SourceOf reads the claims of a job of GitHub Actions or GitLab CI, whose token came from an issuer. For other claims it is zero.
func SourceOf(issuer string, claims map[string]string) Source {
	host := hostOf(issuer)
	repository := cmp.Or(claims["repository"], claims["project_path"])
	if repository == "" {
		return Source{}
	}

	link := func(text string, path ...string) Link {
		if host == "" || text == "" {
			return Link{Text: text}
		}
		return Link{Text: text, URL: (&url.URL{Scheme: "https", Host: host, Path: strings.Join(path, "/")}).String()}
	}

	ref, isTag := strings.CutPrefix(claims["ref"], "refs/tags/")
	if !isTag {
		ref = strings.TrimPrefix(ref, "refs/heads/")
	}

	pages := repository
	run := link(claims["run_id"], repository, "actions/runs", claims["run_id"])
	if isGitLab := claims["repository"] == ""; isGitLab {
		ref = claims["ref"] // it has no prefix, so a branch may be named refs/tags/v1
		isTag = claims["ref_type"] == "tag"
		pages += "/-"
		run = link(claims["pipeline_id"], pages, "pipelines", claims["pipeline_id"])
	}

	return Source{
		Repository: link(repository, repository), Ref: link(ref, pages, "tree", ref),
		Commit: link(claims["sha"], pages, "commit", claims["sha"]), Run: run, IsTag: isTag,
	}
}

// hostOf reverses the issuer functions of [ciSystems]. It returns "" for an issuer that none of them gives.
func hostOf(issuer string) string {
	address, err := url.Parse(issuer)
	if err != nil {
		return ""
	}

	for _, host := range []string{"github.com", strings.TrimPrefix(address.Host, "token.actions.")} {
		for _, system := range ciSystems {
			if system.issuer(host) == issuer {
				return host
			}
		}
	}
	return ""
}
