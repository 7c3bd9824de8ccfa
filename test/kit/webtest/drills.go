package webtest

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"chancery/admin"
	"chancery/ca"
	"chancery/ca/firedrill"
	"chancery/ca/renewal"
	"chancery/ca/revocation"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/ops/cas"
)

// fakeDrills has one report, at entry 7.
type fakeDrills struct{ fail *error }

func (f fakeDrills) Replacement(_ context.Context, issuer string) (*cas.Replacement, error) {
	if issuer != "issuing" {
		return nil, refusal.New(refusal.NotFound, "issuer", "there is no such issuer")
	}

	at := time.Unix(1790000000, 0)
	return &cas.Replacement{
		Successor: "issuing-2", Left: 3, Replaced: 1, Window: renewal.Window{Start: at, End: at.Add(time.Hour), Waves: 4},
		Steps: []cas.RotationStep{{What: phrase.Plain("new issuer issuing-2"), State: "next"}},
	}, *f.fail
}

func (f fakeDrills) Drill(_ context.Context, r cas.DrillRequest) (*ca.ReportRecord, error) {
	d := firedrill.Report{
		Version: 1, Issuer: r.Issuer, Successor: "issuing-2", By: r.By, Reason: r.Reason, Steps: []firedrill.Step{},
		Entries: []firedrill.Entry{}, Pace: firedrill.PaceOf(1, 5),
		Impact: firedrill.Impact{
			Certificates: 1, Refused: 1, Rules: []firedrill.ImpactCount{{What: "csr", Certificates: 1}}, People: []firedrill.ImpactCount{},
			Cases: []firedrill.ImpactCase{{Serial: "4f", Names: []string{"dns:a.lab"}, Why: "no"}},
		},
	}
	return &ca.ReportRecord{Entry: 7, Issuer: r.Issuer, Body: Must(json.Marshal(d))}, *f.fail
}

func (f fakeDrills) KeepChosen(_ context.Context, c *revocation.Chosen, p *admin.RevokeManyParameters, _, _ string) error {
	p.List, p.Number, p.Digest = 8, c.Number, fmt.Sprintf("%x", c.Digest)
	return *f.fail
}

func (f fakeDrills) BeginDrill(cas.DrillRequest) {}

func (f fakeDrills) Progress() string { return "" }

func (f fakeDrills) Report(ctx context.Context, entry uint64) (*ca.ReportRecord, error) {
	if entry == 8 {
		return &ca.ReportRecord{
			Entry: entry, Body: Must(json.Marshal(revocation.ChosenList{Version: 1, Certificates: []string{"issuing/4f2a"}})),
		}, *f.fail
	}
	if entry != 7 {
		return nil, &refusal.Error{Code: refusal.NotFound, Field: "entry", Detail: "no report"}
	}
	return f.Drill(ctx, cas.DrillRequest{Issuer: "issuing"})
}
