package tokentest

import (
	"sync"
	"testing"
	"unsafe"

	"github.com/miekg/pkcs11"
)

// Function is the position of a function in CK_FUNCTION_LIST (PKCS#11 v2.40 §3.6).
type Function int

// The functions that tests replace or count.
const (
	Initialize        Function = 0
	Finalize          Function = 1
	GetInfo           Function = 2
	GetSlotList       Function = 4
	GetTokenInfo      Function = 6
	GetMechanismList  Function = 7
	GetMechanismInfo  Function = 8
	OpenSession       Function = 12
	CloseAllSessions  Function = 14
	Login             Function = 18
	Logout            Function = 19
	CreateObject      Function = 20
	CopyObject        Function = 21
	DestroyObject     Function = 22
	GetAttributeValue Function = 24
	SetAttributeValue Function = 25
	FindObjectsInit   Function = 26
	Encrypt           Function = 30
	SignInit          Function = 42
	Sign              Function = 43
	GenerateKey       Function = 58
	GenerateKeyPair   Function = 59
	WrapKey           Function = 60
	UnwrapKey         Function = 61
	GenerateRandom    Function = 64
)

// Quirks makes the module in this process behave like another device: it refuses calls, or misreports its token and its keys.
type Quirks struct {
	mu         sync.Mutex
	handlers   map[Function]func(Call) pkcs11.Error
	calls      map[Function]int
	attributes map[uint]shownAttribute
}

// shownAttribute is what every object answers for an attribute.
type shownAttribute struct {
	value []byte
	code  pkcs11.Error
}

// quirks belongs to the process, like the module's function list.
var quirks Quirks

// Intercept passes the calls of a module through the returned Quirks until the test ends. It takes the module's CK_FUNCTION_LIST.
func Intercept(t *testing.T, functionList unsafe.Pointer) *Quirks {
	quirks.Reset()
	t.Cleanup(replaceFunctions(functionList))
	return &quirks
}

// Reset removes all quirks, and sets the counts of calls to zero.
func (q *Quirks) Reset() {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.handlers = map[Function]func(Call) pkcs11.Error{GetAttributeValue: q.readAttributes}
	q.calls = map[Function]int{}
	q.attributes = map[uint]shownAttribute{}
}

// Calls returns how often a function was called.
func (q *Quirks) Calls(f Function) int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.calls[f]
}

// Handle replaces a function.
func (q *Quirks) Handle(f Function, handler func(Call) pkcs11.Error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.handlers[f] = handler
}

func (q *Quirks) dispatch(c Call) pkcs11.Error {
	q.mu.Lock()
	q.calls[c.function]++
	handler := q.handlers[c.function]
	q.mu.Unlock()

	if handler == nil {
		return c.Pass()
	}
	return handler(c)
}

// Answer makes a function do nothing but return a code.
func (q *Quirks) Answer(f Function, code pkcs11.Error) { q.AnswerAfter(f, 0, code) }

// AnswerAfter is [Quirks.Answer] for a function that first works for some more calls.
func (q *Quirks) AnswerAfter(f Function, working int, code pkcs11.Error) {
	last := q.Calls(f) + working
	q.Handle(f, func(c Call) pkcs11.Error {
		if q.Calls(f) <= last {
			return c.Pass()
		}
		return code
	})
}

// AnswerFirst is [Quirks.Answer] for a function that works again after some calls.
func (q *Quirks) AnswerFirst(f Function, calls int, code pkcs11.Error) {
	last := q.Calls(f) + calls
	q.Handle(f, func(c Call) pkcs11.Error {
		if q.Calls(f) <= last {
			return code
		}
		return c.Pass()
	})
}

// ShowFlags adds flags to those of every token.
func (q *Quirks) ShowFlags(flags uint) {
	const flagsAt = 96 // in CK_TOKEN_INFO
	q.Handle(GetTokenInfo, func(c Call) pkcs11.Error {
		code := c.Pass()
		*(*uint)(unsafe.Add(c.pointer(1), flagsAt)) |= flags
		return code
	})
}

// ShowMechanisms replaces the list of mechanisms.
func (q *Quirks) ShowMechanisms(numbers ...uint) {
	q.Handle(GetMechanismList, func(c Call) pkcs11.Error {
		output(c.pointer(1), (*uint)(c.pointer(2)), numbers)
		return pkcs11.CKR_OK
	})
}

// ShowKeySizes gives every mechanism a range of key sizes.
func (q *Quirks) ShowKeySizes(least, most uint) {
	q.Handle(GetMechanismInfo, func(c Call) pkcs11.Error {
		*(*[3]uint)(c.pointer(2)) = [3]uint{least, most}
		return pkcs11.CKR_OK
	})
}

// ShowRandom makes the random source return some blocks in turn.
func (q *Quirks) ShowRandom(blocks ...[]byte) {
	first := q.Calls(GenerateRandom) + 1
	q.Handle(GenerateRandom, func(c Call) pkcs11.Error {
		copy(c.Bytes(1), blocks[(q.Calls(GenerateRandom)-first)%len(blocks)])
		return pkcs11.CKR_OK
	})
}

// ShowOutput makes C_Sign or C_WrapKey, whose last two arguments are a buffer and its length, return some bytes.
func (q *Quirks) ShowOutput(f Function, bytes []byte) {
	buffer := map[Function]int{Sign: 3, WrapKey: 4}[f]
	q.Handle(f, func(c Call) pkcs11.Error {
		if f == Sign {
			// The real call ends the operation, so it needs a buffer of its own size.
			if code := c.Pass(); code != pkcs11.CKR_OK || c.pointer(buffer) == nil {
				return code
			}
		}
		output(c.pointer(buffer), (*uint)(c.pointer(buffer+1)), bytes)
		return pkcs11.CKR_OK
	})
}

// ShowAttribute makes every object show a value for an attribute.
func (q *Quirks) ShowAttribute(attribute uint, value any) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.attributes[attribute] = shownAttribute{value: pkcs11.NewAttribute(attribute, value).Value}
}

// RefuseAttribute makes every read of an attribute fail with a code.
func (q *Quirks) RefuseAttribute(attribute uint, code pkcs11.Error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.attributes[attribute] = shownAttribute{code: code}
}

// attribute is CK_ATTRIBUTE.
type attribute struct {
	kind   uint
	value  unsafe.Pointer
	length uint
}

// readAttributes is C_GetAttributeValue. It asks the module for each attribute that has no quirk.
func (q *Quirks) readAttributes(c Call) pkcs11.Error {
	q.mu.Lock()
	defer q.mu.Unlock()

	template := unsafe.Slice((*attribute)(c.pointer(2)), c.arguments[3])
	for i := range template {
		a := &template[i]
		shown, hasQuirk := q.attributes[a.kind]
		if hasQuirk {
			output(a.value, &a.length, shown.value)
		} else {
			c.arguments[2] = uintptr(unsafe.Pointer(a))
			c.arguments[3] = 1
			shown.code = c.Pass()
		}

		if shown.code != pkcs11.CKR_OK {
			return shown.code
		}
	}
	return pkcs11.CKR_OK
}

// output returns a list as PKCS#11 v2.40 §5.2 describes: without a buffer, it gives only the length.
func output[T any](buffer unsafe.Pointer, length *uint, list []T) {
	if buffer != nil {
		copy(unsafe.Slice((*T)(buffer), *length), list)
	}
	*length = uint(len(list))
}
