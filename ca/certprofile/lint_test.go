package certprofile

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"maps"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	zx "github.com/zmap/zcrypto/x509"
	"github.com/zmap/zlint/v3"
	"github.com/zmap/zlint/v3/lint"

	"chancery/test/kit/expect"
)

// zlintFiles returns the content of files in zlint's module.
func zlintFiles(t *testing.T, pattern string) (texts []string) {
	t.Helper()

	dir, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/zmap/zlint/v3").Output()
	if err != nil {
		t.Fatal(err)
	}
	names, err := filepath.Glob(filepath.Join(strings.TrimSpace(string(dir)), pattern))
	if err != nil || len(names) == 0 {
		t.Fatalf("no %s in zlint: %v", pattern, err)
	}

	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, string(text))
	}

	return texts
}

// The whole condition of a gated lint is that the certificate has the extension.
func TestGatesAreZlintsConditions(t *testing.T) {
	oids := map[string]string{}
	declaration := regexp.MustCompile(`(\w+) += asn1.ObjectIdentifier\{([\d, ]+)\}`)
	for _, m := range declaration.FindAllStringSubmatch(zlintFiles(t, "util/oid.go")[0], -1) {
		oids[m[1]] = strings.ReplaceAll(m[2], ", ", ".")
	}

	conditions := map[string]string{} // by package and type
	condition := regexp.MustCompile(
		`\*(\w+)\) CheckApplies\(\w+ \*x509.Certificate\) bool \{\n(?:\s*//.*\n)*\treturn util.IsExtInCert\(\w+, util.(\w+)\)\n\}`)
	for _, folder := range []string{"rfc", "community"} {
		for _, m := range condition.FindAllStringSubmatch(strings.Join(zlintFiles(t, "lints/"+folder+"/*.go"), ""), -1) {
			conditions["*"+folder+"."+m[1]] = oids[m[2]]
		}
	}

	for extension, names := range gates {
		for _, name := range names {
			rule := lint.GlobalRegistry().CertificateLints().ByName(name).Lint()
			if got := conditions[fmt.Sprintf("%T", rule)]; got != extension {
				t.Errorf("%s is listed under extension %s; by its source it depends on %q", name, extension, got)
			}
		}
	}
}

// lintsAsZlint compares verdict, findings, notices and counts with those of zlint's own loop.
func lintsAsZlint(t *testing.T, der []byte) {
	t.Helper()

	c, err := zx.ParseCertificate(der)
	if err != nil {
		return
	}

	set, err := lintsWith(LintSpec{})
	if err != nil {
		t.Fatal(err)
	}

	want, wantErr := collectFindings(maps.All(zlint.LintCertificateEx(c, set).Results))
	got, gotErr := LintCertificate(der, set)
	if !reflect.DeepEqual(got, want) || !slices.Equal(lintsIn(gotErr), lintsIn(wantErr)) {
		t.Errorf("%+v, %v; zlint says %+v, %v about %x", got, gotErr, want, wantErr, der)
	}
}

// lintsIn leaves out the details, which some lints take from a map.
func lintsIn(err error) (names []string) {
	if f, ok := err.(*Findings); ok {
		for _, text := range f.found {
			names = append(names, strings.Fields(text)[0])
		}
	}
	return names
}

func TestLintsItsTestCertificatesAsZlint(t *testing.T) {
	compared := 0
	for _, text := range zlintFiles(t, "testdata/*.pem") {
		if block, _ := pem.Decode([]byte(text)); block != nil && block.Type == "CERTIFICATE" {
			lintsAsZlint(t, block.Bytes)
			compared++
		}
	}
	if compared < 1000 {
		t.Errorf("only %d certificates were compared", compared)
	}
}

func FuzzLintsAsZlint(f *testing.F) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		f.Fatal(err)
	}

	for extension := range gates {
		var id asn1.ObjectIdentifier
		for arc := range strings.SplitSeq(extension, ".") {
			n, _ := strconv.Atoi(arc)
			id = append(id, n)
		}

		tmpl := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: time.Unix(18e8, 0), NotAfter: time.Unix(19e8, 0),
			ExtraExtensions: []pkix.Extension{{Id: id, Critical: true, Value: []byte{0x30, 0}}}}
		der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(der)
	}

	f.Fuzz(lintsAsZlint)
}

func TestWarningsAndErrorsAreFindings(t *testing.T) {
	for status, reason := range map[lint.LintStatus]string{lint.Pass: "", lint.Notice: "", lint.Warn: "a_lint", lint.Error: "a_lint"} {
		_, err := collectFindings(maps.All(map[string]*lint.LintResult{"a_lint": {Status: status}}))
		expect.Outcome(t, status.String(), err, reason)
	}
}
