package health

import (
	"context"
	"slices"
	"time"

	"chancery/audit"
	"chancery/feature"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
)

// featureChecks evaluate what the features declare.
type featureChecks struct{ *evaluation }

// Features are the checks that the features of a server declare.
type Features struct {
	All         []feature.Running // all features, whether they are on or off
	On          feature.Set
	PolicyKinds feature.PolicyKinds // including the kinds that every CA has

	// Purposes say which keys are a feature's. While it is off, neither they nor its policies are evaluated, unless a key is lost or
	// quarantined. While it is on, such a key or policy shows that it is in use.
	Purposes feature.Purposes

	// GenesisKey is the key that a CA is created with for a feature's sake, whether it will use that feature or not.
	GenesisKey string
}

// inReportOrder returns all features in the order of their findings.
func (fs *Features) inReportOrder() []feature.Running {
	order := feature.ReportOrder()
	byPlace := func(a, b feature.Running) int { return slices.Index(order, a.Name) - slices.Index(order, b.Name) }
	return slices.SortedStableFunc(slices.Values(fs.All), byPlace)
}

// off returns which keys belong to the features that are off.
func (fs *Features) off() Off {
	off := Off{GenesisKey: fs.GenesisKey}
	for _, p := range fs.Purposes {
		if !fs.On.Has(p.Feature) {
			off.Purposes = append(off.Purposes, p.ID)
		}
	}
	return off
}

// needsManifest reports whether an entry stores data of a feature, on or off, that nothing but a manifest brings back.
func (fs *Features) needsManifest(l audit.Leaf) bool {
	return slices.ContainsFunc(fs.All, func(f feature.Running) bool { return f.Health.NeedsManifest != nil && f.Health.NeedsManifest(l) })
}

// Gather returns the facts of the features that are on, and the facts that guard the data of the others.
func (fs *Features) Gather(ctx context.Context, setup *healthcheck.Setup) ([]healthcheck.Facts, error) {
	var all []healthcheck.Facts
	for _, f := range fs.inReportOrder() {
		gather := f.Health.Gather
		if !fs.On.Has(f.Name) {
			gather = f.Health.Guard
		}
		if gather == nil {
			continue
		}

		facts, err := gather(ctx, setup)
		if err != nil {
			return nil, err
		}
		all = append(all, facts)
	}

	return all, nil
}

// Use says of the features that are on which have ever been used.
type Use struct {
	Used, Unused []feature.Name
}

// Use finds out which of the features that are on have ever been used.
func (fs *Features) Use(ctx context.Context, setup *healthcheck.Setup) (Use, error) {
	var use Use
	for _, f := range fs.All {
		if !fs.On.Has(f.Name) {
			continue
		}

		used, err := fs.used(ctx, f, setup)
		if err != nil {
			return Use{}, err
		}
		if used {
			use.Used = append(use.Used, f.Name)
		} else {
			use.Unused = append(use.Unused, f.Name)
		}
	}

	return use, nil
}

// used asks the database only if neither a policy nor a key gives the answer.
func (fs *Features) used(ctx context.Context, f feature.Running, setup *healthcheck.Setup) (bool, error) {
	hasPolicy := slices.ContainsFunc(fs.PolicyKinds, func(kind feature.PolicyKind) bool {
		return kind.Feature.Owner() == f.Name && len(setup.Policies.Kind(kind.Name)) > 0
	})
	hasKey := slices.ContainsFunc(setup.Keys, func(k hsmstore.KeyInfo) bool {
		return k.Name != fs.GenesisKey && fs.Purposes.Named(k.Purpose.String()).Feature == f.Name
	})

	switch {
	case hasPolicy || hasKey:
		return true, nil
	case f.Health.Used == nil:
		return false, nil
	}
	return f.Health.Used(ctx, setup)
}

// Off says which keys belong to the features that are off.
type Off struct {
	Purposes   []audit.Purpose
	GenesisKey string // see [Features.GenesisKey]
}

// owns reports whether a key belongs to a feature that is off.
func (o Off) owns(k *hsmstore.KeyInfo) bool { return slices.Contains(o.Purposes, k.Purpose) }

// guards reports whether such a key is reported all the same, because what it has signed or encrypted is in danger.
func (o Off) guards(k *hsmstore.KeyInfo) bool {
	return k.Name != o.GenesisKey && (k.Lost() || k.State == hsmstore.KeyQuarantined)
}

// askFeatures lets each feature evaluate its facts. What they find waits in j.declared for its place in the report.
func (e featureChecks) askFeatures() {
	present := &healthcheck.Present{
		Now: e.Now, Keys: e.Keys, Unsynchronized: e.Unsynchronized != nil,
		Resting: e.resting(), LeftOut: e.LeftOut, BackupRemedy: e.backupRemedy(),
		Key:             func(name string) *hsmstore.KeyInfo { return e.keyByName[name] },
		KeyObstacle:     e.keyObstacle,
		ProfileObstacle: func(profile string) *healthcheck.Obstacle { return e.routeObstacle(profile, "") },
		CertificateEnds: e.certificateEnds(),
	}

	for _, evaluate := range e.Evaluators {
		v := evaluate(present)
		e.declared.Findings = append(e.declared.Findings, v.Findings...)
		e.declared.Ends = append(e.declared.Ends, v.Ends...)
	}
}

// certificateEnds returns [healthcheck.Present.CertificateEnds]. A certificate below a revoked CA counts as none.
func (e featureChecks) certificateEnds() func(key [32]byte, profile string) time.Time {
	cut := map[[32]byte]bool{}
	for n := range e.Issuers {
		i := &e.Issuers[n]
		cut[i.SPKI] = slices.ContainsFunc(e.chainOf(i), func(up *Issuer) bool { return up.Revoked })
	}

	type keyProfile struct {
		key     [32]byte
		profile string
	}
	last := map[keyProfile]time.Time{}
	for c, ends := range e.KeyCertificates {
		if at := (keyProfile{c.Key, c.Profile}); !cut[c.Issuer] && ends.After(last[at]) {
			last[at] = ends
		}
	}
	return func(key [32]byte, profile string) time.Time { return last[keyProfile{key, profile}] }
}

// addDeclared moves the features' findings of one job and severity into the report.
func (e *evaluation) addDeclared(job healthcheck.Job, severity healthcheck.Severity) {
	var others []healthcheck.Finding
	for _, f := range e.declared.Findings {
		if f.Kind.Job == job && f.Severity == severity {
			e.add(f)
		} else {
			others = append(others, f)
		}
	}
	e.declared.Findings = others
}

// addAllDeclared moves all that is left of the features' verdicts into the report.
func (e featureChecks) addAllDeclared() {
	e.report.Findings = append(e.report.Findings, e.declared.Findings...)
	e.report.Ends = append(e.report.Ends, e.declared.Ends...)
	e.declared = healthcheck.Verdict{}
}
