package agent

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"time"

	"chancery/internal/p11object"
)

// FamilyServer keeps the objects of one family, and computes with its keys. It waits for a server that is unavailable until the context
// ends, or for a limited time. Errors wrap ErrRefused or ErrCiphertext if retrying would not help.
type FamilyServer interface {
	List(ctx context.Context, label string) ([]p11object.Object, error) // "": all
	Create(ctx context.Context, in p11object.New) (p11object.Object, error)
	Destroy(ctx context.Context, key string) error
	Read(ctx context.Context, key string) ([]byte, error)
	Use(ctx context.Context, in p11object.Use) (p11object.Result, error)
}

// ErrRepeated is also wrapped by a refusal that followed an attempt without an answer. That attempt may have succeeded.
var ErrRepeated = errors.New("after an attempt without an answer")

// Family is a key family in which programs keep AES keys, HMAC keys and data objects.
type Family struct {
	Name       string
	Server     FamilyServer
	Heartbeats bool // repeated encryptions are answered from memory; see [heartbeats]
	Log        *slog.Logger

	beats   heartbeats
	mu      sync.Mutex
	objects map[uint64]*object // by handle; they do not change
	byLabel map[string]*object // the last that the server has named
}

// briefWait is how long a call waits for the server if the agent could answer it alone.
const briefWait = time.Second

// Load learns all objects, so that the handles which programs have from an earlier agent mean the same.
func (f *Family) Load(ctx context.Context) error {
	_, err := f.ask(ctx, "")
	return err
}

// find returns the object of a label, or for "" all. Without the server, it finds a label that it has found before.
func (f *Family) find(ctx context.Context, label string) ([]*object, error) {
	f.mu.Lock()
	known := f.byLabel[label]
	f.mu.Unlock()
	if known == nil {
		return f.ask(ctx, label)
	}

	ctx, cancel := context.WithTimeout(ctx, briefWait)
	defer cancel()

	found, err := f.ask(ctx, label)
	if err != nil && !errors.Is(err, ErrRefused) {
		return []*object{known}, nil
	}
	if err == nil && len(found) == 0 {
		f.forget(known)
	}

	return found, err
}

// ask is find with the server's answer alone.
func (f *Family) ask(ctx context.Context, label string) (found []*object, err error) {
	list, err := f.Server.List(ctx, label)
	if err != nil {
		return nil, err
	}
	for _, kept := range list {
		found = append(found, f.learn(kept))
	}
	return found, nil
}

// learn gives an object its handle, which follows from its ID: all processes of a database share handles, and they outlast the agent. It
// has 32 bits with the highest set, unlike the handles of cluster keys. The later of two objects that would share a handle gets 63 bits.
func (f *Family) learn(kept p11object.Object) *object {
	sum := sha256.Sum256([]byte(kept.Key))
	long := binary.BigEndian.Uint64(sum[:])>>1 | 1<<62
	handle := uint64(binary.BigEndian.Uint32(sum[:]) | 1<<31)

	f.mu.Lock()
	defer f.mu.Unlock()

	if other := f.objects[handle]; other != nil && other.member.Key != kept.Key || f.objects[long] != nil {
		handle = long
	}
	if f.objects == nil {
		f.objects = map[uint64]*object{}
		f.byLabel = map[string]*object{}
	}

	o := newMember(handle, &member{Object: kept})
	f.objects[handle] = o
	f.byLabel[kept.Label] = o
	return o
}

func (f *Family) forget(o *object) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.objects, o.handle)
	if holder := f.byLabel[o.member.Label]; holder != nil && holder.handle == o.handle {
		delete(f.byLabel, o.member.Label)
	}
}

func (f *Family) object(handle uint64) *object {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.objects[handle]
}

// create keeps an object. PKCS #11 lets keys share a label; here it would make a program pick the wrong one.
func (f *Family) create(ctx context.Context, a p11object.Attributes, value []byte) (*object, error) {
	if a.Label == "" {
		return nil, &failure{ckrTemplateIncomplete, errors.New("an object on the token needs a label")}
	}

	holders, err := f.ask(ctx, a.Label)
	if err != nil {
		return nil, err
	}
	if len(holders) > 0 && (a.Kind != p11object.Data || holders[0].member.Kind != p11object.Data) {
		return nil, &failure{ckrAttributeValueInvalid, errors.New("another object has this label")}
	}

	kept, err := f.Server.Create(ctx, p11object.New{Family: f.Name, Attributes: a, Value: value})
	if errors.Is(err, ErrRefused) && a.Kind != p11object.Data {
		holders, _ = f.ask(ctx, a.Label) // the first error says more
		if len(holders) > 0 && errors.Is(err, ErrRepeated) && sameKey(holders[0].member.Attributes, a) {
			return holders[0], nil
		}
		if len(holders) > 0 { // another program was first
			return nil, &failure{ckrAttributeValueInvalid, err}
		}
	}
	if err != nil {
		return nil, err
	}

	return f.learn(kept), nil
}

func sameKey(a, b p11object.Attributes) bool {
	return a.Kind == b.Kind && a.Size == b.Size && bytes.Equal(a.ID, b.ID) && maps.Equal(a.Flags, b.Flags)
}

// exists asks whether an object is still on the token. Another agent may have destroyed it.
func (f *Family) exists(ctx context.Context, o *object) (bool, error) {
	holders, err := f.ask(ctx, o.member.Label)
	return len(holders) > 0 && holders[0].handle == o.handle, err
}

// destroy also succeeds if the request was a repeat, after the first answer was lost.
func (f *Family) destroy(ctx context.Context, o *object) error {
	err := f.Server.Destroy(ctx, o.member.Key)
	if errors.Is(err, ErrRepeated) {
		if exists, unknown := f.exists(ctx, o); unknown == nil && !exists {
			err = nil
		}
	}
	if err == nil {
		f.forget(o)
	}
	return err
}

// use has the server compute with a key.
func (f *Family) use(ctx context.Context, key *member, in p11object.Use) ([]byte, error) {
	in.Key = key.Key
	if key.Key == "" {
		in.Key = f.Name
		in.Session = key.session
	}

	ask := f.Server.Use
	if f.Heartbeats && couldBeHeartbeat(in) {
		ask = func(ctx context.Context, in p11object.Use) (p11object.Result, error) {
			return f.beats.answer(ctx, f.Server, f.Log, in)
		}
	}

	r, err := ask(ctx, in)
	if err != nil {
		return nil, err
	}
	if in.Session != nil { // a rotation of the family's key must not change it
		in.Session.Version = r.Version
	}

	return r.Data, nil
}
