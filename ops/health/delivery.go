package health

import (
	"errors"
	"strings"

	"chancery/feature/healthcheck"
	"chancery/internal/awsauth"
	"chancery/internal/event"
	"chancery/internal/phrase"
	"chancery/ops/publish"
)

// What does not reach other hosts.
var (
	// CRLNotPublished reports that three consecutive uploads of a CRL to another host have failed. See docs/certificates/revocation.md.
	CRLNotPublished = &healthcheck.Kind{
		Name: "crl-upload", Job: healthcheck.Revocation, Event: event.CRLOld, NotificationSubject: "uploads to {subject}",
	}

	// NotificationsFail reports that sending a notification has failed three times. See docs/operating/monitoring.md.
	NotificationsFail = &healthcheck.Kind{Name: "notices", Job: healthcheck.Server}
)

// deliveries names each target once. The key of a job begins with its target.
func (e revocationChecks) deliveries() {
	seen := map[[2]string]bool{}
	for _, job := range e.Retried {
		target, _, _ := strings.Cut(job.Key, "/")
		if seen[[2]string{job.Kind, target}] {
			continue
		}
		seen[[2]string{job.Kind, target}] = true

		f := healthcheck.Finding{
			Kind: NotificationsFail, Severity: healthcheck.Warning, Subject: target,
			Text:   phrase.Of("Notifications do not reach %s", target),
			Remedy: phrase.Literal("chancery notices test " + target),
		}
		if job.Kind == publish.JobKind {
			f.Kind = CRLNotPublished
			f.Text = phrase.Of("New CRLs do not reach %s, so clients that fetch them there miss revocations", target)
			f.Remedy = phrase.Of("The server's log has the cause; check that entry of publish.targets")

			// Only a node that has tried knows what kind of failure it is. The others have its text.
			cause := e.Uploads[job.Key]
			if cause == nil && job.Error != "" {
				cause = errors.New(job.Error)
			}
			if cause != nil {
				f.Text = phrase.Of("Clients that fetch CRLs at %s miss revocations, because the upload fails: %s", target,
					cause)
				f.Remedy = bucketRemedy(cause, phrase.Of("Check that entry of publish.targets"))
			}
		}

		e.add(f)
	}
}

const bucketPage = "docs/operating/backup.md#back-up-to-a-bucket"

// bucketRemedy returns the remedy for a failure that is due to the credentials of a bucket, and otherwise the general remedy.
func bucketRemedy(cause error, general phrase.Phrase) phrase.Phrase {
	switch {
	case errors.Is(cause, awsauth.ErrIncomplete):
		return phrase.Of("Set the missing variable too, and restart the server; see %s", bucketPage)
	case errors.Is(cause, awsauth.ErrRoleRefused):
		return phrase.Of("Check that the AWS role exists, and that its trust policy admits this server; see %s", bucketPage)
	case errors.Is(cause, awsauth.ErrSourceFailed):
		return phrase.Of("Repair the source of AWS credentials named in the error; see %s", bucketPage)
	case errors.Is(cause, awsauth.ErrMissing):
		return phrase.Of("Give the server an AWS role, or give the bucket access_key and secret_key; see %s", bucketPage)
	case errors.Is(cause, publish.ErrCredentialsRejected):
		return phrase.Of("Renew the bucket's credentials, and restart the server if they are in variables; see %s", bucketPage)
	}
	return general
}
