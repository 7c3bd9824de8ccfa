package interop

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json/v2"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"uuid"

	"chancery/test/kit/browse"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// TestDRM follows docs/encryption/drm.md: ffmpeg encrypts a video with a delivered key, and Chromium plays it through ClearKey.
func TestDRM(t *testing.T) {
	t.Parallel()
	s := site.NewKMS(t, "", "")
	dir := t.TempDir()
	page := must1(os.ReadFile("../../docs/encryption/drm.md"))
	for _, m := range tested.FindAllSubmatch(page, -1) {
		write(t, dir, string(m[1]), bytes.ReplaceAll(m[2], []byte("https://ca.example.internal"), []byte(s.URL(""))))
	}
	write(t, dir, "root.pem", []byte(s.Read("root.pem")))
	env := []string{"SITE=" + s.Dir, "WORK=" + dir, "PATH=" + filepath.Dir(program.Chancery) + ":" + os.Getenv("PATH"),
		"SCRIPTS=" + must1(filepath.Abs("testdata"))}
	shell := func(script string) string {
		t.Helper()
		return program.Must(t, env, "sh", "-ec", `cd "$WORK"; . "$SCRIPTS/checks.sh"; `+script)
	}
	read := func(name string) []byte { return must1(os.ReadFile(filepath.Join(dir, name))) }

	s.Decided(append([]string{"key", "import", "videos", "--purpose", "encryption", "--algorithm", "HMAC-256",
		"--blob", filepath.Join(dir, "key.blob")}, strings.Fields(shell(`. "$SCRIPTS/drm/wrap.sh"`))...)...)
	write(t, dir, "packager.token", []byte(s.Machine("packager", "encrypt,key=videos", "decrypt,key=videos").Token))
	licences := s.Machine("licences", "encrypt,key=videos", "decrypt,key=videos")
	write(t, dir, "licences.token", []byte(licences.Token))

	shell(`ffmpeg -v error -f lavfi -i testsrc=size=160x120:rate=10:duration=1 -pix_fmt yuv420p -c:v libx264 -bf 0 film.mp4
		cp drm-request request.xml; . ./drm-package
		ffmpeg -v error -i film.mp4 -c copy -encryption_scheme cenc-aes-ctr -encryption_key "$key" -encryption_kid "$kid" \
			-movflags frag_keyframe+empty_moov header.mp4`)
	var delivered cpixAnswer
	s.Check(xml.Unmarshal(read("keys.xml"), &delivered))
	key := must1(base64.StdEncoding.DecodeString(delivered.Key))
	if computed := strings.TrimSpace(shell(`. "$SCRIPTS/drm/derive.sh"`)); !strings.EqualFold(computed, hex.EncodeToString(key)) {
		t.Errorf("the key is %x, and by OpenSSL %s", key, computed)
	}

	mux := http.NewServeMux()
	mux.Handle("GET /", http.FileServer(http.Dir("testdata/drm")))
	stream := fragmented(read("header.mp4"), read("film-encrypted.mp4"))
	mux.HandleFunc("GET /film.mp4", func(w http.ResponseWriter, _ *http.Request) { w.Write(stream) })
	mux.HandleFunc("POST /licence/{content}", func(w http.ResponseWriter, r *http.Request) {
		if err := clearKeyLicence(w, r, licences); err != nil {
			t.Errorf("the licence server: %v", err)
			w.WriteHeader(http.StatusBadGateway)
		}
	})
	origin := httptest.NewServer(mux)
	defer origin.Close()
	b := site.NewBrowser(t)
	b.Do(browse.Open(origin.URL + "/player.html"))
	if got := b.Script(fmt.Sprintf("play('film-42', %q)", delivered.PSSH)); got != "ended after 10 frames of 160x120" {
		t.Errorf("with the right key: %s", got)
	}
	const decodeError = "media error 3:"
	if got := b.Script(fmt.Sprintf("play('another-film', %q)", delivered.PSSH)); !strings.HasPrefix(got, decodeError) {
		t.Errorf("with the key of other content: %s", got)
	}

	trace := shell(`. ./drm-trace 2> warnings`) // that the key was imported
	both := regexp.MustCompile(`^TIME .*\n.* content-key +done +licences .*film-42.*\n.* content-key +done +packager .*film-42.*\n$`)
	if !both.MatchString(trace) {
		t.Errorf("the audit log does not name the licence server and the packager:\n%s", trace)
	}
	if out := shell(`. ./drm-licence`); !strings.Contains(out, delivered.Key) {
		t.Errorf("the manual's licence server gets %s", out)
	}
	s.AuditVerify()
}

type cpixAnswer struct {
	Key  string `xml:"ContentKeyList>ContentKey>Data>Secret>PlainValue"`
	PSSH string `xml:"DRMSystemList>DRMSystem>PSSH"`
}

// clearKeyLicence answers a licence request (W3C Encrypted Media Extensions §9.1.3) with a key that it fetches.
func clearKeyLicence(w io.Writer, r *http.Request, account site.KMSClient) error {
	var asked struct {
		KIDs [1]string `json:"kids"`
	}
	if err := json.UnmarshalRead(r.Body, &asked); err != nil {
		return err
	}

	kid := uuid.UUID(must1(base64.RawURLEncoding.DecodeString(asked.KIDs[0])))
	document := fmt.Sprintf(`<CPIX xmlns="urn:dashif:org:cpix" contentId="%s">`+
		`<ContentKeyList><ContentKey kid="%s"/></ContentKeyList></CPIX>`, r.PathValue("content"), kid)
	fetch := must1(http.NewRequestWithContext(r.Context(), "POST", account.Base+"/api/v1/cpix/videos", strings.NewReader(document)))
	fetch.Header.Set("Authorization", "Bearer "+account.Token)

	response, err := account.HTTP.Do(fetch)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	var answer cpixAnswer
	if err := xml.NewDecoder(response.Body).Decode(&answer); err != nil {
		return fmt.Errorf("status %d: %w", response.StatusCode, err)
	}

	key := base64.RawURLEncoding.EncodeToString(must1(base64.StdEncoding.DecodeString(answer.Key)))
	return json.MarshalWrite(w, members{"keys": []members{{"kty": "oct", "kid": asked.KIDs[0], "k": key}}})
}

// boxAt returns the content of the box at a path in an MP4 file.
func boxAt(file []byte, path ...string) []byte {
	for _, name := range path {
		for string(file[4:8]) != name {
			file = file[binary.BigEndian.Uint32(file):]
		}
		file = file[8:binary.BigEndian.Uint32(file)]
	}
	return file
}

func mp4Box(name string, parts ...[]byte) []byte {
	content := slices.Concat(parts...)
	return slices.Concat(mp4Words(uint32(8+len(content))), []byte(name), content)
}

func mp4Words(words ...uint32) []byte { return must1(binary.Append(nil, binary.BigEndian, words)) }

// fragmented puts the samples and IVs of an encrypted file, unchanged, into one fragment (ISO/IEC 14496-12 §8.8) after the header of a
// fragmented one. Media Source Extensions take only fragments, and Debian 12's ffmpeg leaves the IVs out of those that it writes.
func fragmented(header, encrypted []byte) []byte {
	table := boxAt(encrypted, "moov", "trak", "mdia", "minf", "stbl")
	duration := binary.BigEndian.Uint32(boxAt(table, "stts")[12:])
	sizes := boxAt(table, "stsz")[12:]
	const (
		baseIsMoofWithDurationAndFlags = 0x020028
		withOffsetFirstFlagsAndSizes   = 0x000205
		keyFrame                       = 0x02000000
		otherFrame                     = 0x01010000
	)

	fragment := func(offset int) []byte {
		return mp4Box("moof", mp4Box("mfhd", mp4Words(0, 1)), mp4Box("traf",
			mp4Box("tfhd", mp4Words(baseIsMoofWithDurationAndFlags, 1, duration, otherFrame)),
			mp4Box("tfdt", mp4Words(0, 0)),
			mp4Box("trun", mp4Words(withOffsetFirstFlagsAndSizes, uint32(len(sizes)/4), uint32(offset), keyFrame), sizes),
			mp4Box("senc", boxAt(table, "senc"))))
	}

	return slices.Concat(mp4Box("ftyp", boxAt(header, "ftyp")), mp4Box("moov", boxAt(header, "moov")),
		fragment(len(fragment(0))+8), mp4Box("mdat", boxAt(encrypted, "mdat")))
}
