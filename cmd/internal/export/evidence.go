package export

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"regexp"

	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/verifier/evidence"
)

// HSMModelSetting begins the name of the setting with an HSM's manufacturer and model. The HSM's name, a space and its serial number
// follow.
const HSMModelSetting = "hsm-model "

// softwareHSM matches the manufacturers and models of SoftHSM, NSS, Kryoptic, wolfPKCS11, BouncyHsm, openCryptoki's soft token, and
// simulated TPMs and HSMs.
var softwareHSM = regexp.MustCompile(`(?i)softhsm|mozilla|kryoptic|wolfpkcs11|bouncy|\bsoft\b|\bsw +tpm|simulat|emulat`)

// stated returns what the evidence takes from the server, because the audit log does not record it.
func (e *Snapshot) stated(ctx context.Context) (evidence.Stated, error) {
	accounts, err := e.accountNames(ctx)
	if err != nil {
		return evidence.Stated{}, err
	}
	models, err := e.st.Settings(ctx, HSMModelSetting)
	if err != nil {
		return evidence.Stated{}, fmt.Errorf("reading the models of the HSMs: %w", err)
	}

	stated := evidence.Stated{Linter: certprofile.Linter(), Accounts: accounts, Devices: map[string]evidence.Device{}}
	for hsm, model := range models {
		stated.Devices[hsm] = evidence.Device{Model: string(model), Software: softwareHSM.Match(model)}
	}
	for _, key := range e.witnesses {
		stated.Witnesses = append(stated.Witnesses, key.Name())
	}
	return stated, nil
}

// ruleTexts returns the texts of policies and signing limits, by the digests under which the audit log knows them. The evidence takes only
// the texts that it needs.
func (e *Snapshot) ruleTexts(ctx context.Context) (map[[32]byte][]byte, error) {
	texts := map[[32]byte][]byte{}

	policies, err := e.st.Policies().ApprovedPolicies(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading the policies: %w", err)
	}
	for _, d := range policies {
		texts[d.Digest()] = d.JSON
	}

	// The officers' own profiles can change the built-in profiles, so both forms are offered.
	for _, d := range append(ca.BuiltinProfiles(nil), ca.BuiltinProfiles(policies)...) {
		p, err := certprofile.Read(d.Name, d.JSON)
		if err != nil {
			return nil, fmt.Errorf("reading the built-in profile %s: %w", d.Name, err)
		}
		if texts[p.Digest()], err = json.Marshal(p.Spec, json.Deterministic(true)); err != nil {
			return nil, fmt.Errorf("encoding the built-in profile %s: %w", d.Name, err)
		}
	}

	firstLimits, err := e.st.Settings(ctx, "first-ceilings ")
	if err != nil {
		return nil, fmt.Errorf("reading the first signing limits: %w", err)
	}
	for _, text := range firstLimits {
		texts[audit.Digest("ceilings", text)] = text
	}

	err = e.st.Users().ProposalRows(ctx, func(row integrity.ProposalRow) error {
		// The evidence reports the text of a damaged row as missing.
		if p, err := quorum.DecodeProposal(row.Proposal); err == nil && approvalterms.MayChangeSigningLimits(p.Action) {
			texts[p.Parameters] = row.Parameters
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("reading the requests: %w", err)
	}
	return texts, nil
}
