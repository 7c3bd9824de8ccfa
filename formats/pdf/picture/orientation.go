package picture

import (
	"bytes"
	"encoding/binary"
	"image"

	"golang.org/x/crypto/cryptobyte"
)

// orientation is how the rows of a photograph are stored, from 1 to 8 (TIFF 6.0, tag 274). Phones set it instead of turning the pixels.
type orientation uint16

const asStored orientation = 1

// The parts of a JPEG file (ITU-T T.81, Table B.1).
const (
	jpegStart   = "\xff\xd8"
	exifSegment = 0xffe1
	scanSegment = 0xffda
)

// orientationOf reads the Exif segment of a JPEG file. Like a viewer, it ignores a segment that is damaged.
func orientationOf(file []byte) orientation {
	rest, isJPEG := bytes.CutPrefix(file, []byte(jpegStart))
	if !isJPEG {
		return asStored
	}

	s := cryptobyte.String(rest)
	for {
		var marker, length uint16
		var segment []byte
		if !s.ReadUint16(&marker) || marker == scanSegment || !s.ReadUint16(&length) || !s.ReadBytes(&segment, int(length)-2) {
			return asStored
		}
		if tiff, isExif := bytes.CutPrefix(segment, []byte("Exif\x00\x00")); isExif && marker == exifSegment {
			return orientationInTIFF(tiff)
		}
	}
}

// orientationInTIFF looks through the first directory (TIFF 6.0, section 2).
func orientationInTIFF(tiff []byte) orientation {
	const headerSize, entrySize, orientationTag = 8, 12, 274
	if len(tiff) < headerSize {
		return asStored
	}

	var order binary.ByteOrder = binary.BigEndian
	if tiff[0] == 'I' {
		order = binary.LittleEndian
	}

	directory := cryptobyte.String(tiff)
	var count, entry []byte
	if !directory.Skip(int(order.Uint32(tiff[4:]))) || !directory.ReadBytes(&count, 2) {
		return asStored
	}

	for range order.Uint16(count) {
		if !directory.ReadBytes(&entry, entrySize) {
			break
		}
		if order.Uint16(entry) == orientationTag {
			return orientation(order.Uint16(entry[8:]))
		}
	}
	return asStored
}

// upright returns a picture as it is meant to be seen.
func (o orientation) upright(stored *image.RGBA) *image.RGBA {
	mirrorX := o == 2 || o == 3 || o == 7 || o == 8
	mirrorY := o == 3 || o == 4 || o == 6 || o == 7
	transpose := o >= 5 && o <= 8

	width, height := stored.Rect.Dx(), stored.Rect.Dy()
	size := image.Rect(0, 0, width, height)
	if transpose {
		size = image.Rect(0, 0, height, width)
	}

	seen := image.NewRGBA(size)
	for y := range height {
		for x := range width {
			to := image.Pt(x, y)
			if mirrorX {
				to.X = width - 1 - x
			}
			if mirrorY {
				to.Y = height - 1 - y
			}
			if transpose {
				to = image.Pt(to.Y, to.X)
			}
			seen.SetRGBA(to.X, to.Y, stored.RGBAAt(x, y))
		}
	}
	return seen
}
