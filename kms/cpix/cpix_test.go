package cpix_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	_ "embed"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf16"

	"chancery/internal/refusal"
	"chancery/kms/cpix"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
)

//go:embed testdata/speke.xml
var sample string

const (
	video = "00112233-4455-6677-8899-aabbccddeeff"
	audio = "7c1f0d52-9be4-4a36-8f07-5d2e6a91c3b8"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// changed returns the sample with pairs of a regular expression and its replacement applied.
func changed(pairs ...string) string {
	document := sample
	for i := 0; i < len(pairs); i += 2 {
		document = regexp.MustCompile("(?s)"+pairs[i]).ReplaceAllString(document, pairs[i+1])
	}
	return document
}

// fill gives each key its ID as its value.
func fill(t testing.TB, r *cpix.Request) []byte {
	t.Helper()
	var values [][]byte
	for _, k := range r.Keys {
		values = append(values, k.ID[:])
	}
	out, err := r.Fill(values)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func answer(t *testing.T, document, speke string) []byte {
	t.Helper()
	r, err := cpix.Read([]byte(document), speke)
	if err != nil {
		t.Fatal(err)
	}
	return fill(t, r)
}

type binaryValue []byte

func (b *binaryValue) UnmarshalText(text []byte) (err error) {
	*b, err = base64.StdEncoding.AppendDecode(nil, text)
	return err
}

type response struct {
	Content string        `xml:"contentId,attr"`
	Plain   []binaryValue `xml:"ContentKeyList>ContentKey>Data>Secret>PlainValue"`
	Systems []struct {
		PSSH   binaryValue
		DASH   binaryValue `xml:"ContentProtectionData"`
		HLS    binaryValue `xml:"HLSSignalingData"`
		Smooth binaryValue `xml:"SmoothStreamingProtectionHeaderData"`
	} `xml:"DRMSystemList>DRMSystem"`
}

func decode(t testing.TB, document []byte) (r response) {
	t.Helper()
	if err := xml.Unmarshal(document, &r); err != nil {
		t.Fatalf("%v in\n%s", err, document)
	}
	return r
}

func equal(t *testing.T, what string, got []byte, want string) {
	t.Helper()
	if string(got) != want {
		t.Errorf("%s:\n got %q\nwant %q", what, got, want)
	}
}

func fromHex(text string) string {
	return string(must(hex.DecodeString(strings.NewReplacer(" ", "", "-", "").Replace(text))))
}

func inBase64[T ~string | ~[]byte](b T) string { return base64.StdEncoding.EncodeToString([]byte(b)) }

func inUTF16(text string, order binary.ByteOrder) string {
	return string(must(binary.Append(nil, order, utf16.Encode([]rune(text)))))
}

func playReadyObject(version, protection, content string) string {
	header := inUTF16(`<WRMHEADER xmlns="http://schemas.microsoft.com/DRM/2007/03/PlayReadyHeader" version="`+version+`"><DATA>`+protection+
		`<CUSTOMATTRIBUTES><content xmlns="">`+content+`</content><period xmlns="">7</period></CUSTOMATTRIBUTES></DATA></WRMHEADER>`,
		binary.LittleEndian)
	head := struct {
		Length                uint32
		Records, Type, Record uint16
	}{uint32(10 + len(header)), 1, 1, uint16(len(header))}
	return string(must(binary.Append(nil, binary.LittleEndian, head))) + header
}

var (
	guid    = inBase64(fromHex("33221100 5544 7766 8899aabbccddeeff"))
	withCBC = `<PROTECTINFO><KIDS><KID ALGID="AESCBC" VALUE="` + guid + `"></KID></KIDS></PROTECTINFO>`
)

func TestSignalling(t *testing.T) {
	out := answer(t, sample, "2.0")
	got := decode(t, out)
	equal(t, "the second key", got.Plain[1], fromHex(audio))
	if !bytes.Contains(out, []byte(`<cpix:VideoFilter maxPixels="2073600">`)) {
		t.Errorf("the contract has changed:\n%s", out)
	}
	dash := func(box string) string {
		return `<cenc:pssh xmlns:cenc="urn:mpeg:cenc:2013">` + inBase64(box) + `</cenc:pssh>`
	}
	const end = `,KEYFORMATVERSIONS="1",IV=0x000102030405060708090A0B0C0D0E0F`

	common := fromHex("00000034 70737368 01000000 1077efec-c0b2-4d02-ace3-3c1e52e2fb4b 00000001" + video + "00000000")
	equal(t, "the common PSSH", got.Systems[0].PSSH, common)
	equal(t, "ClearKey", got.Systems[1].DASH, dash(common))

	widevine := fromHex("00000043 70737368 00000000 edef8ba9-79d6-4ace-a3c8-27dcd51d21ed 00000023" +
		"1210" + video + "2207 66696c6d2d3432 3807 48f3c6899b06")
	equal(t, "Widevine", got.Systems[2].PSSH, widevine)
	equal(t, "Widevine in HLS", got.Systems[2].HLS, `#EXT-X-KEY:METHOD=SAMPLE-AES,URI="data:text/plain;base64,`+inBase64(widevine)+
		`",KEYID=0x00112233445566778899AABBCCDDEEFF,KEYFORMAT="urn:uuid:edef8ba9-79d6-4ace-a3c8-27dcd51d21ed"`+end)

	object := playReadyObject("4.3.0.0", withCBC, "film-42")
	box := fromHex(fmt.Sprintf("%08x 70737368 00000000 9a04f079-9840-4286-ab92-e65be0885f95 %08x", 32+len(object), len(object))) + object
	equal(t, "PlayReady", got.Systems[3].PSSH, box)
	equal(t, "PlayReady in Smooth Streaming", got.Systems[3].Smooth, object)
	equal(t, "PlayReady in DASH", got.Systems[3].DASH,
		dash(box)+`<mspr:pro xmlns:mspr="urn:microsoft:playready">`+inBase64(object)+`</mspr:pro>`)
	equal(t, "PlayReady in HLS", got.Systems[3].HLS, `#EXT-X-KEY:METHOD=SAMPLE-AES,URI="data:text/plain;charset=UTF-16;base64,`+
		inBase64(object)+`",KEYFORMAT="com.microsoft.playready"`+end)

	equal(t, "FairPlay", got.Systems[4].HLS, `#EXT-X-SESSION-KEY:METHOD=SAMPLE-AES,URI="skd://`+video+`?content=film-42&period=7",`+
		`KEYFORMAT="com.apple.streamingkeydelivery"`+end)
}

func TestFairPlayHasABoxForMediaPackage(t *testing.T) {
	got := decode(t, answer(t, changed(`<cpix:HLSSignalingData playlist="master"/>`, "<cpix:PSSH/>$0"), "2.0")).Systems[4]
	equal(t, "FairPlay", got.PSSH, fromHex("00000034 70737368 01000000 94ce86fb-07ff-4f43-adb8-93d2fa968ca2 00000001"+video+"00000000"))
}

func TestSignallingInCounterMode(t *testing.T) {
	got := decode(t, answer(t, changed("cbcs", "cenc", `<cpix:DRMSystem [^>]*"94ce.*?</cpix:DRMSystem>`, ""), "2.0")).Systems[3]
	object := playReadyObject("4.0.0.0",
		`<PROTECTINFO><KEYLEN>16</KEYLEN><ALGID>AESCTR</ALGID></PROTECTINFO><KID>`+guid+`</KID>`, "film-42")
	equal(t, "PlayReady in HLS", got.HLS, `#EXT-X-KEY:METHOD=SAMPLE-AES-CTR,URI="data:text/plain;charset=UTF-16;base64,`+
		inBase64(object)+`",KEYFORMAT="com.microsoft.playready",KEYFORMATVERSIONS="1"`)
}

func TestTheContentIDStaysText(t *testing.T) {
	const escaped = `&#34;,URI=&lt;/content&gt;&amp;%s映画`
	got := decode(t, answer(t, changed("film-42", escaped), "2.0"))
	equal(t, "contentId", []byte(got.Content), `",URI=</content>&%s映画`)
	equal(t, "PlayReady", got.Systems[3].Smooth, playReadyObject("4.3.0.0", withCBC, escaped))
	if !bytes.Contains(got.Systems[4].HLS, []byte(`?content=%22%2CURI%3D%3C%2Fcontent%3E%26%25s%E6%98%A0%E7%94%BB&period=7",`)) {
		t.Errorf("FairPlay's HLS data is %s, want the content escaped in its URI", got.Systems[4].HLS)
	}
}

func TestOtherSpellingsGiveTheSameAnswer(t *testing.T) {
	want := fmt.Sprint(decode(t, answer(t, sample, "2.0")))
	for name, document := range map[string]string{
		"byte order mark":   "\ufeff" + sample,
		"CRLF":              changed("\n", "\r\n"),
		"UTF-16LE":          inUTF16("\ufeff"+changed("UTF-8", "utf-16"), binary.LittleEndian),
		"UTF-16BE":          inUTF16("\ufeff"+sample, binary.BigEndian),
		"default namespace": changed("<cpix:", "<", "</cpix:", "</", "xmlns:cpix", "xmlns"),
		"another prefix":    changed("<cpix:", "<ns0:", "</cpix:", "</ns0:", "xmlns:cpix", "xmlns:ns0"),
		"upper case":        changed("aabbccddeeff\" sys", "AABBCCDDEEFF\" sys", "edef8ba9", "EDEF8BA9"),
		"comments":          changed("<cpix:PSSH/>", "<cpix:PSSH> <!-- fill in --> </cpix:PSSH>"),
		"an empty value": changed(`"cbcs"/>`,
			`"cbcs"><cpix:Data><Secret xmlns="urn:ietf:params:xml:ns:keyprov:pskc"><PlainValue/></Secret></cpix:Data></cpix:ContentKey>`),
	} {
		t.Run(name, func(t *testing.T) {
			if got := fmt.Sprint(decode(t, answer(t, document, "2.0"))); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		})
	}
}

const (
	systems = "<cpix:DRMSystemList>.*</cpix:DRMSystemList>"
	periods = "<cpix:ContentKeyPeriodList>.*</cpix:ContentKeyPeriodList>"
	rules   = "<cpix:ContentKeyUsageRuleList>.*</cpix:ContentKeyUsageRuleList>"
	filters = "<cpix:KeyPeriodFilter [^>]*>"
	next    = `$0<cpix:ContentKeyPeriod id="next" index="8"/>`
)

func TestPeriods(t *testing.T) {
	for name, c := range map[string]struct {
		document     string
		video, audio uint32
	}{
		"by rules":               {sample, 7, 7},
		"one for each":           {changed("<cpix:ContentKeyPeriodList>", next, `"now"(/>\s*<cpix:AudioFilter)`, `"next"$1`), 7, 8},
		"one without rules":      {changed(systems, "", rules, "", ` id="now"`, "", ` (version="2.3"|common\w+="cbcs")`, ""), 7, 7},
		"none":                   {changed(systems, "", rules, "", periods, ""), 0, 0},
		"zero, which none names": {changed(filters, "", `"7"`, `"0"`), 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r, err := cpix.Read([]byte(c.document), "")
			if err != nil {
				t.Fatalf("Read: %v", err)
			}
			expect.Equal(t, "period of the video key", r.Keys[0].Period, c.video)
			expect.Equal(t, "period of the audio key", r.Keys[1].Period, c.audio)
		})
	}
}

func TestTheTextsOfSPEKE(t *testing.T) {
	const malformed = "Malformed encryption contract"
	for i, c := range []struct{ document, speke, want string }{
		{sample, "1.0", "Unsupported SPEKE version"},
		{"", "2.1", "Unsupported SPEKE version"},
		{changed("contentId", "id"), "2.0", "Missing CPIX@contentId"},
		{changed(` version="2.3"`, ""), "2.0", "Missing CPIX@version"},
		{changed(`"2.3"`, `"2.4"`), "2.0", "Unsupported CPIX@version"},
		{changed(` commonEncryptionScheme="cbcs"/>`, "/>"), "2.0", "Missing ContentKey@commonEncryptionScheme for KID " + audio},
		{changed(`"cbcs"/>`, `"cenc"/>`), "2.0", "Non compliant ContentKey@commonEncryptionScheme combination"},
		{changed("cbcs", "cenc"), "2.0",
			"ContentKey@commonEncryptionScheme non compatible with DRMSystem 94ce86fb-07ff-4f43-adb8-93d2fa968ca2"},
		{changed(rules, ""), "2.0", "Missing CPIX encryption contract"},
		{changed(`"AUDIO"`, `"VIDEO"`), "2.0", malformed},
		{changed(`"VIDEO"`, `"ALL"`), "2.0", malformed},
		{changed(`"VIDEO"`, `"ALL"`, "<cpix:VideoFilter [^>]*>", "$0<cpix:AudioFilter/>"), "2.0", malformed},
		{changed("<cpix:VideoFilter [^>]*>", "$0$0"), "2.0", malformed},
		{changed(`"VIDEO"`, `"SD+HD"`, "<cpix:VideoFilter [^>]*>", ""), "2.0", malformed},
		{changed(` intendedTrackType="AUDIO"`, ""), "2.0", malformed},
		{changed("<cpix:AudioFilter/>", `$0<cpix:LabelFilter label="a"/>`), "2.0", malformed},
		{changed(`<cpix:ContentKeyUsageRule kid="7c.*</cpix:ContentKeyUsageRule>`, ""), "2.0", malformed},
	} {
		_, err := cpix.Read([]byte(c.document), c.speke)
		if got, ok := errors.AsType[*cpix.SPEKEError](err); !ok || got.Text != c.want {
			t.Errorf("case %d: %v; want %s", i, err, c.want)
		}
	}
}

func TestOneFilterMayCoverSeveralTracks(t *testing.T) {
	for tracks, filters := range map[string]string{"SD+HD1": "$0", "SD+HD": "$0$0", "SD+HD1+HD2": "$0$0"} {
		document := changed(`"VIDEO"`, `"`+tracks+`"`, "<cpix:VideoFilter [^>]*>", filters)
		expect.Contains(t, "the answer for "+tracks, string(answer(t, document, "2.0")), `intendedTrackType="`+tracks+`"`)
	}
}

func withCertificate(text string) string {
	return changed("<cpix:ContentKeyList>", `<cpix:DeliveryDataList><cpix:DeliveryData><cpix:DeliveryKey>`+
		`<X509Data xmlns="http://www.w3.org/2000/09/xmldsig#"><X509Certificate>`+text+`</X509Certificate></X509Data>`+
		`</cpix:DeliveryKey><cpix:DocumentKey/></cpix:DeliveryData></cpix:DeliveryDataList>$0`)
}

func TestWhatIsNotSupportedIsNamed(t *testing.T) {
	ec := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	ecCertificate := must(x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, ec.Public(), ec))
	const root = "</cpix:CPIX>"
	const common = "1077efec-c0b2-4d02-ace3-3c1e52e2fb4b"
	for want, document := range map[string]string{
		"the body is empty":             " ",
		"text outside":                  "{}",
		"larger than":                   sample + strings.Repeat(" ", cpix.MaxBytes),
		"DOCTYPE":                       changed("<cpix:CPIX ", `<!DOCTYPE a [<!ENTITY e "x">]>$0`),
		"entity &e;":                    changed("film-42", "&e;"),
		"unexpected EOF":                changed(root, ""),
		"only one element CPIX":         sample + changed(`<\?.*\?>`, ""),
		"ISO-8859-1":                    changed("UTF-8", "ISO-8859-1"),
		`"ContentKeyList" is not`:       changed("<cpix:ContentKeyList>", strings.Repeat("$0", 5000)),
		`the namespace ""`:              "<CPIX/>",
		"XML signatures":                changed(root, `<Signature xmlns="http://www.w3.org/2000/09/xmldsig#"/>$0`),
		"belongs to SPEKE 1":            changed("<cpix:PSSH/>", `<KeyFormat xmlns="urn:aws:amazon:com:speke"/>`),
		"HDSSignalingData":              changed("<cpix:PSSH/>", "<cpix:HDSSignalingData/>"),
		"dependsOnKey":                  changed("explicitIV", "dependsOnKey"),
		"contentId twice":               changed(` version="2.3"`, ` contentId="b"`),
		"PSSH must have no text":        changed("<cpix:PSSH/>", "<cpix:PSSH>AAAA</cpix:PSSH>"),
		"control character":             changed("film-42", "a&#10;#EXT-X-KEY"),
		"ends with a space":             changed("film-42", "$0 "),
		"longer than 256":               changed("film-42", strings.Repeat("a", 257)),
		"Missing CPIX@contentId":        changed("film-42", ""),
		"has 33 elements":               changed("<cpix:ContentKeyList>", "$0"+strings.Repeat("<cpix:ContentKey/>", 31)),
		"ContentKey@kid must be a UUID": changed(audio, "7"),
		video + " is listed twice":      changed(audio, video),
		"explicitIV":                    changed("AAECAwQF", ""),
		`"CBCS" is not one of`:          changed("cbcs", "CBCS"),
		"not in the ContentKeyList":     changed(`DRMSystem kid="0`, `DRMSystem kid="1`),
		"(Marlin) is not supported":     changed(common, "5e629af5-38da-4063-8977-97ffbd9902d4"),
		audio + " (unknown)":            changed(common, audio),
		"ClearKey is listed twice":      changed(common, "e2719d58-a985-b3c9-781a-b030af78d30e"),
		"FairPlay needs one of: cbcs":   changed("cbcs", "cenc"),
		"has no commonEncryptionScheme": changed(` commonEncryptionScheme="cbcs"`, ""),
		"for ClearKey":                  changed("<cpix:ContentProtectionData/>", "<cpix:HLSSignalingData/>"),
		"media or master":               changed("master", "variant"),
		"needs an index":                changed(`index="7"`, `start="2026-01-01T00:00:00Z"`),
		"two elements ContentKeyPeriod": changed("<cpix:ContentKeyPeriod [^>]*>", "$0$0"),
		`has the id "then"`:             changed(`periodId="now"`, `periodId="then"`),
		"several periods": changed("<cpix:ContentKeyPeriodList>", next,
			filters, `$0<cpix:KeyPeriodFilter periodId="next"/>`),
		"is unclear":                     changed(filters, ""),
		"give it a ContentKeyUsageRule":  changed("<cpix:ContentKeyPeriodList>", next, rules, ""),
		"to encrypt the keys to":         changed(root, "<cpix:DeliveryDataList/>$0"),
		"BEGIN and END":                  withCertificate("-----BEGIN CERTIFICATE-----"),
		"X509Certificate cannot be read": withCertificate(""),
		"an RSA key":                     withCertificate(inBase64(ecCertificate)),
		"explicit key values": changed(`"cbcs"/>`,
			`"cbcs"><cpix:Data><Secret xmlns="urn:ietf:params:xml:ns:keyprov:pskc"><PlainValue>AA==</PlainValue></Secret></cpix:Data>`),
	} {
		_, err := cpix.Read([]byte(document), "")
		if !refusal.Is(err, refusal.Invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v; want %s", err, want)
		}
	}
}

func TestOpenSSLDecryptsKeysForACertificate(t *testing.T) {
	dir := t.TempDir()
	key := filepath.Join(dir, "key.pem")
	openssl := func(in []byte, command string, args ...string) []byte {
		file := filepath.Join(dir, "in")
		if err := os.WriteFile(file, in, 0o600); err != nil {
			t.Fatal(err)
		}
		program.Must(t, nil, "openssl", append([]string{command, "-in", file, "-out", file + ".out"}, args...)...)
		return must(os.ReadFile(file + ".out"))
	}

	pem := program.Must(t, nil, "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", key, "-subj", "/CN=packager")
	request := withCertificate(regexp.MustCompile(`(?s)BEGIN CERTIFICATE-----(.*)-----END`).FindStringSubmatch(pem)[1])
	for _, speke := range []string{"", "2.0"} {
		out := answer(t, request, speke)
		var got struct {
			Delivery struct {
				Document binaryValue `xml:"DocumentKey>Data>Secret>EncryptedValue>CipherData>CipherValue"`
				MAC      binaryValue `xml:"MACMethod>MACKey>CipherData>CipherValue"`
				SPEKEMAC binaryValue `xml:"MACMethod>Key>EncryptedValue>CipherData>CipherValue"`
			} `xml:"DeliveryDataList>DeliveryData"`
			Secrets []struct {
				Value binaryValue `xml:"EncryptedValue>CipherData>CipherValue"`
				MAC   binaryValue `xml:"ValueMAC"`
			} `xml:"ContentKeyList>ContentKey>Data>Secret"`
		}

		if err := xml.Unmarshal(out, &got); err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(out, []byte("PlainValue")) || bytes.Count(out, []byte("<cpix:DocumentKey")) != 1 {
			t.Errorf("a key is in the clear, or the empty DocumentKey is left:\n%s", out)
		}

		if speke != "" {
			got.Delivery.MAC = got.Delivery.SPEKEMAC
		}

		unwrap := func(wrapped []byte) string {
			return hex.EncodeToString(openssl(wrapped, "pkeyutl", "-decrypt", "-inkey", key, "-pkeyopt", "rsa_padding_mode:oaep"))
		}
		documentKey := unwrap(got.Delivery.Document)
		macKey := unwrap(got.Delivery.MAC)
		for i, id := range []string{video, audio} {
			s := got.Secrets[i]
			equal(t, "the MAC", s.MAC, string(openssl(s.Value, "mac", "-digest", "SHA512", "-macopt", "hexkey:"+macKey, "-binary", "HMAC")))
			plain := openssl(s.Value[16:], "enc", "-d", "-aes-256-cbc", "-K", documentKey, "-iv", hex.EncodeToString(s.Value[:16]))
			equal(t, "the key", plain, fromHex(id))
		}
	}
}

// FuzzRead checks that what is accepted can be answered, with well-formed XML and the same content ID.
func FuzzRead(f *testing.F) {
	f.Add([]byte(sample), true)
	f.Add([]byte(changed(systems, "", rules, "")), false)
	f.Add([]byte(withCertificate("MAA=")), false)

	f.Fuzz(func(t *testing.T, document []byte, speke bool) {
		r, err := cpix.Read(document, map[bool]string{true: "2.0"}[speke])
		if err != nil {
			if _, standard := errors.AsType[*cpix.SPEKEError](err); !standard && !refusal.Is(err, refusal.Invalid) {
				t.Fatalf("Read = %v, want an error of SPEKE or the refusal of invalid input", err)
			}
			return
		}
		if got := decode(t, fill(t, r)); got.Content != r.Content {
			t.Errorf("the content %q comes back as %q", r.Content, got.Content)
		}
	})
}
