package consoletest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/ca"
	"chancery/ca/firedrill"
	"chancery/ca/renewal"
	"chancery/ca/revocation"
	"chancery/internal/dn"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/ops/cas"
)

// FakeDrills has a report at entry 7 and notes what it is asked for.
type FakeDrills struct {
	mu      sync.Mutex
	Begun   []cas.DrillRequest
	Next    cas.RotationStep
	Fail    error
	Evil    string // in every text, if it is set
	Serials []byte // at entry 8
}

func (f *FakeDrills) KeepChosen(_ context.Context, c *revocation.Chosen, p *admin.RevokeManyParameters, by, _ string) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	p.List, p.Number, p.Digest = 8, c.Number, fmt.Sprintf("%x", c.Digest)
	f.Serials, err = json.Marshal(c.List(p.Search, by))
	return err
}

func (f *FakeDrills) Replacement(_ context.Context, issuer string) (*cas.Replacement, error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if issuer == "root" {
		return nil, &refusal.Error{Code: refusal.BadProfile, Field: "issuer", Detail: "root is a root"}
	}
	if f.Fail != nil {
		return nil, f.Fail
	}

	next := f.Next
	if f.Evil != "" {
		return &cas.Replacement{
			Successor: f.Evil, Steps: []cas.RotationStep{{What: phrase.Plain(f.Evil), State: "next"}}, Reports: []uint64{7}, Failed: f.Evil,
		}, nil
	}

	if next.What.IsZero() {
		next = cas.RotationStep{
			What: phrase.Plain("new issuer issuing-2 under root"), State: "next",
			Action: admin.MakeIssuer, Parameters: admin.IssuerParameters{
				Name: "issuing-2", Parent: "root", Profile: "issuing", Subject: dn.Name{{Type: dn.CN, Value: "x"}}, Algorithm: "P-256",
			},
		}
	}

	return &cas.Replacement{
		Successor: "issuing-2", Steps: []cas.RotationStep{next}, Left: 1200, Replaced: 400,
		Window: renewal.Window{Start: Start, End: Start.Add(time.Hour), Waves: 4}, Reports: []uint64{7},
		Running: len(f.Begun) > 0, Looked: 200, Failed: cas.DrillBroken,
	}, nil
}

func (f *FakeDrills) Drill(context.Context, cas.DrillRequest) (*ca.ReportRecord, error) {
	return nil, errors.New("the console does not wait")
}

func (f *FakeDrills) BeginDrill(r cas.DrillRequest) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.Begun = append(f.Begun, r)
}

func (f *FakeDrills) Progress() string { return "" }

func (f *FakeDrills) Report(_ context.Context, entry uint64) (*ca.ReportRecord, error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if entry == 8 && f.Serials != nil {
		return &ca.ReportRecord{Entry: entry, Body: f.Serials}, nil
	}
	if entry != 7 {
		return nil, &refusal.Error{Code: refusal.NotFound}
	}

	d := firedrill.Report{
		Version: 1, Issuer: "issuing", Successor: "issuing-2", Rehearsal: true, By: "officer:ada", Reason: "exercise", Begun: Start,
		Ended: Start, Steps: []firedrill.Step{{What: "new issuer issuing-2 under root", State: "next"}},
		Pace:    firedrill.PaceOf(100_000, 10),
		Entries: []firedrill.Entry{{Index: 3, Time: Start, What: "policy profile tls-server, active"}},
		Impact: firedrill.Impact{
			Certificates: 3, Refused: 1, Waiting: 2, Rules: []firedrill.ImpactCount{
				{What: "csr.subjectPublicKeyInfo", Certificates: 1, Example: "<b>blocked"},
			}, People: []firedrill.ImpactCount{{What: "machine:build", Certificates: 2}}, Cases: []firedrill.ImpactCase{
				{Serial: "4f2a", Names: []string{"dns:a.lab"}, Requester: "machine:build", Why: firedrill.WaitsPerson},
			}, More: 5,
		},
	}

	if s := f.Evil; s != "" {
		d.Successor, d.By, d.Reason, d.Steps[0] = s, s, s, firedrill.Step{What: s, State: "next"}
		d.Entries[0].What, d.Entries[0].By, d.Impact.Rules[0], d.Impact.People[0] = s, s, firedrill.ImpactCount{What: s, Example: s},
			firedrill.ImpactCount{What: s}
		d.Impact.Cases[0] = firedrill.ImpactCase{Serial: "4f2a", Names: []string{s, s}, Requester: s, Why: s}
	}

	return &ca.ReportRecord{Entry: entry, Issuer: "issuing", Body: Must(json.Marshal(d))}, nil
}

// RenewEarly implements cas.Renewals.
func (f *fakeOffice) RenewEarly(
	_ context.Context, w renewal.Window, by, issuer string, _ func(context.Context) ([]string, error),
) (int, error) {
	if w.Why == "javascript:x" {
		return 0, &acme.Problem{Type: acme.Malformed, Detail: "the explanation must be a URL"}
	}
	f.Early = append(f.Early, fmt.Sprint(issuer, " ", w.Waves, " ", w.End.Sub(w.Start), " ", by))
	return 0, nil
}
