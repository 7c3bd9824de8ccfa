package agent

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"chancery/internal/p11object"
)

// Mechanisms that generate keys (PKCS #11 v2.40, pkcs11t.h).
var generates = map[uint32]p11object.Kind{0x1080: p11object.AES, 0x350: p11object.HMAC} // CKM_AES_KEY_GEN, CKM_GENERIC_SECRET_KEY_GEN

// Bounds on the sessions of one client.
const (
	maxSessionObjects = 10_000
	maxHeld           = 32 << 20 // bytes of values, and of input that waits for the last call of its operation
)

// managing serves a call that changes objects. It reads the session, and logs why the call fails.
func managing(what string, do func(*client, *session, *reader, *answer) error) handler {
	return func(c *client, in *reader, a *answer) error {
		if c.agent.Family == nil {
			return unsupported(c, in, a)
		}

		s, err := c.session(in)
		if err == nil {
			err = c.mayUse(c.agent.Family.Name)
		}
		if err == nil {
			err = do(c, s, in, a)
		}
		if err != nil {
			c.log.Warn("not "+what, "family", c.agent.Family.Name, "err", err)
			return serverFailure(err)
		}

		return nil
	}
}

// template reads the last field of a request. It fails if the request was cut short, so that no object is made from a part of it.
func (r *reader) template() ([]attributeValue, error) {
	template := r.attributes(0)
	return template, r.err()
}

func generateKey(c *client, s *session, in *reader, a *answer) error {
	kind, known := generates[in.number32()]
	if !known {
		return ckrMechanismInvalid
	}
	if len(in.rest) >= 4 && binary.BigEndian.Uint32(in.rest) == absentLength { // no parameters, as p11-kit before 0.25.6 says it
		in.number32()
	}
	return makeObject(c, s, draft{Kind: kind}, in, a)
}

func createObject(c *client, s *session, in *reader, a *answer) error {
	peek := *in
	if class, named := classOf(peek.attributes(0)); !named || class != ckoData {
		return &failure{ckrAttributeValueInvalid, errors.New("only data objects can be created; keys are generated, and never imported")}
	}
	return makeObject(c, s, draft{Kind: p11object.Data}, in, a)
}

func makeObject(c *client, s *session, d draft, in *reader, a *answer) error {
	template, err := in.template()
	if err != nil {
		return err
	}
	if err := d.apply(template); err != nil {
		return err
	}

	var o *object
	if d.onToken {
		o, err = keep(c, s, d)
	} else {
		o, err = addToSession(c, s, d)
	}
	if err != nil {
		return err
	}

	a.number(o.handle)
	return nil
}

// checkWrites refuses to change the token in a session without CKF_RW_SESSION.
func (s *session) checkWrites() error {
	if s.flags&ckfRWSession == 0 {
		return &failure{ckrSessionReadOnly, errors.New("the session is read-only")}
	}
	return nil
}

func keep(c *client, s *session, d draft) (*object, error) {
	if err := s.checkWrites(); err != nil {
		return nil, err
	}
	o, err := c.agent.Family.create(c.ctx, d.Attributes, d.value)
	if err != nil {
		return nil, fmt.Errorf("%.200q: %w", d.Label, err)
	}
	c.log.Info("stored", "family", c.agent.Family.Name, "kind", d.Kind, "label", d.Label)
	return o, nil
}

// addToSession draws the handle, so that a handle that a program has from an earlier agent does not come to mean another key.
func addToSession(c *client, s *session, d draft) (*object, error) {
	if len(c.temporary) >= maxSessionObjects {
		return nil, &failure{ckrDeviceMemory, fmt.Errorf("the sessions of this process have %d objects", maxSessionObjects)}
	}
	if err := c.checkMemory(len(d.value)); err != nil {
		return nil, err
	}

	m := &member{Attributes: d.Attributes, owner: s, value: d.value}
	if d.Kind != p11object.Data {
		m.session = &p11object.SessionKey{Seed: make([]byte, p11object.SeedSize), Kind: d.Kind, Size: d.Size}
		rand.Read(m.session.Seed)
	}

	for {
		var random [4]byte
		rand.Read(random[:])
		handle := uint64(binary.BigEndian.Uint32(random[:])>>1 | 1)
		if _, err := c.object(handle); err != nil {
			c.temporary[handle] = newMember(handle, m)
			return c.temporary[handle], nil
		}
	}
}

// checkMemory refuses to hold more bytes for a client that has reached its share.
func (c *client) checkMemory(more int) error {
	if more == 0 {
		return nil
	}

	for _, o := range c.temporary {
		more += len(o.member.value)
	}

	for _, s := range c.sessions {
		for _, op := range s.symmetric {
			more += len(op.next.Data) + len(op.next.AAD)
		}
	}

	if more > maxHeld {
		return &failure{ckrDeviceMemory, fmt.Errorf("the unfinished operations of this process would hold more than %d bytes", maxHeld)}
	}

	return nil
}

// dropObjects destroys the objects of sessions that are closed.
func (c *client) dropObjects() {
	maps.DeleteFunc(c.temporary, func(_ uint64, o *object) bool { return c.sessions[o.member.owner.handle] == nil })
}

// readMember reads the handle of an object that programs manage.
func readMember(c *client, in *reader) (*object, error) {
	o, err := c.object(in.number())
	if err != nil {
		return nil, err
	}
	if o.member == nil {
		return nil, &failure{ckrActionProhibited, errors.New("officers manage the keys of the cluster")}
	}
	return o, nil
}

// copyObject puts a session's key on the token, which is how Java's keystore stores a key that it has generated. The key gets its
// value from its label, so this works only before the first use.
func copyObject(c *client, s *session, in *reader, a *answer) error {
	o, err := readMember(c, in)
	if err != nil {
		return err
	}

	template, err := in.template()
	if err != nil {
		return err
	}

	m := o.member
	d := draft{Attributes: m.Attributes}
	if err := d.apply(template); err != nil {
		return err
	}

	unused := m.session != nil && m.Key == "" && m.session.Version == 0
	if !unused || !m.Allows(p11object.Copyable) || !d.onToken || d.Size != m.Size {
		return &failure{ckrActionProhibited, errors.New("only a session's key can be copied: once, to the token, and before it is used")}
	}

	kept, err := keep(c, s, d)
	if err != nil {
		return err
	}
	m.Key = kept.member.Key
	a.number(kept.handle)
	return nil
}

func destroyObject(c *client, s *session, in *reader, _ *answer) error {
	o, err := readMember(c, in)
	if err != nil {
		return err
	}
	if o.member.owner != nil {
		delete(c.temporary, o.handle)
		return nil
	}

	if err := s.checkWrites(); err != nil {
		return err
	}
	if err := c.agent.Family.destroy(c.ctx, o); err != nil {
		return err
	}

	c.log.Info("destroyed", "family", c.agent.Family.Name, "label", o.member.Label, "id", o.member.Key)
	return nil
}

// setAttributes changes a data object on the token, except for its label. Setting what an object has already is no change.
func setAttributes(c *client, s *session, in *reader, _ *answer) error {
	o, err := readMember(c, in)
	if err != nil {
		return err
	}

	template, err := in.template()
	if err != nil || o.matches(template) {
		return err
	}

	m := o.member
	d := draft{Attributes: m.Attributes, onToken: true}
	if err := d.apply(template); err != nil {
		return err
	}
	if m.Kind != p11object.Data || m.owner != nil || !m.Allows(p11object.Modifiable) || d.Label != m.Label || !d.onToken {
		return &failure{ckrAttributeReadOnly, errors.New("only a modifiable data object on the token can be changed, and not its label")}
	}

	if err := s.checkWrites(); err != nil {
		return err
	}
	if exists, err := c.agent.Family.exists(c.ctx, o); !exists { // the change goes to whichever object has the label
		return cmp.Or[error](err, ckrObjectInvalid)
	}

	if !slices.ContainsFunc(template, isValue) {
		if d.value, err = c.agent.Family.Server.Read(c.ctx, m.Key); err != nil {
			return err
		}
		d.Size = len(d.value)
	}

	_, err = keep(c, s, d)
	return err
}
