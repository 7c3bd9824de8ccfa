package token

import (
	"reflect"
	"testing"

	"github.com/miekg/pkcs11"
)

// An upgrade of miekg/pkcs11 must leave the function list where FunctionList looks, and laid out as our C code declares it.
func TestFunctionListLayout(t *testing.T) {
	theirs := reflect.TypeFor[pkcs11.Ctx]()
	for _, name := range []string{"ctx", "sym"} {
		f, ok := theirs.FieldByName(name)
		if !ok || f.Type.Kind() != reflect.Pointer {
			t.Fatalf("%v has no pointer %s; adapt FunctionList to this version of miekg/pkcs11", theirs, name)
		}
		theirs = f.Type.Elem()
	}

	ours := reflect.TypeOf(Series{}.functions).Elem()
	for _, name := range []string{"C_SignInit", "C_Sign"} {
		got, _ := ours.FieldByName(name)
		if want, ok := theirs.FieldByName(name); !ok || got.Offset != want.Offset {
			t.Errorf("%s is at offset %d, but at %d in miekg/pkcs11", name, got.Offset, want.Offset)
		}
	}
}
