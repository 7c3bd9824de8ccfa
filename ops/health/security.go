package health

import (
	"fmt"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/feature"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/internal/phrase"
	"chancery/internal/plaintext"
)

var (
	// SecretsLeft reports that the folder in which `chancery init` has left the users' keys, the SO PINs and the recovery key is still
	// on the machine, or at /mnt. An intruder on the machine could approve requests, extract keys and decrypt backups. `sudo chancery
	// doctor` also searches home folders, /mnt and /media for copies. See docs/operating/install.md.
	SecretsLeft = &healthcheck.Kind{Name: "secrets-left", Job: healthcheck.Security}

	// UserIndispensable reports that the loss of one user's key would stop all requests for good, including the request that replaces
	// that user. Nobody votes on their own request. See docs/operating/users.md.
	UserIndispensable = &healthcheck.Kind{Name: "user-indispensable", Job: healthcheck.Security}

	// FeaturesUnlisted reports that the configuration file has no setting `features`, so that features are on which have never been
	// used. Each of them answers strangers. See docs/operating/install.md#features.
	FeaturesUnlisted = &healthcheck.Kind{Name: "features-unlisted", Job: healthcheck.Security}
)

// Exposure is what the machine and its configuration show about security.
type Exposure struct {
	Dev          bool
	Secrets      string // the folder of secrets that is still on this machine, or ""
	UnlistedFile string // the configuration file, if it has no setting features
}

type securityChecks struct{ *evaluation }

func (e securityChecks) secretsLeft() {
	if e.Exposure.Secrets == "" {
		return
	}

	e.add(healthcheck.Finding{
		Kind: SecretsLeft, Severity: healthcheck.Warning, Subject: e.Exposure.Secrets,
		Text:   phrase.Of("The secrets in %s are still on this machine", e.Exposure.Secrets),
		Remedy: RemoveSecrets([]string{e.Exposure.Secrets}),
	})
}

// RemovableStorage is where the manual has the operator mount the storage for secrets.
const RemovableStorage = "/mnt"

// RemoveSecrets returns the next step towards taking some files or folders off the machine.
func RemoveSecrets(paths []string) phrase.Phrase {
	var toMove []string
	for _, path := range paths {
		if !strings.HasPrefix(path, RemovableStorage+"/") {
			toMove = append(toMove, plaintext.ShellQuote(path))
		}
	}

	if len(toMove) == 0 {
		return phrase.Of("If they are on removable storage, unmount and unplug it: %s", "sudo umount "+RemovableStorage)
	}
	return phrase.Of("Move them to removable storage: %s", "sudo mv --backup=numbered "+strings.Join(toMove, " ")+" "+RemovableStorage)
}

func (e securityChecks) indispensableUsers() {
	names := admin.Indispensable(e.Users)

	// While the admin token is needed, its own finding asks for a further user.
	if e.Exposure.Dev || e.AdminToken.Needed || len(names) == 0 {
		return
	}

	// Either a vote would be missing, or somebody to make the request.
	role := rbac.Administrator
	hasNeededVote := func(name string) bool { return !e.Users.CanStillApprove("", []string{name}) }
	if slices.ContainsFunc(names, hasNeededVote) {
		role = rbac.CryptoOfficer
	}
	e.add(healthcheck.Finding{
		Kind: UserIndispensable, Severity: healthcheck.Warning, Subject: "users",
		Text:   phrase.Of("If one of these users loses their key, no request can ever be approved again: %s", strings.Join(names, ", ")),
		Remedy: phrase.Literal("chancery people add NAME --public-key FILE --role " + string(role)),
	})
}

// timeToUseFeatures is how long a new CA may take to use the features that it was given.
const timeToUseFeatures = 30 * day

// unusedFeatures reports the features that could be turned off. Each answers strangers, and is code that a CA need not expose.
func (e securityChecks) unusedFeatures() {
	if len(e.Use.Unused) == 0 {
		return
	}
	used, unused := feature.Only(e.Use.Used...), feature.Only(e.Use.Unused...)

	if file := e.Exposure.UnlistedFile; file != "" {
		e.add(healthcheck.Finding{
			Kind: FeaturesUnlisted, Severity: healthcheck.Warning, Subject: "features",
			Text: phrase.Of("These features are on only because the configuration file lists none: %s", unused.String()),
			Remedy: phrase.Of("List those in use, and restart the server: %s",
				fmt.Sprintf("sudo sed -i '$a features: %s' %s", used, plaintext.ShellQuote(file))),
		})
		return
	}

	if e.Now.Sub(e.Begun) >= timeToUseFeatures {
		e.report.Notes = append(e.report.Notes, api.Note{
			Check:  noteFeaturesUnused,
			Text:   fmt.Sprintf("These features are enabled, but appear to be unused: %s", unused),
			Remedy: fmt.Sprintf("To disable them, restart the server with the setting features: %s", used),
		})
	}
}

// summary comes after all other checks, because any of them may find a weakness.
func (e securityChecks) summary() {
	if e.Exposure.Dev {
		e.summarize(healthcheck.Security, "not checked: development mode keeps every secret in its folder")
		return
	}

	text := "no weakness was found"
	if n := len(e.report.Weaknesses()); n > 0 {
		text = fmt.Sprintf("weaknesses: %d", n)
	}

	// A software HSM is a choice, which costs money to change, and so is no finding.
	isSoft := func(m hsmstore.HSMStatus) bool { return strings.Contains(m.Model, "SoftHSM") }
	if slices.ContainsFunc(e.HSMs, isSoft) {
		text += "; SoftHSM stores its keys in ordinary files"
	}
	e.summarize(healthcheck.Security, "%s", text)
}

// Weaknesses returns the findings about security, as the API has them.
func (r *Report) Weaknesses() []api.Finding {
	return slices.DeleteFunc(r.apiFindings(), func(f api.Finding) bool { return f.Job != string(healthcheck.Security) })
}
