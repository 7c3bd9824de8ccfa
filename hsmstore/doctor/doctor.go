package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery/hsmstore/device"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
)

// The doctor checks one HSM from its module file to a signature. Each call into vendor code is made by a child process, which
// announces it first. So if the module crashes or hangs, the parent can name the call.

// Diagnosis is what was found out about an HSM.
type Diagnosis struct {
	HSM   string          `json:"member"`
	OK    bool            `json:"ok"`
	Steps []protocol.Step `json:"steps"`

	hints *strings.Replacer
}

// Trouble returns the first failure; ok is false if there is none.
func (d Diagnosis) Trouble() (s protocol.Step, ok bool) {
	i := slices.IndexFunc(d.Steps, protocol.Step.Failed)
	if i < 0 {
		return s, false
	}
	return d.Steps[i], true
}

// Options say how far a check goes.
type Options struct {
	Keys       []record.KeyRecord // enrolled keys; the HSM's keys are looked for. nil: objects with our labels are listed
	Others     []string           // serial numbers of the other HSMs, which one module may show too
	Labels     bool               // each of Keys must have the label that it was generated with
	NewCA      bool               // no CA has run on this machine, so the next step may be init
	ListOnly   bool               // the diagnosis ends with the list of keys, and so generates no throwaway key
	NoLogin    bool               // the PIN is not used
	ForceLogin bool               // even when one more wrong PIN would lock the token
	Timeout    time.Duration      // of one call; 0: 10 s

	Algorithms []string // the algorithms that [Qualify] tries besides P-256 and HMAC-256; none: the common algorithms
	Survey     bool     // [Qualify] also makes a profile, for which it stores throwaway keys on the token
	Version    string   // of Chancery, for the report of [Qualify]

	Progress func(what string) // called before each call into the module; may be nil
}

func (o Options) report(what string) {
	if o.Progress != nil {
		o.Progress(what)
	}
}

const (
	doctorTimeout = 10 * time.Second
	slowFactor    = 12 // RSA-4096 in a small HSM takes a minute

	// On a smart card, any call may have to wait for another process's key generation: see [device.IsCard]. By default that allows 5
	// minutes for a call, and an hour for a key.
	cardFactor = 30
)

// Diagnose inspects one HSM. It changes nothing, and may run alongside a running server. The PIN is tried once at most. Problems are
// reported in the result, never as an error.
func Diagnose(ctx context.Context, m hsmconfig.HSM, o Options) Diagnosis {
	d, _ := examine(ctx, m, o, diagnose)
	if err := journal.Check(m.JournalPath); errors.Is(err, journal.ErrDamaged) {
		d.OK = false
		d.Steps = append(d.Steps, protocol.Step{Name: "worker journal", Code: "DAMAGED", Detail: err.Error(),
			Cause: "the disk lost or changed a part of the file, or someone edited it", Next: journal.Remedy})
	}
	return d
}

// task is what the child process does after it has logged in.
type task int

const (
	diagnose task = iota
	qualify
	cleanUp
)

// examine runs the checks in a child process, and relies only on what it reports.
func examine(ctx context.Context, m hsmconfig.HSM, o Options, t task) (d Diagnosis, facts protocol.Facts) {
	d.HSM = m.Name
	d.hints = hints(m)
	if m.Signer.IsRemote() {
		d.Steps = []protocol.Step{{
			Name:   "signer",
			Detail: "the signer lets only an operator examine a token",
			Cause:  "the configuration file has hsm.signer, and this is the server or a command that root did not run",
			Next:   hints(m).Replace("sudo " + protocol.NextDoctor),
		}}
		return d, facts
	}

	req := protocol.ExamineRequest{
		Module:   m.Module,
		Reserved: m.Reserved,
		Label:    m.TokenLabel,
		Serial:   m.TokenSerial,
		Others:   o.Others,
		Login:    !o.NoLogin,
		Force:    o.ForceLogin,
		Weak:     m.WeakUnwrap,
		Native:   m.Replication == hsmconfig.ReplicateNative,
		Device:   m.DeviceSO,
		Enrolled: o.Keys != nil,
		NewCA:    o.NewCA,
		ListOnly: o.ListOnly,
		Qualify:  t == qualify,
		CleanUp:  t == cleanUp,
		Copies:   m.Replication != hsmconfig.ReplicateNative && m.Role != protocol.RoleOffline,

		Algorithms:     o.Algorithms,
		DeviceSettings: m.DeviceSettings,
	}

	for _, k := range o.Keys {
		if k.State != record.KeyDestroyed && slices.Contains(k.Members, m.Name) {
			req.Keys = append(req.Keys, protocol.NamedKey{
				Name:     k.Name,
				Purpose:  k.Purpose,
				Labelled: o.Labels,
				Pin: protocol.PinnedKey{
					ID:        k.ID,
					SPKI:      k.SPKI,
					Algorithm: k.Algorithm,
					Adopted:   k.Adopted,
					Purpose:   k.Purpose,
					Subject:   k.Subject,
				},
			})
		}
	}

	// A PIN that cannot be read does not stop the diagnosis. The child is told why it has none.
	secret := ""
	if req.Login {
		var err error
		if m.PIN == nil {
			req.NoPIN = "officers hold it in shares; chancery hsm activate tries it"
		} else if secret, err = m.PIN(); err != nil {
			req.NoPIN = err.Error()
		}
	}

	inShares := m.PIN == nil
	m.PIN = func() (string, error) { return secret, nil }
	p, err := process.Start(protocol.DoctorCommand, process.Launcher{HSM: m}, protocol.PINs{User: true})
	if err != nil {
		d.Steps = []protocol.Step{
			{Name: "child process", Detail: err.Error(), Cause: "this computer has no process or memory left", Next: "free -m; ulimit -u"},
		}
		return d, facts
	}
	defer p.Stop()
	defer context.AfterFunc(ctx, p.Kill)()

	e := examination{proc: p, timeout: o.Timeout, Diagnosis: d, progress: o.report}
	if e.timeout == 0 {
		e.timeout = doctorTimeout
	}
	if device.IsCard(m.Module) {
		e.timeout *= cardFactor
	}

	trouble := e.follow(ctx, req)
	if trouble != nil {
		e.Steps = append(e.Steps, *trouble)
	}

	first := slices.IndexFunc(e.Steps, protocol.Step.Failed)
	e.OK = first < 0
	if !e.OK && e.Steps[first].Code == "NO_PIN" && inShares {
		e.Steps[first].Cause = "an offline HSM has no PIN on this machine"
		e.advise(&e.Steps[first], protocol.NextDoctor+" --no-login")
	}

	// What the module wrote to stderr often explains a failed step. It is complete only once the child has exited. After a
	// crash, crashStep has dealt with it.
	if !e.OK && trouble == nil {
		p.Stop()
		if said := p.Stderr.LastLines(3); said != "" {
			e.Steps[first].Detail += fmt.Sprintf("; the module wrote %.500q", said)
		}
	}

	return e.Diagnosis, e.facts
}

// examination is the parent's view of a child process that is examining an HSM.
type examination struct {
	progress func(what string)
	Diagnosis
	proc    *process.Process
	timeout time.Duration
	current protocol.Announcement // the call that the child is making
	facts   protocol.Facts
}

// follow reads from the child until it exits, and reports an abnormal exit.
func (e *examination) follow(ctx context.Context, req protocol.ExamineRequest) *protocol.Step {
	err := protocol.WriteJSON(e.proc.Conn, 1, protocol.OpExamine, req)
	for err == nil {
		// The deadline is for one call, so it starts again with every message of the child.
		timeout := e.timeout
		if e.current.Slow {
			timeout *= slowFactor
		}
		_ = e.proc.Conn.SetReadDeadline(time.Now().Add(timeout))
		var f protocol.Frame
		if f, err = protocol.ReadFrame(e.proc.Reader); err != nil {
			break
		}

		switch f.Op {
		case protocol.OpBegin:
			e.current = protocol.Announcement{}
			err = json.Unmarshal(f.Payload, &e.current)
			e.progress(e.current.Step + ": " + e.current.Call)
		case protocol.OpStep:
			var s protocol.Step
			err = json.Unmarshal(f.Payload, &s)
			e.advise(&s, s.Next)
			e.Steps = append(e.Steps, s)
		case protocol.OpFacts:
			e.facts = protocol.Facts{}
			err = json.Unmarshal(f.Payload, &e.facts)
		case protocol.OpEnd:
			return nil
		case protocol.StatusFatal:
			err = protocol.FatalError(f.Payload)
		}
	}

	// The end of ctx kills the child, which must not be reported as a crash of the module.
	if ctx.Err() != nil {
		return &protocol.Step{
			Name:   "child process",
			Call:   e.current.Call,
			Code:   "INTERRUPTED",
			Detail: "the check was terminated by " + ctx.Err().Error(),
			Cause:  "someone terminated it",
			Next:   e.Fill(protocol.NextDoctor),
		}
	}

	return e.crashStep(err)
}

// goSignal is how Go's runtime reports the signal that vendor code died of.
var goSignal = regexp.MustCompile(`SIG(SEGV|BUS|ABRT|ILL|FPE|TRAP|SYS|STKFLT|QUIT)`)

// crashStep kills the child, and describes the call in which it hung or crashed. err is why reading from it failed.
func (e *examination) crashStep(err error) *protocol.Step {
	s := &protocol.Step{Name: e.current.Step, Call: e.current.Call}
	e.advise(s, protocol.NextReport)
	if s.Name == "" {
		s.Name = "child process"
	}

	e.proc.Kill()
	exit := e.proc.Wait()

	// A timeout is a hang. An exit before the first announcement is not the module's fault. Anything else is a crash in the
	// announced call.
	var late interface{ Timeout() bool }
	switch {
	case errors.As(err, &late) && late.Timeout():
		s.Code = "HANG"
		s.Detail = fmt.Sprintf("the module did not return from %s in time", e.current.Call)
		s.Cause = "the HSM or its connection does not respond, or the module is faulty"
		e.advise(s, "check power and network of the HSM and its client service, then "+protocol.NextDoctor+
			"; give a slow HSM more time with --timeout")
		return s
	case e.current.Call == "":
		s.Detail = fmt.Sprintf("the checking process exited: %v; its output was %q", err, e.proc.Stderr.String())
		s.Cause = "the program could not start a copy of itself"
		return s
	}

	s.Code = "CRASH"
	how := fmt.Sprintf("exit code %d", exit.Code)
	if sig := goSignal.FindString(e.proc.Stderr.Beginning()); sig != "" {
		s.Code = sig
		how = sig
	} else if exit.Code < 0 {
		how = exit.How
	} else if first, _, _ := strings.Cut(e.proc.Stderr.Beginning(), "\n"); first != "" {
		how += ": " + first
	}

	s.Detail = fmt.Sprintf("the module crashed in %s (%s)", e.current.Call, how)
	s.Cause = "a fault in the module, or a version mismatch among its files or libraries"
	return s
}

// advise sets the next step after a failure.
func (e *examination) advise(s *protocol.Step, advice string) {
	s.Advice = advice
	s.Next = e.Fill(advice)
}

// Fill completes a [protocol.Step.Advice], or its translation, with the names of the HSM.
func (d Diagnosis) Fill(advice string) string {
	if d.hints == nil {
		return advice
	}
	return d.hints.Replace(advice)
}

// hints fills in the placeholders of suggested commands.
func hints(m hsmconfig.HSM) *strings.Replacer {
	token := m.TokenLabel
	if token == "" {
		token = m.TokenSerial
	}
	return strings.NewReplacer("MODULE", protocol.ShellWord(m.Module), "TOKEN", protocol.ShellWord(token),
		"MEMBER", protocol.ShellWord(m.Name))
}
