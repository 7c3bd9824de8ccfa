package typeface

import (
	"encoding/binary"
	"errors"

	"golang.org/x/crypto/cryptobyte"
)

var errCutOff = errors.New("it is cut off or damaged")

// directory is the table directory of a font (OpenType 1.9, "The OpenType Font File").
type directory struct {
	version string            // sfntVersion, which says what kind of outlines the font has
	tables  map[string][]byte // by their tags
}

// budget returns what one character may read. Package sfnt chooses its parser by the version, whatever tables there are.
func (d *directory) budget() (int, error) {
	isCFF := d.version == "OTTO"
	switch {
	case isCFF && d.tables["CFF "] != nil:
		return cffBudget, nil
	case !isCFF && d.tables["glyf"] != nil:
		return trueTypeBudget, nil
	}
	return 0, errors.New("it has neither TrueType nor CFF outlines that match its header; of a variable font, use a static instance")
}

// readDirectory reads the directory of a file's first font.
func readDirectory(file []byte) (*directory, error) {
	s := cryptobyte.String(file)
	switch string(file[:min(4, len(file))]) {
	case "\x00\x01\x00\x00", "true", "OTTO":
	case "ttcf":
		header := s
		var first uint32
		if !header.Skip(12) || !header.ReadUint32(&first) || !s.Skip(int(first)) {
			return nil, errCutOff
		}
	case "wOFF", "wOF2":
		return nil, errors.New("it is packed for the web (WOFF); use the .ttf or .otf file")
	default:
		return nil, errors.New("it is not a TrueType or OpenType font (.ttf, .otf or .ttc)")
	}

	var version []byte
	var count uint16
	if !s.ReadBytes(&version, 4) || !s.ReadUint16(&count) || !s.Skip(6) {
		return nil, errCutOff
	}

	tables := map[string][]byte{}
	for range count {
		var tag []byte
		var offset, length uint32
		if !s.ReadBytes(&tag, 4) || !s.Skip(4) || !s.ReadUint32(&offset) || !s.ReadUint32(&length) {
			return nil, errCutOff
		}

		end := uint64(offset) + uint64(length)
		if end > uint64(len(file)) {
			return nil, errCutOff
		}
		tables[string(tag)] = file[offset:end]
	}

	return &directory{version: string(version), tables: tables}, nil
}

// The bits of fsType (OpenType 1.9, "OS/2 — OS/2 and Windows Metrics Table").
const (
	restricted      = 0x0002
	previewAndPrint = 0x0004
	editable        = 0x0008
	noSubsetting    = 0x0100
	bitmapsOnly     = 0x0200
)

// checkEmbedding refuses a font whose table OS/2 forbids what we do with it. Fonts of Apple may lack the table, and forbid nothing.
func checkEmbedding(os2 []byte) error {
	const fsTypeAt = 8
	if len(os2) < fsTypeAt+2 {
		return nil
	}

	// Old fonts set several of the first three bits, and then the least restrictive one counts.
	switch fsType := binary.BigEndian.Uint16(os2[fsTypeAt:]); {
	case fsType&(restricted|previewAndPrint|editable) == restricted:
		return errors.New("its licence forbids embedding it in documents")
	case fsType&bitmapsOnly != 0:
		return errors.New("its licence forbids embedding its outlines")
	case fsType&noSubsetting != 0:
		return errors.New("its licence forbids embedding only the characters that are used")
	}
	return nil
}
