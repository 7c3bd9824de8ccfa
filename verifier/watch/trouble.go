package watch

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chancery/verifier/check"
	"chancery/verifier/leaf"
	"chancery/verifier/watch/remote"
	"chancery/verifier/watch/report"
	"chancery/verifier/watch/webhook"
)

// maxStandstill is how long the log may stay the same. A running server tests its keys daily, and records that.
const maxStandstill = 48 * time.Hour

// alarm identifies a finding, so that a watch that is started again and again reports it once.
type alarm struct {
	Type  report.Type `json:"type"`
	Cause string      `json:"cause"`
}

// exhibits are what a poll has compared. Two signed checkpoints that contradict each other convince a third party.
type exhibits struct {
	verified, served, cosigned, refused check.Checkpoint
	step                                *check.Step // the step that has failed, or nil
}

// round polls, and reports the troubles that begin or end with that.
func (w *Watch) round(ctx context.Context) error {
	began := time.Now()
	err := w.poll(ctx)

	var reporting error
	switch {
	case err == nil:
		w.suspendWitness(false)
		reporting = w.noteSuccess()
	case errors.As(err, new(*check.Violation)), errors.Is(err, leaf.ErrNewer):
		w.suspendWitness(true)
		return errors.Join(err, w.raise(err))
	case errors.As(err, new(*remote.Error)) && ctx.Err() == nil:
		reporting = w.noteFailure(began, err)
	}

	if reporting != nil {
		return reporting
	}
	return err
}

// tell reports a trouble, and then saves the position, in which the caller has noted that.
func (w *Watch) tell(kind report.Type, data report.Data) error {
	data.Ledger = w.Ledger
	data.Subject = w.position.Verified.Origin
	if err := w.emit(webhook.Urgent, report.Trouble(kind, time.Now(), data)); err != nil {
		return err
	}
	return w.savePosition()
}

func (w *Watch) noteSuccess() error {
	p := &w.position
	p.Failing = time.Time{}

	if was := p.Alarm; was != (alarm{}) {
		p.Alarm = alarm{}
		text := fmt.Sprintf("over: the log is verified again, up to %d entries", p.Verified.Size)
		if err := w.tell(was.Type, report.Data{Text: text, Over: true}); err != nil {
			return err
		}
	}

	standsStill := time.Since(p.Grew) > maxStandstill
	switch {
	case standsStill && !p.Silent:
		p.Silent = true
		return w.tell(report.LogSilent, report.Data{
			Text:   "the log has not grown since " + p.Grew.Format(time.RFC3339) + ", though a running CA writes to it daily",
			Remedy: "Ask the CA's operators whether this watch is shown an old copy",
		})
	case !standsStill && p.Silent:
		p.Silent = false
		return w.tell(report.LogSilent, report.Data{Text: "over: the server answers, and the log is verified", Over: true})
	}
	return w.savePosition()
}

func (w *Watch) noteFailure(began time.Time, failure error) error {
	p := &w.position
	if p.Failing.IsZero() {
		p.Failing = began.UTC()
	}
	if p.Silent || time.Since(p.Failing) < w.Silence {
		return w.savePosition()
	}

	p.Silent = true
	return w.tell(report.LogSilent, report.Data{
		Text:   fmt.Sprintf("the log could not be followed since %s: %v", p.Failing.Format(time.RFC3339), failure),
		Remedy: "Check the server, the network and the token; what is issued meanwhile is reported afterwards",
	})
}

// raise reports a violation or an entry that is newer than this program, unless an earlier process has.
func (w *Watch) raise(finding error) error {
	this := alarm{Type: report.LogBroken}
	data := report.Data{Text: finding.Error(), Remedy: "Treat it as an incident"}

	violation, broken := errors.AsType[*check.Violation](finding)
	switch {
	case !broken:
		this.Type = report.WatchOutdated
		data.Remedy = "The newer program continues with the same --state"
	case errors.As(finding, new(*check.Divergence)):
		this.Cause = "divergence" // its entry changes as the other history grows
		data.Remedy = "Unless the officers have recovered the log, which --accept-recovery checks, treat it as an incident"
	default:
		this.Cause = fmt.Sprint("entry ", violation.Index)
	}

	if w.position.Alarm == this {
		return nil
	}

	// The alarm must go out even if the disk has no space for the evidence.
	var keeping error
	if broken {
		var place string
		if place, keeping = w.keepEvidence(finding); keeping == nil {
			data.Remedy += ". The evidence is in " + place
		}
	}

	w.position.Alarm = this
	return errors.Join(w.tell(this.Type, data), keeping)
}

// keepEvidence writes the exhibits into a new folder, and returns its path.
func (w *Watch) keepEvidence(finding error) (string, error) {
	folder := "evidence/" + time.Now().UTC().Format("20060102T150405.000Z")

	for name, text := range map[string]string{
		"finding.txt":         report.Printable(finding.Error()) + "\n",
		"verified.checkpoint": w.exhibits.verified.Note,
		"served.checkpoint":   w.exhibits.served.Note,
		"cosigned.checkpoint": w.exhibits.cosigned.Note,
		"refused.checkpoint":  w.exhibits.refused.Note,
	} {
		if text == "" {
			continue
		}
		if err := w.folder.Write(folder+"/"+name, []byte(text)); err != nil {
			return "", err
		}
	}

	if w.exhibits.step != nil {
		if err := w.folder.WriteJSON(folder+"/entries.json", w.exhibits.step); err != nil {
			return "", err
		}
	}
	return w.folder.Path(folder), nil
}
