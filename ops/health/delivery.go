package health

import (
	"strings"

	"chancery/internal/event"
	"chancery/ops/publish"
)

// What does not reach other hosts.
var (
	CRLNotPublished = &Kind{Name: "crl-upload", Job: Revocation, Event: event.CRLOld, NoticeSubject: "uploads to {subject}"}
	NoticesFail     = &Kind{Name: "notices", Job: Server}
)

// failedAttempts is after how many attempts a delivery is reported.
const failedAttempts = 3

// deliveries names each target once. The key of a job begins with its target.
func (j *judge) deliveries() {
	seen := map[[2]string]bool{}
	for _, job := range j.Retried {
		target, _, _ := strings.Cut(job.Key, "/")
		if seen[[2]string{job.Kind, target}] {
			continue
		}
		seen[[2]string{job.Kind, target}] = true
		f := Finding{
			Kind: NoticesFail, Severity: Warning, Subject: target,
			Text: say("Notices do not reach %s", target),
			Cure: "chancery notices test " + target,
		}
		if job.Kind == publish.JobKind {
			f.Kind = CRLNotPublished
			f.Text = say("New CRLs do not reach %s, so clients that fetch them there miss revocations", target)
			f.Cure = say("The server's log says why; check that entry of publish.targets")
		}
		j.add(f)
	}
}
