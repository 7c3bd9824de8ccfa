package apk

import "math"

// A compiled manifest is a sequence of chunks, each with its type, the size of its header and its own size (ResourceTypes.h of
// Android's libandroidfw).
const (
	chunkXML          = 0x0003
	chunkResourceMap  = 0x0180 // the resource ID of each attribute's name
	chunkStartElement = 0x0102

	chunkHeader   = 8
	elementHeader = 20
	attributeSize = 20

	resourceMinSDK = 0x0101020c // android:minSdkVersion
	typeString     = 0x03
	typeDecimal    = 0x10
	typeHex        = 0x11

	maxManifest = 16 << 20 // bytes
)

// minSDK returns the lowest API level that the package is for.
func (a *archive) minSDK() (int, error) {
	manifest, err := a.Read(a.Find(manifestName), maxManifest)
	if err != nil {
		return 0, err
	}

	notCompiled := malformed("%s is not compiled as aapt2 does it", manifestName)
	if len(manifest) < chunkHeader || le.Uint16(manifest) != chunkXML {
		return 0, notCompiled
	}

	var ids []byte
	for rest := manifest[chunkHeader:]; len(rest) >= chunkHeader; {
		header, size := uint64(le.Uint16(rest[2:])), uint64(le.Uint32(rest[4:]))
		if header < chunkHeader || size < header || size > uint64(len(rest)) {
			return 0, notCompiled
		}

		switch body := rest[header:size]; le.Uint16(rest) {
		case chunkResourceMap:
			ids = body
		case chunkStartElement:
			if level, ok := minSDKOf(body, ids); ok {
				return level, nil
			}
		}
		rest = rest[size:]
	}

	return 1, nil // Android's default
}

// minSDKOf looks for the attribute in an element. The first element that has it is uses-sdk.
func minSDKOf(element, ids []byte) (level int, ok bool) {
	if len(element) < elementHeader {
		return 0, false
	}

	start, size, count := int(le.Uint16(element[8:])), int(le.Uint16(element[10:])), int(le.Uint16(element[12:]))
	for at := start; count > 0 && size >= attributeSize && at+size <= len(element); at, count = at+size, count-1 {
		attribute := element[at:]
		name := uint64(le.Uint32(attribute[4:]))
		if name >= uint64(len(ids)/4) || le.Uint32(ids[4*name:]) != resourceMinSDK {
			continue
		}

		switch attribute[15] {
		case typeDecimal, typeHex:
			return int(int32(le.Uint32(attribute[16:]))), true
		case typeString: // the code name of a preview
			return math.MaxInt32, true
		}
	}

	return 0, false
}
