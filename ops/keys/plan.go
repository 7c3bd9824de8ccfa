package keys

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// How many versions one vote prepares.
const (
	DefaultAhead = 4 // with a new schedule
	MaxAhead     = 24
)

// Options holds a requester's options for a rotation.
type Options struct {
	Now       bool     `json:"now,omitzero"`        // the next version takes over at once
	EveryDays *int     `json:"every_days,omitzero"` // the period from now on; 0 ends the schedule
	Ahead     *int     `json:"ahead,omitzero"`      // how many prepared versions there are afterwards, at least
	Retire    int      `json:"retire,omitzero"`     // this version and all earlier versions
	HSMs      []string `json:"members,omitempty"`   // HSMs that are to hold new versions
	AllHSMs   bool     `json:"all_hsms,omitzero"`   // new versions do not keep the HSMs that were named for the current one
}

// Rotation is the parameters of [admin.RotateKey]: the options, and what follows from them for the key as it was at a time.
type Rotation struct {
	admin.Why
	Name      string            `json:"name"`
	Options   Options           `json:"wish"`
	At        time.Time         `json:"planned_at"`
	Purpose   string            `json:"purpose"`
	Algorithm string            `json:"algorithm"`
	HSMs      []string          `json:"members,omitempty"`
	Generate  []int             `json:"generate,omitempty"` // numbers of new versions
	Current   int               `json:"current_version"`    // afterwards
	Schedule  versions.Schedule `json:"schedule,omitzero"`  // afterwards; none: it stays as it is
}

func refuse(field, format string, args ...any) error {
	return refusal.New(refusal.BadProposal, field, format, args...)
}

// MayRotate says how a key without versions is replaced, or why it is not. It is nil for a key that can be rotated.
func (k Key) MayRotate(purposes feature.Purposes) error {
	if cannot := purposes.Named(k.Purpose).CannotRotate; cannot != nil {
		return cannot(k.Name)
	}
	if k.State == Unproved {
		return refuse("name", "the ceremony of key %s was interrupted; request the key again", k.Name)
	}
	return nil
}

// has reports whether a version exists. A version that an interrupted ceremony left is resumed.
func (k Key) has(number int) bool {
	v, ok := k.Version(number)
	return ok && v.State != Unproved
}

// started returns the newest version whose turn has come at a time.
func (k Key) started(at time.Time) (number int) {
	for _, v := range k.Versions {
		if k.has(v.Number) && !k.Schedule.Waits(v.Number, at) {
			number = v.Number
		}
	}
	return number
}

// NextRotation returns when the schedule wants the next version, and how many are prepared. The time is zero without a schedule.
func (k Key) NextRotation() (due time.Time, prepared int) {
	started := k.started(k.At)
	for k.has(started + prepared + 1) {
		prepared++
	}
	return k.Schedule.Start(max(started+1, k.Schedule.Next)), prepared
}

func (w Options) check() error {
	switch {
	case w.EveryDays != nil && (*w.EveryDays < 0 || *w.EveryDays > versions.MaxDays):
		return refuse("every_days", "the period must be 1 to %d days", versions.MaxDays)
	case w.Ahead != nil && (*w.Ahead < 0 || *w.Ahead > MaxAhead):
		return refuse("ahead", "one vote prepares 0 to %d versions", MaxAhead)
	case w.AllHSMs && len(w.HSMs) > 0:
		return refuse("members", "name some HSMs or ask for all, not both")
	case w.Retire != 0 && (w.Now || w.EveryDays != nil || w.Ahead != nil || len(w.HSMs) > 0 || w.AllHSMs): // officers are told of one
		return refuse("retire", "retiring versions and rotating a key are two requests")
	}

	return nil
}

// Plan returns the request that fulfils the options, as of k.At. Errors: *refusal.Error.
func (k Key) Plan(purposes feature.Purposes, w Options) (Rotation, error) {
	if err := k.MayRotate(purposes); err != nil {
		return Rotation{}, err
	}
	if err := w.check(); err != nil {
		return Rotation{}, err
	}

	before := k.started(k.At)
	p := Rotation{Name: k.Name, Options: w, At: k.At, Purpose: k.Purpose, Algorithm: k.Algorithm, HSMs: w.HSMs, Current: before}
	if v, _ := k.Version(before); len(p.HSMs) == 0 && !w.AllHSMs && !k.Is(audit.PurposeEncryption) {
		p.HSMs = v.Confined
	}

	s := k.Schedule
	due, prepared := k.NextRotation()
	if w.EveryDays != nil && *w.EveryDays != s.EveryDays {
		s.EveryDays = *w.EveryDays
		due = k.At.AddDate(0, 0, s.EveryDays)
	}

	ahead := 0
	if w.Ahead != nil {
		ahead = *w.Ahead
	} else if w.EveryDays != nil && s.EveryDays > 0 && prepared == 0 {
		ahead = DefaultAhead
	}

	if overdue := s.EveryDays > 0 && !due.After(k.At); w.Now || overdue && ahead > 0 {
		p.Current++
		due = k.At.AddDate(0, 0, s.EveryDays)
	}

	for number := before + 1; number <= p.Current+ahead; number++ {
		if !k.has(number) {
			p.Generate = append(p.Generate, number)
		}
	}

	if w.Retire != 0 {
		if err := k.mayRetire(w.Retire, before); err != nil {
			return Rotation{}, err
		}
		if k.Encrypts() {
			return Rotation{}, refuse("retire", "versions of key %s are retired by oldest_version in its encryption policy", k.Name)
		}
		s.Oldest = w.Retire + 1
	}

	last := max(p.Current+ahead, before+prepared)
	if last > versions.MaxVersion {
		return Rotation{}, refuse("name", "a key has at most %d versions", versions.MaxVersion)
	}

	s.Purpose = k.Purpose
	s.Algorithm = k.Algorithm
	s.Versions = max(s.Versions, last)
	s.Next = p.Current + 1
	s.NextAt = due
	if s.EveryDays == 0 {
		s.NextAt = time.Time{}
	}

	// Names alone make the versions of an encryption key, so most need no schedule.
	needless := k.Schedule.Versions == 0 && s.EveryDays == 0 && last == p.Current && (k.Is(audit.PurposeEncryption) || last == 1)
	if !needless && s != k.Schedule {
		p.Schedule = s
	}

	if len(p.Generate) == 0 && p.Schedule.Versions == 0 {
		return Rotation{}, unchangedError{refuse("name", "key %s is already in the requested state; nothing would change", k.Name)}
	}
	if w.AllHSMs && len(p.Generate) == 0 {
		return Rotation{}, refuse("all_hsms", "this request generates no version, and prepared ones stay on their HSMs; add --ahead")
	}

	return p, nil
}

type unchangedError struct{ error }

func (e unchangedError) Unwrap() error { return e.error }

// IsUnchanged reports whether a plan was refused because its options are fulfilled already.
func IsUnchanged(err error) bool { return errors.As(err, new(unchangedError)) }

// BackupAdvice says how a version that waits for its backup comes into use, if there is one.
func (k Key) BackupAdvice() phrase.Phrase {
	for _, v := range slices.Backward(k.Versions) {
		if v.State == NeedsBackup {
			return phrase.Of("Version %d of %s encrypts nothing until a backup manifest has it. "+
				"Write one with chancery hsm backup NAME --out DIR, or under Backups in the console", v.Number, k.Name)
		}
	}

	return phrase.Phrase{}
}

// DescribeSchedule says how often a key rotates, and when next.
func DescribeSchedule(days int, next time.Time) phrase.Phrase {
	if days == 1 {
		return phrase.Of("The key rotates every day, next on %s", next.Format(time.DateOnly))
	}
	return phrase.Of("The key rotates every %d days, next on %s", days, next.Format(time.DateOnly))
}

func (k Key) mayRetire(number, current int) error {
	v, ok := k.Version(number)
	switch {
	case !ok:
		return refuse("retire", "key %s has no version %d", k.Name, number)
	case number >= current && number < k.started(k.At) && !k.BackupAdvice().IsZero():
		return refuse("retire", "%s", k.BackupAdvice())
	case number >= current:
		return refuse("retire", "version %d of key %s has no successor in use; rotate the key first, or disable it", number, k.Name)
	case v.State == Retired || number < k.Schedule.Oldest:
		return refuse("retire", "version %d of key %s is retired already", number, k.Name)
	}

	return nil
}

// Retire returns the request that retires a version and all earlier versions. encryption is the key's encryption policy, or nil.
func (k Key) Retire(purposes feature.Purposes, number int, encryption []byte) (action string, parameters any, err error) {
	byPolicy := purposes.Named(k.Purpose).Retire
	if byPolicy == nil {
		p, err := k.Plan(purposes, Options{Retire: number})
		return admin.RotateKey, p, err
	}
	if err := k.mayRetire(number, k.Current); err != nil {
		return "", nil, err
	}

	change, err := byPolicy(k.Name, encryption, number+1)
	if err != nil {
		return "", nil, err
	}

	return admin.ChangePolicy, policy.Parameters{Changes: []policy.Change{change}}, nil
}

func changeTo(kind, name string, document any) (policy.Change, error) {
	text, err := json.Marshal(document)
	if err != nil {
		return policy.Change{}, err
	}
	c := policy.Change{Kind: kind, Name: name, Document: jsontext.Value(text)}
	if err := c.Document.Canonicalize(); err != nil {
		return policy.Change{}, err
	}
	return c, nil
}

// Changes returns the policy that the rotation puts into force, if there is one.
func (p Rotation) Changes() ([]policy.Change, error) {
	if p.Schedule == (versions.Schedule{}) {
		return nil, nil
	}
	change, err := changeTo(versions.PolicyKind, p.Name, p.Schedule)
	if err != nil {
		return nil, err
	}
	return []policy.Change{change}, nil
}

// Specs returns the keys that the rotation generates.
func (p Rotation) Specs() (specs []hsmstore.KeySpec, err error) {
	purpose, err := audit.ParsePurpose(p.Purpose)
	if err != nil {
		return nil, err
	}
	for _, number := range p.Generate {
		specs = append(specs,
			hsmstore.KeySpec{Name: versions.Name(p.Name, number), Purpose: purpose, Algorithm: p.Algorithm, HSMs: p.HSMs})
	}
	return specs, nil
}

// Check refuses a rotation that does not follow from its options for the key as it is now.
func (k Key) Check(purposes feature.Purposes, p Rotation) error {
	stale := phrase.Errorf("key %s has changed since the rotation was planned; ask again: chancery key rotate %s", k.Name, k.Name)
	earliest := k.At.Add(-quorum.MaxLifetime - time.Hour) // no request is older
	if p.At.Before(earliest) || p.At.After(k.At.Add(time.Hour)) || k.started(p.At) != k.started(k.At) {
		return stale
	}

	k.At = p.At
	want, err := k.Plan(purposes, p.Options)
	if err != nil {
		return err
	}

	same := want.Name == p.Name && want.Purpose == p.Purpose && want.Algorithm == p.Algorithm && want.Current == p.Current &&
		slices.Equal(want.HSMs, p.HSMs) && slices.Equal(want.Generate, p.Generate) && want.Schedule == p.Schedule
	if !same {
		return stale
	}

	return nil
}

// Describe says what a rotation does, one sentence an item.
func (p Rotation) Describe(purposes feature.Purposes) (out []phrase.Phrase) {
	s := p.Schedule
	if p.Options.Retire > 0 {
		return []phrase.Phrase{phrase.Of(
			"Version %d of %s and all earlier ones are retired: the server no longer publishes them or verifies with them",
			p.Options.Retire, p.Name)}
	}

	if p.Options.Now || slices.Contains(p.Generate, p.Current) {
		out = append(out, phrase.Of("Version %d of %s takes over. Earlier versions still verify or decrypt", p.Current, p.Name))
	}
	if n := len(p.Generate); n > 0 && p.Generate[n-1] > p.Current {
		out = append(out, phrase.Of("Versions up to %d are generated now, so that they need no ceremony when their turn comes",
			p.Generate[n-1]))
	}

	if s.EveryDays > 0 {
		out = append(out, DescribeSchedule(s.EveryDays, s.NextAt))
	} else if p.Options.EveryDays != nil {
		out = append(out, phrase.Of("The key does not rotate automatically"))
	}

	if len(p.HSMs) > 0 && len(p.Generate) > 0 {
		out = append(out, phrase.Of("New versions exist only on these HSMs: %s", strings.Join(p.HSMs, ", ")))
		if p.Purpose != audit.PurposeEncryption.String() {
			out = append(out, phrase.Of("Later rotations keep these HSMs, unless they are requested with --all-hsms"))
		}
	}

	if p.Options.AllHSMs {
		out = append(out, phrase.Of("New versions are copied to all HSMs"))
	}

	if p.Purpose == audit.PurposeEncryption.String() && len(p.Generate) > 0 {
		out = append(out, phrase.Of("A new version encrypts only once a backup manifest has it"))
	}

	return append(out, purposes.Named(p.Purpose).IfRotated...)
}
