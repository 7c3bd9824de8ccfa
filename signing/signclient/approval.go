package signclient

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"chancery/formats"
	"chancery/internal/exit"
	"chancery/internal/pause"
	"chancery/internal/plaintext"
	"chancery/signing/release"
	"chancery/signing/signapi"
)

// serverError is a refusal or a failure of the server, as opposed to a fault of a file.
type serverError struct{ error }

func (e serverError) Unwrap() error { return e.error }

// awaitsBuilder is the answer for a statement that no second builder has sent yet.
type awaitsBuilder struct{ statement formats.Statement }

func (*awaitsBuilder) Error() string { return "it waits for a second builder" }

// request returns the body that asks for one signature.
func (s *session) request(statement formats.Statement) signapi.Request {
	w := s.options
	return signapi.Request{
		Key: w.key, Statement: statement, Timestamp: w.timestampChoice(), Reason: w.reason, Release: s.release,
		Checked: s.uploadsEachFile(),
	}
}

func (s *session) resultOf(sig *signapi.Signature, format string) result {
	return result{
		Format: format, Key: s.options.key, Request: sig.ID, SignedAt: sig.SignedAt, Timestamped: sig.Timestamped,
		Entry: sig.Receipt.Index, ProofURL: sig.Receipt.ProofURL,
	}
}

// tryWithoutSigning asks the server whether it would sign a file.
func (s *session) tryWithoutSigning(ctx context.Context, described release.File) (result, error) {
	for statement := range described.Statements() {
		ask := s.request(statement)
		ask.DryRun = true
		if _, err := callAPI(ctx, s.server, signapi.SignStatement.Operation, "", ask, &signapi.Verdict{}); err != nil {
			return result{}, serverError{err}
		}
	}

	r := result{File: described.Name, Format: described.Format(), Key: s.options.key}
	for _, inner := range described.Inside() {
		r.Inside = append(r.Inside, result{File: inner.Name, Format: inner.Format(), Key: s.options.key})
	}
	return r, nil
}

// signature gets the signature of a statement. The name of the call follows from the run and the statement, so a run that is
// resumed gets the same signature again. Errors: *awaitsBuilder, serverError.
func (s *session) signature(ctx context.Context, statement formats.Statement) (*signapi.Signature, error) {
	identity := release.StatementIdentity(statement)
	name := s.journal.Run + "-" + hex.EncodeToString(identity[:])

	sig, err, _ := s.flights.Do(name, func() (any, error) { return s.requestSignature(ctx, name, statement) })
	if _, waiting := errors.AsType[*awaitsBuilder](err); waiting {
		return nil, err
	}
	if err != nil {
		return nil, serverError{err}
	}

	made := sig.(*signapi.Signature)
	if err := s.external.check(made, s.key.Policy); err != nil {
		return nil, serverError{err}
	}
	return made, nil
}

func (s *session) requestSignature(ctx context.Context, name string, statement formats.Statement) (*signapi.Signature, error) {
	if s.options.request != "" && !s.asksForRelease() {
		p := &pending{ID: s.options.request}
		if err := p.refresh(ctx, s.server); err != nil {
			return nil, err
		}
		return s.awaitSignature(ctx, p)
	}

	var answer json.RawMessage
	status, err := callAPI(ctx, s.server, signapi.SignStatement.Operation, name, s.request(statement), &answer)
	if err != nil {
		return nil, err
	}

	if status != http.StatusAccepted {
		sig := &signapi.Signature{}
		if err := json.Unmarshal(answer, sig); err != nil || len(sig.Signature) == 0 {
			return nil, errors.Join(errNoSignature, err)
		}
		return sig, nil
	}

	p := &pending{}
	if err := json.Unmarshal(answer, p); err != nil {
		return nil, fmt.Errorf("reading the server's response: %w", err)
	}
	if p.WaitsFor == signapi.AwaitsBuilder {
		return nil, &awaitsBuilder{statement}
	}
	return s.awaitSignature(ctx, p)
}

// awaitSignature returns the signature of a request that is for one file.
func (s *session) awaitSignature(ctx context.Context, p *pending) (*signapi.Signature, error) {
	if err := s.awaitApproval(ctx, p); err != nil {
		return nil, err
	}
	if p.Signature == nil {
		return nil, errors.New("the server says that the signature exists, but did not send it")
	}
	return p.Signature, nil
}

// asksForRelease reports whether the files are approved as a list. One file that the officers approve as stated needs none.
func (s *session) asksForRelease() bool {
	w, policy := s.options, s.key.Policy
	needsList := w.many || w.upload || policy.Checked || policy.Approvers != nil
	return policy.Approval && needsList && !w.dry
}

// obtainRelease has the files approved, and returns the ID of that request.
func (s *session) obtainRelease(ctx context.Context, files []*outcome) (string, error) {
	// Each stage has a request of its own. The request given by --request is for the stage that has made it, or else for the first.
	p := &pending{}
	madeAt := slices.Index(s.journal.requests[:], s.options.request)
	if madeAt < 0 || madeAt == s.stage {
		p.ID = s.options.request
		s.options.request = ""
	}

	var err error
	if p.ID != "" {
		err = p.refresh(ctx, s.server)
	} else {
		p, err = s.askForRelease(ctx, files)
	}
	if err != nil {
		return "", err
	}
	if p == nil {
		return "", nil
	}
	if !p.Release {
		return "", usage("request %s is for one file; give that file alone, with the options that it had", p.ID)
	}

	s.journal.noteRequest(s.stage, p.ID)
	return p.ID, s.awaitApproval(ctx, p)
}

// askForRelease makes the request for a list of files, or finds the request that a run has made before it was cut off. It returns nil if no
// file has anything to sign.
func (s *session) askForRelease(ctx context.Context, files []*outcome) (*pending, error) {
	s.forEach(ctx, "Reading", files, s.describeForRelease)
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	// Nobody is asked to approve a part of a release.
	w := s.options
	ask := signapi.ReleaseRequest{Key: w.key, Timestamp: w.timestampChoice(), Reason: w.reason, Recipe: s.recipe}
	ask.Continues = s.journal.requests[s.stage]

	var failures []error
	for _, f := range files {
		switch {
		case f.described != nil:
			ask.Files = append(ask.Files, *f.described)
		case f.err != nil && !f.skipped():
			failures = append(failures, f.err)
		}
	}
	if len(failures) > 0 {
		return nil, s.refuseRelease(failures)
	}
	if len(ask.Files) == 0 {
		return nil, nil
	}

	list := release.List{Recipe: ask.Recipe, Files: ask.Files}
	if err := list.Check(); err != nil {
		return nil, err
	}
	body, err := jsonv2.Marshal(ask)
	if err != nil {
		return nil, fmt.Errorf("encoding the list of files: %w", err)
	}

	p := &pending{}
	_, err = callAPI(ctx, s.server, signapi.RequestRelease.Operation, s.journal.Run, json.RawMessage(body), p)
	switch {
	case err != nil:
		return nil, err
	case p.ID != ask.Continues && p.State == stateDone:
		s.warn("these files are already approved in request %s", p.ID)
	case p.ID != ask.Continues && ask.Continues != "":
		s.explainNewRequest(ctx, ask.Continues)
	}
	return p, nil
}

// explainNewRequest says why a run does not continue under its earlier request.
func (s *session) explainNewRequest(ctx context.Context, earlier string) {
	p := &pending{ID: earlier}
	err := p.refresh(ctx, s.server)
	if err == nil {
		_, err = p.isDone()
	}

	if err != nil {
		s.warn("%v; this is a new request", err)
		return
	}
	s.warn("request %s does not cover these files, or the key's policy or the approvers have changed; this is a new request", earlier)
}

func (s *session) refuseRelease(failures []error) error {
	if len(failures) == 1 {
		return failures[0]
	}
	for _, err := range failures {
		s.warn("%v", err)
	}
	return exit.Errorf(exit.Code(failures[0]), "%d files cannot be signed, so no approval was requested", len(failures))
}

func (s *session) describeForRelease(ctx context.Context, one *outcome) error {
	f, err := openSource(one.job)
	if err != nil {
		return err
	}
	defer f.Close()

	described, _, err := s.describe(ctx, f)
	if err != nil {
		return err
	}
	if s.options.upload {
		if err := s.upload(ctx, s.recipe, described, f.File); err != nil {
			return err
		}
	}

	one.described = &described
	return nil
}

// awaitApproval returns once a request is done. Without --wait, and on an interrupt, its error says how to continue later.
func (s *session) awaitApproval(ctx context.Context, p *pending) error {
	deciders := "the officers"
	if s.key.Policy.Approvers != nil {
		deciders = "its approvers"
	}
	if s.options.wait && p.State != stateDone {
		s.warn("%s waits for %s, until %s at most", p.ID, deciders, p.Expires.Format(time.RFC3339))
	}

	// A release that has its votes is done a moment later, which is worth waiting for in any case.
	done, err := p.isDone()
	for wait := firstPause; !done && err == nil && (s.options.wait || p.Release && p.State == stateApproved); wait = longer(wait) {
		if err = pause.For(ctx, wait); err == nil {
			err = p.refresh(ctx, s.server)
		}
		if err == nil {
			done, err = p.isDone()
		}
	}

	if !done && err == nil || ctx.Err() != nil {
		return s.reportPending(p, deciders)
	}
	return err
}

// reportPending returns the error of a run that waits for approval. With --json a release also says so on standard output.
func (s *session) reportPending(p *pending, deciders string) error {
	again := p.ID + "@" + s.recipe.Time.Format(time.RFC3339)
	waits := exit.Errorf(exit.Pending, "%s waits for %s; once they have approved it, run the same command with --request %s",
		visible(p.ID), deciders, visible(again))

	// A later stage has the summary of the earlier stages there.
	if !s.options.asJSON || !p.Release || s.stage > 0 {
		return waits
	}

	report := struct {
		State    string    `json:"state"`
		Request  string    `json:"request"`
		Continue string    `json:"continue"` // the value for --request
		Expires  time.Time `json:"expires"`
	}{statePending, p.ID, again, p.Expires}
	return cmp.Or(plaintext.PrintJSON(s.cmd.OutOrStdout(), report), waits)
}

// builderPatience is how long the server remembers what a builder has sent.
const builderPatience = 24 * time.Hour

// awaitBuilder returns once a second builder has sent a statement.
func (s *session) awaitBuilder(ctx context.Context, statement formats.Statement) error {
	ctx, cancel := context.WithTimeout(ctx, builderPatience)
	defer cancel()

	for wait := firstPause; ; wait = longer(wait) {
		if err := pause.For(ctx, wait); err != nil {
			return err
		}

		_, err := s.signature(ctx, statement)
		if _, waiting := errors.AsType[*awaitsBuilder](err); !waiting {
			return err
		}
	}
}

// refresh fetches the current state of a request.
func (p *pending) refresh(ctx context.Context, s Server) error {
	_, err := callAPI(ctx, s, signapi.ShowRequest.For(p.ID).Operation, "", nil, p)
	return err
}

// How often the server is polled while others decide.
const (
	firstPause = 500 * time.Millisecond
	maxPause   = 15 * time.Second
)

func longer(wait time.Duration) time.Duration { return min(maxPause, wait*3/2) }
