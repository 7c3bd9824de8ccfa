package agent

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/aes"
	"crypto/subtle"
	"errors"
	"fmt"
	"slices"

	"chancery/internal/p11object"
)

// Mechanisms of AES (PKCS #11 v2.40, pkcs11t.h).
const (
	ckmAESCBC    = 0x1082
	ckmAESCBCPad = 0x1085
	ckmAESGCM    = 0x1087
)

// modes are the mechanisms of secret keys.
var modes = map[uint32]p11object.Mode{
	ckmAESCBC: p11object.CBC, ckmAESCBCPad: p11object.CBC, ckmAESGCM: p11object.GCM,
	// CKM_SHA_1_HMAC …
	0x221: hmacWith(crypto.SHA1), 0x256: hmacWith(crypto.SHA224), 0x251: hmacWith(crypto.SHA256),
	0x261: hmacWith(crypto.SHA384), 0x271: hmacWith(crypto.SHA512),
}

func hmacWith(h crypto.Hash) p11object.Mode { return p11object.Mode(h.String()) }

// symmetric is an operation with a secret key. CBC goes to the server part by part, as programs expect their output at once; the
// others go whole.
type symmetric struct {
	key     *member
	next    p11object.Use // its Data is the input that is held back; for CBC, its IV is the last block of ciphertext
	padded  bool
	inParts bool // the operation has taken a part
}

// handler serves a call.
type handler = func(*client, *reader, *answer) error

// unsupported looks at the session first, because programs open a new session only after CKR_SESSION_HANDLE_INVALID.
func unsupported(c *client, in *reader, _ *answer) error {
	if _, err := c.session(in); err != nil {
		return err
	}
	return ckrFunctionNotSupported
}

// beginning serves C_EncryptInit and its like. Calls for other keys go to another handler.
func beginning(action p11object.Flag, other handler) handler {
	return func(c *client, in *reader, a *answer) error {
		fields := *in
		s, _ := c.session(&fields) // the other handler refuses a wrong one
		number := fields.number32()
		parameters := fields.consume(uint64(max(0, len(fields.rest)-8)))
		o, _ := c.object(fields.number())
		_, active := s.symmetric[action]
		delete(s.symmetric, action)

		_, ofSecretKeys := modes[number]
		switch {
		case number == cancel && active:
			return nil
		case s.symmetric == nil || c.agent.Family == nil || !ofSecretKeys && (o == nil || o.member == nil):
			return other(c, in, a)
		}

		s.cancel(action)
		op, err := newSymmetric(o, action, number, parameters)
		if err == nil {
			err = c.checkMemory(len(op.next.AAD))
		}
		if err != nil {
			c.log.Warn("not begun", "action", action, "err", err)
			return err
		}

		s.symmetric[action] = op
		return nil
	}
}

func newSymmetric(o *object, action p11object.Flag, number uint32, parameters []byte) (*symmetric, error) {
	mode, known := modes[number]
	use := p11object.Use{Action: action, Mode: mode}
	ciphers := action == p11object.Encrypt || action == p11object.Decrypt
	switch {
	case o == nil || o.member == nil || o.member.Kind == p11object.Data:
		return nil, &failure{ckrKeyInvalid, errors.New("the handle is not that of a secret key which the user may use")}
	case !known || ciphers != (use.Kind() == p11object.AES):
		return nil, &failure{ckrMechanismInvalid, fmt.Errorf("the mechanism %#x is not supported for this", number)}
	case use.Kind() != o.member.Kind:
		return nil, &failure{ckrKeyTypeInconsistent, fmt.Errorf("%q is an %s key", o.member.Label, o.member.Kind)}
	case !o.member.Allows(action):
		return nil, &failure{ckrKeyFunctionNotPermitted, fmt.Errorf("%q was generated without this permission", o.member.Label)}
	}

	if ciphers {
		readAESParameters(parameters, &use)
	}
	if err := use.Check(); err != nil {
		return nil, &failure{ckrMechanismParamInvalid, err}
	}

	return &symmetric{key: o.member, next: use, padded: number == ckmAESCBCPad}, nil
}

// readAESParameters reads an IV or CK_GCM_PARAMS, after the presence byte of newer clients. What is missing stays empty.
func readAESParameters(parameters []byte, into *p11object.Use) {
	in := reader{rest: bytes.TrimPrefix(parameters, []byte{1})}
	into.IV = bytes.Clone(in.readBytes())
	if into.Mode != p11object.GCM {
		return
	}
	in.number() // ulIvBits, which is to be ignored (PKCS #11 v3.0 curr §2.13.5)
	into.AAD = bytes.Clone(in.readBytes())
	if bits := in.number(); bits%8 == 0 && bits <= 128 {
		into.TagSize = int(bits / 8)
	}
}

// fields says what a call of an operation carries, and whether it is the last.
type fields uint8

const (
	input fields = 1 << iota
	signature
	output
	last
)

// continuing serves C_Encrypt, C_EncryptUpdate, C_EncryptFinal and their like.
func continuing(action p11object.Flag, has fields, other handler) handler {
	return func(c *client, in *reader, a *answer) error {
		rest := *in
		s, _ := c.session(&rest) // the other handler refuses a wrong one
		op := s.symmetric[action]
		if op == nil {
			err := other(c, in, a)
			if errors.Is(err, ckrFunctionNotSupported) && c.agent.Family != nil {
				return ckrNotInitialized
			}
			return err
		}

		*in = rest
		goesOn, err := op.step(c, has, in, a)
		if !goesOn {
			delete(s.symmetric, action)
		}
		if err == nil {
			return nil
		}

		c.log.Warn("failed", "action", action, "label", op.key.Label, "err", err)
		if action == p11object.Verify && errors.Is(err, ErrCiphertext) {
			return ckrSignatureInvalid
		}

		return serverFailure(err)
	}
}

// step serves one call. A call that asks for the size, or has too small a buffer, changes nothing (PKCS #11 v2.40 §5.2).
func (op *symmetric) step(c *client, has fields, in *reader, a *answer) (goesOn bool, err error) {
	var part []byte
	if has&input != 0 {
		part = in.array()
	}

	use := op.next
	if has&signature != 0 {
		use.MAC = in.array()
	}

	room, asksSize := uint32(0), false
	if has&output != 0 {
		room, asksSize = in.buffer()
	}
	if err := in.err(); err != nil {
		return false, err
	}

	final := has&last != 0
	if final && has&input != 0 && op.inParts {
		return false, errBegunInParts
	}

	var held []byte
	if use.Data, held, err = op.split(part, final); err != nil {
		return false, err
	}

	if !final && use.Mode != p11object.CBC {
		if err := c.checkMemory(len(part)); err != nil {
			return false, err
		}
	}

	least, most := op.sizes(len(use.Data), final)
	if asksSize || int(room) < least {
		a.length(most)
		return true, nil
	}

	result, err := op.compute(c, use, final)
	if err != nil {
		return false, err
	}

	if has&output != 0 {
		a.array(result, room)
	}
	if int(room) < len(result) {
		return true, nil
	}

	op.advance(use.Data, result, held)
	return !final, nil
}

// split returns what goes to the server now, padded if that is due, and what is held back.
func (op *symmetric) split(part []byte, final bool) (now, held []byte, err error) {
	all := append(op.next.Data, part...) // what is held back stays as it is
	decrypts := op.next.Action == p11object.Decrypt
	badLength := ckrDataLenRange
	if decrypts {
		badLength = ckrEncryptedDataLenRange
	}

	n := len(all)
	switch isCBC := op.next.Mode == p11object.CBC; {
	case n > op.next.MaxData():
		return nil, nil, &failure{badLength, fmt.Errorf("a message has at most %d bytes", p11object.MaxMessage)}
	case !final && !isCBC:
		n = 0
	case !final && op.padded && decrypts: // the last block has the padding
		n = max(0, n-1) / aes.BlockSize * aes.BlockSize
	case !final:
		n -= n % aes.BlockSize
	case op.padded && !decrypts: // RFC 5652 §6.3
		padding := aes.BlockSize - n%aes.BlockSize
		return slices.Concat(all, bytes.Repeat([]byte{byte(padding)}, padding)), nil, nil
	case isCBC && n%aes.BlockSize != 0, op.padded && n == 0, decrypts && n < op.next.TagSize:
		return nil, nil, &failure{badLength, errors.New("the data does not end with a whole block or tag")}
	}

	return all[:n:n], all[n:], nil
}

// sizes bounds the output for some input. The bounds differ only where padding is removed.
func (op *symmetric) sizes(n int, final bool) (least, most int) {
	switch {
	case !final, op.next.Mode == p11object.CBC && op.next.Action == p11object.Encrypt:
	case op.next.Action == p11object.Sign:
		n = op.next.Mode.Hash().Size()
	case op.next.Action == p11object.Verify:
		n = 0
	case op.next.Action == p11object.Encrypt:
		n += op.next.TagSize
	case op.padded:
		return n - aes.BlockSize, n
	default:
		n -= op.next.TagSize
	}

	return n, n
}

func (op *symmetric) compute(c *client, use p11object.Use, final bool) ([]byte, error) {
	if len(use.Data) == 0 && (!final || use.Mode == p11object.CBC) {
		return nil, nil
	}

	result, err := c.agent.Family.use(c.ctx, op.key, use)
	if err != nil {
		return nil, err
	}

	c.log.Debug("used", "action", use.Action, "label", op.key.Label)
	if _, most := op.sizes(len(use.Data), final); len(result) != most {
		return nil, fmt.Errorf("the server answered with %d bytes, not %d", len(result), most)
	}
	if final && op.padded && use.Action == p11object.Decrypt {
		return unpad(result)
	}

	return result, nil
}

// unpad looks at the whole last block, so that its time does not say where the padding is wrong.
func unpad(padded []byte) ([]byte, error) {
	n := int(padded[len(padded)-1])
	good := subtle.ConstantTimeLessOrEq(1, n) & subtle.ConstantTimeLessOrEq(n, aes.BlockSize)
	for i := 1; i <= aes.BlockSize; i++ {
		good &= subtle.ConstantTimeLessOrEq(n+1, i) | subtle.ConstantTimeByteEq(padded[len(padded)-i], byte(n))
	}
	if good == 0 {
		return nil, fmt.Errorf("%w: the padding is wrong, so probably the key", ErrCiphertext)
	}
	return padded[:len(padded)-n], nil
}

// advance chains CBC to the next part.
func (op *symmetric) advance(sent, result, held []byte) {
	op.inParts = true
	op.next.Data = held
	if len(sent) > 0 { // otherwise the few bytes would keep the whole part in memory
		op.next.Data = bytes.Clone(held)
	}

	ciphertext := sent
	if op.next.Action == p11object.Encrypt {
		ciphertext = result
	}
	if op.next.Mode == p11object.CBC && len(ciphertext) > 0 {
		op.next.IV = bytes.Clone(ciphertext[len(ciphertext)-aes.BlockSize:])
	}
}

// cancel ends the operation of an action, with whichever key.
func (s *session) cancel(action p11object.Flag) {
	delete(s.symmetric, action)
	if action == p11object.Sign {
		s.signing = nil
	}
	if action == p11object.Decrypt {
		s.decrypting = nil
	}
}

// cancelOperations is C_SessionCancel (PKCS #11 v3.0 §5.6.5), by which newer versions of Java end an operation.
func cancelOperations(c *client, in *reader, _ *answer) error {
	const ckfFindObjects = 0x40
	s, err := c.session(in)
	flags := in.number()
	for action, flag := range ckfOf {
		if flags&flag != 0 {
			s.cancel(action)
		}
	}

	if flags&ckfFindObjects != 0 {
		s.searching = false
	}

	return err
}

// ckfOf has the flags by which mechanisms and C_SessionCancel name operations.
var ckfOf = map[p11object.Flag]uint64{p11object.Encrypt: 0x100, p11object.Decrypt: 0x200, p11object.Sign: 0x800, p11object.Verify: 0x2000}

// secretMechanismInfo writes CK_MECHANISM_INFO, and reports whether the mechanism is for secret keys. It does not claim hardware.
func secretMechanismInfo(number uint32, a *answer) bool {
	const ckfGenerate = 0x8000
	mode, uses := modes[number]
	kind, makes := generates[number]
	if !uses && !makes {
		return false
	}

	smallest, largest := uint64(16), uint64(32)
	flags := ckfOf[p11object.Encrypt] | ckfOf[p11object.Decrypt]
	if cmp.Or(kind, p11object.Use{Mode: mode}.Kind()) == p11object.HMAC {
		largest = 128
		flags = ckfOf[p11object.Sign] | ckfOf[p11object.Verify]
	}
	if makes {
		flags = ckfGenerate
	}
	if kind == p11object.HMAC { // this mechanism counts bits (PKCS #11 v2.40 curr §2.7.3)
		smallest, largest = 8*smallest, 8*largest
	}

	a.number(smallest)
	a.number(largest)
	a.number(flags)
	return true
}
