package cas

import (
	"encoding/json"
	"testing"

	"chancery/admin"
	"chancery/api"
	"chancery/ops/requests"
	"chancery/test/kit/expect"
)

// interrupted returns a hierarchy in which a request to replace its first issuer has failed after it created the successor.
func interrupted(next api.Issuer, issuers ...api.Issuer) *Snapshot {
	h := &Snapshot{Issuers: issuers}
	commonName := must(ParseCertificate(next.Certificate)).Subject.CommonName
	p := must(PlanSuccession(h, nil, issuers[0].Name, next.Name, commonName))

	h.Failed.Add(admin.RotateIssuer, must(json.Marshal(p)))
	h.Issuers = append(h.Issuers, next)
	return h
}

func TestAnInterruptedRootRotationContinues(t *testing.T) {
	for _, name := range []string{"root-2", "chosen-name"} {
		h := interrupted(aged(name, name, 0, 20), aged("root", "root", -1, 19))
		r := must(PlanRotation(h, nil, "root", "", "", nil))
		p := r.Steps[0].Act.Parameters.(requests.RotationParameters)

		expect.Equal(t, "the successor", p.Successor, name)
		expect.Equal(t, "it exists", p.Exists, true)
		expect.Equal(t, "it is cross-signed", p.CrossSign, true)
		expect.Contains(t, "the next step", r.Steps[0].What.String(), "the existing root "+name)
	}
}

func TestAnInterruptedRotationOfAnIssuerContinues(t *testing.T) {
	h := interrupted(aged("chosen-name", "root", 0, 5), aged("team", "root", -1, 4), aged("root", "root", -1, 19))

	expect.Equal(t, "the successor in one vote", must(PlanSuccession(h, nil, "team", "", "")).Successor, "chosen-name")
	expect.Equal(t, "the successor step by step", must(PlanRotation(h, nil, "team", "", "", nil)).New, "chosen-name")
}

func TestOnlyAUsableSuccessorIsContinued(t *testing.T) {
	for what, change := range map[string]func(*Snapshot){
		"no request has failed":       func(h *Snapshot) { h.Failed = nil },
		"the request was for another": func(h *Snapshot) { h.Failed[0].Name = "other" },
		"it was never created":        func(h *Snapshot) { h.Issuers = h.Issuers[:1] },
		"it has another subject":      func(h *Snapshot) { h.Issuers[1].Certificate = h.Issuers[0].Certificate },
		"it was closed":               func(h *Snapshot) { h.Issuers[1].Closed = true },
		"it has taken over":           func(h *Snapshot) { h.Issuers[0].Successor = "root-2" },
	} {
		h := interrupted(aged("root-2", "root-2", 0, 20), aged("root", "root", -1, 19))
		change(h)

		name, _ := h.unfinishedSuccessor(h.Issuers[0])
		expect.Equal(t, "the unfinished successor if "+what, name, "")
	}
}
