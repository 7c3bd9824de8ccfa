package token

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/audit/logformat"
	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol"
)

// readRetryFor is how long a vendor's cluster may refuse a read. Its limits are per second.
const readRetryFor = 2500 * time.Millisecond

// withRetries repeats a read that a vendor's cluster refuses for now. CloudHSM throttles reads with CKR_DEVICE_ERROR (User
// Guide, "Certificate storage limits"), and a new process would only read more.
func (t *Token) withRetries(read func() error) error {
	pause := 5 * time.Millisecond
	var waited time.Duration
	for {
		err := read()
		rv, _ := ReturnCode(err)
		refusedForNow := rv == pkcs11.CKR_DEVICE_ERROR || rv == pkcs11.CKR_FUNCTION_FAILED
		throttled := t.Native && refusedForNow
		if !throttled || waited >= readRetryFor {
			return err
		}

		time.Sleep(pause)
		waited += pause
		pause = min(2*pause, 200*time.Millisecond)
	}
}

// getAttributeValue makes one call of C_GetAttributeValue, with retries. It fails if any of the attributes is missing.
func (t *Token) getAttributeValue(h pkcs11.ObjectHandle, types ...uint) (as []*pkcs11.Attribute, err error) {
	template := make([]*pkcs11.Attribute, len(types))
	for i, a := range types {
		template[i] = Attr(a, nil)
	}
	err = t.withRetries(func() (err error) {
		as, err = t.Module.GetAttributeValue(t.Session, h, template)
		return err
	})
	return as, err
}

// Attributes reads attributes of an object. An attribute that the module does not know, or does not reveal, is missing in the result.
//
// One such attribute fails a whole call (PKCS#11 v2.40 §5.7), and each call may cross a network. So attributes that were missing before are
// read apart from the rest; they are still read, because another kind of key may have them.
func (t *Token) Attributes(h pkcs11.ObjectHandle, types ...uint) (map[uint][]byte, error) {
	var together, apart []uint
	for _, a := range types {
		if _, was := t.missing.Load(a); was {
			apart = append(apart, a)
		} else {
			together = append(together, a)
		}
	}

	var all []*pkcs11.Attribute
	if len(together) > 1 {
		// If this fails, each attribute is read separately below, which finds the attribute at fault.
		all, _ = t.getAttributeValue(h, together...)
	}
	if all == nil {
		apart = types
	}

	for _, a := range apart {
		one, err := t.getAttributeValue(h, a)
		if rv, _ := ReturnCode(err); rv == pkcs11.CKR_ATTRIBUTE_TYPE_INVALID || rv == pkcs11.CKR_ATTRIBUTE_SENSITIVE {
			t.missing.Store(a, true)
		} else if err != nil {
			return nil, Classify(fmt.Sprintf("reading attribute %#x", a), err)
		}
		all = append(all, one...)
	}

	out := make(map[uint][]byte, len(types))
	for _, a := range all {
		out[a.Type] = a.Value
	}
	if t.Vendor.Catalogue != nil && slices.ContainsFunc(types, isName) {
		return out, t.unpackNames(h, out)
	}

	return out, nil
}

func isName(attribute uint) bool { return attribute == pkcs11.CKA_ID || attribute == pkcs11.CKA_LABEL }

// unpackNames replaces CKA_ID and CKA_LABEL with what is packed into the label, on a device that chooses CKA_ID itself (see
// [device.PackLabel]). Callers then see the key as on any other device.
func (t *Token) unpackNames(h pkcs11.ObjectHandle, into map[uint][]byte) error {
	as, err := t.getAttributeValue(h, pkcs11.CKA_LABEL)
	if err != nil {
		return Classify("reading the label", err)
	}
	text, name, id, ok := device.UnpackLabel(string(as[0].Value))
	if purpose, err := logformat.ParsePurpose(text); ok && err == nil {
		into[pkcs11.CKA_ID] = id
		into[pkcs11.CKA_LABEL] = []byte(protocol.KeyLabel(purpose, name))
	}
	return nil
}

// FindAll finds all objects of a template, however many.
func (t *Token) FindAll(template []*pkcs11.Attribute) ([]pkcs11.ObjectHandle, error) {
	return t.findUpTo(template, 0)
}

// findUpTo finds at most limit objects, or all if limit is 0.
func (t *Token) findUpTo(template []*pkcs11.Attribute, limit int) (out []pkcs11.ObjectHandle, err error) {
	if t.Vendor.Catalogue == nil {
		return t.search(template, limit)
	}

	// The module cannot search within packed labels. It has its objects in memory, so reading them all is cheap.
	hs, err := t.search(slices.DeleteFunc(slices.Clone(template), func(a *pkcs11.Attribute) bool { return isName(a.Type) }), 0)
	for _, h := range hs {
		v, err := t.Attributes(h, pkcs11.CKA_ID, pkcs11.CKA_LABEL)
		if err != nil {
			return nil, err
		}
		differs := func(a *pkcs11.Attribute) bool { return isName(a.Type) && !bytes.Equal(v[a.Type], a.Value) }
		hasRoom := limit == 0 || len(out) < limit
		if hasRoom && !slices.ContainsFunc(template, differs) {
			out = append(out, h)
		}
	}

	return out, err
}

func (t *Token) search(template []*pkcs11.Attribute, limit int) (out []pkcs11.ObjectHandle, err error) {
	if err := t.withRetries(func() error { return t.Module.FindObjectsInit(t.Session, template) }); err != nil {
		return nil, Classify("C_FindObjectsInit", err)
	}

	for {
		var hs []pkcs11.ObjectHandle
		err = t.withRetries(func() (err error) {
			hs, _, err = t.Module.FindObjects(t.Session, cmp.Or(limit, 1000))
			return err
		})
		if err != nil {
			break
		}

		out = append(out, hs...)
		if limit != 0 || len(hs) == 0 {
			break
		}
	}

	// The search is ended even after an error, because a session can have only one search at a time.
	if err = cmp.Or(err, t.Module.FindObjectsFinal(t.Session)); err != nil {
		return nil, Classify("C_FindObjects", err)
	}

	return out, nil
}

// Lags reports whether a return code means "try later", as [Throttled] does. But it first makes sure that the token is still in
// its slot, because the keys of a removed token look like keys that a node does not know yet.
func (t *Token) Lags(rv pkcs11.Error) bool {
	if rv == pkcs11.CKR_KEY_HANDLE_INVALID || rv == pkcs11.CKR_OBJECT_HANDLE_INVALID {
		if _, err := t.Module.GetTokenInfo(t.Slot); err != nil {
			rv, _ = ReturnCode(err)
		}
	}

	if rv == pkcs11.CKR_DEVICE_ERROR && t.Vendor.ThrottlesAsDeviceError {
		return t.mayBeOverQuota()
	}
	return Throttled(rv)
}

// quotaPatience is how long a module may answer every signing request with CKR_DEVICE_ERROR before that counts as a failure.
const quotaPatience = 10 * time.Second

// mayBeOverQuota records a CKR_DEVICE_ERROR, and reports whether an exceeded quota still explains it. Google's module has this one
// code for a quota, a missing permission and an unreachable service (kmsp11/provider.cc). A service that throttles still signs
// some requests. After the other failures the worker must exit, so that the HSM is shown as down. A new process also connects
// immediately, whereas gRPC would wait longer after each failed attempt.
func (t *Token) mayBeOverQuota() bool {
	now := time.Now()
	errs := series{first: now, last: now}
	if earlier := t.deviceErrors.Load(); earlier != nil && now.Sub(earlier.last) < quotaPatience {
		errs.first = earlier.first
	}

	t.deviceErrors.Store(&errs)
	return now.Sub(errs.first) < quotaPatience
}

// series is errors that have followed each other without a long pause.
type series struct{ first, last time.Time }

// NoteSignature records that the device has signed, so that [Token.Lags] counts later errors as a new series.
func (t *Token) NoteSignature() {
	if t.deviceErrors.Load() != nil {
		t.deviceErrors.Store(nil)
	}
}
