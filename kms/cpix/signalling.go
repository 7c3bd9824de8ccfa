package cpix

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"net/url"
	"slices"
	"unicode/utf16"
	"uuid"

	"google.golang.org/protobuf/encoding/protowire"
)

// allSchemes are the schemes of Common Encryption (ISO/IEC 23001-7).
const allSchemes = "cenc cbcs cens cbc1"

// The IDs come from DASH-IF's registry of content protection systems.
var (
	commonID    = uuid.MustParse("1077efec-c0b2-4d02-ace3-3c1e52e2fb4b")
	clearKeyID  = uuid.MustParse("e2719d58-a985-b3c9-781a-b030af78d30e")
	widevineID  = uuid.MustParse("edef8ba9-79d6-4ace-a3c8-27dcd51d21ed")
	playReadyID = uuid.MustParse("9a04f079-9840-4286-ab92-e65be0885f95")
	fairPlayID  = uuid.MustParse("94ce86fb-07ff-4f43-adb8-93d2fa968ca2")
)

// system is a DRM system. Without signal it is known only by name.
type system struct {
	name    string
	schemes string // "": its signalling is the same for all
	signal  func(content string, k *Key) signalling
}

var systems = map[uuid.UUID]system{
	commonID:    {"the common PSSH", "", common},
	clearKeyID:  {"ClearKey", "", common},
	widevineID:  {"Widevine", allSchemes, widevine},
	playReadyID: {"PlayReady", "cenc cbcs", playReady},
	fairPlayID:  {"FairPlay", "cbcs", fairPlay},

	uuid.MustParse("3ea8778f-7742-4bf9-b18b-e834b2acbd47"): {name: "HLS AES-128"}, // these three need the URL of a key server
	uuid.MustParse("81376844-f976-481e-a84e-cc25d39b0b33"): {name: "HLS AES-128"},
	uuid.MustParse("be58615b-19c4-4684-88b3-c8c57e99e957"): {name: "HLS SAMPLE-AES"},
	uuid.MustParse("3d5e6d35-9b9a-41e8-b843-dd3c6e72c42c"): {name: "ChinaDRM"},
	uuid.MustParse("5e629af5-38da-4063-8977-97ffbd9902d4"): {name: "Marlin"},
	uuid.MustParse("80a6be7e-1448-4c37-9e70-d5aebe04c8d2"): {name: "Irdeto"},
	uuid.MustParse("9a27dd82-fde2-4725-8cbc-4234aa06ec09"): {name: "Verimatrix"},
}

// signalling tells a player which licence to ask for. What a system does not have is empty.
type signalling struct {
	pssh   []byte // a whole box
	dash   string // children of the manifest's ContentProtection
	hls    string // attributes of a key tag
	smooth []byte
}

func toBase64(b []byte) string { return base64.StdEncoding.EncodeToString(b) }

// withBox returns the signalling that consists of a PSSH box (ISO/IEC 23001-7 §8.1). body follows the system's ID.
func withBox(version byte, id uuid.UUID, body []byte) signalling {
	box := binary.BigEndian.AppendUint32(nil, uint32(28+len(body)))
	box = slices.Concat(box, []byte("pssh"), []byte{version, 0, 0, 0}, id[:], body)
	return signalling{pssh: box, dash: `<cenc:pssh xmlns:cenc="urn:mpeg:cenc:2013">` + toBase64(box) + `</cenc:pssh>`}
}

func withLength(data []byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(data))), data...)
}

// listingKey returns a box of version 1, with one key ID and no data.
func listingKey(system uuid.UUID, k *Key) signalling {
	return withBox(1, system, slices.Concat([]byte{0, 0, 0, 1}, k.ID[:], withLength(nil)))
}

// common follows W3C's "cenc" Initialization Data Format. ClearKey reads no other box.
func common(_ string, k *Key) signalling { return listingKey(commonID, k) }

// widevine follows the message WidevinePsshData, which Google publishes with Shaka Packager.
func widevine(content string, k *Key) signalling {
	const keyID, contentID, periodIndex, scheme = 2, 4, 7, 9
	data := protowire.AppendBytes(protowire.AppendTag(nil, keyID, protowire.BytesType), k.ID[:])
	data = protowire.AppendString(protowire.AppendTag(data, contentID, protowire.BytesType), content)
	if k.Period != 0 {
		data = protowire.AppendVarint(protowire.AppendTag(data, periodIndex, protowire.VarintType), uint64(k.Period))
	}

	fourCC := binary.BigEndian.Uint32([]byte(k.scheme))
	data = protowire.AppendVarint(protowire.AppendTag(data, scheme, protowire.VarintType), uint64(fourCC))
	s := withBox(0, widevineID, withLength(data))
	s.hls = fmt.Sprintf(`URI="data:text/plain;base64,%s",KEYID=0x%X,KEYFORMAT="urn:uuid:%s"`, toBase64(s.pssh), k.ID[:], widevineID)
	return s
}

// playReady follows Microsoft's PlayReady Header Specification. All clients read version 4.0, but only 4.3 can name AES-CBC.
// The checksum of the key is optional, and left out.
func playReady(content string, k *Key) signalling {
	guid := k.ID // its first three fields are little-endian
	slices.Reverse(guid[0:4])
	slices.Reverse(guid[4:6])
	slices.Reverse(guid[6:8])
	format := `version="4.0.0.0"><DATA><PROTECTINFO><KEYLEN>16</KEYLEN><ALGID>AESCTR</ALGID></PROTECTINFO><KID>%s</KID>`
	if k.scheme == "cbcs" {
		format = `version="4.3.0.0"><DATA><PROTECTINFO><KIDS><KID ALGID="AESCBC" VALUE="%s"></KID></KIDS></PROTECTINFO>`
	}

	header := fmt.Sprintf(`<WRMHEADER xmlns="http://schemas.microsoft.com/DRM/2007/03/PlayReadyHeader" `+format+
		`<CUSTOMATTRIBUTES><content xmlns="">%s</content><period xmlns="">%d</period></CUSTOMATTRIBUTES></DATA></WRMHEADER>`,
		toBase64(guid[:]), escape(content), k.Period)
	units := utf16.Encode([]rune(header))
	object := binary.LittleEndian.AppendUint32(nil, uint32(10+2*len(units)))
	const records, headerType = 1, 1
	for _, word := range append([]uint16{records, headerType, uint16(2 * len(units))}, units...) {
		object = binary.LittleEndian.AppendUint16(object, word)
	}

	s := withBox(0, playReadyID, withLength(object))
	s.dash += `<mspr:pro xmlns:mspr="urn:microsoft:playready">` + toBase64(object) + `</mspr:pro>`
	s.hls = `URI="data:text/plain;charset=UTF-16;base64,` + toBase64(object) + `",KEYFORMAT="com.microsoft.playready"`
	s.smooth = object
	return s
}

// fairPlay needs only a key tag. What follows skd:// is left to the key provider, and reaches the licence server through the player. AWS
// MediaPackage asks for a box too (awslabs/speke-reference-server, pull request 68), so there is a box that lists the key's ID.
func fairPlay(content string, k *Key) signalling {
	uri := fmt.Sprintf("skd://%s?content=%s&period=%d", k.ID, url.QueryEscape(content), k.Period)
	s := listingKey(fairPlayID, k)
	s.hls = `URI="` + uri + `",KEYFORMAT="com.apple.streamingkeydelivery"`
	return s
}

// keyTag returns the line for a playlist (RFC 8216 §4.3.2.4, §4.3.4.5), or nil if there is none.
func (s signalling) keyTag(playlist string, k *Key) []byte {
	tag := map[string]string{"media": "#EXT-X-KEY", "master": "#EXT-X-SESSION-KEY"}[playlist]
	method := map[string]string{"cbcs": "SAMPLE-AES", "cenc": "SAMPLE-AES-CTR"}[k.scheme]
	if s.hls == "" || tag == "" || method == "" {
		return nil
	}
	line := fmt.Appendf(nil, `%s:METHOD=%s,%s,KEYFORMATVERSIONS="1"`, tag, method, s.hls)
	if len(k.iv) > 0 && k.scheme == "cbcs" {
		line = fmt.Appendf(line, ",IV=0x%X", k.iv)
	}
	return line
}

func (r *Request) fillSignalling() error {
	seen := map[[2]uuid.UUID]bool{}
	for _, e := range r.root.find("DRMSystemList", "DRMSystem") {
		id, err := readUUID(e, "systemId")
		if err != nil {
			return err
		}

		k, err := r.keyOf(e)
		if err != nil {
			return err
		}

		drm := systems[id]
		switch {
		case drm.signal == nil:
			return refuse("the DRM system %s (%s) is not supported; ClearKey, the common PSSH, Widevine, PlayReady and FairPlay are",
				id, cmp.Or(drm.name, "unknown"))
		case drm.schemes != "" && k.scheme == "":
			return refuse("key %s has no commonEncryptionScheme; %s needs one of: %s", k.ID, drm.name, drm.schemes)
		case drm.schemes != "" && !listed(drm.schemes, k.scheme):
			return r.standardError("ContentKey@commonEncryptionScheme non compatible with DRMSystem "+id.String(),
				drm.name+" needs one of: "+drm.schemes)
		case seen[[2]uuid.UUID{id, k.ID}]:
			return refuse("%s is listed twice for key %s", drm.name, k.ID)
		}

		seen[[2]uuid.UUID{id, k.ID}] = true
		if err := drm.fill(e, r.Content, k); err != nil {
			return err
		}
	}

	return nil
}

// fill gives each child of a DRMSystem its value.
func (drm system) fill(e *element, content string, k *Key) error {
	s := drm.signal(content, k)
	playlists := map[string]bool{}
	for _, child := range e.children {
		var value []byte
		switch child.name {
		case "PSSH":
			value = s.pssh
		case "ContentProtectionData":
			value = []byte(s.dash)
		case "SmoothStreamingProtectionHeaderData":
			value = s.smooth
		case "HLSSignalingData":
			playlist := cmp.Or(child.get("playlist"), "media")
			if playlists[playlist] || !listed("media master", playlist) {
				return refuse("HLSSignalingData@playlist must be media or master, each at most once in a DRMSystem")
			}
			playlists[playlist] = true
			value = s.keyTag(playlist, k)
		}

		if len(value) == 0 {
			return refuse("%s is not supported for %s with the scheme %s", child.name, drm.name, cmp.Or(k.scheme, "left open"))
		}
		child.text = []byte(toBase64(value))
	}

	return nil
}
