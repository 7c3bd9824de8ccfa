package hsmstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/device"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/record"
)

// Candidate is a token that could join, seen without its PIN.
type Candidate struct {
	Name         string    `json:"name"`
	Serial       string    `json:"serial"`
	Label        string    `json:"label"`
	Manufacturer string    `json:"manufacturer"`
	Model        string    `json:"model"`
	Firmware     string    `json:"firmware"`
	Mechanisms   []uint    `json:"mechanisms"` // CKM_ numbers
	Role         Role      `json:"role,omitempty"`
	Own          []KeySpec `json:"-"`    // keys that are generated with the HSM: probe key, perhaps a checkpoint key
	Acts         []string  `json:"acts"` // the acts that a grant for [Membership.AddHSM] must list

	profile device.Profile
}

// Inspect inspects the token of an HSM that is to join, so that the officers see which token it is.
func (ms *Membership) Inspect(ctx context.Context, cfg HSMConfig) (Candidate, error) {
	cand, err := ms.cluster.inspect(ctx, protocol.Approval{}, cfg)
	if err = cmp.Or(err, cfg.CheckNew()); err != nil {
		return cand, err
	}
	ms.inspected.Store(cand.Serial, cand.profile)
	keys := slices.Clone(cand.Own)
	joining := ms.cluster.newHSM(cfg, Out)
	joining.assumeProfile(cand.profile)

	for _, k := range ms.missingOn(joining) {
		keys = append(keys, KeySpec{Name: k.name, Algorithm: k.alg.Name})
	}

	for _, k := range keys {
		if err := cand.profile.CheckKey(k.Name, k.Algorithm); err != nil {
			return cand, fmt.Errorf("%w: HSM %s could not hold key %s: %w", ErrStanding, cfg.Name, k.Name, err)
		}
	}

	return cand, nil
}

// inspect reads a token that is not in the cluster yet and works out the acts under which it would join.
func (cl *cluster) inspect(ctx context.Context, auth protocol.Approval, cfg HSMConfig) (Candidate, error) {
	if err := cfg.Validate(); err != nil {
		return Candidate{}, err
	}

	c, err := process.StartCeremony(ctx, process.Launcher{HSM: cfg}, cfg.TokenSerial, auth, false)
	if err != nil {
		return Candidate{}, err
	}
	defer c.End()

	t := c.Token
	own := cl.ownSpecs(cfg, t)
	return Candidate{
		Name:         cfg.Name,
		Serial:       t.Serial,
		Label:        t.Label,
		Manufacturer: t.Manufacturer,
		Model:        t.Model,
		Firmware:     t.Firmware,
		Mechanisms:   t.Mechanisms,
		Role:         cfg.Role,
		Own:          own,
		Acts:         joinActs(cfg.Name, t.Serial, cfg.Role, own),
		profile:      t.Profile,
	}, nil
}

// ownSpecs returns the keys that are generated for an HSM when it joins: its probe key, and perhaps a checkpoint key.
func (cl *cluster) ownSpecs(cfg HSMConfig, t protocol.TokenInfo) []KeySpec {
	specs := []KeySpec{cl.keys.probeSpec(cfg.Name)}
	if cl.getsCheckpointKey(cfg.Role) {
		edwards := keyalg.HasEdwards(t.Mechanisms, cfg.WeakUnwrap) && t.Profile.Has(keyalg.Ed25519)
		specs = append(specs, cl.keys.checkpointSpec(cfg.Name, edwards))
	}
	return specs
}

// joinActs returns the acts under which an HSM joins: first its enrolment, then the generation of each of its own keys.
func joinActs(name, serial string, role Role, own []KeySpec) []string {
	acts := []string{quorum.AddHSMAct(name, serial, string(role))}
	for _, p := range own {
		acts = append(acts, p.Act())
	}
	return acts
}

// AddHSM lets a token join while the others continue signing. It starts a worker, enrols the HSM (drained at first), generates its probe
// and checkpoint keys, finds a copy method using throwaway keys, copies every key that is not confined to other HSMs and that its role
// allows, proves each copy, and only then sends it requests. progress, if not nil, is called for each step. If interrupted, it can be
// called again with a new grant and resumes where it stopped.
//
// The grant must list the acts of [Membership.Inspect]. Errors wrap quorum.ErrNotGranted,
// audit.ErrExists, ErrToken, ErrPIN, ErrModule, ErrUnavailable.
func (ms *Membership) AddHSM(ctx context.Context, grant *admin.Grant, cfg HSMConfig, progress func(string)) (err error) {
	if progress == nil {
		progress = func(string) {}
	}

	unlock, err := ms.coordinator.lock(ctx, lockTimeout(grant))
	if err != nil {
		return err
	}
	defer unlock()

	auth := ms.approvals.ForGrant(ctx, grant)

	// 1. Read the token again. The act names its serial number, so the grant fits only the token that the officers saw.
	cand, err := ms.cluster.inspect(ctx, auth, cfg)
	if err != nil {
		return err
	}
	if err := ms.backups.NotRecipient(ctx, cand.Serial); err != nil {
		return err
	}

	progress(fmt.Sprintf("token %s (%s %s) found", cand.Serial, cand.Manufacturer, cand.Model))
	m, err := ms.joiningHSM(cfg, cand)
	if err != nil {
		return err
	}
	if err := grant.Spend(cand.Acts[0]); err != nil {
		return fmt.Errorf("HSM %s: %w", cfg.Name, err)
	}

	// 2. Start the sources now, so that they generate their transport keys while the new HSM's worker starts.
	sources, keys, err := ms.openSourcesFor(ctx, auth, m)
	defer sources.end()
	if err != nil {
		return err
	}

	if cfg.Role == RoleOffline {
		if err := ms.custody.generateUserPIN(ctx, auth, m, cand); err != nil {
			return err
		}
		defer m.endKeeper()
		progress("a new random user PIN is split among the officers")
	}

	// 3. Enrol the HSM as drained. A failure or crash from here on leaves it so, and another AddHSM continues.
	if err := ms.startJoining(ctx, grant, m); err != nil {
		return err
	}

	defer func() {
		if err != nil {
			m.halt()
			err = fmt.Errorf("%w; HSM %s stays drained: run hsm add again once the cause is fixed, or hsm remove", err, cfg.Name)
			if m.status().State != Fenced { // bad signatures or an operator may have fenced it meanwhile
				m.setState(Out, err)
			}
		}
	}()

	progress("worker is up, HSM is enrolled and still drained")

	// 4. Generate its own keys, and copy the other keys to it. These copies are recorded without a row: the HSM counts as a holder of a key
	// only from the proof on.
	if specs := ms.keys.stillToGenerate(cand.Own); len(specs) > 0 {
		if _, err := ms.lifecycle.generate(ctx, grant, auth, specs); err != nil {
			return fmt.Errorf("HSM %s: its own keys: %w", cfg.Name, err)
		}
	}

	for from, objects := range keys {
		err := ms.lifecycle.replicate(ctx, from, sources[from], auth.For(cand.Acts...), map[*hsm][]protocol.KeyObject{m: objects},
			func(c keyCopy) error {
				k := ms.keys.withID(c.key.ID)
				progress(fmt.Sprintf("key %s is copied", k.name))
				return ms.lifecycle.recordCopy(ctx, grant, c, &pendingKey{rec: k.record()})
			})
		if err != nil {
			return err
		}
	}

	restored, err := ms.restoreOfflineKeys(ctx, grant, auth.For(cand.Acts[0]), m, progress)
	if err != nil {
		return err
	}

	// 5. Prove every copy. Only then is the HSM recorded as active, and given requests.
	if err := ms.proveCopies(ctx, grant, m, append(ms.missingOn(m), restored...), progress); err != nil {
		return err
	}
	if err := ms.recordActive(ctx, m, "joined"); err != nil {
		return err
	}

	m.proofsOnly.Store(false)
	if cfg.Role == RoleOffline {
		m.goInactive()
		progress("the HSM is offline and inactive; to use it: chancery hsm activate " + cfg.Name)
		return nil
	}

	ms.cluster.signalUp()
	progress("every copy passed its key proof; the HSM now receives requests")
	return nil
}

// joiningHSM creates the HSM that is to join, or finds the HSM that an interrupted AddHSM left.
func (ms *Membership) joiningHSM(cfg HSMConfig, cand Candidate) (*hsm, error) {
	for _, m := range ms.cluster.list() {
		st := m.status()

		// A drained HSM's device may have gained ML-DSA since it was last seen. It then lacks those keys, and can get them.
		sameTokenDrained := st.State == Out && st.Serial == cand.Serial
		if sameTokenDrained {
			m.assumeProfile(cand.profile)
		}

		if m.cfg.Name != cfg.Name {
			if slices.Contains([]string{st.Serial, st.Replacement, protocol.SharedSerial(st.Serial, st.Label)}, cand.Serial) {
				return nil, fmt.Errorf("%w: token %s is already HSM %s", audit.ErrExists, cand.Serial, m.cfg.Name)
			}
			continue
		}

		switch {
		case m.cfg.Role != cfg.Role:
			return nil, fmt.Errorf(
				"%w: HSM %s is enrolled with %s, the configuration says %s; a role cannot be changed: correct hsm.members, "+
					"or remove the HSM first", ErrStanding, cfg.Name, protocol.RoleText(m.cfg.Role), protocol.RoleText(cfg.Role))
		case m.native() != (cfg.Replication == ReplicateNative):
			return nil, fmt.Errorf("%w: HSM %s is enrolled with replication %s; to change that, remove the HSM first",
				ErrStanding, cfg.Name, st.Replication)
		case sameTokenDrained && (!ms.hasAllKeys(m) || len(ms.strandedKeys(m)) > 0):
			// This continues an earlier AddHSM, with the configuration as it is now.
			m.cfg.HSM = cfg
			m.cfg.TokenSerial = cand.Serial
			m.proofsOnly.Store(true)
			return m, nil
		default:
			return nil, fmt.Errorf(
				"%w: HSM %s is enrolled with token %s and is %s; to readmit a drained or fenced HSM: chancery hsm admit",
				audit.ErrExists, cfg.Name, st.Serial, st.State)
		}
	}

	cfg.TokenSerial = cand.Serial
	m := ms.cluster.newHSM(cfg, Out)
	m.assumeProfile(cand.profile)
	m.proofsOnly.Store(true)
	return m, nil
}

// hasAllKeys reports whether an HSM holds all keys that it should hold.
func (ms *Membership) hasAllKeys(m *hsm) bool {
	if ms.keys.usableProbeKey(m.cfg.Name) == nil || len(ms.missingOn(m)) > 0 {
		return false
	}
	return !slices.ContainsFunc(ms.keys.all(), func(k *Key) bool { return k.isOn(m) && k.State() == KeyUnproved })
}

// missingOn returns the keys that an HSM should hold and does not, oldest first.
func (ms *Membership) missingOn(m *hsm) (out []*Key) {
	for _, k := range ms.keys.all() {
		switch {
		case k.isOn(m):
		case k.confined, k.adopted != nil, k.purpose == audit.PurposeProbe:
		// The key stays where it is.
		case k.State() != KeyUsable && k.State() != KeyDisabled:
		case len(k.HSMs()) == 0:
		// The key was lost with its HSMs.
		case !m.replicates(), !m.mayHold(k.purpose), m.skippedFor(k.alg.Name):
		// The HSM's role or device excludes the key.
		case keyalg.IsMLDSA(k.alg.Name) && m.status().Profile.Version == 0:
		// The HSM has been drained since the server started, so it is not known whether it has ML-DSA.
		case m.native(), k.alg.Scheme == keyalg.SchemeEdDSA, ms.nativeOnly(k):
		// The key cannot be wrapped where it is, or not be unwrapped on this HSM.
		default:
			out = append(out, k)
		}
	}

	slices.SortFunc(out, func(a, b *Key) int { return int(a.creationEntry) - int(b.creationEntry) })
	return out
}

// nativeOnly reports whether a key is in vendors' clusters alone, which it never leaves.
func (ms *Membership) nativeOnly(k *Key) bool {
	native := false
	for _, name := range k.HSMs() {
		m := ms.cluster.hsm(name)
		if m != nil && !m.native() {
			return false
		}
		native = native || m != nil
	}
	return native
}

// openSourcesFor starts the sending sides for all keys that the HSM lacks.
func (ms *Membership) openSourcesFor(
	ctx context.Context, auth protocol.Approval, m *hsm,
) (sources, map[*hsm][]protocol.KeyObject, error) {
	out, keys := sources{}, map[*hsm][]protocol.KeyObject{}
	act := quorum.AddHSMAct(m.cfg.Name, m.cfg.TokenSerial, string(m.cfg.Role))
	for _, k := range ms.missingOn(m) {
		from := ms.cluster.wrappingSource(k)
		if from == nil {
			return out, nil, fmt.Errorf("%w: no HSM that can copy key %s is up", ErrUnavailable, k.name)
		}

		if out[from] == nil {
			src, err := from.openSource(ctx, auth.For(act))
			if err != nil {
				return out, nil, err
			}
			out[from] = src
		}

		keys[from] = append(keys[from], k.record().Object())
	}

	return out, keys, nil
}

// startJoining puts the HSM into the list, starts its worker and enrols it.
func (ms *Membership) startJoining(ctx context.Context, grant *admin.Grant, m *hsm) error {
	known := ms.cluster.hsm(m.cfg.Name) == m
	if !known {
		ms.cluster.setList(append(slices.Clone(ms.cluster.list()), m))
	}

	if err := ms.cluster.bringUp(ctx, m); err != nil {
		if !known {
			ms.cluster.drop(m)
		}
		return err
	}
	if known {
		return nil
	}

	// The HSM is enrolled only after its worker has come up, so a wrong PIN or module leaves no entry.
	if err := ms.cluster.recordHSM(ctx, grant, m.status(), StandingDrained); err != nil {
		ms.cluster.drop(m)
		return err
	}

	return nil
}

// proveCopies proves each key that was copied to a joining HSM. The row that makes the HSM a holder of the key commits with the proof.
func (ms *Membership) proveCopies(ctx context.Context, grant *admin.Grant, m *hsm, missing []*Key, progress func(string)) error {
	// The HSM is not listed as a holder yet, so the usual load request leaves these keys out.
	load := ms.cluster.loadRequest(m.cfg.Name)
	for _, k := range missing {
		load.Keys = append(load.Keys, k.pinnedKey())
	}

	l := m.worker()
	if l == nil {
		return fmt.Errorf("%w: HSM %s went down while joining", ErrUnavailable, m.cfg.Name)
	}
	if err := m.sendLoad(ctx, l, load); err != nil {
		return fmt.Errorf("registering keys with HSM %s: %w", m.cfg.Name, err)
	}

	for _, k := range missing {
		if err := ms.signingPath.proveOn(ctx, grant, k, m, record.KeyCopied{ID: k.id, Member: m.cfg.Name}); err != nil {
			return fmt.Errorf("proving key %q on HSM %s: %w", k.name, m.cfg.Name, err)
		}
		k.setHSMs(append(k.HSMs(), m.cfg.Name))
		progress(fmt.Sprintf("key %s passed its key proof", k.name))
	}

	return nil
}
