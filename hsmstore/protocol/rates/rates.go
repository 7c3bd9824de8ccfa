// Package rates counts how often a signer has used each key in the current hour of the clock, so that it can enforce the rates of the
// signing limits. Each HSM has a file among the signer's journals, which its worker writes and the server can read.
//
// A count is written before the HSM is called, so killing a worker resets nothing. It is not flushed: a power cut can lose the counts of
// the last seconds.
package rates

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"chancery/hsmstore/protocol"
)

// A file has one record for each counter, which is overwritten in place:
//
//	SHA-256 of the counter's name ‖ hours since 1970 u64 ‖ count u64
const recordSize = sha256.Size + 8 + 8

type record struct {
	offset      int64
	hour, count uint64
}

// Hour numbers the hours of the clock.
func Hour(t time.Time) uint64 { return uint64(t.Unix() / 3600) }

// ErrSpent means that a key has reached its rate.
var ErrSpent = errors.New("above its signing limit")

// Counts are the counters of one HSM, for its one worker. They are safe for concurrent use.
type Counts struct {
	mu      sync.Mutex
	file    *os.File
	records map[[sha256.Size]byte]record
}

func path(folder protocol.SignerFolder, hsm string) string {
	return filepath.Join(folder.Journals(), "rates-"+hsm)
}

// Open opens the counts of an HSM, and creates their file if it is missing.
func Open(folder protocol.SignerFolder, hsm string) (*Counts, error) {
	if err := protocol.Share(path(folder, hsm)); err != nil {
		return nil, fmt.Errorf("creating the counts of the signing limits: %w", err)
	}
	file, err := os.OpenFile(path(folder, hsm), os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("opening the counts of the signing limits: %w", err)
	}

	data, err := io.ReadAll(file)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("reading the counts of the signing limits: %w", err), file.Close())
	}
	return &Counts{file: file, records: parse(data)}, nil
}

// parse skips a torn last record, which the next new record overwrites.
func parse(data []byte) map[[sha256.Size]byte]record {
	records := map[[sha256.Size]byte]record{}
	for at := 0; at+recordSize <= len(data); at += recordSize {
		numbers := data[at+sha256.Size:]
		records[[sha256.Size]byte(data[at:])] = record{
			offset: int64(at),
			hour:   binary.BigEndian.Uint64(numbers),
			count:  binary.BigEndian.Uint64(numbers[8:]),
		}
	}
	return records
}

func (r record) countAt(now time.Time) uint64 {
	if r.hour != Hour(now) {
		return 0
	}
	return r.count
}

// Take counts n uses. If that would make more than perHour, it counts none, and its error wraps [ErrSpent].
func (c *Counts) Take(counter string, n, perHour uint64, now time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	id := sha256.Sum256([]byte(counter))
	r, known := c.records[id]
	if !known {
		r.offset = c.end()
	}

	r.count = r.countAt(now) + n
	r.hour = Hour(now)
	if r.count > perHour {
		return fmt.Errorf("key %s is %w, %d an hour", counter, ErrSpent, perHour)
	}

	data := binary.BigEndian.AppendUint64(id[:], r.hour)
	data = binary.BigEndian.AppendUint64(data, r.count)
	if _, err := c.file.WriteAt(data, r.offset); err != nil {
		return fmt.Errorf("writing the counts of the signing limits: %w", err)
	}
	c.records[id] = r
	return nil
}

// end returns the offset after the last record.
func (c *Counts) end() (offset int64) {
	for _, r := range c.records {
		offset = max(offset, r.offset+recordSize)
	}
	return offset
}

// Close closes the file.
func (c *Counts) Close() error { return c.file.Close() }

// Snapshot has the counts of one HSM as they were when [Read] was called.
type Snapshot struct {
	records map[[sha256.Size]byte]record
}

// Read returns the counts of an HSM. They are all 0 if the file cannot be read, as before the HSM's first use.
func Read(folder protocol.SignerFolder, hsm string) Snapshot {
	data, _ := os.ReadFile(path(folder, hsm))
	return Snapshot{parse(data)}
}

// Count returns a count in the current hour.
func (s Snapshot) Count(counter string, now time.Time) uint64 {
	return s.records[sha256.Sum256([]byte(counter))].countAt(now)
}
