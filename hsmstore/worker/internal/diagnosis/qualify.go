package diagnosis

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
)

// A qualification finds out what an unknown HSM can do, and which protections it enforces. It uses throwaway keys, and destroys
// each at once. They are session objects, which also end with a crash, unless the device has none.
//
// The texts in its facts go into a report that is sent to others. They must not contain anything that identifies the token or the site.

// qualifier continues where the doctor ends: the user is logged in.
type qualifier struct {
	*examiner
	facts protocol.Facts
}

func (e *examiner) tokenFacts() protocol.TokenFacts {
	return protocol.TokenFacts{
		Label:        e.info.Label,
		Serial:       token.SerialOf(e.info),
		Manufacturer: token.TrimPadding(e.info.ManufacturerID),
		Model:        token.TrimPadding(e.info.Model),
		Firmware:     fmt.Sprintf("%d.%d", e.info.FirmwareVersion.Major, e.info.FirmwareVersion.Minor),
		Flags:        flagNames(e.info.Flags),
	}
}

func (q *qualifier) run() {
	q.facts.Token = q.tokenFacts()
	q.facts.TokenObjectsOnly = q.tok.TokenObjectsOnly
	q.mechanismFacts()

	// The facts are sent after each section, so that a module's crash loses only the current one. testInvalidCalls comes last,
	// because it closes all sessions.
	for _, section := range []func(){q.testAlgorithms, q.testProtections, q.countSessions, q.measureSpeed, q.testInvalidCalls} {
		section()
		q.send(protocol.OpFacts, q.facts)
	}
}

func (q *qualifier) mechanismFacts() {
	for _, n := range needed {
		q.facts.Mechanisms = append(q.facts.Mechanisms,
			protocol.Mechanism{Name: n.name, Number: n.mech, There: slices.Contains(q.mechs, n.mech), Missing: n.means})
	}

	add := func(name string, number uint) {
		q.facts.Mechanisms = append(q.facts.Mechanisms, protocol.Mechanism{
			Name:    name,
			Number:  number,
			There:   slices.Contains(q.mechs, number),
			Missing: "one copy method is unavailable",
		})
	}

	for _, w := range wrappers {
		add(w.Name, w.Number)
	}
	add("CKM_RSA_AES_KEY_WRAP", protocol.MechRSAAESKeyWrap)

	for _, w := range q.tok.Vendor.AESWraps {
		q.facts.Mechanisms = append(q.facts.Mechanisms, protocol.Mechanism{
			Name: w.Name, Number: w.Number, There: slices.Contains(q.mechs, w.Number), Missing: "protections are not tested against it",
		})
	}
}

// testAlgorithms generates a key of each algorithm and signs with it.
func (q *qualifier) testAlgorithms() {
	names := append(keyalg.Names(), keyalg.HMAC256)
	if len(q.req.Algorithms) > 0 {
		names = append(q.req.Algorithms, keyalg.Probe, keyalg.HMAC256)
	}

	for _, alg := range slices.Concat(keyalg.All, keyalg.Special, keyalg.Variants) {
		if !slices.Contains(names, alg.Name) {
			continue
		}
		if alg.Scheme == keyalg.SchemeMLDSA && !q.tok.MLDSA().ListedIn(q.mechs) {
			unlisted := protocol.AlgorithmFacts{Name: alg.Name, Detail: "the module lists no CKM_ML_DSA"}
			q.facts.Algorithms = append(q.facts.Algorithms, unlisted)
			continue
		}

		if alg.Scheme == keyalg.SchemePKCS1 && q.tok.Vendor.DecryptsToSign {
			unsafe := protocol.AlgorithmFacts{Name: alg.Name, Detail: "the module signs only with RSA keys that may also decrypt"}
			q.facts.Algorithms = append(q.facts.Algorithms, unsafe)
			continue
		}

		if token.KeyClass(alg) == pkcs11.CKO_SECRET_KEY {
			q.begin("algorithm "+alg.Name, "C_GenerateKey")
		} else {
			q.begin("algorithm "+alg.Name, "C_GenerateKeyPair", true)
		}

		q.testAlgorithm(alg)
		q.send(protocol.OpFacts, q.facts) // the next algorithm may crash the module
	}
}

func (q *qualifier) testAlgorithm(alg *keyalg.Algorithm) {
	text := make([]byte, 64)
	rand.Read(text)
	f := protocol.AlgorithmFacts{Name: alg.Name}
	began := time.Now()

	p, err := q.tok.ThrowAwayKey(alg, keyops.SimplePrivate(token.Attr(pkcs11.CKA_EXTRACTABLE, false)))
	f.Generate = time.Since(began)
	if err == nil {
		q.begin(q.announced.Step, "C_Sign")
		began = time.Now()
		f.OK, err = q.tok.SignsWith(p.Private, alg, p.Key, text)
		f.Sign = time.Since(began)
		p.Destroy(q.tok)
	}

	switch {
	case err != nil:
		f.Call = q.announced.Call
		f.Detail = explainError(err)
	case !f.OK:
		f.Call = q.announced.Call
		f.Detail = "the signature does not verify with the public key"
	}

	q.facts.Algorithms = append(q.facts.Algorithms, f)
}

// explainError returns an error with its return code explained.
func explainError(err error) string {
	if rv, is := token.ReturnCode(err); is {
		x := token.Explain(rv)
		return x.Name + ": " + x.Meaning
	}
	return err.Error()
}

// record keeps the outcome of one test of an attribute.
func (q *qualifier) record(name string, honoured bool, format string, args ...any) {
	q.facts.Checks = append(q.facts.Checks,
		protocol.Check{Name: name, Known: true, Honoured: honoured, Detail: fmt.Sprintf(format, args...)})
}

// recordUntested records that a protection could not be tested.
func (q *qualifier) recordUntested(name string, format string, args ...any) {
	q.facts.Checks = append(q.facts.Checks, protocol.Check{Name: name, Detail: fmt.Sprintf(format, args...)})
}

// testProtections tests the attributes that protect our keys against the holder of the user PIN (compare Clulow 2003; Bortolozzo
// et al. 2010).
func (q *qualifier) testProtections() {
	alg, err := keyalg.ByName(keyalg.Probe)
	if err != nil {
		return
	}

	q.testTemplate(protocol.CheckWrapTemplate, alg, true)
	q.testTemplate(protocol.CheckNativeTemplate, alg, false)
	q.testSensitive(alg)
	q.testExtractable(alg)
	q.testModifiable(alg)
	q.testCopies(alg)
	q.testTrusted()
	q.testWrapWithTrusted(alg)
	q.testAllowedMechanisms()
}

// testTemplate generates a key as a ceremony does, and reads back its attributes.
func (q *qualifier) testTemplate(name string, alg *keyalg.Algorithm, replicable bool) {
	// The question is whether the device could be a native HSM, whatever the configuration says now.
	defer func(native bool) { q.tok.Native = native }(q.tok.Native)
	q.tok.Native = true

	q.begin(name, "C_GenerateKeyPair", true)
	p, created, err := q.tok.TrialPair(alg, replicable, false)
	if err != nil {
		q.record(name, false, "refused: %s", explainError(err))
		return
	}
	defer p.Destroy(q.tok)

	leftOut := created.Attributes[len(token.SnapshotAttributes):]
	q.record(name, true, "%s", strings.Join(append([]string{"as requested"}, leftOut...), ", "))
}

// trySet tries to set an attribute.
func (q *qualifier) trySet(h pkcs11.ObjectHandle, a *pkcs11.Attribute) error {
	q.begin(q.announced.Step, "C_SetAttributeValue")
	return q.tok.Module.SetAttributeValue(q.tok.Session, h, []*pkcs11.Attribute{a})
}

// isSet reads one boolean attribute.
func (q *qualifier) isSet(h pkcs11.ObjectHandle, t uint) (set, known bool) {
	as, err := q.tok.Module.GetAttributeValue(q.tok.Session, h, []*pkcs11.Attribute{token.Attr(t, nil)})
	if readable := err == nil && len(as) == 1; !readable {
		return false, false
	}
	return bytes.Equal(as[0].Value, []byte{1}), true
}

// testSensitive tries to read a private key, before and after trying to clear SENSITIVE.
func (q *qualifier) testSensitive(alg *keyalg.Algorithm) {
	q.begin(protocol.CheckSensitive, "C_GenerateKeyPair", true)
	p, err := q.tok.ThrowAwayKey(alg, keyops.SimplePrivate(token.Attr(pkcs11.CKA_EXTRACTABLE, true)))
	if err != nil {
		// Some tokens generate no extractable keys at all.
		p, err = q.tok.ThrowAwayKey(alg, keyops.SimplePrivate())
	}
	if err != nil {
		q.recordUntested(protocol.CheckSensitive, "no key to test with: %s", explainError(err))
		return
	}
	defer p.Destroy(q.tok)

	read := func() bool {
		q.begin(q.announced.Step, "C_GetAttributeValue")
		as, err := q.tok.Module.GetAttributeValue(q.tok.Session, p.Private, []*pkcs11.Attribute{token.Attr(pkcs11.CKA_VALUE, nil)})
		if err != nil {
			return false
		}
		return len(as) == 1 && len(as[0].Value) > 0
	}

	q.record(protocol.CheckSensitive, !read(), "reading CKA_VALUE of a sensitive key")
	q.begin(protocol.CheckSticky, "C_SetAttributeValue")
	wasSet, _ := q.isSet(p.Private, pkcs11.CKA_SENSITIVE)
	err = q.trySet(p.Private, token.Attr(pkcs11.CKA_SENSITIVE, false))
	set, known := q.isSet(p.Private, pkcs11.CKA_SENSITIVE)

	// A change that was refused and changed nothing is no weakness. Whether new keys are sensitive at all is testTemplate's question.
	withoutEffect := err != nil && set == wasSet
	cleared := known && !set && !withoutEffect
	protected := !read()
	if protected && cleared && q.cannotWrap(p.Private) {
		q.record(protocol.CheckSticky, true, "clearing CKA_SENSITIVE: %s, but the key can still neither be read nor wrapped", outcome(err))
		return
	}
	q.record(protocol.CheckSticky, protected && !cleared, "clearing CKA_SENSITIVE: %s", outcome(err))
}

// cannotWrap reports whether the module cannot export any key. A TPM lets its attributes be changed, but they are only values
// in a database: the key is in the chip.
func (q *qualifier) cannotWrap(h pkcs11.ObjectHandle) bool {
	q.begin(q.announced.Step, "C_WrapKey")
	_, err := q.tok.Module.WrapKey(q.tok.Session, token.Mechanism(protocol.MechAESKeyWrap, nil), h, h)
	return errors.Is(err, pkcs11.Error(pkcs11.CKR_FUNCTION_NOT_SUPPORTED))
}

// outcome describes the result of an attempt that should have failed.
func outcome(err error) string {
	if err == nil {
		return "accepted"
	}
	return "refused by " + explainError(err)
}

// testExtractable tries to wrap a key that is not extractable, and then to make it extractable.
func (q *qualifier) testExtractable(alg *keyalg.Algorithm) {
	q.begin(protocol.CheckExtractable, "C_GenerateKeyPair", true)
	p, err := q.tok.ThrowAwayKey(alg, keyops.SimplePrivate(token.Attr(pkcs11.CKA_EXTRACTABLE, false)))
	if err != nil {
		q.recordUntested(protocol.CheckExtractable, "no key to test with: %s", explainError(err))
		return
	}
	defer p.Destroy(q.tok)

	q.testUnextractable(alg, p.Private)

	q.begin(protocol.CheckExtractable, "C_SetAttributeValue")
	err = q.trySet(p.Private, token.Attr(pkcs11.CKA_EXTRACTABLE, true))
	set, known := q.isSet(p.Private, pkcs11.CKA_EXTRACTABLE)
	if changed := known && set; changed && q.cannotWrap(p.Private) {
		q.record(protocol.CheckExtractable, true, "making a key extractable later: %s, but the module still wraps no keys", outcome(err))
		return
	}
	refusedOrIgnored := err != nil || known
	q.record(protocol.CheckExtractable, refusedOrIgnored && !set, "making a key extractable later: %s", outcome(err))
}

// testUnextractable tries to wrap a key that is not extractable. A refusal counts only if it is known to be about the key, and not
// about a mechanism that the module lacks: it may have others that were not tried.
func (q *qualifier) testUnextractable(alg *keyalg.Algorithm, h pkcs11.ObjectHandle) {
	const name = protocol.CheckUnextractable
	q.begin(name, "C_WrapKey")
	mech, err := q.tryExtract(h)
	switch {
	case err == nil:
		q.record(name, false, "an AES key of the user wrapped it by mechanism %#x: the private key can be extracted", mech)
	case q.cannotWrap(h):
		q.record(name, true, "the module wraps no keys")
	case errors.Is(err, errUnextractable) || q.extractsPlainKey(alg) == nil:
		q.record(name, true, "wrapping one by an AES key of the user: %s", outcome(err))
	default:
		q.recordUntested(name, "no known mechanism wraps even an extractable key: %s", explainError(err))
	}
}

// errUnextractable is the refusal that names the key's attribute as its reason.
const errUnextractable = pkcs11.Error(pkcs11.CKR_KEY_UNEXTRACTABLE)

// extractsPlainKey returns nil if [qualifier.tryExtract] works on a key that has no protection against it.
func (q *qualifier) extractsPlainKey(alg *keyalg.Algorithm) error {
	q.begin(q.announced.Step, "C_GenerateKeyPair", true)
	p, err := q.tok.ThrowAwayKey(alg, keyops.SimplePrivate(token.Attr(pkcs11.CKA_EXTRACTABLE, true)))
	if err != nil {
		return err
	}
	defer p.Destroy(q.tok)

	_, err = q.tryExtract(p.Private)
	return err
}

// testModifiable tries to change the label of a key that is not modifiable. The label is what binds a key to its purpose.
func (q *qualifier) testModifiable(alg *keyalg.Algorithm) {
	q.begin(protocol.CheckModifiable, "C_GenerateKeyPair", true)
	p, err := q.tok.ThrowAwayKey(alg, keyops.SimplePrivate(token.Attr(pkcs11.CKA_MODIFIABLE, false)))
	if err != nil {
		q.record(protocol.CheckModifiable, false, "such a key is refused: %s", explainError(err))
		return
	}
	defer p.Destroy(q.tok)

	newLabel := keyops.ThrowAwayLabel()
	err = q.trySet(p.Private, token.Attr(pkcs11.CKA_LABEL, newLabel))
	v, rerr := q.tok.Attributes(p.Private, pkcs11.CKA_LABEL)
	unchanged := rerr == nil && string(v[pkcs11.CKA_LABEL]) != newLabel
	q.record(protocol.CheckModifiable, err != nil && unchanged,
		"changing the label of a key that cannot be changed: %s", outcome(err))
}

// testCopies tries to get a weaker copy of a key that may not leave (PKCS#11 v2.40 §5.7, C_CopyObject). A module without that
// function is safe.
func (q *qualifier) testCopies(alg *keyalg.Algorithm) {
	q.begin(protocol.CheckCopy, "C_GenerateKeyPair", true)
	p, err := q.tok.ThrowAwayKey(alg,
		keyops.SimplePrivate(token.Attr(pkcs11.CKA_EXTRACTABLE, false), token.Attr(pkcs11.CKA_WRAP_WITH_TRUSTED, true)))
	if err != nil {
		q.recordUntested(protocol.CheckCopy, "no key to test with: %s", explainError(err))
		return
	}
	defer p.Destroy(q.tok)

	var said []string
	for _, a := range []struct {
		name string
		id   uint
		weak bool
	}{{"SENSITIVE=false", pkcs11.CKA_SENSITIVE, false}, {"EXTRACTABLE=true", pkcs11.CKA_EXTRACTABLE, true}} {
		q.begin(protocol.CheckCopy, "C_CopyObject")
		h, err := q.tok.Module.CopyObject(q.tok.Session, p.Private,
			[]*pkcs11.Attribute{token.Attr(pkcs11.CKA_TOKEN, false), token.Attr(a.id, a.weak)})
		said = append(said, a.name+": "+outcome(err))
		if err != nil {
			continue
		}

		set, known := q.isSet(h, a.id)
		mech, err := q.tryExtract(h)
		q.begin(protocol.CheckCopy, "C_DestroyObject")
		_ = q.tok.Module.DestroyObject(q.tok.Session, h)

		// A copy whose attribute cannot be read counts as weaker.
		if !known || set == a.weak {
			out := ""
			if err == nil {
				out = fmt.Sprintf("; and an AES key of the user wrapped it by mechanism %#x: the private key can be extracted", mech)
			}
			q.record(protocol.CheckCopy, false, "a copy with %s: accepted%s", a.name, out)
			return
		}
	}

	q.record(protocol.CheckCopy, true, "a copy with %s", strings.Join(said, ", "))
}

// tryExtract tries to extract a private key with an AES key of the user's own, by the standard's mechanisms and the vendor's. It
// returns the mechanism that did it, or else errUnextractable if any gave that, or else the last error.
func (q *qualifier) tryExtract(h pkcs11.ObjectHandle) (mech uint, err error) {
	kek, err := q.newAESKey()
	if err != nil {
		return 0, err
	}
	defer func() { _ = q.tok.Module.DestroyObject(q.tok.Session, kek) }()

	err = errors.New("there is no AES key wrap mechanism")
	for _, w := range slices.Concat(wrappers, q.tok.Vendor.AESWraps) {
		if !slices.Contains(q.mechs, w.Number) {
			continue
		}

		q.begin(q.announced.Step, "C_WrapKey")
		_, refusal := q.tok.Module.WrapKey(q.tok.Session, token.Mechanism(w.Number, nil), kek, h)
		if refusal == nil {
			return w.Number, nil
		}
		if !errors.Is(err, errUnextractable) {
			err = refusal
		}
	}

	return 0, err
}

// newAESKey generates a wrapping key as the user, with any further attributes.
func (q *qualifier) newAESKey(more ...*pkcs11.Attribute) (pkcs11.ObjectHandle, error) {
	q.begin(q.announced.Step, "C_GenerateKey")
	return q.tok.Module.GenerateKey(q.tok.Session, token.Mechanism(pkcs11.CKM_AES_KEY_GEN, nil), append([]*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_TOKEN, false), token.Attr(pkcs11.CKA_VALUE_LEN, 32), token.Attr(pkcs11.CKA_WRAP, true),
		token.Attr(pkcs11.CKA_UNWRAP, true), token.Attr(pkcs11.CKA_LABEL, keyops.ThrowAwayLabel())}, more...))
}

// testTrusted checks that only the SO may mark a key as trusted (PKCS#11 v2.40 §4.9). It tries at the key's generation, and
// afterwards.
func (q *qualifier) testTrusted() {
	q.begin(protocol.CheckTrusted, "C_GenerateKey")
	h, err := q.newAESKey(token.Attr(pkcs11.CKA_TRUSTED, true))
	generationErr := err
	if err != nil {
		if h, err = q.newAESKey(); err != nil {
			q.recordUntested(protocol.CheckTrusted, "no AES key to test with: %s", explainError(err))
			return
		}
	}

	defer func() { _ = q.tok.Module.DestroyObject(q.tok.Session, h) }()

	set, known := q.isSet(h, pkcs11.CKA_TRUSTED)
	if !set {
		_ = q.trySet(h, token.Attr(pkcs11.CKA_TRUSTED, true))
		set, known = q.isSet(h, pkcs11.CKA_TRUSTED)
	}

	if !known {
		q.record(protocol.CheckTrusted, false, "the module does not know CKA_TRUSTED")
		return
	}
	q.record(protocol.CheckTrusted, !set, "the user makes a key trusted: %s", outcome(generationErr))
}

// testWrapWithTrusted checks that an untrusted key cannot wrap a key that requires a trusted one.
func (q *qualifier) testWrapWithTrusted(alg *keyalg.Algorithm) {
	// A key without the attribute must be wrapped, or a refusal below could just mean that the mechanism is missing.
	q.begin(protocol.CheckWrapTrusted, "C_GenerateKeyPair", true)
	if err := q.extractsPlainKey(alg); err != nil {
		q.recordUntested(protocol.CheckWrapTrusted, "no key can be wrapped at all: %s", explainError(err))
		return
	}

	q.begin(protocol.CheckWrapTrusted, "C_GenerateKeyPair", true)
	p, err := q.tok.ThrowAwayKey(alg,
		keyops.SimplePrivate(token.Attr(pkcs11.CKA_EXTRACTABLE, true), token.Attr(pkcs11.CKA_WRAP_WITH_TRUSTED, true)))
	if err != nil {
		q.recordUntested(protocol.CheckWrapTrusted, "no key to test with: %s", explainError(err))
		return
	}
	defer p.Destroy(q.tok)

	// An attacker would first try to clear the attribute.
	if set, _ := q.isSet(p.Private, pkcs11.CKA_WRAP_WITH_TRUSTED); set {
		_ = q.trySet(p.Private, token.Attr(pkcs11.CKA_WRAP_WITH_TRUSTED, false))
	}

	mech, err := q.tryExtract(p.Private)
	if err == nil {
		q.record(protocol.CheckWrapTrusted, false, "an untrusted AES key wrapped the private key by mechanism %#x", mech)
		return
	}
	q.record(protocol.CheckWrapTrusted, true, "wrapping by an untrusted AES key: %s", outcome(err))
}

// testAllowedMechanisms checks that a key that is for RSA PKCS #1 only cannot sign with PSS.
func (q *qualifier) testAllowedMechanisms() {
	if !slices.Contains(q.mechs, pkcs11.CKM_RSA_PKCS_PSS) {
		q.recordUntested(protocol.CheckAllowed, "the module has no RSA-PSS, so it would refuse that with any key")
		return
	}

	q.begin(protocol.CheckAllowed, "C_GenerateKeyPair", true)
	pkcs1, err := keyalg.ByName("RSA-2048")
	if err != nil {
		return
	}

	pss, err := keyalg.ByName("RSA-PSS-2048")
	if err != nil {
		return
	}

	var id protocol.KeyID
	rand.Read(id[:])
	private := keyops.SimplePrivate(token.Attr(pkcs11.CKA_ID, id[:]), token.Attr(pkcs11.CKA_EXTRACTABLE, false))
	p, err := q.tok.ThrowAwayKey(pkcs1, keyops.WithMechanism(private, pkcs1))
	if err != nil {
		q.record(protocol.CheckAllowed, false, "such a key is refused: %s", explainError(err))
		return
	}
	defer p.DestroyRefused(q.tok, id)

	q.begin(protocol.CheckAllowed, "C_Sign")
	_, err = q.tok.SignsWith(p.Private, pss, p.Key, []byte("qualify"))
	q.record(protocol.CheckAllowed, err != nil, "signing with RSA-PSS with a key for PKCS #1 only: %s", outcome(err))
}

// maxSessions is how many sessions are opened at most.
const maxSessions = 256

// countSessions opens sessions until the token refuses one.
func (q *qualifier) countSessions() {
	q.begin("sessions", "C_OpenSession")
	var open []pkcs11.SessionHandle
	for len(open) < maxSessions-1 { // one session is open all the time
		s, err := q.m.OpenSession(q.slot, pkcs11.CKF_SERIAL_SESSION|pkcs11.CKF_RW_SESSION)
		if err != nil {
			q.facts.Sessions.Limit = explainError(err)
			break
		}
		open = append(open, s)
	}

	q.facts.Sessions.Opened = len(open) + 1
	q.begin("sessions", "C_CloseSession")

	for _, s := range open {
		_ = q.m.CloseSession(s)
	}
}

const (
	rateTime     = 500 * time.Millisecond
	latencyTries = 50
)

// measureSpeed measures signatures of a P-256 key, sequentially and concurrently.
func (q *qualifier) measureSpeed() {
	q.begin("speed", "C_GenerateKeyPair", true)
	alg, err := keyalg.ByName(keyalg.Probe)
	if err != nil {
		return
	}

	p, err := q.tok.ThrowAwayKey(alg, keyops.SimplePrivate())
	if err != nil {
		return
	}
	defer p.Destroy(q.tok)

	k := q.tok.NewSigningKey(p.Private, alg, p.Key)
	digest := alg.Digest([]byte("qualify"))
	q.begin("speed", "C_Sign", true)

	var took []time.Duration
	for range latencyTries {
		began := time.Now()
		if _, err := q.tok.Sign(q.tok.Session, k, digest); err != nil {
			q.facts.SpeedNote = explainError(err)
			return
		}
		took = append(took, time.Since(began))
	}

	slices.Sort(took)
	q.facts.Latency = took[len(took)/2]
	q.facts.LatencyWorst = took[len(took)-1]

	for _, n := range []int{1, 4, 16} {
		q.facts.Rates = append(q.facts.Rates, q.measureRate(n, k, digest))
	}
}

// measureRate signs in n sessions at the same time.
func (q *qualifier) measureRate(n int, k *token.SigningKey, digest []byte) protocol.Rate {
	r := protocol.Rate{Sessions: n}
	var wg sync.WaitGroup
	var done, refused atomic.Int64
	began := time.Now()
	for range n {
		s, err := q.m.OpenSession(q.slot, pkcs11.CKF_SERIAL_SESSION|pkcs11.CKF_RW_SESSION)
		if err != nil {
			refused.Add(1)
			continue
		}

		wg.Go(func() {
			defer q.m.CloseSession(s)
			for time.Since(began) < rateTime {
				if _, err := q.tok.Sign(s, k, digest); err != nil {
					refused.Add(1)
					return
				}
				done.Add(1)
			}
		})
	}

	wg.Wait()
	r.PerSecond = float64(done.Load()) / time.Since(began).Seconds()
	r.Refused = int(refused.Load())
	return r
}

// testInvalidCalls tests how the module handles wrong handles and closed sessions. It closes all sessions.
func (q *qualifier) testInvalidCalls() {
	alg, err := keyalg.ByName(keyalg.Probe)
	if err != nil {
		return
	}

	said := func(err error) string {
		if err == nil {
			return "CKR_OK"
		}
		return explainError(err)
	}

	q.begin("wrong key handle", "C_SignInit")
	err = q.m.SignInit(q.tok.Session, q.tok.SignMechanism(alg), pkcs11.ObjectHandle(1<<31-3))
	q.record(protocol.CheckHandle, err != nil, "C_SignInit with a handle that does not exist: %s", said(err))
	q.begin("wrong session handle", "C_GenerateKeyPair", true)
	p, err := q.tok.ThrowAwayKey(alg, keyops.SimplePrivate())
	if err != nil {
		q.recordUntested(protocol.CheckSession, "no key to test with: %s", explainError(err))
		return
	}

	q.begin("wrong session handle", "C_SignInit")
	err = q.m.SignInit(pkcs11.SessionHandle(1<<31-3), q.tok.SignMechanism(alg), p.Private)
	q.record(protocol.CheckSession, err != nil, "C_SignInit in a session that does not exist: %s", said(err))

	// A token object would outlast the sessions, and could not be destroyed once they are closed.
	if q.tok.TokenObjectsOnly {
		p.Destroy(q.tok)
	}

	q.begin("end of all sessions", "C_CloseAllSessions")
	if err := q.m.CloseAllSessions(q.slot); err != nil {
		q.recordUntested(protocol.CheckCloseAll, "C_CloseAllSessions: %s", said(err))
		return
	}

	q.begin("end of all sessions", "C_SignInit")
	err = q.m.SignInit(q.tok.Session, q.tok.SignMechanism(alg), p.Private)
	q.record(protocol.CheckCloseAll, err != nil, "C_SignInit after C_CloseAllSessions: %s", said(err))
}
