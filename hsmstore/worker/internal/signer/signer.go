package signer

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/account"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/child"
	"chancery/hsmstore/worker/internal/token"
)

// worker is the process that signs with the keys of one token.
type worker struct {
	child    *child.Process
	token    *token.Token // its session is for control; signatures have their own
	series   token.Series
	serial   string
	label    string
	model    string
	native   bool
	weak     bool
	role     protocol.Role
	edwards  bool
	retryFor time.Duration
	out      chan []byte          // frames to the store
	jobs     chan job             // signing requests
	failed   chan *protocol.Fault // the first fault ends the process
	pool     pool

	mu     sync.RWMutex
	ledger audit.LedgerID
	origin string
	keys   map[protocol.KeyID]*workerKey

	account string // path of the token's account
	jmu     sync.Mutex
	journal *journalWriter
}

// job is a signing request with the time of its arrival.
type job struct {
	protocol.Frame
	arrived time.Time
}

// Main runs a signing worker: open the token, then serve until the socket closes or something fails.
func Main(c *child.Process) error {
	first, err := protocol.ReadFrame(c.Reader)
	if err != nil {
		return err
	}

	var load protocol.LoadRequest
	if err := json.Unmarshal(first.Payload, &load); err != nil || first.Op != protocol.OpLoad {
		return protocol.Faultf(protocol.ExitProtocol, "first frame is not a load request")
	}
	if len(c.Secrets) != 1 {
		return protocol.Faultf(protocol.ExitProtocol, "one secret expected, %d received", len(c.Secrets))
	}
	debug.SetGCPercent(50) // a worker is small and stays so

	// The work is in C. One thread for Go is enough beside it and saves waking others; with many sessions on a remote HSM
	// there will be more (see grow).
	runtime.GOMAXPROCS(1)
	w := &worker{
		child:    c,
		native:   load.Native,
		weak:     load.Weak,
		retryFor: time.Duration(load.RetryMillis) * time.Millisecond,
		out:      make(chan []byte, 256),
		jobs:     make(chan job, 1024),
		failed:   make(chan *protocol.Fault, 1),
		keys:     map[protocol.KeyID]*workerKey{},
	}
	defer func() { w.token.Release() }()

	if err := w.open(load, c.Secrets[0]); err != nil {
		return err
	}

	c.Secrets = nil
	go func() {
		if err := protocol.WriteLoop(c.Conn, w.out, nil); err != nil {
			w.fail(&protocol.Fault{Code: protocol.ExitOK, Err: err})
		}
	}()

	control := make(chan protocol.Frame, 16)
	go func() {
		w.control(first) // loads the first keys; the token is open
		for f := range control {
			w.control(f)
		}
	}()

	go func() {
		for {
			f, err := protocol.ReadFrame(c.Reader)
			if err != nil {
				w.fail(&protocol.Fault{Code: protocol.ExitOK, Err: err}) // the store has gone, or does not want us any more
				return
			}
			if f.Op != protocol.OpSign && f.Op != protocol.OpSignSeveral {
				control <- f
				continue
			}

			w.jobs <- job{f, time.Now()}
			w.grow()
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

// open opens module, token, random source, journal and the first sessions, in this
// order: nothing is asked of a module that is not trusted, and the PIN is given
// only to the enrolled token.
func (w *worker) open(load protocol.LoadRequest, userPIN string) error {
	t, info, err := token.Address{
		Module: load.Module, Reserved: load.Reserved, Label: load.Label, Serial: load.Serial, Others: load.Others, Native: load.Native,
		DeviceSettings: load.DeviceSettings,
	}.Open()
	if err != nil {
		return err
	}
	w.token, w.serial, w.label, w.model = t, t.Serial, info.Label, token.ModelOf(info)
	w.series = token.SeriesOf(t.Module)
	w.account = load.Journal + protocol.AccountSuffix

	a, err := account.Read(w.account)
	if err != nil {
		return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}
	if err := login(t, info, load, userPIN, a.Sealed); err != nil {
		return err
	}
	if a.Retired {
		return &protocol.Fault{Code: protocol.ExitGrant, Err: protocol.ErrRetired}
	}

	err = w.openJournal(load)
	if errors.Is(err, journal.ErrDamaged) {
		return &protocol.Fault{Code: protocol.ExitDamaged, Err: err}
	}
	if err != nil {
		return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}
	if err := w.bindRole(a, load.Role); err != nil {
		return err
	}

	mechanisms, err := t.Module.GetMechanismList(t.Slot)
	if err != nil {
		return token.Classify("C_GetMechanismList", err)
	}
	w.edwards = keyalg.HasEdwards(token.MechanismNumbers(mechanisms), load.Weak) && t.Profile.Has(keyalg.Ed25519)
	if err := w.testRandom(); err != nil {
		return err
	}

	return w.startSessions(cmp.Or(load.Sessions, t.Profile.SigningSessions()), info)
}

func (w *worker) openJournal(load protocol.LoadRequest) (err error) {
	w.journal, err = openJournal(load.Journal, w.serial)
	if err != nil {
		return err
	}
	if load.InParts {
		w.journal.account = w.account
	}
	return w.journal.closePartIfFull() // a large one takes seconds, for which no request should wait
}

// control handles one request other than signing.
func (w *worker) control(f protocol.Frame) {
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
	case protocol.OpRosters:
		w.learnRosters(f)
	case protocol.OpRetire:
		a, err := account.Read(w.account)
		if err == nil && !a.Retired {
			err = a.Append("retired")
		}
		if err != nil {
			w.fail(&protocol.Fault{Code: protocol.ExitJournal, Err: err})
			return
		}
		w.replyJSON(f.ID, struct{}{})
		w.fail(&protocol.Fault{Code: protocol.ExitGrant, Err: protocol.ErrRetired})
	case protocol.OpObjects:
		w.listObjects(f)
	default:
		w.fail(protocol.Faultf(protocol.ExitProtocol, "unknown operation %d", f.Op))
	}
}

// seal writes into the ceremonies' account that genesis is over.
func (w *worker) seal() error {
	a, err := account.Read(w.account)
	if err != nil || a.Sealed {
		return err
	}
	return a.Append("sealed")
}

func (w *worker) reply(id uint64, status byte, payload []byte) {
	b := protocol.NewFrame(id, status, len(payload))
	w.out <- protocol.FinishFrame(append(b, payload...))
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
	w.jmu.Lock()
	defer w.jmu.Unlock()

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

// load makes keys known and pins the ledger.
func (w *worker) load(id uint64, req protocol.LoadRequest) {
	if err := w.pinLedger(req); err != nil {
		w.fail(&protocol.Fault{Code: protocol.ExitProtocol, Err: err})
		return
	}

	bad := map[string]string{}
	for _, p := range req.Keys {
		k, err := w.findKey(p)
		var f *protocol.Fault
		if errors.As(err, &f) {
			w.fail(f)
			return
		}
		if err != nil && p.ID == req.Probe && errors.Is(err, protocol.ErrAbsent) {
			w.fail(protocol.Faultf(protocol.ExitForeign,
				"%w: token %s does not hold the member's probe key: it was reinitialized, or is another one with that serial number; "+
					"if on purpose, remove the member and add it again", protocol.ErrForeign, w.serial))
			return
		}
		if err == nil { // one key, one record of what it signed
			w.mu.RLock()
			for id, other := range w.keys {
				if id != p.ID && other.binding.SPKIHash == k.binding.SPKIHash {
					err = fmt.Errorf("the worker already has this key as %x", id)
				}
			}
			w.mu.RUnlock()
		}
		if err != nil {
			bad[hex.EncodeToString(p.ID[:])] = err.Error()
			w.mu.Lock()
			delete(w.keys, p.ID)
			w.mu.Unlock()
			continue
		}

		w.mu.Lock()
		if old := w.keys[p.ID]; old == nil || !old.same(k) { // one checkpoint key has one record of sizes
			w.keys[p.ID] = k
		}
		w.mu.Unlock()
	}

	w.replyJSON(id, protocol.LoadReply{Status: w.status(), Bad: bad})
}

// bindRole binds the token to a role, permanently: the account of ceremonies keeps it. A token whose role is checkpoint is
// dedicated: it has no other keys.
func (w *worker) bindRole(a *account.Account, role protocol.Role) error {
	if a.Role != "" && protocol.Role(a.Role) != role {
		return protocol.Faultf(protocol.ExitForeign,
			"%w: token %s was bound to role %s, but is now configured with %s; correct hsm.members",
			protocol.ErrForeign, w.serial, a.Role, protocol.RoleText(role))
	}

	w.role = role
	if role == protocol.RoleAll {
		return nil
	}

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
			if p, err := protocol.LabelPurpose(string(v[pkcs11.CKA_LABEL])); err != nil || !role.MayHold(p) {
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

// pinLedger takes ledger id and origin once; they never change in a process.
func (w *worker) pinLedger(req protocol.LoadRequest) error {
	if req.Ledger == "" {
		return nil
	}

	id, err := hex.DecodeString(req.Ledger)
	if err != nil || len(id) != 32 || req.Origin == "" {
		return fmt.Errorf("load request: ledger id or origin is malformed")
	}

	w.mu.Lock()
	defer w.mu.Unlock()

	if w.ledger != (audit.LedgerID{}) && (w.ledger != audit.LedgerID(id) || w.origin != req.Origin) {
		return fmt.Errorf("load request: this worker serves ledger %x", w.ledger[:8])
	}

	w.ledger, w.origin = audit.LedgerID(id), req.Origin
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

// learnRosters accepts rosters from the store, or reports what is wrong with them.
func (w *worker) learnRosters(f protocol.Frame) {
	var c protocol.RosterChain
	if err := json.Unmarshal(f.Payload, &c); err != nil {
		w.fail(protocol.Faultf(protocol.ExitProtocol, "rosters: %v", err))
		return
	}

	w.mu.RLock()
	ledger := w.ledger
	w.mu.RUnlock()
	a, err := account.Read(w.account)
	if err != nil {
		w.fail(&protocol.Fault{Code: protocol.ExitJournal, Err: err})
		return
	}

	learn, err := a.NewRosters(c)
	if err == nil && ledger != (audit.LedgerID{}) && c.Ledger != hex.EncodeToString(ledger[:]) {
		err = fmt.Errorf("%w: the rosters belong to another ledger", admin.ErrNotGranted)
	}
	if err != nil {
		w.reply(f.ID, protocol.StatusRefused, []byte(err.Error()))
		return
	}

	if err := a.RecordRosters(learn); err != nil {
		w.fail(&protocol.Fault{Code: protocol.ExitJournal, Err: err})
		return
	}
	w.replyJSON(f.ID, struct{}{})
}
