package export

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"path/filepath"

	"chancery/api"
	"chancery/ca/certprofile"
	"chancery/internal/exit"
	"chancery/verifier/evidence"
)

// packEvidence writes the export into a folder, computes the tables from it, and packs both.
func (e *Snapshot) packEvidence(ctx context.Context, dir string, order api.AuditOrder, packed *packer) (*api.EvidenceSummary, error) {
	e.forEvidence = true
	if err := e.WriteLedger(ctx, filepath.Join(dir, evidence.LogFolder)); err != nil {
		return nil, err
	}

	stated, err := e.stated(ctx)
	if err != nil {
		return nil, err
	}
	texts, err := e.ruleTexts(ctx)
	if err != nil {
		return nil, err
	}

	// While a snapshot is open, the database cannot reuse the space of what has changed since.
	if err := e.Close(); err != nil {
		return nil, err
	}

	// The log is packed while it is verified.
	packing, stopPacking := context.WithCancel(ctx)
	defer stopPacking()
	logPacked := make(chan error, 1)
	go func() {
		logPacked <- packed.addFolder(packing, dir, evidence.LogFolder, "", func(string, uint64, uint64) {})
	}()

	summary, err := e.writeTables(ctx, dir, order, stated, texts)
	if err != nil {
		stopPacking()
		<-logPacked
		return nil, err
	}
	if err := <-logPacked; err != nil {
		return nil, err
	}

	return summary, packed.addFolder(ctx, dir, ".", evidence.LogFolder, e.progress)
}

// writeTables has the independent verifier's code check the export in a folder, and write the report and the tables beside it.
func (e *Snapshot) writeTables(
	ctx context.Context, dir string, order api.AuditOrder, stated evidence.Stated, texts map[[32]byte][]byte,
) (*api.EvidenceSummary, error) {
	summary, err := evidence.Write(dir, evidence.Order{
		Manifest: evidence.Manifest{
			From:         order.From,
			To:           order.To,
			Seed:         order.Seed,
			PersonalData: order.PersonalData,
			Stated:       stated,
		},
		Texts: texts,
		Lint:  lintAgain,
		Progress: func(done, of uint64) error {
			e.progress(StepTables, done, of)
			return ctx.Err()
		},
	})
	if _, violated := errors.AsType[*evidence.Violation](err); violated {
		return nil, exit.Errorf(exit.Verify, "the audit log does not verify: %w; chancery audit export writes it as it is", err)
	}
	if err != nil {
		return nil, err
	}

	return summaryOf(summary), nil
}

// accountNames returns the names of the service accounts, by the digests under which the log knows their credentials.
func (e *Snapshot) accountNames(ctx context.Context) (map[string]string, error) {
	accounts, err := e.st.ServiceAccounts().ServiceAccounts(ctx, math.MaxInt32)
	if err != nil {
		return nil, fmt.Errorf("reading the service accounts: %w", err)
	}

	names := map[string]string{}
	for _, account := range accounts {
		digest := account.Subject()
		names[hex.EncodeToString(digest[:])] = account.Name
	}
	return names, nil
}

func lintAgain(der []byte, issuedUnder string) string {
	if err := certprofile.LintAgain(der, issuedUnder); err != nil {
		return err.Error()
	}
	return ""
}

func summaryOf(s evidence.Summary) *api.EvidenceSummary {
	out := &api.EvidenceSummary{
		Verdict:      s.Verdict(),
		Uses:         s.Uses,
		Certificates: s.Certificates,
		Revocations:  s.Revocations,
		Sampled:      s.Sampled,
		Findings:     s.Findings,
		Misdated:     s.Misdated,
		Incidents:    s.Incidents,

		NoSignerReport: s.NoSignerReport,
	}
	if !s.Over {
		out.Until = s.LogEnds
	}

	for _, k := range s.Keys {
		key := api.KeyEvidence{Name: k.Name, Uses: k.Uses, SelfTests: k.SelfTests, Failed: k.Failed, OnlyCounted: k.OnlyCounted}
		for _, g := range k.Gaps {
			key.Gaps = append(key.Gaps, api.EvidenceGap{Cause: string(g.Cause), Uses: g.Uses, Entry: g.Entry, Text: g.String()})
		}
		out.Keys = append(out.Keys, key)
	}
	return out
}
