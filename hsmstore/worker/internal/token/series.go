package token

import (
	"crypto/mldsa"
	"reflect"
	"slices"
	"time"
	"unsafe"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol/keyalg"
)

/*
#include <stdint.h>
#include <stdlib.h>
#include <time.h>

struct mechanism {
	unsigned long type;
	void *parameter;
	unsigned long length;
};

// The beginning of CK_FUNCTION_LIST (PKCS#11 v2.40 §3.6), up to what is called.
struct sign_functions {
	unsigned char version[2];
	void *before[42]; // C_Initialize to C_DigestFinal
	unsigned long (*C_SignInit)(unsigned long session, struct mechanism *m, unsigned long key);
	unsigned long (*C_Sign)(unsigned long session, unsigned char *in, unsigned long n, unsigned char *out, unsigned long *room);
};

struct item {
	unsigned long input_length, length;
	int64_t nanoseconds;
};

static int64_t monotonic(void)
{
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return (int64_t)t.tv_sec * 1000000000 + t.tv_nsec;
}

// sign_series signs inputs that follow each other, until one fails. Each signature has limit bytes of out.
// It asks for the length of a signature only once.
static unsigned long sign_series(struct sign_functions *f, unsigned long session, unsigned long key, unsigned long type,
	void *parameter, unsigned long parameter_length, unsigned char *in, struct item *items, size_t n, size_t *done,
	unsigned char *out, unsigned long limit)
{
	unsigned long room = 0;
	for (*done = 0; *done < n; ++*done) {
		struct item *it = &items[*done];
		struct mechanism m = { type, parameter, parameter_length };
		int64_t began = monotonic();
		unsigned long rv = f->C_SignInit(session, &m, key);
		if (rv == 0 && *done == 0)
			rv = f->C_Sign(session, in, it->input_length, NULL, &room);
		it->length = room < limit ? room : limit;
		if (rv == 0)
			rv = f->C_Sign(session, in, it->input_length, out + *done * limit, &it->length);
		if (rv != 0)
			return rv;
		it->nanoseconds = monotonic() - began;
		in += it->input_length;
	}
	return 0;
}
*/
import "C"

// Series signs many inputs in one call from Go to C. miekg/pkcs11 takes two long calls for each input, and during each call Go's scheduler
// wakes other threads, which costs about as much as an HMAC.
type Series struct{ functions *C.struct_sign_functions }

// SeriesOf returns a Series that calls an initialized module.
func SeriesOf(module *pkcs11.Ctx) Series {
	return Series{(*C.struct_sign_functions)(FunctionList(module))}
}

// FunctionList returns the CK_FUNCTION_LIST through which a module was initialized. Asking for it again would not do: p11-kit
// answers each C_GetFunctionList with a new instance. miekg/pkcs11 does not export the list, so this follows Ctx and struct ctx in
// its pkcs11.go by name, and panics if an upgrade has changed them.
func FunctionList(module *pkcs11.Ctx) unsafe.Pointer {
	list := reflect.ValueOf(module).Elem().FieldByName("ctx").Elem().FieldByName("sym")
	if _, ok := list.Type().Elem().FieldByName("C_Sign"); !ok {
		panic("miekg/pkcs11 no longer keeps the function list in Ctx.ctx.sym")
	}
	return list.UnsafePointer()
}

// Signed is what the module returned for one input.
type Signed struct {
	Value []byte
	Took  time.Duration
}

// Sign signs each input (PKCS#11 §5.11). If the module fails, it returns the signatures made until then, and a pkcs11.Error.
func (s Series) Sign(session pkcs11.SessionHandle, k *SigningKey, inputs [][]byte) ([]Signed, error) {
	// C may not be given Go memory that contains Go pointers. So the inputs are passed as one buffer, with a list of lengths.
	joined := slices.Concat(inputs...)
	items := make([]C.struct_item, len(inputs))
	for i, in := range inputs {
		items[i].input_length = C.ulong(len(in))
	}

	// Each signature gets a slot of this many bytes in one output buffer.
	limit := 1024
	if k.Alg.Scheme == keyalg.SchemeMLDSA {
		limit = mldsa.MLDSA87SignatureSize
	}

	signatures := make([]byte, len(inputs)*limit)
	var done C.size_t
	m := k.mech[0]
	parameter := unsafe.Pointer(unsafe.SliceData(m.Parameter))
	rv := C.sign_series(s.functions, C.ulong(session), C.ulong(k.Handle), C.ulong(m.Mechanism), parameter, C.ulong(len(m.Parameter)),
		(*C.uchar)(unsafe.SliceData(joined)), unsafe.SliceData(items), C.size_t(len(items)), &done,
		(*C.uchar)(unsafe.SliceData(signatures)), C.ulong(limit))

	// The module's lengths are not trusted. Each slice's capacity is cut too, so that appending to it cannot overwrite the next.
	out := make([]Signed, done)
	for i := range out {
		length := min(uint(items[i].length), uint(limit))
		out[i] = Signed{signatures[i*limit:][:length:length], time.Duration(items[i].nanoseconds)}
	}

	if rv != 0 {
		return out, pkcs11.Error(rv)
	}

	return out, nil
}
