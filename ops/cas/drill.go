package cas

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"chancery/api"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/firedrill"
	"chancery/ca/renewal"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/internal/refusal"
)

// Drills answers what happens when an issuer's key is compromised. It remembers only which drill runs on this node; all else
// is looked up.
type Drills struct {
	planner  Planner
	examiner *firedrill.Service
	records  Records
	log      *slog.Logger
	alone    chan struct{} // held while certificates are examined: one drill at a time

	mu    sync.Mutex
	begun map[string]*drillState // by issuer
	work  chan DrillRequest
}

type drillState struct {
	over   bool
	looked int
	failed string
}

// Records is the store from which a drill reads what has happened so far.
type Records struct {
	Ledger  *audit.Ledger
	Search  audit.FindStorage
	Entries audit.Reader
	Windows interface {
		// ACMEWindow returns the period in which clients were told to renew, or audit.ErrNotFound.
		ACMEWindow(ctx context.Context, serial, issuer string, since time.Time) (renewal.Window, error)
	}
}

// NewDrills returns the drills of one node. Background drills start once Run is called.
func NewDrills(planner Planner, examiner *firedrill.Service, records Records, log *slog.Logger) *Drills {
	return &Drills{
		planner:  planner,
		examiner: examiner,
		records:  records,
		log:      log,
		alone:    make(chan struct{}, 1),
		begun:    map[string]*drillState{},
		work:     make(chan DrillRequest, 16),
	}
}

// Run does what BeginDrill asks for, until ctx is done.
func (d *Drills) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil

		case r := <-d.work:
			_, err := d.Drill(ctx, r)
			failed := ""
			var declined *refusal.Error
			switch {
			case errors.As(err, &declined):
				failed = declined.Detail
			case err != nil:
				failed = DrillBroken
				d.log.Error("a fire drill failed", "issuer", r.Issuer, "err", err)
			}
			d.update(r.Issuer, func(u *drillState) { u.over, u.failed = true, failed })
		}
	}
}

func (d *Drills) update(issuer string, change func(*drillState)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if u := d.begun[issuer]; u != nil {
		change(u)
	}
}

// BeginDrill runs a drill in the background, unless a drill for that issuer is in progress.
func (d *Drills) BeginDrill(r DrillRequest) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if u := d.begun[r.Issuer]; u != nil && !u.over {
		return
	}

	select {
	case d.work <- r:
		d.begun[r.Issuer] = &drillState{}
	default:
		d.begun[r.Issuer] = &drillState{over: true, failed: DrillCrowded}
	}
}

// Progress returns a text that changes whenever a drill on this node advances.
func (d *Drills) Progress() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	looked, over := 0, 0
	for _, u := range d.begun {
		looked += u.looked
		if u.over {
			over++
		}
	}
	return fmt.Sprint(len(d.begun), " ", over, " ", looked)
}

// plan returns the steps from a compromised issuer to its successor.
func (d *Drills) plan(ctx context.Context, issuer string) (*Snapshot, *Rotation, *Compromise, error) {
	if _, err := d.planner.Authority.Registry.IssuerCertificate(issuer); err != nil {
		return nil, nil, nil, err
	}

	h, err := d.planner.snapshot(ctx)
	if err != nil {
		return nil, nil, nil, err
	}

	policies, err := d.planner.policies(ctx)
	if err != nil {
		return nil, nil, nil, err
	}

	old, _ := h.Issuer(issuer)
	to, _, err := successorName(h, old)
	if err != nil {
		return nil, nil, nil, err
	}

	now := &Compromise{}
	if now.Left, now.Replaced, err = d.examiner.Share(ctx, issuer, to); err != nil {
		return nil, nil, nil, err
	}

	if next, ok := h.Issuer(to); ok { // an earlier window is unrelated
		cert, err := ParseCertificate(next.Certificate)
		if err != nil {
			return nil, nil, nil, err
		}
		w, err := d.records.Windows.ACMEWindow(ctx, "", issuer, cert.NotBefore)
		if err != nil && !errors.Is(err, audit.ErrNotFound) {
			return nil, nil, nil, err
		}
		now.Window = w
	}

	r, err := PlanRotation(h, policies, issuer, "", "", now)
	return h, r, now, asRefusal(err)
}

// Replacement reports how far the replacement of a compromised issuer has come.
func (d *Drills) Replacement(ctx context.Context, issuer string) (*Replacement, error) {
	h, r, now, err := d.plan(ctx, issuer)
	if err != nil {
		return nil, err
	}

	out := &Replacement{Successor: r.New, Steps: r.publicSteps(h), Left: now.Left, Replaced: now.Replaced, Window: now.Window}
	if out.Reports, err = d.planner.Authority.Archive.Reports(ctx, issuer, 10); err != nil {
		return nil, err
	}

	d.mu.Lock()
	defer d.mu.Unlock()

	if u := d.begun[issuer]; u != nil {
		out.Running, out.Looked, out.Failed = !u.over, u.looked, u.failed
	}

	return out, nil
}

// Drill works out what would become of the certificates of an issuer and records the report. It may take minutes.
func (d *Drills) Drill(ctx context.Context, r DrillRequest) (*ca.ReportRecord, error) {
	select {
	case d.alone <- struct{}{}:
		defer func() { <-d.alone }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	h, plan, _, err := d.plan(ctx, r.Issuer)
	if err != nil {
		return nil, err
	}

	report := &firedrill.Report{
		Issuer:    r.Issuer,
		Successor: plan.New,
		By:        r.By,
		Reason:    r.Reason,
		Begun:     time.Now().UTC().Truncate(time.Second),
		Rehearsal: true,
		Steps:     []firedrill.Step{},
	}

	toll, err := d.examiner.Drill(ctx, r.Issuer, plan.New, func(n int) {
		d.update(r.Issuer, func(u *drillState) { u.looked = n })
	})
	if err != nil {
		return nil, err
	}
	report.Impact = *toll

	for _, s := range plan.Steps {
		report.Steps = append(report.Steps, firedrill.Step{What: s.What.String(), State: s.State})
	}

	old, _ := h.Issuer(r.Issuer)
	if _, made := h.Issuer(plan.New); made || old.Revoked {
		report.Rehearsal = false
	}
	report.Pace = firedrill.PaceOf(toll.Certificates, d.rate(old.Key))
	if report.Entries, err = d.entries(ctx, h, old, plan.New); err != nil {
		return nil, err
	}

	return d.examiner.KeepReport(ctx, report, r.Client)
}

// rate returns how many signatures per second the HSMs that hold a key have achieved, each signing one at a time.
func (d *Drills) rate(key string) (perSecond float64) {
	keys := d.planner.HSM.Keys()
	at := slices.IndexFunc(keys, func(k hsmstore.KeyInfo) bool { return k.Name == key })
	if at < 0 {
		return 0
	}

	for _, m := range d.planner.HSM.Stats().HSMs {
		if n := m.Count(); m.State == hsmstore.Up && slices.Contains(keys[at].Members, m.Name) && n > 0 && m.Sum > 0 {
			perSecond += float64(n) / m.Sum.Seconds()
		}
	}

	return perSecond
}

// Limits in the audit log search for a report.
const (
	maxEntries  = 200
	entriesTime = 5 * time.Second
)

// entries returns what the audit log says of a replacement since the successor was generated.
func (d *Drills) entries(ctx context.Context, h *Snapshot, old api.Issuer, to string) (out []firedrill.Entry, err error) {
	out = []firedrill.Entry{}
	next, ok := h.Issuer(to)
	if !ok {
		return out, nil
	}

	cert, err := ParseCertificate(next.Certificate)
	if err != nil {
		return nil, err
	}

	about, err := aboutReplacement(old, to)
	if err != nil {
		return nil, err
	}

	add := func(f audit.Found) {
		text := func(t audit.Tag) string { b, _ := f.Leaf.Get(t); return audit.Text(string(b), 200) }
		e := firedrill.Entry{
			Index: f.Index,
			Time:  f.Leaf.Time,
			What:  f.Leaf.Op.String(),
			By:    text(audit.TagRequester),
			Why:   text(audit.TagReason),
		}

		if f.Leaf.Op == audit.OpPolicy {
			e.What += " " + text(audit.TagPolicyKind) + " " + text(audit.TagPolicyName)
		}
		if state := text(audit.TagState); state != "" {
			e.What += ", " + state
		}
		out = append(out, e)
	}

	f := audit.Filter{Events: true, Since: cert.NotBefore.Add(-time.Hour)}
	deadline := time.Now().Add(entriesTime)
	for below := d.records.Ledger.Head().Size; below > 0 && len(out) < maxEntries && time.Now().Before(deadline); {
		page, err := audit.Find(ctx, d.records.Search, d.records.Ledger.Head().Size, below, f, 200, time.Second)
		if err != nil {
			return nil, fmt.Errorf("reading the audit log: %w", err)
		}

		for _, found := range page.Found {
			if about(&found.Leaf) && len(out) < maxEntries {
				add(found)
			}
		}

		below = page.Next
	}

	if next.Entry > 0 {
		err = d.records.Entries.Leaves(ctx, next.Entry, next.Entry+1, func(index uint64, raw []byte) error {
			leaf, err := audit.DecodeLeaf(raw)
			if err == nil {
				add(audit.Found{Index: index, Leaf: leaf})
			}
			return err
		})
	}

	slices.SortFunc(out, func(a, b firedrill.Entry) int { return int(int64(a.Index) - int64(b.Index)) })
	return out, err
}

// aboutReplacement reports which events belong to the replacement of an issuer.
func aboutReplacement(old api.Issuer, to string) (func(*audit.Leaf) bool, error) {
	cert, err := ParseCertificate(old.Certificate)
	if err != nil {
		return nil, err
	}

	serial := hex.EncodeToString(cert.SerialNumber.Bytes())
	return func(l *audit.Leaf) bool {
		is := func(t audit.Tag, names ...string) bool {
			b, ok := l.Get(t)
			return ok && slices.Contains(names, string(b))
		}
		switch l.Op {
		case audit.OpKeyGenerate, audit.OpKeyReplicate:
			return is(audit.TagKeyName, to)
		case audit.OpPolicy:
			return is(audit.TagPolicyName, old.Name, to) ||
				is(audit.TagPolicyKind, ca.ProfilePolicy, ca.ServerPolicy, feature.ProvisionerPolicy)
		case audit.OpRevoke:
			b, _ := l.Get(audit.TagSerial)
			return hex.EncodeToString(b) == serial
		}
		return is(audit.TagIssuerName, old.Name, to)
	}, nil
}
