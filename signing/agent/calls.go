package agent

import (
	"bufio"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

	"chancery/internal/p11object"
)

// function answers one call. An error of type ckr or *failure is what the program gets; any other error ends the connection.
type function struct {
	takes, gives string // signatures of the fields
	do           handler
}

// functions are the PKCS #11 functions that are served, by their numbers in the protocol (rpc-message.h). The others return
// CKR_FUNCTION_NOT_SUPPORTED.
var functions = map[uint32]function{
	1:  {"ayyay", "", (*client).initialize},
	2:  {"", "", func(*client, *reader, *answer) error { return nil }}, // C_Finalize
	3:  {"", "vsusv", (*client).info},
	4:  {"yfu", "au", (*client).slots},
	5:  {"u", "ssuvv", (*client).slotInfo},
	6:  {"u", "ssssuuuuuuuuuuuvvs", (*client).tokenInfo},
	7:  {"ufu", "au", (*client).mechanisms},
	8:  {"uu", "uuu", (*client).mechanismInfo},
	10: {"uu", "u", (*client).openSession},
	11: {"u", "", (*client).closeSession},
	12: {"u", "", (*client).closeSessions},
	13: {"u", "uuuu", (*client).sessionInfo},
	18: {"uuay", "", (*client).login},
	19: {"u", "", (*client).logout},
	20: {"uaA", "u", managing("created", createObject)},
	21: {"uuaA", "u", managing("copied", copyObject)},
	22: {"uu", "", managing("destroyed", destroyObject)},
	23: {"uu", "u", (*client).objectSize},
	24: {"uufA", "aAu", (*client).attributeValues},
	25: {"uuaA", "", managing("changed", setAttributes)},
	26: {"uaA", "", (*client).findInit},
	27: {"ufu", "au", (*client).find},
	28: {"u", "", (*client).findFinal},
	29: {"uMu", "", beginning(p11object.Encrypt, unsupported)},
	30: {"uayfy", "ay", continuing(p11object.Encrypt, input|output|last, unsupported)},
	31: {"uayfy", "ay", continuing(p11object.Encrypt, input|output, unsupported)},
	32: {"ufy", "ay", continuing(p11object.Encrypt, output|last, unsupported)},
	33: {"uMu", "", beginning(p11object.Decrypt, (*client).decryptInit)},
	34: {"uayfy", "ay", continuing(p11object.Decrypt, input|output|last, (*client).decrypt)},
	35: {"uayfy", "ay", continuing(p11object.Decrypt, input|output, unsupported)},
	36: {"ufy", "ay", continuing(p11object.Decrypt, output|last, unsupported)},
	42: {"uMu", "", beginning(p11object.Sign, (*client).signInit)},
	43: {"uayfy", "ay", continuing(p11object.Sign, input|output|last, (*client).sign)},
	44: {"uay", "", continuing(p11object.Sign, input, (*client).signUpdate)},
	45: {"ufy", "ay", continuing(p11object.Sign, output|last, (*client).signFinal)},
	48: {"uMu", "", beginning(p11object.Verify, unsupported)},
	49: {"uayay", "", continuing(p11object.Verify, input|signature|last, unsupported)},
	50: {"uay", "", continuing(p11object.Verify, input, unsupported)},
	51: {"uay", "", continuing(p11object.Verify, signature|last, unsupported)},
	58: {"uMaA", "u", managing("generated", generateKey)},
	63: {"uay", "", (*client).seedRandom},
	64: {"ufy", "ay", (*client).random},
	67: {"uu", "", cancelOperations},
}

// answer executes a request.
func (c *client) answer(q request) ([]byte, error) {
	f, served := functions[q.call]
	var a answer
	var err error

	switch {
	case !served:
		err = ckrFunctionNotSupported
	case q.signature != f.takes:
		return nil, fmt.Errorf("call %d with fields %.100q; %q are expected", q.call, q.signature, f.takes)
	default:
		err = f.do(c, &q.fields, &a)
		if short := q.fields.err(); short != nil {
			return nil, short
		}
	}

	if q.tooLong {
		c.log.Warn("a call carries too much data; pass it in parts", "limit", p11object.MaxMessage)
		err = ckrDataLenRange
	}
	if err == nil {
		return a.frame(q.id, q.call, f.gives), nil
	}

	code, known := codeOf(err)
	if !known {
		return nil, err
	}

	return errorAnswer(q.id, code), nil
}

// errorAnswer returns the answer to a call that failed.
func errorAnswer(id uint32, code ckr) []byte {
	var a answer
	a.number(uint64(code))
	return a.frame(id, 0, "u")
}

// serve answers until the client disconnects.
func (c *client) serve() error {
	var version [1]byte
	if _, err := io.ReadFull(c.conn, version[:]); err != nil {
		return ignoreEnd(err)
	}
	version[0] = min(version[0], protocol)
	if _, err := c.conn.Write(version[:]); err != nil {
		return err
	}

	for calls := bufio.NewReader(c.conn); ; {
		q, err := readRequest(calls)
		if err != nil {
			return ignoreEnd(err)
		}

		a, err := c.answer(q)
		if err != nil || c.ctx.Err() != nil { // a call that the end of the agent cut short is left for a relay to repeat
			return err
		}
		if _, err := c.conn.Write(a); err != nil {
			return err
		}
	}
}

// ignoreEnd ignores the error from a client that disconnects between requests.
func ignoreEnd(err error) error {
	if err == io.EOF {
		return nil
	}
	return err
}

// handshake is the greeting that p11-kit's client sends first.
const handshake = "PRIVATE-GNOME-KEYRING-PKCS11-PROTOCOL-V-1"

func (c *client) initialize(in *reader, _ *answer) error {
	said := string(in.array())
	in.readByte()
	in.array() // settings for a module
	if said != handshake {
		return errors.New("the peer is not p11-kit")
	}
	return nil
}

// The one slot and its token.
const (
	slotID   = 1
	maker    = "Chancery"
	infinite = 0          // CK_EFFECTIVELY_INFINITE
	unknown  = ^uint64(0) // CK_UNAVAILABLE_INFORMATION
)

var (
	cryptoki  = [2]byte{2, 40}
	noVersion = [2]byte{}
)

func (c *client) info(_ *reader, a *answer) error {
	a.version(cryptoki)
	a.text(maker, 32)
	a.number(0)
	a.text("chancery agent", 32)
	a.version(noVersion)
	return nil
}

func (c *client) slots(in *reader, a *answer) error {
	in.readByte() // only slots with a token, or all
	a.numbers([]uint64{slotID}, in.number32())
	return nil
}

func (c *client) slotInfo(in *reader, a *answer) error {
	const present, hardware = 0x1, 0x4
	a.text("Keys of the cluster", 64)
	a.text(maker, 32)
	a.number(present | hardware)
	a.version(noVersion)
	a.version(noVersion)
	return slot(in)
}

// slot reads the number of the slot.
func slot(in *reader) error {
	if in.number() != slotID {
		return ckrSlotIDInvalid
	}
	return nil
}

func (c *client) tokenInfo(in *reader, a *answer) error {
	const hasRandom, writeProtected, initialized = 0x1, 0x2, 0x400
	flags := uint64(writeProtected | initialized)
	if c.agent.Family != nil {
		flags = hasRandom | initialized
	}

	a.text("chancery", 32)
	a.text(maker, 32)
	a.text("agent", 16)
	a.text("1", 16)
	a.number(flags)

	// sessions, length of PINs, memory
	for _, n := range []uint64{infinite, unknown, infinite, unknown, 0, 0, unknown, unknown, unknown, unknown} {
		a.number(n)
	}

	a.version(noVersion)
	a.version(noVersion)
	a.text("", 16) // there is no clock
	return slot(in)
}

func (c *client) mechanisms(in *reader, a *answer) error {
	err := slot(in)
	list := make([]uint64, len(mechanisms))
	for i, m := range mechanisms {
		list[i] = uint64(m.number)
	}

	list = append(list, ckmRSAOAEP)
	if c.agent.Family != nil {
		for _, number := range slices.Concat(slices.Sorted(maps.Keys(generates)), slices.Sorted(maps.Keys(modes))) {
			list = append(list, uint64(number))
		}
	}

	a.numbers(list, in.number32())
	return err
}

func (c *client) mechanismInfo(in *reader, a *answer) error {
	const hardware, signs, primeField, namedCurve, uncompressed = 0x1, 0x800, 0x100000, 0x800000, 0x1000000
	err := slot(in)
	const decrypts = 0x200
	number := in.number()
	if c.agent.Family != nil && number <= math.MaxUint32 && secretMechanismInfo(uint32(number), a) {
		return err
	}

	switch m, known := mechanismOf(number); {
	case number == ckmRSAOAEP, number == ckmRSAPKCS:
		a.number(2048)
		a.number(8192)
		a.number(hardware | decrypts | map[bool]uint64{true: signs}[known])
	case !known:
		return ckrMechanismInvalid
	case m.padding == ecdsaPlain:
		a.number(256)
		a.number(521)
		a.number(hardware | signs | primeField | namedCurve | uncompressed)
	default:
		a.number(2048)
		a.number(8192)
		a.number(hardware | signs)
	}

	return err
}

func (c *client) seedRandom(in *reader, _ *answer) error {
	if _, err := c.session(in); err != nil {
		return err
	}
	return ckrRandomSeedNotSupported
}

// random answers from the kernel of this machine.
func (c *client) random(in *reader, a *answer) error {
	_, err := c.session(in)
	n, _ := in.buffer()
	if n > p11object.MaxMessage {
		return ckrArgumentsBad
	}
	value := make([]byte, n)
	rand.Read(value)
	a.array(value, n)
	return err
}

const ckfRWSession = 0x2

// maxSessions bounds the sessions that one client has open.
const maxSessions = 1024

// session is the state of a PKCS #11 session: an object search, and an operation of each kind.
type session struct {
	handle     uint64
	flags      uint64
	searching  bool
	found      []uint64
	signing    *operation
	decrypting *decryption
	symmetric  map[p11object.Flag]*symmetric // by action
}

func (c *client) openSession(in *reader, a *answer) error {
	const serial = 0x4
	err := slot(in)
	flags := in.number()
	switch {
	case err != nil:
		return err
	case flags&serial == 0:
		return ckrSessionParallel
	case len(c.sessions) == maxSessions:
		return ckrSessionCount
	}

	c.last++
	c.sessions[c.last] = &session{handle: c.last, flags: flags, symmetric: map[p11object.Flag]*symmetric{}}
	a.number(c.last)
	return nil
}

// session reads a session handle.
func (c *client) session(in *reader) (*session, error) {
	if s := c.sessions[in.number()]; s != nil {
		return s, nil
	}
	return &session{}, ckrSessionInvalid
}

func (c *client) closeSession(in *reader, _ *answer) error {
	handle := in.number()
	if c.sessions[handle] == nil {
		return ckrSessionInvalid
	}
	delete(c.sessions, handle)
	c.dropObjects()
	return nil
}

func (c *client) closeSessions(in *reader, _ *answer) error {
	if err := slot(in); err != nil {
		return err
	}
	clear(c.sessions)
	c.dropObjects()
	return nil
}

func (c *client) sessionInfo(in *reader, a *answer) error {
	const reading, writing = 1, 3 // CKS_RO_USER_FUNCTIONS, CKS_RW_USER_FUNCTIONS
	s, err := c.session(in)
	a.number(slotID)

	if c.agent.Family != nil && s.flags&ckfRWSession != 0 {
		a.number(writing)
		a.number(s.flags)
	} else {
		a.number(reading)
		a.number(s.flags &^ ckfRWSession)
	}

	a.number(0)
	return err
}

// login ignores the PIN, because the kernel has already identified the user. It exists for programs that are configured to
// log in.
func (c *client) login(in *reader, _ *answer) error {
	_, err := c.session(in)
	in.number()
	in.array()
	return err
}

func (c *client) logout(in *reader, _ *answer) error {
	_, err := c.session(in)
	return err
}

// object finds an object by its handle.
func (c *client) object(handle uint64) (*object, error) {
	for i := range c.objects {
		if c.objects[i].handle == handle {
			return &c.objects[i], nil
		}
	}

	o := c.temporary[handle]
	if o == nil && c.reachesFamily() {
		o = c.agent.Family.object(handle)
	}
	if o == nil {
		return nil, ckrObjectInvalid
	}

	return o, nil
}

// objectSize is C_GetObjectSize. The objects take no memory of a token, so their size is not available.
func (c *client) objectSize(in *reader, a *answer) error {
	if _, err := c.session(in); err != nil {
		return err
	}
	if _, err := c.object(in.number()); err != nil {
		return err
	}

	a.number(unknown)
	return nil
}

// maxRequested is more attributes than PKCS #11 has. Without it, a client that repeats one would get its value each time:
// hundreds of megabytes for one request.
const maxRequested = 256

func (c *client) attributeValues(in *reader, a *answer) error {
	if _, err := c.session(in); err != nil {
		return err
	}

	o, err := c.object(in.number())
	if err != nil {
		return err
	}

	list := in.attributeRequests(0)
	if len(list) > maxRequested {
		return ckrArgumentsBad
	}
	if o, err = answering(c, o, list); err != nil {
		c.log.Warn("not read", "err", err)
		return serverFailure(err)
	}

	o.writeAttributes(a, list)
	return nil
}

func (c *client) findInit(in *reader, _ *answer) error {
	s, err := c.session(in)
	if err != nil {
		return err
	}

	template := in.attributes(0)
	if s.found, err = findMembers(c, template); err != nil {
		c.log.Warn("not searched", "err", err)
		return serverFailure(err)
	}

	s.searching = true
	for i := range c.objects {
		if c.objects[i].matches(template) {
			s.found = append(s.found, c.objects[i].handle)
		}
	}

	return nil
}

func (c *client) find(in *reader, a *answer) error {
	s, err := c.session(in)
	if err == nil && !s.searching {
		err = ckrNotInitialized
	}
	n := min(uint64(in.number32()), uint64(len(s.found)))
	a.numbers(s.found[:n], uint32(n))
	s.found = slices.Clone(s.found[n:])
	return err
}

func (c *client) findFinal(in *reader, _ *answer) error {
	s, err := c.session(in)
	s.searching, s.found = false, nil
	return err
}
