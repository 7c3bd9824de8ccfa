package dn_test

import (
	"bytes"
	"encoding/asn1"
	"encoding/json/v2"
	"slices"
	"strings"
	"testing"

	"chancery/internal/dn"
)

var spellings = map[string]string{
	// As release 0.2.0 read them.
	`CN=Jane,C=DE,O=Corp`:           `/C=DE/O=Corp/CN=Jane`,
	`CN=Doe, Jane`:                  `/CN=Doe, Jane`,
	`"O=Acme, Inc.",CN=Jane`:        `/O=Acme, Inc./CN=Jane`,
	`CN=J,"O=The ""A"" Team"`:       `/O=The \"A\" Team/CN=J`,
	`CN=CORP\dave,O=R+D/Tests;1 #2`: `/O=R\+D\/Tests;1 #2/CN=CORP\\dave`,
	`O=a=b,CN=#1`:                   `/O=a=b/CN=\#1`,
	// RFC 4514.
	`CN=Jane,CN=Users,DC=corp,DC=test`:  `/DC=test/DC=corp/CN=Users/CN=Jane`,
	`uid=jane, ou=People, dc=test`:      `/DC=test/OU=People/UID=jane`,
	`CN=Zo\C3\AB,O=Acme\, Inc.`:         `/O=Acme, Inc./CN=Zoë`,
	`CN=a+UID=b,O=c`:                    `/O=c/UID=b+CN=a`,
	`CN=a,1.2.3.4=#0c0178,2.5.4.10=Lab`: `/O=Lab/1.2.3.4=x/CN=a`,
	`E=a@b.test, CN=a, S=Kent`:          `/ST=Kent/CN=a/emailAddress=a@b.test`,
	// OpenSSL.
	`/CN=Jane/O=Acme, Inc./O=a\/b/`:            `/CN=Jane/O=Acme, Inc./O=a\/b`,
	"subject=CN = J, O = \"Acme, Inc.\"\r\n":   `/CN=J/O=Acme, Inc.`,
	`C=DE, O=x, CN=y/emailAddress=a@b.test`:    `/C=DE/O=x/CN=y/emailAddress=a@b.test`,
	`OU=Sales,OU=North,CN=Jane`:                `/OU=Sales/OU=North/CN=Jane`,
	"\ufeff/givenName=Jane/street=1 High Road": `/GN=Jane/STREET=1 High Road`,
	`/`: ``,
}

func TestSpellings(t *testing.T) {
	for text, want := range spellings {
		n, err := dn.Parse(text)
		if err != nil {
			t.Errorf("Parse(%s): %v", text, err)
		} else if n.Slashed() != want {
			t.Errorf("%s became %s, want %s", text, n.Slashed(), want)
		}
	}
}

func TestMistakesAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		`Jane`: "is not an attribute", `O=x,CM=y`: `"CM" is not a supported`, `O="x,CN=y`: "quotes", `O="x"y`: "quotes",
		`CN=`: "subject.CN: it must have", `DC=bücher`: "ASCII", `C=de`: "capital", `CN=a\00b`: "invisible", `dnQualifier=a_b`: "Printable",
	} {
		n, err := dn.Parse(text)
		if err == nil {
			_, err = n.DER()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}

func TestStringTypes(t *testing.T) {
	for a, tag := range map[dn.Attribute]byte{
		{Type: "DC", Value: "test"}: asn1.TagIA5String, {Type: dn.Email, Value: "a@b"}: asn1.TagIA5String,
		{Type: "C", Value: "DE"}: asn1.TagPrintableString, {Type: "CN", Value: "Zoë"}: asn1.TagUTF8String,
	} {
		der, err := dn.Name{a}.DER()
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.HasSuffix(der, append([]byte{tag, byte(len(a.Value))}, a.Value...)) {
			t.Errorf("the DER of %s is %x, want its value with the tag %d", a, der, tag)
		}
	}
}

func TestDocumentsKeepTheirBytes(t *testing.T) {
	for _, text := range []string{`{"C":"DE","CN":"a","O":"<b>"}`, `{}`, `null`, `"/CN=a/O=b"`, `"/DC=a/DC=b"`} {
		var n dn.Name
		if err := json.Unmarshal([]byte(text), &n); err != nil {
			t.Fatal(err)
		}
		if again, _ := json.Marshal(n); string(again) != text {
			t.Errorf("%s became %s, want it unchanged", text, again)
		}
	}
}

func TestRepeatedFlag(t *testing.T) {
	for parts, want := range map[string]string{"CN=a O=b": "/O=b/CN=a", "OU=b OU=a CN=c": "/OU=b/OU=a/CN=c"} {
		f := dn.Flag{Name: new(dn.Name)}
		for part := range strings.FieldsSeq(parts) {
			if err := f.Set(part); err != nil {
				t.Fatal(err)
			}
		}
		if f.String() != want {
			t.Errorf("%s became %s, want %s", parts, f, want)
		}
	}
}

// What can be encoded reads back the same from its text, and whole from its DER.
func FuzzParse(f *testing.F) {
	for text := range spellings {
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text string) {
		n, err := dn.Parse(text)
		if err != nil {
			return
		}

		der, err := n.DER()
		if err != nil {
			return
		}
		if again, _ := dn.Parse(n.Slashed()); len(text) < 1000 && !slices.Equal(again, n) {
			t.Errorf("%q: %q is read again as %q, want it unchanged", text, n.Slashed(), again.Slashed())
		}
		if again, _ := dn.FromDER(der); len(again) != len(n) {
			t.Errorf("%q: its DER reads as %s", text, again)
		}
	})
}
