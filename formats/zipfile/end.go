package zipfile

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"slices"

	"chancery/formats"
)

// end is what follows the central directory: the end record (§4.3.16), after the Zip64 end record and its locator if there are
// any (§4.3.14, §4.3.15).
type end struct {
	count         int64 // of entries
	start, length int64 // of the directory

	record []byte // with the archive's comment
	zip64  []byte // nil: none
}

const (
	endSignature     = "PK\x05\x06"
	zip64Signature   = "PK\x06\x06"
	locatorSignature = "PK\x06\x07"

	endRecord     = 22
	zip64Record   = 56
	locatorRecord = 20

	// A field with all bits set says that its value is in a record of Zip64 (§4.4.1.4).
	full16 = math.MaxUint16
	full32 = math.MaxUint32

	maxDirectory = 64 << 20 // bytes
)

var errParts = fmt.Errorf("%w: the archive is split into several parts; build it as one file", formats.ErrUnsupported)

// readEnd reads the end of an archive, which must immediately follow the directory.
func readEnd(f io.ReaderAt, size int64) (e end, err error) {
	tail := make([]byte, min(size, zip64Record+locatorRecord+endRecord+full16))
	if _, err := f.ReadAt(tail, size-int64(len(tail))); err != nil {
		return e, malformed("it cannot be read: %w", err)
	}

	at := bytes.LastIndex(tail, []byte(endSignature))
	if at < 0 || len(tail)-at < endRecord || len(tail)-at != endRecord+int(le.Uint16(tail[at+20:])) {
		return e, malformed("it does not end with an end of central directory record (APPNOTE §4.3.16): something was appended or cut off")
	}
	if hasRivalEnd(tail, at) {
		return e, malformed("it has two end of central directory records, so readers would find different files")
	}

	e.record = tail[at:]
	e.count = int64(le.Uint16(e.record[10:]))
	e.length = int64(le.Uint32(e.record[12:]))
	e.start = int64(le.Uint32(e.record[16:]))
	directoryEnd := size - int64(len(e.record))

	if at >= locatorRecord && bytes.HasPrefix(tail[at-locatorRecord:], []byte(locatorSignature)) {
		if err := e.readZip64(tail[:at]); err != nil {
			return e, err
		}
		directoryEnd -= zip64Record + locatorRecord
	} else if le.Uint32(e.record[4:]) != 0 || int64(le.Uint16(e.record[8:])) != e.count {
		return e, errParts
	}

	return e, e.checkPlace(f, directoryEnd)
}

// readZip64 takes the values of the Zip64 records, which end before. The end record must defer to them or repeat them, because
// readers differ in which they prefer.
func (e *end) readZip64(before []byte) error {
	if len(before) < zip64Record+locatorRecord {
		return malformed("its Zip64 end record is missing")
	}

	locator := before[len(before)-locatorRecord:]
	e.zip64 = before[len(before)-locatorRecord-zip64Record:][:zip64Record]
	if string(e.zip64[:4]) != zip64Signature || le.Uint64(e.zip64[4:]) != zip64Record-12 {
		return malformed("its Zip64 end record is missing, or has extensions (APPNOTE §4.3.14)")
	}

	count, length, start := le.Uint64(e.zip64[32:]), le.Uint64(e.zip64[40:]), le.Uint64(e.zip64[48:])
	if le.Uint64(e.zip64[16:]) != 0 || le.Uint64(e.zip64[24:]) != count || le.Uint32(locator[4:]) != 0 || le.Uint32(locator[16:]) > 1 {
		return errParts
	}
	if max(count, length, start) > maxOffset || le.Uint64(locator[8:]) != start+length {
		return malformed("its Zip64 end record is not where the locator says, right after the directory")
	}

	agrees16 := func(at int, value uint64) bool {
		return le.Uint16(e.record[at:]) == full16 || uint64(le.Uint16(e.record[at:])) == value
	}
	agrees32 := func(at int, value uint64) bool {
		return le.Uint32(e.record[at:]) == full32 || uint64(le.Uint32(e.record[at:])) == value
	}
	if !agrees16(4, 0) || !agrees16(6, 0) || !agrees16(8, count) || !agrees16(10, count) || !agrees32(12, length) || !agrees32(16, start) {
		return malformed("its end record and its Zip64 end record do not agree, so readers would find different files")
	}

	e.count, e.length, e.start = int64(count), int64(length), int64(start)
	return nil
}

// checkPlace checks that the directory ends where the end records begin.
func (e *end) checkPlace(f io.ReaderAt, directoryEnd int64) error {
	if e.length > maxDirectory {
		return fmt.Errorf("%w: the archive's directory has %d bytes; at most %d MiB are allowed",
			formats.ErrUnsupported, e.length, maxDirectory>>20)
	}

	shift := directoryEnd - e.length - e.start
	if shift > 0 && startsAt(f, shift) {
		return launcherError(shift)
	}
	if shift != 0 {
		return malformed(
			"the directory has %d bytes at %d, which is not right before its end: there is extra data before the archive or within it",
			e.length, e.start)
	}

	return nil
}

// launcherError returns the error for an archive preceded by a launcher.
func launcherError(n int64) error {
	return malformed(
		"%d bytes precede the archive, such as a launch script (Spring Boot: executable). No signature covers them, "+
			"so anybody can change what runs: build and sign the archive without them", n)
}

// startsAt reports whether an archive begins at a byte: its offsets may count from there.
func startsAt(f io.ReaderAt, at int64) bool {
	b := make([]byte, len(localSignature))
	_, err := f.ReadAt(b, at)
	return err == nil && Begins(b)
}

// hasRivalEnd reports whether an earlier end record claims the last end record as its comment. Readers that scan from the front, or
// tolerate bytes after the comment, would use the earlier record. The end records of nested archives, stored as Spring Boot's loader
// requires, do not count.
func hasRivalEnd(tail []byte, last int) bool {
	signature := []byte(endSignature)
	for at := bytes.Index(tail, signature); at < last; at += 1 + bytes.Index(tail[at+1:], signature) {
		if at+endRecord+int(le.Uint16(tail[at+20:])) > last {
			return true
		}
	}
	return false
}

// encode writes the end of another directory in the form of this one: Zip64 stays, with the fields that defer to it, and is added
// where the values need it. Disk numbers are always zero, which Windows requires of signed packages.
func (e *end) encode(count, start, length int64) []byte {
	record := bytes.Clone(e.record)
	le.PutUint32(record[4:], 0)
	for _, at := range []int{8, 10} {
		if e.zip64 == nil || le.Uint16(record[at:]) != full16 {
			le.PutUint16(record[at:], uint16(min(count, full16)))
		}
	}
	for at, value := range map[int]int64{12: length, 16: start} {
		if e.zip64 == nil || le.Uint32(record[at:]) != full32 {
			le.PutUint32(record[at:], uint32(min(value, full32)))
		}
	}

	if e.zip64 == nil && count < full16 && start < full32 {
		return record
	}

	zip64 := le.AppendUint64([]byte(zip64Signature), zip64Record-12)
	if e.zip64 != nil {
		zip64 = append(zip64, e.zip64[12:16]...) // the versions that made it and that it needs
	} else {
		zip64 = append(zip64, versionZip64, 0, versionZip64, 0)
	}
	for _, value := range []int64{0, count, count, length, start} { // the first is both disk numbers
		zip64 = le.AppendUint64(zip64, uint64(value))
	}

	locator := le.AppendUint32([]byte(locatorSignature), 0)
	locator = le.AppendUint64(locator, uint64(start+length))
	locator = le.AppendUint32(locator, 1) // disks
	return slices.Concat(zip64, locator, record)
}
