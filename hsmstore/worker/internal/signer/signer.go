package signer

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/worker/internal/child"
	"chancery/hsmstore/worker/internal/token"
)

// worker is the process that signs with the keys of one token.
type worker struct {
	child         *child.Process
	token         *token.Token // its session is for control requests; signatures have their own
	series        token.Series
	serial        string
	label         string
	model         string
	native        bool // a vendor's cluster is behind the module
	weak          bool // the operator has accepted that the module does not enforce attributes
	role          protocol.Role
	edwards       bool                 // the token can generate Ed25519 keys and sign with them
	retryFor      time.Duration        // how long a cluster's "try later" is retried
	out           chan []byte          // frames to the server
	jobs          chan job             // signing requests
	failed        chan *protocol.Fault // the first fault ends the process
	pool          pool
	signingLimits *signingLimitGuard // nil unless the worker is guarded

	mu     sync.RWMutex // guards the next three
	ledger logformat.LedgerID
	origin string
	keys   map[protocol.KeyID]*workerKey

	account   string     // path of the token's state log
	journalMu sync.Mutex // guards journal
	journal   *journalWriter

	witness witness
}

// job is a signing request with the time of its arrival.
type job struct {
	protocol.Frame
	arrived        time.Time
	proof          *protocol.Continuation // of a checkpoint; may be nil
	signedApproval []byte                 // the JSON of a terms.SignedApproval; may be empty
	evidence       []byte                 // the JSON of a witnessed.Evidence; may be empty
}

func plainJob(f protocol.Frame) job { return job{Frame: f, arrived: time.Now()} }

// Main runs a signing worker. It opens the token, and then serves requests until the socket closes or something fails.
func Main(c *child.Process) error {
	first, err := protocol.ReadFrame(c.Reader)
	if err != nil {
		return err
	}

	var load protocol.LoadRequest
	isLoad := first.Op == protocol.OpLoad && json.Unmarshal(first.Payload, &load) == nil
	if !isLoad {
		return protocol.Faultf(protocol.ExitProtocol, "first frame is not a load request")
	}

	// A worker's heap is small, and should stay so. Its work is done in C, so one thread for Go is enough and saves waking
	// others. growPool adds threads when a remote HSM needs many sessions.
	debug.SetGCPercent(50)
	runtime.GOMAXPROCS(1)

	w := &worker{
		child:    c,
		native:   c.Setup.Native,
		weak:     c.Setup.Weak,
		retryFor: time.Duration(load.RetryMillis) * time.Millisecond,
		out:      make(chan []byte, 256),
		jobs:     make(chan job, 1024),
		failed:   make(chan *protocol.Fault, 1),
		keys:     map[protocol.KeyID]*workerKey{},
		witness:  witness{last: map[[32]byte]protocol.LastCheckpoint{}},
	}
	defer func() { w.token.Release() }()
	defer w.endJournal()

	if err := w.open(load); err != nil {
		return err
	}

	// The worker never logs in again: a lost login ends the process.
	c.UserPIN = ""

	go func() {
		if err := protocol.WriteLoop(c.Conn, w.out, nil); err != nil {
			w.fail(&protocol.Fault{Code: protocol.ExitOK, Err: err})
		}
	}()

	// Control requests share one PKCS#11 session, so one goroutine handles them in order. The first request loads the keys.
	control := make(chan protocol.Frame, 16)
	go func() {
		w.handleControl(first)
		for f := range control {
			w.handleControl(f)
		}
	}()

	go func() {
		for {
			f, err := protocol.ReadFrame(c.Reader)
			if err != nil {
				// The server has exited or has closed the socket, which is the normal end.
				w.fail(&protocol.Fault{Code: protocol.ExitOK, Err: err})
				return
			}

			w.watchClock()
			switch f.Op {
			case protocol.OpSign, protocol.OpSignSeveral:
				w.jobs <- plainJob(f)
			case protocol.OpSignCheckpoint:
				w.jobs <- checkpointJob(f)
			case protocol.OpSignApproved:
				w.jobs <- approvedJob(f)
			case protocol.OpSignWitnessed:
				w.jobs <- witnessedJob(f)
			default:
				control <- f
				continue
			}
			w.growPool()
		}
	}()

	return <-w.failed
}

// fail ends the process. Calls into the module that still run are abandoned.
func (w *worker) fail(f *protocol.Fault) {
	select {
	case w.failed <- f:
	default:
	}
}

// open opens the module, the token, the journal and the first sessions, and tests the random source. Nothing is asked of a module
// that is not trusted, and the PIN is given only to the enrolled token.
func (w *worker) open(load protocol.LoadRequest) error {
	setup := w.child.Setup
	if setup.Folder == "" {
		return protocol.Faultf(protocol.ExitProtocol, "a signing worker needs the folder of a signer")
	}

	address, err := w.child.Address(load.Serial, load.Others...)
	if err != nil {
		return err
	}
	t, info, err := address.Open()
	if err != nil {
		return err
	}

	w.token = t
	w.serial = t.Serial
	w.label = info.Label
	w.model = token.ModelOf(info)
	w.series = token.SeriesOf(t.Module)
	w.account = setup.Account()

	a, err := statelog.Read(w.account)
	if err != nil {
		return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}

	// A state log that says "sealed" means that the HSM is in service.
	if err := w.login(a.Sealed && !load.SeveralNodes); err != nil {
		return err
	}

	// The state log outlives any database, so restoring an old database does not revive a retired cluster.
	if a.Retired {
		return &protocol.Fault{Code: protocol.ExitGrant, Err: protocol.ErrRetired}
	}

	err = w.openJournal(setup)
	if errors.Is(err, journal.ErrDamaged) {
		return &protocol.Fault{Code: protocol.ExitDamaged, Err: err}
	}
	if err != nil {
		return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}
	if err := w.guardSigningLimits(); err != nil {
		return err
	}
	if err := w.bindRole(a, setup.Role); err != nil {
		return err
	}

	mechanisms, err := t.Module.GetMechanismList(t.Slot)
	if err != nil {
		return token.Classify("C_GetMechanismList", err)
	}
	w.edwards = keyalg.HasEdwards(token.MechanismNumbers(mechanisms), setup.Weak) && t.Profile.Has(keyalg.Ed25519)

	if err := w.testRandom(); err != nil {
		return err
	}

	return w.startSessions(cmp.Or(setup.Sessions, t.Profile.SigningSessions()), info)
}

func (w *worker) openJournal(setup protocol.Setup) (err error) {
	if err := protocol.Share(setup.Journal); err != nil {
		return err
	}

	w.journal, err = openJournal(setup.Journal, w.serial)
	if err != nil {
		return err
	}
	if setup.InParts {
		w.journal.account = w.account
	}

	return w.journal.begin()
}

// endJournal is the last step of a worker, whatever has ended it.
func (w *worker) endJournal() {
	w.journalMu.Lock()
	defer w.journalMu.Unlock()
	if w.journal != nil {
		w.journal.end()
	}
}

// handleControl handles one request other than signing.
func (w *worker) handleControl(f protocol.Frame) {
	switch f.Op {
	case protocol.OpLoad:
		var load protocol.LoadRequest
		if err := json.Unmarshal(f.Payload, &load); err != nil {
			w.fail(protocol.Faultf(protocol.ExitProtocol, "load request: %v", err))
			return
		}
		w.load(f.ID, load)
	case protocol.OpStatus:
		w.replyJSON(f.ID, w.status())
	case protocol.OpSeal:
		if err := w.seal(); err != nil {
			w.fail(&protocol.Fault{Code: protocol.ExitJournal, Err: err})
			return
		}
		w.replyJSON(f.ID, struct{}{})
	case protocol.OpRetire:
		// The retirement is durable before it is acknowledged, so the next worker refuses to start.
		if err := w.mayRetire(); err != nil {
			w.refuse(f.ID, err)
			return
		}
		if err := w.retire(); err != nil {
			w.fail(&protocol.Fault{Code: protocol.ExitJournal, Err: err})
			return
		}
		w.replyJSON(f.ID, struct{}{})
		w.fail(&protocol.Fault{Code: protocol.ExitGrant, Err: protocol.ErrRetired})
	case protocol.OpLastCheckpoint:
		w.tellLastCheckpoint(f)
	case protocol.OpObjects:
		w.listObjects(f)
	case protocol.OpWarnings:
		warnings, err := w.token.Warnings()
		if err != nil {
			w.fail(token.Classify("reading the module's warnings", err))
			return
		}
		w.replyJSON(f.ID, warnings)
	default:
		w.fail(protocol.Faultf(protocol.ExitProtocol, "unknown operation %d", f.Op))
	}
}

// seal records in the token's state log that genesis is over. From then on, every act of a ceremony needs a signed approval.
func (w *worker) seal() error {
	a, err := statelog.Read(w.account)
	if err != nil {
		return err
	}
	if a.Sealed {
		return nil
	}
	return a.Append("sealed")
}

// retire records in the token's state log that the officers have retired the cluster.
func (w *worker) retire() error {
	a, err := statelog.Read(w.account)
	if err != nil {
		return err
	}
	if a.Retired {
		return nil
	}
	return a.Append("retired")
}

func (w *worker) reply(id uint64, status byte, payload []byte) {
	b := protocol.NewFrame(id, status, len(payload))
	w.out <- protocol.FinishFrame(append(b, payload...))
}

// refuse answers a request that the worker will not carry out. The worker itself continues.
func (w *worker) refuse(id uint64, reason error) {
	w.child.Refuse(reason)
	w.reply(id, protocol.StatusRefused, []byte(strings.TrimPrefix(reason.Error(), protocol.ErrRefused.Error()+": ")))
}

func (w *worker) replyJSON(id uint64, v any) {
	b, err := json.Marshal(v)
	if err != nil {
		w.fail(protocol.Faultf(protocol.ExitProtocol, "encoding a reply: %v", err))
		return
	}
	w.reply(id, protocol.StatusOK, b)
}

func (w *worker) status() protocol.WorkerStatus {
	w.journalMu.Lock()
	defer w.journalMu.Unlock()

	last := w.journal.last
	return protocol.WorkerStatus{
		Serial:      w.serial,
		Label:       w.label,
		Model:       w.model,
		JournalSeq:  w.journal.before + last.Seq,
		JournalHead: last.Chain[:],
		Sessions:    w.pool.size(),
		Edwards:     w.edwards,
		Profile:     w.token.Profile,
		Replacement: w.token.Replacement,
	}
}

// load pins the audit log, and finds and checks each key of the request. A key that fails its checks is dropped and reported, and the other
// keys remain usable.
func (w *worker) load(id uint64, req protocol.LoadRequest) {
	if err := w.pinLedger(req); err != nil {
		w.fail(&protocol.Fault{Code: protocol.ExitProtocol, Err: err})
		return
	}

	bad := map[string]string{}
	for _, p := range req.Keys {
		k, err := w.findKey(p)
		if f, ok := errors.AsType[*protocol.Fault](err); ok {
			w.fail(f)
			return
		}

		// A serial number can outlast a wiped token. The probe key, which exists on this token only, cannot.
		if p.ID == req.Probe && errors.Is(err, protocol.ErrAbsent) {
			w.fail(protocol.Faultf(protocol.ExitForeign,
				"%w: token %s does not hold the HSM's probe key: it was reinitialized, or is another one with that serial number; "+
					"if that was intended, remove the HSM and add it again", protocol.ErrForeign, w.serial))
			return
		}

		if err == nil {
			err = w.checkNoAlias(p.ID, k)
		}
		if errors.Is(err, quorum.ErrNotGranted) {
			w.child.Refuse(err)
		}
		if err != nil {
			bad[hex.EncodeToString(p.ID[:])] = err.Error()
			w.mu.Lock()
			delete(w.keys, p.ID)
			w.mu.Unlock()
			continue
		}

		// An unchanged key keeps its workerKey, and so what is known of its latency.
		w.mu.Lock()
		if old := w.keys[p.ID]; old == nil || !old.equal(k) {
			w.keys[p.ID] = k
		}
		w.mu.Unlock()
	}

	w.replyJSON(id, protocol.LoadReply{Status: w.status(), Bad: bad})
}

// checkNoAlias refuses a key that is already loaded under another ID. The server has one record of each key.
func (w *worker) checkNoAlias(id protocol.KeyID, k *workerKey) error {
	w.mu.RLock()
	defer w.mu.RUnlock()

	for otherID, other := range w.keys {
		if otherID != id && other.binding.SPKIHash == k.binding.SPKIHash {
			return fmt.Errorf("the worker already has this key as %x", otherID)
		}
	}

	return nil
}

// bindRole checks the configured role against the token's state log, and records it there permanently if it is new.
func (w *worker) bindRole(a *statelog.Account, role protocol.Role) error {
	if a.Role != "" && protocol.Role(a.Role) != role {
		return protocol.Faultf(protocol.ExitForeign,
			"%w: token %s was bound to role %s, but is now configured with %s; correct hsm.members",
			protocol.ErrForeign, w.serial, a.Role, protocol.RoleText(role))
	}

	w.role = role
	if role == protocol.RoleAll {
		return nil
	}

	// A token with a role is dedicated to it. A token that holds any other key, ours or not, is refused.
	for _, class := range []uint{pkcs11.CKO_PRIVATE_KEY, pkcs11.CKO_SECRET_KEY} {
		hs, err := w.token.FindAll([]*pkcs11.Attribute{token.Attr(pkcs11.CKA_CLASS, class), token.Attr(pkcs11.CKA_TOKEN, true)})
		if err != nil {
			return err
		}

		for _, h := range hs {
			v, err := w.token.Attributes(h, pkcs11.CKA_LABEL)
			if err != nil {
				return err
			}

			purpose, err := protocol.LabelPurpose(string(v[pkcs11.CKA_LABEL]))
			fitsRole := err == nil && role.MayHold(purpose)
			if !fitsRole {
				return protocol.Faultf(protocol.ExitForeign, "%w: token %s holds a key with label %.100q; role %s needs a token of its own",
					protocol.ErrForeign, w.serial, v[pkcs11.CKA_LABEL], role)
			}
		}
	}

	if a.Role != "" {
		return nil
	}
	if err := a.Append("role %s", role); err != nil {
		return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}

	return nil
}

// pinLedger takes the ledger ID and origin from the first request that has them, and refuses a later change. Checkpoints and key proofs are
// signed for that audit log only.
func (w *worker) pinLedger(req protocol.LoadRequest) error {
	if req.Ledger == "" {
		return nil
	}

	id, err := hex.DecodeString(req.Ledger)
	validID := err == nil && len(id) == 32
	if !validID || req.Origin == "" {
		return fmt.Errorf("load request: audit log ID or origin is malformed")
	}
	if err := w.checkLedger(req.Ledger); err != nil {
		return err
	}

	w.mu.Lock()
	defer w.mu.Unlock()

	pinned := w.ledger != (logformat.LedgerID{})
	differs := w.ledger != logformat.LedgerID(id) || w.origin != req.Origin
	if pinned && differs {
		return fmt.Errorf("load request: this worker serves audit log %x", w.ledger[:8])
	}

	w.ledger = logformat.LedgerID(id)
	w.origin = req.Origin
	return nil
}

// listObjects answers a protocol.ObjectsRequest.
func (w *worker) listObjects(f protocol.Frame) {
	var q protocol.ObjectsRequest
	err := json.Unmarshal(f.Payload, &q)
	var out []protocol.TokenObject
	if err == nil {
		out, err = w.token.Objects(q)
	}
	if err != nil {
		w.fail(token.Classify("listing objects", err))
		return
	}
	w.replyJSON(f.ID, out)
}
