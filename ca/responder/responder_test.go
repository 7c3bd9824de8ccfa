package responder_test

import (
	"bytes"
	"cmp"
	"context"
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"math/big"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/ocsp"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/responder"
	"chancery/ca/revocation"
	"chancery/hsmstore"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// testResponder is an authority whose issuer "issuing" answers OCSP requests, with a clock of its own: openssl can only
// verify at the current time.
type testResponder struct {
	*catest.Node
	*responder.Responder
	h        *catest.CA
	settings []policy.Document
	inForce  atomic.Pointer[policy.Set]
	ahead    atomic.Int64
	issuer   *x509.Certificate
}

func (r *testResponder) now() time.Time { return time.Now().Add(time.Duration(r.ahead.Load())) }

// newResponder returns a node that answers for the issuer "issuing".
func newResponder(t testing.TB, h *catest.CA, set ca.OCSPSettings) *testResponder {
	t.Helper()
	return newResponderOn(t, h, set, h.DB.CA(), h.DB.CA())
}

// newResponderOn is newResponder with another view of the database.
func newResponderOn(t testing.TB, h *catest.CA, set ca.OCSPSettings, issuers catest.Rows, serials responder.Storage) *testResponder {
	t.Helper()

	r := &testResponder{h: h}
	cfg := h.Config("issuing", r.now, issuers)
	cfg.Policies = r
	r.Node = must(catest.NewNode(t.Context(), cfg))
	r.Responder = responder.New(responder.Config{
		CA: r.Authority, Keys: h.HSM, Ledger: h.Ledger, Storage: serials, Log: slog.New(slog.DiscardHandler), Now: r.now,
	})
	r.enable(t, "issuing", set)
	r.issuer = must(x509.ParseCertificate(must(r.Registry.IssuerCertificate("issuing"))))
	return r
}

func (r *testResponder) InForce(context.Context) (*policy.Set, error) { return r.inForce.Load(), nil }

// enable puts settings into force under which an issuer answers, by default with the key "ocsp".
func (r *testResponder) enable(t testing.TB, issuer string, set ca.OCSPSettings) {
	t.Helper()
	set.Enabled = true
	set.Key = cmp.Or(set.Key, "ocsp")
	text := must(json.Marshal(ca.IssuerSettings{OCSP: set}))
	if err := ca.CheckSettings(issuer, text); err != nil {
		t.Fatal(err)
	}
	r.settings = append(r.settings, policy.Document{Kind: ca.IssuerPolicy, Name: issuer, JSON: text})
	r.inForce.Store(policy.NewSet(r.settings...))
	must(r.Registry.Refresh(t.Context()))
}

var someone = netip.MustParseAddr("192.0.2.1")

// status asks as a client does.
func (r *testResponder) status(t testing.TB, serial string) *ocsp.Response {
	t.Helper()
	req := must((&ocsp.Request{
		HashAlgorithm: crypto.SHA1, IssuerNameHash: digest(crypto.SHA1, r.issuer.RawSubject),
		IssuerKeyHash: digest(crypto.SHA1, keyBits(r.issuer)), SerialNumber: number(t, serial),
	}).Marshal())
	return r.read(t, r.OCSP(t.Context(), req, someone))
}

func (r *testResponder) read(t testing.TB, a *responder.Answer) *ocsp.Response {
	t.Helper()
	got, err := ocsp.ParseResponse(a.DER, r.issuer)
	if err != nil {
		t.Fatalf("the answer: %v", err)
	}
	return got
}

func number(t testing.TB, serial string) *big.Int {
	return new(big.Int).SetBytes(csrtest.Unhex(t, serial))
}

func digest(h crypto.Hash, b []byte) []byte { d := h.New(); d.Write(b); return d.Sum(nil) }

func keyBits(c *x509.Certificate) []byte {
	var spki struct {
		Algorithm pkix.AlgorithmIdentifier
		Key       asn1.BitString
	}
	must(asn1.Unmarshal(c.RawSubjectPublicKeyInfo, &spki))
	return spki.Key.Bytes
}

// certs asks for certificates by their serials, with a nonce if it is not nil.
func (r *testResponder) ask(t testing.TB, nonce []byte, serials ...string) []byte {
	t.Helper()
	var extensions []pkix.Extension
	if nonce != nil {
		extensions = []pkix.Extension{nonceOf(false, must(asn1.Marshal(nonce)))}
	}
	return r.requested(t, asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 2, 1}, crypto.SHA256, extensions, serials...)
}

func (r *testResponder) requested(
	t testing.TB, oid asn1.ObjectIdentifier, hash crypto.Hash, extensions []pkix.Extension, serials ...string,
) []byte {
	t.Helper()

	type certID struct {
		Hash      pkix.AlgorithmIdentifier
		Name, Key []byte
		Serial    *big.Int
	}

	type one struct{ ID certID }
	req := struct {
		TBS struct {
			List       []one
			Extensions []pkix.Extension `asn1:"optional,explicit,tag:2"`
		}
	}{}
	for _, s := range serials {
		req.TBS.List = append(req.TBS.List,
			one{certID{pkix.AlgorithmIdentifier{Algorithm: oid}, digest(hash, r.issuer.RawSubject),
				digest(hash, keyBits(r.issuer)), number(t, s)}})
	}

	req.TBS.Extensions = extensions
	return must(asn1.Marshal(req))
}

// with asks as programs made with BouncyCastle do: extensions as given, by SHA-1.
func (r *testResponder) with(t testing.TB, serial string, extensions ...pkix.Extension) []byte {
	return r.requested(t, asn1.ObjectIdentifier{1, 3, 14, 3, 2, 26}, crypto.SHA1, extensions, serial)
}

// nonceOf is the nonce's extension with any bytes as its value.
func nonceOf(critical bool, value []byte) pkix.Extension {
	return pkix.Extension{Id: asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 48, 1, 2}, Critical: critical, Value: value}
}

func (r *testResponder) revoke(t testing.TB, serial string, reason ca.Reason) {
	t.Helper()
	if err := r.Revoker.Revoke(t.Context(), revocation.Request{Serial: serial, Reason: reason, Requester: "test"}); err != nil {
		t.Fatal(err)
	}
}

// orphan makes a serial whose intent is in the ledger and whose certificate nobody ever got.
func (r *testResponder) orphan(t testing.TB) string {
	t.Helper()
	p := must(r.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.GoodWithNewKey("orphan.example"), Requester: "test"}))
	repair := catest.BreakOn[ca.PutCertificate](t, r.h, audit.ErrConflict)
	defer repair()
	if _, err := r.Issue(t.Context(), p, ca.RowChanges{}); !errors.Is(err, audit.ErrConflict) {
		t.Fatalf("Issue while its row cannot be written = %v, want ErrConflict", err)
	}
	return p.Serial()
}

func TestOpenSSLAsksOCSP(t *testing.T) {
	tier.Real(t)

	h := catest.Shared(t)
	r := newResponder(t, h, ca.OCSPSettings{Live: 1000})
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		body, _ := io.ReadAll(q.Body)
		w.Header().Set("Content-Type", "application/ocsp-response")
		w.Write(r.OCSP(q.Context(), body, someone).DER)
	}))
	defer srv.Close()

	good, lost, held := h.Issue(t, r.Node, csrtest.GoodWithNewKey("good.example")), h.Issue(t, r.Node,
		csrtest.GoodWithNewKey("lost.example")), h.Issue(t,
		r.Node, csrtest.GoodWithNewKey("held.example"))
	if leaf := must(x509.ParseCertificate(good.DER)); len(leaf.OCSPServer) != 1 || leaf.OCSPServer[0] != "http://ca.example:8080/ocsp" {
		t.Errorf("the certificate names the responders %q", leaf.OCSPServer)
	}

	r.revoke(t, lost.Serial, ca.KeyCompromise)
	r.revoke(t, held.Serial, ca.CertificateHold)
	root, issuing := catest.WritePEM(t, "root.pem", "CERTIFICATE", must(r.Registry.IssuerCertificate("root"))), catest.WritePEM(t,
		"issuing.pem", "CERTIFICATE", r.issuer.Raw)
	for _, more := range [][]string{nil, {"-no_nonce"}, {"-sha256"}} {
		args := append(append([]string{"ocsp", "-url", srv.URL, "-CAfile", root, "-verify_other", issuing, "-resp_text"}, more...),
			"-issuer", issuing)
		for _, tc := range []struct{ serial, want string }{
			{good.Serial, ": good"}, {lost.Serial, "Reason: keyCompromise"}, {held.Serial, "Reason: certificateHold"},
			{r.orphan(t), ": revoked"}, {"4711", ": unknown"},
		} {
			out := catest.RunTool(t, true, "openssl", append(args[:len(args):len(args)], "-serial", "0x"+tc.serial)...)
			if !strings.Contains(out, "Response verify OK") || !strings.Contains(out, tc.want) ||
				strings.Contains(out, "WARNING: no nonce") {
				t.Errorf("%v %s: not %q:\n%s", more, tc.serial, tc.want, out)
			}
		}
	}

	// Several certificates in one request.
	out := catest.RunTool(t, true, "openssl", "ocsp", "-url", srv.URL, "-CAfile", root, "-verify_other", issuing, "-issuer", issuing,
		"-serial", "0x"+good.Serial, "-serial", "0x"+lost.Serial)
	if !strings.Contains(out, good.Serial+": good") || !strings.Contains(out, lost.Serial+": revoked") {
		t.Errorf("two certificates: %s", out)
	}
	h.Verify(t)
}

// Nonces written by programs that copied BouncyCastle's examples come back byte for byte, and no extension that is served
// anyway keeps a request from its response.
func TestOCSPExtensionsOfOtherPrograms(t *testing.T) {
	h := catest.Shared(t)
	r := newResponder(t, h, ca.OCSPSettings{Live: 1000})
	c := h.Issue(t, r.Node, csrtest.GoodWithNewKey("nonce.example"))
	random := bytes.Repeat([]byte{0x5a}, 16)
	basic := must(asn1.Marshal([]asn1.ObjectIdentifier{{1, 3, 6, 1, 5, 5, 7, 48, 1, 1}}))
	for what, nonce := range map[string]pkix.Extension{
		"wrapped":               nonceOf(false, must(asn1.Marshal(random))),
		"critical":              nonceOf(true, must(asn1.Marshal(random))),
		"bare":                  nonceOf(false, random),
		"bare, critical":        nonceOf(true, random),
		"bare, like a string":   nonceOf(false, append([]byte{4, 99}, random...)),
		"bare, like an INTEGER": nonceOf(false, []byte{2, 1, 7}),
		"128 octets":            nonceOf(true, must(asn1.Marshal(bytes.Repeat(random, 8)))),
	} {
		a := r.OCSP(t.Context(), r.with(t, c.Serial, nonce,
			pkix.Extension{Id: asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 48, 1, 4}, Critical: true, Value: basic}), someone)
		expect.Equal(t, what+": the status", r.read(t, a).Status, ocsp.Good)
		if !bytes.Contains(a.DER, must(asn1.Marshal(nonce))) {
			t.Errorf("%s: the response %x does not repeat the nonce", what, a.DER)
		}
	}

	for oid, hash := range map[int]crypto.Hash{1: crypto.SHA256, 2: crypto.SHA384, 3: crypto.SHA512} {
		request := r.requested(t, asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 2, oid}, hash, nil, c.Serial)
		expect.Equal(t, "the status, asked with "+hash.String(), r.read(t, r.OCSP(t.Context(), request, someone)).Status, ocsp.Good)
	}

	h.Verify(t)
}

// TestAttack_CA_32_OCSP: an operation that crashed after its intent may have left a certificate. Its serial is revoked, and
// no response says otherwise.
//
// Threat CA-32 (certificates): Status of a serial lost in a crash. Defence: a serial whose outcome is unknown is revoked. See also
// TestAttack_CA_32*.
func TestAttack_CA_32_OCSP(t *testing.T) {
	r := newResponder(t, catest.Shared(t), ca.OCSPSettings{})
	if got := r.status(t, r.orphan(t)); got.Status != ocsp.Revoked {
		t.Errorf("an orphan has status %d", got.Status)
	}
}

// olderRows is a database that was rolled back to a time before the revocations.
type olderRows struct {
	responder.Storage
	on atomic.Bool
}

func (f *olderRows) SerialState(ctx context.Context, issuer [32]byte, serial []byte) (ca.SerialState, error) {
	s, err := f.Storage.SerialState(ctx, issuer, serial)
	if f.on.Load() {
		s.Revoked = nil
	}
	return s, err
}

// TestAttack_CA_33_OCSP: a response that a proxy kept from before a revocation soon expires for anyone who checks its times,
// is never the response to a nonce, and an older database does not bring a revoked certificate back to life.
func TestAttack_CA_33_OCSP(t *testing.T) {
	h := catest.Shared(t)
	db := &olderRows{Storage: h.DB.CA()}
	r := newResponderOn(t, h, ca.OCSPSettings{Validity: certprofile.Duration(time.Minute)}, h.DB.CA(), db)
	c := h.Issue(t, r.Node, csrtest.GoodWithNewKey("replayed.example"))
	before := r.status(t, c.Serial)
	if before.Status != ocsp.Good || before.NextUpdate.Sub(before.ThisUpdate) != time.Minute {
		t.Fatalf("the status is %d from %v to %v, want good for a minute", before.Status, before.ThisUpdate, before.NextUpdate)
	}

	r.revoke(t, c.Serial, ca.Superseded)
	nonce := bytes.Repeat([]byte{7}, 32)
	live := r.OCSP(t.Context(), r.ask(t, nonce, c.Serial), someone)
	if got := r.read(t, live); got.Status != ocsp.Revoked || !bytes.Contains(live.DER, nonce) || !live.Own {
		t.Errorf("with a nonce: %+v", got)
	}

	r.ahead.Add(int64(3 * time.Second))
	if got := r.status(t, c.Serial); got.Status != ocsp.Revoked {
		t.Fatalf("after the revocation: %+v", got)
	}

	db.on.Store(true)
	r.ahead.Add(int64(3 * time.Second))
	q := r.ask(t, nil, c.Serial)
	r.OCSP(t.Context(), q, someone) // by another certID, of which nothing is remembered
	req := must(ocsp.CreateRequest(must(x509.ParseCertificate(c.DER)), r.issuer, nil))
	if got, err := ocsp.ParseResponse(r.OCSP(t.Context(), req, someone).DER, r.issuer); err == nil && got.Status == ocsp.Good {
		t.Error("an older database made a revoked certificate good")
	}
}

// A revocation shows in time on every node (P4), even if that node has the old answer.
func TestOCSPAfterRevocation(t *testing.T) {
	h := catest.Shared(t)
	one, other := newResponder(t, h, ca.OCSPSettings{}), newResponder(t, h, ca.OCSPSettings{})
	c := h.Issue(t, one.Node, csrtest.GoodWithNewKey("soon.example"))
	for _, r := range []*testResponder{one, other} {
		if got := r.status(t, c.Serial); got.Status != ocsp.Good {
			t.Fatalf("the status before the revocation is %d, want good", got.Status)
		}
	}

	one.revoke(t, c.Serial, ca.CertificateHold)
	want := func(status int) {
		t.Helper()
		for _, r := range []*testResponder{one, other} {
			r.ahead.Add(int64(4 * time.Second)) // caches may keep answers for 5 s more
			if got := r.status(t, c.Serial); got.Status != status {
				t.Errorf("status %d, want %d", got.Status, status)
			}
		}
	}

	want(ocsp.Revoked)
	if err := one.Revoker.Release(t.Context(), revocation.ReleaseRequest{Serial: c.Serial, Requester: "test"}); err != nil {
		t.Fatal(err)
	}
	want(ocsp.Good)
}

// Responses come from memory, one signature each; those for one request alone have a budget.
//
// Threat (certificates): OCSP flood. Defence: signing budget per address and overall.
func TestOCSPSignsLittle(t *testing.T) {
	h := catest.Shared(t)
	r := newResponder(t, h, ca.OCSPSettings{Live: 1})
	c := h.Issue(t, r.Node, csrtest.GoodWithNewKey("often.example"))
	first := r.status(t, c.Serial)
	h.Untouched(t, func() {
		for range 20 {
			if again := r.status(t, c.Serial); !again.ProducedAt.Equal(first.ProducedAt) {
				t.Error("it was signed again")
			}
		}
		r.ahead.Add(int64(time.Hour))
		r.status(t, c.Serial)
	})

	r.ahead.Add(int64(12 * time.Hour))
	if again := r.status(t, c.Serial); !again.ProducedAt.After(first.ProducedAt) {
		t.Error("it was not renewed after half of its time")
	}

	signed := h.Signatures(t)
	nonce := bytes.Repeat([]byte{9}, 16)
	own := 0
	for range 20 {
		if a := r.OCSP(t.Context(), r.ask(t, nonce, c.Serial), someone); a.Own {
			own++
		} else if got := r.read(t, a); got.Status != ocsp.Good || bytes.Contains(a.DER, nonce) {
			t.Errorf("without budget: %+v", got)
		}
	}

	if n := h.Signatures(t) - signed; own == 0 || own > 4 || n != own+1 { // one for everybody, by the other certID
		t.Errorf("%d answers with the nonce, %d signatures", own, n)
	}

	h.Untouched(t, func() {
		if a := r.OCSP(t.Context(), r.ask(t, nil, "4711"), someone); !bytes.Equal(a.DER, ocsp.UnauthorizedErrorResponse) {
			t.Error("a serial of nobody is signed for without budget")
		}
		if a := r.OCSP(t.Context(), r.ask(t, nil, c.Serial, "4711"), someone); !bytes.Equal(a.DER, ocsp.TryLaterErrorResponse) {
			t.Error("several certificates are signed for without budget")
		}
	})
}

func TestOCSPRefuses(t *testing.T) {
	h := catest.Shared(t)
	r := newResponder(t, h, ca.OCSPSettings{})
	c := h.Issue(t, r.Node, csrtest.GoodWithNewKey("refused.example"))
	request := r.ask(t, nil, c.Serial)
	many := make([]string, 9)
	for i := range many {
		many[i] = c.Serial
	}

	malformed, unauthorized := ocsp.MalformedRequestErrorResponse, ocsp.UnauthorizedErrorResponse
	root := &testResponder{
		Node: r.Node, Responder: r.Responder, issuer: must(x509.ParseCertificate(must(r.Registry.IssuerCertificate("root")))),
	}
	h.Untouched(t, func() {
		for what, tc := range map[string]struct{ request, want []byte }{
			"nothing":             {nil, malformed},
			"trailing byte":       {append(bytes.Clone(request), 0), malformed},
			"cut short":           {request[:len(request)-1], malformed},
			"too many":            {r.ask(t, nil, many...), malformed},
			"no certificate":      {r.ask(t, nil), malformed},
			"too long":            {make([]byte, responder.MaxRequest+1), malformed},
			"empty nonce":         {r.ask(t, []byte{}, c.Serial), malformed},
			"long nonce":          {r.ask(t, make([]byte, 129), c.Serial), malformed},
			"no octet of a nonce": {r.with(t, c.Serial, nonceOf(false, nil)), malformed},
			"long bare nonce":     {r.with(t, c.Serial, nonceOf(false, make([]byte, 129))), malformed},
			"two nonces":          {r.with(t, c.Serial, nonceOf(true, []byte{1, 2}), nonceOf(false, []byte{1, 2})), malformed},
			"unknown, critical": {r.with(t, c.Serial,
				pkix.Extension{Id: asn1.ObjectIdentifier{1, 2, 3}, Critical: true, Value: []byte{5, 0}}), malformed},
			"issuer that is mute": {root.ask(t, nil, "01"), unauthorized},
		} {
			if a := r.OCSP(t.Context(), tc.request, someone); !bytes.Equal(a.DER, tc.want) || !a.ThisUpdate.IsZero() {
				t.Errorf("%s: the response is %x of %v, want %x and no time", what, a.DER, a.ThisUpdate, tc.want)
			}
		}
	})
}

// The responder's certificate renews itself, and no response is valid for longer than it.
func TestOCSPResponderCertificate(t *testing.T) {
	h := catest.Shared(t)
	r := newResponder(t, h, ca.OCSPSettings{Key: "ocsp-later", Validity: certprofile.Duration(10 * 24 * time.Hour)})
	c := h.Issue(t, r.Node, csrtest.GoodWithNewKey("long.example"))
	first := r.status(t, c.Serial)
	expect.Equal(t, "the issuer of the responder's certificate", first.Certificate.RawIssuer, r.issuer.RawSubject)
	expect.Equal(t, "its key usages", first.Certificate.ExtKeyUsage, []x509.ExtKeyUsage{x509.ExtKeyUsageOCSPSigning})

	r.ahead.Add(int64(19 * 24 * time.Hour)) // 10 of 30 days are left at 20
	late := r.status(t, c.Serial)
	if late.Certificate.SerialNumber.Cmp(first.Certificate.SerialNumber) != 0 || late.NextUpdate.After(late.Certificate.NotAfter) {
		t.Errorf("valid until %v, its certificate until %v", late.NextUpdate, late.Certificate.NotAfter)
	}

	r.ahead.Add(int64(6 * 24 * time.Hour))
	repair := catest.BreakOn[ca.ReserveSerial](t, h, audit.ErrConflict) // it cannot be renewed, and continues
	if same := r.status(t, c.Serial); same.Certificate.SerialNumber.Cmp(first.Certificate.SerialNumber) != 0 {
		t.Errorf("the responder's certificate is %x, want still %x", same.Certificate.SerialNumber, first.Certificate.SerialNumber)
	}

	repair()
	r.ahead.Add(int64(4 * 24 * time.Hour))
	if next := r.status(t, c.Serial); next.Certificate.SerialNumber.Cmp(first.Certificate.SerialNumber) == 0 {
		t.Error("the responder's certificate was not renewed")
	}

	// One key for two issuers has a certificate by each.
	r.enable(t, "root", ca.OCSPSettings{Key: "ocsp-later"})
	root := &testResponder{
		Node: r.Node, Responder: r.Responder, issuer: must(x509.ParseCertificate(must(r.Registry.IssuerCertificate("root")))),
	}
	if got := root.status(t, r.issuer.SerialNumber.Text(16)); got.Status != ocsp.Good ||
		!bytes.Equal(got.Certificate.RawIssuer, root.issuer.RawSubject) {
		t.Errorf("the issuer's own certificate: %+v", got)
	}
}

// What an issuer signed before it was adopted may be good or not: nobody is told that it is unknown.
func TestOCSPOfAdoptedIssuer(t *testing.T) {
	h := catest.Shared(t)
	r := newResponderOn(t, h, ca.OCSPSettings{}, catest.Adopted{Rows: h.DB.CA(), Issuer: "issuing"}, h.DB.CA())
	c := r.h.Issue(t, r.Node, csrtest.GoodWithNewKey("here.example"))
	expect.Equal(t, "the status of a certificate issued here", r.status(t, c.Serial).Status, ocsp.Good)
	if a := r.OCSP(t.Context(), r.ask(t, nil, "4711"), someone); !bytes.Equal(a.DER, ocsp.UnauthorizedErrorResponse) {
		t.Errorf("issued earlier: %x", a.DER)
	}
}

// While the HSM is unavailable cached responses are still served, and all other requests are told so.
func TestOCSPWithoutHSM(t *testing.T) {
	h := catest.Shared(t)
	r := newResponder(t, h, ca.OCSPSettings{})
	c, other := h.Issue(t, r.Node, csrtest.GoodWithNewKey("kept.example")), h.Issue(t, r.Node,
		csrtest.GoodWithNewKey("new.example"))
	r.status(t, c.Serial)
	r.ahead.Add(int64(13 * time.Hour)) // it would be renewed
	if err := h.HSM.Lifecycle.Disable(t.Context(), "ocsp", "test"); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := h.HSM.Lifecycle.Enable(context.Background(), "ocsp", "test"); err != nil && !errors.Is(err, hsmstore.ErrNoKey) {
			t.Errorf("enabling the key again: %v", err)
		}
	}()

	expect.Equal(t, "the status of a response that is kept", r.status(t, c.Serial).Status, ocsp.Good)
	if a := r.OCSP(t.Context(), r.ask(t, nil, other.Serial), someone); !bytes.Equal(a.DER, ocsp.TryLaterErrorResponse) {
		t.Errorf("the response for another certificate is %x, want tryLater", a.DER)
	}
}

// A batch is one intent and one done entry over many answers; what was revoked meanwhile, and
// what has expired, is not in it.
func TestOCSPInAdvance(t *testing.T) {
	h := catest.Shared(t)
	quiet := newResponder(t, h, ca.OCSPSettings{Presign: true})
	if err := quiet.Presign(t.Context()); err != nil { // what other tests left there
		t.Fatalf("the first Presign: %v", err)
	}

	r := newResponder(t, h, ca.OCSPSettings{Presign: true})
	var all []*ca.Certificate
	for range 5 {
		all = append(all, h.Issue(t, r.Node, csrtest.GoodWithNewKey("early.example")))
	}

	r.revoke(t, all[4].Serial, ca.Superseded)
	from := h.Ledger.Head().Size
	if err := r.Presign(t.Context()); err != nil {
		t.Fatal(err)
	}
	if n := h.Leaves(t, from); n["ocsp intent"] != 1 || n["ocsp done"] != 1 || len(n) != 2 {
		t.Errorf("the batch wrote %v", n)
	}
	if in := must(h.Ledger.Leaf(t.Context(), from)); in.Messages() != 4 {
		t.Errorf("the intent is for %d messages", in.Messages())
	}

	h.Untouched(t, func() {
		for _, c := range all[:4] {
			expect.Equal(t, "the status of "+c.Serial, r.status(t, c.Serial).Status, ocsp.Good)
		}
		if err := r.Presign(t.Context()); err != nil {
			t.Error(err)
		}
	})

	expect.Equal(t, "the status of the revoked certificate", r.status(t, all[4].Serial).Status, ocsp.Revoked)

	// After a revocation the response that is stored is no longer used, on any node.
	r.revoke(t, all[0].Serial, ca.KeyCompromise)
	if got := newResponder(t, h, ca.OCSPSettings{Presign: true}).status(t, all[0].Serial); got.Status != ocsp.Revoked {
		t.Errorf("after the revocation: %+v", got)
	}

	first := r.status(t, all[1].Serial)
	r.ahead.Add(int64(9 * time.Hour))
	from = h.Ledger.Head().Size
	if err := r.Presign(t.Context()); err != nil {
		t.Fatal(err)
	}

	r.ahead.Add(int64(4 * time.Hour)) // the first response would be renewed by now
	signed := h.Signatures(t)
	if got := r.status(t, all[1].Serial); !got.ProducedAt.After(first.ProducedAt) || got.Status != ocsp.Good || h.Signatures(t) != signed {
		t.Errorf("the answer was not renewed in advance: %+v", got)
	}
	if n := h.Leaves(t, from); n["ocsp intent"] != n["ocsp done"] || n["ocsp intent"] == 0 {
		t.Errorf("renewing wrote %v", n)
	}
	h.Verify(t)
}

// BenchmarkPresign measures responses that are signed in advance, ledger and rows included.
func BenchmarkPresign(b *testing.B) {
	h := catest.Shared(b)
	r := newResponder(b, h, ca.OCSPSettings{Presign: true})
	for range 512 {
		h.Issue(b, r.Node, csrtest.GoodWithNewKey("bench.example"))
	}
	if err := r.Presign(b.Context()); err != nil {
		b.Fatal(err)
	}

	signed := h.Signatures(b)
	for b.Loop() {
		r.ahead.Add(int64(9 * time.Hour)) // all of them are due
		if err := r.Presign(b.Context()); err != nil {
			b.Fatal(err)
		}
	}

	b.ReportMetric(float64(h.Signatures(b)-signed)/b.Elapsed().Seconds(), "answer/s")
}
