package algorithms_test

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/mldsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	cdx "github.com/CycloneDX/cyclonedx-go"
	"github.com/santhosh-tekuri/jsonschema/v6"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/ops/algorithms"
	"chancery/ops/keys"
	"chancery/test/kit/expect"
)

var (
	now       = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	everybody = admin.Principal{Kind: admin.ByAdminToken}
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

type walker func(fn func(issuer, profile string, notAfter time.Time, der []byte)) error

func (w walker) Walk(_ context.Context, _ time.Time, fn func(issuer, profile string, notAfter time.Time, der []byte)) error {
	return w(fn)
}

func certify(key, by crypto.Signer, isCA bool, years int) []byte {
	c := &x509.Certificate{
		SerialNumber: big.NewInt(7), Subject: pkix.Name{CommonName: "x"}, NotBefore: now.AddDate(-2, 0, 0),
		NotAfter: now.AddDate(years, 0, 0), IsCA: isCA, BasicConstraintsValid: true,
	}
	return must(x509.CreateCertificate(nil, c, c, key.Public(), by))
}

func hsmKey(name, purpose, algorithm string, state hsmstore.KeyState, hsms ...string) keys.Key {
	info := hsmstore.KeyInfo{Name: name, Algorithm: algorithm, State: state, Members: hsms}
	return keys.Key{Name: name, Purpose: purpose, Versions: []keys.Version{{ClusterKey: name, Info: info}}}
}

// estate has a classical root, a post-quantum one, and ML-DSA CAs below each and below a classical root elsewhere.
func estate() *algorithms.Service {
	ec := must(ecdsa.GenerateKey(elliptic.P256(), nil))
	pq := must(mldsa.GenerateKey(mldsa.MLDSA65()))
	issuers := []ca.IssuerInfo{
		{Name: "adopted", Parent: "adopted", Key: "a", DER: certify(pq, pq, true, 9), Above: [][]byte{certify(pq, ec, true, 9)}},
		{Name: "bridge", Parent: "root", Key: "b", DER: certify(pq, ec, true, 9)},
		{Name: "expired", Parent: "root", Key: "e", DER: certify(ec, ec, true, -1)},
		{Name: "pq", Parent: "pq-root", Key: "pq", DER: certify(pq, pq, true, 9)},
		{Name: "pq-root", Parent: "pq-root", Key: "pq-root", DER: certify(pq, pq, true, 9), Subordinates: []ca.Subordinate{
			{Name: "mesh", Cert: must(x509.ParseCertificate(certify(ec, pq, true, 9)))},
			{Name: "gone", Cert: must(x509.ParseCertificate(certify(ec, pq, true, 9))), Revoked: &ca.Revocation{}},
		}},
		{Name: "revoked", Parent: "root", Key: "r", DER: certify(ec, ec, true, 9), Revoked: true},
		{Name: "root", Parent: "root", Key: "root", DER: certify(ec, ec, true, 9)},
	}

	listed := []keys.Key{
		hsmKey("pq", "issuer", keyalg.MLDSA65, hsmstore.KeyUsable, "alpha"),
		hsmKey("orders", "sealing", keyalg.HMAC256, hsmstore.KeyDisabled, "alpha"),
		hsmKey("ssh", "ssh-user", keyalg.Ed25519, hsmstore.KeyUsable, "alpha"),
		hsmKey("destroyed", "code", "P-256", hsmstore.KeyDestroyed),
		hsmKey("lost", "code", "P-256", hsmstore.KeyUsable),
	}

	return &algorithms.Service{
		Certificates: walker(func(fn func(string, string, time.Time, []byte)) error {
			year := func(n int) time.Time { return now.AddDate(n, 0, 0) }
			fn("pq", "web", year(5), certify(pq, pq, false, 5))
			fn("pq", "web", year(1), certify(pq, pq, false, 1))
			fn("pq", "client", year(1), certify(ec, pq, false, 1))
			fn("bridge", "web", year(3), certify(pq, pq, false, 3))
			fn("adopted", "web", year(1), certify(pq, pq, false, 1))
			fn("unloaded", "web", year(1), certify(pq, pq, false, 1))
			fn("root", "web", year(2), certify(ec, ec, false, 2))
			fn("root", "", year(1), nil)
			fn("root", "issuing", year(9), issuers[1].DER)
			return nil
		}),
		Issuers: func(context.Context) ([]ca.IssuerInfo, error) { return issuers, nil },
		Keys:    func(context.Context) ([]keys.Key, error) { return listed, nil },
		Now:     func() time.Time { return now },
	}
}

func lines(r *algorithms.Report) string {
	var b strings.Builder
	fmt.Fprintln(&b, r.Certificates, r.Resistant, r.Partly, r.LastClassical.Year())
	for _, u := range r.Algorithms {
		fmt.Fprintln(&b, u)
	}
	for _, g := range r.Groups {
		fmt.Fprintln(&b, g.Kind, g.Resistant, g.Certificates, g.LastExpiry.Year())
	}

	for _, c := range r.CAs {
		fmt.Fprintln(&b, c.Name, c.Key, c.Signature, c.Resistant)
	}
	for _, k := range r.Keys {
		fmt.Fprintln(&b, k)
	}

	return b.String()
}

func TestReport(t *testing.T) {
	const want = `8 2 4 2030
{Ed25519 no 0 0 1}
{HMAC-256 yes 0 0 1}
{ML-DSA-65 yes 5 4 1}
{P-256 no 2 2 0}
{unknown no 1 0 0}
{adopted web ML-DSA-65 ML-DSA-65} partly 1 2028
{bridge web ML-DSA-65 ML-DSA-65} partly 1 2030
{pq client P-256 ML-DSA-65} partly 1 2028
{pq web ML-DSA-65 ML-DSA-65} yes 2 2032
{root  unknown unknown} no 1 2028
{root web P-256 ECDSA-SHA256} no 1 2029
{unloaded web ML-DSA-65 ML-DSA-65} partly 1 2028
adopted ML-DSA-65 ML-DSA-65 partly
bridge ML-DSA-65 ECDSA-SHA256 partly
pq ML-DSA-65 ML-DSA-65 yes
pq-root ML-DSA-65 ML-DSA-65 yes
mesh P-256 ML-DSA-65 partly
root P-256 ECDSA-SHA256 no
{Ed25519 ssh-user no [ssh]}
{HMAC-256 sealing yes [orders]}
{ML-DSA-65 issuer yes [pq]}
`

	if got := lines(must(estate().Report(t.Context(), everybody))); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestLimitedRolesSeeOnlyTheirOwn(t *testing.T) {
	for want, role := range map[string]rbac.Assignment{
		"1 0 1 2028\n{P-256 no 1 0 0}\n{pq client P-256 ML-DSA-65} partly 1 2028\n": {Role: rbac.RegistrationOfficer, Profile: "client"},
		"1 0 1 2030\n{ML-DSA-65 yes 1 1 0}\n{bridge web ML-DSA-65 ML-DSA-65} partly 1 2030\nbridge ML-DSA-65 ECDSA-SHA256 partly\n": {
			Role: rbac.RegistrationOfficer, Issuer: "bridge",
		},
		"0 0 0 1\n{HMAC-256 yes 0 0 1}\n{HMAC-256 sealing yes [orders]}\n": {Role: rbac.CryptoOfficer, Key: "orders"},
	} {
		r := must(estate().Report(t.Context(), admin.Principal{Kind: admin.ByOfficer, Assignments: []rbac.Assignment{role}}))
		if got := lines(r); got != want {
			t.Errorf("%+v: got\n%swant\n%s", role, got, want)
		}
		checkBill(t, must(r.CBOM()))
	}
}

func TestOnlySlowCountsAreKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var walks int
		var takes time.Duration
		var fails error
		s := estate()
		s.Certificates = walker(func(func(string, string, time.Time, []byte)) error {
			time.Sleep(takes)
			walks++
			return fails
		})

		ask := func(want error, wantWalks int) {
			t.Helper()
			if _, err := s.Report(t.Context(), everybody); !errors.Is(err, want) || want == nil && walks != wantWalks {
				t.Fatalf("%v, want %v after %d walks", err, want, wantWalks)
			}
		}

		ask(nil, 1)
		ask(nil, 2)
		takes = 5 * time.Second
		ask(algorithms.ErrCounting, 2)
		ask(algorithms.ErrCounting, 2)
		ask(nil, 3)
		time.Sleep(4 * time.Minute)
		ask(nil, 3)

		time.Sleep(time.Minute)
		takes = 3 * time.Second
		fails = os.ErrClosed
		ask(algorithms.ErrCounting, 3)
		ask(os.ErrClosed, 4)
		takes = 0
		fails = nil
		ask(nil, 5)
	})
}

// checkBill validates a bill against CycloneDX's own schema, and checks that each reference names exactly one component.
func checkBill(t *testing.T, file []byte) map[string]cdx.Component {
	t.Helper()

	module := must(exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/CycloneDX/cyclonedx-go").Output())
	compiler := jsonschema.NewCompiler()
	compiler.AssertFormat()

	const base = "http://cyclonedx.org/schema/" // only a name: the compiler loads nothing from the network
	for name, stored := range map[string]string{
		"bom-1.6.schema.json": "bom-1.6.schema.json", "spdx.schema.json": "spdx.schema.json",
		"jsf-0.82.schema.json": "jsf-0.82.schemax.json",
	} {
		text := must(os.ReadFile(filepath.Join(strings.TrimSpace(string(module)), "schema", stored)))
		if err := compiler.AddResource(base+name, must(jsonschema.UnmarshalJSON(bytes.NewReader(text)))); err != nil {
			t.Fatal(err)
		}
	}

	schema := must(compiler.Compile(base + "bom-1.6.schema.json"))
	if err := schema.Validate(must(jsonschema.UnmarshalJSON(bytes.NewReader(file)))); err != nil {
		t.Fatal(err)
	}

	var bom cdx.BOM
	if err := cdx.NewBOMDecoder(bytes.NewReader(file), cdx.BOMFileFormatJSON).Decode(&bom); err != nil {
		t.Fatal(err)
	}

	components := map[string]cdx.Component{}
	for _, c := range *bom.Components {
		components[c.BOMRef] = c
	}
	if len(components) != len(*bom.Components) {
		t.Error("a reference is listed twice")
	}

	for _, ref := range regexp.MustCompile(`"((?:algorithm|key|ca)/[^"]*)"`).FindAllSubmatch(file, -1) {
		if _, ok := components[string(ref[1])]; !ok {
			t.Errorf("%s is not a component", ref[1])
		}
	}

	return components
}

func TestCBOM(t *testing.T) {
	file := must(must(estate().Report(t.Context(), everybody)).CBOM())
	components := checkBill(t, file)
	expect.Equal(t, "the type of an algorithm", components["algorithm/ML-DSA-65"].Type, "cryptographic-asset")

	pq := components["algorithm/ML-DSA-65"].CryptoProperties
	a := pq.AlgorithmProperties
	expect.Equal(t, "ML-DSA-65: OID", pq.OID, "2.16.840.1.101.3.4.3.18")
	expect.Equal(t, "ML-DSA-65: ParameterSetIdentifier", a.ParameterSetIdentifier, "65")
	expect.Equal(t, "ML-DSA-65: NistQuantumSecurityLevel", *a.NistQuantumSecurityLevel, 3)

	key := components["key/orders"].CryptoProperties.RelatedCryptoMaterialProperties
	expect.Equal(t, "the key orders: Type", key.Type, "secret-key")
	if key.SecuredBy == nil {
		t.Fatal("the key orders: SecuredBy is missing")
	}

	compact := strings.Join(strings.Fields(string(file)), "")
	for _, want := range []string{
		`{"ref":"ca/pq/7","dependsOn":["ca/pq/7/public-key","algorithm/ML-DSA-65","key/pq","ca/pq-root/7"]}`,
		`issuer=pqprofile=webkey=ML-DSA-65signature=ML-DSA-65quantum-resistant=yescertificates=2`,
	} {
		if !strings.Contains(compact, want) {
			t.Errorf("%s is missing from %s", want, file)
		}
	}
}

func TestEveryAlgorithmHasAnOID(t *testing.T) {
	var r algorithms.Report
	for _, name := range keyalg.EveryName() {
		r.Algorithms = append(r.Algorithms, algorithms.Use{Algorithm: name})
	}

	for a := x509.SHA1WithRSA; a <= x509.MLDSA87; a++ {
		if !slices.Contains([]x509.SignatureAlgorithm{x509.DSAWithSHA1, x509.DSAWithSHA256}, a) {
			r.Algorithms = append(r.Algorithms, algorithms.Use{Algorithm: a.String()})
		}
	}

	for ref, c := range checkBill(t, must(r.CBOM())) {
		if c.CryptoProperties.OID == "" {
			t.Errorf("%s has no OID", ref)
		}
	}
}
