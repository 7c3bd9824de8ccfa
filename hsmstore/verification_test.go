package hsmstore_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"reflect"
	"testing"

	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
)

// No flag of a request makes the store accept a signature that does not verify.
func TestNoFlagSkipsVerification(t *testing.T) {
	alg, err := keyalg.ByName("P-256")
	if err != nil {
		t.Fatal(err)
	}

	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	job, verify := hsmstore.SignJobForTest(alg, private.Public(), alg.Digest([]byte("message")))
	fields := reflect.ValueOf(job).Elem()
	for _, f := range fields.Fields() {
		if f := f; f.Kind() == reflect.Bool {
			*(*bool)(f.Addr().UnsafePointer()) = true
		}
	}

	for message, want := range map[string]bool{"message": true, "another message": false} {
		sig, err := ecdsa.SignASN1(rand.Reader, private, alg.Digest([]byte(message)))
		if err != nil {
			t.Fatal(err)
		}
		if got := verify(sig); got != want {
			t.Errorf("a signature of %q: accepted %t, want %t", message, got, want)
		}
	}
}
